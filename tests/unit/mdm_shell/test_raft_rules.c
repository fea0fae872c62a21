// SPDX-License-Identifier: MIT
/*
 * Raft's safety rules, with the real libraft core and the MDM's wrappers on scripted I/O. The node
 * is member 1 of 3, and its log holds only the first configuration.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/clean.h"
#include "mdm/shell/raft/raft_int.h"

#define APPENDS_MAX 8

static struct {
	struct mdm_raft r;
	raft_io_recv_cb recv;
	raft_io_tick_cb tick;
	raft_time now;
	struct raft_io_append *append[APPENDS_MAX];
	unsigned appends, applied, sent, deaths;
	raft_index acknowledged; /* highest since it was reset */
	int vote_error;
} t;

static const char *const addresses[] = {"", "1", "2", "3", "4", "5"};

static struct raft_entry change(raft_term term, unsigned members)
{
	struct raft_entry e = {.term = term, .type = RAFT_CHANGE};
	struct raft_configuration c;

	raft_configuration_init(&c);
	for (unsigned id = 1; id <= members; id++)
		assert_int_equal(raft_configuration_add(&c, id, addresses[id], RAFT_VOTER), 0);
	assert_int_equal(raft_configuration_encode(&c, &e.buf), 0);
	raft_configuration_close(&c);
	return e;
}

static struct raft_entry command(raft_term term)
{
	return (struct raft_entry){
		.term = term, .type = RAFT_COMMAND, .buf = {ash_xcalloc(1, 8), 8}};
}

/* ------------------------------------------------------------ scripted I/O */

static int io_init(struct raft_io *io, raft_id id, const char *address)
{
	return 0;
}

static void io_close(struct raft_io *io, raft_io_close_cb cb)
{
	cb(io);
}

static int io_load(struct raft_io *io, raft_term *term, raft_id *voted_for,
		   struct raft_snapshot **snapshot, raft_index *start, struct raft_entry *entries[],
		   size_t *n)
{
	*entries = ash_xcalloc(1, sizeof(**entries));
	**entries = change(1, 3);
	*term = *start = *n = 1;
	*voted_for = 0;
	*snapshot = NULL;
	return 0;
}

static int io_start(struct raft_io *io, unsigned ms, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
	t.tick = tick;
	t.recv = recv;
	return 0;
}

static int io_succeed(struct raft_io *io, unsigned long long value)
{
	return 0;
}

static int io_set_vote(struct raft_io *io, raft_id id)
{
	return t.vote_error;
}

static int io_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *m,
		   raft_io_send_cb cb)
{
	const struct raft_append_entries_result *result = &m->append_entries_result;

	t.sent++;
	if (m->type == RAFT_APPEND_ENTRIES_RESULT && !result->rejected &&
	    result->last_log_index > t.acknowledged)
		t.acknowledged = result->last_log_index;
	cb(req, 0);
	return 0;
}

static int io_append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry e[],
		     unsigned n, raft_io_append_cb cb)
{
	assert_true(t.appends < APPENDS_MAX);
	req->cb = cb;
	t.append[t.appends++] = req;
	return 0;
}

static raft_time io_time(struct raft_io *io)
{
	return t.now;
}

static int io_random(struct raft_io *io, int min, int max)
{
	return min;
}

static const char *on_apply(void *arg, const uint8_t *data, size_t bytes, uint64_t index)
{
	t.applied++;
	return NULL;
}

static void on_fatal(void *arg, const char *why)
{
	t.deaths++;
}

static void complete_writes(void)
{
	for (unsigned i = 0; i < t.appends; i++)
		t.append[i]->cb(t.append[i], 0);
	t.appends = 0;
}

static int set_up(void **state)
{
	static const struct mdm_raft_events events = {.apply = on_apply, .fatal = on_fatal};

	memset(&t, 0, sizeof(t));
	t.r.events = &events;
	t.r.io = (struct raft_io){.version = 1,
				  .init = io_init,
				  .close = io_close,
				  .load = io_load,
				  .start = io_start,
				  .set_term = io_succeed,
				  .set_vote = io_set_vote,
				  .send = io_send,
				  .append = io_append,
				  .truncate = io_succeed,
				  .time = io_time,
				  .random = io_random};
	ash_list_init(&t.r.flying);
	raft_init_fsm(&t.r);
	raft_wrap_messages(&t.r);
	raft_watch_disk(&t.r);
	assert_int_equal(raft_init(&t.r.raft, &t.r.io, &t.r.fsm, 1, addresses[1]), 0);
	raft_set_capacity_threshold(&t.r.raft, 0);
	return raft_start(&t.r.raft);
}

static int tear_down(void **state)
{
	complete_writes();
	raft_close(&t.r.raft, NULL);
	return 0;
}

/* ------------------------------------------------------------ scripted peers */

static void receive(raft_id from, struct raft_message m)
{
	m.server_id = from;
	m.server_address = addresses[from];
	t.recv(&t.r.io, &m);
}

/* From the leader of @term, which is member @term. The entries follow index 1. */
static void append(raft_term term, raft_index commit, const struct raft_entry *e, unsigned n)
{
	struct raft_append_entries a = {.term = term,
					.prev_log_index = 1,
					.prev_log_term = 1,
					.leader_commit = commit,
					.n_entries = n};
	uint8_t *batch = n ? ash_xcalloc(n, 256) : NULL;

	a.entries = n ? ash_xcalloc(n, sizeof(*e)) : NULL;
	for (size_t i = 0; i < n; i++) {
		a.entries[i] = e[i];
		a.entries[i].batch = batch;
		a.entries[i].buf.base = memcpy(batch + 256 * i, e[i].buf.base, e[i].buf.len);
		free(e[i].buf.base);
	}
	receive(term, (struct raft_message){.type = RAFT_APPEND_ENTRIES, .append_entries = a});
}

static void answer(raft_index rejected, raft_index last)
{
	struct raft_append_entries_result result = {
		.term = raft_current_term(&t.r.raft), .rejected = rejected, .last_log_index = last};

	receive(2, (struct raft_message){.type = RAFT_APPEND_ENTRIES_RESULT,
					 .append_entries_result = result});
}

static void pass(raft_time ms)
{
	t.now += ms;
	t.tick(&t.r.io);
}

/* Wins term 3 with an uncommitted entry of term 2 at index 2. */
static void lead_with_an_old_entry(void)
{
	struct raft_request_vote_result vote = {.term = 3, .vote_granted = true};

	append(2, 1, (struct raft_entry[]){command(2)}, 1);
	complete_writes();
	pass(5000);
	receive(2, (struct raft_message){.type = RAFT_REQUEST_VOTE_RESULT,
					 .request_vote_result = vote});
	assert_int_equal(raft_state(&t.r.raft), RAFT_LEADER);
}

static void send_snapshot(raft_term term)
{
	struct raft_install_snapshot s = {
		.term = term, .last_index = 100, .last_term = 2, .data = {ash_xcalloc(1, 8), 8}};

	receive(2, (struct raft_message){.type = RAFT_INSTALL_SNAPSHOT, .install_snapshot = s});
}

/* ------------------------------------------------------------ tests */

static void old_leaders_entry_is_not_acknowledged_to_the_new_one(void **state)
{
	append(2, 1, (struct raft_entry[]){command(2)}, 1);
	append(3, 1, NULL, 0);
	complete_writes();
	append(3, 1, NULL, 0);
	assert_int_equal(t.acknowledged, 1);
}

/* Figure 8 of the Raft paper. */
static void entry_of_an_older_term_is_not_committed_by_counting(void **state)
{
	lead_with_an_old_entry();
	answer(0, 2);
	assert_int_equal(t.applied, 0);
	complete_writes();
	answer(0, 3);
	assert_int_equal(t.applied, 1);
}

static void change_inside_a_batch_is_rolled_back(void **state)
{
	append(2, 3, (struct raft_entry[]){command(2), change(2, 4), change(2, 5)}, 3);
	complete_writes();
	assert_int_equal(t.r.raft.configuration.n, 5);
	append(3, 3, (struct raft_entry[]){command(2), change(2, 4), command(3)}, 3);
	assert_int_equal(t.r.raft.configuration.n, 4);
}

static void retransmission_does_not_lower_the_commit_index(void **state)
{
	append(2, 3, (struct raft_entry[]){command(2), command(2)}, 2);
	append(2, 9, (struct raft_entry[]){command(2)}, 1);
	assert_int_equal(raft_commit_index(&t.r.raft), 3);
	assert_int_equal(t.applied, 2);
}

static void delayed_rejection_is_ignored(void **state)
{
	raft_index match;

	lead_with_an_old_entry();
	answer(0, 2);
	pass(100);
	pass(100); /* a silent tick: the leader probes again */
	answer(2, 1);
	assert_int_equal(raft_match_index(&t.r.raft, 2, &match), 0);
	assert_int_equal(match, 2);
}

/* libraft 0.22.1 leaves the index uninitialised when it rejects a message of an older term. */
static void index_in_a_rejection_acknowledges_nothing(void **state)
{
	static const raft_index garbage[] = {0, 1, 2, 3, 4, UINT64_MAX};
	raft_index match;

	lead_with_an_old_entry();
	complete_writes();
	answer(0, 1);
	for (size_t i = 0; i < sizeof(garbage) / sizeof(*garbage); i++)
		for (raft_index rejected = 3; rejected; rejected--)
			answer(rejected, garbage[i]);
	assert_int_equal(raft_match_index(&t.r.raft, 2, &match), 0);
	assert_int_equal(match, 1);
	assert_int_equal(t.applied, 0);
	answer(0, 3);
	assert_int_equal(t.applied, 1);
}

/* A rejection of index 0 would read as an acknowledgement of that uninitialised index. */
static void stale_append_from_the_start_is_dropped(void **state)
{
	append(3, 1, NULL, 0);
	t.sent = 0;
	receive(2, (struct raft_message){.type = RAFT_APPEND_ENTRIES, .append_entries.term = 2});
	assert_int_equal(t.sent, 0);
}

static void stale_or_overlapping_snapshot_is_dropped(void **state)
{
	append(3, 1, NULL, 0);
	t.sent = 0;
	send_snapshot(2);
	t.r.snapshot_since_ns = 1;
	send_snapshot(3);
	assert_int_equal(t.sent, 0);
	assert_int_equal(raft_last_index(&t.r.raft), 1);
}

static void vote_that_is_not_durable_is_not_sent(void **state)
{
	struct raft_request_vote v = {
		.term = 2, .candidate_id = 2, .last_log_index = 1, .last_log_term = 1};

	t.vote_error = RAFT_IOERR;
	receive(2, (struct raft_message){.type = RAFT_REQUEST_VOTE, .request_vote = v});
	assert_int_equal(t.deaths, 1);
	assert_int_equal(t.sent, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(old_leaders_entry_is_not_acknowledged_to_the_new_one),
		TEST(entry_of_an_older_term_is_not_committed_by_counting),
		TEST(change_inside_a_batch_is_rolled_back),
		TEST(retransmission_does_not_lower_the_commit_index),
		TEST(delayed_rejection_is_ignored),
		TEST(index_in_a_rejection_acknowledges_nothing),
		TEST(stale_append_from_the_start_is_dropped),
		TEST(stale_or_overlapping_snapshot_is_dropped),
		TEST(vote_that_is_not_durable_is_not_sent),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
