// SPDX-License-Identifier: MIT
/* ashlar-sdt: serves published volumes over iSCSI, NVMe/TCP and NVMe over RDMA. */
#include <gnutls/crypto.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/size.h"
#include "common/base/units.h"
#include "common/io/host/daemon.h"
#include "common/io/host/notify.h"
#include "sdt/core/iscsi/iscsi.h"
#include "sdt/core/nvme/nvme.h"
#include "sdt/shell/daemon.h"

#define STATE_DIR "/var/lib/ashlar/sdt"
#define HANDOVER_MS 15000		 /* for the MDM to move the volumes at shutdown */
#define CLOSE_MS 10000			 /* then, for I/O in flight */
#define RDMA_MEMORY_MIN_BYTES (4u << 20) /* one controller */
#define MDM_GONE_MS 3000
#define FIRST_VIEW_MS 2000 /* connections wait so long for it; later ones are turned away */

static const struct sdt_portal_kind kinds[] = {
	{"iscsi", &sdt_iscsi, ASH_PORTAL_PLAIN, ASH_ISCSI_PORT},
	{"nvme-tcp", &sdt_nvme, ASH_PORTAL_PLAIN, ASH_NVME_TCP_PORT},
	{"nvme-tls", &sdt_nvme, ASH_PORTAL_TLS, ASH_NVME_TLS_PORT},
	{"nvme-rdma", &sdt_nvme, ASH_PORTAL_RDMA, ASH_NVME_RDMA_PORT},
};

static const struct ash_option options[] = {
	{"iscsi", "IP[:PORT]",
	 "an iSCSI portal; the default port is 3260. Append =IP[:PORT] if initiators reach it at "
	 "another address",
	 NULL, ASH_OPTION_LIST},
	{"nvme-tcp", "IP[:PORT]", "an NVMe/TCP portal, in the same form; the default port is 4420",
	 NULL, ASH_OPTION_LIST},
	{"nvme-tls", "IP[:PORT]",
	 "an NVMe/TCP portal for hosts with a TLS key; the default port is 4421", NULL,
	 ASH_OPTION_LIST},
	{"nvme-rdma", "IP[:PORT]",
	 "a portal for NVMe over RoCE or InfiniBand; the default port is 4420", NULL,
	 ASH_OPTION_LIST},
	{"rdma-memory", "SIZE", "pin at most so much for the queues of all RDMA hosts", "4GiB",
	 ASH_OPTION_SETTING},
	{"rdma-host-memory", "SIZE", "the same for one host", "256MiB", ASH_OPTION_SETTING},
	{"mdm", "ADDRESSES", "the MDMs, separated by commas (default: $ASHLAR_MDM)", NULL,
	 ASH_OPTION_SETTING},
	{"guid", "GUID", "this node's SDC (default: the file guid in the state directory)", NULL,
	 ASH_OPTION_SETTING},
	{"sdc-name", "NAME", "the same by name", NULL, ASH_OPTION_SETTING},
	{"state-dir", "DIR", "holds the GUID and the credentials", STATE_DIR, ASH_OPTION_SETTING},
	{"spin-us", "US", "poll for so long before sleeping while busy", "50", ASH_OPTION_SETTING},
	{0},
};

static const struct ash_program program = {
	"ashlar-sdt",
	"usage: ashlar-sdt [--iscsi IP[:PORT]]... [--nvme-tcp IP[:PORT]]... [OPTION...]\n"
	"Serves the volumes of `ashlar target publish`. Add the node with `ashlar target add-node`.\n"
	"SIGTERM first moves its volumes to other nodes; a second signal exits at once.\n",
	NULL, .options = options, .default_conf = "/etc/ashlar/sdt.conf"};

static struct sdt_daemon sdt;
static uint64_t started_ms, stop_deadline_ms, rdma_bytes, rdma_host_bytes;
static bool stopped;

/* ---------------------------------------------------------------- what the core needs */

static uint64_t now_ms(struct sdt_node *node)
{
	return ash_clock_ns() / 1000000;
}

static void random_bytes(struct sdt_node *node, void *out, size_t bytes)
{
	if (gnutls_rnd(GNUTLS_RND_KEY, out, bytes))
		abort();
}

static void log_line(struct sdt_node *node, int level, const char *line)
{
	ash_log(level, "%s", line);
}

/* ---------------------------------------------------------------- shutdown */

static bool has_successor(const struct sdt_target *target)
{
	const Pb__Targets *view = sdt.node.view;

	for (size_t i = 0; i < view->n_nodes; i++)
		if (view->nodes[i]->up && view->nodes[i] != sdt.node.self &&
		    ash_node_has_portals(view->nodes[i], target->pub, target->group))
			return true;
	return false;
}

static bool must_hand_over_portal(void)
{
	const Pb__Targets *view = sdt.node.view;
	bool holds = false, has_peer = false;

	for (size_t i = 0; i < view->n_floating; i++)
		holds |= view->floating[i]->holder == sdt.node.self->sdc;
	for (size_t i = 0; i < view->n_nodes; i++)
		has_peer |= view->nodes[i]->up && view->nodes[i] != sdt.node.self;
	return holds && has_peer;
}

static bool awaits_handover(uint64_t now)
{
	if (!sdt.node.self || now >= stop_deadline_ms || now - sdt.answered_ms > MDM_GONE_MS)
		return false;
	ash_list_each(l, &sdt.node.targets) {
		const struct sdt_target *target = ash_container_of(l, struct sdt_target, link);

		if (sdt_target_is_ours(target) && has_successor(target))
			return true;
	}
	return must_hand_over_portal();
}

static void force_exit(void)
{
	ash_log(ASH_LOG_ERROR, "event=sdt_forced_end volumes=%u", sdt.volume_count);
	_exit(ash_code_exit(ASH_E_INTERNAL));
}

static void continue_stop(void)
{
	uint64_t now = now_ms(&sdt.node);

	if (!sdt.closing && !awaits_handover(now)) {
		sdt.closing = true;
		stop_deadline_ms = now + CLOSE_MS;
		sdt_portals_close(&sdt);
		sdt_volumes_step(&sdt);
		sdt_floating_step(&sdt);
	}
	if (!sdt.closing || stopped)
		return;
	if (now >= stop_deadline_ms)
		force_exit();
	if (sdt.volume_count || !ash_list_empty(&sdt.floating))
		return;
	ash_list_each(l, &sdt.node.conns)
		sdt_conn_close(ash_container_of(l, struct sdt_conn, link));
	sdt_node_flush(&sdt.node, &sdt_sockets);
	stopped = true;
	sdc_client_stop(&sdt.client);
}

static void on_signal(struct ev_loop *loop, ev_signal *w, int revents)
{
	if (sdt.stopping)
		force_exit();
	ash_log(ASH_LOG_NOTICE, "event=sdt_stop signal=%d", w->signum);
	ash_notify("STOPPING=1");
	sdt.stopping = sdt.heartbeat_wanted = true;
	stop_deadline_ms = now_ms(&sdt.node) + HANDOVER_MS;
}

/* ---------------------------------------------------------------- the loop */

static void on_tick(struct ev_loop *loop, ev_timer *w, int revents)
{
	sdt.ticked_ms = now_ms(&sdt.node);
	sdt_node_tick(&sdt.node);
	sdt_rdma_tick(&sdt);
	sdt_portals_mark(&sdt);
	if (now_ms(&sdt.node) - started_ms >= FIRST_VIEW_MS)
		sdt_portals_start(&sdt);
	sdt.step_wanted = sdt.heartbeat_wanted = true;
}

static void on_turn(void *arg)
{
	sdt_node_flush(&sdt.node, &sdt_sockets);
	if (sdt.step_wanted) {
		sdt_volumes_step(&sdt);
		sdt_node_flush(&sdt.node, &sdt_sockets);
		sdt_floating_step(&sdt);
	}
	if (sdt.heartbeat_wanted)
		sdt_heartbeat(&sdt);
	if (sdt.stopping)
		continue_stop();
}

static void run(void)
{
	static const struct sdt_node_ops ops = {now_ms, random_bytes, log_line};
	static struct ash_daemon_signals signals;
	static ev_timer tick;

	sdt.loop = ash_reactor_loop(sdt.client.reactor);
	sdt_node_init(&sdt.node, &ops);
	sdt.node.pinned_bytes_max = rdma_bytes;
	sdt.node.pinned_host_bytes_max = rdma_host_bytes;
	sdt_rdma_start(&sdt);
	ash_list_init(&sdt.floating);
	started_ms = sdt.ticked_ms = now_ms(&sdt.node);
	sdt.client.on_turn = on_turn;
	ash_daemon_watch_signals(&signals, sdt.loop, on_signal, NULL);
	ev_timer_init(&tick, on_tick, 0., SDT_TICK_MS / 1000.);
	ev_timer_start(sdt.loop, &tick);
	ash_notify("READY=1");
	ash_reactor_run(sdt.client.reactor);
}

/* ---------------------------------------------------------------- startup */

static struct ash_error add_portals(void)
{
	struct ash_error err = ash_error_ok();

	for (size_t p = 0; p < sizeof(kinds) / sizeof(kinds[0]); p++) {
		const char *text;

		for (size_t i = 0;
		     !ash_failed(&err) && (text = ash_daemon_setting_nth(kinds[p].option, i)); i++)
			err = sdt_portal_add(&sdt, &kinds[p], text);
	}
	if (!ash_failed(&err) && !sdt.portal_count)
		return ash_error_make(
			ASH_E_USAGE,
			"give at least one --iscsi, --nvme-tcp, --nvme-tls or --nvme-rdma address");
	return err;
}

static struct ash_error read_rdma_limit(const char *option, uint64_t *ret_bytes)
{
	const char *text = ash_daemon_setting(option);

	if (ash_size_parse(text, ret_bytes) || *ret_bytes < RDMA_MEMORY_MIN_BYTES)
		return ash_error_make(ASH_E_USAGE, "--%s %s: expected a size of at least 4MiB",
				      option, text);
	return ash_error_ok();
}

static struct ash_error start(void)
{
	struct sdc_client_opts opts = {.mdms = ash_daemon_setting("mdm"),
				       .state_dir = ash_daemon_setting("state-dir")};
	const char *spin = ash_daemon_setting("spin-us");
	struct ash_quantity us;
	struct ash_error err;

	if (ash_quantity_parse(spin, ASH_UNIT_US, &us) || us.value > 10000)
		return ash_error_make(ASH_E_USAGE, "--spin-us %s: expected 0 to 10000", spin);
	opts.spin_us = (uint32_t)us.value;
	ash_daemon_prepare_io();
	/* They name the host's ordinary client, which is another SDC. */
	unsetenv("ASHLAR_SDC_GUID");
	unsetenv("ASHLAR_SDC_NAME");
	err = read_rdma_limit("rdma-memory", &rdma_bytes);
	if (!ash_failed(&err))
		err = read_rdma_limit("rdma-host-memory", &rdma_host_bytes);
	if (!ash_failed(&err))
		err = add_portals();
	if (!ash_failed(&err))
		err = sdc_identity_find(ash_daemon_setting("guid"), ash_daemon_setting("sdc-name"),
					opts.state_dir, opts.mdms, &opts.id);
	return ash_failed(&err) ? err : sdc_client_init(&sdt.client, &opts);
}

static struct ash_error serve(void)
{
	struct ash_error err = start();

	if (err.code == ASH_E_USAGE)
		return ash_error_make(err.code, "%s; see 'ashlar-sdt --help'", err.message);
	if (ash_failed(&err))
		return err;
	run();
	sdc_client_done(&sdt.client);
	return ash_error_ok();
}

int main(int argc, char **argv)
{
	return ash_daemon_main(&program, argc, argv, serve);
}
