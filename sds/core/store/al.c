// SPDX-License-Identifier: MIT
/*
 * The activity log: which chunks may differ from a peer, or have checksums only in memory, after a
 * crash. A bounded cache of the unsettled mark: a chunk leaves it, when no operation is in flight,
 * by a journal record that sets the mark, never for anything that a peer would have to say (but
 * without the mark if it has been found equal since it was last changed). Before that its data and
 * its checksum page are made durable: what is not in the log cannot be lost with a cache.
 *
 * A full log evicts in batches and in extent order, so that page writes merge and a hard disk
 * serves them in one pass.
 */
#include <stdlib.h>

#include "common/base/bitmap.h"
#include "sds/core/store/store_int.h"

#define LEAVE_BATCH 64u
#define LEAVE_MAX 512u	    /* chunks leaving at a time */
#define HDD_LEAVE_MAX 96u   /* the same, while clients wait for the disk head */
#define CANDIDATES_MAX 512u /* looked at per turn */
#define SPARE_SLOTS_MAX 1024u
#define RING_SPARE_BLOCKS 256u
/* Regions of 64 extents with a hot chunk. Each costs a seek, so this bounds a clean stop. */
#define HDD_REGIONS_MAX 16384u
#define HDD_SLOTS_MAX 262144U /* bounds what a crash compares at the pace of a hard disk */

/*
 * Recovery accepts any number of hot chunks, so a device may exceed the label's capacity. The limit
 * is the last quarter of the ring, which must hold their records and a sixteenth for worn table
 * blocks.
 */
static uint32_t capacity_of(const struct sds_store *s)
{
	const struct sds_geo *g = &s->label.geo;
	uint64_t blocks = g->journal_blocks / 16 * 3, slots;

	if (g->al_capacity < SDS_AL_MAX || blocks < RING_SPARE_BLOCKS)
		return g->al_capacity;
	slots = (blocks - RING_SPARE_BLOCKS) * (SDS_JBLOCK_ROOM / SDS_JREC_HOT_BYTES);
	if (s->disk->rotational && slots > HDD_SLOTS_MAX)
		slots = HDD_SLOTS_MAX;
	return slots > g->al_capacity ? sds_min((uint32_t)slots, s->extents) : g->al_capacity;
}

/*
 * With a write-back cache, a checkpoint must name the pages of all hot chunks, and the ring holds
 * no more of those records than the label's capacity.
 */
static uint32_t usable_slots(const struct sds_store *s)
{
	return s->label.label.cache.binding ? (uint32_t)s->label.geo.al_capacity : s->al.capacity;
}

/* Evictions alone would not bound the log: the cache takes writes much faster. */
void sds_al_follow_cache(struct sds_store *s)
{
	s->al.withheld = sds_min(s->al.capacity - usable_slots(s), s->al.free_count);
	s->wake_al = true;
}

int sds_al_init(struct sds_store *s)
{
	struct sds_al *al = &s->al;

	al->capacity = capacity_of(s);
	al->hot = calloc(ASH_BITMAP_WORDS(s->extents), sizeof(*al->hot));
	al->slots = calloc(al->capacity, sizeof(*al->slots));
	al->free = calloc(al->capacity, sizeof(*al->free));
	ash_list_init(&al->lru);
	ash_list_init(&al->leaving);
	ash_list_init(&al->age);
	if (!al->slots || !al->free || !al->hot)
		return -ENOMEM;
	for (uint32_t i = 0; i < al->capacity; i++)
		al->free[i] = al->capacity - 1 - i;
	al->free_count = al->capacity;
	sds_al_follow_cache(s);
	return 0;
}

void sds_al_done(struct sds_store *s)
{
	free(s->al.slots);
	free(s->al.free);
	free(s->al.hot);
}

void sds_al_set_streaming(struct sds_store *s, struct sds_slot *slot, bool streaming)
{
	s->al.streaming = s->al.streaming - slot->streaming + streaming;
	slot->streaming = streaming;
}

static void set_hot(struct sds_store *s, struct sds_slot *slot)
{
	assert(!ash_bit_get(s->al.hot, slot->ext));
	slot->state = SDS_SLOT_HOT;
	s->al.regions += !s->al.hot[slot->ext / 64];
	ash_bit_set(s->al.hot, slot->ext);
}

static void clear_hot(struct sds_store *s, struct sds_slot *slot)
{
	assert(slot->state == SDS_SLOT_HOT && s->al.regions > 0);
	ash_bit_clear(s->al.hot, slot->ext);
	s->al.regions -= !s->al.hot[slot->ext / 64];
	sds_al_set_streaming(s, slot, false);
}

static void slot_free(struct sds_store *s, struct sds_slot *slot)
{
	struct sds_al *al = &s->al;

	assert(slot->state != SDS_SLOT_FREE && !slot->inflight);
	ash_list_remove(&slot->lru);
	ash_list_remove(&slot->age);
	ash_list_remove(&slot->wait.link);
	slot->state = SDS_SLOT_FREE;
	al->free[al->free_count++] = (uint32_t)(slot - al->slots);
	/* A log that has outgrown a new cache shrinks by every other slot, so writes go on. */
	if (al->capacity - al->free_count > usable_slots(s))
		al->withheld += s->stats.al_evictions % 2;
	else
		sds_al_follow_cache(s);
	s->wake_al = s->again = true;
}

/* ------------------------------------------------------------ staying */

bool sds_al_can_get(struct sds_store *s, uint32_t ext)
{
	if (ext != SDS_NONE && s->ext[ext].slot != SDS_NONE)
		return true;
	return s->al.free_count > s->al.withheld && (!s->q_al.head || s->retrying);
}

struct sds_slot *sds_al_get(struct sds_store *s, uint32_t ext, bool *ret_open)
{
	struct sds_al *al = &s->al;
	struct sds_slot *slot;

	*ret_open = false;
	if (s->ext[ext].slot == SDS_NONE) {
		if (!al->free_count)
			return NULL;
		slot = &al->slots[al->free[--al->free_count]];
		memset(slot, 0, sizeof(*slot));
		ash_list_init(&slot->lru);
		ash_list_init(&slot->age);
		ash_list_init(&slot->wait.link);
		slot->ext = ext;
		s->ext[ext].slot = (uint32_t)(slot - al->slots);
		*ret_open = true;
	} else {
		slot = &al->slots[s->ext[ext].slot];
		assert(slot->ext == ext && slot->state != SDS_SLOT_FREE &&
		       slot->state != SDS_SLOT_ORPHAN);
		if (slot->state != SDS_SLOT_HOT)
			al->evicting--;
		if (slot->state == SDS_SLOT_GONE) {
			ash_list_remove(&slot->wait.link);
			slot->regions = slot->records = 0;
			*ret_open = true;
		}
	}
	if (slot->state != SDS_SLOT_HOT)
		set_hot(s, slot);
	ash_bit_set(s->unsettled, ext / SDS_ENTRIES_PER_BLOCK);
	slot->inflight++;
	al->draining = false;
	slot->changed_ns = al->changed_ns = s->port->turn_ns;
	ash_list_remove(&slot->lru);
	ash_list_push_back(&al->lru, &slot->lru);
	return slot;
}

void sds_al_recorded(struct sds_store *s, struct sds_slot *slot, uint64_t seq, bool open)
{
	assert(slot->state != SDS_SLOT_FREE && seq >= slot->age_seq);
	slot->age_seq = seq;
	if (open)
		slot->open_seq = seq;
	ash_list_remove(&slot->age);
	ash_list_push_back(&s->al.age, &slot->age);
}

void sds_al_unpin(struct sds_store *s, struct sds_slot *slot)
{
	assert(slot->inflight > 0);
	if (--slot->inflight == 0) {
		if (slot->state == SDS_SLOT_ORPHAN)
			slot_free(s, slot);
		else if (s->q_al.head)
			s->again = true;
	}
}

void sds_al_drop(struct sds_store *s, uint32_t ext)
{
	struct sds_slot *slot;

	if (s->ext[ext].slot == SDS_NONE)
		return;
	slot = &s->al.slots[s->ext[ext].slot];
	assert(slot->ext == ext);
	if (slot->state != SDS_SLOT_HOT)
		s->al.evicting--;
	else
		clear_hot(s, slot);
	s->ext[ext].slot = SDS_NONE;
	if (slot->inflight == 0) {
		slot_free(s, slot);
		return;
	}
	slot->state = SDS_SLOT_ORPHAN;
	ash_list_remove(&slot->lru);
	ash_list_remove(&slot->age);
	ash_list_remove(&slot->wait.link);
}

static bool overlaps(const uint64_t map[SDS_BITMAP_WORDS], unsigned first, unsigned count)
{
	for (unsigned b = first; b < first + count; b++)
		if (map[b / 64] >> (b % 64) & 1)
			return true;
	return false;
}

uint64_t sds_al_unsealed(struct sds_store *s, struct sds_slot *slot, unsigned first, unsigned count)
{
	uint64_t sealed = sds_journal_overwritable(s);

	if (slot->fw_no <= sealed || !ASH_RULE(SEAL))
		return 0;
	if (slot->older_no > sealed && overlaps(slot->older, first, count))
		return slot->older_no;
	if (!overlaps(slot->unsealed, first, count))
		return 0;
	if (slot->older_no <= sealed) {
		memcpy(slot->older, slot->unsealed, sizeof(slot->older));
		memset(slot->unsealed, 0, sizeof(slot->unsealed));
		slot->older_no = slot->fw_no;
	}
	return slot->fw_no;
}

/* ------------------------------------------------------------ leaving */

static void left(struct sds_store *s, struct sds_jwait *wait)
{
	struct sds_slot *slot = ash_container_of(wait, struct sds_slot, wait);

	assert(slot->state == SDS_SLOT_GONE && s->al.evicting > 0);
	s->ext[slot->ext].slot = SDS_NONE;
	s->al.evicting--;
	s->stats.al_evictions++;
	slot_free(s, slot);
}

/* The durable page is trusted now; the next crash need not add to this one's losses. */
bool sds_al_name_page(struct sds_store *s, const struct sds_slot *slot)
{
	struct sds_entry *e = &s->ext[slot->ext].e;

	if (!slot->page_written || e->distrust > s->label.label.incarnation)
		return false;
	e->distrust = 0;
	e->intact = slot->page_seq;
	return true;
}

static void leave_record(struct sds_store *s, struct sds_slot *slot)
{
	struct sds_ext *ext = &s->ext[slot->ext];
	bool changed = sds_al_name_page(s, slot);
	uint64_t seq;

	assert(!slot->inflight && slot->fw_no <= s->j.sealed);
	if (ASH_RULE(EVICT_U) && ext->changed && !(ext->e.flags & SDS_EXT_UNSETTLED)) {
		ext->e.flags |= SDS_EXT_UNSETTLED;
		s->stats.unsettled++;
		changed = true;
	}
	seq = changed ? sds_journal_entry(s, SDS_JF_LEAVE, slot->ext, 0, 0, NULL, NULL)
		      : sds_journal_leave(s, slot->ext);
	ash_list_remove(&slot->lru);
	slot->state = SDS_SLOT_GONE;
	slot->wait.fn = left;
	sds_journal_wait(s, &slot->wait, seq);
}

static void page_is_written(struct sds_store *s, struct sds_slot *slot)
{
	assert(ash_list_empty(&slot->lru));
	slot->state = sds_flush_passed(s, slot->flush_ticket) ? SDS_SLOT_READY : SDS_SLOT_FLUSH;
	ash_list_push_back(&s->al.leaving, &slot->lru);
	s->again = true;
}

void sds_al_page_written(struct sds_store *s, struct sds_page *page, uint64_t seq)
{
	struct sds_slot *slot;

	if (s->ext[page->ext].slot == SDS_NONE)
		return;
	slot = &s->al.slots[s->ext[page->ext].slot];
	slot->page_seq = (uint32_t)seq;
	/* The batch of evictions or the checkpoint requests one flush for all its pages. */
	slot->flush_ticket = sds_flush_next(s);
	sds_flush_by(s, s->port->turn_ns);
	slot->page_written = true;
	if (slot->state == SDS_SLOT_PAGE) {
		if (page->dirty)
			sds_page_write(s, page);
		else
			page_is_written(s, slot);
	}
}

static void begin_leaving(struct sds_store *s, struct sds_slot *slot)
{
	struct sds_page *page = sds_page_of(s, slot->ext);

	ash_list_remove(&slot->lru);
	clear_hot(s, slot);
	s->al.evicting++;
	/* A write of the page may be in flight from an earlier attempt to leave. */
	if (page && page->dirty)
		sds_page_write(s, page);
	if (page && (page->writing || !ash_list_empty(&page->write_queue)) && ASH_RULE(LEAVE_CSUM))
		slot->state = SDS_SLOT_PAGE;
	else
		page_is_written(s, slot);
}

static bool try_leaving(struct sds_store *s, struct sds_slot *slot)
{
	if (slot->inflight || !sds_journal_durable(&s->j, slot->open_seq))
		return false;
	if (slot->fw_no > s->j.sealed) { /* its unsealed blocks would be forgotten */
		sds_want_seal(&s->j, slot->fw_no);
		return false;
	}
	begin_leaving(s, slot);
	return true;
}

/* How many chunks may stay hot. Each holds a dirty page, and reads need pages too. */
static uint32_t hot_limit(const struct sds_store *s)
{
	uint32_t limit = usable_slots(s), pages = sds_cache_size(s);

	if (limit < s->extents)
		limit -= sds_min(limit,
				 sds_min(limit / 16, SPARE_SLOTS_MAX) + 1 + (s->q_al.head != NULL));
	return pages < s->extents ? sds_min(limit, pages - pages / 8 - 1) : limit;
}

/* How many chunks have to leave now. */
static uint32_t sweep_batch(const struct sds_store *s)
{
	const struct sds_al *al = &s->al;
	uint32_t limit = hot_limit(s), hot = al->capacity - al->free_count - al->evicting;

	if (s->closing || al->streaming > SDS_AL_MAX ||
	    (s->disk->rotational && al->regions > HDD_REGIONS_MAX))
		return LEAVE_BATCH;
	return hot > limit ? sds_min(hot - limit + limit / 16, LEAVE_BATCH) : 0;
}

/* The next hot extent from the cursor on, wrapping around. There must be one. */
static uint32_t next_hot(struct sds_store *s)
{
	uint32_t words = ASH_BITMAP_WORDS(s->high), word = s->al.cursor / 64 % words, ext;
	uint64_t bits = s->al.hot[word] & (~0ull << (s->al.cursor % 64));

	while (!bits) {
		word = word + 1 < words ? word + 1 : 0;
		bits = s->al.hot[word];
	}
	ext = word * 64 + (uint32_t)__builtin_ctzll(bits);
	s->al.cursor = ext + 1;
	return ext;
}

static void sweep(struct sds_store *s, uint32_t batch)
{
	struct sds_al *al = &s->al;
	uint32_t looks = sds_min(al->capacity - al->free_count - al->evicting, CANDIDATES_MAX);

	for (; batch && looks && al->regions; looks--) {
		batch -= try_leaving(s, &al->slots[s->ext[next_hot(s)].slot]);
		al->swept = true;
	}
}

/* @writes: how many pages may still be written for that; it counts down. */
static void evict_older(struct sds_store *s, uint64_t before_ns, uint64_t most, uint32_t *writes)
{
	ash_list_each_safe(it, &s->al.lru) {
		struct sds_slot *slot = ash_container_of(it, struct sds_slot, lru);
		const struct sds_page *page;
		bool dirty;

		if (!most-- || s->al.evicting >= LEAVE_MAX || slot->changed_ns >= before_ns)
			break;
		page = sds_page_of(s, slot->ext);
		dirty = page && page->dirty;
		if (dirty && !*writes)
			break;
		*writes -= try_leaving(s, slot) && dirty;
	}
}

void sds_al_evict_idle(struct sds_store *s, uint64_t most)
{
	if (s->port->turn_ns >= SDS_IDLE_NS)
		evict_older(s, s->port->turn_ns - SDS_IDLE_NS + 1, most, &(uint32_t){UINT32_MAX});
}

static bool is_flush_due(const struct sds_store *s)
{
	return s->q_al.head || s->q_page.head ||
	       (ash_list_empty(&s->pages.write_queue) && !s->pages.spans_busy);
}

static bool has_expired_slot(const struct sds_al *al)
{
	return !ash_list_empty(&al->lru) &&
	       ash_container_of(al->lru.next, struct sds_slot, lru)->changed_ns < al->expired_ns;
}

void sds_al_run(struct sds_store *s)
{
	struct sds_al *al = &s->al;
	bool shared_head = s->disk->rotational && s->ops;
	uint32_t most = shared_head ? HDD_LEAVE_MAX : LEAVE_MAX, batch = sweep_batch(s);

	al->urgent = batch || (al->urgent && al->evicting && !al->draining);
	if (al->regions && al->evicting + LEAVE_BATCH <= most) {
		if (batch || al->draining)
			sweep(s, batch ? batch : LEAVE_BATCH);
		else if (has_expired_slot(al))
			evict_older(s, al->expired_ns, LEAVE_BATCH, &al->expiry_writes);
	}
	/* The leave records of a batch share one seek to the journal. */
	if (s->disk->rotational && !al->urgent && !ash_list_empty(&s->pages.write_queue))
		return;
	ash_list_each_safe(it, &al->leaving) {
		struct sds_slot *slot = ash_container_of(it, struct sds_slot, lru);

		if (slot->state == SDS_SLOT_FLUSH && !sds_flush_passed(s, slot->flush_ticket)) {
			if (is_flush_due(s))
				sds_flush_request(s, slot->flush_ticket);
			break;
		}
		slot->state = SDS_SLOT_READY;
		if (!sds_journal_room(s, SDS_J_PEER, sds_jrec_entry_bytes(0)))
			break;
		leave_record(s, slot);
	}
}
