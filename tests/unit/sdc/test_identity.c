// SPDX-License-Identifier: MIT
/* Who a data client is: from its host's folder, or from the MDMs by its name. */
#include <ev.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/io/control/ctl_server.h"
#include "common/io/host/endpoint.h"
#include "sdc/lib/client.h"

/* On a host that never had anything of Ashlar's the folders above are missing too. */
static void test_a_host_gets_its_guid_once(void **state)
{
	char top[64], dir[96], mid[80], path[112];
	struct sdc_identity first, again;
	struct ash_error err;

	unsetenv("ASHLAR_SDC_GUID");
	unsetenv("ASHLAR_SDC_NAME");
	snprintf(top, sizeof(top), "/tmp/ashlar-guid-%d", (int)getpid());
	snprintf(mid, sizeof(mid), "%s/ashlar", top);
	snprintf(dir, sizeof(dir), "%s/sdc", mid);
	snprintf(path, sizeof(path), "%s/guid", dir);
	err = sdc_identity_find(NULL, NULL, dir, NULL, &first);
	assert_string_equal(ash_failed(&err) ? err.message : "", "");
	err = sdc_identity_find(NULL, NULL, dir, NULL, &again);
	assert_string_equal(ash_failed(&err) ? err.message : "", "");
	assert_memory_equal(first.guid, again.guid, 16);
	assert_int_equal(unlink(path) | rmdir(dir) | rmdir(mid) | rmdir(top), 0);
}

/* ------------------------------------------------------------ by name */

/* MDM 0 follows, and has heard of the first SDC only. MDM 1 may lead. */
static struct mdm {
	struct ash_ctl_server *srv;
	char address[64];
	unsigned sdcs;
} mdm[2];

static struct ev_loop *loop;
static ev_async stop;
static bool leads;

static void *on_open(void *arg, struct ash_ctl_peer *peer)
{
	return arg;
}

static void on_close(void *arg, struct ash_ctl_peer *peer)
{
}

static void on_request(void *arg, struct ash_ctl_peer *peer, const Pb__Request *req)
{
	static uint8_t guids[2][16] = {{1}, {2}};
	struct mdm *m = arg;
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__HelloReply hello = PB__HELLO_REPLY__INIT;
	Pb__QueryReply query = PB__QUERY_REPLY__INIT;
	Pb__Map map = PB__MAP__INIT;
	Pb__Sdc sdc[2] = {PB__SDC__INIT, PB__SDC__INIT}, *sdcs[2] = {&sdc[0], &sdc[1]};

	reply.id = req->id;
	if (req->r_case == PB__REQUEST__R_HELLO) {
		hello.version = 1;
		hello.leader = leads && m == &mdm[1];
		hello.leader_address = leads ? mdm[1].address : (char *)"";
		reply.r_case = PB__REPLY__R_HELLO;
		reply.hello = &hello;
	} else {
		for (int i = 0; i < 2; i++) {
			sdc[i].name = i ? (char *)"new" : (char *)"old";
			sdc[i].guid = (ProtobufCBinaryData){16, guids[i]};
		}
		map.sdcs = sdcs;
		map.n_sdcs = m->sdcs;
		query.map = &map;
		reply.r_case = PB__REPLY__R_QUERY;
		reply.query = &query;
	}
	ash_ctl_peer_reply(peer, &reply);
}

static void on_stop(struct ev_loop *l, ev_async *a, int events)
{
	ev_break(l, EVBREAK_ALL);
}

static void *serve(void *arg)
{
	ev_run(loop, 0);
	return NULL;
}

static struct ash_error find_by_name(const char *name, bool one_leads, struct sdc_identity *id)
{
	static const struct ash_ctl_server_events events = {on_open, on_request, on_close};
	struct ash_endpoint at;
	struct ash_error err;
	pthread_t thread;

	leads = one_leads;
	loop = ev_loop_new(0);
	for (unsigned i = 0; i < 2; i++) {
		assert_int_equal(ash_endpoint_parse("127.0.0.1:0", 0, &at, &err), 0);
		mdm[i].srv = ash_ctl_server_new(loop, &at, &events, &mdm[i], &err);
		assert_non_null(mdm[i].srv);
		at.port = ash_ctl_server_port(mdm[i].srv);
		ash_endpoint_text(&at, mdm[i].address, sizeof(mdm[i].address));
		mdm[i].sdcs = i + 1;
	}
	ev_async_init(&stop, on_stop);
	ev_async_start(loop, &stop);
	assert_int_equal(pthread_create(&thread, NULL, serve, NULL), 0);
	err = sdc_identity_find(NULL, name, "/nonexistent", mdm[0].address, id);
	ev_async_send(loop, &stop);
	pthread_join(thread, NULL);
	for (int i = 0; i < 2; i++)
		ash_ctl_server_free(mdm[i].srv);
	ev_loop_destroy(loop);
	return err;
}

static void test_who_leads_is_asked_for_the_name(void **state)
{
	struct sdc_identity id;
	struct ash_error err = find_by_name("new", true, &id);

	assert_string_equal(ash_failed(&err) ? err.message : "", "");
	assert_int_equal(id.guid[0], 2);
}

static void test_a_name_is_found_while_nobody_leads(void **state)
{
	struct sdc_identity id;
	struct ash_error err = find_by_name("old", false, &id);

	assert_string_equal(ash_failed(&err) ? err.message : "", "");
	assert_int_equal(id.guid[0], 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_host_gets_its_guid_once),
		cmocka_unit_test(test_who_leads_is_asked_for_the_name),
		cmocka_unit_test(test_a_name_is_found_while_nobody_leads),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
