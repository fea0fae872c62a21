// SPDX-License-Identifier: MIT
/* The Raft log on disks that fail, hang or are slow. */
#include <dlfcn.h>
#include <endian.h>
#include <ev.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/clean.h"
#include "tests/unit/base/pause.h"
#include "tests/unit/mdm_shell/free_port.h"
#include "tests/unit/mdm_shell/raft_node.h"

/* ------------------------------------------------------------ disks that refuse */

#define NODES 3
#define SECOND 1000000000ull
#define PAUSE_NS (100 * SECOND)

/* Whose files take no write. libraft has its entries written by the kernel; what begins behind the
 * end of the largest file fails. */
static char sick[64];
static bool hangs; /* they take it, and never answer */

static bool is_sick(int fd)
{
	char link[32], path[256];
	ssize_t n;

	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	n = readlink(link, path, sizeof(path) - 1);
	path[n < 0 ? 0 : n] = '\0';
	return *sick && !strncmp(path, sick, strlen(sick));
}

long syscall(long number, ...)
{
	static long (*next)(long, ...);
	struct iocb *io;
	long a[6];
	va_list args;

	va_start(args, number);
	for (unsigned i = 0; i < 6; i++)
		a[i] = va_arg(args, long);
	va_end(args);
	if (!next)
		*(void **)&next = dlsym(RTLD_NEXT, "syscall");
	if (number == SYS_io_submit) {
		io = *(struct iocb **)(uintptr_t)a[2];
		if (is_sick((int)io->aio_fildes) && hangs)
			return 1;
		if (is_sick((int)io->aio_fildes))
			io->aio_offset = 1ll << 62;
	}
	return next(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

static void on_sick(void *arg, const char *why)
{
	_exit(strstr(why, hangs ? "the disk does not answer" : "the disk refused entries") ? 0 : 1);
}

static _Noreturn void write_with_a_sick_one(const char *dir, bool leader)
{
	static const struct mdm_raft_events lenient = {on_apply, on_snapshot, on_restore, on_role,
						       on_sick,	 NULL,	      NULL};
	struct node *n = ash_xcalloc(NODES, sizeof(*n)), *first = n;
	struct mdm_raft_member member[NODES];
	char address[NODES][32], place[NODES][64];
	struct ev_loop *loop = ev_loop_new(0);
	struct ash_error err;

	for (unsigned i = 0; i < NODES; i++) {
		snprintf(address[i], sizeof(address[i]), "127.0.0.1:%u", free_port());
		snprintf(place[i], sizeof(place[i]), "%s/%u", dir, i);
		member[i] = (struct mdm_raft_member){.id = i + 1, .address = address[i]};
	}
	for (unsigned i = 0; i < NODES; i++) {
		n[i].loop = loop;
		if (mkdir(place[i], 0700))
			_exit(3);
		n[i].raft = mdm_raft_new(loop, place[i], a_system, i + 1, address[i], member, NODES,
					 &lenient, &n[i], &err);
	}
	run(n);
	while (!first->leads)
		first++;
	snprintf(sick, sizeof(sick), "%s", place[(first - n + !leader) % NODES]);
	mdm_raft_propose(first->raft, a_system, sizeof(a_system), on_one_done, first);
	run(n);
	_exit(2);
}

/* A follower says nothing by itself, and confirms one entry too few from then on. */
static void a_refused_write_ends_the_log(void **state)
{
	char dir[] = PLACE;
	int status = -1;
	pid_t pid;

#ifdef __SANITIZE_THREAD__
	skip(); /* it allows no threads after a fork of a program that had some */
#endif
	for (unsigned round = 0; round < 3; round++) {
		assert_non_null(mkdtemp(dir));
		fflush(NULL);
		pid = fork();
		hangs = round == 2; /* a leader would lead on, and decide nothing */
		if (pid == 0)
			write_with_a_sick_one(dir, round > 0);
		assert_int_equal(waitpid(pid, &status, 0), pid);
		assert_int_equal(status, 0);
		remove_tree(dir);
		memset(dir + sizeof(dir) - 7, 'X', 6);
	}
}

static uint64_t running_ns = SECOND;
static unsigned pauses;

static uint64_t running_now(void *arg)
{
	return running_ns;
}

static void on_hung(void *arg, const char *why)
{
	_exit(strstr(why, "the disk does not answer") && pauses == 60 * SECOND / ASH_TURN_MAX_NS);
}

static _Noreturn void pause_during_a_write(const char *dir)
{
	struct ash_running_clock clock = {0};
	struct node *n = ash_xcalloc(1, sizeof(*n));
	struct mdm_raft_events lenient = events;
	struct ash_error err;
	char address[32];
	struct mdm_raft_member self = {.id = 1, .address = address};

	lenient.fatal = on_hung;
	lenient.now_ns = running_now;
	n->loop = ev_loop_new(0);
	snprintf(address, sizeof(address), "127.0.0.1:%u", free_port());
	n->raft = mdm_raft_new(n->loop, dir, a_system, 1, address, &self, 1, &lenient, n, &err);
	run(n);
	snprintf(sick, sizeof(sick), "%s", dir);
	hangs = true;
	mdm_raft_propose(n->raft, a_system, sizeof(a_system), on_one_done, n);
	while (ash_list_empty(&n->raft->appends))
		ev_run(n->loop, EVRUN_NOWAIT);
	for (pauses = 1; pauses < 1000; pauses++) {
		pause_turn(&clock, &running_ns, PAUSE_NS);
		ev_run(n->loop, EVRUN_NOWAIT);
	}
	_exit(0);
}

/* Each pause counts for one turn of the 60 s. */
static void a_pause_is_no_hung_disk_and_hides_none(void **state)
{
	char dir[] = PLACE;
	int status = -1;
	pid_t pid;

#ifdef __SANITIZE_THREAD__
	skip(); /* it allows no threads after a fork of a program that had some */
#endif
	assert_non_null(mkdtemp(dir));
	fflush(NULL);
	pid = fork();
	if (pid == 0)
		pause_during_a_write(dir);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFEXITED(status));
	assert_int_equal(WEXITSTATUS(status), 1);
	remove_tree(dir);
}

/* ------------------------------------------------------------ slow disks */

static unsigned slow_ms; /* for what votes wait for */
static _Atomic uint64_t synced_mark;

static void note_mark(int fd)
{
	char link[64], path[256] = "";
	uint64_t index;

	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	if (readlink(link, path, sizeof(path) - 1) < 0 || !strstr(path, "/committed"))
		return;
	ash_auto_close int mark = open(path, O_RDONLY | O_CLOEXEC);

	if (mark >= 0 && read(mark, &index, sizeof(index)) == sizeof(index))
		synced_mark = le64toh(index);
}

int fdatasync(int fd)
{
	static int (*next)(int);

	if (!next)
		*(void **)&next = dlsym(RTLD_NEXT, "fdatasync");
	poll(NULL, 0, (int)slow_ms);
	note_mark(fd);
	return next(fd);
}

/* After a power cut, only a durable mark tells damage from a torn write. */
static void the_commit_mark_is_made_durable(void **state)
{
	char dir[sizeof(PLACE)];
	struct node *n = node_new(dir);
	ev_timer limit;

	synced_mark = 0;
	open_node(n, dir, free_port());
	propose(n);
	ev_timer_init(&limit, too_long, 60., 0.);
	ev_timer_start(n->loop, &limit);
	while (synced_mark < n->last_index)
		ev_run(n->loop, EVRUN_ONCE);
	ev_timer_stop(n->loop, &limit);
	mdm_raft_free(n->raft);
	node_free(n, dir);
}

static const char *apply_if_marked(void *arg, const uint8_t *data, size_t bytes, uint64_t index)
{
	assert_true(index <= synced_mark);
	return on_apply(arg, data, bytes, index);
}

/* No other member could restore an entry that damage has made look like a torn write. */
static void a_sole_voter_applies_only_what_its_mark_covers(void **state)
{
	struct mdm_raft_events checked = events;
	char dir[sizeof(PLACE)], address[32];
	struct mdm_raft_member self = {.id = 1, .address = address};
	struct ash_error err = ash_error_ok();
	struct node *n = node_new(dir);

	synced_mark = 0;
	checked.apply = apply_if_marked;
	snprintf(address, sizeof(address), "127.0.0.1:%u", free_port());
	n->raft = mdm_raft_new(n->loop, dir, a_system, 1, address, &self, 1, &checked, n, &err);
	assert_non_null(n->raft);
	run(n);
	propose(n);
	propose(n);
	assert_int_equal(synced_mark, n->last_index);
	mdm_raft_free(n->raft);
	node_free(n, dir);
}

/* Each turn of the loop adds an entry, so some wait for the disk and others for the mark. */
static void a_sole_voter_stops_while_entries_wait_for_its_mark(void **state)
{
	for (unsigned turns = 1; turns <= 12; turns++) {
		char dir[sizeof(PLACE)];
		struct node *n = node_new(dir);
		unsigned port = free_port();
		size_t acknowledged;

		open_node(n, dir, port);
		slow_ms = 3;
		for (unsigned i = 0; i < turns; i++) {
			mdm_raft_propose(n->raft, (const uint8_t *)"entry", 5, on_done, n);
			ev_run(n->loop, EVRUN_ONCE);
		}
		mdm_raft_free(n->raft);
		slow_ms = 0;
		assert_int_equal(n->done, turns);
		acknowledged = n->good;
		*n = (struct node){.loop = n->loop};
		open_node(n, dir, port);
		assert_in_range(n->count, acknowledged, turns);
		mdm_raft_free(n->raft);
		node_free(n, dir);
	}
}

static void on_elected(void *arg, bool leads, uint64_t leader)
{
	if (leader)
		ev_break(((struct node *)arg)->loop, EVBREAK_ALL);
}

static void take_part(struct node *n, const char *dir, uint64_t id,
		      const struct mdm_raft_member *members)
{
	static const struct mdm_raft_events voter = {ignore,   on_snapshot, on_restore, on_elected,
						     on_fatal, NULL,	    NULL};
	struct ash_error err;

	n->loop = ev_loop_new(0);
	n->raft = mdm_raft_new(n->loop, dir, a_system, id, members[id - 1].address, members, NODES,
			       &voter, n, &err);
	if (!n->raft)
		fail_msg("%s", err.message);
	run(n);
}

/* Two of three are left, and the disk of one takes longer for a vote than an election lasts. */
static void a_vote_that_comes_late_counts_in_the_end(void **state)
{
	char dir[] = PLACE;
	struct node *n = ash_xcalloc(1, sizeof(*n));
	char address[NODES][32], place[2][64];
	struct mdm_raft_member members[NODES];
	pid_t pid;

#ifdef __SANITIZE_THREAD__
	skip(); /* it allows no threads after a fork of a program that had some */
#endif
	assert_non_null(mkdtemp(dir));
	for (unsigned i = 0; i < NODES; i++) {
		snprintf(address[i], sizeof(address[i]), "127.0.0.1:%u", free_port());
		members[i] = (struct mdm_raft_member){.id = i + 1, .address = address[i]};
	}
	for (unsigned i = 0; i < 2; i++) {
		snprintf(place[i], sizeof(place[i]), "%s/%u", dir, i);
		assert_int_equal(mkdir(place[i], 0700), 0);
	}
	fflush(NULL);
	pid = fork();
	if (pid == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		slow_ms = 400;
		take_part(n, place[1], 2, members);
		for (;;) /* each report of a leader breaks the loop */
			ev_run(n->loop, 0);
	}
	take_part(n, place[0], 1, members);
	mdm_raft_free(n->raft);
	kill(pid, SIGKILL);
	assert_int_equal(waitpid(pid, NULL, 0), pid);
	node_free(n, dir);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_refused_write_ends_the_log),
		cmocka_unit_test(a_pause_is_no_hung_disk_and_hides_none),
		cmocka_unit_test(the_commit_mark_is_made_durable),
		cmocka_unit_test(a_sole_voter_applies_only_what_its_mark_covers),
		cmocka_unit_test(a_sole_voter_stops_while_entries_wait_for_its_mark),
		cmocka_unit_test(a_vote_that_comes_late_counts_in_the_end),
	};

	signal(SIGPIPE, SIG_IGN); /* as the daemon does */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
