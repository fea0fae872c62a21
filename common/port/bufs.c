// SPDX-License-Identifier: MIT
/*
 * One slab per size class, page aligned; free buffers of a class form a stack, so that the memory
 * used last (and still in cache) is used next.
 */
#include <assert.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "common/port/buf.h"
#include "common/port/buf_trim.h"

#define CLASSES ASH_BUF_SIZES
#define LENT 1u /* flags: another one is in its place */
#define SENT 2u /* counts in buf_class.sent */
#define BLOCK 4096u
#define LARGE_PAGE (2u << 20)

static const uint32_t class_bytes[CLASSES] = {4096, 16384, 65536, 262144, 1048576};
/* Share of the memory for each class, in 1/16. */
static const uint32_t class_share[CLASSES] = {3, 2, 3, 3, 5};

/* Taken from the heap, to stand in for one that is lent. */
struct extra {
	struct ash_buf buf;
	struct extra *next;
};

struct buf_class {
	uint8_t *slab;
	size_t slab_bytes;
	uint32_t *crcs;
	struct ash_buf *bufs, *free;
	uint32_t count, free_count; /* lent buffers count as free */
	uint32_t reserve[5];	    /* free buffers that each kind of work leaves to others */
	uint32_t sent, sent_least;  /* of ASH_BUF_SENT: out now, and how many there may always be */
	struct extra *extras;
	struct ash_buf *free_extras;
};

struct ash_bufs {
	struct buf_class cls[CLASSES];
	struct ash_buf_waiter *first, **last;
	size_t in_use;
};

/* Large ones begin on the border of a large page. */
static void *slab_new(size_t bytes, void (*prepare)(void *slab, size_t bytes))
{
	void *slab;

	if (posix_memalign(&slab, bytes < LARGE_PAGE ? BLOCK : LARGE_PAGE, bytes))
		return NULL;
	if (prepare)
		prepare(slab, bytes);
	return slab;
}

static bool class_init(struct ash_bufs *bufs, unsigned i, size_t total,
		       void (*prepare)(void *slab, size_t bytes))
{
	struct buf_class *c = &bufs->cls[i];
	uint32_t crcs = class_bytes[i] / BLOCK;
	uint32_t count = (uint32_t)(total / 16 * class_share[i] / class_bytes[i]);

	/* At least a few, or one big request would own the class. */
	c->count = count < 4 ? 4 : count;
	c->reserve[ASH_BUF_CLIENT] = c->count / 4;
	c->reserve[ASH_BUF_SENT] = c->count < 8 ? c->count / 2 : c->count * 3 / 8;
	c->sent_least = c->count < 8 ? 1 : c->count / 8;
	/* Less than those that wait for a peer leave: or two may wait for each other. */
	c->reserve[ASH_BUF_COPIES] = c->count / 16;
	c->reserve[ASH_BUF_BUILD] = c->count < 8 ? 1 : c->count / 8;
	c->slab_bytes = (size_t)c->count * class_bytes[i];
	c->slab = slab_new(c->slab_bytes, prepare);
	c->crcs = calloc((size_t)c->count * crcs, sizeof(uint32_t));
	c->bufs = calloc(c->count, sizeof(struct ash_buf));
	if (!c->slab || !c->crcs || !c->bufs)
		return false;
	if (prepare)
		memset(c->slab, 0, c->slab_bytes); /* fault the pages in now, not in an I/O */
	for (uint32_t j = c->count; j-- > 0;) {
		struct ash_buf *b = &c->bufs[j];

		*b = (struct ash_buf){.base = c->slab + (size_t)j * class_bytes[i],
				      .crc = c->crcs + (size_t)j * crcs,
				      .bytes = class_bytes[i],
				      .index = (int32_t)i,
				      .size_class = (uint16_t)i,
				      .next = c->free,
				      .owner = bufs};
		c->free = b;
	}
	c->free_count = c->count;
	return true;
}

struct ash_bufs *ash_bufs_new_prepared(size_t total_bytes,
				       void (*prepare)(void *slab, size_t bytes))
{
	struct ash_bufs *bufs = calloc(1, sizeof(*bufs));

	if (!bufs)
		return NULL;
	bufs->last = &bufs->first;
	for (unsigned i = 0; i < CLASSES; i++)
		if (!class_init(bufs, i, total_bytes, prepare)) {
			ash_bufs_free(bufs);
			return NULL;
		}
	return bufs;
}

struct ash_bufs *ash_bufs_new(size_t total_bytes)
{
	return ash_bufs_new_prepared(total_bytes, NULL);
}

static void free_extra(struct extra *x)
{
	free(x->buf.base);
	free(x->buf.crc);
	free(x);
}

void ash_bufs_trim(struct ash_bufs *bufs)
{
	bool any = false;

	for (struct buf_class *c = bufs->cls; c < bufs->cls + CLASSES; c++) {
		any |= c->free_extras != NULL;
		c->free_extras = NULL;
		for (struct extra **at = &c->extras, *x; (x = *at);) {
			if (x->buf.taken) {
				at = &x->next;
				continue;
			}
			*at = x->next;
			free_extra(x);
		}
	}
	if (any)
		malloc_trim(0);
}

static void free_extras(struct buf_class *c)
{
	struct extra *x;

	while ((x = c->extras)) {
		c->extras = x->next;
		free_extra(x);
	}
}

void ash_bufs_free(struct ash_bufs *bufs)
{
	if (!bufs)
		return;
	for (unsigned i = 0; i < CLASSES; i++) {
		free(bufs->cls[i].slab);
		free(bufs->cls[i].crcs);
		free(bufs->cls[i].bufs);
		free_extras(&bufs->cls[i]);
	}
	free(bufs);
}

unsigned ash_buf_size_of(size_t bytes)
{
	unsigned i = 0;

	while (i + 1 < CLASSES && bytes > class_bytes[i])
		i++;
	return i;
}

unsigned ash_bufs_left(const struct ash_bufs *bufs, size_t bytes, enum ash_buf_class cls)
{
	unsigned left = 0;

	for (unsigned i = ash_buf_size_of(bytes); i < CLASSES; i++)
		if (bufs->cls[i].free_count > bufs->cls[i].reserve[cls])
			left += bufs->cls[i].free_count - bufs->cls[i].reserve[cls];
	return left;
}

/* Clients that take no answers must not keep all others from sending anything. */
static uint32_t reserve_of(const struct buf_class *c, enum ash_buf_class cls)
{
	return c->reserve[cls == ASH_BUF_SENT && c->sent < c->sent_least ? ASH_BUF_CLIENT : cls];
}

static struct ash_buf *stand_in(struct buf_class *c, const struct ash_buf *for_it)
{
	struct extra *x = calloc(1, sizeof(*x));

	if (!x)
		return NULL;
	x->buf = (struct ash_buf){.base = aligned_alloc(BLOCK, for_it->bytes),
				  .crc = calloc(for_it->bytes / BLOCK, sizeof(uint32_t)),
				  .bytes = for_it->bytes,
				  .index = -1,
				  .size_class = for_it->size_class,
				  .owner = for_it->owner};
	if (!x->buf.base || !x->buf.crc) {
		free_extra(x);
		return NULL;
	}
	x->next = c->extras;
	c->extras = x;
	return &x->buf;
}

/* Slabs go first, because they are registered with the kernel and with RDMA adapters. */
static struct ash_buf *take(struct buf_class *c)
{
	struct ash_buf **list = c->free ? &c->free : &c->free_extras, *b = *list;

	if (!b)
		return stand_in(c, c->bufs);
	*list = b->next;
	return b;
}

/* Takes from the smallest class that fits; a full class borrows from the next one, so that a
 * burst of one size does not stall while others have room. */
struct ash_buf *ash_buf_get(struct ash_bufs *bufs, size_t bytes, enum ash_buf_class cls)
{
	for (unsigned i = 0; i < CLASSES; i++) {
		struct buf_class *c = &bufs->cls[i];
		struct ash_buf *b;

		if (bytes > class_bytes[i] || c->free_count <= reserve_of(c, cls))
			continue;
		b = take(c);
		if (!b)
			continue;
		c->free_count--;
		bufs->in_use++;
		b->next = NULL;
		b->taken = true;
		b->flags = cls == ASH_BUF_SENT ? SENT : 0;
		c->sent += cls == ASH_BUF_SENT;
		return b;
	}
	return NULL;
}

/* Calls those that wait now, once each: one that still lacks a buffer queues itself anew, behind
 * the others. Taken out one by one, so that a callback may unwait anybody. */
static void wake(struct ash_bufs *bufs)
{
	unsigned waiting = 0;

	for (struct ash_buf_waiter *w = bufs->first; w; w = w->next)
		waiting++;
	while (waiting-- > 0 && bufs->first) {
		struct ash_buf_waiter *w = bufs->first;

		ash_bufs_unwait(bufs, w);
		w->fn(w);
	}
}

/* Its place in the pool is free again. */
static void uncount(struct ash_buf *buf)
{
	struct ash_bufs *bufs = buf->owner;
	struct buf_class *c = &bufs->cls[buf->size_class];

	c->sent -= (buf->flags & SENT) != 0;
	c->free_count++;
	bufs->in_use--;
	if (bufs->first)
		wake(bufs);
}

void ash_buf_put(struct ash_buf *buf)
{
	struct buf_class *c;
	struct ash_buf **list;

	if (!buf)
		return;
	assert(buf->taken);
	buf->taken = false;
	c = &buf->owner->cls[buf->size_class];
	list = buf->index < 0 ? &c->free_extras : &c->free;
	buf->next = *list;
	*list = buf;
	if (!(buf->flags & LENT))
		uncount(buf);
	else if (buf->owner->first) /* a stand-in may have lacked memory */
		wake(buf->owner);
}

void ash_buf_lend(struct ash_buf *buf)
{
	if (!buf || buf->flags & LENT)
		return;
	buf->flags |= LENT;
	uncount(buf);
}

void ash_bufs_wait(struct ash_bufs *bufs, struct ash_buf_waiter *waiter)
{
	if (waiter->queued)
		return;
	waiter->queued = true;
	waiter->next = NULL;
	*bufs->last = waiter;
	bufs->last = &waiter->next;
}

void ash_bufs_unwait(struct ash_bufs *bufs, struct ash_buf_waiter *waiter)
{
	struct ash_buf_waiter **p = &bufs->first;

	if (!waiter->queued)
		return;
	while (*p != waiter)
		p = &(*p)->next;
	*p = waiter->next;
	if (!*p)
		bufs->last = p;
	waiter->queued = false;
}

size_t ash_bufs_in_use(const struct ash_bufs *bufs)
{
	return bufs->in_use;
}

size_t ash_bufs_total(const struct ash_bufs *bufs)
{
	size_t total = 0;

	for (unsigned i = 0; i < CLASSES; i++)
		total += bufs->cls[i].slab_bytes;
	return total;
}

bool ash_bufs_slab(const struct ash_bufs *bufs, unsigned i, void **ret_base, size_t *ret_bytes)
{
	if (i >= CLASSES)
		return false;
	*ret_base = bufs->cls[i].slab;
	*ret_bytes = bufs->cls[i].slab_bytes;
	return true;
}
