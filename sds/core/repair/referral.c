// SPDX-License-Identifier: MIT
/*
 * Bad blocks that a client's read has found on a secondary. Only the primary may rewrite them, so
 * the secondary asks it to scrub each block's piece. The replica stays in sync meanwhile: it may
 * hold the only good copy of another block.
 *
 * The store remembers a bad block until it is rewritten. The secondary goes through those blocks
 * in rounds, one request per tick, until none is left, so a lost request or a new primary needs no
 * special handling.
 */
#include <errno.h>
#include <sys/param.h>

#include "sds/core/repair/repair.h"

#define PAUSE_MIN_MS 1000u
#define PAUSE_REFUSED_MAX_MS 30000u
#define PAUSE_MAX_MS 3600000u /* reading a dead sector can stall a disk for seconds */

void referral_fill(struct ash_hdr *h, const struct sds_block_id *block)
{
	h->op = ASH_OP_SCRUB;
	h->node = block->node;
	h->offset = block->chunk * ASH_CHUNK_BYTES + (uint64_t)block->block * ASH_BLOCK_BYTES;
	h->length = ASH_BLOCK_BYTES;
}

static void prepare(struct sds_preq *preq)
{
	const struct sds_referral *r = preq->owner;

	referral_fill(&preq->msg.h, &r->block);
}

/* @result: as of scrub_now(). */
static void take_result(const struct sds_referral *r, struct sds_dev *dev, int result)
{
	if (result == -EBUSY)
		dev->damage.referral.cursor = r->cursor;
	else if (result)
		dev->damage.referral.refused = true;
}

static void answered(struct sds_preq *preq, struct ash_msg *m)
{
	const struct sds_referral *r = preq->owner;
	struct sds_dev *dev = dev_by_id(preq->s, r->device);

	if (dev && (!m || m->h.status != ASH_ST_OK))
		take_result(r, dev, m && (m->h.flags & ASH_F_THROTTLE) ? -EBUSY : -EAGAIN);
}

/* Blocks that stay bad although the primary has scrubbed them are referred less and less often. */
static void end_round(struct sds_referral_round *round, uint64_t now)
{
	uint32_t most_ms = round->refused ? PAUSE_REFUSED_MAX_MS : PAUSE_MAX_MS;

	*round = (struct sds_referral_round){
		.active = round->found,
		.pause_ms = MIN(MAX(2 * round->pause_ms, PAUSE_MIN_MS), most_ms),
		.ended_ns = now};
}

struct sds_link *referral_link(struct sds_pg *pg)
{
	const struct ash_replica *primary;
	struct sds_peer *peer;

	if (pg->row.primary == ASH_NO_PRIMARY)
		return NULL;
	primary = &pg->row.replica[pg->row.primary];
	peer = peer_find(pg->s, primary->sds, primary->reactor);
	return peer && peer->ctl.state == LINK_UP ? &peer->ctl : NULL;
}

static void refer(struct sds_referral *r, struct sds_pg *pg)
{
	struct sds_link *link = pg->role == ROLE_SECONDARY ? referral_link(pg) : NULL;

	r->device = pg->dev->id;
	if (link)
		preq_send(link, &r->query.preq);
	else /* this SDS may have become the primary */
		take_result(r, pg->dev, scrub_now(pg->s, &r->block));
}

/* Return: whether there was a block to refer. */
static bool refer_next(struct sds_referral *r, struct sds_dev *dev, uint64_t now)
{
	struct sds_referral_round *round = &dev->damage.referral;

	if (!round->cursor && now < round->ended_ns + MAX(round->pause_ms, PAUSE_MIN_MS) * MS)
		return false;
	r->cursor = round->cursor;
	while (sds_store_next_ill(dev->store, &round->cursor, &r->block)) {
		struct sds_pg *pg = pg_of(dev->s, r->block.node, r->block.chunk);

		if (pg && pg->dev == dev) {
			round->found = true;
			refer(r, pg);
			return true;
		}
	}
	end_round(round, now);
	return false;
}

void referral_tick(struct sds *s, uint64_t now)
{
	struct sds_referral *r = &s->repair->referral;

	if (!runner_query_expire(&r->query, now) || s->stopping)
		return;
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->damage.referral.active && dev->state == DEV_OPEN &&
		    refer_next(r, dev, now))
			return;
	}
}

void referral_init(struct sds *s)
{
	struct sds_referral *r = &s->repair->referral;

	runner_query_init(s, &r->query, STEP_REFERRAL, r, prepare, answered);
}

static void look_up(struct sds_session *ses, const struct ash_msg *msg,
		    const struct sds_block_id *block)
{
	const struct sds_pg *pg = pg_of(ses->s, block->node, block->chunk);
	struct sds_chunk_info info;

	if (!pg_is_calm(pg))
		session_answer(ses, &msg->h, ASH_ST_RETRY, 0, 0, NULL, 0);
	else if (sds_store_lookup(pg->dev->store, block->node, block->chunk, &info))
		session_answer(ses, &msg->h, ASH_ST_OK, ASH_F_MORE, 0, NULL, 0);
	else
		session_answer(ses, &msg->h, ASH_ST_OK, ASH_F_NO_EXTENT, 0, NULL, 0);
}

void referral_message(struct sds_session *ses, const struct ash_msg *msg)
{
	const struct sds_block_id block = {
		.node = msg->h.node,
		.chunk = msg->h.offset / ASH_CHUNK_BYTES,
		.block = (uint16_t)(msg->h.offset % ASH_CHUNK_BYTES / ASH_BLOCK_BYTES)};
	int result;

	if (msg->h.mark == REFERRAL_LOOK_UP) {
		look_up(ses, msg, &block);
		return;
	}
	if (sds_is_twin(block.node) && block.block) {
		session_answer(ses, &msg->h, ASH_ST_INVALID, 0, 0, NULL, 0);
		return;
	}
	result = scrub_now(ses->s, &block);
	session_answer(ses, &msg->h, result ? ASH_ST_RETRY : ASH_ST_OK,
		       result == -EBUSY ? ASH_F_THROTTLE : 0, 0, NULL, 0);
}
