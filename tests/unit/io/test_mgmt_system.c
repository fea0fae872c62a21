// SPDX-License-Identifier: MIT
/* A host that led our system leads another one: data servers and clients do not follow it there. */
#include <ev.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/io/control/ctl_server.h"
#include "common/io/host/endpoint.h"
#include "common/mgmt/mgmt_int.h"

static struct {
	struct ash_ctl_peer *peer;
	uint8_t system[16];
} mdm;

static bool up;

static void *on_open(void *arg, struct ash_ctl_peer *peer)
{
	mdm.peer = peer;
	return peer;
}

static void on_request(void *arg, struct ash_ctl_peer *peer, const Pb__Request *req)
{
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__HelloReply hello = PB__HELLO_REPLY__INIT;

	hello.version = 1;
	hello.leader = true;
	hello.system = (ProtobufCBinaryData){16, mdm.system};
	reply.id = req->id;
	reply.r_case = PB__REPLY__R_HELLO;
	reply.hello = &hello;
	ash_ctl_peer_reply(peer, &reply);
}

static void on_close(void *arg, struct ash_ctl_peer *peer)
{
}

static void push_map(void)
{
	Pb__Push push = PB__PUSH__INIT;
	Pb__Map map = PB__MAP__INIT;
	Pb__System system = PB__SYSTEM__INIT;

	system.uuid = (ProtobufCBinaryData){16, mdm.system};
	map.system = &system;
	push.p_case = PB__PUSH__P_MAP;
	push.map = &map;
	ash_ctl_peer_push(mdm.peer, &push);
}

static void on_session(void *owner, bool is_up)
{
	up = is_up;
}

static void on_push(void *owner, const Pb__Push *push)
{
	*(bool *)owner = true;
}

static bool is_refused(const struct ash_mgmt *m)
{
	char said[512];

	mgmt_said(m, said, sizeof(said));
	return strstr(said, "another system");
}

#define UNTIL(cond)                                                                                \
	while (!(cond))                                                                            \
	ev_run(loop, EVRUN_ONCE)

static void follows_its_own_system_only(const char *role)
{
	static const struct ash_ctl_server_events server_events = {on_open, on_request, on_close};
	static const struct ash_ctl_events events = {on_session, on_push};
	struct ash_mgmt_opts opts = {.role = role};
	struct ev_loop *loop = ev_loop_new(0);
	struct ash_ctl_server *srv;
	struct ash_endpoint at;
	struct ash_error err;
	struct ash_mgmt *m;
	bool has_map = false;
	char address[64];

	assert_int_equal(ash_endpoint_parse("127.0.0.1:0", 0, &at, &err), 0);
	srv = ash_ctl_server_new(loop, &at, &server_events, NULL, &err);
	assert_non_null(srv);
	at.port = ash_ctl_server_port(srv);
	opts.mdms = ash_endpoint_text(&at, address, sizeof(address));
	mdm.system[0] = 1;
	m = ash_mgmt_new(loop, &opts, &err);
	assert_non_null(m);
	ash_mgmt_ctl(m)->events = &events;
	ash_mgmt_ctl(m)->owner = &has_map;
	UNTIL(up);
	push_map();
	UNTIL(has_map);

	mdm.system[0] = 2;
	ash_ctl_peer_close(mdm.peer);
	UNTIL(!up);
	UNTIL(up || is_refused(m));
	assert_false(up);
	mdm.system[0] = 1;
	UNTIL(up);
	ash_mgmt_free(m);
	ash_ctl_server_free(srv);
	ev_loop_destroy(loop);
	up = false;
}

static void test_servers_and_clients_stay_with_their_system(void **state)
{
	follows_its_own_system_only("sds");
	follows_its_own_system_only("sdc");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_servers_and_clients_stay_with_their_system),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
