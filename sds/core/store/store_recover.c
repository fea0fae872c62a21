// SPDX-License-Identifier: MIT
/*
 * Opening a device: label, new incarnation, table, journal, and what the crash left behind.
 *
 * Everything up to the first journal block of the new incarnation is a function of what is on the
 * disk: if the power goes meanwhile, the next opening reads the same journal and comes to the same
 * end.
 */
#include <stdlib.h>

#include "common/base/bitmap.h"
#include "common/base/log.h"
#include "sds/core/store/probe.h"
#include "sds/core/store/recovery_int.h"

static void read_table(struct sds_store *s);
static void read_ring(struct sds_store *s);
static void mend_ring(struct sds_store *s);
static void rolled_back(struct sds_store *s, int result);
static void index_next(struct sds_store *s);
static void write_next(struct sds_store *s);

void sds_recovery_free(struct sds_recovery *r)
{
	if (!r)
		return;
	while (r->pends) {
		struct sds_pend *p = r->pends;

		r->pends = p->next;
		free(p);
	}
	free(r->pend);
	free(r->small.pends);
	free(r->small.heads);
	free(r->buf);
	free(r->hot);
	free(r->zoned);
	free(r->named);
	free(r->lost);
	free(r);
}

static void finish(struct sds_store *s, int result)
{
	struct sds_recovery *r = s->recovery;
	void (*done)(void *, int, struct sds_store *) = r->done;
	void *arg = r->arg;

	if (result) {
		sds_store_trace(s, ASH_LOG_ERROR, "event=open_failed errno=%d", -result);
		/* whoever called this may still look at the store: freed from the loop */
		s->dead = true;
		sds_post(s);
		done(arg, result, NULL);
		return;
	}
	sds_recovery_free(r);
	if (!s->recovered.extents)
		sds_sums_done(s);
	s->recovery = NULL;
	s->started = true;
	done(arg, 0, s);
}

/* That shows no damage, and a salvage would need the same writes. */
static void finish_writing(struct sds_store *s, int result)
{
	finish(s, result == -EIO ? -EROFS : result);
}

static void submit(struct sds_store *s, unsigned kind, uint64_t offset, void *data, uint64_t bytes,
		   void (*done)(struct ash_disk_op *op, int result))
{
	s->recovery->io.d.buf_index = -1;
	sds_io_submit(s, &s->recovery->io, kind, offset, data, bytes, false, done);
}

/* Store behind a completion, or NULL if it is dead. */
static struct sds_store *ended(struct ash_disk_op *d)
{
	struct sds_store *s = d->owner;

	return sds_io_end(s, sds_io_of(d)) ? NULL : s;
}

/* ------------------------------------------------------------ label */

static int set_up(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;
	const struct sds_geo *g = &s->label.geo;

	s->extents = (uint32_t)g->extents;
	sds_gather_init(s);
	sds_shards_init(s);
	if (sds_marks_init(s) || sds_smalls_init(s))
		return -ENOMEM;
	s->ext = calloc(sds_entries_max(s), sizeof(*s->ext));
	s->j.fw_end = calloc(g->journal_blocks, sizeof(*s->j.fw_end));
	s->recovered.ring = sds_aligned(g->journal_blocks * ASH_BLOCK_BYTES);
	s->recovered.newest = calloc(s->extents, sizeof(*s->recovered.newest));
	s->recovered.page_seq = calloc(s->extents, sizeof(*s->recovered.page_seq));
	r->pend = calloc(s->extents, sizeof(*r->pend));
	r->hot = calloc(s->extents, sizeof(*r->hot));
	r->zoned = calloc(ASH_BITMAP_WORDS(s->extents), sizeof(*r->zoned));
	r->named = calloc(s->extents, sizeof(*r->named));
	r->lost = calloc(ASH_BITMAP_WORDS(s->label.geo.journal_blocks), 8);
	if (!s->ext || !s->j.fw_end || !s->recovered.ring || !r->pend || !r->hot || !r->lost ||
	    !r->named || !r->zoned || !s->recovered.newest || !s->recovered.page_seq)
		return -ENOMEM;
	for (unsigned i = 0; i < SDS_JBUFS; i++) {
		s->j.b[i].buf = sds_aligned(ASH_BLOCK_BYTES);
		if (!s->j.b[i].buf)
			return -ENOMEM;
	}
	if (sds_index_init(s) || sds_al_init(s) || sds_zones_init(s) || sds_pages_init(s) ||
	    sds_ckpt_init(s))
		return -ENOMEM;
	return 0;
}

static void label_written(struct sds_store *s)
{
	s->label_done = NULL;
	if (s->failed) {
		finish_writing(s, s->failed);
		return;
	}
	s->recovery->at = 0;
	read_table(s);
}

static void label_known(struct sds_store *s)
{
	struct sds_label *l = &s->label.label;
	int err = sds_geo_check(&s->label.geo, s->disk->bytes);

	if (!err)
		err = set_up(s);
	if (err) {
		finish(s, err);
		return;
	}
	if (l->incarnation < s->recovery->probed_incarnation)
		l->incarnation = s->recovery->probed_incarnation;
	l->incarnation++;
	l->pedigree = s->recovery->pedigree;
	s->was_clean = l->clean;
	l->clean = false;
	s->recovery->salvage |= (l->incompat & SDS_INCOMPAT_SALVAGE) != 0;
	if (s->recovery->salvage) {
		l->incompat |= SDS_INCOMPAT_SALVAGE;
		s->label.cache_losses++;
	}
	memcpy(l->boot_id, s->recovery->boot_id, 16);
	for (unsigned i = 0; i < 8; i++)
		l->boot_id[8 + i] ^= (uint8_t)(s->label.cache_losses >> (8 * i));
	for (unsigned i = 0; i < 16; i += 8) {
		uint64_t v = s->port->rand64(s->port);

		memcpy(l->nonce + i, &v, 8);
	}
	s->health.tally = l->tally;
	s->label_done = label_written;
	sds_label_write(s);
}

static void label_b_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d);
	struct sds_recovery *r;
	int err;

	if (!s)
		return;
	r = s->recovery;
	err = sds_label_choose_expected(s, r->buf, r->label_result, result);
	if (err)
		finish(s, err);
	else
		label_known(s);
}

static void label_a_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d);

	if (!s)
		return;
	s->recovery->label_result = result;
	submit(s, ASH_DISK_READ, SDS_LABEL_B_OFFSET, s->recovery->buf + ASH_BLOCK_BYTES,
	       ASH_BLOCK_BYTES, label_b_done);
}

struct sds_store *sds_store_open(struct ash_port *port, struct ash_disk *disk,
				 const uint8_t boot_id[16],
				 void (*done)(void *arg, int result, struct sds_store *store),
				 void *arg)
{
	struct sds_store *s = calloc(1, sizeof(*s));
	struct sds_recovery *r = calloc(1, sizeof(*r));
	uint8_t *buf = sds_aligned((size_t)SDS_SHARD_BLOCKS_MAX * ASH_BLOCK_BYTES);
	uint8_t *label_buf = sds_aligned(3UL * ASH_BLOCK_BYTES);

	assert(s && r && buf && label_buf); /* a few pages; nothing can go on without them */
	s->mark = 1;
	s->digest = 1; /* so that empty tables have one */
	s->port = port;
	s->disk = disk;
	s->recovery = r;
	s->label_buf = label_buf;
	s->jobs_end = &s->jobs;
	s->unflushed = true; /* perhaps, by whoever had it open before */
	ash_list_init(&s->inflight);
	s->j.room = SDS_JBLOCK_ROOM - SDS_JREC_REDO_BYTES;
	ash_list_init(&s->j.fw);
	ash_list_init(&s->j.waits);
	r->store = s;
	r->slice = SDS_INDEX_SLICE;
	r->buf = buf;
	r->done = done;
	r->arg = arg;
	memcpy(r->boot_id, boot_id, 16);
	submit(s, ASH_DISK_READ, SDS_LABEL_A_OFFSET, buf, ASH_BLOCK_BYTES, label_a_done);
	return s;
}

/* ------------------------------------------------------------ table and journal */

/* Whether a mark or shard table has a later entry than the replay of a damaged journal left. */
static bool outlasts_journal(struct sds_store *s, uint32_t ext, const uint8_t *raw)
{
	struct sds_entry entry;

	return s->recovery->journal_incomplete && raw && !sds_entry_decode(raw, &entry) &&
	       entry.seq >= (sds_is_shard(ext) ? sds_tblock_of(s, ext)->seq : s->ext[ext].e.seq);
}

/* @raw: NULL if it cannot be read. Return: 0 or -ENOMEM. */
static int table_entry(struct sds_store *s, uint32_t ext, const uint8_t *raw)
{
	static const uint8_t unused[SDS_ENTRY_BYTES];
	struct sds_entry entry;
	int err;

	if (raw && !memcmp(raw, unused, sizeof(unused)))
		return 0;
	sds_entry_cover(s, ext);
	sds_tblock_of(s, ext)->written = true;
	if ((sds_tblock_of(s, ext)->replayed & sds_entry_bit(ext)) &&
	    !outlasts_journal(s, ext, raw))
		return 0;
	err = raw ? sds_entry_decode(raw, &entry) : -EBADMSG;
	if (!err)
		err = sds_entry_load(s, ext, &entry);
	if (err != -EBADMSG)
		return err;
	sds_tblock_of(s, ext)->damaged |= sds_entry_bit(ext);
	return 0;
}

/* A block that cannot be read is no loss if the journal has all its entries, as it does when the
 * disk did not take the block. */
static void table_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d);
	struct sds_recovery *r;
	uint64_t ext;

	if (!s)
		return;
	r = s->recovery;
	if (result && result != -EIO) {
		finish(s, result);
		return;
	}
	if (result && r->at >= r->singly) {
		r->singly = r->at + r->bytes;
		read_table(s);
		return;
	}
	r->unreadable += result != 0;
	if (r->unreadable > sds_worn_max(s) && !r->salvage) {
		finish(s, result);
		return;
	}
	ext = r->first_entry + r->at / SDS_ENTRY_BYTES;
	for (uint64_t i = 0; i < r->bytes && sds_entry_exists(s, ext);
	     i += SDS_ENTRY_BYTES, ext++) {
		if (table_entry(s, (uint32_t)ext, result ? NULL : r->buf + i)) {
			finish(s, -ENOMEM);
			return;
		}
	}
	r->at += r->bytes;
	read_table(s);
}

static uint64_t piece(const struct sds_recovery *r, uint64_t end)
{
	return end - r->at < ASH_CHUNK_BYTES ? end - r->at : ASH_CHUNK_BYTES;
}

/* A salvage goes on without the tables that are lost. */
static void skip_lost_tables(struct sds_recovery *r, const struct sds_marks *m)
{
	while (r->first_entry == m->base && r->at / ASH_CHUNK_BYTES < m->tables &&
	       m->table[r->at / ASH_CHUNK_BYTES] == SDS_NONE)
		r->at += ASH_CHUNK_BYTES;
}

static void audited(struct sds_store *s, int result)
{
	struct sds_recovery *r = s->recovery;

	if (result) {
		finish(s, result);
		return;
	}
	r->left = s->high + s->marks.high + s->shard_tables.high;
	memset(r->buf, 0, ASH_BLOCK_BYTES);
	r->at = 0;
	mend_ring(s);
}

/* After the replay, because the journal may be all that names a mark table. */
static void read_mark_tables(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	skip_lost_tables(r, &s->marks);
	if (r->first_entry == s->marks.base &&
	    r->at >= (uint64_t)s->marks.tables * ASH_CHUNK_BYTES) {
		r->first_entry = s->shard_tables.base;
		r->at = r->singly = 0;
	}
	skip_lost_tables(r, &s->shard_tables);
	r->bytes = r->at < r->singly ? ASH_BLOCK_BYTES : ASH_CHUNK_BYTES;
	if (r->first_entry == s->marks.base ||
	    r->at < (uint64_t)s->shard_tables.tables * ASH_CHUNK_BYTES) {
		uint64_t block = r->first_entry / SDS_ENTRIES_PER_BLOCK + r->at / ASH_BLOCK_BYTES;

		submit(s, ASH_DISK_READ, sds_table_offset(s, (uint32_t)block), r->buf, r->bytes,
		       table_done);
		return;
	}
	if (!sds_digest_matches(s, r)) {
		finish(s, r->unreadable ? -EIO : -EBADMSG);
		return;
	}
	sds_audit_tables(s, audited);
}

/*
 * Extents are first allocated in ascending order, and a written entry is never all zeros again. So
 * whatever follows a long run of zeros was allocated after the journal's tail, and is replayed.
 */
static void read_table(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	if (r->first_entry) {
		read_mark_tables(s);
		return;
	}
	r->bytes = piece(r, s->label.geo.table_blocks * ASH_BLOCK_BYTES);
	if (r->at < r->singly)
		r->bytes = ASH_BLOCK_BYTES;
	if (r->bytes && r->at < (uint64_t)s->high * SDS_ENTRY_BYTES + SDS_TABLE_END_BYTES) {
		submit(s, ASH_DISK_READ, s->label.geo.table_offset + r->at, r->buf, r->bytes,
		       table_done);
		return;
	}
	r->at = r->singly = 0;
	read_ring(s);
}

/* One block that cannot be read is no reason to give up all of them: replay sees whether it may be
 * needed. */
static void ring_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d);
	struct sds_recovery *r;

	if (!s)
		return;
	r = s->recovery;
	if (result && result != -EIO) {
		finish(s, result);
		return;
	}
	if ((result || d->by_cache) && r->at >= r->singly) {
		r->singly = r->at + r->bytes;
		read_ring(s);
		return;
	}
	if (result) {
		memset(s->recovered.ring + r->at, 0, r->bytes);
		ash_bit_set(r->lost, r->at / ASH_BLOCK_BYTES);
		r->any_lost = true;
	}
	r->at += r->bytes;
	if (!result && d->by_cache)
		sds_repair_behind_cache(s, d->offset, d->iov1.iov_base, read_ring);
	else
		read_ring(s);
}

static void replayed(struct sds_store *s, int result)
{
	struct sds_recovery *r = s->recovery;

	if (result) {
		finish(s, result);
		return;
	}
	r->first_entry = s->marks.base;
	r->at = r->singly = 0;
	read_mark_tables(s);
}

static void read_ring(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;
	int err;

	r->bytes = piece(r, s->label.geo.journal_blocks * ASH_BLOCK_BYTES);
	if (r->at < r->singly)
		r->bytes = ASH_BLOCK_BYTES;
	if (r->bytes) {
		submit(s, ASH_DISK_READ, s->label.geo.journal_offset + r->at,
		       s->recovered.ring + r->at, r->bytes, ring_done);
		return;
	}
	err = sds_replay(s, r);
	if (!err && r->salvage)
		sds_salvage_extents(s, replayed);
	else
		replayed(s, err);
}

static void mended(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d);

	/* Refused as well: the journal comes there when it has gone round, and meanwhile the data
	 * can be copied. */
	if (s && result && result != -EIO) {
		finish(s, result);
	} else if (s) {
		if (!result)
			ash_bit_clear(s->recovery->lost, s->recovery->at - 1);
		mend_ring(s);
	}
}

/* Blocks that cannot be read, and that nobody needs: one of them might become the next one to be
 * written when the power goes, and be missed then. */
static void mend_ring(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	while (r->any_lost && r->at < s->label.geo.journal_blocks)
		if (ash_bit_get(r->lost, r->at++)) {
			submit(s, ASH_DISK_WRITE,
			       s->label.geo.journal_offset + (r->at - 1) * ASH_BLOCK_BYTES, r->buf,
			       ASH_BLOCK_BYTES, mended);
			return;
		}
	sds_rollback(s, rolled_back);
}

/* ------------------------------------------------------------ indexing */

static void rolled_back(struct sds_store *s, int result)
{
	if (result)
		finish(s, result);
	else
		index_next(s);
}

static void checked(struct sds_store *s, int result)
{
	if (result) {
		finish(s, result);
		return;
	}
	s->recovery->block = 0;
	s->recovery->singly = 0;
	write_next(s);
}

/* A large device takes seconds, in which leases of the others in this reactor would run out. */
static void index_next(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;
	int err = sds_replay_finish(s, r);

	r->go_on = NULL;
	if (!err && !r->left)
		err = sds_small_index(s);
	if (err && err != -EAGAIN) {
		finish(s, err);
	} else if (err || r->left) {
		r->go_on = index_next;
		sds_post(s);
	} else if (r->salvage) {
		sds_salvage_shards(s, checked);
	} else {
		sds_boundary_check(s, checked);
	}
}

/* ------------------------------------------------------------ back to the table */

static void begun(struct sds_store *s)
{
	s->label_done = NULL;
	finish_writing(s, s->failed);
}

/* The first number from @seq on whose place cannot be used; 0 = none in this round. */
static uint64_t next_lost(const struct sds_store *s, const struct sds_recovery *r, uint64_t seq)
{
	for (uint64_t i = 0; r->any_lost && i < s->label.geo.journal_blocks; i++)
		if (sds_journal_lost(s, r, seq + i))
			return seq + i;
	return 0;
}

/* Nothing is written to a place that may be unreadable afterwards: had the journal ended just
 * before it, the next opening would miss the block there. */
static void marked(struct sds_store *s, int result)
{
	struct sds_recovery *r = s->recovery;

	if (result) {
		finish(s, result);
		return;
	}
	r->begun = true;
	s->label.label.incompat &= ~SDS_INCOMPAT_SALVAGE;
	s->j.worn = next_lost(s, r, r->next_seq + 1);
	s->label.refused = s->j.worn;
	s->label.refused_end = s->j.worn ? s->j.worn + 1 : 0;
	s->label_done = begun;
	sds_label_write(s);
}

static void first_block_durable(struct sds_store *s, struct sds_jwait *wait)
{
	if (s->failed)
		finish_writing(s, s->failed);
	else
		sds_boundary_mark(s, marked);
}

static void start_journal(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	sds_journal_start(s, r->next_seq, r->fw_last);
	for (uint32_t b = 0; b < sds_table_end(s) && r->carried; b = sds_block_from(s, b + 1))
		if (sds_tblock(s, b)->worn) {
			sds_table_dirty(s, b * SDS_ENTRIES_PER_BLOCK);
			sds_tblock(s, b)->dirty_from = r->carried;
		}
	if (r->carried)
		s->j.tail = s->j.durable_tail = r->carried;
	r->wait.fn = first_block_durable;
	sds_journal_wait(s, &r->wait, r->next_seq);
	s->j.force = true;
	sds_store_turn(s);
}

static void carry_next(struct sds_store *s);
static void carry_worn(struct sds_store *s);

static void skip_noted(struct sds_store *s)
{
	s->label_done = NULL;
	if (s->failed)
		finish_writing(s, s->failed);
	else
		carry_worn(s);
}

/* How many numbers carry_worn() takes, with the first ordinary block. */
static uint64_t numbers_wanted(const struct sds_store *s)
{
	uint64_t in_block = SDS_JBLOCK_ROOM / sds_jrec_entry_bytes(0);
	uint64_t entries = (uint64_t)s->ck.worn * SDS_ENTRIES_PER_BLOCK;

	return entries ? 2 + (entries + in_block - 1) / in_block : 1;
}

/* A number only has to be higher than all before. Those whose places still count are left out: each
 * opening that ends before its first block takes some, and hundreds may do so in a row. */
static bool find_places(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;
	uint64_t blocks = s->label.geo.journal_blocks, wanted = numbers_wanted(s);
	uint64_t at = (r->next_seq - r->tail) % blocks;

	if (r->counted + wanted > blocks) {
		sds_store_trace(s, ASH_LOG_ERROR,
				"event=journal_too_full blocks=%llu used=%llu wanted=%llu",
				(unsigned long long)blocks, (unsigned long long)r->counted,
				(unsigned long long)wanted);
		return false;
	}
	if (at < r->counted)
		r->next_seq += r->counted - at;
	else if (at + wanted > blocks)
		r->next_seq += blocks - at + r->counted;
	return true;
}

/* Before the first block of this opening is written, and each time that a place refuses it: what is
 * there may be unreadable afterwards, and then only the label can tell that it never counted. */
static void note_first(struct sds_store *s)
{
	if (!find_places(s)) {
		finish(s, -EIO);
		return;
	}
	s->label.refused = s->recovery->not_counted;
	s->label.refused_end = s->recovery->next_seq + numbers_wanted(s);
	s->label_done = skip_noted;
	sds_label_write(s);
}

/* The block before next_seq was refused. */
static void pass_by(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	ash_bit_set(r->lost, (r->next_seq - 1) % s->label.geo.journal_blocks);
	r->any_lost = true;
	note_first(s);
}

static void carried(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d);

	if (!s)
		return;
	s->recovery->next_seq++;
	if (!result)
		carry_next(s);
	else if (result == -EIO && s->recovery->skipped++ < SDS_SKIP_MAX)
		pass_by(s);
	else
		finish_writing(s, result);
}

/* Entries of worn blocks, as many as fit. Return: bytes. */
static uint16_t carry_some(struct sds_store *s, uint8_t *at, uint16_t *ret_records)
{
	struct sds_recovery *r = s->recovery;
	size_t used = 0, bytes = sds_jrec_entry_bytes(0);

	while (r->carry < sds_table_end(s) && used + bytes <= SDS_JBLOCK_ROOM) {
		uint32_t ext = r->carry * SDS_ENTRIES_PER_BLOCK + r->carry_at;
		struct sds_entry scratch;

		if (!sds_tblock(s, r->carry)->worn || r->carry_at == SDS_ENTRIES_PER_BLOCK ||
		    !sds_entry_exists(s, ext)) {
			r->carry = sds_block_from(s, r->carry + 1);
			r->carry_at = 0;
			continue;
		}
		used += sds_jrec_put_entry(at + used, 0, sds_jrec_number(s, ext), 0, 0,
					   sds_entry_image(s, ext, &scratch), NULL, NULL);
		r->carry_at++;
		++*ret_records;
	}
	return (uint16_t)used;
}

/*
 * What the table does not take has to be in the new journal before the old one is over, and needs
 * more than one block. Until the first ordinary block, which names the first of these as the tail,
 * they must not count: they name the old tail, and before them a number is left out, at which a
 * replay from there ends.
 */
static void carry_next(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;
	struct sds_jhdr h = {.seq = r->next_seq,
			     .incarnation = s->label.label.incarnation,
			     .sealed = r->sealed,
			     .tail = r->tail,
			     .durable = r->durable,
			     .fw_first = r->fw_last + 1};

	h.bytes = carry_some(s, r->buf + SDS_JHDR_BYTES, &h.records);
	if (!h.records) {
		start_journal(s);
		return;
	}
	memcpy(h.device_uuid, s->label.label.device_uuid, 16);
	sds_jblock_encode(&h, r->buf);
	r->io.d.buf_index = -1;
	sds_io_submit(
		s, &r->io, ASH_DISK_WRITE,
		s->label.geo.journal_offset + h.seq % s->label.geo.journal_blocks * ASH_BLOCK_BYTES,
		r->buf, ASH_BLOCK_BYTES, s->disk->write_back && ASH_RULE(ORDER_FLUSH), carried);
}

static void carry_worn(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	if (s->ck.worn) {
		r->carried = ++r->next_seq;
		r->carry = r->carry_at = 0;
		carry_next(s);
	} else {
		start_journal(s);
	}
}

bool sds_recovery_skip(struct sds_store *s, int result)
{
	struct sds_recovery *r = s->recovery;

	if (!r || r->begun || result != -EIO || r->skipped++ >= SDS_SKIP_MAX)
		return false;
	sds_store_trace(s, ASH_LOG_WARN, "event=journal_place_skipped block=%llu",
			(unsigned long long)r->next_seq);
	ash_list_remove(&r->wait.link);
	r->next_seq++;
	pass_by(s);
	return true;
}

static void start(struct sds_store *s)
{
	const struct sds_recovery *r = s->recovery;

	sds_store_trace(s, ASH_LOG_NOTICE,
			"event=device_open incarnation=%llu used=%u unsettled=%llu rolled_back=%u "
			"unverified=%u",
			(unsigned long long)s->label.label.incarnation, s->used,
			(unsigned long long)s->stats.unsettled, r->rolled_back, r->unverified);
	note_first(s);
}

static void flush_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d);

	if (!s)
		return;
	if (!result) {
		start(s);
		return;
	}
	s->label_done = label_written;
	sds_fail(s, result, "flush");
	if (!s->label_step) /* else the label has to tell of it first */
		finish_writing(s, result);
}

static void write_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d);
	struct sds_recovery *r;

	if (!s)
		return;
	r = s->recovery;
	if (result == -EIO && r->block >= r->singly) {
		r->singly = r->block + r->count;
		write_next(s);
		return;
	}
	if (result && (result != -EIO || !sds_table_worn(s, r->block))) {
		finish_writing(s, result);
		return;
	}
	r->block += r->count;
	write_next(s);
}

/*
 * As much as fits into the buffer, from a changed block to a changed one: each write costs a disk a
 * turn, and after a crash thousands of blocks may have changed. Those between them are written as
 * they are, so that it does not matter which of their sectors a power cut leaves old.
 */
static void write_next(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	while ((r->block = sds_block_from(s, r->block)) < sds_table_end(s) &&
	       r->block >= r->singly && !sds_tblock(s, r->block)->changed)
		r->block++;
	if (r->block >= sds_table_end(s)) {
		if (s->disk->write_back && ASH_RULE(ORDER_FLUSH))
			submit(s, ASH_DISK_FLUSH, 0, NULL, 0, flush_done);
		else
			start(s);
		return;
	}
	r->count = 1;
	for (uint32_t i = 1; i < ASH_CHUNK_BLOCKS &&
			     r->block + i < sds_table_run_end(s, r->block) && r->block >= r->singly;
	     i++)
		if (sds_tblock(s, r->block + i)->changed)
			r->count = i + 1;
	for (uint32_t i = 0; i < r->count; i++) {
		sds_digest_update_block(s, r->block + i);
		sds_table_encode(s, r->block + i, r->buf + (size_t)i * ASH_BLOCK_BYTES);
	}
	submit(s, ASH_DISK_WRITE, sds_table_offset(s, r->block), r->buf,
	       (uint64_t)r->count * ASH_BLOCK_BYTES, write_done);
}
