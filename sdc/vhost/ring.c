// SPDX-License-Identifier: MIT
#include "sdc/vhost/ring.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define JOURNAL_VERSION 1
#define USED_F_LOSS 0x8000u /* the mark of 0.3.0 */
#define EVENT_LOSS_DISTANCE 0x8000u
#define LOAD16(field) le16toh(__atomic_load_n(&(field), __ATOMIC_RELAXED))

const char vhost_fault_address[] = "an address lies outside the guest's shared memory";

static __virtio16 *avail_event(const struct vhost_ring *ring)
{
	return (__virtio16 *)(void *)&ring->used->ring[ring->size];
}

static void store_field(struct vhost_ring *ring, __virtio16 *field, uint16_t value)
{
	__atomic_store_n(field, htole16(value), __ATOMIC_RELEASE);
	vhost_memory_dirty(ring->mem, field, sizeof(*field));
}

static uint16_t load_avail(const struct vhost_ring *ring, uint16_t at)
{
	return LOAD16(ring->avail->ring[at & (ring->size - 1)]);
}

/* The guest does not reuse the entry before the used index has passed @at. */
static void store_avail(struct vhost_ring *ring, uint16_t at, uint16_t head)
{
	ring->staged[at & (ring->size - 1)] = head;
	store_field(ring, &ring->avail->ring[at & (ring->size - 1)], head);
}

static uint32_t used_head(const struct vhost_ring *ring, uint16_t at)
{
	return le32toh(
		__atomic_load_n(&ring->used->ring[at & (ring->size - 1)].id, __ATOMIC_RELAXED));
}

/* ------------------------------------------------------------ start */

const char *vhost_ring_map(struct vhost_ring *ring)
{
	uint64_t n = ring->size, event = ring->event_index ? 2 : 0;
	void *desc = vhost_memory_user(ring->mem, ring->desc_address, 16 * n);
	void *avail = vhost_memory_user(ring->mem, ring->avail_address, 4 + 2 * n + event);
	void *used = vhost_memory_user(ring->mem, ring->used_address, 4 + 8 * n + event);

	ring->desc = NULL;
	if (!n || n > VHOST_RING_MAX || !powerof2(n))
		return "the ring size is not a power of two up to 1024";
	if (!desc || !avail || !used)
		return vhost_fault_address;
	if ((uintptr_t)desc % VRING_DESC_ALIGN_SIZE || (uintptr_t)avail % VRING_AVAIL_ALIGN_SIZE ||
	    (uintptr_t)used % VRING_USED_ALIGN_SIZE)
		return "a ring is misaligned";
	ring->desc = desc;
	ring->avail = avail;
	ring->used = used;
	return NULL;
}

static int by_order(const void *a, const void *b, void *orders)
{
	uint64_t x = ((const uint64_t *)orders)[*(const uint16_t *)a];
	uint64_t y = ((const uint64_t *)orders)[*(const uint16_t *)b];

	return (x > y) - (x < y);
}

/* The earlier process may have died between publishing completions and clearing their entries. */
static const char *repair_journal(struct vhost_ring *ring)
{
	struct vhost_journal *journal = ring->journal;
	uint16_t at = journal->used_index;

	if ((uint16_t)(ring->published - at) > ring->size)
		return "the used ring contradicts the journal of requests in flight";
	for (; at != ring->published; at++) {
		uint32_t head = used_head(ring, at);

		if (head < ring->size)
			journal->entry[head].in_flight = 0;
	}
	__atomic_store_n(&journal->used_index, at, __ATOMIC_RELEASE);
	return NULL;
}

/*
 * A process that died in move_ahead() left one entry twice, in place of the request that it was
 * moving. That is the first unpublished completion which the available ring does not match.
 */
static void repair_avail(struct vhost_ring *ring)
{
	uint16_t at = ring->published, waiting = vhost_ring_waiting(ring), end = at + waiting;
	uint16_t twice = end;
	uint32_t head;

	if (waiting > ring->size)
		return;
	while (at != end && load_avail(ring, at) == used_head(ring, at))
		at++;
	head = used_head(ring, at);
	for (; at != end; at++) {
		if (load_avail(ring, at) == head)
			return;
		if ((uint16_t)(at + 1) != end && load_avail(ring, at) == load_avail(ring, at + 1))
			twice = at;
	}
	if (twice != end && head < ring->size)
		store_avail(ring, twice, (uint16_t)head);
}

const char *vhost_ring_start(struct vhost_ring *ring, uint16_t ret_heads[VHOST_RING_MAX],
			     unsigned *ret_count)
{
	struct vhost_journal *journal = ring->journal;
	uint64_t orders[VHOST_RING_MAX];
	const char *fault;
	unsigned count = 0;

	*ret_count = 0;
	ring->next_used = ring->published = LOAD16(ring->used->idx);
	ring->reorders = ring->next_avail == ring->published;
	if (ring->reorders && (!journal || !journal->version))
		repair_avail(ring);
	if (!journal)
		return NULL;
	if (!journal->version) {
		journal->size = VHOST_RING_MAX;
		journal->used_index = ring->published;
		__atomic_store_n(&journal->version, JOURNAL_VERSION, __ATOMIC_RELEASE);
		return NULL;
	}
	if (journal->version != JOURNAL_VERSION)
		return "the journal of requests in flight has an unknown version";
	/* It may also have died before it logged its last stores for a migration. */
	vhost_memory_dirty(ring->mem, ring->used, 4 + 8 * ring->size);
	fault = repair_journal(ring);
	if (fault)
		return fault;
	for (uint32_t head = 0; head < ring->size; head++) {
		if (!journal->entry[head].in_flight)
			continue;
		orders[head] = journal->entry[head].order;
		ring->order = MAX(ring->order, orders[head]);
		ret_heads[count++] = (uint16_t)head;
	}
	qsort_r(ret_heads, count, sizeof(*ret_heads), by_order, orders);
	/* The hypervisor cannot know this: requests complete out of order. */
	ring->next_avail = (uint16_t)(ring->published + count);
	ring->reorders = true;
	for (unsigned i = 0; i < count; i++)
		store_avail(ring, (uint16_t)(ring->published + i), ret_heads[i]);
	*ret_count = count;
	return NULL;
}

/* ------------------------------------------------------------ descriptor chains */

/* An indirect table need not be aligned. */
static struct vring_desc read_descriptor(const void *table, uint32_t index)
{
	struct vring_desc d;

	memcpy(&d, (const uint8_t *)table + index * sizeof(d), sizeof(d));
	__asm__ volatile("" ::: "memory"); /* the compiler must not read the table again */
	return (struct vring_desc){le64toh(d.addr), le32toh(d.len), le16toh(d.flags),
				   le16toh(d.next)};
}

static void append(struct vhost_chain *chain, struct iovec buffer)
{
	if (chain->count == VHOST_CHAIN_IOVS && chain->iov == chain->short_iov) {
		chain->iov = memcpy(chain->long_iov, chain->short_iov, sizeof(chain->short_iov));
	} else if (chain->count == VHOST_LONG_CHAIN_IOVS) {
		chain->too_long = true;
		chain->readable = chain->count = 0;
	}
	chain->iov[chain->count++] = buffer;
}

/* Merges the buffer with its predecessor, unless that lies before iov[@first]. */
static const char *add_buffer(struct vhost_memory *mem, struct vhost_chain *chain, unsigned first,
			      uint64_t address, uint64_t bytes)
{
	while (bytes) {
		struct iovec *next = &chain->iov[chain->count];
		uint64_t part;
		uint8_t *data = vhost_memory_guest(mem, address, &part);

		if (!data)
			return vhost_fault_address;
		part = MIN(part, bytes);
		if (chain->count > first && (uint8_t *)next[-1].iov_base + next[-1].iov_len == data)
			next[-1].iov_len += part;
		else
			append(chain, (struct iovec){data, part});
		address += part;
		bytes -= part;
	}
	return NULL;
}

static const char *find_table(struct vhost_memory *mem, const struct vring_desc *d,
			      const void **ret_table)
{
	uint64_t room;

	if (d->flags & VRING_DESC_F_NEXT || !d->len || d->len % sizeof(*d) ||
	    d->len / sizeof(*d) > VHOST_TABLE_MAX)
		return "an indirect descriptor is malformed";
	*ret_table = vhost_memory_guest(mem, d->addr, &room);
	return *ret_table && d->len <= room ? NULL : vhost_fault_address;
}

const char *vhost_ring_read_chain(struct vhost_ring *ring, uint16_t head, struct vhost_chain *chain)
{
	const void *table = ring->desc;
	uint32_t entries = ring->size, budget = entries, index = head;
	bool indirect = false, writable = false;
	const char *fault;

	chain->readable = chain->count = 0;
	chain->too_long = false;
	chain->iov = chain->short_iov;
	while (budget--) {
		struct vring_desc d = read_descriptor(table, index);

		if (d.flags & VRING_DESC_F_INDIRECT) {
			fault = indirect ? "indirect descriptors are nested"
					 : find_table(ring->mem, &d, &table);
			if (fault)
				return fault;
			indirect = true;
			budget = entries = d.len / sizeof(d);
			index = 0;
			continue;
		}
		if (writable && !(d.flags & VRING_DESC_F_WRITE))
			return "a readable buffer follows a writable one";
		writable = d.flags & VRING_DESC_F_WRITE;
		fault = add_buffer(ring->mem, chain, writable ? chain->readable : 0, d.addr, d.len);
		if (!writable)
			chain->readable = chain->count;
		if (fault || !(d.flags & VRING_DESC_F_NEXT))
			return fault;
		index = d.next;
		if (index >= entries)
			return "a descriptor links outside its table";
	}
	return "a descriptor chain loops";
}

void vhost_ring_take(struct vhost_ring *ring, uint16_t head)
{
	if (ring->reorders)
		ring->staged[ring->next_avail & (ring->size - 1)] = head;
	ring->next_avail++;
	if (!ring->journal)
		return;
	ring->journal->entry[head].order = ++ring->order;
	__atomic_store_n(&ring->journal->entry[head].in_flight, 1, __ATOMIC_RELEASE);
}

/* ------------------------------------------------------------ completions */

/* The requests that @head has overtaken keep their order. */
static void move_ahead(struct vhost_ring *ring, uint16_t head)
{
	uint16_t at = ring->next_used;

	while (at != ring->next_avail && ring->staged[at & (ring->size - 1)] != head)
		at++;
	if (at == ring->next_used || at == ring->next_avail)
		return;
	for (; at != ring->next_used; at--)
		store_avail(ring, at, ring->staged[(at - 1U) & (ring->size - 1)]);
	store_avail(ring, at, head);
}

void vhost_ring_complete(struct vhost_ring *ring, uint16_t head, uint32_t written_bytes)
{
	unsigned slot = ring->next_used & (ring->size - 1);
	struct vring_used_elem *elem = &ring->used->ring[slot];

	*elem = (struct vring_used_elem){htole32(head), htole32(written_bytes)};
	vhost_memory_dirty(ring->mem, elem, sizeof(*elem));
	if (ring->reorders)
		move_ahead(ring, head);
	ring->staged[slot] = head;
	ring->next_used++;
}

bool vhost_ring_publish(struct vhost_ring *ring)
{
	uint16_t old = ring->published, now = ring->next_used;

	if (old == now)
		return false;
	ring->published = now;
	store_field(ring, &ring->used->idx, now);
	/* The guest must see the index before we read its wish, and before the journal changes. */
	__atomic_thread_fence(__ATOMIC_SEQ_CST);
	if (ring->journal) {
		for (uint16_t at = old; at != now; at++)
			ring->journal->entry[ring->staged[at & (ring->size - 1)]].in_flight = 0;
		__atomic_store_n(&ring->journal->used_index, now, __ATOMIC_RELEASE);
	}
	if (ring->event_index)
		return vring_need_event(LOAD16(ring->avail->ring[ring->size]), now, old);
	return !(LOAD16(ring->avail->flags) & VRING_AVAIL_F_NO_INTERRUPT);
}

/* ------------------------------------------------------------ notifications */

/*
 * An event index that is not advanced mutes the guest by itself. Without a journal, the next
 * process would take the flag of one that was killed for the mark of a loss.
 */
void vhost_ring_mute(struct vhost_ring *ring)
{
	if (!ring->event_index && ring->journal)
		store_field(ring, &ring->used->flags, VRING_USED_F_NO_NOTIFY);
}

bool vhost_ring_unmute(struct vhost_ring *ring)
{
	if (ring->event_index)
		store_field(ring, avail_event(ring), ring->next_avail);
	else
		store_field(ring, &ring->used->flags, 0);
	__atomic_thread_fence(__ATOMIC_SEQ_CST);
	return !vhost_ring_waiting(ring);
}

/* ------------------------------------------------------------ lost writes */

static uint16_t loss_event(const struct vhost_ring *ring)
{
	return (uint16_t)(ring->next_avail + EVENT_LOSS_DISTANCE);
}

void vhost_ring_mark_loss(struct vhost_ring *ring, bool for_old_servers)
{
	if (for_old_servers)
		store_field(ring, &ring->used->flags, USED_F_LOSS);
	else if (ring->event_index)
		store_field(ring, avail_event(ring), loss_event(ring));
	else
		store_field(ring, &ring->used->flags, VRING_USED_F_NO_NOTIFY);
}

bool vhost_ring_take_loss(struct vhost_ring *ring)
{
	uint16_t flags = LOAD16(ring->used->flags);

	if (flags & USED_F_LOSS) {
		store_field(ring, &ring->used->flags, 0);
		return true;
	}
	/* A process that was killed while polling left the ring muted. Its journal has the truth.
	 */
	if (ring->journal && ring->journal->version)
		return false;
	if (ring->event_index ? LOAD16(*avail_event(ring)) != loss_event(ring)
			      : !(flags & VRING_USED_F_NO_NOTIFY))
		return false;
	vhost_ring_unmute(ring);
	return true;
}
