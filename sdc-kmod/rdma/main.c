// SPDX-License-Identifier: GPL-2.0-only
/* The module: parameters, statistics, and registration with ashlar_sdc. */
#include "rdma_int.h"

#include <linux/module.h>

struct asr_config asr_config = {
	.buffers = 16,
	.keys = 32,
	/* One more would fit an unaligned chunk, but double the translation entries on mlx4. */
	.key_pages = ASH_CHUNK_BYTES / ASR_KEY_PAGE_BYTES,
	.read_depth = 16,
	.copy_bytes = ASH_RDMA_INLINE_BYTES,
	/* 134 ms. Some adapters wait about 500 ms regardless, which the engine tolerates. */
	.ack_timeout = 15,
	.remote_invalidate = 1,
};

DEFINE_PER_CPU(unsigned long[ASR_COUNTERS], asr_counters);

struct bounded {
	u32 *value;
	u32 min, max;
};

static int bounded_set(const char *text, const struct kernel_param *param)
{
	const struct bounded *bounded = param->arg;
	u32 value;

	if (kstrtou32(text, 0, &value) || value < bounded->min || value > bounded->max) {
		pr_err("%s must be a number from %u to %u\n", param->name, bounded->min,
		       bounded->max);
		return -EINVAL;
	}
	WRITE_ONCE(*bounded->value, value);
	return 0;
}

static int bounded_get(char *page, const struct kernel_param *param)
{
	const struct bounded *bounded = param->arg;

	return sysfs_emit(page, "%u\n", *bounded->value);
}

static const struct kernel_param_ops bounded_ops = {.set = bounded_set, .get = bounded_get};

#define PARAMETER(name, min, max, text)                                                            \
	static struct bounded bounded_##name = {&asr_config.name, min, max};                       \
	module_param_cb(name, &bounded_ops, &bounded_##name, 0644);                                \
	MODULE_PARM_DESC(name, text)

PARAMETER(buffers, ASH_RDMA_CREDITS_MIN, ASH_RDMA_CREDITS_MAX,
	  "16 KiB buffers per connection and direction (default 16)");
PARAMETER(keys, 0, ASH_RDMA_KEYS_MAX, "Memory regions per connection (default 32)");
PARAMETER(adapter_keys, 0, U32_MAX, "Memory regions per adapter (default 0: by RAM and adapter)");
PARAMETER(key_pages, 1, ASR_KEY_PAGES_MAX, "4 KiB pages per memory region (default 256)");
PARAMETER(read_depth, 1, 128, "Concurrent RDMA READs per connection (default 16)");
PARAMETER(copy_bytes, 0, ASH_CHUNK_BYTES, "Copy requests up to this size (default 8192)");
PARAMETER(tos, 0, 255, "IP type of service, DSCP * 4 (default 0: the cluster's class)");
PARAMETER(ack_timeout, 8, 24, "Retransmit after 4.096 us * 2^N (default 15)");
PARAMETER(remote_invalidate, 0, 1, "Let the SDS invalidate keys with its reply (default 1)");

static int counter_get(char *page, const struct kernel_param *param)
{
	const enum asr_counter *counter = param->arg;
	unsigned long sum = 0;
	int cpu;

	for_each_possible_cpu(cpu) {
		sum += per_cpu(asr_counters[*counter], cpu);
	}
	return sysfs_emit(page, "%lu\n", sum);
}

static int counter_set(const char *text, const struct kernel_param *param)
{
	return -EPERM;
}

static const struct kernel_param_ops counter_ops = {.set = counter_set, .get = counter_get};

#define COUNTER(name, counter, text)                                                               \
	static enum asr_counter counter_##name = counter;                                          \
	module_param_cb(name, &counter_ops, &counter_##name, 0444);                                \
	MODULE_PARM_DESC(name, "Counter: " text)

COUNTER(registered, ASR_REGISTERED, "requests transferred without a copy");
COUNTER(copied_small, ASR_COPIED_SMALL, "requests of at most copy_bytes");
COUNTER(copied_large, ASR_COPIED_LARGE, "larger requests that could not be registered");
COUNTER(local_invalidations, ASR_LOCAL_INVALIDATIONS, "keys that the SDS did not invalidate");
COUNTER(probe_connections, ASR_PROBE_CONNECTIONS, "connections opened to test a path");
COUNTER(keys_held, ASR_KEYS_HELD, "memory regions of the open connections");

static const struct ask_transport transport = {
	.kind = ASH_TRANSPORT_RDMA,
	.connect = asr_connect,
	.poll = asr_poll,
	.submit = asr_submit,
	.commit = asr_commit,
	.revoke = asr_revoke,
	.silent = asr_silent,
	.close = asr_close,
	.drained = asr_drained,
	.destroy = asr_destroy,
};

static int __init asr_init(void)
{
	int err = asr_workqueues_create();

	if (err)
		return err;
	err = ask_transport_register(&transport);
	if (err)
		asr_workqueues_destroy();
	return err;
}

static void __exit asr_exit(void)
{
	ask_transport_unregister(&transport);
	asr_workqueues_destroy();
}

module_init(asr_init);
module_exit(asr_exit);
MODULE_DESCRIPTION("RDMA transport for Ashlar volumes");
MODULE_VERSION(ASK_RELEASE);
MODULE_INFO(rdma_stack, ASR_STACK);
MODULE_LICENSE("GPL");
