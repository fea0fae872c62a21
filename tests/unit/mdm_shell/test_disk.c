// SPDX-License-Identifier: MIT
/* What is asked of the disk under the log, without a disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "mdm/shell/raft/raft_int.h"

static struct raft_io_snapshot_put *written;
static raft_io_snapshot_put_cb written_cb;
static unsigned cuts, deaths, told;

static int fake_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
		    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	written = req;
	written_cb = cb;
	return 0;
}

static int fake_truncate(struct raft_io *io, raft_index index)
{
	cuts++;
	return 0;
}

static void on_fatal(void *arg, const char *why)
{
	deaths++;
}

static void on_put(struct raft_io_snapshot_put *req, int status)
{
	told++;
}

/* libraft forgets to cut the disk then, and both of its logs differ from there on. */
static void the_log_is_not_cut_beside_a_snapshot(void **state)
{
	static const struct mdm_raft_events events = {.fatal = on_fatal};
	struct mdm_raft r = {.events = &events,
			     .io = {.snapshot_put = fake_put, .truncate = fake_truncate}};
	struct raft_io_snapshot_put req;

	raft_watch_disk(&r);
	assert_int_equal(r.io.snapshot_put(&r.io, 1, &req, NULL, on_put), 0);
	written_cb(written, 0);
	assert_int_equal(told, 1);
	assert_int_equal(r.io.truncate(&r.io, 7), 0);
	assert_int_equal(cuts, 1);
	assert_int_equal(r.io.snapshot_put(&r.io, 1, &req, NULL, on_put), 0);
	assert_int_equal(deaths, 0);
	assert_int_not_equal(r.io.truncate(&r.io, 8), 0);
	assert_int_equal(cuts, 1);
	assert_int_equal(deaths, 1);
	written_cb(written, 0); /* libraft hears of nothing any more */
	assert_int_equal(told, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_log_is_not_cut_beside_a_snapshot),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
