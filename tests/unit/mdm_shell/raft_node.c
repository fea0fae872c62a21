// SPDX-License-Identifier: MIT
#include "tests/unit/mdm_shell/raft_node.h"

#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/clean.h"

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
	return remove(path);
}

void remove_tree(const char *dir)
{
	nftw(dir, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

struct node *node_new(char *dir)
{
	struct node *n = ash_xcalloc(1, sizeof(*n));

	memcpy(dir, PLACE, sizeof(PLACE));
	assert_non_null(mkdtemp(dir));
	n->loop = ev_loop_new(0);
	return n;
}

void node_free(struct node *n, const char *dir)
{
	ev_loop_destroy(n->loop);
	free(n);
	remove_tree(dir);
}

const char *on_apply(void *arg, const uint8_t *data, size_t bytes, uint64_t index)
{
	struct node *n = arg;

	assert_true(index > n->last_index);
	assert_true(n->count < ENTRIES * 4 && bytes <= 256);
	n->last_index = index;
	memcpy(n->seen[n->count], data, bytes);
	n->length[n->count++] = bytes;
	return NULL;
}

uint8_t *on_snapshot(void *arg, size_t *ret_bytes)
{
	*ret_bytes = 8;
	return calloc(1, 8);
}

struct ash_error on_restore(void *arg, const uint8_t *data, size_t bytes)
{
	return ash_error_ok();
}

void on_role(void *arg, bool leads, uint64_t leader)
{
	struct node *n = arg;

	n->leads = leads;
	if (leads)
		ev_break(n->loop, EVBREAK_ALL);
}

void on_fatal(void *arg, const char *why)
{
	fail_msg("%s", why);
}

const struct mdm_raft_events events = {on_apply, on_snapshot, on_restore, on_role,
				       on_fatal, NULL,	      NULL};

void on_done(void *arg, int result)
{
	struct node *n = arg;

	assert_false(n->in_call);
	n->done++;
	n->good += result == 0;
	if (n->done == ENTRIES)
		ev_break(n->loop, EVBREAK_ALL);
}

void too_long(struct ev_loop *loop, ev_timer *w, int revents)
{
	fail_msg("the log did not get on within its time");
}

void run(struct node *n)
{
	ev_timer limit;

	ev_timer_init(&limit, too_long, 60., 0.);
	ev_timer_start(n->loop, &limit);
	ev_run(n->loop, 0);
	ev_timer_stop(n->loop, &limit);
}

const uint8_t a_system[16] = {1};

void open_node(struct node *n, const char *dir, unsigned port)
{
	char address[32];
	struct mdm_raft_member self = {.id = 1, .address = address};
	struct ash_error err = ash_error_ok();

	snprintf(address, sizeof(address), "127.0.0.1:%u", port);
	n->raft = mdm_raft_new(n->loop, dir, a_system, 1, address, &self, 1, &events, n, &err);
	if (!n->raft)
		fail_msg("%s", err.message);
	if (!n->leads)
		run(n);
	assert_true(n->leads && mdm_raft_leads(n->raft));
}

void propose(struct node *n)
{
	uint8_t data[256];

	n->done = n->good = 0;
	for (unsigned i = 0; i < ENTRIES; i++) {
		memset(data, (int)i, sizeof(data));
		n->in_call = true;
		mdm_raft_propose(n->raft, data, i + 1, on_done, n);
		n->in_call = false;
	}
	run(n);
	assert_int_equal(n->good, ENTRIES);
}

void on_one_done(void *arg, int result)
{
	struct node *n = arg;

	n->done++;
	n->good += result == 0;
}

const char *ignore(void *arg, const uint8_t *data, size_t bytes, uint64_t index)
{
	return NULL;
}
