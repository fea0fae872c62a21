// SPDX-License-Identifier: MIT
/* The workload: operations at random, several at a time, compared with the model as they end. */
#include "common/base/crc.h"
#include "tests/unit/sds/store_crash.h"

/* The read has found a write missing that the disk had acknowledged. A crash keeps that finding. */
static void note_corrupt_blocks(struct crash *t, const struct flight *f)
{
	for (unsigned i = 0; i < f->count; i++)
		if (f->state[i] == ASH_BLK_DATA &&
		    f->crc[i] != ash_crc32c(f->data + (size_t)i * ASH_BLOCK_BYTES, ASH_BLOCK_BYTES))
			t->m.c[f->place].b[f->first + i].hurt = true;
}

static void compare_read(struct crash *t, struct flight *f, int status)
{
	struct model *m = &t->m;

	if (t->cache_lost && (status == -EBADMSG || status == -ENODATA))
		note_corrupt_blocks(t, f);
	if ((status == -EIO && t->fault_hit) || t->cache_lost ||
	    (status == -EBADMSG &&
	     m->c[f->place].b[f->first + f->op.bad_block - f->op.first_block].hurt))
		return;
	for (unsigned i = 0; i < f->count; i++) {
		const struct model_block *b = &m->c[f->place].b[f->first + i];
		uint32_t want[8], got[8];

		model_now(b, want);
		if (want[0] == MODEL_BAD) {
			if (status != -ENODATA)
				model_violation(m, "place %u: bad block read as %d", f->place,
						status);
			continue;
		}
		if (status && status != -ENODATA)
			model_violation(m, "place %u block %u: read gives %d", f->place,
					f->first + i, status);
		if (!model_parse(m, f->data + (size_t)i * ASH_BLOCK_BYTES, f->place, f->first + i,
				 got))
			return;
		crash_note_mark(f->state[i], got);
		if (memcmp(want, got, sizeof(want)) && !(b->hurt && model_may_be(b, got)))
			model_violation(m, "place %u block %u: read version %u, want %u", f->place,
					f->first + i, got[0], want[0]);
		if (!b->hurt &&
		    f->crc[i] != ash_crc32c(f->data + (size_t)i * ASH_BLOCK_BYTES, ASH_BLOCK_BYTES))
			model_violation(m, "place %u block %u: checksum given is wrong", f->place,
					f->first + i);
	}
	t->n->reads++;
}

static bool had_data(const struct model_block *b)
{
	uint32_t now[8];

	model_now(b, now);
	return now[0] != 0;
}

enum sds_small_policy crash_small_policy(void *arg, uint64_t node, uint64_t chunk)
{
	const struct crash *t = arg;

	return node == MODEL_NODES ? SDS_SMALL_COPIES : t->policy;
}

uint64_t crash_lineage(void *arg, uint64_t node)
{
	return node <= MODEL_NODES ? node - 1 : 0;
}

bool crash_data_offset(const struct crash *t, unsigned place, unsigned i, uint64_t *ret_offset)
{
	uint64_t node = model_node(place), chunk = model_chunk_of(place);
	uint8_t state = ASH_BLK_INHERIT;

	sds_store_states(t->r.store, node, chunk, model_block_no(i), 1, &state);
	return state == ASH_BLK_DATA &&
	       sds_store_block_offset(t->r.store, node, chunk, model_block_no(i), ret_offset);
}

/* A relocation changes the entry but keeps all promises, so only a free ends them. */
static struct model_chunk *promised_until_freed(struct crash *t, unsigned place)
{
	bool there =
		sds_index_find(t->r.store, model_node(place), model_chunk_of(place)) != SDS_NONE;
	struct model_chunk *c = &t->m.c[place];
	bool freeing = false;

	for (struct flight *f = t->f; f < t->f + INFLIGHT; f++)
		freeing |= f->used && f->place == place && (sds_opx(&f->op)->flags & SDS_X_FREE);
	if (freeing || !there) {
		c->touched = 0;
		c->need_stamp = 0;
		c->frees++;
	}
	if (!freeing && !there) /* otherwise a crash may undo the free */
		c->equal = 0;
	c->birth = there ? 1 + c->frees : 0;
	return c;
}

/* What was promised for a chunk holds for the extent it had then. */
struct model_chunk *crash_promised(struct crash *t, unsigned place)
{
	struct model_chunk *c = &t->m.c[place];
	uint32_t ext = sds_index_find(t->r.store, model_node(place), model_chunk_of(place));
	uint64_t birth = ext == SDS_NONE ? 0 : t->r.store->ext[ext].e.birth * EXTENTS_MANY + ext;

	if (t->n->with_small)
		return promised_until_freed(t, place);
	if (birth != c->birth) {
		if (c->equal) {
			c->freed_birth = c->birth;
			c->freed_equal = c->equal;
		}
		c->touched = 0;
		c->equal = birth && birth == c->freed_birth ? c->freed_equal : 0;
		c->need_stamp = 0;
		c->birth = birth;
	}
	return c;
}

static void chunk_changed(struct crash *t, struct flight *f)
{
	struct model_chunk *c = crash_promised(t, f->place);
	struct sds_chunk_info info;

	if (c->birth == 0 || (sds_opx(&f->op)->flags & SDS_X_FREE))
		return;
	if (f->op.shrunk_at > c->need_stamp && !f->op.none_absent)
		c->need_stamp = f->op.shrunk_at;
	c->touched |= ash_regions_of(f->op.first_block, f->op.blocks);
	c->equal &= ~ash_regions_of(f->op.first_block, f->op.blocks);
	if (sds_store_lookup(t->r.store, f->op.node, f->op.chunk, &info) &&
	    info.stamp < c->need_stamp)
		model_violation(&t->m, "place %u kind %u: stamp %llu, must be %llu", f->place,
				f->op.kind, (unsigned long long)info.stamp,
				(unsigned long long)c->need_stamp);
}

static void op_done(struct sds_store_op *op, int status)
{
	struct flight *f = (struct flight *)(void *)op;
	struct crash *t = f->t;
	bool durable = op->kind != SDS_STORE_WRITE || op->fua;
	bool in_extent = sds_opx(op)->ext < t->r.store->extents;

	if (t->n->with_small && (sds_opx(op)->flags & SDS_X_FREE) && status != -ENODEV)
		crash_promised(t, f->place)->equal = 0;
	else if (t->n->with_small)
		crash_promised(t, f->place);
	f->used = false;
	t->inflight--;
	if (op->kind == SDS_STORE_FLUSH) {
		if (status && !t->fault_hit)
			model_violation(&t->m, "flush gives %d", status);
		else if (!status)
			model_flushed(&t->m, f->mark);
		return;
	}
	t->m.c[f->place].busy--;
	if (op->kind == SDS_STORE_READ && (status != -ENODEV || !t->fault_hit))
		compare_read(t, f, status);
	else if (status && status != -ENOSPC && !t->fault_hit)
		model_violation(&t->m, "kind %u gives %d", op->kind, status);
	t->n->nospace += status == -ENOSPC;
	t->n->failed_data += status == -EIO;
	for (unsigned i = 0; i < f->count; i++) {
		struct model_block *b = &t->m.c[f->place].b[f->first + i];

		if (op->kind == SDS_STORE_READ)
			b->busy = false;
		else if (status == -ENODEV)
			model_unknown(b, false);
		else if (status == -EIO && in_extent && (f->was_data >> i & 1))
			model_unknown(b, true);
		else if (status)
			model_fail(b);
		else
			model_ack(&t->m, b, durable);
		if (op->kind == SDS_STORE_WRITE && !status && in_extent)
			t->journalled[f->place][f->first + i] =
				(struct journalled_write){.ver = f->ver, .sums_seq = op->sums_seq};
	}
	if (op->kind == SDS_STORE_PRUNE && !status)
		model_flushed(&t->m, f->begun);
	if (op->kind == SDS_STORE_WRITE && !status && sds_is_small(t->r.store, sds_opx(op)->ext)) {
		t->n->small_writes++;
		t->n->small_overwrites += f->was_data != 0;
		t->n->wide += !(t->r.store->ext[sds_opx(op)->ext].e.flags & SDS_EXT_CELLS);
	}
	t->n->masks += op->kind == SDS_STORE_MASK && sds_is_mark(t->r.store, sds_opx(op)->ext);
	if (op->kind != SDS_STORE_READ && !status && f->mark)
		chunk_changed(t, f);
}

static struct flight *flight_new(struct crash *t)
{
	for (unsigned i = 0; i < INFLIGHT; i++)
		if (!t->f[i].used)
			return &t->f[i];
	return NULL;
}

static void launch(struct crash *t, struct flight *f, unsigned kind)
{
	struct sds_store_op *op = &f->op;

	memset(op, 0, sizeof(*op));
	op->kind = (uint8_t)kind;
	op->node = model_node(f->place);
	op->chunk = model_chunk_of(f->place);
	op->first_block = (uint16_t)model_block_no(f->first);
	op->blocks = (uint16_t)f->count;
	if (f->count == MODEL_BLOCKS)
		op->blocks = ASH_CHUNK_BLOCKS;
	op->gen = t->r.gen;
	op->shrunk_at = t->r.shrunk_at;
	op->change = (struct sds_change_id){op->gen, (uint32_t)op->chunk, (uint32_t)t->ops,
					    SDS_REDO_OTHER};
	op->data = f->data;
	op->crc = f->crc;
	op->state = f->state;
	op->buf_index = -1;
	op->fua = t->commits ? below(t, 16) != 0 : below(t, 6) == 0;
	if (t->masks && kind == SDS_STORE_DISCARD && below(t, 8) == 0)
		op->kind = SDS_STORE_PRUNE;
	op->none_absent = kind == SDS_STORE_WRITE && t->overwrites && below(t, 2);
	op->rebuild = below(t, 8) == 0;
	op->regions = t->ops % 16 != 0;
	if (t->n->with_small && below(t, 4) == 0)
		op->form = (uint8_t)below(t, SDS_FORM_EXTENT + 1);
	op->done = op_done;
	f->begun = t->m.clock;
	f->t = t;
	f->used = true;
	t->inflight++;
	t->ops++;
	sds_store_submit(t->r.store, op);
}

static bool range_free(struct crash *t, const struct flight *f)
{
	for (unsigned i = 0; i < f->count; i++) {
		const struct model_block *b = &t->m.c[f->place].b[f->first + i];

		if (b->busy || b->cands >= MODEL_CANDS)
			return false;
	}
	return true;
}

static unsigned choose_kind(struct crash *t)
{
	uint64_t v = below(t, 100);

	if (t->scattered && below(t, 16))
		return v < 25 ? SDS_STORE_WRITE : SDS_STORE_ZERO;
	if (v < t->weight_write)
		return SDS_STORE_WRITE;
	if (v >= 100 - t->weight_clear)
		return below(t, 6) == 0	  ? SDS_STORE_DROP
		       : below(t, 3) == 0 ? SDS_STORE_UNDO
					  : SDS_STORE_DISCARD;
	v = below(t, 10);
	if ((t->masks && below(t, 2)) || (t->n->with_small && v >= 6 && below(t, 2)))
		return SDS_STORE_MASK;
	return v < 6 ? SDS_STORE_READ : v < 9 ? SDS_STORE_ZERO : SDS_STORE_BAD;
}

/* Whole chunks go beyond the blocks of the model; that is fine for what leaves no data. */
static void widen(struct crash *t, struct flight *f, unsigned kind)
{
	if (kind == SDS_STORE_DROP ||
	    ((kind == SDS_STORE_DISCARD || kind == SDS_STORE_MASK) && below(t, 3) == 0)) {
		f->first = 0;
		f->count = MODEL_BLOCKS;
	}
}

static uint32_t data_mask(struct crash *t, const struct flight *f)
{
	uint32_t mask = 0;
	uint64_t offset;

	for (unsigned i = 0; i < f->count; i++)
		if (crash_data_offset(t, f->place, f->first + i, &offset))
			mask |= 1u << i;
	return mask;
}

static void start_op(struct crash *t)
{
	struct flight *f = flight_new(t);
	unsigned kind = choose_kind(t);
	struct model_chunk *c;
	bool real;

	if (!f || t->inflight >= t->depth)
		return;
	f->place = (t->first_place + (unsigned)below(t, t->places)) % MODEL_PLACES;
	c = &t->m.c[f->place];
	f->first = (unsigned)below(t, t->overwrites ? 2 : MODEL_BLOCKS);
	f->count = 1 + (below(t, 3) == 0 ? (unsigned)below(t, 8) : 0);
	if (t->scattered && kind == SDS_STORE_ZERO && below(t, 16))
		f->first += 16;
	if (f->first < 16 && f->first + f->count > 16)
		f->count = 16 - f->first;
	if (f->first + f->count > MODEL_BLOCKS)
		f->count = MODEL_BLOCKS - f->first;
	widen(t, f, kind);
	if (!range_free(t, f) || (kind == SDS_STORE_DROP && c->busy))
		return;
	f->ver = ++t->m.version;
	f->was_data = data_mask(t, f);
	real = kind == SDS_STORE_WRITE || kind == SDS_STORE_ZERO || kind == SDS_STORE_BAD ||
	       kind == SDS_STORE_MASK;
	for (unsigned i = 0; i < f->count; i++) {
		struct model_block *b = &c->b[f->first + i];
		uint8_t *data = f->data + (size_t)i * ASH_BLOCK_BYTES;

		real |= kind != SDS_STORE_READ && had_data(b);
		if (kind == SDS_STORE_READ) {
			b->busy = true;
			continue;
		}
		t->journalled[f->place][f->first + i].sums_seq = 0;
		model_begin(b, kind == SDS_STORE_WRITE				  ? f->ver
			       : kind == SDS_STORE_BAD				  ? MODEL_BAD
			       : kind == SDS_STORE_ZERO || kind == SDS_STORE_MASK ? MODEL_ZERO
										  : 0);
		if (kind != SDS_STORE_WRITE)
			continue;
		model_fill(data, f->place, f->first + i, f->ver);
		f->crc[i] = ash_crc32c(data, ASH_BLOCK_BYTES);
	}
	f->mark = real;
	c->busy++;
	launch(t, f, kind);
}

static void start_flush(struct crash *t)
{
	struct flight *f = flight_new(t);

	if (!f)
		return;
	f->place = f->first = f->count = 0;
	f->mark = t->m.clock;
	launch(t, f, SDS_STORE_FLUSH);
}

static bool chunk_certain(const struct model_chunk *c)
{
	for (unsigned i = 0; i < MODEL_BLOCKS; i++)
		if (c->b[i].cands)
			return false;
	return c->busy == 0;
}

static void settle_one(struct crash *t)
{
	unsigned p = (unsigned)below(t, MODEL_PLACES);

	if (!chunk_certain(&t->m.c[p]))
		return;
	sds_store_settle(t->r.store, model_node(p), model_chunk_of(p));
	crash_promised(t, p)->touched = 0;
}

/*
 * All that was done is on every copy, in caches or on disks. What is lost of it in a crash, and
 * only that, has to be marked again.
 */
static void equal_one(struct crash *t)
{
	unsigned p = (unsigned)below(t, MODEL_PLACES);
	struct model_chunk *c = crash_promised(t, p);

	for (unsigned i = 0; i < MODEL_BLOCKS; i++)
		if (c->b[i].hurt)
			return;
	if (c->busy)
		return;
	sds_store_mark(t->r.store, ++t->equal_mark);
	if (!sds_store_equal(t->r.store, model_node(p), model_chunk_of(p), t->equal_mark))
		return;
	for (unsigned i = 0; i < MODEL_BLOCKS; i++)
		model_now(&c->b[i], c->b[i].equal);
	c->touched = 0;
	c->equal = ASH_REGIONS_ALL;
	t->n->equal++;
}

static void stamp_done(void *arg, int status)
{
	struct crash *t = arg;

	t->stamping = false;
	for (unsigned i = 0; i < t->stamp_count && !status; i++) {
		const struct sds_chunk_info *info = &t->stamp_list[i];
		struct model_chunk *c = crash_promised(t, model_place(info->node, info->chunk));

		if (c->birth && c->birth == t->stamp_birth[i] && c->need_stamp < t->stamp_gen)
			c->need_stamp = t->stamp_gen;
	}
}

static void start_stamp(struct crash *t)
{
	uint64_t cursor;

	if (t->stamping)
		return;
	t->stamp_count = 0;
	for (unsigned i = 0, n = sds_store_scan(t->r.store, 0, t->stamp_list, 4, &cursor); i < n;
	     i++)
		if (t->stamp_list[i].node < CRASH_SEAL_LAYER)
			t->stamp_list[t->stamp_count++] = t->stamp_list[i];
	for (unsigned i = 0; i < t->stamp_count; i++)
		t->stamp_birth[i] = crash_promised(t, model_place(t->stamp_list[i].node,
								  t->stamp_list[i].chunk))
					    ->birth;
	t->stamping = true;
	t->stamp_gen = ++t->r.gen;
	sds_store_stamp(t->r.store, t->stamp_list, t->stamp_count, t->stamp_gen, stamp_done, t);
}

static void reserve_some(struct crash *t)
{
	unsigned p = (unsigned)below(t, MODEL_PLACES);
	uint64_t node = model_node(p), chunk = model_chunk_of(p);

	if (sds_store_reserve(t->r.store, node, chunk, below(t, 2)) == 0 && below(t, 2))
		sds_store_unreserve(t->r.store, node, chunk);
}

/* One of them is old, then. Whoever opens a store refuses it if that is all that can be read. */
static bool labels_differ(const struct crash *t)
{
	uint8_t a[ASH_BLOCK_BYTES], b[ASH_BLOCK_BYTES];

	simdisk_peek(t->r.disk, SDS_LABEL_A_OFFSET, a);
	simdisk_peek(t->r.disk, SDS_LABEL_B_OFFSET, b);
	return memcmp(a, b, sizeof(a)) != 0;
}

static bool in_mark_table(const struct crash *t, uint64_t offset)
{
	const struct sds_store *s = t->r.store;
	uint64_t ext = (offset - t->geo.data_offset) / ASH_CHUNK_BYTES;

	return s && ((s->marks.tables && ext == s->marks.table[0]) ||
		     (s->shard_tables.tables && ext == s->shard_tables.table[0]));
}

static bool fault_fits(const struct crash *t, const struct ash_disk_op *op)
{
	bool write = op->kind == ASH_DISK_WRITE;
	bool data = op->offset >= t->geo.data_offset && !in_mark_table(t, op->offset);

	switch (t->fault) {
	case FAULT_DATA:
		return write && data && !op->fua;
	case FAULT_READ:
		return op->kind == ASH_DISK_READ && (data || t->opening) &&
		       (op->offset >= SDS_JOURNAL_OFFSET || !labels_differ(t));
	case FAULT_META:
		return write && !data;
	case FAULT_FLUSH:
		return op->kind == ASH_DISK_FLUSH;
	case FAULT_FORCED:
		return write && data && op->fua;
	default:
		return false;
	}
}

static bool covers(const struct ash_disk_op *op, uint64_t at)
{
	return at && at >= op->offset && at < op->offset + op->bytes;
}

static uint64_t some_place(struct crash *t, const struct ash_disk_op *op)
{
	return op->offset + below(t, op->bytes / ASH_BLOCK_BYTES) * ASH_BLOCK_BYTES;
}

static int fault_now(void *arg, const struct ash_disk_op *op)
{
	struct crash *t = arg;

	if (((op->kind == ASH_DISK_WRITE || t->worn_blind) && covers(op, t->worn)) ||
	    (op->kind == ASH_DISK_READ && t->opening && covers(op, t->blind)))
		return -EIO;
	if (!fault_fits(t, op) || t->fault_in-- > 0)
		return 0;
	t->cache_lost = t->fault == FAULT_FLUSH || t->fault == FAULT_FORCED;
	if (t->cache_lost)
		simdisk_lose_cache(t->r.disk);
	if (t->fault == FAULT_META && below(t, 3) == 0) {
		t->worn = some_place(t, op);
		t->worn_blind = below(t, 2);
		t->n->worn++;
	}
	if (t->fault == FAULT_READ && t->opening && below(t, 4))
		t->blind = some_place(t, op);
	t->fault = FAULT_NONE;
	t->fault_hit = true;
	return -EIO;
}

static void plan(struct crash *t, unsigned within)
{
	if (t->r.store)
		t->geo = t->r.store->label.geo;
	/* The store stays away from a place that was worn, and fails where it should write there.
	 */
	t->fault_hit = t->worn || (t->r.store && t->r.store->j.worn);
	t->cache_lost = false;
	t->fault = below(t, 8) ? FAULT_NONE : (enum fault)(1 + below(t, FAULTS - 1));
	t->fault_in = (unsigned)below(t, within);
	simdisk_set_fault(t->r.disk, fault_now, t);
}

void crash_renew(struct crash *t)
{
	if (t->worn < t->geo.table_offset ||
	    (t->worn >= t->geo.csum_offset && t->worn < t->geo.data_offset) || below(t, 8) == 0)
		t->worn = 0;
}

void crash_keep_worn(struct crash *t)
{
	t->fault = FAULT_NONE;
	simdisk_set_fault(t->r.disk, fault_now, t);
}

void crash_plan_fault(struct crash *t)
{
	crash_renew(t);
	t->opening = false;
	plan(t, 40);
	if (t->fault == FAULT_DATA && t->r.store->retired >= 2)
		t->fault = FAULT_NONE; /* each may cost an extent for good */
}

void crash_plan_open_fault(struct crash *t)
{
	t->opening = true;
	t->blind = 0;
	plan(t, 10);
	if (below(t, 16) == 0) { /* after the metadata: first writes that are to be verified */
		t->fault = FAULT_READ;
		t->fault_in = 4 + (unsigned)below(t, 4);
	}
}

/* Idle write-back, checkpoints and discards start in the midst of the load. */
static void pass_time(struct crash *t)
{
	t->r.w.now_ns += (below(t, 3) ? 6 : 700) * 1000000000ull;
	t->r.w.port.turn_ns = t->r.w.now_ns;
	sds_store_pulse(t->r.store);
}

void crash_workload_step(struct crash *t)
{
	uint64_t v = below(t, 400);

	if (v < 240)
		start_op(t);
	else if (v < 246)
		start_flush(t);
	else if (v < 250)
		settle_one(t);
	else if (v < 252)
		start_stamp(t);
	else if (v < 254)
		t->r.shrunk_at = ++t->r.gen;
	else if (v < 256)
		reserve_some(t);
	else if (v < 260) /* many at once */
		for (unsigned i = 0; i < INFLIGHT; i++)
			start_op(t);
	else if (v < 272)
		equal_one(t);
	else if (v < 274)
		t->first_place = (unsigned)below(t, MODEL_PLACES);
	else if (v < (t->n->with_small ? 282U : 277U) && (!t->scattered || below(t, 8) == 0))
		pass_time(t);
	simworld_step(&t->r.w);
}
