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

#include "common/base/bitmap.h"
#include "tests/unit/sds/outage.h"
#include "tests/unit/sds/store_tamper.h"

#define STEPS_MAX 8
#define HIT 1 /* the block that is moved and damaged */
#define OLD 'a'
#define NEW 'b'
#define FAILED '!'

enum damage { GARBAGE, READ_ERROR, HOT_GARBAGE, HOT_ZEROS, DAMAGES };
enum standing { WITNESS, COLD_WITNESS, STALE, STANDINGS };

struct job {
	void (*prepare)(struct pair *p); /* leaves NEW in the block */
	void (*run)(struct pair *p);
	struct ash_hdr step[STEPS_MAX];
	unsigned steps;
};

struct trial {
	unsigned done[2]; /* steps, on the primary and on the other replica */
	unsigned victim;
	uint64_t layer;
	enum damage damage;
	enum standing standing;
	bool reads_first;
};

/* ------------------------------------------------------------ the jobs */

static void source_over_nothing(struct pair *p)
{
	pair_set_layers(p, false);
	pair_write(p, HIT, 1, NEW);
}

static void source_over_data(struct pair *p)
{
	pair_write(p, 0, 3, OLD);
	source_over_nothing(p);
}

static void source_over_stub(struct pair *p)
{
	pair_write(p, 0, 3, OLD);
	pair_seal(p, NODE);
	source_over_nothing(p);
}

static void sealed_source(struct pair *p)
{
	source_over_data(p);
	pair_seal(p, HEAD);
}

static void before_seal(struct pair *p)
{
	pair_write(p, HIT, 1, NEW);
	pair_prepare(p, NODE);
}

static void before_reseal(struct pair *p)
{
	pair_write(p, 0, 3, OLD);
	pair_seal(p, NODE);
	before_seal(p);
}

static void before_fold(struct pair *p)
{
	pair_write(p, 0, 3, OLD);
	pair_set_layers(p, false);
	pair_write(p, HIT, 2, OLD);
	pair_seal(p, HEAD);
	pair_write(p, HIT, 1, NEW);
	p->folds = true;
	pair_set_layers(p, true);
	pair_prepare_fold(p);
}

static void merge(struct pair *p)
{
	pair_pass(p, RESYNC_TICKS);
	assert_false(side_has(p->y, HEAD) || side_has(p->y, sds_twin(HEAD)));
}

static void commit(struct pair *p)
{
	assert_int_equal(pair_commit(p), 0);
}

static void unseal(struct pair *p)
{
	pair_open(p, HEAD);
	assert_int_equal(pair_step(p, op_seal_unseal(&p->task)), 0);
}

/* ------------------------------------------------------------ one case */

static struct pair *start(void (*prepare)(struct pair *p))
{
	struct pair *p;
	void *state;

	pair_setup(&state);
	p = state;
	set_witness_device(p, PB__DEVICE_STATE__DEVICE_UP, 0);
	ash_map_pool(p->x->s.map, POOL)->rebuild_grace_ms = 30000;
	prepare(p);
	return p;
}

static struct pair *start_job(const struct job *job)
{
	struct pair *p = start(job->prepare);

	if (job->run == merge)
		pair_set_layers(p, true);
	return p;
}

static void stop(void *p)
{
	pair_teardown(&p);
}

static uint8_t kind_of(const struct ash_hdr *h)
{
	switch (h->op) {
	case ASH_OP_REPL_WRITE:
		return SDS_STORE_WRITE;
	case ASH_OP_REPL_STUB:
		return SDS_STORE_STUB;
	case ASH_OP_REPL_STRIP:
		return SDS_STORE_STRIP;
	default:
		assert_int_equal(h->op, ASH_OP_REPL_DISCARD);
		return SDS_STORE_DISCARD;
	}
}

static void record(struct job *job)
{
	struct pair *p = start_job(job);

	p->sent_count = 0;
	job->run(p);
	for (unsigned i = 0; i < p->sent_count; i++) {
		if (p->sent[i].op == ASH_OP_HASH) /* of the scrub */
			continue;
		assert_true(job->steps < STEPS_MAX);
		job->step[job->steps++] = p->sent[i];
	}
	assert_true(job->steps >= 2);
	stop(p);
}

static void replay(struct pair *p, struct side *x, const struct ash_hdr *h)
{
	fill(x, NEW);
	side_store(x, (struct sds_store_op){.kind = kind_of(h),
					    .node = h->node,
					    .first_block =
						    h->offset % ASH_CHUNK_BYTES / ASH_BLOCK_BYTES,
					    .blocks = (uint16_t)(h->length / ASH_BLOCK_BYTES),
					    .stub = &p->stub});
}

static uint8_t state_in(const struct side *x, uint64_t layer)
{
	uint8_t state;

	return sds_store_states(x->dev.store, layer, CHUNK, HIT, 1, &state) ? state
									    : ASH_BLK_INHERIT;
}

/* After a crash, damage in a hot chunk leaves its block unverified. */
static void damage(struct side *x, uint64_t layer, enum damage how)
{
	struct sds_block_id id = {layer, CHUNK, HIT};

	fill(x, how == HOT_ZEROS ? 0 : 'x');
	simdisk_poke(x->disk, tamper_offset(x->dev.store, id), x->data);
	if (how == READ_ERROR)
		simdisk_medium_error(x->disk, tamper_offset(x->dev.store, id));
	if (how >= HOT_GARBAGE)
		tamper_distrust_checksum(x->dev.store, id);
}

static char letter(uint8_t byte)
{
	return (char)(byte ? byte : '.');
}

/* A repair that drops the block has the client repeat its request. */
static char client_reads(struct pair *p)
{
	int status = ASH_ST_STALE;

	for (unsigned i = 0; i < 2 && status == ASH_ST_STALE; i++)
		status = pair_request(p, ASH_OP_READ, 0, 3 * ASH_BLOCK_BYTES, 0);
	if (status == ASH_ST_MEDIUM)
		return FAILED;
	assert_int_equal(status, ASH_ST_OK);
	return letter(p->reply[HIT * ASH_BLOCK_BYTES]);
}

/* What the replica would serve by itself. */
static char replica_reads(const struct pair *p, struct side *x)
{
	static const uint64_t layers[] = {HEAD, NODE};
	struct sds_stub stub;

	for (unsigned i = 0; i < 2; i++) {
		struct sds_store_op read = {
			.kind = SDS_STORE_READ, .node = layers[i], .first_block = HIT, .blocks = 1};

		if (state_in(x, layers[i]) != ASH_BLK_INHERIT)
			return letter(side_try_store(x, read) ? FAILED : x->data[0]);
		if (sds_store_stub(x->dev.store, layers[i], CHUNK, &stub) &&
		    ash_bit_get(stub.visible, HIT))
			return letter(p->shards[stub.seal][HIT]);
	}
	return '.';
}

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

/* Only one step is in flight, but a power cut also undoes the writes without FUA before it. */
static bool can_happen(const struct job *job, const struct trial *t)
{
	unsigned ahead = t->done[1] > t->done[0];

	if (t->damage >= HOT_GARBAGE && t->standing != WITNESS && !t->victim)
		return false; /* takes a third fault */
	if (t->standing == STALE)
		return t->done[1] <= t->done[0] + 1;
	for (unsigned i = t->done[!ahead]; i + 1 < t->done[ahead]; i++)
		if (job->step[i].op != ASH_OP_REPL_WRITE || (job->step[i].flags & ASH_F_FUA))
			return false;
	return true;
}

/* Return: false if the victim has no such block. */
static bool try_case(const struct job *job, const struct trial *t, unsigned *failures)
{
	struct pair *p = start_job(job);
	struct side *sides[] = {p->x, p->y};

	for (unsigned side = 0; side < 2; side++)
		for (unsigned i = 0; i < t->done[side]; i++)
			replay(p, sides[side], &job->step[i]);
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
	expect_after_crash(primary_lost_a_reseal, NODE, "!b");
}

static void make_fork(struct pair *p)
{
	source_over_data(p);
	((struct ash_map_layer *)ash_map_layer(p->x->s.map, NODE))->fork = true;
}

/* One replica has flushed the hiding write and pruned the fork. The other has lost that write. */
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

// clang-format off
#define SWEEP(job_fn, from) \
	{#job_fn "_" #from, sweep, NULL, NULL, &(struct job){.prepare = (from), .run = (job_fn)}}
// clang-format on

int main(void)
{
	const struct CMUnitTest tests[] = {
		SWEEP(merge, source_over_nothing),
		SWEEP(merge, source_over_data),
		SWEEP(merge, source_over_stub),
		SWEEP(merge, sealed_source),
		SWEEP(commit, before_seal),
		SWEEP(commit, before_reseal),
		SWEEP(commit, before_fold),
		SWEEP(unseal, sealed_source),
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
