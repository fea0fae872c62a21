// SPDX-License-Identifier: MIT
/* The log alone: what was applied comes back, whatever its length; answers come once and later. */
#include <ev.h>
#include <glob.h>
#include <netinet/in.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/clean.h"
#include "tests/unit/mdm_shell/free_port.h"
#include "tests/unit/mdm_shell/raft_node.h"

static void check(const struct node *n, size_t rounds)
{
	assert_int_equal(n->count, rounds * ENTRIES);
	for (size_t i = 0; i < n->count; i++) {
		assert_int_equal(n->length[i], i % ENTRIES + 1);
		assert_int_equal(n->seen[i][n->length[i] - 1], i % ENTRIES);
	}
}

/* Lengths of 1..100 bytes: all but every eighth are no whole words. */
static void what_was_applied_comes_back(void **state)
{
	char dir[] = PLACE;
	unsigned port = free_port();
	struct node *n = ash_xcalloc(1, sizeof(*n));

	assert_non_null(mkdtemp(dir));
	for (size_t round = 1; round <= 3; round++) {
		memset(n, 0, sizeof(*n));
		n->loop = ev_loop_new(0);
		open_node(n, dir, port);
		check(n, round - 1);
		propose(n);
		check(n, round);
		mdm_raft_free(n->raft);
		ev_loop_destroy(n->loop);
	}
	free(n);
	remove_tree(dir);
}

/* Ends with proposals under way: each of them hears of it once. */
static void an_end_answers_everybody(void **state)
{
	char dir[sizeof(PLACE)];
	unsigned port = free_port();
	struct node *n = node_new(dir);
	uint8_t byte = 1;

	open_node(n, dir, port);
	for (unsigned i = 0; i < 10; i++)
		mdm_raft_propose(n->raft, &byte, 1, on_done, n);
	mdm_raft_free(n->raft);
	assert_int_equal(n->done, 10);
	assert_int_equal(n->good, 0);
	node_free(n, dir);
}

/* Somebody has a lot to do in the loop's thread, and lets the log breathe. */
static void the_log_goes_on_during_long_work(void **state)
{
	char dir[sizeof(PLACE)];
	unsigned port = free_port();
	struct node *n = node_new(dir);
	uint8_t byte = 1;

	open_node(n, dir, port);
	for (unsigned i = 0; i < 3; i++) {
		mdm_raft_propose(n->raft, &byte, 1, on_one_done, n);
		while (n->done == i) /* the loop does not turn */
			mdm_raft_breathe(n->raft);
	}
	assert_int_equal(n->good, 3);
	mdm_raft_free(n->raft);
	node_free(n, dir);
}

static void on_moment(struct ev_loop *loop, ev_timer *w, int revents)
{
	ev_break(loop, EVBREAK_ALL);
}

/* Ends soon after it began, at another moment each time: segments are being made and written.
 * On a file system in memory, where libraft writes with threads. */
static void it_can_end_at_any_moment(void **state)
{
	unsigned port = free_port();
	struct node *n = ash_xcalloc(1, sizeof(*n));
	uint8_t byte = 1;
	ev_timer moment;

	for (unsigned round = 0; round < 30; round++) {
		char dir[] = "/dev/shm/ashlar-raft-"
			     "XX"
			     "XX"
			     "XX";

		assert_non_null(mkdtemp(dir));
		memset(n, 0, sizeof(*n));
		n->loop = ev_loop_new(0);
		open_node(n, dir, port);
		mdm_raft_propose(n->raft, &byte, 1, on_done, n);
		ev_timer_init(&moment, on_moment, (round % 20) / 1000., 0.);
		ev_timer_start(n->loop, &moment);
		ev_run(n->loop, 0);
		mdm_raft_free(n->raft);
		assert_int_equal(n->done, 1);
		ev_loop_destroy(n->loop);
		remove_tree(dir);
	}
	free(n);
}

/* ------------------------------------------------------------ strangers */

static int call_on(unsigned port)
{
	const struct sockaddr_in at = {.sin_family = AF_INET,
				       .sin_port = htons((uint16_t)port),
				       .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_int_equal(connect(fd, (const struct sockaddr *)&at, sizeof(at)), 0);
	return fd;
}

static void on_hung_up(struct ev_loop *loop, ev_io *w, int revents)
{
	char byte;

	assert_true(recv(w->fd, &byte, 1, MSG_DONTWAIT) <= 0);
	ev_io_stop(loop, w);
	close(w->fd);
	ev_break(loop, EVBREAK_ALL);
}

/* A member of a version that gives its address only. It says no more before it has something to
 * say.
 */
static int call_as_older_member(unsigned port)
{
	static const uint64_t head[] = {1, 1, 16};
	char address[16] = "";
	int fd = call_on(port);

	snprintf(address, sizeof(address), "127.0.0.1:%u", port);
	assert_int_equal(write(fd, head, sizeof(head)), sizeof(head));
	assert_int_equal(write(fd, address, sizeof(address)), sizeof(address));
	return fd;
}

/* Anybody can reach the port: who says nothing, and who says a name that has no end. */
static void strangers_are_hung_up_on(void **state)
{
	static const uint64_t head[] = {1, 2, 4096}; /* version, number, length of the name */
	char dir[sizeof(PLACE)];
	unsigned port = free_port();
	struct node *n = node_new(dir);
	char name[4096];
	int member;
	ev_io io;

	open_node(n, dir, port);
	member = call_as_older_member(port);
	memset(name, 'x', sizeof(name));
	for (unsigned talks = 0; talks < 2; talks++) {
		int fd = call_on(port);

		if (talks) {
			assert_int_equal(write(fd, head, sizeof(head)), sizeof(head));
			assert_int_equal(write(fd, name, sizeof(name)), sizeof(name));
		}
		ev_io_init(&io, on_hung_up, fd, EV_READ);
		ev_io_start(n->loop, &io);
		run(n);
	}
	assert_int_equal(recv(member, name, 1, MSG_DONTWAIT), -1);
	close(member);
	propose(n);
	mdm_raft_free(n->raft);
	node_free(n, dir);
}

static const char *refuse(void *arg, const uint8_t *data, size_t bytes, uint64_t index)
{
	struct node *n = arg;

	if (n->count++)
		fail_msg("something was applied after what could not be");
	return "too new";
}

/* A log that failed may never end what it began: the process does. */
static void on_refused(void *arg, const char *why)
{
	_exit(strstr(why, "too new") ? 0 : 1);
}

/* An MDM that goes on without an entry would be another one than the rest, and lead one day. */
static void what_cannot_be_applied_ends_the_log(void **state)
{
	static const struct mdm_raft_events strict = {refuse,	  on_snapshot, on_restore, on_role,
						      on_refused, NULL,	       NULL};
	char dir[] = PLACE;
	struct node n = {.count = 0};
	char address[32];
	struct mdm_raft_member self = {.id = 1, .address = address};
	struct ash_error err;
	uint8_t byte = 1;
	int status = -1;
	pid_t pid;

#ifdef __SANITIZE_THREAD__
	skip(); /* it allows no threads after a fork of a program that had some */
#endif
	assert_non_null(mkdtemp(dir));
	snprintf(address, sizeof(address), "127.0.0.1:%u", free_port());
	fflush(NULL);
	pid = fork();
	if (pid == 0) {
		n.loop = ev_loop_new(0);
		n.raft = mdm_raft_new(n.loop, dir, a_system, 1, address, &self, 1, &strict, &n,
				      &err);
		if (!n.leads)
			run(&n);
		mdm_raft_propose(n.raft, &byte, 1, on_done, &n);
		mdm_raft_propose(n.raft, &byte, 1, on_done, &n);
		run(&n);
		_exit(2);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
	remove_tree(dir);
}

static const char *know_nothing(void *arg, const uint8_t *data, size_t bytes, uint64_t index)
{
	return "too new";
}

static void on_known(void *arg, const char *why)
{
}

/* Nor may an operator who went back to an older version be told that the log is damaged, and to
 * empty its directory. One that is alone applies what it has while it opens it. */
static void a_log_that_is_too_new_is_not_called_damaged(void **state)
{
	static const struct mdm_raft_events older = {know_nothing, on_snapshot, on_restore, on_role,
						     on_known,	   NULL,	NULL};
	char dir[sizeof(PLACE)];
	struct node *n = node_new(dir);
	char address[32];
	struct mdm_raft_member self = {.id = 1, .address = address};
	unsigned port = free_port();
	struct ash_error err = ash_error_ok();

	open_node(n, dir, port);
	propose(n);
	mdm_raft_free(n->raft);
	snprintf(address, sizeof(address), "127.0.0.1:%u", port);
	assert_null(mdm_raft_new(n->loop, dir, a_system, 1, address, &self, 1, &older, n, &err));
	if (!strstr(err.message, "too new") || strstr(err.message, "damaged"))
		fail_msg("%s", err.message);
	node_free(n, dir);
}

/* ------------------------------------------------------------ damaged logs */

static void fill_until_there_is(struct node *n, const char *pattern, glob_t *ret_found)
{
	for (unsigned round = 0; glob(pattern, 0, NULL, ret_found); round++) {
		assert_true(round < 1000);
		n->done = 0;
		for (unsigned i = 0; i < ENTRIES; i++)
			mdm_raft_propose(n->raft, a_system, sizeof(a_system), on_done, n);
		run(n);
	}
}

static void put_vote(const char *dir, unsigned file, uint64_t version)
{
	const uint64_t vote[4] = {1, version, 1, 0}; /* format, version, term, who got it */
	char path[64];
	FILE *f;

	snprintf(path, sizeof(path), "%s/metadata%u", dir, file);
	f = fopen(path, "w");
	assert_non_null(f);
	/* 0: it was cut off */
	assert_int_equal(fwrite(vote, 1, version ? 32 : 31, f), version ? 32 : 31);
	assert_int_equal(fclose(f), 0);
}

/* Term and vote are in two files in turn; with the older one alone a vote could be given twice. */
static void a_vote_that_is_lost_is_not_forgotten(void **state)
{
	static const struct {
		uint64_t first, second;
		bool good;
	} cases[] = {{1, 0, true},  {1, 2, true},  {3, 2, true}, {0, 2, false},
		     {3, 0, false}, {5, 2, false}, {2, 1, false}};
	char dir[sizeof(PLACE)];
	struct node *n = node_new(dir);
	char address[32];
	struct mdm_raft_member self = {.id = 1, .address = address};
	unsigned port = free_port();
	struct ash_error err;

	open_node(n, dir, port);
	mdm_raft_free(n->raft);
	snprintf(address, sizeof(address), "127.0.0.1:%u", port);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		put_vote(dir, 1, cases[i].first);
		put_vote(dir, 2, cases[i].second);
		err = ash_error_ok();
		n->raft = mdm_raft_new(n->loop, dir, a_system, 1, address, &self, 1, &events, n,
				       &err);
		if (!n->raft == cases[i].good || !strstr(err.message, "damaged") != cases[i].good)
			fail_msg("case %zu: \"%s\"", i, err.message);
		mdm_raft_free(n->raft);
	}
	node_free(n, dir);
}

static struct ash_error know_no_snapshot(void *arg, const uint8_t *data, size_t bytes)
{
	return ash_error_make(ASH_E_UNSUPPORTED, "too new");
}

static struct ash_error find_damage(void *arg, const uint8_t *data, size_t bytes)
{
	return ash_error_make(ASH_E_INVALID, "no snapshot");
}

/* Who goes back to an older version has a sound log, and may not be told to empty its directory. */
static void expect_refusals(struct node *n, const char *dir, const char *address)
{
	struct mdm_raft_events older = {ignore, on_snapshot, know_no_snapshot, on_role, on_known,
					NULL,	NULL};
	struct ash_error err = ash_error_ok();

	assert_null(mdm_raft_new(n->loop, dir, a_system, 1, address, NULL, 0, &older, n, &err));
	if (!strstr(err.message, "too new") || strstr(err.message, "damaged"))
		fail_msg("%s", err.message);
	older.restore = find_damage;
	assert_null(mdm_raft_new(n->loop, dir, a_system, 1, address, NULL, 0, &older, n, &err));
	if (!strstr(err.message, "damaged"))
		fail_msg("%s", err.message);
}

/* libraft would look for its end for ever, and whoever asked that MDM would wait with it. */
static void a_snapshot_that_was_cut_off_is_told(void **state)
{
	static const struct mdm_raft_events careless = {ignore,	  on_snapshot, on_restore, on_role,
							on_fatal, NULL,	       NULL};
	char dir[sizeof(PLACE)];
	char address[32], pattern[64];
	struct mdm_raft_member self = {.id = 1, .address = address};
	struct node *n = node_new(dir);
	struct ash_error err = ash_error_ok();
	struct stat st;
	glob_t found;

	snprintf(address, sizeof(address), "127.0.0.1:%u", free_port());
	snprintf(pattern, sizeof(pattern), "%s/snapshot-*[0-9]", dir);
	n->raft = mdm_raft_new(n->loop, dir, a_system, 1, address, &self, 1, &careless, n, &err);
	if (!n->leads)
		run(n);
	fill_until_there_is(n, pattern, &found);
	mdm_raft_free(n->raft);
	expect_refusals(n, dir, address);
	assert_int_equal(stat(found.gl_pathv[0], &st), 0);
	for (off_t bytes = st.st_size - 1; bytes >= 0; bytes--) {
		assert_int_equal(truncate(found.gl_pathv[0], bytes), 0);
		assert_null(mdm_raft_new(n->loop, dir, a_system, 1, address, &self, 1, &careless, n,
					 &err));
		if (!strstr(err.message, "damaged"))
			fail_msg("%s", err.message);
	}
	globfree(&found);
	node_free(n, dir);
}

static unsigned large_snapshots, timeout_of_snapshot[2];

static uint8_t *on_large_snapshot(void *arg, size_t *ret_bytes)
{
	struct node *n = arg;

	timeout_of_snapshot[large_snapshots++] = n->raft->raft.election_timeout;
	*ret_bytes = 4000000;
	return calloc(1, *ret_bytes);
}

static void large_snapshots_come_when_all_members_expect_them(void **state)
{
	static const struct mdm_raft_events large = {
		ignore, on_large_snapshot, on_restore, on_role, on_fatal, NULL, NULL};
	char dir[sizeof(PLACE)], address[32];
	struct mdm_raft_member self = {.id = 1, .address = address};
	struct node *n = node_new(dir);
	struct ash_error err = ash_error_ok();
	raft_index first;

	snprintf(address, sizeof(address), "127.0.0.1:%u", free_port());
	n->raft = mdm_raft_new(n->loop, dir, a_system, 1, address, &self, 1, &large, n, &err);
	if (!n->leads)
		run(n);
	while (!large_snapshots || n->raft->snapshot_since_ns)
		propose(n);
	assert_int_equal(timeout_of_snapshot[0], RAFT_ELECTION_MS);
	mdm_raft_free(n->raft);

	first = raft_newest_snapshot(dir);
	n->leads = false;
	n->raft = mdm_raft_new(n->loop, dir, a_system, 1, address, &self, 1, &large, n, &err);
	if (!n->leads)
		run(n);
	assert_int_equal(first + n->raft->raft.legacy.snapshot_threshold, 2 * RAFT_SNAPSHOT_AFTER);
	assert_int_equal(n->raft->raft.election_timeout, RAFT_ELECTION_MS);
	while (large_snapshots < 2)
		propose(n);
	assert_int_equal(timeout_of_snapshot[1], RAFT_ELECTION_MS + 200);
	n->raft->pause.until_ns = 0;
	raft_turn(n->raft);
	assert_int_equal(n->raft->raft.election_timeout, RAFT_ELECTION_MS);
	mdm_raft_free(n->raft);
	node_free(n, dir);
}

/* ------------------------------------------------------------ election timeouts */

static int fixed_entropy; /* 0: the kernel's */

ssize_t getrandom(void *buffer, size_t bytes, unsigned flags)
{
	if (!fixed_entropy)
		return syscall(SYS_getrandom, buffer, bytes, flags);
	memset(buffer, fixed_entropy, bytes);
	return (ssize_t)bytes;
}

static unsigned timeout_generator(int entropy)
{
	char dir[sizeof(PLACE)];
	struct node *n = node_new(dir);
	unsigned generator;

	fixed_entropy = entropy;
	open_node(n, dir, free_port());
	fixed_entropy = 0;
	generator = n->raft->raft.random;
	mdm_raft_free(n->raft);
	node_free(n, dir);
	return generator;
}

/* Members that start together can get the same seed from the clocks. */
static void election_timeouts_are_seeded_by_the_kernel(void **state)
{
	unsigned first = timeout_generator(1);

	assert_int_not_equal(timeout_generator(2), first);
	assert_int_equal(timeout_generator(1), first);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(what_was_applied_comes_back),
		cmocka_unit_test(an_end_answers_everybody),
		cmocka_unit_test(the_log_goes_on_during_long_work),
		cmocka_unit_test(it_can_end_at_any_moment),
		cmocka_unit_test(strangers_are_hung_up_on),
		cmocka_unit_test(what_cannot_be_applied_ends_the_log),
		cmocka_unit_test(a_log_that_is_too_new_is_not_called_damaged),
		cmocka_unit_test(a_vote_that_is_lost_is_not_forgotten),
		cmocka_unit_test(a_snapshot_that_was_cut_off_is_told),
		cmocka_unit_test(large_snapshots_come_when_all_members_expect_them),
		cmocka_unit_test(election_timeouts_are_seeded_by_the_kernel),
	};

	signal(SIGPIPE, SIG_IGN); /* as the daemon does */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
