// SPDX-License-Identifier: MIT
/*
 * Each step runs in an operation of its own, which keeps the device until its memory is back. Only
 * then does the task hear of the result, from a timer.
 */
#include "sds/core/op/op_seal.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "common/base/bitmap.h"
#include "sds/core/op/op.h"

#define WORDS ASH_BITMAP_WORDS(ASH_CHUNK_BLOCKS)
#define UNSEAL_RUNS 16U /* replicated writes under one lock */
#define UNDECIDED 1	/* task->status: the outcome of the operation says how the step ended */

/* ------------------------------------------------------------ chunks */

struct sds_pg *op_background_pg(const struct sds_dev *dev, uint64_t layer, uint64_t chunk)
{
	struct sds_pg *pg = pg_of(dev->s, layer, chunk);

	if (!pg || pg->role != ROLE_PRIMARY || pg->dev != dev || !pg->ready || pg->blocked ||
	    hand_on(pg) || pg->led_since > ash_map_version(dev->s->map))
		return NULL;
	return pg_knows_copies(pg) ? pg : NULL;
}

static unsigned count_blocks(const uint64_t *blocks)
{
	unsigned count = 0;

	for (unsigned w = 0; w < WORDS; w++)
		count += (unsigned)__builtin_popcountll(blocks[w]);
	return count;
}

/* Return: the overlay has blocks in that state. */
static bool overlay_blocks(const struct sds_store *store, uint64_t layer, uint64_t chunk,
			   uint8_t state, uint64_t *ret_blocks)
{
	uint8_t states[ASH_CHUNK_BLOCKS];

	memset(ret_blocks, 0, WORDS * sizeof(*ret_blocks));
	if (!sds_store_states(store, layer, chunk, 0, ASH_CHUNK_BLOCKS, states))
		return false;
	for (unsigned b = 0; b < ASH_CHUNK_BLOCKS; b++)
		if (states[b] == state)
			ash_bit_set(ret_blocks, b);
	return count_blocks(ret_blocks);
}

struct sds_seal_survey op_seal_survey(const struct sds_dev *dev, uint64_t layer, uint64_t chunk)
{
	const struct ash_map_layer *l = ash_map_layer(dev->s->map, layer);
	const struct ash_map_volume *vol = l ? NULL : ash_map_volume_by_node(dev->s->map, layer);
	struct sds_seal_survey survey = {.merging = l && l->merge_into,
					 .thick = l ? l->thick : vol && !vol->thin,
					 .has_stub =
						 sds_store_stub(dev->store, layer, chunk, NULL)};
	uint8_t states[ASH_CHUNK_BLOCKS];
	struct sds_chunk_info info;
	uint64_t sealed[WORDS];

	if (chain_stub_shows(dev->store, layer, chunk, sealed))
		survey.sealed = (uint16_t)count_blocks(sealed);
	if (!sds_store_lookup(dev->store, layer, chunk, &info) ||
	    !sds_store_states(dev->store, layer, chunk, 0, ASH_CHUNK_BLOCKS, states))
		return survey;
	survey.has_extent = !info.no_extent;
	for (unsigned b = 0; b < ASH_CHUNK_BLOCKS; b++) {
		survey.data += states[b] == ASH_BLK_DATA;
		survey.zero += states[b] == ASH_BLK_ZERO;
		survey.bad += states[b] == ASH_BLK_BAD;
	}
	return survey;
}

bool op_chunk_changing(const struct sds_pg *pg, uint64_t layer, uint64_t chunk)
{
	uint64_t key = chain_lock_key(pg->s, layer);

	ash_list_each(l, &pg->inflight) {
		const struct sds_op *op = ash_container_of(l, struct sds_op, begun);

		if (op->chunk == chunk && op->range.node == key)
			return true;
	}
	return false;
}

/* ------------------------------------------------------------ tasks */

static void tell(struct ash_timer *timer)
{
	struct sds_seal_task *task = ash_container_of(timer, struct sds_seal_task, timer);

	task->done(task, task->status);
}

int op_seal_open(struct sds_seal_task *task, struct sds_dev *dev, uint64_t layer, uint64_t chunk)
{
	struct sds_pg *pg = dev->s->stopping ? NULL : op_background_pg(dev, layer, chunk);

	if (!pg)
		return -ESTALE;
	*task = (struct sds_seal_task){.done = task->done,
				       .s = dev->s,
				       .layer = layer,
				       .chunk = chunk,
				       .pg = pg,
				       .gen = pg->row.gen,
				       .device = dev->id,
				       .timer.fn = tell};
	ash_list_push_back(&dev->s->seal_tasks, &task->link);
	return 0;
}

void op_seal_close(struct sds_seal_task *task)
{
	ash_timer_cancel(task->s->port->timers, &task->timer);
	ash_list_remove(&task->link);
}

bool op_seal_is_current(const struct sds_seal_task *task)
{
	const struct sds_pg *pg = pg_of(task->s, task->layer, task->chunk);

	return pg == task->pg && !task->s->stopping && pg->role == ROLE_PRIMARY &&
	       pg->dev->id == task->device && (pg->row.gen == task->gen || !ASH_RULE(SAME_GEN));
}

void op_cancel_seals(const struct sds_op *op)
{
	uint64_t layer = sds_twin_layer(op_layer(op));

	ash_list_each(l, &op->s->seal_tasks) {
		struct sds_seal_task *task = ash_container_of(l, struct sds_seal_task, link);

		if (task->layer == layer && task->chunk == op->chunk && task->op != op &&
		    ASH_RULE(SEAL_CANCEL))
			task->changed = true;
	}
}

/* ------------------------------------------------------------ steps */

static struct sds_seal_task *task_of(const struct sds_op *op)
{
	return op->owner.context;
}

static void tell_soon(struct sds_seal_task *task)
{
	ash_timer_set(task->s->port->timers, &task->timer, task->s->port->turn_ns);
}

static void released(struct sds_op *op)
{
	struct sds_seal_task *task = task_of(op);

	if (task->status == UNDECIDED)
		task->status = op->outcome == ASH_ST_NOSPACE ? -ENOSPC : -ESTALE;
	task->op = NULL;
	tell_soon(task);
	dev_op_ended(task->dev);
}

static void end_step(struct sds_op *op, int status)
{
	task_of(op)->status = status;
	op_end(op);
}

static void changed(struct sds_op *op)
{
	end_step(op, 0);
}

static int start_step(struct sds_seal_task *task, bool shared, bool buffer,
		      void (*begin)(struct sds_op *op))
{
	struct sds_op *op;

	assert(!task->op && !ash_timer_is_set(&task->timer));
	if (!op_seal_is_current(task)) {
		task->status = -ESTALE;
		tell_soon(task);
		return 0;
	}
	op = op_get(task->s, false);
	if (!op)
		return -EAGAIN;
	op->buf = buffer ? ash_buf_get(task->s->port->bufs, ASH_CHUNK_BYTES, ASH_BUF_BUILD) : NULL;
	if (buffer && !op->buf) {
		op_put(op);
		return -EAGAIN;
	}
	task->op = op;
	task->status = UNDECIDED;
	task->dev = task->pg->dev;
	task->dev->ops++;
	op->owner = (struct sds_op_owner){task, released};
	op->h = (struct ash_hdr){.op = ASH_OP_HASH, .node = task->layer};
	op->chunk = task->chunk;
	op->first = 0;
	op->blocks = ASH_CHUNK_BLOCKS;
	op->exclusive = !shared;
	op->begin = begin;
	op_lock(op, shared);
	return 0;
}

/* With the lock. Return: the step may go on; else it has ended. */
static bool step_begins(struct sds_op *op)
{
	struct sds_seal_task *task = task_of(op);

	if (!op_seal_is_current(task) || !op_background_pg(task->dev, task->layer, task->chunk)) {
		end_step(op, -ESTALE);
		return false;
	}
	op->pg = task->pg;
	op->dev = task->dev;
	op->begun_ns = sds_now(op->s);
	return true;
}

/* The same for the two steps of a seal. */
static bool seal_begins(struct sds_op *op)
{
	struct sds_seal_survey survey;

	if (!step_begins(op))
		return false;
	survey = op_seal_survey(op->dev, op->h.node, op->chunk);
	if (!survey.merging && !survey.thick && !survey.bad)
		return true;
	end_step(op, survey.bad ? -EBADMSG : -EBUSY);
	return false;
}

static void add_step(struct sds_op *op, uint8_t kind, uint64_t node, unsigned first,
		     unsigned blocks)
{
	op->change.step[op->change.steps++] = (struct sds_step){
		.kind = kind, .node = node, .first = (uint16_t)first, .blocks = (uint16_t)blocks};
}

/* Each replica flushes first, or a power cut could take both the stub and what hides it. */
static void add_stub_drop(struct sds_op *op)
{
	add_step(op, ASH_RULE(UNSEAL_FLUSH) ? SDS_STORE_PRUNE : SDS_STORE_DISCARD,
		 sds_twin(op->h.node), 0, ASH_CHUNK_BLOCKS);
}

/* Stubs and strips may use reserved space, and are no application's load. */
static void run_steps(struct sds_op *op)
{
	if (!op->change.steps) {
		end_step(op, 0);
		return;
	}
	op->h.flags |= ASH_F_MERGE;
	op->all = true;
	op->change.done = changed;
	op_change(op);
}

/* The first block from @from on whose bit is @set; ASH_CHUNK_BLOCKS if there is none. */
static unsigned find_bit(const uint64_t *blocks, unsigned from, bool set)
{
	while (from < ASH_CHUNK_BLOCKS && ash_bit_get(blocks, from) != set)
		from++;
	return from;
}

/* ------------------------------------------------------------ reading */

static void read_stub(struct sds_op *op)
{
	struct sds_seal_input *input = task_of(op)->input;
	uint64_t sealed[WORDS];

	ash_buf_put(op->buf);
	op->buf = NULL;
	if (!chain_stub_shows(op->dev->store, op->h.node, op->chunk, sealed)) {
		end_step(op, 0);
		return;
	}
	for (unsigned w = 0; w < WORDS; w++)
		input->blocks[w] |= sealed[w];
	op_read_stub(op, op->h.node, sealed, 0, input->data, input->crc, end_step);
}

static void overlay_read(struct sds_op *op, int status);

static void read_overlay(struct sds_op *op)
{
	op_store(op, SDS_STORE_READ, 0, ASH_CHUNK_BLOCKS, op->buf->base, op->crcs, overlay_read);
}

static void overlay_repaired(struct sds_op *op, int status)
{
	if (!op_leads(op))
		end_step(op, -ESTALE);
	else if (status == -ENODEV || status == -ESTALE)
		end_step(op, status);
	else if (status) /* a replica that returns may still have the block */
		end_step(op, pg_other_in_sync(op->pg) >= 0 ? -ENOTRECOVERABLE : -EBADMSG);
	else
		read_overlay(op);
}

static void read_begin(struct sds_op *op)
{
	struct sds_seal_task *task = task_of(op);

	if (!seal_begins(op))
		return;
	task->changed = false;
	if (!overlay_blocks(op->dev->store, op->h.node, op->chunk, ASH_BLK_DATA,
			    task->input->blocks))
		read_stub(op);
	else if (op->exclusive)
		op_read_blocks(op, 0, ASH_CHUNK_BLOCKS, op->buf->base, op->crcs, overlay_repaired);
	else
		read_overlay(op);
}

/* The disk reads into the operation's buffer, which may stay with it if it hangs. */
static void overlay_read(struct sds_op *op, int status)
{
	struct sds_seal_input *input = task_of(op)->input;
	bool suspect = status || op->sop.unknown;

	if (status == -ENODEV || !op_leads(op)) {
		end_step(op, status == -ENODEV ? status : -ESTALE);
	} else if (suspect && op->exclusive) {
		end_step(op, -EBADMSG);
	} else if (suspect) {
		sds_range_unlock(&op->s->locks, &op->range);
		op->exclusive = true;
		op_lock(op, false);
	} else {
		memcpy(input->data, op->buf->base, ASH_CHUNK_BYTES);
		memcpy(input->crc, op->crcs, sizeof(input->crc));
		read_stub(op);
	}
}

int op_seal_read(struct sds_seal_task *task, struct sds_seal_input *input)
{
	task->input = input;
	return start_step(task, true, true, read_begin);
}

/* ------------------------------------------------------------ committing */

static bool may_commit(struct sds_seal_task *task)
{
	return !task->may_commit || task->may_commit(task);
}

/* A second line of defence: the stub must show exactly the layer's data blocks. */
static bool covers_layer(const struct sds_op *op, const struct sds_stub *stub)
{
	uint64_t data[WORDS], sealed[WORDS];

	overlay_blocks(op->dev->store, op->h.node, op->chunk, ASH_BLK_DATA, data);
	chain_stub_shows(op->dev->store, op->h.node, op->chunk, sealed);
	for (unsigned w = 0; w < WORDS; w++)
		if ((data[w] | sealed[w]) != (stub ? stub->visible[w] : 0))
			return false;
	return true;
}

static void plan_seal(struct sds_op *op, const struct sds_stub *stub, bool has_extent)
{
	uint64_t data[WORDS];

	if (!ASH_RULE(STUB_FIRST) &&
	    overlay_blocks(op->dev->store, op->h.node, op->chunk, ASH_BLK_DATA, data))
		add_step(op, SDS_STORE_DISCARD, op->h.node, find_bit(data, 0, true), 1);
	op_set_stub(op, stub);
	add_step(op, SDS_STORE_STUB, sds_twin(op->h.node), 0, ASH_CHUNK_BLOCKS);
	if (has_extent)
		add_step(op, SDS_STORE_STRIP, op->h.node, 0, ASH_CHUNK_BLOCKS);
}

/* Only zero marks are left. Writing one of them again moves them all to a mark table. */
static void plan_empty(struct sds_op *op, const struct sds_seal_survey *survey)
{
	uint64_t marks[WORDS];

	if (survey->has_stub)
		add_stub_drop(op);
	if (survey->has_extent &&
	    overlay_blocks(op->dev->store, op->h.node, op->chunk, ASH_BLK_ZERO, marks))
		add_step(op, chain_marks_kind(op->s), op->h.node, find_bit(marks, 0, true), 1);
}

static void commit_begin(struct sds_op *op)
{
	struct sds_seal_task *task = task_of(op);
	struct sds_seal_survey survey;

	if (!seal_begins(op))
		return;
	if (task->changed || !covers_layer(op, task->stub) || !may_commit(task)) {
		end_step(op, -ECANCELED);
		return;
	}
	op_mark_begun(op);
	survey = op_seal_survey(op->dev, op->h.node, op->chunk);
	if (task->stub)
		plan_seal(op, task->stub, survey.has_extent);
	else
		plan_empty(op, &survey);
	run_steps(op);
}

int op_seal_commit(struct sds_seal_task *task, const struct sds_stub *stub,
		   bool (*may)(struct sds_seal_task *task))
{
	assert(!stub || sds_stub_valid(stub));
	task->stub = stub;
	task->may_commit = may;
	return start_step(task, false, false, commit_begin);
}

static void move_begin(struct sds_op *op)
{
	struct sds_seal_task *task = task_of(op);
	struct sds_stub stub;

	if (!step_begins(op))
		return;
	if (!sds_store_stub(op->dev->store, op->h.node, op->chunk, &stub) ||
	    stub.seal != task->seal_id || stub.device[task->position] != task->from ||
	    !may_commit(task)) {
		end_step(op, -ECANCELED);
		return;
	}
	stub.device[task->position] = task->to;
	assert(sds_stub_valid(&stub));
	op_mark_begun(op);
	op_set_stub(op, &stub);
	add_step(op, SDS_STORE_STUB, sds_twin(op->h.node), 0, ASH_CHUNK_BLOCKS);
	run_steps(op);
}

int op_seal_move(struct sds_seal_task *task, uint64_t seal_id, unsigned position, uint16_t from,
		 uint16_t to, bool (*may)(struct sds_seal_task *task))
{
	assert(position < SDS_STUB_SHARDS);
	task->seal_id = seal_id;
	task->position = (uint16_t)position;
	task->from = from;
	task->to = to;
	task->may_commit = may;
	return start_step(task, false, false, move_begin);
}

/* ------------------------------------------------------------ unsealing */

/* The stub goes only as a whole, so that reconciliation need not tell hidden blocks from others. */
static void drop_stub(struct sds_op *op)
{
	op->change.steps = 0;
	if (sds_store_stub(op->dev->store, op->h.node, op->chunk, NULL))
		add_stub_drop(op);
	run_steps(op);
}

static void write_next(struct sds_op *op)
{
	struct sds_seal_task *task = task_of(op);
	unsigned first = find_bit(task->left, 0, true), end = find_bit(task->left, first, false);
	uint64_t sealed[WORDS];

	if (!op_leads(op) || !op_background_pg(op->dev, op->h.node, op->chunk)) {
		end_step(op, -ESTALE);
	} else if (first < end) {
		ash_bits_assign(task->left, first, end - first, false);
		op->change.steps = 0;
		add_step(op, SDS_STORE_WRITE, op->h.node, first, end - first);
		op->change.step[0].data = op->buf->base + (size_t)first * ASH_BLOCK_BYTES;
		op->change.step[0].crc = op->crcs + first;
		op->change.done = write_next;
		op_change(op);
	} else if (chain_stub_shows(op->dev->store, op->h.node, op->chunk, sealed)) {
		end_step(op, -EINPROGRESS);
	} else {
		drop_stub(op);
	}
}

static void unseal_read(struct sds_op *op, int status)
{
	if (status)
		end_step(op, status);
	else
		write_next(op);
}

static void unseal_reserved(struct sds_op *op)
{
	op_read_stub(op, op->h.node, task_of(op)->left, 0, op->buf->base, op->crcs, unseal_read);
}

static void keep_first_runs(uint64_t *blocks)
{
	unsigned end = 0;

	for (unsigned i = 0; i < UNSEAL_RUNS; i++)
		end = find_bit(blocks, find_bit(blocks, end, true), false);
	ash_bits_assign(blocks, end, ASH_CHUNK_BLOCKS - end, false);
}

static void unseal_begin(struct sds_op *op)
{
	struct sds_seal_task *task = task_of(op);

	if (!step_begins(op))
		return;
	op_mark_begun(op);
	if (!chain_stub_shows(op->dev->store, op->h.node, op->chunk, task->left)) {
		drop_stub(op);
	} else if (op_seal_survey(op->dev, op->h.node, op->chunk).merging) {
		end_step(op, -EBUSY);
	} else {
		keep_first_runs(task->left);
		op_reserve(op, unseal_reserved);
	}
}

int op_seal_unseal(struct sds_seal_task *task)
{
	return start_step(task, false, true, unseal_begin);
}
