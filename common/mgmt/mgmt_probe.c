// SPDX-License-Identifier: MIT
/* Asking an address whether it leads. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/failover.h"
#include "common/base/gate.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/sock.h"
#include "common/mgmt/machine.h"
#include "common/mgmt/mgmt_int.h"
#include "proto/mgmt/ashlar.pb-c.h"

#define ATTEMPT_S (ASH_FAILOVER_ATTEMPT_MS / 1000.)
#define FIRST_DELAY_S 0.05
#define DELAY_MAX_S (ASH_FAILOVER_BACK_OFF_MS / 1000.)
/* Followers elect within a second: until then they are asked often. */
#define ELECTION_DELAY_MAX_S 0.2
#define ELECTION_ATTEMPTS 12
#define FOLLOWER_DELAY_MAX_S 1.0

static void start_timer(struct mgmt_addr *a, double after)
{
	ev_timer_stop(a->m->loop, &a->timer);
	ev_now_update(a->m->loop);
	ev_timer_set(&a->timer, after, 0.);
	ev_timer_start(a->m->loop, &a->timer);
}

void mgmt_addr_close(struct mgmt_addr *a)
{
	if (a->state != ADDR_IDLE)
		ash_ctl_stream_done(&a->stream);
	a->state = ADDR_IDLE;
	ev_timer_stop(a->m->loop, &a->timer);
}

/* Doubles from 50 ms, with half as much again of jitter either way, so that a thousand clients of a
 * restarted MDM do not come back in step. */
void mgmt_addr_back_off(struct mgmt_addr *a)
{
	double max = a->hard			       ? DELAY_MAX_S
		     : a->failures < ELECTION_ATTEMPTS ? ELECTION_DELAY_MAX_S
						       : FOLLOWER_DELAY_MAX_S;
	double delay = FIRST_DELAY_S * (double)(1u << (a->failures < 6 ? a->failures : 6));
	double jitter = (double)ash_prng_below(&a->m->rng, 1001) / 1000.;

	mgmt_addr_close(a);
	a->failures++;
	start_timer(a, (delay < max ? delay : max) * (0.5 + jitter));
}

static void failed(struct mgmt_addr *a, bool hard, const char *why)
{
	snprintf(a->said, sizeof(a->said), "%s", why);
	a->hard = hard;
	a->attempts++;
	mgmt_addr_back_off(a);
}

static void on_timer(struct ev_loop *loop, ev_timer *timer, int events)
{
	struct mgmt_addr *a = ash_container_of(timer, struct mgmt_addr, timer);

	if (a->state != ADDR_IDLE)
		a->leaderless = false;
	if (a->state == ADDR_IDLE)
		mgmt_addr_try(a);
	else if (a->state == ADDR_CONNECTING)
		failed(a, true, "connection timed out");
	else if (a->state == ADDR_HELLO)
		failed(a, false, "connected, but no answer to HELLO");
}

static void on_up(struct ash_ctl_stream *s)
{
	struct mgmt_addr *a = ash_container_of(s, struct mgmt_addr, stream);
	struct ash_mgmt *m = a->m;
	static const uint8_t none[16];
	Pb__Hello hello = PB__HELLO__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	if (!mgmt_auth_verify(a))
		return;
	hello.version_min = 1;
	hello.version_max = ASH_CTL_VERSION_PARTS;
	hello.features = ASH_GATE_SUPPORTED & ~m->missing_features;
	hello.level = ASH_GATE_SUPPORTED_LEVEL;
	hello.unix_ms = (uint64_t)(ev_time() * 1000);
	hello.machine = (Pb__Machine *)ash_machine();
	hello.role = m->role;
	hello.name = m->name;
	hello.uuid = (ProtobufCBinaryData){16, m->uuid};
	hello.session = (ProtobufCBinaryData){16, m->session_id};
	if (memcmp(m->system, none, 16))
		hello.system = (ProtobufCBinaryData){16, m->system};
	req.r_case = PB__REQUEST__R_HELLO;
	req.hello = &hello;
	a->state = ADDR_HELLO;
	ash_ctl_stream_send(s, ASH_FRAME_REQUEST, &req.base);
}

static void follower(struct mgmt_addr *a, const Pb__HelloReply *hello)
{
	char said[256];

	/* "uninitialised", or "uninitialised tie-breaker" */
	a->alone = !strncmp(hello->state, "uninitialised", 13);
	if (a->alone)
		snprintf(said, sizeof(said),
			 "%.63s belongs to no system yet (if new, `ashlar system create`; "
			 "if lost, `ashlar mdm restore`)",
			 hello->mdm_name);
	else
		snprintf(said, sizeof(said), "%.63s is %.63s%s%.79s",
			 hello->mdm_name[0] ? hello->mdm_name : "MDM",
			 hello->state[0] ? hello->state : "not the leader",
			 hello->leader_address[0] ? ", leader is " : ", knows no leader",
			 hello->leader_address);
	if (hello->leader_address[0])
		mgmt_hint(a->m, hello->leader_address);
	for (size_t i = 0; i < hello->n_leader_extra_addresses; i++)
		mgmt_hint(a->m, hello->leader_extra_addresses[i]);
	ash_ctl_stream_end(&a->stream, 0, said);
}

/* A host that was an MDM may be one of another system by now, while others still name it. People
 * mean the system of who answers first; servers and clients belong to that of their map. */
static bool is_other_system(struct ash_mgmt *m, const Pb__HelloReply *hello)
{
	static const uint8_t none[16];

	if (m->any || hello->system.len != 16 || !memcmp(hello->system.data, none, 16))
		return false;
	if (!memcmp(m->system, none, 16)) {
		if (!strcmp(m->role, "cli"))
			memcpy(m->system, hello->system.data, 16);
		return false;
	}
	return memcmp(m->system, hello->system.data, 16) != 0;
}

/* Only people can change that: asking soon is of no use, and the log tells them at once if nobody
 * else leads. */
static void refused_by(struct mgmt_addr *a, const char *why)
{
	if (a->failures < ELECTION_ATTEMPTS)
		a->failures = ELECTION_ATTEMPTS;
	if (strncmp(a->said, why, sizeof(a->stream.why) - 1)) {
		snprintf(a->said, sizeof(a->said), "%s", why);
		a->m->complain_at = 0.;
	}
	ash_ctl_stream_end(&a->stream, -EACCES, why);
}

/* Answer to HELLO. The stream may not be freed here: it ends from the loop. */
static void on_hello(struct mgmt_addr *a, const Pb__Reply *reply)
{
	const Pb__HelloReply *hello = reply->r_case == PB__REPLY__R_HELLO ? reply->hello : NULL;
	bool refused = reply->error && reply->error->code != ASH_OK;

	a->leaderless = hello && !hello->leader && !hello->leader_address[0];
	if (hello && hello->trust_epoch)
		a->m->trust_epoch = hello->trust_epoch;
	if (refused && reply->error->code == ASH_E_DENIED &&
	    (a->stream.tls || (hello && hello->trust_epoch))) {
		a->denial = mgmt_cause_of(reply->error);
		ash_ctl_stream_end(&a->stream, -EKEYREJECTED, reply->error->message);
	} else if (refused && reply->error->code != ASH_E_NOT_LEADER) {
		refused_by(a, reply->error->message);
	} else if (!hello && refused) {
		if (reply->leader_address[0])
			mgmt_hint(a->m, reply->leader_address);
		ash_ctl_stream_end(&a->stream, 0, reply->error->message);
	} else if (!hello) {
		ash_ctl_stream_end(&a->stream, -EBADMSG, "invalid HELLO reply");
	} else if (hello->version != 1) {
		ash_ctl_stream_end(&a->stream, -EPROTONOSUPPORT,
				   "speaks another version of the control protocol");
	} else if (is_other_system(a->m, hello)) {
		ash_ctl_stream_end(&a->stream, -EACCES,
				   "it belongs to another system than the other MDMs; "
				   "correct ASHLAR_MDM");
	} else if (!mgmt_failover_allows(a->m, hello)) {
		ash_ctl_stream_end(&a->stream, 0, "another address of the same MDM");
	} else if (hello->leader && mgmt_auth_defer_session(a->m)) {
		ash_ctl_stream_end(&a->stream, 0, "leader; this client is enrolling");
	} else if (hello->leader || a->m->any) {
		snprintf(a->m->session_mdm, sizeof(a->m->session_mdm), "%s", hello->mdm_name);
		snprintf(a->said, sizeof(a->said), "%s, %s",
			 hello->mdm_name[0] ? hello->mdm_name : "MDM",
			 hello->leader ? "leader" : hello->state);
		a->attempts++;
		mgmt_session_begin(a);
	} else {
		follower(a, hello);
	}
}

static void on_frame(struct ash_ctl_stream *s, int type, const uint8_t *body, size_t bytes)
{
	struct mgmt_addr *a = ash_container_of(s, struct mgmt_addr, stream);
	ProtobufCMessage *msg;

	if (a->state == ADDR_SESSION) {
		mgmt_session_frame(a->m, type, body, bytes);
		return;
	}
	if (type != ASH_FRAME_REPLY)
		return; /* a push before the answer to HELLO is nothing for us */
	msg = ash_ctl_unpack(&pb__reply__descriptor, body, bytes);
	if (!msg) {
		ash_ctl_stream_end(s, -EBADMSG, "undecodable message");
		return;
	}
	on_hello(a, (const Pb__Reply *)msg);
	protobuf_c_message_free_unpacked(msg, NULL);
}

static void on_end(struct ash_ctl_stream *s)
{
	struct mgmt_addr *a = ash_container_of(s, struct mgmt_addr, stream);
	bool was_up = a->state != ADDR_CONNECTING;
	char why[256];

	snprintf(why, sizeof(why), "%s", s->why);
	a->denied = s->reason == -EKEYREJECTED;
	if (!was_up)
		a->leaderless = s->reason == -ECONNREFUSED;
	if (a->state == ADDR_SESSION)
		mgmt_session_lost(a->m, why);
	else
		failed(a, !was_up, why);
}

static const struct ash_ctl_stream_events stream_events = {
	.on_up = on_up, .on_frame = on_frame, .on_end = on_end};

void mgmt_addr_try(struct mgmt_addr *a)
{
	int err;

	if (a->state != ADDR_IDLE)
		return;
	err = ash_ctl_stream_connect(&a->stream, a->m->loop, &a->ep, &stream_events);
	if (err) {
		a->leaderless = err == -ECONNREFUSED;
		failed(a, true, strerror(-err));
		return;
	}
	a->state = ADDR_CONNECTING;
	a->alone = false;
	mgmt_auth_connect(a);
	start_timer(a, ATTEMPT_S);
}

bool ash_mgmt_lacks_quorum(const struct ash_mgmt *m)
{
	unsigned leaderless = 0;

	ash_list_each(it, &m->addrs)
		leaderless += ash_container_of(it, struct mgmt_addr, link)->leaderless;
	return 2 * leaderless > m->addr_count;
}

/* In a long life many members may have come and gone. */
static bool make_room(struct ash_mgmt *m)
{
	ash_list_each(it, &m->addrs) {
		struct mgmt_addr *a = ash_container_of(it, struct mgmt_addr, link);

		if (a->given || a->member || a->state != ADDR_IDLE)
			continue;
		mgmt_addr_free(a);
		return true;
	}
	return false;
}

struct mgmt_addr *mgmt_addr_add(struct ash_mgmt *m, const char *text, const struct ash_endpoint *ep)
{
	struct mgmt_addr *a;

	ash_list_each(it, &m->addrs) {
		a = ash_container_of(it, struct mgmt_addr, link);
		if (a->ep.port == ep->port && memcmp(a->ep.ip, ep->ip, 16) == 0)
			return a;
	}
	if (m->addr_count == MGMT_ADDRS_MAX && !make_room(m))
		return NULL;
	a = ash_xcalloc(1, sizeof(*a));
	a->m = m;
	a->ep = *ep;
	snprintf(a->text, sizeof(a->text), "%s", text);
	snprintf(a->said, sizeof(a->said), "not asked yet");
	ev_timer_init(&a->timer, on_timer, 0., 0.);
	ash_list_push_back(&m->addrs, &a->link);
	m->addr_count++;
	return a;
}

void mgmt_addr_free(struct mgmt_addr *a)
{
	mgmt_addr_close(a);
	ash_list_remove(&a->link);
	a->m->addr_count--;
	free(a);
}

void mgmt_hint(struct ash_mgmt *m, const char *address)
{
	struct ash_error err;
	struct ash_endpoint ep;
	struct mgmt_addr *a;

	if (ash_endpoint_parse_numeric(address, MGMT_PORT, &ep, &err))
		return;
	a = mgmt_addr_add(m, address, &ep);
	if (!a || a->state != ADDR_IDLE)
		return;
	/* Two that name each other must not send us to and fro without a pause. */
	start_timer(a, a->failures ? FIRST_DELAY_S : 0.);
}

void mgmt_said(const struct ash_mgmt *m, char *buf, size_t room)
{
	size_t n = 0;

	buf[0] = '\0';
	ash_list_each(it, &m->addrs) {
		const struct mgmt_addr *a = ash_container_of(it, struct mgmt_addr, link);
		int w = snprintf(buf + n, room - n, "%s%s: %s", n ? "; " : "", a->text, a->said);

		n += w > 0 ? (size_t)w : 0;
		if (n >= room)
			return;
	}
}
