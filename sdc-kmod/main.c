// SPDX-License-Identifier: GPL-2.0-only
/* Ashlar's data client in the kernel: load and unload. */
#include "kmod_int.h"

#include <linux/module.h>

#define DEFAULT_WORKERS_MAX 8u

static unsigned int workers;
module_param(workers, uint, 0444);
MODULE_PARM_DESC(workers, "I/O threads, 1 to 64 (default: one per two CPUs, at most 8)");

module_param_named(rekey_mib, ask_rekey_mib, uint, 0644);
MODULE_PARM_DESC(rekey_mib, "Renew an encrypted connection after this many MiB (at most 262144)");
module_param_named(key_limit_mib, ask_key_limit_mib, uint, 0644);
MODULE_PARM_DESC(key_limit_mib, "Close it after this many MiB, renewed or not (at most 327680)");

static int __init ask_init(void)
{
	int err;

	if (workers > ASK_WORKERS_MAX) {
		pr_err("workers=%u is out of range (1 to %u)\n", workers, ASK_WORKERS_MAX);
		return -EINVAL;
	}
	if (!workers)
		workers = min(DIV_ROUND_UP(num_online_cpus(), 2), DEFAULT_WORKERS_MAX);
	ask_cpu_share_init();
	err = ask_reserve_init();
	if (err)
		return err;
	err = ask_hmac_init();
	if (err)
		goto no_hmac;
	err = ask_tcp_init();
	if (err)
		goto no_tcp;
	err = ask_workers_start(workers);
	if (!err)
		err = ask_ctl_init();
	if (!err)
		return 0;
	ask_workers_stop();
	ask_tcp_exit();
no_tcp:
	ask_hmac_exit();
no_hmac:
	ask_reserve_exit();
	return err;
}

static void __exit ask_exit(void)
{
	ask_ctl_exit();
	ask_disk_exit();
	ask_workers_stop();
	ask_map_exit();
	ask_ktls_exit();
	ask_tcp_exit();
	ask_hmac_exit();
	ask_reserve_exit();
}

module_init(ask_init);
module_exit(ask_exit);
MODULE_LICENSE("GPL");
MODULE_DESCRIPTION("Ashlar block storage: data client");
MODULE_VERSION(ASK_RELEASE);
MODULE_SOFTDEP("pre: libcrc32c hmac sha256");
