/* SPDX-License-Identifier: MIT */
/*
 * Data buffers of a reactor: preallocated, 4 KiB aligned, one owner each, one thread.
 *
 * Sizes come in classes (4 KiB, 16 KiB, 64 KiB, 256 KiB, 1 MiB); each buffer also has room for the
 * checksums of its blocks. Reserves: clients cannot use the last quarter of a class, so that a
 * cluster full of their requests starves neither replication nor rebuild. What they send stops at
 * three eighths, but for an eighth that there may always be: it takes a buffer as soon as there is
 * one, before any operation gets a turn, and those that read would never have theirs. What peers
 * send leaves a sixteenth, for their questions. Building a copy cannot use the last eighth: it
 * waits for another server, which may do the same, and what that one asks of us needs a buffer,
 * too. In a data client the reserve is for answers, behind which may be those that free the rest.
 */
#ifndef ASHLAR_COMMON_PORT_BUF_H
#define ASHLAR_COMMON_PORT_BUF_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum ash_buf_class {
	ASH_BUF_CLIENT = 0, /* work that a client asked for */
	ASH_BUF_PEER = 1,   /* what a peer asks for: replication, rebuild, relay */
	ASH_BUF_BUILD = 2,  /* copies that are built from here */
	ASH_BUF_SENT = 3,   /* what clients send: data to write */
	ASH_BUF_COPIES = 4, /* the same from peers, for the copies here */
};

/**
 * struct ash_buf - one buffer.
 * @base:  4 KiB aligned memory, @bytes long.
 * @crc:   room for bytes / 4096 checksums (blocks of the buffer, in order).
 * @index: of the registered buffer for io_uring, or -1.
 */
struct ash_buf {
	uint8_t *base;
	uint32_t *crc;
	uint32_t bytes;
	int32_t index;
	bool taken;
	uint16_t size_class;
	uint16_t flags;
	struct ash_buf *next;
	struct ash_bufs *owner;
};

struct ash_bufs;

#define ASH_BUF_SIZES 5u
/* The size class (below ASH_BUF_SIZES) that a buffer of @bytes <= 1 MiB is taken from first. */
unsigned ash_buf_size_of(size_t bytes);
/* How many more buffers of at least @bytes that class of work could take now. */
unsigned ash_bufs_left(const struct ash_bufs *bufs, size_t bytes, enum ash_buf_class cls);

/**
 * ash_bufs_new() - preallocate buffers.
 * @total_bytes: about how much memory; at least one of each class exists.
 * Return: the pool, or NULL without memory. Free with ash_bufs_free() when no buffer is out.
 */
struct ash_bufs *ash_bufs_new(size_t total_bytes);
/* The same; @prepare is called for each slab before its memory is touched for the first time, which
 * is then done at once. */
struct ash_bufs *ash_bufs_new_prepared(size_t total_bytes,
				       void (*prepare)(void *slab, size_t bytes));
void ash_bufs_free(struct ash_bufs *bufs);

/**
 * ash_buf_get() - take a buffer of at least @bytes (<= 1 MiB).
 * Return: the buffer, or NULL when none is left for that class of work: the caller stops reading
 * from the connection, or queues, and has itself called by ash_bufs_wait().
 */
struct ash_buf *ash_buf_get(struct ash_bufs *bufs, size_t bytes, enum ash_buf_class cls);
/* Gives it back; NULL is fine. */
void ash_buf_put(struct ash_buf *buf);
/* It will be back who knows when, because a disk that does not answer may still use it: the pool
 * gets another one in its place, if there is memory. NULL is fine. */
void ash_buf_lend(struct ash_buf *buf);

/* A waiter is called once, from ash_buf_put(), when a buffer of a class it lacked was returned. */
struct ash_buf_waiter {
	struct ash_buf_waiter *next;
	void (*fn)(struct ash_buf_waiter *waiter);
	bool queued;
};
void ash_bufs_wait(struct ash_bufs *bufs, struct ash_buf_waiter *waiter);
void ash_bufs_unwait(struct ash_bufs *bufs, struct ash_buf_waiter *waiter);

/* Buffers out now and bytes in all, for counters and leak checks. */
size_t ash_bufs_in_use(const struct ash_bufs *bufs);
size_t ash_bufs_total(const struct ash_bufs *bufs);

/* For registering with io_uring: base address and length of the i-th slab; false past the end. */
bool ash_bufs_slab(const struct ash_bufs *bufs, unsigned i, void **ret_base, size_t *ret_bytes);

#endif
