// SPDX-License-Identifier: MIT
/*
 * Moves a session to another address of the leader when its network fails.
 *
 * An SDS is declared down after one second without a heartbeat, so a dead path must be left within
 * about half of that. A missing reply cannot tell it from a slow command, but a missing TCP
 * acknowledgement can. The session moves only once another address has answered.
 */
#include <string.h>

#include "common/io/host/sock.h"
#include "common/mgmt/mgmt_int.h"
#include "proto/mgmt/ashlar.pb-c.h"

#define CHECK_S 0.05
#define STALL_MS 200u /* after the first check; together above the longest delayed ACK */
#define PING_S 0.5    /* an idle client would not notice that map pushes no longer arrive */

static bool has_other_path(const struct ash_mgmt *m)
{
	ash_list_each(it, &m->addrs) {
		const struct mgmt_addr *a = ash_container_of(it, struct mgmt_addr, link);

		if (a != m->session && a->member && a->member == m->session->member)
			return true;
	}
	return false;
}

/* Its reply has id 0, which no call waits for. */
static void ping(struct ash_mgmt *m)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Ping body = PB__PING__INIT;

	req.r_case = PB__REQUEST__R_PING;
	req.ping = &body;
	m->pinged = mgmt_now();
	ash_ctl_stream_send(&m->session->stream, ASH_FRAME_REQUEST, &req.base);
}

static bool is_stalled(const struct ash_mgmt *m)
{
	return ash_sock_awaits_ack(m->session->stream.fd, STALL_MS) &&
	       mgmt_now() - m->unacked_since >= STALL_MS / 1000.;
}

static void on_check(struct ev_loop *loop, ev_timer *timer, int events)
{
	struct ash_mgmt *m = ash_container_of(timer, struct ash_mgmt, path_check);

	if (!m->session || !ash_sock_awaits_ack(m->session->stream.fd, 0)) {
		ev_timer_stop(loop, timer);
	} else if (is_stalled(m)) {
		m->suspect = true;
		mgmt_ask_all(m);
	}
}

void mgmt_failover_sent(struct ash_mgmt *m)
{
	if (ev_is_active(&m->path_check) || !has_other_path(m))
		return;
	m->unacked_since = mgmt_now() + CHECK_S;
	ev_timer_init(&m->path_check, on_check, CHECK_S, CHECK_S);
	ev_timer_start(m->loop, &m->path_check);
}

void mgmt_failover_idle(struct ash_mgmt *m)
{
	ev_tstamp last = m->heard > m->pinged ? m->heard : m->pinged;

	if (mgmt_now() - last < PING_S || !has_other_path(m))
		return;
	ping(m);
	mgmt_failover_sent(m);
}

bool mgmt_failover_allows(struct ash_mgmt *m, const Pb__HelloReply *hello)
{
	if (!m->session || !hello->n_leader_extra_addresses ||
	    strcmp(hello->mdm_name, m->session_mdm) != 0)
		return true;
	if (!is_stalled(m))
		return false;
	/* Queued requests must not arrive out of order when the network returns. */
	ash_sock_discard_on_close(m->session->stream.fd);
	mgmt_session_lost(m, "network path failed");
	return true;
}
