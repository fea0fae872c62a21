// SPDX-License-Identifier: MIT
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/bitmap.h"
#include "tests/unit/sds/layer_jobs.h"
#include "tests/unit/sds/store_tamper.h"

/* ------------------------------------------------------------ the jobs */

void source_over_nothing(struct pair *p)
{
	pair_set_layers(p, false);
	pair_write(p, HIT, 1, NEW);
}

void source_over_data(struct pair *p)
{
	pair_write(p, 0, 3, OLD);
	source_over_nothing(p);
}

void source_over_stub(struct pair *p)
{
	pair_write(p, 0, 3, OLD);
	pair_seal(p, NODE);
	source_over_nothing(p);
}

void sealed_source(struct pair *p)
{
	source_over_data(p);
	pair_seal(p, HEAD);
}

void before_seal(struct pair *p)
{
	pair_write(p, HIT, 1, NEW);
	pair_prepare(p, NODE);
}

void before_reseal(struct pair *p)
{
	pair_write(p, 0, 3, OLD);
	pair_seal(p, NODE);
	before_seal(p);
}

void before_fold(struct pair *p)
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

void merge(struct pair *p)
{
	pair_pass(p, RESYNC_TICKS);
	assert_false(side_has(p->y, HEAD) || side_has(p->y, sds_twin(HEAD)));
}

void commit(struct pair *p)
{
	assert_int_equal(pair_commit(p), 0);
}

void unseal(struct pair *p)
{
	pair_open(p, HEAD);
	assert_int_equal(pair_step(p, op_seal_unseal(&p->task)), 0);
}

/* ------------------------------------------------------------ one case */

struct pair *start(void (*prepare)(struct pair *p))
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

void stop(void *p)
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

void record(struct job *job)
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

/* Only one step is in flight, but a power cut also undoes the writes without FUA before it. */
bool crash_can_leave(const struct job *job, const unsigned done[2])
{
	unsigned ahead = done[1] > done[0];

	for (unsigned i = done[!ahead]; i + 1 < done[ahead]; i++)
		if (job->step[i].op != ASH_OP_REPL_WRITE || (job->step[i].flags & ASH_F_FUA))
			return false;
	return true;
}

struct pair *interrupt_job(const struct job *job, const unsigned done[2])
{
	struct pair *p = start_job(job);

	for (unsigned side = 0; side < 2; side++)
		for (unsigned i = 0; i < done[side]; i++)
			replay(p, side ? p->y : p->x, &job->step[i]);
	return p;
}

uint8_t state_in(const struct side *x, uint64_t layer)
{
	uint8_t state;

	return sds_store_states(x->dev.store, layer, CHUNK, HIT, 1, &state) ? state
									    : ASH_BLK_INHERIT;
}

/* After a crash, damage in a hot chunk leaves its block unverified. */
void damage(struct side *x, uint64_t layer, enum damage how)
{
	struct sds_block_id id = {layer, CHUNK, HIT};

	fill(x, how == HOT_ZEROS ? 0 : 'x');
	simdisk_poke(x->disk, tamper_offset(x->dev.store, id), x->data);
	if (how == READ_ERROR)
		simdisk_medium_error(x->disk, tamper_offset(x->dev.store, id));
	if (how >= HOT_GARBAGE)
		tamper_distrust_checksum(x->dev.store, id);
}

char letter(uint8_t byte)
{
	return (char)(byte ? byte : '.');
}

/* A repair that drops the block has the client repeat its request. */
char client_reads(struct pair *p)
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
char replica_reads(const struct pair *p, struct side *x)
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
