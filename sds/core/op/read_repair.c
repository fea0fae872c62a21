// SPDX-License-Identifier: MIT
/*
 * Reads of one layer's blocks, with repair. A block that cannot be read here comes from another
 * replica and is repaired in place. An unverified block is compared with another replica before it
 * is used. After an outage that replica may be a witness or stale (pg/witness.h).
 * base/verdict.h decides between the versions, and read_layers.c looks in other layers.
 */
#include <errno.h>
#include <string.h>

#include "common/base/bitmap.h"
#include "common/base/check.h"
#include "common/base/crc.h"
#include "sds/core/base/verdict.h"
#include "sds/core/op/read_int.h"
#include "sds/core/op/read_layers.h"
#include "sds/core/pg/current.h"
#include "sds/core/store/checksum.h"
#include "sds/core/store/evidence.h"

#define TO_FIX 0xffu

static bool is_bad(const struct sds_op *op, unsigned i)
{
	if (op->state[i] == ASH_BLK_BAD)
		return true;
	if (op->state[i] != ASH_BLK_DATA)
		return false;
	if (op->read.status == -EIO && op->read.first + i >= op->sop.bad_block)
		return true;
	return ash_crc32c(op->read.data + (size_t)i * ASH_BLOCK_BYTES, ASH_BLOCK_BYTES) !=
	       op->read.crc[i];
}

bool read_needs_comparison(const struct sds_op *op)
{
	return op->sop.unknown && (pg_can_compare(op->pg) || pg_has_successor(op->pg)) &&
	       ASH_RULE(CSUM_COMPARE);
}

static bool has_source(const struct sds_pg *pg)
{
	for (unsigned i = 0; i < pg->row.replicas; i++)
		if (witness_is_stale_source(pg, i))
			return true;
	return pg_can_compare(pg);
}

bool read_can_repair(const struct sds_op *op)
{
	return has_source(op->pg) || op->layered || sds_store_has_stubs(op->dev->store);
}

static bool has_same_data(const struct sds_op *op, const struct ash_msg *m, unsigned i)
{
	size_t at = (size_t)i * ASH_BLOCK_BYTES;

	return !memcmp(op->read.data + at, m->data + at, ASH_BLOCK_BYTES);
}

/* Whether block @i of @m, which has passed its CRC32C, has the @stored checksum. */
static bool has_checksum(const struct ash_msg *m, unsigned i, uint32_t stored)
{
	return stored &&
	       sds_checksum_matches(stored, m->crc[i], m->data + (size_t)i * ASH_BLOCK_BYTES,
				    ASH_BLOCK_BYTES);
}

static uint64_t dissent_of(const struct ash_msg *m)
{
	return COPY_HAS_CHECKSUM | sds_checksum_tagged(m->crc[0], m->data, ASH_BLOCK_BYTES);
}

static struct sds_block_run block_at(const struct sds_op *op, unsigned i)
{
	return (struct sds_block_run){op_layer(op), op->chunk, op->read.first + i, 1};
}

static enum block_condition own_condition(const struct sds_op *op, unsigned i)
{
	if (op->state[i] == ASH_BLK_BAD)
		return BLOCK_BAD;
	if (is_bad(op, i))
		return op->read.crc[i] ? BLOCK_CORRUPT : BLOCK_UNREADABLE;
	if (ash_bit_get(op->sop.unverified, i))
		return BLOCK_UNVERIFIED;
	return op->state[i] == ASH_BLK_INHERIT ? BLOCK_ABSENT : BLOCK_VERIFIED;
}

/* The flags of a reply cover all its blocks. An absent one is sent as zeros. */
static enum block_condition other_condition(const struct ash_msg *m, unsigned i)
{
	if ((m->h.flags & ASH_F_NO_EXTENT) && m->crc[i] == ash_crc32c_zero_block())
		return BLOCK_ABSENT;
	return m->h.flags & ASH_F_UNVERIFIED ? BLOCK_UNVERIFIED : BLOCK_VERIFIED;
}

static enum block_source source_asked(const struct sds_op *op)
{
	if (op->read.stale)
		return SOURCE_STALE;
	return op->read.witness ? SOURCE_WITNESS : SOURCE_IN_SYNC;
}

unsigned read_witness_fact(const struct sds_op *op, const struct block_case *c, unsigned i,
			   bool is_dirty)
{
	struct other_replica other = {.witness = op->read.witness, .is_dirty = is_dirty};

	return current_fact(op->pg, c, other, block_at(op, i));
}

static unsigned witness_facts(const struct sds_op *op, const struct ash_msg *m, unsigned i)
{
	uint32_t old = sds_store_checksum_before_crash(op->dev->store, op_layer(op), op->chunk,
						       op->read.first + i, UINT64_MAX);

	return (op->read.dissent == dissent_of(m) ? FACT_SECONDED : 0) |
	       (has_checksum(m, i, old) ? FACT_OLD_CHECKSUM : 0);
}

static unsigned stale_facts(const struct sds_op *op, const struct ash_msg *m)
{
	if (!op->read.stale_crc)
		return op->read.stale_fact;
	return has_checksum(m, 0, op->read.stale_crc) ? FACT_OLD_CHECKSUM : 0;
}

static struct block_verdict judge_reply(const struct sds_op *op, const struct ash_msg *m,
					unsigned i)
{
	struct block_case c = {FOR_READ_REPAIR, own_condition(op, i), other_condition(m, i),
			       source_asked(op), 0};

	/* A target that rejects a transfer frees the whole chunk. */
	if (c.other == BLOCK_ABSENT &&
	    witness_noted(op->pg, WITNESS_BLOCK_REPLACED,
			  run_at_witness(op->read.witness, block_at(op, i))))
		c.other = BLOCK_UNREADABLE;
	if ((c.own == BLOCK_UNVERIFIED || op->read.status != -EIO) && has_same_data(op, m, i))
		c.facts |= FACT_EQUAL;
	if (c.own == BLOCK_CORRUPT && has_checksum(m, i, op->read.crc[i]))
		c.facts |= FACT_CHECKSUM;
	if (c.source == SOURCE_WITNESS)
		c.facts |= read_witness_fact(op, &c, i, m->h.flags & COPY_F_DIRTY) |
			   witness_facts(op, m, i);
	else if (c.source == SOURCE_STALE && !op->read.status)
		c.facts |= stale_facts(op, m);
	return block_decide(c);
}

/* The other replica cannot read the single block either. @evidence: see COPY_MARKED_BAD. */
static struct block_verdict judge_failure(const struct sds_op *op, uint64_t evidence)
{
	struct block_case c = {FOR_READ_REPAIR, own_condition(op, 0), BLOCK_UNREADABLE,
			       source_asked(op), 0};

	if (evidence && ASH_RULE(BAD_EVIDENCE))
		c.other = (evidence & ~(uint64_t)UINT32_MAX) == COPY_HAS_CHECKSUM ? BLOCK_CORRUPT
										  : BLOCK_BAD;
	if (c.other == BLOCK_CORRUPT && sds_checksum_matches((uint32_t)evidence, op->read.crc[0],
							     op->read.data, ASH_BLOCK_BYTES))
		c.facts = FACT_CHECKSUM;
	return block_decide(c);
}

/*
 * A medium error fails the rest of a read, whose blocks may be sound. They are read singly before
 * a version replaces them that may be older or damaged.
 */
static bool needs_single_reads(const struct sds_op *op, const struct ash_msg *m)
{
	return op->read.status == -EIO && op->read.blocks > 1 &&
	       (source_asked(op) != SOURCE_IN_SYNC || (m->h.flags & ASH_F_UNVERIFIED));
}

/* VERDICT_TAKE if the reply settles all blocks; else the verdict on the first that it does not. */
static enum block_action judge_range(const struct sds_op *op, const struct ash_msg *m)
{
	if (needs_single_reads(op, m))
		return VERDICT_NEXT;
	for (unsigned i = 0; i < op->read.blocks; i++) {
		enum block_action action = judge_reply(op, m, i).action;

		if (action != VERDICT_KEEP && action != VERDICT_CONFIRM && action != VERDICT_TAKE)
			return action;
	}
	return VERDICT_TAKE;
}

/* The best reply that this stale replica can give for block @i. */
static struct block_case best_stale_case(const struct sds_op *op, unsigned replica, unsigned i)
{
	struct block_case c = {FOR_READ_REPAIR, own_condition(op, i), BLOCK_VERIFIED, SOURCE_STALE,
			       0};

	if (op->read.status)
		c.facts = FACT_CHECKSUM;
	else if (witness_checksum_for_stale(op->pg, replica, block_at(op, i)))
		c.facts = FACT_OLD_CHECKSUM;
	else
		c.facts = current_fact(op->pg, &c, (struct other_replica){.index = replica},
				       block_at(op, i));
	return c;
}

static bool stale_can_win(const struct sds_op *op, unsigned replica)
{
	for (unsigned i = 0; op->read.status != -ENODATA && i < op->read.blocks; i++)
		if (block_decide(best_stale_case(op, replica, i)).action == VERDICT_TAKE)
			return true;
	return false;
}

bool read_has_unasked_stale(const struct sds_op *op, unsigned refusals)
{
	const struct ash_row *row = &op->pg->row;

	for (const struct ash_replica *r = row->replica; r < row->replica + row->replicas; r++) {
		const struct ash_map_device *d = ash_map_device(op->s->map, r->device);
		bool open = r->state != ASH_REPLICA_IN_SYNC && r->left_gen && d &&
			    d->state == PB__DEVICE_STATE__DEVICE_UP &&
			    d->sds != row->replica[op->pg->me].sds;

		for (unsigned k = 0; k < refusals; k++)
			open &= r->sds != op->read.refused[k];
		if (open)
			return true;
	}
	return false;
}

static bool awaits_replica(const struct sds_op *op)
{
	for (unsigned i = 0; i < op->pg->row.replicas; i++)
		if (witness_stale_is_awaited(op->pg, i) && stale_can_win(op, i))
			return true;
	return witness_is_awaited(op->pg);
}

/* The reader gets the result, and a snapshot must read the same after a power cut. */
void read_store_repair(struct sds_op *op, unsigned kind, uint16_t at, uint16_t blocks,
		       void (*stored)(struct sds_op *op, int status))
{
	bool has_data = kind == SDS_STORE_WRITE;

	op_store_prepare(op, kind, (uint16_t)(op->read.first + at), blocks,
			 has_data ? op->read.data + (size_t)at * ASH_BLOCK_BYTES : NULL,
			 has_data ? op->read.crc + at : NULL);
	op->sop.fua = true;
	op_store_submit(op, stored);
}

static void fix_next(struct sds_op *op);

static void fixed(struct sds_op *op, int status)
{
	/* What cannot be written again was read all the same. The MDM sees to it that the copy is
	 * made whole elsewhere on the disk (ctl_worn.c). */
	if (status == -EIO && op_leads(op))
		op->pg->worn = op->dev->damage.worn = true;
	for (unsigned i = 0; status && i < op->sop.blocks; i++)
		ash_bit_set(op->read.unrepaired, op->sop.first_block + i);
	if (status)
		sds_trace(op->s, ASH_LOG_WARN, "event=repair_failed node=%llu chunk=%llu error=%d",
			  (unsigned long long)op_layer(op), (unsigned long long)op->chunk, status);
	fix_next(op);
}

static void fix_next(struct sds_op *op)
{
	uint16_t i = op->read.fix_at, end;

	while (i < op->read.blocks && op->state[i] != TO_FIX)
		i++;
	if (i == op->read.blocks || !op_leads(op)) {
		op->read.done(op, op_leads(op) ? 0 : -ESTALE);
		return;
	}
	for (end = i; end < op->read.blocks && op->state[end] == TO_FIX; end++)
		op->state[end] = ASH_BLK_DATA;
	op->read.fix_at = end;
	read_store_repair(op, SDS_STORE_WRITE, i, (uint16_t)(end - i), fixed);
}

void read_rewrite_block(struct sds_op *op)
{
	op->state[0] = TO_FIX;
	op->read.fix_at = 0;
	fix_next(op);
}

static void cache_read(struct sds_op *op, int status)
{
	op->uncached = true;
	if (status || op->sop.unknown || op->state[0] != ASH_BLK_DATA) {
		op->read.done(op, status == -ENODEV ? status : op->read.status);
		return;
	}
	sds_trace(op->s, ASH_LOG_WARN,
		  "event=block_restored_from_cache node=%llu chunk=%llu block=%u",
		  (unsigned long long)op_layer(op), (unsigned long long)op->chunk, op->read.first);
	read_rewrite_block(op);
}

/*
 * No other replica supplies the blocks. Only a single one is taken from the cache: a repair that
 * the disk refuses drops the line, and the caller must then pass the block on.
 */
void read_give_up(struct sds_op *op, bool is_lost)
{
	if (is_lost && op->read.status)
		sds_store_note_lost(op->dev->store, op_layer(op), op->chunk, op->read.first);
	if (!op->read.status && ASH_RULE(WITNESS_SERVED))
		for (unsigned i = 0; i < op->read.blocks; i++)
			if (ash_bit_get(op->sop.unverified, i))
				witness_note(op->pg, WITNESS_BLOCK_SERVED, block_at(op, i));
	if (!op->uncached || op->blocks > 1 || !op->read.status || !op_leads(op)) {
		op->read.done(op, op->read.status);
		return;
	}
	op->uncached = false;
	op_store(op, SDS_STORE_READ, op->read.first, 1, op->read.data, op->read.crc, cache_read);
}

static void ask_copy(struct sds_op *op);

void read_prepare_copy(struct sds_preq *preq)
{
	struct sds_op *op = preq->owner;

	preq->msg.h.mark = op->read.witness_incarnation;
	preq->msg.h.op = ASH_OP_READ_COPY;
	preq->msg.h.gen = op->pg->row.gen;
	preq->msg.h.node = op_layer(op);
	preq->msg.h.offset = op->chunk * ASH_CHUNK_BYTES + op->read.first * ASH_BLOCK_BYTES;
	preq->msg.h.length = op->read.blocks * ASH_BLOCK_BYTES;
}

static void take_copy(struct sds_op *op, const struct ash_msg *m)
{
	unsigned n = 0;

	ASH_ASSERT_SLOW(!op->read.stale || !op->read.status ||
			(op->read.blocks == 1 && has_checksum(m, 0, op->read.crc[0])));
	for (unsigned i = 0; i < op->read.blocks; i++) {
		size_t at = (size_t)i * ASH_BLOCK_BYTES;
		struct block_verdict verdict = judge_reply(op, m, i);

		if (verdict.action == VERDICT_CONFIRM)
			sds_store_confirm(op->dev->store, op_layer(op), op->chunk,
					  op->read.first + i, 1);
		if (verdict.action != VERDICT_TAKE)
			continue;
		if (verdict.report)
			differing_note(op->dev, op_layer(op), op->chunk, op->read.first + i, 1);
		memcpy(op->read.data + at, m->data + at, ASH_BLOCK_BYTES);
		op->read.crc[i] = m->crc[i];
		op->state[i] = TO_FIX;
		n++;
	}
	if (n)
		sds_trace(
			op->s, ASH_LOG_WARN,
			"event=blocks_repaired node=%llu chunk=%llu first=%u blocks=%u bad=%u error=%d",
			(unsigned long long)op_layer(op), (unsigned long long)op->chunk,
			op->read.first, op->read.blocks, n, op->read.status);
	op->read.fix_at = 0;
	fix_next(op);
}

/*
 * Both copies have damaged blocks in the range, but perhaps not the same ones. Those behind one
 * that nobody has any more are mended too: the other copy may be about to go.
 */
static void piece_read(struct sds_op *op, int status)
{
	struct sds_pieces *p = &op->read.pieces;

	if (!p->status)
		p->status = status;
	if (status != -ESTALE && status != -ENODEV && ++p->at < p->blocks) {
		op_read_blocks(op, (uint16_t)(p->first + p->at), 1,
			       p->data + (size_t)p->at * ASH_BLOCK_BYTES, p->crc + p->at,
			       piece_read);
		return;
	}
	p->done(op, p->status);
}

static void one_by_one(struct sds_op *op)
{
	op->read.pieces = (struct sds_pieces){.first = op->read.first,
					      .blocks = op->read.blocks,
					      .data = op->read.data,
					      .crc = op->read.crc,
					      .done = op->read.done};
	op_read_blocks(op, op->read.first, 1, op->read.data, op->read.crc, piece_read);
}

static bool has_damaged_data(const struct sds_op *op)
{
	for (unsigned i = 0; op->read.status && i < op->read.blocks; i++)
		if (own_condition(op, i) & (BLOCK_CORRUPT | BLOCK_UNREADABLE))
			return true;
	return false;
}

/* No replica has settled the blocks from the same layer. */
static void last_resort(struct sds_op *op, bool is_lost)
{
	if (op->read.skipped) {
		op->read.done(op, -ESTALE);
		return;
	}
	ASH_ASSERT_SLOW(!op_leads(op) || op->sop.unknown || own_condition(op, 0) != BLOCK_CORRUPT ||
			!read_has_unasked_stale(op, op->read.refusals));
	if (!op_leads(op) || !has_damaged_data(op) || !layers_may_help(op))
		read_give_up(op, is_lost);
	else if (op->read.blocks > 1)
		one_by_one(op);
	else
		layers_search(op, own_condition(op, 0));
}

/* Higher ranks are asked first: a mere witness may lack a version that a client has read. */
enum rank { RANK_STALE, RANK_WITNESS, RANK_PROMOTABLE, RANK_IN_SYNC };

static enum rank rank_of(struct sds_pg *pg, unsigned i)
{
	if (pg->row.replica[i].state == ASH_REPLICA_IN_SYNC)
		return RANK_IN_SYNC;
	if (witness_is_promotable(pg, pg->row.replica[i].device))
		return RANK_PROMOTABLE;
	return witness_to_ask(pg, i) ? RANK_WITNESS : RANK_STALE;
}

/* A failed range is split first. A provisional checksum proves nothing about stale data. */
static bool stale_is_asked(const struct sds_op *op, unsigned replica)
{
	if (op->read.status && (op->read.blocks > 1 || op->sop.unknown))
		return op->read.blocks > 1;
	return stale_can_win(op, replica);
}

/* One in sync that has not said that it cannot read the blocks either; -1 = none. While a copy
 * moves there are three. */
static int copy_to_ask(const struct sds_op *op)
{
	const struct ash_row *row = &op->pg->row;
	enum rank best = RANK_STALE;
	int current = -1, stale = -1;

	for (unsigned i = 0; i < row->replicas; i++) {
		bool may = i != op->pg->me;

		for (unsigned k = 0; k < op->read.refusals; k++)
			may &= row->replica[i].sds != op->read.refused[k];
		if (may && rank_of(op->pg, i) > best) {
			best = rank_of(op->pg, i);
			current = (int)i;
		}
		if (may && current < 0 && witness_is_stale_source(op->pg, i) &&
		    stale_is_asked(op, i))
			stale = (int)i;
	}
	return current >= 0 ? current : stale;
}

/* 0 for a replica that is in sync. */
static uint64_t witness_device_at(const struct sds_pg *pg, int i)
{
	return pg->row.replica[i].state == ASH_REPLICA_IN_SYNC ? 0 : pg->row.replica[i].device;
}

static void pass_over_copy(struct sds_op *op, const struct sds_peer *peer)
{
	if (op->read.refusals < OTHERS_MAX)
		op->read.refused[op->read.refusals++] = peer->sds;
	op->read.asked_ns = sds_now(op->s);
}

bool read_copy_is_overdue(const struct sds_op *op)
{
	return sds_now(op->s) >=
	       preq_idle_since(&op->copy, op->read.asked_ns) + dev_deadline_ns(op->s);
}

/* The replica keeps refusing or corrupting its reply, while we hold the range lock. */
static void skip_copy(struct sds_op *op, uint16_t status)
{
	sds_trace(op->s, ASH_LOG_WARN,
		  "event=repair_source_skipped peer=%llu node=%llu chunk=%llu why=\"%s\"",
		  (unsigned long long)op->copy.on->peer->sds, (unsigned long long)op_layer(op),
		  (unsigned long long)op->chunk, ash_status_text(status ? status : ASH_ST_BADSUM));
	op->read.skipped |= !op->read.stale;
	witness_note_silence(op->pg, op->read.witness, op->read.asked_ns);
	pass_over_copy(op, op->copy.on->peer);
}

bool read_reply_is_intact(const struct sds_op *op, const struct ash_msg *m)
{
	return m->h.status == ASH_ST_OK && m->data_bytes == op->read.blocks * ASH_BLOCK_BYTES &&
	       m->crcs == op->read.blocks &&
	       ash_crc32c_check(m->data, 0, m->data_bytes, m->crc) < 0;
}

static void copy_answered(struct sds_preq *preq, struct ash_msg *m)
{
	struct sds_op *op = preq->owner;
	bool disputed = op->read.witness && m->h.status == ASH_ST_RETRY;
	enum block_action action = VERDICT_NEXT;
	struct ash_wire_row row;

	/* Nothing of it was on the own device meanwhile, which may have been let go. */
	if (!op_leads(op)) {
		op->read.done(op, -ESTALE);
		return;
	}
	if (read_reply_is_intact(op, m)) {
		witness_note_answer(op->pg, op->read.witness);
		action = judge_range(op, m);
		disputed = action != VERDICT_TAKE;
		if (!disputed) {
			take_copy(op, m);
			return;
		}
		if (op->read.witness && !(m->h.flags & ASH_F_NO_EXTENT))
			op->read.dissent = dissent_of(m);
	}
	/* The volume was deleted, which we have not heard of. Nothing of it will ever be sent, and
	 * its space here is not freed before this ends. */
	if (m->h.status == ASH_ST_NOT_MAPPED) {
		op->read.done(op, -ESTALE);
		return;
	}
	if (m->h.status == ASH_ST_MEDIUM || disputed) {
		if (op->read.blocks > 1) {
			one_by_one(op);
			return;
		}
		if (m->h.status == ASH_ST_MEDIUM)
			action = judge_failure(op, m->h.mark).action;
		if (action == VERDICT_DOUBT)
			op->read.status = -EBADMSG;
		if (op->read.witness && m->h.status != ASH_ST_RETRY)
			layers_note_replica(op, m->h.flags & ASH_F_NO_EXTENT);
		if (action == VERDICT_SEARCH) {
			layers_search(op, BLOCK_UNVERIFIED);
			return;
		}
		pass_over_copy(op, op->copy.on->peer);
		if (copy_to_ask(op) >= 0) {
			ask_copy(op);
			return;
		}
		last_resort(op, true);
		return;
	}
	if (m->h.status == ASH_ST_STALE && m->data_bytes >= sizeof(row)) {
		memcpy(&row, m->data, sizeof(row));
		mdm_take_row(op->s, &row);
	}
	if (read_copy_is_overdue(op))
		skip_copy(op, m->h.status);
	ask_copy(op);
}

/* Its deadline runs once for all blocks. Each would otherwise hold the range lock that long. */
static bool stale_is_unreachable(const struct sds_op *op, const struct sds_peer *peer)
{
	return op->read.stale && op->read.refusals < OTHERS_MAX &&
	       peer_is_unreachable(peer, sds_now(op->s));
}

static void ask_copy(struct sds_op *op)
{
	struct sds_pg *pg = op->pg;
	int i = op_leads(op) ? copy_to_ask(op) : -1;
	struct sds_peer *peer = i >= 0 ? peer_of_replica(op->s, &pg->row.replica[i]) : NULL;

	if (!op_leads(op)) {
		op->read.done(op, -ESTALE);
		return;
	}
	if (!peer) {
		last_resort(op, false);
		return;
	}
	op->read.stale = rank_of(pg, (unsigned)i) == RANK_STALE;
	if (op->read.stale)
		peer_watch(peer);
	if (stale_is_unreachable(op, peer)) {
		pass_over_copy(op, peer);
		ask_copy(op);
		return;
	}
	if (op->read.stale && op->read.blocks > 1) {
		one_by_one(op);
		return;
	}
	op->read.stale_crc = witness_checksum_for_stale(pg, (unsigned)i, block_at(op, 0));
	op->read.stale_fact = op->read.stale ? best_stale_case(op, (unsigned)i, 0).facts : 0;
	op->read.witness = witness_device_at(pg, i);
	op->read.witness_incarnation =
		op->read.witness ? ash_map_device(op->s->map, op->read.witness)->incarnation : 0;
	op->copy.prepare = read_prepare_copy;
	op->copy.answered = copy_answered;
	preq_send_later(&peer->data, &op->copy,
			op->copy.seq && op->copy.sent_ns > op->begun_ns ? RETRY_MS * MS : 0);
}

void read_cancel_copy(struct sds_op *op)
{
	preq_cancel(&op->copy);
	if (op->copy.in_transport)
		link_close(op->copy.on); /* gives it back */
}

/* The peer that was asked may have left meanwhile. */
static void copy_tick(struct sds_op *op)
{
	int i;

	/* Nobody reports a witness, so no new row ends the wait for one. */
	if ((op->read.witness && read_copy_is_overdue(op)) ||
	    stale_is_unreachable(op, op->copy.on->peer))
		skip_copy(op, ASH_ST_RETRY);
	i = copy_to_ask(op);
	if (op_leads(op) && i >= 0 && op->read.witness == witness_device_at(op->pg, i) &&
	    peer_holds(op->copy.on->peer, &op->pg->row.replica[i]))
		return;
	read_cancel_copy(op);
	ask_copy(op);
}

static void blocks_read(struct sds_op *op, int status)
{
	if ((!status && !read_needs_comparison(op)) || status == -ENODEV) {
		op->read.done(op, status);
		return;
	}
	op->read.status = status;
	op->read.asked_ns = sds_now(op->s);
	op->read.skipped = awaits_replica(op);
	if (!has_source(op->pg))
		last_resort(op, false);
	else
		ask_copy(op);
}

void op_read_blocks(struct sds_op *op, uint16_t first, uint16_t blocks, uint8_t *data,
		    uint32_t *crc, void (*done)(struct sds_op *op, int status))
{
	op->read.first = first;
	op->read.blocks = blocks;
	op->read.data = data;
	op->read.crc = crc;
	op->read.done = done;
	op->read.refusals = op->read.search.devices = 0;
	op->read.dissent = 0;
	op->read.skipped = false;
	op_store(op, SDS_STORE_READ, first, blocks, data, crc, blocks_read);
}

void op_tick_read(struct sds_op *op)
{
	if (op->copy.state != PREQ_IDLE && !layers_tick(op))
		copy_tick(op);
}
