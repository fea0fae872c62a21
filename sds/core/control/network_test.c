// SPDX-License-Identifier: MIT
/* A test uses its own probe connection (proto/wire/probe.h) and does not affect path health. */
#include "sds/core/control/network_test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/hist.h"
#include "proto/mgmt/ashlar.pb-c.h"
#include "sds/core/control/control.h"

#define REPLY_TIMEOUT_MS 3000u
#define LATENCY_SAMPLES 200u
#define WINDOW 64u /* full-size pings in flight */

enum stage { STAGE_HELLO, STAGE_LATENCY, STAGE_BANDWIDTH, STAGE_CLOSING };

struct network_test {
	struct sds *s;
	struct ash_conn *conn;
	struct ash_timer timer;
	enum stage stage;
	uint64_t peer, duration_ns, stage_ns, ping_ns, echoed_bytes;
	unsigned in_flight;
	struct ash_greeting greeting;
	char refusal[ASH_GREETING_ERROR_BYTES + 32];
	struct ash_hist round_trips;
	Pb__NetworkResult result;
};

static void on_reported(void *arg, int result, const Pb__Reply *reply)
{
	/* If the result is lost, the MDM times the test out. */
}

static void report(struct sds *s, Pb__NetworkResult *result)
{
	Pb__Request request = PB__REQUEST__INIT;

	request.r_case = PB__REQUEST__R_NETWORK_RESULT;
	request.network_result = result;
	s->ctl->ops->call(s->ctl, &request, REPLY_TIMEOUT_MS, on_reported, NULL);
}

/* @error: lives as long as the test; empty for success. */
static void finish(struct network_test *test, const char *error)
{
	if (test->stage == STAGE_CLOSING)
		return;
	test->stage = STAGE_CLOSING;
	test->result.error = (char *)error;
	ash_conn_close(test->conn);
}

static const char *failure_text(const struct network_test *test, int error)
{
	if (error == -ETIMEDOUT && test->stage == STAGE_BANDWIDTH && !test->echoed_bytes)
		return "full-size messages are lost; check the MTU";
	switch (error) {
	case -ETIMEDOUT:
		return "timed out";
	case -ENODEV:
		return "no local RDMA adapter for this address";
	case -ECONNREFUSED:
		return "connection refused";
	case -EHOSTUNREACH:
	case -ENETUNREACH:
		return "no route to this address";
	default:
		return "connection failed";
	}
}

static void on_timeout(struct ash_timer *timer)
{
	struct network_test *test = ash_container_of(timer, struct network_test, timer);

	finish(test, failure_text(test, -ETIMEDOUT));
}

static void restart_timer(struct network_test *test)
{
	ash_timer_set(test->s->port->timers, &test->timer,
		      sds_now(test->s) + REPLY_TIMEOUT_MS * MS);
}

static void on_sent(struct ash_msg *msg)
{
	ash_msg_free(msg->owner, msg);
}

static void send_request(struct network_test *test, uint8_t op, void *payload, uint32_t bytes)
{
	struct ash_net *net = test->s->port->net;
	struct ash_msg *msg = ash_msg_alloc(net);

	if (!msg) {
		finish(test, "the SDS is too busy to run the test");
		return;
	}
	msg->h = (struct ash_hdr){.op = op, .node = test->peer, .length = bytes};
	msg->data = payload;
	msg->data_bytes = bytes;
	msg->sent = on_sent;
	msg->owner = net;
	test->in_flight++;
	test->ping_ns = sds_now(test->s);
	ash_conn_send(test->conn, msg);
}

static void on_up(struct ash_conn *conn)
{
	struct network_test *test = conn->owner;
	struct sds *s = test->s;
	struct ash_monitor *monitor = &peer_get(s, test->peer, 0)->monitor;
	struct ash_hello hello = ash_monitor_identity(monitor);

	/* A session of its own, so that the peer closes none of the regular probe connections. */
	hello.session = s->port->rand64(s->port);
	hello.queue = ASH_QUEUE_PROBE;
	conn->buf_class = ASH_BUF_PEER;
	ash_greeting_start(&test->greeting, monitor, conn, &hello);
}

static void on_hello(struct network_test *test, const struct ash_msg *msg, uint64_t now)
{
	char why[ASH_GREETING_ERROR_BYTES];
	int err = ash_greeting_receive(&test->greeting, test->conn, msg, why);

	if (err == -EINPROGRESS)
		return;
	if (err) {
		snprintf(test->refusal, sizeof(test->refusal), "handshake failed; %s", why);
		finish(test, test->refusal);
		return;
	}
	test->result.reachable = true;
	if (!(test->greeting.handshake.features & ASH_FEATURE_PROBE)) {
		finish(test, "the peer's release does not support network tests");
		return;
	}
	test->stage = STAGE_LATENCY;
	test->stage_ns = now;
	send_request(test, ASH_OP_PING, NULL, 0);
}

static void on_small_echo(struct network_test *test, uint64_t now)
{
	ash_hist_add(&test->round_trips, now - test->ping_ns);
	if (test->round_trips.count < LATENCY_SAMPLES && now < test->stage_ns + test->duration_ns) {
		send_request(test, ASH_OP_PING, NULL, 0);
		return;
	}
	test->result.rtt_p50_ns = ash_hist_quantile(&test->round_trips, 500);
	test->result.rtt_p99_ns = ash_hist_quantile(&test->round_trips, 990);
	test->result.mtu = ash_conn_mtu(test->conn);
	test->stage = STAGE_BANDWIDTH;
	test->stage_ns = now;
	send_request(test, ASH_OP_PING, ash_probe_payload, ASH_PROBE_BYTES);
}

static void on_full_echo(struct network_test *test, uint32_t bytes, uint64_t now)
{
	uint64_t elapsed_ns = now - test->stage_ns;

	test->echoed_bytes += bytes;
	test->result.full_size = true;
	/* Two for one: the window opens gradually, so that a slow link drains it in time. */
	for (unsigned i = 0; i < 2 && elapsed_ns <= test->duration_ns && test->in_flight < WINDOW;
	     i++)
		send_request(test, ASH_OP_PING, ash_probe_payload, ASH_PROBE_BYTES);
	if (test->in_flight || test->stage == STAGE_CLOSING)
		return;
	test->result.bytes_per_second = (uint64_t)((double)test->echoed_bytes * SEC / elapsed_ns);
	test->result.mtu = ash_conn_mtu(test->conn); /* path MTU discovery may have lowered it */
	finish(test, "");
}

static void on_msg(struct ash_conn *conn, struct ash_msg *msg)
{
	struct network_test *test = conn->owner;
	uint64_t now = sds_now(test->s);

	restart_timer(test);
	test->in_flight -= test->stage != STAGE_HELLO;
	if (test->stage == STAGE_HELLO)
		on_hello(test, msg, now);
	else if (msg->h.op != ASH_OP_PING || msg->h.status != ASH_ST_OK)
		finish(test, "unexpected reply");
	else if (test->stage == STAGE_LATENCY)
		on_small_echo(test, now);
	else if (test->stage == STAGE_BANDWIDTH)
		on_full_echo(test, msg->data_bytes, now);
	ash_msg_free(conn->net, msg);
}

static void on_down(struct ash_conn *conn, int reason)
{
	struct network_test *test = conn->owner;

	if (test->stage != STAGE_CLOSING)
		test->result.error = (char *)failure_text(test, reason);
	if (!test->s->stopping)
		report(test->s, &test->result);
	network_test_free(test->s);
}

static const struct ash_conn_events events = {.on_up = on_up, .on_msg = on_msg, .on_down = on_down};

/* Only addresses in the map are contacted. */
static bool find_endpoint(const struct sds *s, const Pb__NetworkTest *request,
			  struct ash_endpoint *ret_to)
{
	const struct ash_map_sds *peer = ash_map_sds(s->map, request->to);
	const Pb__Endpoint *wanted = request->endpoint;

	if (!peer || !wanted || wanted->ip.len != sizeof(ret_to->ip))
		return false;
	for (unsigned i = 0; i < peer->addresses; i++) {
		const struct ash_address *address = &peer->address[i];

		if (address->port != wanted->port ||
		    memcmp(address->ip, wanted->ip.data, sizeof(address->ip)) != 0)
			continue;
		memcpy(ret_to->ip, address->ip, sizeof(ret_to->ip));
		ret_to->port = address->port;
		ret_to->transport = (uint8_t)wanted->transport;
		return true;
	}
	return false;
}

void network_test_start(struct sds *s, const Pb__NetworkTest *request)
{
	Pb__NetworkResult result = PB__NETWORK_RESULT__INIT;
	struct network_test *test;
	struct ash_endpoint to;

	if (s->stopping || s->silenced)
		return;
	result.id = request->id;
	if (s->network->test || !find_endpoint(s, request, &to)) {
		result.error = (char *)(s->network->test ? "another test is running on the SDS"
							 : "the address is not in the SDS's map");
		report(s, &result);
		return;
	}
	test = s->network->test = ash_xcalloc(1, sizeof(*test));
	test->s = s;
	test->peer = request->to;
	test->duration_ns = request->duration_ms * MS;
	test->result = result;
	test->timer.fn = on_timeout;
	ash_hist_init(&test->round_trips);
	test->conn =
		ash_monitor_connect_to(&peer_get(s, request->to, 0)->monitor, &to, &events, test);
	restart_timer(test);
}

void network_test_stop(struct sds *s)
{
	if (s->network->test)
		finish(s->network->test, "the SDS is stopping");
}

void network_test_free(struct sds *s)
{
	if (s->network->test)
		ash_timer_cancel(s->port->timers, &s->network->test->timer);
	free(s->network->test);
	s->network->test = NULL;
}
