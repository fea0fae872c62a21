// SPDX-License-Identifier: MIT
#include "common/map/paths/path_monitor.h"

#include <errno.h>
#include <stdlib.h>

#include "common/base/address.h"
#include "common/base/log.h"

#define MS 1000000ULL
#define IDLE_MS 10000U /* without traffic, healthy paths are no longer probed */
#define FORCED_INTERVAL_MS 250U
#define OBSERVE_INTERVAL_MS 1000U

/* PROBE_MEASURE: the probe has passed, and a further PING compares its path with the others. */
enum probe_state { PROBE_HELLO, PROBE_ECHO, PROBE_MEASURE, PROBE_IDLE, PROBE_CLOSING };

/* A probe connection. With several paths it stays open for the next probe, until IDLE_MS. */
struct probe {
	struct ash_list link;
	struct ash_monitor *monitor;
	struct ash_conn *conn;
	uint32_t path;
	enum probe_state state;
	bool ping_in_transport;
	uint32_t next_bytes; /* of the PING to send when the transport returns the last one */
	uint64_t ping_ns;
	struct ash_msg ping;
	struct ash_greeting greeting;
};

uint8_t ash_probe_payload[ASH_PROBE_BYTES];

static uint64_t now_ms(const struct ash_monitor *monitor)
{
	return monitor->port->now_ns(monitor->port) / MS;
}

static void run_soon(struct ash_monitor *monitor)
{
	if (!monitor->stopped)
		ash_timer_set(monitor->port->timers, &monitor->timer,
			      monitor->port->now_ns(monitor->port));
}

struct ash_hello ash_monitor_identity(struct ash_monitor *monitor)
{
	struct ash_hello hello = {
		.sender_kind = monitor->ops->role == ASH_ROLE_SDS ? ASH_SENDER_SDS : ASH_SENDER_SDC,
		.dr_epoch = ash_map_dr_epoch(monitor->map),
		.reactor = monitor->reactor,
	};

	memcpy(hello.system, ash_map_system_uuid(monitor->map), sizeof(hello.system));
	monitor->ops->identify(monitor, &hello);
	return hello;
}

/* ------------------------------------------------------------ connecting */

static bool same_subnet(const uint8_t a[16], const uint8_t b[16])
{
	return memcmp(a, b, ash_ip_is_v4(a) ? 15 : 8) == 0;
}

/*
 * Routing picks the right source unless a host has several interfaces in one subnet. For that case
 * an SDS pairs its nth address with the peer's nth, if both lie in one /24 or /64.
 */
static const struct ash_address *source_for(struct ash_monitor *monitor,
					    const struct ash_endpoint *to)
{
	const struct ash_map_sds *self =
		ash_map_sds(monitor->map, ash_monitor_identity(monitor).sender);
	const struct ash_map_sds *peer = ash_map_sds(monitor->map, monitor->sds);

	if (monitor->ops->role != ASH_ROLE_SDS || !self || !peer || self->addresses < 2)
		return NULL;
	for (unsigned i = 0; i < self->addresses && i < peer->addresses; i++) {
		const struct ash_address *own = &self->address[i];

		if (memcmp(peer->address[i].ip, to->ip, sizeof(to->ip)) == 0 &&
		    same_subnet(own->ip, to->ip) && (own->transports & to->transport) &&
		    (own->role == ASH_ROLE_BOTH || own->role == ASH_ROLE_SDS))
			return own;
	}
	return NULL;
}

struct ash_conn *ash_monitor_connect_to(struct ash_monitor *monitor, const struct ash_endpoint *to,
					const struct ash_conn_events *events, void *owner)
{
	const struct ash_address *source = source_for(monitor, to);
	struct ash_endpoint from = {.transport = to->transport};
	struct ash_net *net = monitor->port->net;
	struct ash_endpoint at = *to;

	at.port += monitor->reactor;
	if (!source || !net->ops->connect_from)
		return ash_net_connect(net, &at, events, owner);
	memcpy(from.ip, source->ip, sizeof(from.ip));
	return net->ops->connect_from(net, &from, &at, events, owner);
}

static struct ash_conn *connect_path(struct ash_monitor *monitor, uint32_t id,
				     const struct ash_conn_events *events, void *owner)
{
	const struct ash_path *path = &monitor->paths.path[ash_path_slot(id)];
	struct ash_endpoint to = {.port = path->port, .transport = path->transport};

	memcpy(to.ip, path->ip, sizeof(to.ip));
	return ash_monitor_connect_to(monitor, &to, events, owner);
}

/* ------------------------------------------------------------ probes */

static void probe_close(struct probe *probe)
{
	if (!probe || probe->state == PROBE_CLOSING)
		return;
	probe->state = PROBE_CLOSING;
	ash_conn_close(probe->conn);
}

static void probe_finish(struct probe *probe, int error)
{
	struct ash_monitor *monitor = probe->monitor;

	probe->state = PROBE_IDLE;
	if (!error)
		monitor->passed_ns = monitor->port->now_ns(monitor->port);
	ash_paths_probe_done(&monitor->paths, probe->path, error, now_ms(monitor));
	run_soon(monitor);
}

static void probe_sent(struct ash_msg *msg)
{
	struct probe *probe = msg->owner;

	probe->ping_in_transport = false;
	if (probe->next_bytes)
		run_soon(probe->monitor);
}

static void probe_send_ping(struct probe *probe, enum probe_state state, uint32_t bytes)
{
	probe->state = state;
	probe->ping_ns = probe->monitor->port->now_ns(probe->monitor->port);
	probe->ping_in_transport = true;
	probe->ping = (struct ash_msg){.h = {.op = ASH_OP_PING, .length = bytes},
				       .data = ash_probe_payload,
				       .data_bytes = bytes,
				       .sent = probe_sent,
				       .owner = probe};
	ash_conn_send(probe->conn, &probe->ping);
}

static void probe_on_up(struct ash_conn *conn)
{
	struct probe *probe = conn->owner;
	struct ash_hello hello = ash_monitor_identity(probe->monitor);

	if (probe->state != PROBE_HELLO)
		return;
	hello.queue = ash_path_probe_queue(hello.queue, probe->path);
	ash_greeting_start(&probe->greeting, probe->monitor, conn, &hello);
}

static void probe_on_hello(struct probe *probe, const struct ash_msg *msg)
{
	struct ash_monitor *monitor = probe->monitor;
	char why[ASH_GREETING_ERROR_BYTES];
	int err = ash_greeting_receive(&probe->greeting, probe->conn, msg, why);

	if (err == -EINPROGRESS)
		return;
	if (err || !(probe->greeting.handshake.features & ASH_FEATURE_PROBE)) {
		probe_finish(probe, err);
		probe_close(probe);
		return;
	}
	ash_paths_probe_connected(&monitor->paths, probe->path, now_ms(monitor));
	probe_send_ping(probe, PROBE_ECHO, ASH_PROBE_BYTES);
	run_soon(monitor);
}

/* The transport may report the PING as sent only after its reply has arrived. */
static void probe_measure(struct probe *probe)
{
	uint32_t bytes = probe->next_bytes;

	if (!bytes || probe->state != PROBE_MEASURE || probe->ping_in_transport)
		return;
	probe->next_bytes = 0;
	probe_send_ping(probe, PROBE_MEASURE,
			ash_path_ping_bytes(bytes, probe->greeting.handshake.features));
}

static void probe_on_echo(struct probe *probe, const struct ash_msg *msg)
{
	struct ash_monitor *monitor = probe->monitor;
	uint64_t now_ns = monitor->port->now_ns(monitor->port);
	uint64_t rtt_us = (now_ns - probe->ping_ns) / 1000;
	bool valid = msg->h.op == ASH_OP_PING && msg->data_bytes == probe->ping.data_bytes;
	bool wanted =
		probe->state == PROBE_ECHO || ash_paths_awaits_echo(&monitor->paths, probe->path);

	if (probe->state == PROBE_ECHO)
		probe_finish(probe, valid ? 0 : -EPROTO);
	probe->next_bytes = 0;
	if (valid && wanted)
		probe->next_bytes = ash_paths_echoed(
			&monitor->paths, probe->path,
			rtt_us < UINT32_MAX ? (uint32_t)rtt_us : UINT32_MAX, now_ns / MS);
	probe->state = probe->next_bytes ? PROBE_MEASURE : PROBE_IDLE;
	if (probe->next_bytes) {
		probe_measure(probe);
		return;
	}
	run_soon(monitor);
	/* Only a new connection can tell an MTU mismatch from a lost link. */
	if (!valid || ash_paths_usable(&monitor->paths) < 2)
		probe_close(probe);
}

static void probe_on_msg(struct ash_conn *conn, struct ash_msg *msg)
{
	struct probe *probe = conn->owner;

	if (probe->state == PROBE_HELLO)
		probe_on_hello(probe, msg);
	else if (probe->state == PROBE_ECHO || probe->state == PROBE_MEASURE)
		probe_on_echo(probe, msg);
	ash_msg_free(conn->net, msg);
}

static void probe_on_down(struct ash_conn *conn, int reason)
{
	struct probe *probe = conn->owner;

	if (probe->state == PROBE_HELLO || probe->state == PROBE_ECHO)
		probe_finish(probe, reason ? reason : -ECONNRESET);
	ash_list_remove(&probe->link);
	free(probe);
}

static struct probe *probe_find(struct ash_monitor *monitor, uint32_t path)
{
	ash_list_each(l, &monitor->probes) {
		struct probe *probe = ash_container_of(l, struct probe, link);

		if (probe->path == path && probe->state != PROBE_CLOSING)
			return probe;
	}
	return NULL;
}

static void probe_start(struct ash_monitor *monitor, uint32_t path)
{
	static const struct ash_conn_events events = {
		.on_up = probe_on_up, .on_msg = probe_on_msg, .on_down = probe_on_down};
	struct probe *probe = probe_find(monitor, path);

	if (probe && probe->state == PROBE_IDLE && !probe->ping_in_transport) {
		probe_send_ping(probe, PROBE_ECHO, ASH_PROBE_BYTES);
		return;
	}
	probe_close(probe);
	probe = calloc(1, sizeof(*probe));
	if (!probe) {
		ash_paths_probe_done(&monitor->paths, path, -ECANCELED, now_ms(monitor));
		return;
	}
	probe->monitor = monitor;
	probe->path = path;
	ash_list_push_back(&monitor->probes, &probe->link);
	probe->conn = connect_path(monitor, path, &events, probe);
	probe->conn->buf_class = ASH_BUF_PEER;
	probe->conn->probe = true;
}

/* ------------------------------------------------------------ the timer */

static void log_change(struct ash_monitor *monitor, const struct ash_path *path)
{
	const struct ash_paths *paths = &monitor->paths;
	const struct ash_path *next =
		&paths->path[ash_path_slot(ash_paths_choose(paths, monitor->spread))];
	bool up = path->state == ASH_PATH_UP;
	int level = up ? ASH_LOG_NOTICE : ASH_LOG_WARN;
	char address[ASH_ADDRESS_TEXT];
	char detail[128] = "";
	char line[256];

	if (path->fault == ASH_FAULT_NO_DEVICE && monitor->mode == ASH_MODE_AUTO)
		level = ASH_LOG_NOTICE;
	/* The owner logs the loss of its only connection. */
	if (paths->count == 1 && path->transport == ASH_TRANSPORT_TCP &&
	    path->fault != ASH_FAULT_MTU)
		level = ASH_LOG_DEBUG;
	if (!up)
		snprintf(detail, sizeof(detail), " why=\"%s\" fallback=%s",
			 ash_path_fault_text(path->fault),
			 ash_transport_text(next->state == ASH_PATH_DOWN ? 0 : next->transport));
	snprintf(line, sizeof(line), "event=%s sds=%llu address=%s transport=%s%s",
		 up ? "path_up" : "path_down", (unsigned long long)monitor->sds,
		 ash_address_text(path->ip, path->port + monitor->reactor, address),
		 ash_transport_text(path->transport), detail);
	if (monitor->port->trace)
		monitor->port->trace(monitor->port, level, line);
}

static void log_verdict(struct ash_monitor *monitor, const struct ash_path *path)
{
	bool demoted = ash_verdict_demotes(path->verdict);
	char address[ASH_ADDRESS_TEXT];
	char detail[32] = "";
	char line[256];

	if (demoted)
		snprintf(detail, sizeof(detail), " why=\"%s\"",
			 ash_path_verdict_text(path->verdict));
	snprintf(line, sizeof(line),
		 "event=%s sds=%llu address=%s transport=%s%s rtt_us=%u loss_permille=%u",
		 demoted ? "path_demoted" : "path_restored", (unsigned long long)monitor->sds,
		 ash_address_text(path->ip, path->port + monitor->reactor, address),
		 ash_transport_text(path->transport), detail, path->rtt_us, path->loss_permille);
	if (monitor->port->trace)
		monitor->port->trace(monitor->port, demoted ? ASH_LOG_WARN : ASH_LOG_NOTICE, line);
}

/* Paths with a fault or a verdict are probed even without traffic, so that status shows its end. */
static bool wants_probes(const struct ash_monitor *monitor, uint64_t now)
{
	const struct ash_paths *paths = &monitor->paths;

	if (paths->count == 1 && !(monitor->features & ASH_FEATURE_PROBE) &&
	    !ash_paths_mtu_blocked(paths))
		return false;
	if (now < monitor->used_ms + IDLE_MS)
		return true;
	for (unsigned i = 0; i < ASH_PATHS_MAX; i++)
		if ((paths->path[i].fault && paths->path[i].fault != ASH_FAULT_NO_DEVICE) ||
		    paths->path[i].verdict)
			return ash_map_sds(monitor->map, monitor->sds) != NULL;
	return false;
}

static void close_unwanted_probes(struct ash_monitor *monitor, bool all, uint64_t now)
{
	ash_list_each(l, &monitor->probes) {
		struct probe *probe = ash_container_of(l, struct probe, link);

		if (!all && ash_paths_get(&monitor->paths, probe->path))
			continue;
		ash_paths_probe_done(&monitor->paths, probe->path, -ECANCELED, now);
		probe_close(probe);
	}
}

static void tend_measurements(struct ash_monitor *monitor)
{
	ash_list_each(l, &monitor->probes) {
		struct probe *probe = ash_container_of(l, struct probe, link);

		if (probe->state == PROBE_MEASURE &&
		    !ash_paths_awaits_echo(&monitor->paths, probe->path))
			probe_close(probe);
		probe_measure(probe);
	}
}

static void run(struct ash_timer *timer)
{
	struct ash_monitor *monitor = ash_container_of(timer, struct ash_monitor, timer);
	struct ash_paths *paths = &monitor->paths;
	uint64_t now = now_ms(monitor);
	bool probing = wants_probes(monitor, now);
	const struct ash_path *path;
	bool news = false;
	uint64_t next_ms;
	uint32_t id;

	close_unwanted_probes(monitor, !probing, now);
	while ((id = ash_paths_expired_probe(paths, now)))
		probe_close(probe_find(monitor, id));
	while (probing && (id = ash_paths_next_probe(paths, now)))
		probe_start(monitor, id);
	tend_measurements(monitor);
	while ((path = ash_paths_next_change(paths))) {
		log_change(monitor, path);
		news = true;
	}
	while ((path = ash_paths_next_verdict(paths))) {
		log_verdict(monitor, path);
		news = true;
	}
	next_ms = ash_paths_deadline_ms(paths);
	if (probing && next_ms != ASH_PATH_NEVER)
		ash_timer_set(monitor->port->timers, timer, next_ms * MS);
	monitor->ops->changed(monitor, news);
}

/* ------------------------------------------------------------ queues */

struct ash_conn *ash_monitor_connect(struct ash_monitor *monitor, struct ash_path_use *use,
				     const struct ash_conn_events *events, void *owner)
{
	use->id = ash_paths_choose(&monitor->paths, monitor->spread + use->offset);
	use->sent_bytes = 0;
	use->received_bytes = 0;
	use->packets = (struct ash_packet_counts){0};
	use->observed_ms = 0;
	use->rdma_class = monitor->port->net->marking.rdma_class;
	return connect_path(monitor, use->id, events, owner);
}

bool ash_monitor_should_move(const struct ash_monitor *monitor, const struct ash_path_use *use)
{
	if (use->rdma_class != monitor->port->net->marking.rdma_class &&
	    monitor->paths.path[ash_path_slot(use->id)].transport == ASH_TRANSPORT_RDMA)
		return true;
	return ash_paths_should_move(&monitor->paths, use->id, monitor->spread + use->offset);
}

void ash_monitor_greeted(struct ash_monitor *monitor, const struct ash_path_use *use,
			 const struct ash_conn *conn)
{
	struct ash_path *path = ash_paths_get(&monitor->paths, use->id);

	if (path)
		path->encrypted = conn->encrypted;
}

void ash_monitor_heard(struct ash_monitor *monitor, struct ash_path_use *use)
{
	const struct ash_path *path = &monitor->paths.path[ash_path_slot(use->id)];
	uint64_t now = monitor->port->turn_ns / MS;
	uint8_t state = path->state;

	ash_paths_heard(&monitor->paths, use->id, now);
	if (path->state != state || now >= monitor->used_ms + IDLE_MS)
		run_soon(monitor);
	monitor->used_ms = now;
	use->watched = 0;
}

bool ash_monitor_watch(struct ash_monitor *monitor, struct ash_path_use *use, struct ash_conn *conn)
{
	uint64_t moved = conn->received_bytes + ash_conn_arrived(conn);
	bool advanced = use->watched && moved != use->watched;

	if (advanced)
		ash_monitor_heard(monitor, use);
	use->watched = moved;
	return advanced;
}

void ash_monitor_carried(struct ash_monitor *monitor, struct ash_path_use *use,
			 struct ash_conn *conn)
{
	struct ash_packet_counts before = use->packets;
	uint64_t now;

	if (monitor->paths.count < 2)
		return;
	now = monitor->port->turn_ns / MS;
	if (now < use->observed_ms + OBSERVE_INTERVAL_MS)
		return;
	use->observed_ms = now;
	if (conn->net->ops->packets)
		conn->net->ops->packets(conn, &use->packets);
	ash_paths_observe(
		&monitor->paths, use->id,
		(struct ash_packet_counts){.all = use->packets.all - before.all,
					   .irregular = use->packets.irregular - before.irregular},
		0, now);
	if (ash_paths_comparing(&monitor->paths))
		run_soon(monitor);
}

void ash_monitor_failed(struct ash_monitor *monitor, const struct ash_path_use *use, int error)
{
	ash_paths_failed(&monitor->paths, use->id, error, now_ms(monitor));
	run_soon(monitor);
}

void ash_monitor_suspect(struct ash_monitor *monitor)
{
	monitor->used_ms = now_ms(monitor);
	if (!wants_probes(monitor, monitor->used_ms))
		return;
	ash_paths_suspect(&monitor->paths, monitor->used_ms);
	if (ash_paths_deadline_ms(&monitor->paths) <= monitor->used_ms)
		run_soon(monitor);
}

void ash_monitor_probe_now(struct ash_monitor *monitor)
{
	uint64_t now = now_ms(monitor);

	if (now < monitor->next_forced_ms)
		return;
	monitor->next_forced_ms = now + FORCED_INTERVAL_MS;
	if (monitor->paths.count == 1)
		monitor->paths.next_suspect_ms = 0;
	ash_monitor_suspect(monitor);
}

bool ash_monitor_awaits_echo(const struct ash_monitor *monitor)
{
	ash_list_each(l, &monitor->probes)
		if (ash_container_of(l, struct probe, link)->state == PROBE_ECHO)
			return true;
	return ash_paths_mtu_suspected(&monitor->paths);
}

void ash_monitor_count(struct ash_monitor *monitor, struct ash_path_use *use,
		       const struct ash_conn *conn)
{
	struct ash_path *path = ash_paths_get(&monitor->paths, use->id);

	if (!path || !conn)
		return;
	path->sent_bytes += conn->sent_bytes - use->sent_bytes;
	path->received_bytes += conn->received_bytes - use->received_bytes;
	use->sent_bytes = conn->sent_bytes;
	use->received_bytes = conn->received_bytes;
}

/* ------------------------------------------------------------ addresses and life cycle */

/* Counts positions in the map because ids may all be even: a sender alternates over its SDSs, and
 * senders start at different paths. */
static uint32_t spread_of(struct ash_monitor *monitor)
{
	struct ash_hello self = ash_monitor_identity(monitor);
	bool is_sds = monitor->ops->role == ASH_ROLE_SDS;
	uint32_t spread = self.queue + (is_sds ? 0 : (uint16_t)self.session);

	for (const struct ash_map_sds *sds = ash_map_next_sds(monitor->map, 0); sds;
	     sds = ash_map_next_sds(monitor->map, sds->id)) {
		spread += sds->id < monitor->sds && sds->id != self.sender;
		spread += is_sds && sds->id < self.sender;
	}
	return spread;
}

static unsigned transports_of(const struct ash_paths *paths)
{
	unsigned transports = 0;

	for (unsigned i = 0; i < ASH_PATHS_MAX; i++)
		transports |= paths->path[i].transport;
	return transports;
}

/* Such paths appear and vanish without a change of state. */
static void log_rdma_offer(struct ash_monitor *monitor, unsigned before)
{
	unsigned now = transports_of(&monitor->paths);
	char line[128];

	if (!before || before == now || !monitor->port->trace)
		return;
	snprintf(line, sizeof(line), "event=transports_changed sds=%llu why=\"the SDS %s RDMA\"",
		 (unsigned long long)monitor->sds,
		 now & ASH_TRANSPORT_RDMA ? "now offers" : "no longer offers");
	monitor->port->trace(monitor->port, ASH_LOG_NOTICE, line);
}

/* The class of an RDMA connection is fixed, so probes and queues reconnect. */
static void follow_rdma_class(struct ash_monitor *monitor, unsigned transports)
{
	uint8_t before = monitor->rdma_class;

	if (!monitor->port->net)
		return;
	monitor->rdma_class = monitor->port->net->marking.rdma_class;
	if (monitor->rdma_class == before || !(transports & ASH_TRANSPORT_RDMA))
		return;
	close_unwanted_probes(monitor, true, now_ms(monitor));
	run_soon(monitor);
}

void ash_monitor_update(struct ash_monitor *monitor, const struct ash_endpoint *endpoint)
{
	const struct ash_map_sds *sds = ash_map_sds(monitor->map, monitor->sds);
	bool in_map = sds && sds->addresses;
	unsigned transports = transports_of(&monitor->paths);
	uint16_t port = endpoint ? (uint16_t)(endpoint->port - monitor->reactor) : 0;

	follow_rdma_class(monitor, transports);
	if (endpoint && (!in_map || port != sds->address[0].port ||
			 memcmp(endpoint->ip, sds->address[0].ip, sizeof(endpoint->ip)) != 0)) {
		struct ash_address only = {.port = port, .transports = ASH_TRANSPORT_TCP};

		memcpy(only.ip, endpoint->ip, sizeof(only.ip));
		ash_paths_update(&monitor->paths, &only, 1, monitor->ops->role, monitor->mode);
		monitor->version = 0;
		return;
	}
	if (!in_map || (monitor->version && monitor->version == sds->version))
		return;
	monitor->version = sds->version;
	monitor->spread = spread_of(monitor);
	ash_paths_update(&monitor->paths, sds->address, sds->addresses, monitor->ops->role,
			 monitor->mode);
	log_rdma_offer(monitor, transports);
	run_soon(monitor);
}

void ash_monitor_init(struct ash_monitor *monitor, const struct ash_monitor_ops *ops,
		      struct ash_port *port, const struct ash_map *map, uint64_t sds,
		      enum ash_transport_mode mode)
{
	*monitor = (struct ash_monitor){
		.ops = ops, .port = port, .map = map, .sds = sds, .mode = mode, .timer.fn = run};
	ash_list_init(&monitor->probes);
}

void ash_monitor_stop(struct ash_monitor *monitor)
{
	monitor->stopped = true;
	ash_timer_cancel(monitor->port->timers, &monitor->timer);
	close_unwanted_probes(monitor, true, now_ms(monitor));
}

void ash_monitor_resume(struct ash_monitor *monitor)
{
	monitor->stopped = false;
	run_soon(monitor);
}

bool ash_monitor_has_connections(const struct ash_monitor *monitor)
{
	return !ash_list_empty(&monitor->probes);
}

void ash_monitor_done(struct ash_monitor *monitor)
{
	ash_timer_cancel(monitor->port->timers, &monitor->timer);
	ash_list_each_safe(l, &monitor->probes)
		free(ash_container_of(l, struct probe, link));
}
