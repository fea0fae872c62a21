// SPDX-License-Identifier: MIT
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/side.h"

#define RUNNING 1 /* job.status until the step is done */

struct job {
	struct side *x;
	struct wire wire;
	struct sds_step_type type;
	struct sds_op *op;
	struct sds_preq preq;
	unsigned callbacks;
	int status;
};

static struct job *called(struct sds_op *op)
{
	struct job *job = op->owner.context;

	job->callbacks++;
	return job;
}

static void finish(struct sds_op *op)
{
	called(op);
	runner_end(op, 0);
}

static void was_read(struct sds_op *op, int status)
{
	finish(op);
}

static void begin_read(struct sds_op *op)
{
	called(op);
	op_store(op, SDS_STORE_READ, 0, BLOCKS, op->buf->base, op->crcs, runner_then(op, was_read));
}

static void begin_request(struct sds_op *op)
{
	runner_ask(op, peer_get(op->s, 2, 0), &called(op)->preq);
}

static void begin_discard(struct sds_op *op)
{
	called(op);
	runner_change(op, &(struct sds_step){.kind = SDS_STORE_DISCARD, .blocks = BLOCKS}, finish);
}

static void done(struct sds_op *op, int status)
{
	struct job *job = op->owner.context;

	assert_int_equal(job->status, RUNNING);
	job->status = status;
}

static int try_start(struct job *job, sds_step_fn begin)
{
	const struct sds_step_order order = {.context = job,
					     .handle = &job->op,
					     .dev = &job->x->dev,
					     .node = NODE,
					     .chunk = CHUNK,
					     .blocks = BLOCKS,
					     .buffer_blocks = BLOCKS};

	job->type.begin = begin;
	job->status = RUNNING;
	return runner_start(&job->x->s, &job->type, &order);
}

static void start(struct job *job, sds_step_fn begin)
{
	assert_int_equal(try_start(job, begin), 0);
}

static void expect_nothing_held(const struct job *job)
{
	const struct sds *s = &job->x->s;

	assert_null(job->op);
	assert_int_equal(s->locks.held + s->locks.waiting, 0);
	assert_int_equal(s->ops_in_flight, 0);
	assert_int_equal(job->x->dev.ops, 0);
	assert_int_equal(ash_bufs_in_use(s->port->bufs), 0);
	assert_true(ash_list_empty(&s->steps) && ash_list_empty(&job->x->pg.steps));
}

static void expect_end(struct job *job, int status, unsigned callbacks)
{
	while (job->status == RUNNING)
		assert_true(simworld_step(&job->x->w));
	assert_int_equal(job->status, status);
	assert_int_equal(job->callbacks, callbacks);
	expect_nothing_held(job);
}

/* The side is the last replica, so that its changes need no peer. */
static int set_up(void **state)
{
	static struct job job;

	job = (struct job){.x = side_new(0),
			   .type = {.to_begin = PG_TO_BEGIN,
				    .to_continue = PG_TO_CONTINUE,
				    .replicates = true,
				    .done = done}};
	client_init(&job.wire, job.x);
	runner_request_init(&job.x->s, &job.preq, NULL);
	other_leaves(job.x, EPOCH);
	end_startup(job.x);
	assert_int_equal(change(job.x, 0, 'a'), 0);
	*state = &job;
	return 0;
}

static int tear_down(void **state)
{
	side_free(((struct job *)*state)->x);
	return 0;
}

static void an_undisturbed_step_runs_all_its_callbacks(void **state)
{
	start(*state, begin_read);
	expect_end(*state, 0, 2);
}

static void a_refused_step_takes_nothing(void **state)
{
	struct job *job = *state;

	job->type.pacing = STEP_PACED_AS_MERGE;
	assert_int_equal(try_start(job, begin_read), -EBUSY);
	expect_nothing_held(job);
}

static void a_cancelled_step_leaves_the_lock_queue(void **state)
{
	struct job *job = *state;
	struct sds_range held = {
		.node = chain_lock_key(&job->x->s, NODE), .chunk = CHUNK, .end = 1};

	assert_true(sds_range_lock(&job->x->s.locks, &held));
	start(job, begin_read);
	new_row(job->x, EPOCH + 1);
	assert_int_equal(job->status, -ESTALE);
	sds_range_unlock(&job->x->s.locks, &held);
	expect_end(job, -ESTALE, 0);
}

static void a_cancelled_step_keeps_its_lock_until_its_io_completes(void **state)
{
	struct job *job = *state;

	start(job, begin_read);
	new_row(job->x, EPOCH + 1);
	assert_int_equal(job->x->s.locks.held, 1);
	expect_end(job, -ESTALE, 1);
}

static void a_change_completes_under_the_new_generation(void **state)
{
	struct job *job = *state;
	uint8_t states[BLOCKS];

	start(job, begin_discard);
	new_row(job->x, EPOCH + 1);
	expect_end(job, -ESTALE, 1);
	assert_true(!sds_store_states(job->x->dev.store, NODE, CHUNK, 0, BLOCKS, states) ||
		    states[0] != ASH_BLK_DATA);
}

/* A row takes effect at receipt, before pg_turn() reports it. */
static void a_row_cancels_a_step_before_its_next_callback(void **state)
{
	struct job *job = *state;

	start(job, begin_read);
	job->x->row.gen++;
	pg_on_row(&job->x->s, &job->x->from, 0, NULL);
	expect_end(job, -ESTALE, 1);
}

static void a_resync_step_outlives_a_generation_but_not_its_role(void **state)
{
	struct job *job = *state;

	job->type.any_generation = true;
	start(job, begin_request);
	new_row(job->x, EPOCH + 1);
	assert_int_equal(job->status, RUNNING);
	job->x->row.replica[1].state = ASH_REPLICA_IN_SYNC;
	job->x->row.primary = 1;
	new_row(job->x, EPOCH + 2);
	assert_int_equal(job->status, -ESTALE);
	assert_false(preq_out(&job->preq));
	expect_end(job, -ESTALE, 1);
}

static void a_deleted_layer_cancels_a_step_at_the_next_tick(void **state)
{
	struct job *job = *state;
	struct sds *s = &job->x->s;

	start(job, begin_request);
	ash_map_free(s->map);
	s->map = ash_map_new();
	runner_tick(s, sds_now(s));
	assert_int_equal(job->status, -ESTALE);
	expect_end(job, -ESTALE, 1);
}

/* The peer has no address, so the request never leaves. */
static void a_step_waits_for_a_reply_only_until_its_deadline(void **state)
{
	struct job *job = *state;
	struct sds *s = &job->x->s;
	uint64_t due = sds_now(s) + runner_reply_deadline_ns(s);

	start(job, begin_request);
	runner_tick(s, due - MS);
	assert_int_equal(job->status, RUNNING);
	runner_tick(s, due + MS);
	assert_int_equal(job->status, -ETIMEDOUT);
	expect_end(job, -ETIMEDOUT, 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(an_undisturbed_step_runs_all_its_callbacks),
		TEST(a_refused_step_takes_nothing),
		TEST(a_cancelled_step_leaves_the_lock_queue),
		TEST(a_cancelled_step_keeps_its_lock_until_its_io_completes),
		TEST(a_change_completes_under_the_new_generation),
		TEST(a_row_cancels_a_step_before_its_next_callback),
		TEST(a_resync_step_outlives_a_generation_but_not_its_role),
		TEST(a_deleted_layer_cancels_a_step_at_the_next_tick),
		TEST(a_step_waits_for_a_reply_only_until_its_deadline),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
