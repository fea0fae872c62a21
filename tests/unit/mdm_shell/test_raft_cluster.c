// SPDX-License-Identifier: MIT
/* Three real logs over TCP, each on a loop of its own so that it can be paused. */
#include <fcntl.h>
#include <ftw.h>
#include <glob.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "common/base/clean.h"
#include "mdm/shell/raft/raft_int.h"
#include "tests/unit/mdm_shell/free_port.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/lsan_interface.h>
#else
#define __lsan_disable()
#define __lsan_enable()
#endif

#define NODES 3
#define DEADLINE_NS 60000000000ull
#define SNAPSHOT_AFTER 64
#define BATCH 100u

static struct node {
	struct ev_loop *loop;
	struct mdm_raft *r;
	char dir[96], address[32];
	bool paused;
	uint8_t last; /* the command applied last */
} nodes[NODES];

static struct mdm_raft_member members[NODES];
static char top[64];
static struct node *proposer;
static unsigned answered, committed;
static bool change_ended;

static const char *on_apply(void *arg, const uint8_t *data, size_t bytes, uint64_t index)
{
	((struct node *)arg)->last = data[0];
	return NULL;
}

static uint8_t *on_snapshot(void *arg, size_t *ret_bytes)
{
	*ret_bytes = 8;
	return ash_xcalloc(1, 8);
}

static struct ash_error on_restore(void *arg, const uint8_t *data, size_t bytes)
{
	return ash_error_ok();
}

static void on_role(void *arg, bool leads, uint64_t leader)
{
}

static void on_fatal(void *arg, const char *why)
{
	fail_msg("%s", why);
}

static struct ash_error try_start(struct node *n)
{
	static const struct mdm_raft_events events = {on_apply, on_snapshot, on_restore, on_role,
						      on_fatal, NULL,	     NULL};
	static const uint8_t uuid[16] = {1};
	struct ash_error err = ash_error_ok();

	n->paused = false;
	n->r = mdm_raft_new(n->loop, n->dir, uuid, members[n - nodes].id, n->address, members,
			    NODES, &events, n, &err);
	return err;
}

static void start(struct node *n)
{
	assert_int_equal(try_start(n).code, 0);
	raft_set_snapshot_threshold(&n->r->raft, SNAPSHOT_AFTER);
	raft_set_snapshot_trailing(&n->r->raft, SNAPSHOT_AFTER / 2);
}

static void stop(struct node *n)
{
	mdm_raft_free(n->r);
	n->r = NULL;
}

static void turn(uint64_t deadline_ns, const char *what)
{
	if (uv_hrtime() > deadline_ns)
		fail_msg("timed out waiting for: %s", what);
	for (struct node *n = nodes; n < nodes + NODES; n++)
		if (n->r && !n->paused)
			ev_run(n->loop, EVRUN_NOWAIT);
	poll(NULL, 0, 1);
}

#define AWAIT(condition)                                                                           \
	for (uint64_t end = uv_hrtime() + DEADLINE_NS; !(condition);)                              \
	turn(end, #condition)

static struct node *leader(void)
{
	for (struct node *n = nodes; n < nodes + NODES; n++)
		if (n->r && !n->paused && mdm_raft_leads(n->r))
			return n;
	return NULL;
}

/* The MDM keeps only the last result, so an answer must directly follow its own command. */
static void on_answer(void *arg, int result)
{
	answered++;
	committed += result == 0;
	if (!result)
		assert_int_equal(proposer->last, *(uint8_t *)arg);
}

static void commit(unsigned count)
{
	static uint8_t values[BATCH];

	do {
		AWAIT(leader());
		proposer = leader();
		answered = committed = 0;
		for (unsigned i = 0; i < count; i++) {
			values[i] = (uint8_t)i;
			mdm_raft_propose(proposer->r, &values[i], 1, on_answer, &values[i]);
		}
		AWAIT(answered == count);
	} while (committed < count);
}

static bool in_sync(void)
{
	for (struct node *n = nodes; n < nodes + NODES; n++)
		if (!leader() || n->r->snapshot_since_ns ||
		    raft_last_applied(&n->r->raft) != raft_last_index(&leader()->r->raft))
			return false;
	return true;
}

static int set_up(void **state)
{
	snprintf(top, sizeof(top), "/tmp/ashlar-raft-cluster-%d", getpid());
	assert_int_equal(mkdir(top, 0700), 0);
	for (unsigned i = 0; i < NODES; i++) {
		nodes[i] = (struct node){.loop = ev_loop_new(0)};
		snprintf(nodes[i].dir, sizeof(nodes[i].dir), "%s/%u", top, i);
		snprintf(nodes[i].address, sizeof(nodes[i].address), "127.0.0.1:%u", free_port());
		members[i] = (struct mdm_raft_member){i + 1, nodes[i].address};
		assert_int_equal(mkdir(nodes[i].dir, 0700), 0);
	}
	for (unsigned i = 0; i < NODES; i++)
		start(&nodes[i]);
	return 0;
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
	return remove(path);
}

static int tear_down(void **state)
{
	for (struct node *n = nodes; n < nodes + NODES; n++) {
		stop(n);
		ev_loop_destroy(n->loop);
	}
	return nftw(top, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static void on_change(void *arg, const struct ash_error *err)
{
	assert_true(ash_failed(err));
	change_ended = true;
}

/* The leader logs a removal that reaches nobody. The others elect a leader, which overwrites it. */
static void undo_a_change(bool restart)
{
	struct node *old, *removed, *third;

	AWAIT(in_sync());
	old = leader();
	removed = &nodes[(old - nodes + 1) % NODES];
	third = &nodes[(old - nodes + 2) % NODES];
	stop(removed);
	stop(third);
	change_ended = false;
	mdm_raft_remove(old->r, members[removed - nodes].id, on_change, NULL);
	AWAIT(change_ended && ash_list_empty(&old->r->appends));
	assert_int_equal(old->r->raft.configuration.n, NODES - 1);
	old->paused = true;
	if (restart)
		stop(old);
	start(removed);
	start(third);
	commit(3);
	old->paused = false;
	if (restart)
		start(old);
	AWAIT(in_sync());
	assert_int_equal(old->r->raft.configuration.n, NODES);
	stop(third);
	commit(3);
}

static void change_is_undone_after_a_restart(void **state)
{
	undo_a_change(true);
}

static void change_is_undone_from_a_snapshot(void **state)
{
	commit(BATCH);
	undo_a_change(false);
}

static void damaged_snapshot_is_refused_even_with_an_older_one(void **state)
{
	char pattern[160];
	struct ash_error err;
	glob_t found;
	int fd;

	for (unsigned i = 0; i < 3; i++) {
		commit(BATCH);
		AWAIT(in_sync());
	}
	stop(&nodes[0]);
	snprintf(pattern, sizeof(pattern), "%s/snapshot-*-%llu-*[0-9]", nodes[0].dir,
		 raft_newest_snapshot(nodes[0].dir));
	assert_int_equal(glob(pattern, 0, NULL, &found), 0);
	fd = open(found.gl_pathv[0], O_WRONLY);
	/* The last byte of the contents, before the frame's end mark and checksum. */
	assert_int_equal(pwrite(fd, "x", 1, lseek(fd, -9, SEEK_END)), 1);
	close(fd);
	globfree(&found);
	/* libraft 0.22 leaks the configuration of a snapshot that it skips. */
	__lsan_disable();
	err = try_start(&nodes[0]);
	__lsan_enable();
	assert_non_null(strstr(err.message, "damaged"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(change_is_undone_after_a_restart),
		TEST(change_is_undone_from_a_snapshot),
		TEST(damaged_snapshot_is_refused_even_with_an_older_one),
	};

	signal(SIGPIPE, SIG_IGN);
#ifdef __SANITIZE_THREAD__
	/* libraft formats unused traces into static buffers, which the three nodes share. */
	setenv("UV_THREADPOOL_SIZE", "1", 1);
#endif
	return cmocka_run_group_tests(tests, NULL, NULL);
}
