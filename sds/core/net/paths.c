// SPDX-License-Identifier: MIT
/*
 * Multipath between SDSs: moves each link to the best path, and answers probes. A peer that
 * full-size messages cannot reach on any path is reported as silent, although leases still pass.
 */
#include "sds/core/net/net.h"

#define SURVEY_INTERVAL_MS 10000U
#define VERDICT_SURVEY_MS 1000U /* an earlier survey may predate the fault */
#define MTU_HOLD_MS 2000U	/* for the survey, and for the MDM to count clients */
#define PASS_VALID_MS 500U
#define PROBE_AHEAD_MS 400U   /* of a timeout, so that the report of a hung disk need not wait */
#define CONNECT_HOLD_MS 2500U /* a probe that cannot connect gives no verdict */

static void identify(struct ash_monitor *monitor, struct ash_hello *hello)
{
	const struct sds *s = ash_container_of(monitor, struct sds_peer, monitor)->s;

	hello->sender = s->self;
	hello->session = s->session;
	hello->queue = s->cfg.reactor;
}

static void keys(struct ash_monitor *monitor, struct ash_auth_keys *ret_keys)
{
	auth_own_keys(ash_container_of(monitor, struct sds_peer, monitor)->s, ret_keys);
}

static void survey(struct sds *s, uint64_t interval_ms)
{
	if (s->network->surveyed_ns && sds_now(s) < s->network->surveyed_ns + interval_ms * MS)
		return;
	s->network->surveyed_ns = sds_now(s);
	for (struct sds_peer *peer = s->peers; peer; peer = peer->next)
		if (peer->shared)
			ash_monitor_probe_now(&peer->monitor);
}

void paths_survey(struct sds *s)
{
	survey(s, SURVEY_INTERVAL_MS);
}

static void paths_changed(struct ash_monitor *monitor, bool news)
{
	struct sds_peer *peer = ash_container_of(monitor, struct sds_peer, monitor);
	struct sds *s = peer->s;
	bool blocked = ash_paths_mtu_blocked(&monitor->paths);
	bool unblocked = peer->mtu_blocked_ns && !blocked;

	s->network->report_due |= news;
	/* The peer is not silent while its links fail over. */
	if (monitor->paths.count > 1 && monitor->passed_ns > peer->heard_ns)
		peer->heard_ns = monitor->passed_ns;
	if (blocked && !peer->mtu_blocked_ns)
		survey(s, VERDICT_SURVEY_MS);
	if (!blocked || !peer->mtu_blocked_ns)
		peer->mtu_blocked_ns = blocked ? sds_now(s) : 0;
	if (ash_paths_mtu_suspected(&monitor->paths))
		paths_survey(s);
	for (unsigned i = 0; i < PEER_LINKS; i++) {
		struct sds_link *link = peer_link(peer, i);

		/* After an MTU mismatch, a connection may be deep in retransmission backoff. */
		if (link->conn && (unblocked || ash_monitor_should_move(monitor, &link->use))) {
			link->failures = 0;
			link_close(link);
		} else if (news && link->state == LINK_BACKOFF &&
			   ash_paths_usable(&monitor->paths)) {
			ash_timer_set(s->port->timers, &link->timer, sds_now(s));
		}
	}
}

void paths_init_peer(struct sds_peer *peer)
{
	static const struct ash_monitor_ops ops = {
		.role = ASH_ROLE_SDS, .identify = identify, .keys = keys, .changed = paths_changed};
	struct sds *s = peer->s;

	ash_monitor_init(&peer->monitor, &ops, s->port, s->map, peer->sds, s->cfg.transport);
	peer->monitor.reactor = peer->reactor;
	peer->ctl.use.offset = 1; /* one lost network then stalls leases or data, not both */
}

static bool is_stalled(const struct sds_link *link, uint64_t now)
{
	const struct ash_paths *paths = &link->peer->monitor.paths;
	uint64_t limit_ns = ash_paths_stall_ms(paths) * MS;

	if (link->state == LINK_CONNECTING || link->state == LINK_HELLO)
		return paths->count > 1 && now >= link->began_ns + limit_ns;
	return link->state == LINK_UP && !ash_list_empty(&link->inflight) &&
	       now >= link->heard_ns + limit_ns && now >= link_idle_since(link) + limit_ns;
}

static bool passed_within(const struct sds_peer *peer, uint64_t ms, uint64_t now)
{
	return peer->monitor.passed_ns && now < peer->monitor.passed_ns + ms * MS;
}

static bool nears_timeout(const struct sds_link *link, uint64_t now)
{
	return !ash_list_empty(&link->inflight) &&
	       now + PROBE_AHEAD_MS * MS >= link_idle_since(link) + dev_deadline_ns(link->peer->s);
}

/* Small messages have failed too, and for so long that our heartbeats have told the MDM. */
static bool is_long_silent(const struct sds_peer *peer, uint64_t now)
{
	return peer_silent(peer, now) && now >= peer->heard_ns + dev_deadline_ns(peer->s) * 3 / 4;
}

static void keep_verdict_fresh(struct sds_peer *peer, uint64_t now)
{
	if (!peer->mtu_blocked_ns && !is_long_silent(peer, now) &&
	    !passed_within(peer, PASS_VALID_MS / 2, now))
		ash_monitor_probe_now(&peer->monitor);
}

static bool has_verdict(struct sds_peer *peer, uint64_t now)
{
	if (!peer->overdue_ns || now > peer->overdue_ns + SEC)
		peer->overdue_since_ns = now;
	peer->overdue_ns = now;
	if (!(peer->features & ASH_FEATURE_PROBE) || peer->mtu_blocked_ns ||
	    is_long_silent(peer, now))
		return true;
	keep_verdict_fresh(peer, now);
	return passed_within(peer, PASS_VALID_MS, now) ||
	       (now >= peer->overdue_since_ns + CONNECT_HOLD_MS * MS &&
		!ash_monitor_awaits_echo(&peer->monitor));
}

bool paths_may_report(struct sds *s, uint64_t sds)
{
	uint64_t now = s->port->turn_ns;
	bool shared = false, verdict = false;

	for (unsigned reactor = 0; reactor < s->peer_reactors; reactor++) {
		struct sds_peer *peer = peer_find(s, sds, reactor);

		if (!peer)
			continue;
		if (peer->mtu_blocked_ns && now < peer->mtu_blocked_ns + MTU_HOLD_MS * MS)
			return false;
		shared |= peer->shared;
		verdict |= peer->shared && has_verdict(peer, now);
	}
	return verdict || !shared;
}

void paths_check_stall(struct sds_peer *peer, uint64_t now)
{
	if (nears_timeout(&peer->data, now))
		keep_verdict_fresh(peer, now);
	for (unsigned i = 0; i < PEER_LINKS; i++)
		if (is_stalled(peer_link(peer, i), now))
			ash_monitor_suspect(&peer->monitor);
}

/* The port probe also creates peers, for reactors that may be blocked and stay unused. */
static bool is_reported(const struct sds_peer *peer)
{
	return peer_is_in_map(peer) && peer->sds != peer->s->self &&
	       (!peer->reactor || peer->shared || peer->relay.state == LINK_UP ||
		peer->shard.state == LINK_UP);
}

void paths_fill_report(struct sds *s, Pb__PathReport *report)
{
	for (struct sds_peer *peer = s->peers; peer; peer = peer->next) {
		for (unsigned i = 0; i < PEER_LINKS; i++)
			ash_monitor_count(&peer->monitor, &peer_link(peer, i)->use,
					  peer_link(peer, i)->conn);
		if (is_reported(peer))
			ash_path_report_add(report, peer->sds, &peer->monitor.paths,
					    peer->data.state == LINK_UP ? peer->data.use.id
									: ASH_PATH_NONE);
	}
}

bool paths_any_mtu_blocked(const struct sds *s)
{
	for (const struct sds_peer *peer = s->peers; peer; peer = peer->next)
		if (peer->shared && peer->mtu_blocked_ns)
			return true;
	return false;
}

/* ------------------------------------------------------------ probes from others */

static void echo_sent(struct ash_msg *msg)
{
	ash_msg_free(msg->owner, msg);
}

void paths_answer_probe(struct sds_session *ses, struct ash_msg *msg)
{
	struct ash_net *net = ses->s->port->net;
	struct ash_hdr h = msg->h;
	struct ash_msg *echo;

	ash_msg_free(net, msg);
	/* A prober that reads no replies must not exhaust the message pool. */
	if (h.op != ASH_OP_PING || ses->conn->queued_bytes > 128 * ASH_PROBE_BYTES) {
		sds_trace(ses->s, ASH_LOG_INFO, "event=probe_refused sender=%llu op=%s",
			  (unsigned long long)ses->sender->id, ash_op_text(h.op));
		ses->closing = true;
		ash_conn_close(ses->conn);
		return;
	}
	ses->probed = true;
	echo = ash_msg_alloc(net);
	if (!echo)
		return;
	echo->h = (struct ash_hdr){
		.op = ASH_OP_PING, .flags = ASH_F_REPLY, .tag = h.tag, .length = h.length};
	echo->data = ash_probe_payload;
	echo->data_bytes = h.length;
	echo->sent = echo_sent;
	echo->owner = net;
	ash_conn_send(ses->conn, echo);
}
