// SPDX-License-Identifier: MIT
/*
 * Merges, seals, folds and unsealing copy a block to another layer or stub, and then free its
 * source. Replicas that stopped at different steps have the same data in different places. So if no
 * replica can repair a block from the same layer, the search here goes through the other nodes of
 * its merge run, newest first: on the own device, then on each replica that is not in sync.
 *
 * If a witness lacks the block, the search also follows its chain to what the block reads as there.
 * Simply dropping the block could expose older data: the primary may have freed what it hid.
 */
#include "sds/core/op/read_layers.h"

#include <errno.h>
#include <string.h>

#include "common/base/bitmap.h"
#include "common/base/crc.h"
#include "sds/core/op/read_int.h"
#include "sds/core/store/checksum.h"
#include "sds/core/store/evidence.h"

static void search_source(struct sds_op *op);
static void advance(struct sds_op *op);

/* ------------------------------------------------------------ the chain */

static const struct ash_map_layer *layer_of(const struct sds_op *op, uint64_t node)
{
	return node ? ash_map_layer(op->s->map, sds_twin_layer(node)) : NULL;
}

/* In the order of a read: a layer's overlay, its stub, its parent. 0 follows the root. */
static uint64_t node_below(const struct sds_op *op, uint64_t node)
{
	const struct ash_map_layer *layer = layer_of(op, node);

	if (!sds_is_twin(node))
		return sds_twin(node);
	return layer ? layer->parent_id : 0;
}

static uint64_t oldest_of_run(const struct sds_op *op)
{
	const struct ash_map_layer *layer = layer_of(op, op_layer(op));

	if (!layer)
		return 0;
	return layer->merge_into ? layer->merge_into : layer->id;
}

static uint64_t newest_of_run(const struct sds_op *op)
{
	uint64_t newest = op_layer(op);

	for (const struct ash_map_layer *l = layer_of(op, newest); l;
	     l = ash_map_next_layer(op->s->map, l->id))
		if (l->merge_into && l->parent_id == newest)
			newest = l->id;
	return newest;
}

static bool is_in_run(const struct sds_op *op, uint64_t node)
{
	return node && sds_twin_layer(node) >= op->read.search.oldest;
}

static bool primary_has(const struct sds_op *op, uint64_t node)
{
	struct chain_span span = chain_span_of(op, op->read.first, op->read.blocks);

	return chain_node_has(&span, node);
}

static bool is_prunable(const struct ash_map_layer *layer)
{
	return layer && layer->fork && !layer->merge_into;
}

/* Whether a drop of the block would lead the primary's reads to the node being searched. */
static bool drop_reaches_node(const struct sds_op *op)
{
	uint64_t node = node_below(op, op_layer(op));

	while (node && node != op->read.search.node && !primary_has(op, node))
		node = node_below(op, node);
	return node == op->read.search.node;
}

/* The layers below a run are frozen and flushed. Only pruning changes what they read as. */
static bool rest_is_common(const struct sds_op *op)
{
	if (is_in_run(op, op->read.search.node))
		return false;
	for (const struct ash_map_layer *l = layer_of(op, op->read.search.node); l; l = l->parent)
		if (is_prunable(l))
			return false;
	return true;
}

/* ------------------------------------------------------------ the facts */

static struct sds_block_run block_in(const struct sds_op *op, uint64_t node)
{
	return (struct sds_block_run){node, op->chunk, op->read.first, 1};
}

static bool resync_noted(const struct sds_op *op, enum sds_block_history what, uint64_t node)
{
	return witness_noted(op->pg, what, run_at_witness(op->read.witness, block_in(op, node)));
}

/* Whether the witness may no longer have what it had in @node at the outage. */
static bool is_altered(const struct sds_op *op, uint64_t node)
{
	return witness_noted(op->pg, WITNESS_BLOCK_CHANGED, block_in(op, node)) ||
	       resync_noted(op, WITNESS_BLOCK_REPLACED, node);
}

static bool may_be_pruned(const struct sds_op *op)
{
	uint64_t node = op->read.search.node;

	return is_prunable(layer_of(op, op_layer(op))) ||
	       (is_prunable(layer_of(op, node)) && resync_noted(op, WITNESS_BLOCK_REPLACED, node) &&
		!primary_has(op, sds_twin_layer(node)) && !primary_has(op, sds_twin(node)));
}

static bool is_erased(const struct sds_op *op)
{
	for (uint64_t node = sds_twin(op_layer(op)); is_in_run(op, node);
	     node = node_below(op, node))
		if (!op->read.search.exposed && resync_noted(op, WITNESS_BLOCK_REPLACED, node))
			return true;
	return may_be_pruned(op);
}

static struct block_case case_of(const struct sds_op *op, enum block_condition other)
{
	const struct sds_layer_search *search = &op->read.search;
	struct block_case c = {FOR_OTHER_LAYERS, search->condition, other, SOURCE_OWN, 0};

	if (search->at)
		c.source = op->read.stale ? SOURCE_STALE : SOURCE_WITNESS;
	if ((other & (BLOCK_VERIFIED | BLOCK_UNVERIFIED)) && search->checksum &&
	    sds_checksum_matches(search->checksum, op->read.crc[0], op->read.data, ASH_BLOCK_BYTES))
		c.facts = c.own == BLOCK_UNVERIFIED ? FACT_OLD_CHECKSUM : FACT_CHECKSUM;
	if (c.source == SOURCE_WITNESS)
		c.facts |= read_witness_fact(op, &c, 0, false) |
			   (search->exposed ? FACT_EXPOSED : 0) | (is_erased(op) ? FACT_ERASED : 0);
	return c;
}

/* ------------------------------------------------------------ the verdict */

/* The caller reads again, and so resolves the layers again. */
static void retry(struct sds_op *op, int status)
{
	op->read.done(op, status == -ENODEV ? status : -ESTALE);
}

/* Return: the verdict has ended the search. */
static bool decide(struct sds_op *op, enum block_condition other, unsigned facts)
{
	struct block_case c = case_of(op, other);
	struct block_verdict verdict;

	c.facts |= facts;
	verdict = block_decide(c);
	if (verdict.action == VERDICT_NEXT)
		return false;
	if (verdict.report)
		differing_note(op->dev, op_layer(op), op->chunk, op->read.first, 1);
	if (verdict.action != VERDICT_TAKE) {
		read_store_repair(
			op, verdict.action == VERDICT_DROP ? SDS_STORE_DISCARD : SDS_STORE_BAD, 0,
			1, retry);
		return true;
	}
	sds_trace(op->s, ASH_LOG_WARN,
		  "event=block_restored_from_layer node=%llu chunk=%llu block=%u from=%llu",
		  (unsigned long long)op_layer(op), (unsigned long long)op->chunk, op->read.first,
		  (unsigned long long)sds_twin_layer(op->read.search.node));
	read_rewrite_block(op);
	return true;
}

/* The node has the block. If it is readable, it is in the read's buffer. */
static void found(struct sds_op *op, enum block_condition other)
{
	if (decide(op, other, 0))
		return;
	op->read.search.exposed = false;
	advance(op);
}

/* Return: false if the read has ended. */
static bool goes_on(struct sds_op *op)
{
	const struct sds_layer_search *search = &op->read.search;

	if (op_leads(op) && oldest_of_run(op) == search->oldest &&
	    (!search->oldest || layer_of(op, search->node)))
		return true;
	retry(op, 0);
	return false;
}

/* ------------------------------------------------------------ reading one node */

static void shards_read(struct shard_request *request, int status)
{
	struct sds_op *op = request->owner;

	if (status && status != -ENODATA)
		retry(op, 0); /* the holders may return */
	else if (goes_on(op))
		found(op, status ? BLOCK_UNREADABLE : BLOCK_VERIFIED);
}

static void read_shards(struct sds_op *op, const struct sds_stub *stub)
{
	uint64_t blocks[ASH_BITMAP_WORDS(ASH_CHUNK_BLOCKS)] = {0};

	ash_bit_set(blocks, op->read.first);
	op->sealed.request = (struct shard_request){.layer = sds_twin_layer(op->read.search.node),
						    .chunk = op->chunk,
						    .work = ASH_SHARD_URGENT,
						    .done = shards_read,
						    .owner = op};
	shard_read(op->s, &op->sealed.request, stub, blocks, op->read.first, op->read.data,
		   op->read.crc);
}

static void swap_layers(struct sds_op *op)
{
	uint64_t layer = op->layer;

	op->layer = op->read.search.node;
	op->read.search.node = layer;
}

static void own_read(struct sds_op *op, int status)
{
	enum block_condition readable = op->sop.unknown ? BLOCK_UNVERIFIED : BLOCK_VERIFIED;

	swap_layers(op);
	if (status == -ENODEV)
		retry(op, status);
	else if (goes_on(op))
		found(op, status ? BLOCK_UNREADABLE : readable);
}

static void read_own(struct sds_op *op)
{
	uint64_t node = op->read.search.node;
	struct sds_stub stub;

	if (sds_is_twin(node) && sds_store_stub(op->dev->store, node, op->chunk, &stub)) {
		read_shards(op, &stub);
		return;
	}
	swap_layers(op);
	op_store(op, SDS_STORE_READ, op->read.first, 1, op->read.data, op->read.crc, own_read);
}

static bool exposes_same_stub(const struct sds_op *op, const struct sds_stub *stub)
{
	const struct sds_layer_search *search = &op->read.search;
	struct sds_stub own;

	return search->exposed && drop_reaches_node(op) && primary_has(op, search->node) &&
	       sds_store_stub(op->dev->store, search->node, op->chunk, &own) &&
	       own.seal == stub->seal;
}

static void took_stub(struct sds_op *op, const uint8_t *wire)
{
	struct sds_stub stub;

	if (sds_stub_decode(wire, &stub) || !ash_bit_get(stub.visible, op->read.first))
		found(op, BLOCK_UNREADABLE);
	else if (!exposes_same_stub(op, &stub) || !decide(op, BLOCK_ABSENT, FACT_SAME_BENEATH))
		read_shards(op, &stub);
}

static void answered(struct sds_preq *preq, struct ash_msg *m)
{
	struct sds_op *op = preq->owner;

	if (!goes_on(op))
		return;
	if (m->h.status == ASH_ST_INVALID) { /* releases before 0.6.0 do not send their stubs */
		op->read.search.exposed = false;
		advance(op);
	} else if (m->h.status == ASH_ST_MEDIUM) {
		found(op, BLOCK_UNREADABLE);
	} else if (!read_reply_is_intact(op, m)) {
		retry(op, 0);
	} else if (m->h.flags & ASH_F_NO_EXTENT) {
		advance(op);
	} else if (sds_is_twin(op->read.search.node)) {
		took_stub(op, m->data);
	} else {
		memcpy(op->read.data, m->data, ASH_BLOCK_BYTES);
		op->read.crc[0] = m->crc[0];
		found(op, m->h.flags & ASH_F_UNVERIFIED ? BLOCK_UNVERIFIED : BLOCK_VERIFIED);
	}
}

static void prepare(struct sds_preq *preq)
{
	const struct sds_op *op = preq->owner;

	read_prepare_copy(preq);
	preq->msg.h.node = op->read.search.node;
}

/* The row's index of the replica being searched; -1 if it can no longer be asked. */
static int replica_searched(const struct sds_op *op)
{
	for (unsigned i = 0; i < op->pg->row.replicas; i++)
		if (op->pg->row.replica[i].device == op->read.witness &&
		    (witness_to_ask(op->pg, i) || witness_is_stale_source(op->pg, i)))
			return (int)i;
	return -1;
}

static void ask_replica(struct sds_op *op)
{
	int i = replica_searched(op);
	struct sds_peer *peer = i < 0 ? NULL : peer_of_replica(op->s, &op->pg->row.replica[i]);

	if (!peer) {
		retry(op, 0);
		return;
	}
	op->read.stale = !witness_to_ask(op->pg, (unsigned)i);
	op->read.witness_incarnation = ash_map_device(op->s->map, op->read.witness)->incarnation;
	op->read.asked_ns = sds_now(op->s);
	op->copy.prepare = prepare;
	op->copy.answered = answered;
	preq_send_later(&peer->data, &op->copy, 0);
}

bool layers_tick(struct sds_op *op)
{
	if (op->copy.answered != answered)
		return false;
	if (!op_leads(op) || replica_searched(op) < 0 || read_copy_is_overdue(op)) {
		read_cancel_copy(op);
		retry(op, 0);
	}
	return true;
}

/* ------------------------------------------------------------ the search */

/* Updates search->exposed for the node. Return: the node has to be read. */
static bool enter_node(struct sds_op *op)
{
	struct sds_layer_search *search = &op->read.search;
	bool by_checksum = search->condition == BLOCK_CORRUPT && is_in_run(op, search->node);

	/* The checksum may be outdated, and match an older version beneath. */
	if (op->read.dissent && sds_twin_layer(search->node) <= op_layer(op))
		by_checksum = false;
	if (!search->at)
		return by_checksum && search->node != op_layer(op) && primary_has(op, search->node);
	if (search->node == op_layer(op)) {
		search->exposed = search->lacks[search->at - 1] && !is_altered(op, search->node);
		return false;
	}
	search->exposed &= !is_altered(op, search->node);
	return search->exposed ? !resync_noted(op, WITNESS_BLOCK_FILLED, search->node)
			       : by_checksum;
}

/* Goes on from search->node. Return: false if the source has nothing more to offer. */
static bool walk(struct sds_op *op)
{
	struct sds_layer_search *search = &op->read.search;

	for (;; search->node = node_below(op, search->node)) {
		if (search->exposed && rest_is_common(op) && drop_reaches_node(op))
			return decide(op, BLOCK_ABSENT, FACT_SAME_BENEATH);
		if (search->node && enter_node(op))
			break;
		if (!search->exposed && !is_in_run(op, search->node))
			return search->at && decide(op, BLOCK_ABSENT, 0);
		if (!search->node) {
			memset(op->read.data, 0, ASH_BLOCK_BYTES);
			op->read.crc[0] = ash_crc32c_zero_block();
			return decide(op, BLOCK_VERIFIED, 0);
		}
	}
	if (search->at)
		ask_replica(op);
	else
		read_own(op);
	return true;
}

static void advance(struct sds_op *op)
{
	op->read.search.node = node_below(op, op->read.search.node);
	if (walk(op))
		return;
	op->read.search.at++;
	search_source(op);
}

static void search_source(struct sds_op *op)
{
	struct sds_layer_search *search = &op->read.search;

	for (; search->at <= search->devices; search->at++) {
		int replica;

		op->read.witness = search->at ? search->device[search->at - 1] : 0;
		replica = replica_searched(op);
		op->read.stale = replica < 0 || !witness_to_ask(op->pg, (unsigned)replica);
		search->node = newest_of_run(op);
		search->exposed = false;
		if (walk(op))
			return;
	}
	/* Its witness has ceased to be one, and the buffer no longer has the block. */
	if (search->condition == BLOCK_UNVERIFIED) {
		retry(op, 0);
		return;
	}
	op->state[0] = ASH_BLK_DATA;
	op->read.crc[0] = search->checksum;
	read_give_up(op, op->read.refusals > 0);
}

void layers_note_replica(struct sds_op *op, bool lacks)
{
	struct sds_layer_search *search = &op->read.search;

	if (search->devices == OTHERS_MAX)
		return;
	search->device[search->devices] = op->read.witness;
	search->lacks[search->devices++] = lacks;
}

bool layers_may_help(const struct sds_op *op)
{
	uint64_t oldest = oldest_of_run(op);

	if (op->read.search.devices)
		return true;
	for (uint64_t node = newest_of_run(op); node && sds_twin_layer(node) >= oldest;
	     node = node_below(op, node))
		if (node != op_layer(op) && primary_has(op, node))
			return true;
	return false;
}

void layers_search(struct sds_op *op, enum block_condition condition)
{
	struct sds_layer_search *search = &op->read.search;

	assert(op->read.blocks == 1 && op_leads(op));
	search->condition = (uint8_t)condition;
	search->oldest = oldest_of_run(op);
	search->checksum = op->read.crc[0];
	search->at = 0;
	/* From here on, a dissent means that another replica has the data that fails here. */
	if (op->read.status != -EBADMSG ||
	    !sds_checksum_matches((uint32_t)op->read.dissent,
				  ash_crc32c(op->read.data, ASH_BLOCK_BYTES), op->read.data,
				  ASH_BLOCK_BYTES))
		op->read.dissent = 0;
	if (condition == BLOCK_UNVERIFIED) {
		search->at = search->devices;
		search->checksum = sds_store_checksum_before_crash(
			op->dev->store, op_layer(op), op->chunk, op->read.first, UINT64_MAX);
	}
	search_source(op);
}
