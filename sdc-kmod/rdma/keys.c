// SPDX-License-Identifier: GPL-2.0-only
/*
 * Fast registration of a request's pages. The engine gets them back only after the request's SEND
 * has completed, the key is invalid and DMA is unmapped, so a late RDMA WRITE cannot reach a page
 * that has been verified or reused.
 */
#include "rdma_int.h"

#include <linux/slab.h>

int asr_keys_create(struct asr_link *link)
{
	u32 i;

	link->keys = kvcalloc(link->config.keys, sizeof(*link->keys), ASK_GFP);
	if (!link->keys)
		return -ENOMEM;
	for (i = 0; i < link->config.keys; i++) {
		struct asr_key *key = &link->keys[i];
		struct ib_mr *mr =
			ib_alloc_mr(link->pd, IB_MR_TYPE_MEM_REG, link->config.key_pages);

		/* Adapters run out of regions; the link then copies more of its requests. */
		if (IS_ERR(mr))
			break;
		if (sg_alloc_table(&key->table, link->config.key_pages, ASK_GFP)) {
			ib_dereg_mr(mr);
			break;
		}
		key->mr = mr;
		key->last = key->table.sgl;
		list_add_tail(&key->node, &link->free_keys);
	}
	link->config.keys = i;
	return 0;
}

static void unmap_pages(struct asr_link *link, struct asr_key *key)
{
	ib_dma_unmap_sg(link->device, key->table.sgl, key->segments, key->direction);
	key->segments = 0;
}

void asr_keys_destroy(struct asr_link *link)
{
	u32 i;

	for (i = 0; link->keys && i < link->config.keys; i++) {
		struct asr_key *key = &link->keys[i];

		ib_dereg_mr(key->mr);
		if (key->segments)
			unmap_pages(link, key);
		sg_free_table(&key->table);
	}
	kvfree(link->keys);
}

/* Fills the key's scatterlist. Return: the number of entries; 0 if the request does not fit. */
static u32 list_pages(struct asr_link *link, struct asr_key *key, struct request *rq)
{
	u32 segment_max = ib_dma_max_seg_size(link->device);
	struct req_iterator iter;
	struct bio_vec bv;
	u32 count = 0;

	sg_unmark_end(key->last);
	rq_for_each_bvec(bv, rq, iter) {
		unsigned long pfn = page_to_pfn(bv.bv_page) + bv.bv_offset / PAGE_SIZE;

		if (count == link->config.key_pages || bv.bv_len > segment_max)
			return 0;
		key->last = count++ ? sg_next(key->last) : key->table.sgl;
		sg_set_page(key->last, pfn_to_page(pfn), bv.bv_len, offset_in_page(bv.bv_offset));
	}
	sg_mark_end(key->last);
	return count;
}

static bool map_pages(struct asr_link *link, struct asr_key *key, struct ask_xfer *xfer)
{
	u32 segments = list_pages(link, key, xfer->rq);
	int mapped;

	if (!segments)
		return false;
	key->direction = xfer->direction == ASK_DATA_OUT ? DMA_TO_DEVICE : DMA_FROM_DEVICE;
	mapped = ib_dma_map_sg(link->device, key->table.sgl, segments, key->direction);
	if (mapped <= 0)
		return false;
	key->segments = segments;
	/* The region ends early at a gap between DMA addresses, or at the page limit. */
	if (ib_map_mr_sg(key->mr, key->table.sgl, mapped, NULL, ASR_KEY_PAGE_BYTES) == mapped &&
	    key->mr->length == xfer->bytes)
		return true;
	unmap_pages(link, key);
	return false;
}

struct asr_key *asr_key_register(struct asr_link *link, struct ask_xfer *xfer)
{
	struct asr_key *key = list_first_entry_or_null(&link->free_keys, struct asr_key, node);

	if (!key || xfer->bounce || xfer->bytes > link->config.key_pages * ASR_KEY_PAGE_BYTES ||
	    !map_pages(link, key, xfer))
		return NULL;
	list_del(&key->node);
	key->valid = true;
	key->answered = false;
	key->revoked = false;
	ib_update_fast_reg_key(key->mr, ib_inc_rkey(key->mr->rkey));
	key->registration = (struct ib_reg_wr){
		.wr.wr_id = asr_work_id(ASR_REGISTER, key - link->keys),
		.wr.opcode = IB_WR_REG_MR,
		.mr = key->mr,
		.key = key->mr->rkey,
		.access = xfer->direction == ASK_DATA_OUT
				  ? IB_ACCESS_REMOTE_READ
				  : IB_ACCESS_LOCAL_WRITE | IB_ACCESS_REMOTE_WRITE,
	};
	return key;
}

void asr_key_answered(struct asr_link *link, struct asr_key *key, const struct asr_message *message,
		      bool invalidated)
{
	const struct ask_reply *reply = &message->reply;

	key->answered = true;
	key->answer.reply = *reply;
	key->answer.reply.body = key->answer.body;
	memcpy(key->answer.body, message->body,
	       reply->crcs ? reply->crcs * sizeof(ash_le32)
			   : min_t(u32, reply->bytes, ASK_AUX_BYTES));
	list_add_tail(&key->node, &link->answered_keys);
	if (invalidated) {
		key->valid = false;
		return;
	}
	key->invalidation = (struct ib_send_wr){
		.wr_id = asr_work_id(ASR_INVALIDATE, key - link->keys),
		.opcode = IB_WR_LOCAL_INV,
		.send_flags = IB_SEND_SIGNALED,
		.ex.invalidate_rkey = key->mr->rkey,
	};
	asr_send_queue(link, &key->invalidation);
	asr_count(ASR_LOCAL_INVALIDATIONS);
}

static bool send_pending(const struct asr_sender *tx, u32 sequence)
{
	return sequence - tx->completed < tx->sealed - tx->completed;
}

int asr_keys_deliver(struct asr_link *link)
{
	struct asr_key *key, *next;
	int err = 0;

	list_for_each_entry_safe(key, next, &link->answered_keys, node) {
		if (key->valid || send_pending(&link->tx, key->sequence))
			continue;
		unmap_pages(link, key);
		/* To the tail, so that a key value recurs as late as possible. */
		list_move_tail(&key->node, &link->free_keys);
		if (key->revoked)
			ask_link_released(&link->base, key->answer.reply.xfer);
		else
			err = ask_link_reply(&link->base, &key->answer.reply);
		if (err)
			break;
	}
	return err;
}
