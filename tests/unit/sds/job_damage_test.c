// SPDX-License-Identifier: MIT
/*
 * The damage sweep of the jobs that move data between layers. Each job runs once, to record the
 * changes that it replicates. Each case then applies a prefix of those to either replica, damages
 * the source or the copy on one of them, and lets the PG recover.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/sds/layer_jobs.h"
#include "tests/unit/sds/store_tamper.h"

enum standing { WITNESS, COLD_WITNESS, STALE, STANDINGS };

struct trial {
	unsigned done[2]; /* steps, on the primary and on the other replica */
	unsigned victim;
	uint64_t layer;
	enum damage damage;
	enum standing standing;
	bool reads_first;
};

/* Return: whether the client and then each replica read @expected. */
static bool recovers(struct pair *p, bool reads_first, char expected)
{
	char found[5] = {expected};

	if (reads_first)
		found[0] = client_reads(p);
	resync(p);
	found[1] = replica_reads(p, p->y);
	found[2] = client_reads(p);
	found[3] = replica_reads(p, p->x);
	if (strspn(found, (char[]){expected, 0}) == 4)
		return true;
	print_error("read %s instead of %c\n", found, expected);
	return false;
}

static bool can_happen(const struct job *job, const struct trial *t)
{
	if (t->damage >= HOT_GARBAGE && t->standing != WITNESS && !t->victim)
		return false; /* takes a third fault */
	if (t->standing == STALE)
		return t->done[1] <= t->done[0] + 1;
	return crash_can_leave(job, t->done);
}

/* Return: false if the victim has no such block. */
static bool try_case(const struct job *job, const struct trial *t, unsigned *failures)
{
	struct pair *p = interrupt_job(job, t->done);
	struct side *sides[] = {p->x, p->y};

	if (state_in(sides[t->victim], t->layer) != ASH_BLK_DATA) {
		stop(p);
		return false;
	}
	if (t->standing == STALE)
		leave_before_the_primary(p);
	else
		outage(p, false);
	if (t->standing == COLD_WITNESS)
		set_witness_device(p, PB__DEVICE_STATE__DEVICE_UP, 2);
	damage(sides[t->victim], t->layer, t->damage);
	if (!recovers(p, t->reads_first, NEW)) {
		print_error(
			"  steps %u and %u, victim %u, layer %u, damage %d, standing %d, reads first %d\n",
			t->done[0], t->done[1], t->victim, (unsigned)t->layer, t->damage,
			t->standing, t->reads_first);
		++*failures;
	}
	stop(p);
	return true;
}

/* Return: the number of cases at that place. */
static unsigned try_all_damage(const struct job *job, struct trial t, unsigned *failures)
{
	unsigned cases = 0;

	for (unsigned i = 0; i < DAMAGES * STANDINGS * 2; i++) {
		t.damage = i % DAMAGES;
		t.standing = i / DAMAGES % STANDINGS;
		t.reads_first = i / DAMAGES / STANDINGS;
		/* A read of an intact primary asks nobody. */
		if (!can_happen(job, &t) || (t.victim && t.reads_first))
			continue;
		if (!try_case(job, &t, failures))
			break;
		cases++;
	}
	return cases;
}

static void sweep(void **state)
{
	struct job *job = *state;
	unsigned cases = 0, failures = 0;
	struct trial t = {0};

	record(job);
	for (t.done[0] = 0; t.done[0] <= job->steps; t.done[0]++) {
		for (t.done[1] = 0; t.done[1] <= job->steps; t.done[1]++) {
			for (unsigned place = 0; place < 4; place++) {
				t.victim = place / 2;
				t.layer = place % 2 ? HEAD : NODE;
				cases += try_all_damage(job, t, &failures);
			}
		}
	}
	print_message("%u steps, %u cases, %u failed\n", job->steps, cases, failures);
	assert_true(cases > 0);
	assert_int_equal(failures, 0);
}

/* ------------------------------------------------------------ a block that the witness lacks */

static void drop(struct side *x, uint64_t node)
{
	side_store(x, (struct sds_store_op){.kind = SDS_STORE_DISCARD,
					    .node = node,
					    .first_block = HIT,
					    .blocks = 1});
}

/* @outcomes: the result if the resync comes first, and if a read does. */
static void expect_after_crash(void (*story)(struct pair *p), uint64_t layer, const char *outcomes)
{
	for (unsigned i = 0; i < 2 * DAMAGES; i++) {
		struct pair *p = start(story);

		outage(p, false);
		damage(p->x, layer, i / 2);
		assert_true(recovers(p, i % 2, outcomes[i % 2]));
		stop(p);
	}
}

static void write_in_flight_over_parent(struct pair *p)
{
	source_over_data(p);
	drop(p->y, HEAD);
}

static void write_in_flight_over_stub(struct pair *p)
{
	before_reseal(p);
	drop(p->y, NODE);
}

static void a_damaged_write_in_flight_is_undone(void **state)
{
	expect_after_crash(write_in_flight_over_parent, HEAD, "aa");
	expect_after_crash(write_in_flight_over_stub, NODE, "aa");
}

static void primary_lost_a_discard(struct pair *p)
{
	before_reseal(p);
	drop(p->y, sds_twin(NODE));
	drop(p->y, NODE);
}

static void primary_lost_a_reseal(struct pair *p)
{
	before_reseal(p);
	set_stub(p->y, &p->stub);
	strip(p->y, &p->stub);
}

static void an_outdated_stub_is_not_exposed(void **state)
{
	expect_after_crash(primary_lost_a_discard, NODE, "..");
	expect_after_crash(primary_lost_a_reseal, NODE, "bb");
}

/*
 * The end of the primary's journal had the job's steps and the checksum of the overwrite before
 * them. The block is then unverified, or corrupt if its activity log record is lost too.
 */
static void lost_journal_end(void **state)
{
	struct job *job = *state;

	record(job);
	for (unsigned i = 0; i < (job->steps + 1) * 8; i++) {
		struct pair *p = interrupt_job(job, (unsigned[]){0, i / 8});
		struct sds_block_id id = {side_has(p->x, HEAD) ? HEAD : NODE, CHUNK, HIT};

		outage(p, false);
		tamper_change_checksum(p->x->dev.store, id);
		if (i & 1)
			tamper_distrust_checksum(p->x->dev.store, id);
		if (i & 2)
			set_return(p, ASH_RETURN_PROMOTABLE);
		assert_true(recovers(p, i & 4, NEW));
		stop(p);
	}
}

static void make_fork(struct pair *p)
{
	source_over_data(p);
	((struct ash_map_layer *)ash_map_layer(p->x->s.map, NODE))->fork = true;
}

static void hidden_fork(struct pair *p)
{
	pair_write(p, HIT, 1, OLD);
	source_over_nothing(p);
	((struct ash_map_layer *)ash_map_layer(p->x->s.map, NODE))->fork = true;
}

static void hidden_fork_with_stub(struct pair *p)
{
	pair_write(p, HIT, 1, 'z');
	pair_seal(p, NODE);
	hidden_fork(p);
}

static void prune(struct pair *p)
{
	prune_layers_changed(&p->x->s);
	pair_pass(p, RESYNC_TICKS);
	assert_false(side_has(p->y, NODE) || side_has(p->y, sds_twin(NODE)));
}

/* The hiding write is unflushed, so a replica that has not completed the first step loses it. */
static void power_cut(void **state)
{
	struct job *job = *state;

	record(job);
	assert_true(job->step[0].flags & ASH_F_FLUSH_FIRST);
	for (unsigned i = 0; i < job->steps * DAMAGES * 4; i++) {
		unsigned step = i / 4 / DAMAGES, done[2] = {step + (i & 1), step + !(i & 1)};
		struct pair *p = interrupt_job(job, done);

		if (!step)
			drop(done[0] ? p->y : p->x, HEAD);
		outage(p, true);
		damage(p->x, done[0] ? HEAD : NODE, i / 4 % DAMAGES);
		assert_true(recovers(p, i & 2, step ? NEW : OLD));
		stop(p);
	}
}

/* Before 0.6.0, one replica could prune a fork while the other had not flushed the hiding write. */
static void primary_pruned(struct pair *p)
{
	make_fork(p);
	side_store(p->x, (struct sds_store_op){.kind = SDS_STORE_DROP, .node = NODE});
	drop(p->y, HEAD);
}

static void witness_pruned(struct pair *p)
{
	make_fork(p);
	side_store(p->y, (struct sds_store_op){.kind = SDS_STORE_DROP, .node = NODE});
	drop(p->x, HEAD);
}

static void nothing_beneath_a_pruned_fork_is_exposed(void **state)
{
	expect_after_crash(primary_pruned, HEAD, "!a");
	expect_after_crash(witness_pruned, NODE, "!!");
}

static void a_write_that_the_other_replica_missed_is_not_undone(void **state)
{
	for (enum standing standing = WITNESS; standing < STANDINGS; standing++) {
		struct pair *p = start(write_in_flight_over_parent);

		if (standing == STALE)
			leave_before_the_primary(p);
		else
			outage(p, false);
		if (standing == COLD_WITNESS)
			set_witness_device(p, PB__DEVICE_STATE__DEVICE_UP, 2);
		else
			pair_write(p, HIT, 1, NEW);
		damage(p->x, HEAD, GARBAGE);
		assert_true(recovers(p, true, FAILED));
		stop(p);
	}
}

static void an_outdated_checksum_does_not_restore_the_stub(void **state)
{
	struct pair *p = start(before_seal);

	set_stub(p->x, &p->stub);
	set_stub(p->y, &p->stub);
	damage(p->x, NODE, GARBAGE); /* stands for a write whose checksum is lost */
	fill(p->y, 'x');
	side_store(p->y,
		   (struct sds_store_op){
			   .kind = SDS_STORE_WRITE, .node = NODE, .first_block = HIT, .blocks = 1});
	leave_before_the_primary(p);
	assert_int_equal(client_reads(p), FAILED);
	stop(p);
}

static bool is_transferring(const struct sds_sync *y)
{
	for (unsigned i = 0; i < SYNC_LANES; i++)
		if (y->lane[i].sub == LANE_XFER)
			return true;
	return false;
}

static void a_chunk_freed_after_a_write_error_is_no_evidence(void **state)
{
	struct pair *p = start(source_over_data);

	side_store(p->x, (struct sds_store_op){.kind = SDS_STORE_ZERO, .node = HEAD, .blocks = 1});
	outage(p, false);
	pair_set_other(p, ASH_REPLICA_BUILDING);
	assert_true(sync_start(&p->x->s, &p->x->pg, &p->x->pg.row.replica[1]));
	for (unsigned i = 0; !is_transferring(p->x->pg.sync); i++) {
		assert_true(i < 100);
		p->deliveries = 1;
		pair_pass(p, 1);
	}
	sync_fail(p->x->pg.sync, "write error", 1000);
	drop(p->y, HEAD);
	p->deliveries = -1;
	pair_run(p);
	tamper_lose_checksum(p->x->dev.store, (struct sds_block_id){HEAD, CHUNK, HIT});
	assert_true(recovers(p, true, NEW));
	stop(p);
}

static void a_repair_waits_for_shard_holders(void **state)
{
	struct pair *p = start(primary_lost_a_reseal);

	outage(p, false);
	damage(p->x, NODE, GARBAGE);
	p->shard_status = -EAGAIN;
	assert_int_equal(pair_request(p, ASH_OP_READ, HIT * ASH_BLOCK_BYTES, ASH_BLOCK_BYTES, 0),
			 ASH_ST_STALE);
	p->shard_status = 0;
	assert_true(recovers(p, true, NEW));
	stop(p);
}

static void a_witness_that_falls_silent_releases_the_range(void **state)
{
	struct pair *p = start(write_in_flight_over_parent);

	outage(p, false);
	damage(p->x, HEAD, GARBAGE);
	p->deliveries = 1;
	assert_int_equal(pair_request(p, ASH_OP_READ, HIT * ASH_BLOCK_BYTES, ASH_BLOCK_BYTES, 0),
			 PENDING);
	p->x->w.port.turn_ns = p->x->w.now_ns += dev_deadline_ns(&p->x->s);
	op_tick(&p->x->s, p->x->w.now_ns);
	assert_int_equal(pair_answer(p), ASH_ST_STALE);
	p->deliveries = -1;
	assert_true(recovers(p, true, OLD));
	stop(p);
}

static void a_witness_of_an_earlier_release_may_hide_a_stub(void **state)
{
	struct pair *p = start(write_in_flight_over_parent);

	outage(p, false);
	damage(p->x, HEAD, GARBAGE);
	p->deliveries = 1;
	assert_int_equal(pair_request(p, ASH_OP_READ, HIT * ASH_BLOCK_BYTES, ASH_BLOCK_BYTES, 0),
			 PENDING);
	p->deliveries = -1;
	p->refusal = ASH_ST_INVALID;
	assert_int_equal(pair_answer(p), ASH_ST_MEDIUM);
	resync(p);
	stop(p);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		EACH_JOB(sweep),
		JOB_TEST(lost_journal_end, merge, source_over_nothing),
		JOB_TEST(lost_journal_end, merge, source_over_data),
		JOB_TEST(lost_journal_end, merge, source_over_stub),
		JOB_TEST(lost_journal_end, commit, before_seal),
		JOB_TEST(lost_journal_end, commit, before_reseal),
		JOB_TEST(lost_journal_end, commit, before_fold),
		JOB_TEST(power_cut, prune, hidden_fork),
		JOB_TEST(power_cut, prune, hidden_fork_with_stub),
		cmocka_unit_test(a_damaged_write_in_flight_is_undone),
		cmocka_unit_test(an_outdated_stub_is_not_exposed),
		cmocka_unit_test(nothing_beneath_a_pruned_fork_is_exposed),
		cmocka_unit_test(a_write_that_the_other_replica_missed_is_not_undone),
		cmocka_unit_test(an_outdated_checksum_does_not_restore_the_stub),
		cmocka_unit_test(a_chunk_freed_after_a_write_error_is_no_evidence),
		cmocka_unit_test(a_repair_waits_for_shard_holders),
		cmocka_unit_test(a_witness_that_falls_silent_releases_the_range),
		cmocka_unit_test(a_witness_of_an_earlier_release_may_hide_a_stub),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
