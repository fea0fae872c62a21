// SPDX-License-Identifier: MIT
/* The client against MDMs that lead, follow, change their mind, say nothing, and die. */
#include <errno.h>
#include <ev.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/err.h"
#include "common/io/host/sock.h"
#include "common/io/host/state_file.h"
#include "tests/unit/io/mgmt_world.h"

/* The calendar is set back by so much: libev asks this function for the time. */
static time_t set_back_s;

int gettimeofday(struct timeval *tv, void *zone)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	*tv = (struct timeval){now.tv_sec - set_back_s, now.tv_nsec / 1000};
	return 0;
}

struct answer {
	struct world *w;
	bool came;
	int result;
	int code;
	char note[32];
};

static void on_done(void *arg, int result, const Pb__Reply *reply)
{
	struct answer *a = arg;

	assert_false(a->came);
	a->came = true;
	a->result = result;
	assert_int_equal(reply != NULL, result == 0);
	if (reply && reply->error)
		a->code = reply->error->code;
	else if (reply)
		snprintf(a->note, sizeof(a->note), "%s", reply->admin->note);
}

static void ask(struct world *w, struct answer *a, uint32_t timeout_ms)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;

	memset(a, 0, sizeof(*a));
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &query;
	w->ctl->ops->call(w->ctl, &req, timeout_ms, on_done, a);
	assert_false(a->came);
}

static void test_finds_the_leader(void **state)
{
	struct world w;
	struct answer a[3];

	for (int leader = 0; leader < MDMS; leader++) {
		world_init(&w);
		lead(&w, leader);
		for (int i = 0; i < 3; i++) /* before there is a session */
			ask(&w, &a[i], 60000);
		UNTIL(&w, a[0].came && a[1].came && a[2].came);
		assert_int_equal(a[0].result, 0);
		assert_string_equal(a[2].note, w.mdm[leader].name);
		assert_int_equal(w.ups, 1);
		world_done(&w);
	}
}

static void test_follows_a_change(void **state)
{
	struct world w;
	struct answer a;
	Pb__Push push = PB__PUSH__INIT;

	world_init(&w);
	lead(&w, 0);
	UNTIL(&w, w.up);
	lead(&w, 1);
	ask(&w, &a, 60000); /* the answer is "not the leader": the next one gets it */
	UNTIL(&w, a.came);
	assert_string_equal(a.note, "mdm2");
	assert_int_equal(w.ups, 2);
	/* A leader that knows better says so by a push. */
	lead(&w, 2);
	push.p_case = PB__PUSH__P_LEADER_ADDRESS;
	push.leader_address = w.mdm[2].address;
	for (unsigned i = 0; i < w.mdm[1].peers; i++)
		ash_ctl_peer_push(w.mdm[1].peer[i], &push);
	UNTIL(&w, w.ups == 3);
	ask(&w, &a, 60000);
	UNTIL(&w, a.came);
	assert_string_equal(a.note, "mdm3");
	assert_int_equal(w.pushes, 0);
	world_done(&w);
}

static void test_a_session_resets_the_back_off(void **state)
{
	struct world w;

	world_init(&w);
	UNTIL(&w, w.mdm[1].hellos > 3 && w.mdm[2].hellos > 3);
	lead(&w, 0);
	UNTIL(&w, w.up);
	ash_list_each(it, &w.m->addrs)
		assert_int_equal(ash_container_of(it, struct mgmt_addr, link)->failures, 0);
	world_done(&w);
}

static void test_a_reconnect_lets_calls_finish(void **state)
{
	struct answer in_flight, later;
	struct world w;

	world_init(&w);
	lead(&w, 0);
	UNTIL(&w, w.up);
	ask(&w, &in_flight, 60000);
	mgmt_session_reconnect(w.m);
	ask(&w, &later, 60000);
	UNTIL(&w, in_flight.came && later.came);
	assert_int_equal(in_flight.result, 0);
	assert_int_equal(later.result, 0);
	assert_int_equal(w.ups, 2);
	assert_int_equal(w.mdm[0].requests, 2);
	world_done(&w);
}

static void test_pushes_arrive(void **state)
{
	struct world w;
	Pb__Push push = PB__PUSH__INIT;
	Pb__Map map = PB__MAP__INIT;

	world_init(&w);
	lead(&w, 0);
	UNTIL(&w, w.up);
	push.p_case = PB__PUSH__P_MAP;
	push.map = &map;
	ash_ctl_peer_push(w.mdm[0].peer[0], &push);
	UNTIL(&w, w.pushes == 1);
	world_done(&w);
}

static void test_leader_dies(void **state)
{
	struct world w;
	struct answer lost, waits;

	world_init(&w);
	lead(&w, 0);
	UNTIL(&w, w.up);
	w.mdm[0].mute = true;
	ask(&w, &lost, 60000);
	UNTIL(&w, w.mdm[0].requests == 1);
	mdm_stop(&w.mdm[0]); /* it got the request, nobody knows what became of it */
	UNTIL(&w, lost.came);
	assert_int_equal(lost.result, -ECONNRESET);
	assert_false(w.up);
	lead(&w, -1);
	ask(&w, &waits, 60000);
	lead(&w, 1);
	UNTIL(&w, waits.came);
	assert_string_equal(waits.note, "mdm2");
	mdm_start(&w.mdm[0], w.loop);
	world_done(&w);
}

/* Its host hangs: no reset ever comes, and another one leads. */
static void leader_falls_silent(time_t set_back)
{
	struct world w;
	struct answer a;

	world_init(&w);
	lead(&w, 0);
	UNTIL(&w, w.up);
	w.mdm[0].mute = true;
	set_back_s = set_back;
	lead(&w, 2);
	ask(&w, &a, 60000);
	UNTIL(&w, w.ups == 2);
	assert_true(a.came);
	assert_int_equal(a.result, -ECONNRESET);
	ask(&w, &a, 60000);
	UNTIL(&w, a.came);
	assert_string_equal(a.note, "mdm3");
	world_done(&w);
}

static void test_leader_falls_silent(void **state)
{
	leader_falls_silent(0);
}

static void test_leader_falls_silent_while_the_clock_is_set(void **state)
{
	leader_falls_silent(3600);
}

static void test_timeout_and_refusal(void **state)
{
	struct world w;
	struct answer a, b;

	world_init(&w);
	lead(&w, -1);
	ask(&w, &a, 30);
	UNTIL(&w, a.came);
	assert_int_equal(a.result, -ETIMEDOUT);
	for (int i = 0; i < MDMS; i++)
		w.mdm[i].refuse = true;
	ask(&w, &b, 700);
	UNTIL(&w, b.came);
	assert_int_equal(b.result, -ETIMEDOUT);
	assert_int_equal(w.ups, 0);
	/* Backing off, not hammering. */
	assert_true(w.mdm[0].hellos < 30);
	world_done(&w);
}

/* All of them say that somebody else leads, in a ring. */
/* None would take it. The session stays, and those behind it are not held up. */
static void test_a_request_that_is_too_large(void **state)
{
	struct world w;
	struct answer large[3], small;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Admin admin = PB__ADMIN__INIT;
	char *name = calloc(1, (65u << 20) + 1);
	static const size_t sizes[] = {8u << 20, 20u << 20, 65u << 20};

	world_init(&w);
	lead(&w, 0);
	UNTIL(&w, w.up);
	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &admin;
	admin.name = name;
	for (unsigned i = 0; i < 3; i++) {
		large[i] = (struct answer){0};
		memset(name, 'n', sizes[i]);
		w.ctl->ops->call(w.ctl, &req, 60000, on_done, &large[i]);
		assert_false(large[i].came);
	}
	free(name);
	ask(&w, &small, 60000);
	UNTIL(&w, small.came && large[0].came && large[1].came && large[2].came);
	assert_string_equal(small.note, "mdm1");
	for (unsigned i = 0; i < 3; i++)
		assert_int_equal(large[i].code, ASH_E_CAPACITY);
	assert_int_equal(w.mdm[0].requests, 1);
	assert_int_equal(w.downs, 0);
	world_done(&w);
}

static void test_hints_in_a_ring(void **state)
{
	struct world w;
	struct answer a;

	world_init(&w);
	lead(&w, -1);
	for (int i = 0; i < MDMS; i++)
		memmove(w.mdm[i].hint, w.mdm[(i + 1) % MDMS].address, sizeof(w.mdm[i].address));
	ask(&w, &a, 500);
	UNTIL(&w, a.came);
	assert_int_equal(a.result, -ETIMEDOUT);
	assert_true(w.mdm[0].hellos < 40);
	world_done(&w);
}

static void start_client(struct world *w, const struct ash_mgmt_opts *opts)
{
	struct ash_error err;

	w->up = false;
	w->m = ash_mgmt_new(w->loop, opts, &err);
	assert_non_null(w->m);
	w->ctl = ash_mgmt_ctl(w->m);
	w->ctl->events = &ctl_events;
	w->ctl->owner = w;
}

/* A client that was told of one MDM only. */
static void restart_client(struct world *w, int knows, const char *state_dir)
{
	const struct ash_mgmt_opts opts = {
		.role = "sds", .mdms = w->mdm[knows].address, .state_dir = state_dir};

	ash_mgmt_free(w->m);
	start_client(w, &opts);
}

/* The leader pushes a map with the MDMs @first to @last. */
static void push_members(struct world *w, int leader, int first, int last, uint64_t base)
{
	Pb__Push push = PB__PUSH__INIT;
	Pb__Map map = PB__MAP__INIT;
	Pb__MdmMember member[MDMS + 1], *list[MDMS + 1];
	Pb__Removed gone = PB__REMOVED__INIT, *removed = &gone;
	unsigned pushes = w->pushes;

	for (int i = first; i <= last; i++) {
		list[map.n_mdms] = &member[map.n_mdms];
		pb__mdm_member__init(list[map.n_mdms]);
		list[map.n_mdms]->id = (uint64_t)i + 1;
		list[map.n_mdms++]->client_address = w->mdm[i].address;
	}
	/* Somebody who gave a name: no name server is asked from the loop. */
	list[map.n_mdms] = &member[map.n_mdms];
	pb__mdm_member__init(list[map.n_mdms]);
	list[map.n_mdms]->id = 99;
	list[map.n_mdms++]->client_address = "no.such.name.invalid:1";
	map.mdms = list;
	map.base_version = base;
	gone.kind = PB__KIND__KIND_MDM;
	gone.id = 1;
	map.removed = &removed;
	map.n_removed = base ? 1 : 0;
	push.p_case = PB__PUSH__P_MAP;
	push.map = &map;
	for (unsigned i = 0; i < w->mdm[leader].peers; i++)
		ash_ctl_peer_push(w->mdm[leader].peer[i], &push);
	UNTIL(w, w->pushes > pushes);
}

static bool file_has(const char *dir, const char *text)
{
	const struct ash_state_dir state = {.path = dir, .flag = ""};
	char all[4096] = "";
	struct ash_error err = ash_state_read(&state, "mdms", all, sizeof(all));

	return !ash_failed(&err) && strstr(all, text);
}

/* Started with the first MDM, it learns of a second one. */
static void hear_of_two(struct world *w, const char *dir)
{
	world_init(w);
	lead(w, 0);
	restart_client(w, 0, dir);
	UNTIL(w, w->up);
	push_members(w, 0, 0, 1, 0);
}

/* All MDMs that it was started with are replaced, while it runs and while it does not. */
static void test_members_are_learned_and_kept(void **state)
{
	char dir[] = "/tmp/ashlar-test-mgmt-XXXXXX", path[64];
	struct world w;

	assert_non_null(mkdtemp(dir));
	hear_of_two(&w, dir);
	mdm_stop(&w.mdm[0]);
	lead(&w, 1);
	UNTIL(&w, w.ups == 2);
	push_members(&w, 1, 2, 2, 7);
	UNTIL(&w, file_has(dir, w.mdm[2].address));
	assert_true(file_has(dir, w.mdm[1].address));
	ash_mgmt_free(w.m);
	w.m = NULL;
	mdm_stop(&w.mdm[1]);
	lead(&w, 2);
	restart_client(&w, 0, dir);
	UNTIL(&w, w.ups == 3);
	/* The list was corrected by somebody, maybe for another system: what was kept is void. */
	restart_client(&w, 1, dir);
	for (int i = 0; i < 20; i++)
		ev_run(w.loop, EVRUN_ONCE);
	assert_int_equal(w.ups, 3);
	mdm_start(&w.mdm[0], w.loop);
	mdm_start(&w.mdm[1], w.loop);
	world_done(&w);
	snprintf(path, sizeof(path), "%s/mdms", dir);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(rmdir(dir), 0);
}

/* Ends by its alarm if nothing is kept. */
/* As on a file system that was full for a moment. */
static void test_members_are_kept_once_that_is_possible(void **state)
{
	char dir[] = "/tmp/ashlar-test-mgmt-XXXXXX", path[64];
	ev_tstamp tried;
	struct world w;

	assert_non_null(mkdtemp(dir));
	snprintf(path, sizeof(path), "%s/mdms", dir);
	assert_int_equal(mkdir(path, 0755), 0);
	hear_of_two(&w, dir);
	tried = mgmt_now() + 1;
	UNTIL(&w, mgmt_now() > tried);
	assert_false(file_has(dir, w.mdm[1].address));
	assert_int_equal(rmdir(path), 0);
	UNTIL(&w, file_has(dir, w.mdm[1].address));
	world_done(&w);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(rmdir(dir), 0);
}

static void keep_as_nobody(const char *dir)
{
	struct world w;

	alarm(20);
	if (setgid(65534) || setuid(65534))
		_exit(1);
	hear_of_two(&w, dir);
	UNTIL(&w, file_has(dir, w.mdm[1].address));
	_exit(0);
}

/* The kernel client's agent is root, and has the directory together with NBD servers that are not.
 */
static void test_members_are_kept_where_root_has_written(void **state)
{
	static const char *const names[] = {"mdms", "mdms.lock", "mdms.new"};
	char dir[] = "/tmp/ashlar-test-mgmt-XXXXXX", path[64];
	int status;
	pid_t pid;

	if (geteuid())
		skip();
	assert_non_null(mkdtemp(dir));
	for (int i = 0; i < 3; i++) {
		snprintf(path, sizeof(path), "%s/%s", dir, names[i]);
		close(open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644));
	}
	assert_int_equal(chown(dir, 65534, 65534), 0);
	pid = fork();
	if (pid == 0)
		keep_as_nobody(dir);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	for (int i = 0; i < 3; i++) {
		snprintf(path, sizeof(path), "%s/%s", dir, names[i]);
		unlink(path);
	}
	assert_int_equal(rmdir(dir), 0);
	assert_int_equal(status, 0);
}

/* After a power cut the name server may be a guest whose disk is here. */
static void test_kept_members_do_without_names(void **state)
{
	static const char name[] = "mdm1.invalid:1";
	char dir[] = "/tmp/ashlar-test-mgmt-XXXXXX", text[256];
	const struct ash_state_dir where = {.path = dir, .flag = ""};
	struct ash_mgmt_opts opts = {.role = "sds", .mdms = name, .state_dir = dir};
	struct ash_error err;
	struct world w;

	assert_non_null(mkdtemp(dir));
	world_init(&w);
	lead(&w, 1);
	ash_mgmt_free(w.m);
	w.m = ash_mgmt_new(w.loop, &opts, &err);
	assert_null(w.m);
	assert_int_equal(err.code, ASH_E_UNREACHABLE);
	snprintf(text, sizeof(text), "%s\n%s\n", name, w.mdm[1].address);
	err = ash_state_write(&where, "mdms", text);
	assert_false(ash_failed(&err));
	start_client(&w, &opts);
	UNTIL(&w, w.up);
	world_done(&w);
	snprintf(text, sizeof(text), "%s/mdms", dir);
	assert_int_equal(unlink(text), 0);
	assert_int_equal(rmdir(dir), 0);
}

static void test_no_address(void **state)
{
	struct ash_mgmt_opts opts = {.mdms = "127.0.0.1:99999", .role = "cli"};
	struct ash_error err;
	struct ev_loop *loop = ev_loop_new(0);

	assert_null(ash_mgmt_new(loop, &opts, &err));
	assert_non_null(strstr(err.message, "127.0.0.1:99999"));
	ev_loop_destroy(loop);
}

static bool said(const struct ash_mgmt *m, const char *words)
{
	char text[1024];

	mgmt_said(m, text, sizeof(text));
	return strstr(text, words) != NULL;
}

/* One says nothing, one speaks another language, one talks of something else: people are told what
 * each of them did, and none of them is in the way of the one that leads. */
static void test_strange_mdms_are_named_and_passed_by(void **state)
{
	struct world w;

	world_init(&w);
	w.mdm[0].mute = true;
	w.mdm[1].other_version = true;
	w.mdm[2].other_answer = true;
	while (!said(w.m, "no answer to HELLO") || !said(w.m, "another version") ||
	       !said(w.m, "invalid HELLO reply"))
		ev_run(w.loop, EVRUN_ONCE);
	assert_int_equal(w.ups, 0);
	w.mdm[2].other_answer = false;
	lead(&w, 2);
	while (!w.up)
		ev_run(w.loop, EVRUN_ONCE);
	world_done(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_finds_the_leader),
		cmocka_unit_test(test_follows_a_change),
		cmocka_unit_test(test_a_session_resets_the_back_off),
		cmocka_unit_test(test_a_reconnect_lets_calls_finish),
		cmocka_unit_test(test_pushes_arrive),
		cmocka_unit_test(test_leader_dies),
		cmocka_unit_test(test_leader_falls_silent),
		cmocka_unit_test(test_leader_falls_silent_while_the_clock_is_set),
		cmocka_unit_test(test_timeout_and_refusal),
		cmocka_unit_test(test_a_request_that_is_too_large),
		cmocka_unit_test(test_hints_in_a_ring),
		cmocka_unit_test(test_members_are_learned_and_kept),
		cmocka_unit_test(test_members_are_kept_once_that_is_possible),
		cmocka_unit_test(test_members_are_kept_where_root_has_written),
		cmocka_unit_test(test_kept_members_do_without_names),
		cmocka_unit_test(test_no_address),
		cmocka_unit_test(test_strange_mdms_are_named_and_passed_by),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
