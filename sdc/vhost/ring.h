/* SPDX-License-Identifier: MIT */
/*
 * The device side of a split virtqueue, and its journal of requests in flight.
 *
 * The guest can change the rings at any time, so each value is read once and then checked. Faults
 * are returned as static text. The journal lives in memory that the hypervisor keeps across a
 * restart of this process, and is consistent after every store.
 *
 * The journal does not migrate. If a guest moves while its server is down, QEMU resumes the ring at
 * the used index, as if requests completed in order. A request that overtakes others is therefore
 * moved ahead of them in the available ring, which the driver never reads back.
 */
#ifndef ASHLAR_SDC_VHOST_RING_H
#define ASHLAR_SDC_VHOST_RING_H

#include <endian.h>
#include <linux/virtio_ring.h>
#include <sys/uio.h>

#include "sdc/vhost/memory.h"

#define VHOST_RING_MAX 1024u
#define VHOST_SEGMENTS_MAX 126u /* advertised: with header and status, QEMU's default ring size */
#define VHOST_CHAIN_IOVS 144u	/* also for buffers that cross a region boundary */
#define VHOST_LONG_CHAIN_IOVS 1056u /* for drivers that ignore the advertised limit */
#define VHOST_TABLE_MAX 4096u	    /* descriptors of an indirect table */

/* The layout that the vhost-user specification suggests. Every later release must read it. */
struct vhost_journal {
	uint64_t features;
	uint16_t version; /* 0: new */
	uint16_t size, unused;
	uint16_t used_index; /* entries before this one in the used ring have been cleared */
	struct {
		uint8_t in_flight, padding[7];
		uint64_t order;
	} entry[VHOST_RING_MAX];
};

/* A descriptor chain with adjacent buffers merged: @readable iovecs, then the writable ones. */
struct vhost_chain {
	unsigned readable, count;
	bool too_long;		/* only its last buffers were kept, for the status */
	struct iovec *iov;	/* @short_iov or @long_iov */
	struct iovec *long_iov; /* the owner's, of VHOST_LONG_CHAIN_IOVS */
	struct iovec short_iov[VHOST_CHAIN_IOVS];
};

struct vhost_ring {
	struct vhost_memory *mem;
	uint32_t size;
	uint64_t desc_address, avail_address, used_address; /* the hypervisor's */
	uint16_t next_avail;
	bool event_index;
	struct vhost_journal *journal; /* may be NULL */

	const struct vring_desc *desc; /* NULL while the rings are not mapped */
	struct vring_avail *avail;
	struct vring_used *used;
	uint16_t next_used, published;
	/* Heads: completed from @published to @next_used, then in flight up to @next_avail. */
	uint16_t staged[VHOST_RING_MAX];
	bool reorders; /* false if the hypervisor's start index has skipped entries */
	uint64_t order;
};

/* The fault of an address that is not RAM, which is transient while memory is being remapped. */
extern const char vhost_fault_address[];

/* Translates the ring addresses; again after each change of memory. */
const char *vhost_ring_map(struct vhost_ring *ring);
/*
 * Starts a mapped ring. Sets the heads that an earlier process left in flight, in their original
 * order; the caller executes them again without vhost_ring_take().
 */
const char *vhost_ring_start(struct vhost_ring *ring, uint16_t ret_heads[VHOST_RING_MAX],
			     unsigned *ret_count);

/* Entries that the guest has added. More than ring->size is a fault. */
static inline uint16_t vhost_ring_waiting(const struct vhost_ring *ring)
{
	return (uint16_t)(le16toh(__atomic_load_n(&ring->avail->idx, __ATOMIC_ACQUIRE)) -
			  ring->next_avail);
}

/* The first waiting entry; not validated. */
static inline uint16_t vhost_ring_peek(const struct vhost_ring *ring)
{
	return le16toh(__atomic_load_n(&ring->avail->ring[ring->next_avail & (ring->size - 1)],
				       __ATOMIC_RELAXED));
}

/* @head < ring->size. */
const char *vhost_ring_read_chain(struct vhost_ring *ring, uint16_t head,
				  struct vhost_chain *chain);
/* Consumes the first waiting entry, which is @head. */
void vhost_ring_take(struct vhost_ring *ring, uint16_t head);
/* Stages a completion, which the guest sees after vhost_ring_publish(). */
void vhost_ring_complete(struct vhost_ring *ring, uint16_t head, uint32_t written_bytes);
/* Return: whether the guest wants an interrupt. */
bool vhost_ring_publish(struct vhost_ring *ring);

/* While the ring is polled, the guest need not leave its virtual CPU to notify us. */
void vhost_ring_mute(struct vhost_ring *ring);
/* Asks for notifications again. Return: false if entries are waiting, which may have none. */
bool vhost_ring_unmute(struct vhost_ring *ring);

/*
 * Passes a loss of writes across a live migration, where only guest memory travels with
 * the guest. The mark is a stopped ring whose notifications are suppressed. Set it last when
 * stopping, and take it before vhost_ring_start().
 * @for_old_servers: also sets the reserved flag that 0.3.0 reads, and that drivers ignore.
 */
void vhost_ring_mark_loss(struct vhost_ring *ring, bool for_old_servers);
bool vhost_ring_take_loss(struct vhost_ring *ring);

#endif
