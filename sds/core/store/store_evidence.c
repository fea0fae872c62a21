// SPDX-License-Identifier: MIT
/*
 * After a crash, a block that misses its newest durable checksum is damaged or was just written. A
 * last replica tells the two apart by the chunk's stamp: it neither acknowledges nor reads a write
 * before the stamp or the write's checksums are durable. Without a stamp, nobody has seen the
 * block's present contents, and a replica that left earlier may restore the version with that
 * checksum.
 *
 * One stamp thus gives up the evidence for a whole chunk. While the other replicas may only be the
 * first to go down in an outage of all, changes defer it, and each waits for its checksums instead.
 */
#include <sys/param.h>

#include "sds/core/store/store_int.h"

#define STAMP_KEY ASH_CHUNK_BLOCKS

static struct sds_slot *slot_of(const struct sds_store *s, uint32_t ext)
{
	if (ext == SDS_NONE || sds_is_mark(s, ext) || s->ext[ext].slot == SDS_NONE)
		return NULL;
	return &s->al.slots[s->ext[ext].slot];
}

bool sds_store_is_hot(const struct sds_store *s, uint64_t node, uint64_t chunk)
{
	return slot_of(s, sds_index_find(s, node, chunk)) != NULL;
}

/* ------------------------------------------------------------ before a crash */

static bool lacks_evidence(const struct sds_store *s, uint32_t ext, uint64_t shrunk_at)
{
	const struct sds_slot *slot = slot_of(s, ext);

	return slot && shrunk_at && !sds_journal_durable(&s->j, slot->sums_seq) &&
	       (s->ext[ext].e.stamp < shrunk_at || !sds_journal_durable(&s->j, slot->stamp_seq)) &&
	       ASH_RULE(STAMP);
}

bool sds_store_lacks_evidence(const struct sds_store *s, uint64_t node, uint64_t chunk,
			      uint64_t shrunk_at)
{
	return lacks_evidence(s, sds_index_find(s, node, chunk), shrunk_at);
}

/* Return: the slot, if its chunk lacks that stamp. Checkpoints name its page from now on. */
static struct sds_slot *note_unstamped(struct sds_store *s, uint32_t ext, uint64_t shrunk_at)
{
	struct sds_slot *slot = slot_of(s, ext);

	if (!slot || s->ext[ext].e.stamp >= shrunk_at)
		return NULL;
	slot->unstamped = true;
	return slot;
}

void sds_store_note_last_replica(struct sds_store *s, const struct sds_store_op *write,
				 uint64_t shrunk_at)
{
	struct sds_slot *slot =
		note_unstamped(s, sds_index_find(s, write->node, write->chunk), shrunk_at);

	/* A checkpoint may already have passed the write's checksums. Then it needs the stamp. */
	if (slot && write->sums_seq < MAX(s->ck.target, s->j.tail))
		slot->sums_seq = UINT64_MAX;
}

static void journalled(struct sds_store *s, struct sds_jwait *wait)
{
	sds_op_begin(s, sds_op_of(ash_container_of(wait, struct sds_opx, wait)));
}

bool sds_evidence_is_awaited(struct sds_store *s, struct sds_store_op *op, uint32_t ext)
{
	struct sds_opx *x = sds_opx(op);
	struct sds_slot *slot;
	uint64_t seq;

	note_unstamped(s, ext, op->shrunk_at);
	if ((x->flags & SDS_X_EVIDENT) || !lacks_evidence(s, ext, op->shrunk_at))
		return false;
	slot = &s->al.slots[s->ext[ext].slot];
	if (s->ext[ext].e.stamp >= op->shrunk_at) {
		seq = slot->stamp_seq;
	} else if (slot->sums_seq != UINT64_MAX) {
		seq = slot->sums_seq;
	} else if (sds_change_room(s, op, sds_jrec_entry_bytes(0))) {
		/* Writing the page would not do: if it is torn, older checksums seem current. */
		s->ext[ext].e.stamp = op->gen;
		seq = slot->stamp_seq = sds_journal_entry(s, 0, ext, 0, 0, NULL, NULL);
	} else {
		return true;
	}
	s->j.force |= seq == s->j.next_seq;
	x->flags |= SDS_X_EVIDENT;
	x->wait.fn = journalled;
	sds_journal_wait(s, &x->wait, seq);
	sds_kick(s);
	return true;
}

/* Without a stamp, only the label shows an outdated MDM that this replica has gone on alone. */
void sds_evidence_begin(struct sds_store *s, struct sds_store_op *op)
{
	if (sds_evidence_is_awaited(s, op, sds_index_find(s, op->node, op->chunk)))
		return;
	if (s->label.label.durable_map_version < op->shrunk_at)
		sds_await_label(s, op);
	else
		sds_op_done(s, op, 0);
}

void sds_store_note_checksummed(struct sds_store *s, uint64_t map_version)
{
	if (map_version <= s->label.checksummed_version || s->failed || s->closing)
		return;
	s->label.checksummed_version = map_version;
	sds_label_write(s);
}

/* ------------------------------------------------------------ after it */

static uint64_t key_of(uint32_t ext, unsigned block)
{
	return (uint64_t)ext << 32 | block;
}

static uint64_t get(const struct sds_store *s, uint32_t ext, unsigned block)
{
	return (uintptr_t)ash_htab_get(&s->evidence, key_of(ext, block));
}

/* A page that the disk has refused in the last opening may be older than data that was served. */
void sds_evidence_note_hot(struct sds_store *s, uint32_t ext)
{
	const struct sds_entry *e = &s->ext[ext].e;

	if (e->distrust < s->label.label.incarnation)
		ash_htab_put(&s->evidence, key_of(ext, STAMP_KEY), (void *)(e->stamp + 1));
}

void sds_evidence_note_mismatch(struct sds_store *s, uint32_t ext, unsigned block, uint32_t crc)
{
	if (crc && get(s, ext, STAMP_KEY))
		ash_htab_put(&s->evidence, key_of(ext, block), (void *)(uintptr_t)crc);
}

void sds_evidence_forget(struct sds_store *s, uint32_t ext)
{
	if (s->evidence.count)
		ash_htab_remove(&s->evidence, key_of(ext, STAMP_KEY));
}

uint32_t sds_store_checksum_before_crash(const struct sds_store *s, uint64_t node, uint64_t chunk,
					 unsigned block, uint64_t left_gen)
{
	uint32_t ext = sds_index_find(s, node, chunk);
	uint64_t stamp_end = get(s, ext, STAMP_KEY);

	return stamp_end && stamp_end <= left_gen ? (uint32_t)get(s, ext, block) : 0;
}

void sds_evidence_note_page(struct sds_store *s, uint32_t ext, bool is_valid)
{
	struct sds_ext *e = &s->ext[ext];

	e->page_lost |= e->page_was_valid && !is_valid;
	e->page_was_valid |= is_valid;
}

bool sds_store_has_lost_checksums(const struct sds_store *s, uint64_t node, uint64_t chunk)
{
	uint32_t ext = sds_index_find(s, node, chunk);

	return ext != SDS_NONE && s->ext[ext].page_lost;
}
