// SPDX-License-Identifier: MIT
/*
 * Changes at the primary: on the local device and on every other copy side by side. The client is
 * told when the local copy and every copy that counts have it. Copies that do not count yet may
 * take longer (trailing.h); the operation keeps its range until they have it too, or their session
 * is over.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/coverage.h"
#include "common/base/crc.h"
#include "common/map/replication/replication.h"
#include "sds/core/op/admit.h"
#include "sds/core/op/op.h"
#include "sds/core/op/trailing.h"
#include "sds/core/op/waiting.h"
#include "sds/core/store/evidence.h"

/* ------------------------------------------------------------ steps */

static void local_done(struct sds_op *op, int status)
{
	op->change.local_status = status;
	op->change.local_ok = status == 0;
	op->change.over_marks = op->sop.zero_only && chain_marks_kind(op->s) == SDS_STORE_MASK;
	if (op->sop.kind == SDS_STORE_STUB) /* a new one can be undone like a first write */
		op->sop.first_only = !op->sop.existed;
	op_check(op);
}

/* At both ends of a step, because one that began before an outage may complete after it. */
static void note_for_witnesses(const struct sds_op *op)
{
	const struct sds_step *step = &op->change.step[op->change.at];

	if (pg_has_witnesses(op->pg) && ASH_RULE(WITNESS_CHANGED))
		witness_note(
			op->pg, WITNESS_BLOCK_CHANGED,
			(struct sds_block_run){op_layer(op), op->chunk, step->first, step->blocks});
}

static void step_start(struct sds_op *op)
{
	const struct sds_step *step = &op->change.step[op->change.at];

	assert(op->change.at < op->change.steps && !op->local_busy);
	for (unsigned i = 0; i < op->change.slots; i++) {
		op->change.slot[i].state = SLOT_FREE;
		op->change.slot[i].undo = false;
	}
	if (step->node)
		op->layer = step->node;
	if (sds_is_twin(op_layer(op)))
		op_note_stub(op);
	if (!ash_list_empty(&op->s->seal_tasks))
		op_note_change(op);
	note_for_witnesses(op);
	op->change.number = op->pg->change_number + 1;
	op->pg->change_number += 2; /* the second is for its undo */
	op->change.step_ns = op->s->port->turn_ns;
	op->change.local_ok = op->change.undone = step->others_only;
	op->change.local_status = 0;
	op->change.evident_at = 0;
	op->change.in_cells = op->ses && step->kind == SDS_STORE_WRITE &&
			      sds_store_is_small(op->dev->store, op_layer(op), op->chunk);
	repl_send(op);
	if (step->others_only) {
		op->sop.first_only = false;
		op->change.over_marks =
			step->repeats_marks && chain_marks_kind(op->s) == SDS_STORE_MASK;
		op_check(op);
		return;
	}
	if (step->kind == SDS_STORE_WRITE || step->kind == SDS_STORE_ZERO)
		op->change.reserved = false; /* used up by this */
	op_store_prepare(op, step->kind, step->first, step->blocks, step->data, step->crc);
	op_name_change(op, op->pg->row.gen, op->change.number, op_change_origin(op));
	op_store_submit(op, local_done);
}

void op_change(struct sds_op *op)
{
	assert(!ash_list_empty(&op->begun) && !op->range.shared);
	op->change.at = 0;
	if (!op_leads(op))
		op_finish(op, ASH_ST_STALE);
	else if (op->change.steps == 0)
		op_finish(op, ASH_ST_OK);
	else {
		op->change.running = true;
		step_start(op);
	}
}

/* ------------------------------------------------------------ failures */

static void write_singly(struct sds_op *op);

static void singly_marked(struct sds_op *op, int status)
{
	write_singly(op);
}

static void singly_written(struct sds_op *op, int status)
{
	const struct sds_step *step = &op->change.step[op->change.at];
	uint16_t at = op->change.single_at, blocks = 1;

	if (status == -ENODEV) {
		op_finish(op, ASH_ST_RETRY);
		return;
	}
	if (!status || !op_leads(op)) {
		op->change.single_at++;
		write_singly(op);
		return;
	}
	if (status == -ENOSPC) { /* it is what it was */
		op->change.lost = op->change.lost ? op->change.lost : ASH_ST_NOSPACE;
		op->change.single_at++;
		write_singly(op);
		return;
	}
	/* Some disks try for seconds. */
	op->change.failing_ns += sds_now(op->s) - op->submitted_ns;
	if (op->change.failing_ns > dev_deadline_ns(op->s))
		blocks = (uint16_t)(step->blocks - at);
	op->change.lost = ASH_ST_MEDIUM;
	op->change.single_at = (uint16_t)(at + blocks);
	op_store(op, SDS_STORE_BAD, (uint16_t)(step->first + at), blocks, NULL, NULL,
		 singly_marked);
}

/*
 * The last copy, and the disk did not take all of a step. Block by block only those are lost that
 * it does not take, and what is written for the first time goes to another place.
 */
static void write_singly(struct sds_op *op)
{
	const struct sds_step *step = &op->change.step[op->change.at];
	uint16_t at = op->change.single_at;

	if (!op_leads(op)) {
		op_finish(op, ASH_ST_STALE);
	} else if (at < step->blocks) {
		op_store(op, step->kind, (uint16_t)(step->first + at), 1,
			 step->data ? step->data + (size_t)at * ASH_BLOCK_BYTES : NULL,
			 step->data ? step->crc + at : NULL, singly_written);
	} else if (op->change.lost) {
		op_finish(op, op->change.lost);
	} else {
		op->change.failed = 0;
		op->change.local_status = 0;
		op->change.local_ok = true;
		/* Those were true of the last block at most. */
		op->sop.first_only = op->change.over_marks = false;
		repl_send(op); /* a copy may have joined */
		op_check(op);
	}
}

static void missed_by_building(struct sds_op *op)
{
	for (unsigned i = 0; i < op->change.slots; i++)
		if (op->change.slot[i].state != SLOT_FREE &&
		    op->change.slot[i].state != SLOT_GONE && op->change.slot[i].build)
			op->s->sync_events->missed(op->pg, op->change.slot[i].device,
						   "the primary's own write failed");
}

/* It may be about to become promotable, so it must not differ before the MDM has answered. */
static bool drops_late_replica(struct sds_pg *pg)
{
	for (const struct ash_replica *r = pg->row.replica; r < pg->row.replica + pg->row.replicas;
	     r++)
		if (replica_has_returned(r)) {
			mdm_want(pg, PB__PG_ACTION__PG_DROP, r->device, r->incarnation,
				 "the primary's own write failed");
			return true;
		}
	return false;
}

/*
 * Another copy can serve: leave. The last one tells the client, and marks the blocks. Whether it is
 * the last one is not known while another may join: the answer to that brings a newer row, and with
 * it we are here again.
 */
static void local_failed(struct sds_op *op)
{
	bool leaves = op->change.local_status == -ENODEV || pg_has_successor(op->pg);

	if (!leaves && (op->pg->proposed || drops_late_replica(op->pg)))
		return;
	missed_by_building(op);
	if (leaves) {
		op_leave_after_write_error(op);
		op_finish(op, ASH_ST_RETRY);
		return;
	}
	for (unsigned i = 0; i < op->change.slots; i++)
		repl_cancel(&op->change.slot[i]);
	if (sds_is_twin(op_layer(op)) || op->change.step[op->change.at].kind == SDS_STORE_STRIP ||
	    op->sop.too_early) {
		op_finish(op, ASH_ST_RETRY); /* the store has changed nothing */
		return;
	}
	op->change.failed = ASH_ST_MEDIUM;
	op->change.lost = 0;
	op->change.single_at = 0;
	op->change.failing_ns = sds_now(op->s) - op->submitted_ns;
	write_singly(op);
}

static void local_undone(struct sds_op *op, int status)
{
	if (status && op_leads(op)) {
		op->change.local_status = status;
		local_failed(op);
		return;
	}
	op_check(op);
}

/* The other replicas have left while it was in flight, and may have those blocks only as shards. */
static bool must_withdraw_copy(const struct sds_op *op)
{
	return op->change.step[op->change.at].unseals && op->sop.first_only &&
	       !pg_may_copy_old_data(op->pg);
}

/*
 * A copy has no room, or the step is withdrawn. Those that have the new blocks take them back,
 * under the range lock, before the client is told; then all are as before.
 */
static void undo(struct sds_op *op)
{
	const struct sds_step *step = &op->change.step[op->change.at];

	if (step->restores)
		return;
	for (unsigned i = 0; i < op->change.slots; i++) {
		struct sds_slot *slot = &op->change.slot[i];

		if (slot->state == SLOT_ACKED && !slot->undo)
			repl_undo(op, slot);
	}
	if (op->change.local_ok && !op->change.undone) {
		op->change.undone = true;
		op_store_prepare(op, op_undo_kind(op), step->first, step->blocks, NULL, NULL);
		op_name_change(op, op->pg->row.gen, op->change.number + 1, 0);
		op_store_submit(op, local_undone);
	}
}

/* During a migration, the replica that has no room may belong to another pool. Return: it, or 0. */
static uint64_t other_refusing_pool(const struct sds_op *op)
{
	for (unsigned i = 0; i < op->change.slots; i++) {
		const struct sds_slot *slot = &op->change.slot[i];
		const struct ash_map_device *dev = ash_map_device(op->s->map, slot->device);

		if (slot->state == SLOT_REFUSED && slot->required &&
		    slot->refused == ASH_ST_NOSPACE && dev && dev->pool != op->dev->label.pool)
			return dev->pool;
	}
	return 0;
}

/* @other: as above. Only that pool's barrier or purge can end the wait of such a write. */
static void refuse(struct sds_op *op, uint64_t other)
{
	const Pb__PoolShare *share = other ? share_of(op->s, other) : op->dev->space.share;
	uint16_t status =
		starve_refuse(op, share, other ? share && share->claim : op->dev->space.claim);
	/* No other report tells the MDM that the storage below the device is full. */
	bool needs_purge = op->dev->space.claim && op->change.local_status == -ENOSPC;
	bool purges_in_vain = other && op->dev->space.claim;

	op->dev->refused +=
		op->ses && ((status == ASH_ST_NOSPACE && !purges_in_vain) || needs_purge);
	op_finish(op, status);
}

static bool waits_for_slots(const struct sds_op *op, bool required)
{
	for (unsigned i = 0; i < op->change.slots; i++) {
		const struct sds_slot *slot = &op->change.slot[i];

		if (slot->state == SLOT_OUT && (slot->required || !required))
			return true;
		/* Refused for another reason than space: until a newer row is here without it. */
		if (slot->state == SLOT_REFUSED && slot->required &&
		    slot->refused != ASH_ST_NOSPACE && required)
			return true;
	}
	return false;
}

static bool refused_space(const struct sds_op *op)
{
	for (unsigned i = 0; i < op->change.slots; i++)
		if (op->change.slot[i].state == SLOT_REFUSED && op->change.slot[i].required &&
		    op->change.slot[i].refused == ASH_ST_NOSPACE)
			return true;
	return false;
}

/*
 * A replica that no longer has the layer stores nothing and cannot check the generation. The layer
 * may have been merged under a newer primary while its volume lives on, so the change must fail.
 */
static bool layer_is_gone(const struct sds_op *op)
{
	for (unsigned i = 0; i < op->change.slots; i++)
		if (op->change.slot[i].state == SLOT_ACKED &&
		    op->change.slot[i].refused == ASH_ST_NOT_MAPPED)
			return true;
	return false;
}

/* The local copy has overwritten what was there: no way back, the copy without room has to go. */
static void accuse_refusing(struct sds_op *op)
{
	for (unsigned i = 0; i < op->change.slots; i++) {
		struct sds_slot *slot = &op->change.slot[i];

		if (slot->state != SLOT_REFUSED || !slot->required)
			continue;
		slot->refused = ASH_ST_MEDIUM;
		mdm_want(op->pg, PB__PG_ACTION__PG_DROP, slot->device, slot->incarnation,
			 "no space for an overwrite");
	}
}

/* ------------------------------------------------------------ progress */

static void evidence_is_durable(struct sds_op *op, int status)
{
	op->change.local_status = status;
	op_check(op);
}

/* For a step that has not stamped its chunk; see store_evidence.c. */
static bool awaits_evidence(struct sds_op *op)
{
	const struct ash_row *row = &op->pg->row;

	if ((!op->sop.defers_stamp && !pg_is_last_replica(row)) || op->dev->state != DEV_OPEN ||
	    op->change.evident_at == row->shrunk_at || !ASH_RULE(ACK_EVIDENCE))
		return false;
	if (op->sop.kind == SDS_STORE_WRITE)
		sds_store_note_last_replica(op->dev->store, &op->sop, row->shrunk_at);
	if (!op->sop.defers_stamp && !pg_defers_stamps(op->pg) &&
	    !sds_store_lacks_evidence(op->dev->store, op_layer(op), op->chunk, row->shrunk_at))
		return false;
	op->change.evident_at = row->shrunk_at;
	op_await_evidence(op, evidence_is_durable);
	return true;
}

static bool is_acked_by(const struct sds_op *op, const struct ash_replica *r)
{
	for (unsigned i = 0; i < op->change.slots; i++) {
		const struct sds_slot *slot = &op->change.slot[i];

		if (slot->state == SLOT_ACKED && !slot->undo && slot->device == r->device &&
		    slot->incarnation == r->incarnation)
			return true;
	}
	return false;
}

/* Derived from the row, whereas op_check() relies on the slots that repl_send() has filled. */
static bool is_on_all_in_sync(const struct sds_op *op)
{
	const struct ash_row *row = &op->pg->row;

	for (unsigned i = 0; i < row->replicas; i++)
		if ((row->replica[i].state == ASH_REPLICA_IN_SYNC ||
		     row->replica[i].returned == ASH_RETURN_PROMOTABLE) &&
		    !(i == op->pg->me ? op->change.local_ok : is_acked_by(op, &row->replica[i])))
			return false;
	return true;
}

/*
 * Replicas may have left while the change was in flight. It is complete here like any other, so
 * it holds no lock that the resync needs, and its client sends it again.
 */
static uint16_t final_status(const struct sds_op *op)
{
	if (!op->ses || op->replied || !pg_is_below_minimum(op->pg) || !ASH_RULE(MINIMUM_ACK))
		return ASH_ST_OK;
	ASH_COVER("change_ends_below_minimum");
	return ASH_ST_RETRY;
}

/* The step is on every copy that counts. */
static void step_done(struct sds_op *op)
{
	bool building = waits_for_slots(op, false);

	ASH_ASSERT_SLOW(op->change.step[op->change.at].building_only || is_on_all_in_sync(op));
	note_for_witnesses(op);
	if (awaits_evidence(op))
		return;
	op->change.delayed = replica_delays_ack(op);
	if (op->change.delayed)
		return;
	if (op->change.at + 1 < op->change.steps) {
		if (building)
			return;
		op->change.at++;
		step_start(op);
		return;
	}
	if (op->change.allocates)
		starve_admit(op);
	if (sds_store_has_stubs(op->dev->store))
		op_note_overlay(op);
	if (op->change.done) {
		if (building)
			return;
		op->change.running = false;
		op->change.done(op);
		return;
	}
	if (!building)
		op_finish(op, final_status(op));
	else if (trailing_admit(op))
		op_reply(op, final_status(op));
}

void op_check(struct sds_op *op)
{
	if (op->stage != OP_BEGUN || op->local_busy || !op->change.running ||
	    op->change.failed == ASH_ST_MEDIUM)
		return;
	if (!op_leads(op)) {
		op_finish(op, ASH_ST_STALE);
		return;
	}
	/* A row has come that its copies have not been compared with: one that was only being built
	 * may count now, and lack this. op_row_changed() does that, and comes back. */
	if (!ash_list_empty(&op->pg->changed))
		return;
	if (op->change.local_status == -ENOSPC && (!op->sop.existed || op->sop.first_only)) {
		op->change.failed = ASH_ST_NOSPACE; /* nothing was changed here */
	} else if (op->change.local_status) {
		local_failed(op);
		return;
	}
	if (waits_for_slots(op, true))
		return;
	if (!op->change.failed && refused_space(op)) {
		if (op->change.local_ok && !op->sop.first_only && !op->change.over_marks) {
			accuse_refusing(op);
			return;
		}
		op->change.failed = ASH_ST_NOSPACE;
	}
	if (!op->change.failed && must_withdraw_copy(op))
		op->change.failed = ASH_ST_RETRY;
	if (!op->change.failed) {
		if (!pg_knows_copies(op->pg) ||
		    (op->pg->returns.active && returned_misses(op->pg, op->seq)))
			op_finish(op, ASH_ST_RETRY); /* one of them was not even asked */
		else if (layer_is_gone(op) && ASH_RULE(LAYER_GONE))
			op_finish(op, ASH_ST_RETRY);
		else if (ASH_RULE(ACK_NEEDS_PEER) || op->change.local_ok)
			step_done(op);
		return;
	}
	undo(op);
	if (op->local_busy || waits_for_slots(op, false))
		return;
	if (op->change.failed == ASH_ST_NOSPACE)
		refuse(op, other_refusing_pool(op));
	else
		op_finish(op, op->change.failed);
}

void op_row_changed(struct sds_pg *pg)
{
	ash_list_each_safe(l, &pg->inflight) {
		struct sds_op *op = ash_container_of(l, struct sds_op, begun);

		if (op->local_busy && op->sop.kind != SDS_STORE_READ) {
			/* The store looks at these when the change is made. */
			op->sop.gen = pg->row.gen;
			op->sop.shrunk_at = pg->row.shrunk_at;
			op->sop.none_absent = false;
			op->sop.defers_stamp |= op_defers_stamp(op);
		}
		if (!op->change.running || op->stage != OP_BEGUN)
			continue;
		for (unsigned i = 0; i < op->change.slots; i++)
			repl_row_changed(op, &op->change.slot[i]);
		if (!op->change.failed && !op->change.unlocked && ASH_RULE(RESEND))
			repl_send(op);
		op_check(op);
	}
}

void op_role_lost(struct sds_pg *pg)
{
	ash_list_each_safe(l, &pg->inflight) {
		struct sds_op *op = ash_container_of(l, struct sds_op, begun);

		if (op->change.running && op_leads(op))
			continue; /* again, before we came to look */
		for (unsigned i = 0; i < op->change.slots; i++)
			repl_cancel(&op->change.slot[i]);
		if (op->stage == OP_SPACE) {
			ash_list_remove(&op->link);
			op->stage = OP_BEGUN;
			op_finish(op, ASH_ST_STALE);
			continue;
		}
		op_check(op);
	}
}

/* ------------------------------------------------------------ space */

static bool is_thick(const struct sds *s, uint64_t node)
{
	const struct ash_map_volume *vol = ash_map_volume_by_node(s->map, node);

	return vol && !vol->thin;
}

/* The chunk's extent is charged already, whether a job or a client's write takes it. */
static bool is_unsealing(const struct sds_op *op)
{
	struct ash_seal_goal goal;

	return sds_store_stub(op->dev->store, op_layer(op), op->chunk, NULL) &&
	       !ash_map_seal_goal(op->s->map, sds_twin_layer(op_layer(op)), &goal) &&
	       !goal.sealing.data_shards;
}

bool space_takes_kept(const struct sds_op *op)
{
	return space_takes_all(op) ||
	       (is_unsealing(op) && space_admits(op->dev, SDS_SPACE_CONVERSION));
}

bool space_takes_all(const struct sds_op *op)
{
	const struct ash_map_layer *layer =
		op->of_peer ? ash_map_layer(op->s->map, sds_twin_layer(op->h.node)) : NULL;

	return layer ? chain_is_thick(op->s, layer) : is_thick(op->s, op->h.node);
}

enum sds_space_class space_class_of_build(const struct sds_op *op)
{
	if (op->all || (op->h.flags & ASH_F_MERGE) || op->dev != op->pg->built)
		return SDS_SPACE_ANY;
	return op->pg->built_new ? SDS_SPACE_REPLICA : SDS_SPACE_REPAIR;
}

static bool is_receiving(const struct ash_map_volume *vol)
{
	return !strncmp(vol->name, ASH_REPLICATION_VOLUME_PREFIX,
			strlen(ASH_REPLICATION_VOLUME_PREFIX));
}

static enum sds_write_needs needs_of(const struct sds_op *op)
{
	if (!op->ses)
		return SDS_NEEDS_EXTENT;
	if (op->h.op != ASH_OP_WRITE)
		return op_discard_needs(op);
	return sds_store_write_needs(op->dev->store, op_layer(op), op->chunk, op->first,
				     op->blocks);
}

/* The device has an extent for the operation. Return: whether it may take it, as a status. */
static uint16_t admit_extent(struct sds_op *op)
{
	const struct ash_map_volume *vol =
		op->ses ? ash_map_volume_by_node(op->s->map, op->h.node) : NULL;
	uint16_t status;

	if (!vol || is_unsealing(op))
		return ASH_ST_OK;
	if (is_receiving(vol) && !space_admits(op->dev, SDS_SPACE_RECEIVING))
		return starve_refuse(op, op->dev->space.share, op->dev->space.claim);
	status = vol->thin ? share_admits_write(op->dev, vol->vtree) : ASH_ST_OK;
	if (status != ASH_ST_NOSPACE)
		return status;
	return starve_refuse(op, share_full_goal(op->dev, vol->vtree), false);
}

void op_reserve(struct sds_op *op, void (*then)(struct sds_op *op))
{
	enum sds_write_needs needs;
	uint16_t status;
	int r;

	if (!op_leads(op)) {
		op_finish(op, ASH_ST_STALE);
		return;
	}
	r = sds_store_reserve(op->dev->store, op_layer(op), op->chunk, false);
	needs = r == 1 ? SDS_NEEDS_NOTHING : needs_of(op);
	if (r == 0 && needs == SDS_NEEDS_NOTHING) /* an overwrite in a small chunk */
		sds_store_unreserve(op->dev->store, op_layer(op), op->chunk);
	if (needs == SDS_NEEDS_NOTHING)
		r = 1;
	status = r == 0 ? admit_extent(op) : ASH_ST_OK;
	if (status != ASH_ST_OK) {
		sds_store_unreserve(op->dev->store, op_layer(op), op->chunk);
		op_finish(op, status);
		return;
	}
	if (r == -ENOSPC && space_takes_kept(op))
		r = sds_store_reserve(op->dev->store, op_layer(op), op->chunk, true);
	if (r == -EAGAIN) {
		assert(ash_list_empty(&op->link));
		op->stage = OP_SPACE;
		op->begin = then;
		ash_list_push_back(&op->dev->space_wait, &op->link);
		return;
	}
	if (r < 0) {
		refuse(op, 0);
		return;
	}
	op->change.reserved = op->change.allocates = r == 0;
	then(op);
}

void op_space_again(struct sds_dev *dev)
{
	struct ash_list waiting, *l;

	ash_list_init(&waiting);
	while ((l = ash_list_pop(&dev->space_wait)))
		ash_list_push_back(&waiting, l);
	while ((l = ash_list_pop(&waiting))) {
		struct sds_op *op = ash_container_of(l, struct sds_op, link);

		assert(op->stage == OP_SPACE);
		op->stage = OP_BEGUN;
		if (dev->state == DEV_OPEN)
			op_reserve(op, op->begin);
		else
			op_finish(op, ASH_ST_RETRY);
	}
}

/* ------------------------------------------------------------ WRITE */

static uint32_t head_bytes(const struct sds_op *op)
{
	return op->h.offset % ASH_BLOCK_BYTES;
}

/* End of the range inside its last block; 0 = on the border. */
static uint32_t tail_bytes(const struct sds_op *op)
{
	return (op->h.offset + op->h.length) % ASH_BLOCK_BYTES;
}

/*
 * A write over blocks of different states cannot be undone, so a secondary would give it reserved
 * space, and be dropped without any. A step that every replica can refuse therefore goes first: it
 * takes the extent by rewriting a zero mark, or writes one new block of a small chunk.
 */
static void admit_on_all_replicas(struct sds_op *op)
{
	const struct sds_store *store = op->dev->store;
	uint8_t states[ASH_CHUNK_BLOCKS];
	const uint8_t *mark, *inherited;
	struct sds_step step = {.kind = SDS_STORE_ZERO, .blocks = 1};
	struct sds_chunk_info info;
	size_t at;

	if (!sds_store_states(store, op_layer(op), op->chunk, op->first, op->blocks, states) ||
	    !memcmp(states, states + 1, op->blocks - 1U))
		return;
	mark = memchr(states, ASH_BLK_ZERO, op->blocks);
	inherited = memchr(states, ASH_BLK_INHERIT, op->blocks);
	sds_store_lookup(store, op_layer(op), op->chunk, &info);
	if (!mark && !inherited)
		return;
	at = (size_t)((mark ?: inherited) - states);
	step.first = (uint16_t)(op->first + at);
	if (overlay_may_be_small(op) || needs_of(op) == SDS_NEEDS_CELLS) {
		step.kind = SDS_STORE_WRITE;
		step.data = op->data + at * ASH_BLOCK_BYTES;
		step.crc = op->crc + at;
	} else if (!mark || !info.no_extent || !sds_store_has_stubs(store)) {
		return;
	}
	op->change.step[op->change.steps++] = step;
}

static void write_ready(struct sds_op *op)
{
	op->change.steps = 0;
	if (op->blocks > 1 && op_leads(op))
		admit_on_all_replicas(op);
	op->change.step[op->change.steps++] = (struct sds_step){.kind = SDS_STORE_WRITE,
								.first = op->first,
								.blocks = op->blocks,
								.data = op->data,
								.crc = op->crc};
	op_change(op);
}

static void merge_tail(struct sds_op *op, const uint8_t *old)
{
	uint32_t tail = tail_bytes(op);
	uint8_t *block = op->data + (size_t)(op->blocks - 1) * ASH_BLOCK_BYTES;

	memcpy(block + tail, old + tail, ASH_BLOCK_BYTES - tail);
	op->crc[op->blocks - 1] = ash_crc32c(block, ASH_BLOCK_BYTES);
}

static void tail_read(struct sds_op *op, int status)
{
	if (status) {
		op_read_failed(op, status);
		return;
	}
	merge_tail(op, op->rmw->base);
	write_ready(op);
}

static void read_tail(struct sds_op *op)
{
	if (tail_bytes(op) == 0)
		write_ready(op);
	else
		op_read_chain(op, (uint16_t)(op->first + op->blocks - 1), 1, op->rmw->base,
			      op->crcs, tail_read);
}

static void head_read(struct sds_op *op, int status)
{
	if (status) {
		op_read_failed(op, status);
		return;
	}
	memcpy(op->data, op->rmw->base, head_bytes(op));
	if (op->blocks == 1 && tail_bytes(op)) {
		merge_tail(op, op->rmw->base);
		write_ready(op);
		return;
	}
	op->crc[0] = ash_crc32c(op->data, ASH_BLOCK_BYTES);
	if (op->blocks == 1)
		write_ready(op);
	else
		read_tail(op);
}

static void write_go(struct sds_op *op)
{
	if (head_bytes(op))
		op_read_chain(op, op->first, 1, op->rmw->base, op->crcs, head_read);
	else
		read_tail(op);
}

static void write_begin(struct sds_op *op)
{
	op_mark_begun(op);
	if (op->layered)
		chain_choose_target(op);
	op_reserve(op, write_go);
}

/* Whole blocks around the data: what the network received lies so; anything else is copied. */
static bool whole_blocks(struct sds_op *op)
{
	struct ash_buf *buf = op->req->buf;
	size_t bytes = (size_t)op->blocks * ASH_BLOCK_BYTES;

	if (op->buf) {
		memcpy(op->buf->base + head_bytes(op), op->req->data, op->h.length);
		op->data = op->buf->base;
	} else if (buf && buf->bytes >= bytes && op->req->data == buf->base + head_bytes(op)) {
		op->data = buf->base;
	} else {
		return false;
	}
	return true;
}

void op_write(struct sds_op *op)
{
	uint16_t status = fence_client(op);

	if (status && status != FENCE_PARK) {
		op_finish(op, status);
		return;
	}
	op->fenced = !status;
	if (ash_crc32c_check(op->req->data, op->h.offset, op->h.length, op->req->crc) >= 0) {
		op_finish(op, ASH_ST_BADSUM);
		return;
	}
	if ((head_bytes(op) || tail_bytes(op)) && !op->rmw &&
	    !op_buffer(op, &op->rmw, ASH_BLOCK_BYTES, op_write))
		return;
	if (!whole_blocks(op)) {
		if (op_buffer(op, &op->buf, (size_t)op->blocks * ASH_BLOCK_BYTES, op_write))
			op_write(op);
		return;
	}
	op->begin = write_begin;
	op_admit(op, false);
}

/* ------------------------------------------------------------ tick */

static void tick_change(struct sds_op *op, uint64_t now)
{
	uint64_t limit = dev_deadline_ns(op->s);

	if (now < op->change.step_ns + limit)
		return;
	for (unsigned i = 0; i < op->change.slots; i++) {
		struct sds_slot *slot = &op->change.slot[i];

		if (slot->state == SLOT_OUT && now < slot->preq.progress_ns + limit)
			continue;
		if (slot->required && (slot->state == SLOT_OUT || slot->state == SLOT_REFUSED))
			pg_note_overdue(op->pg);
		if (slot->state == SLOT_REFUSED && slot->required &&
		    slot->refused != ASH_ST_NOSPACE)
			mdm_want(op->pg, PB__PG_ACTION__PG_DROP, slot->device, slot->incarnation,
				 "refuses changes");
		if (slot->state != SLOT_OUT)
			continue;
		if (slot->required)
			pg_accuse(op->s, slot->peer->sds, slot->device,
				  "write acknowledgement timed out");
		else
			op->s->sync_events->missed(op->pg, slot->device,
						   "write acknowledgement timed out");
	}
}

uint64_t op_change_progress_ns(const struct sds_op *op)
{
	uint64_t since = op->local_busy ? sds_store_progress_ns(op->dev->store) : UINT64_MAX;

	for (const struct sds_slot *slot = op->change.slot;
	     slot < op->change.slot + op->change.slots; slot++)
		if (slot->state == SLOT_OUT)
			since = MIN(since, slot->preq.progress_ns);
	return since == UINT64_MAX ? 0 : since;
}

void op_tick(struct sds *s, uint64_t now)
{
	for (unsigned i = 0; s->ops_in_flight && i < s->clients_made; i++) {
		struct sds_op *op = s->client_ops[i];

		if (op->stage == OP_LEASE)
			op_tick_held(op, now);
		if (op->stage != OP_BEGUN)
			continue;
		/* A handover waits for as long as the changes in flight make progress. */
		if (op->pg && op->pg->phase == PG_HANDING_OVER && !op->range.shared)
			op->pg->hand_ns = MAX(op->pg->hand_ns, op_change_progress_ns(op));
		op_tick_read(op);
		if (op->change.delayed)
			op_check(op);
		if (op->stage == OP_BEGUN && op->change.running)
			trailing_tick(op);
		if (op->stage == OP_BEGUN && op->change.running)
			tick_change(op, now);
	}
	op_stall_tick(s, now);
	waiting_tick(s, now);
	s->lease_moved |= !ash_list_empty(&s->lease_wait);
}
