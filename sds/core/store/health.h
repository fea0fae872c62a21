/* SPDX-License-Identifier: MIT */
/*
 * What a device has been found to be like: errors, and how fast it answers. The MDM compares the
 * devices of a pool by it (mdm/core/control/health.c) and fails out the one that is sick.
 *
 * An error counts once for each block, however often the block is read before it is written anew,
 * or can be read again: a client that repeats a read must not make a disk look worse than it is.
 *
 * Pure: no clock, no memory of its own. One thread. Zeroed memory is a device that is well.
 */
#ifndef ASHLAR_SDS_CORE_HEALTH_H
#define ASHLAR_SDS_CORE_HEALTH_H

#include <stdbool.h>
#include <stdint.h>

#define SDS_HEALTH_PLACES 256u /* blocks with errors that are remembered */
#define SDS_HEALTH_SPANS 12u
#define SDS_HEALTH_SPAN_NS 300000000000ull /* five minutes: all spans are an hour */
#define SDS_HEALTH_TIMEOUT_ERRORS 10u	   /* what one hang counts for */
#define SDS_HEALTH_WORK_BYTES                                                                      \
	(64u << 10) /* a transfer is worth 1, and 1 more for each of these                         \
		     */

enum sds_ill {
	SDS_ILL_CHECKSUM, /* a block is not what was written */
	SDS_ILL_READ,	  /* the disk cannot read it */
	SDS_ILL_WRITE,	  /* the disk cannot write */
	SDS_ILL_TIMEOUT,  /* an operation that did not end in time */
	SDS_ILLS,
};

/* Over the whole life of the device; kept in its label. */
struct sds_tally {
	uint64_t ill[SDS_ILLS];
	uint64_t healed; /* blocks written anew after an error of theirs */
};

/* How far a device is with scrubbing; kept in its label as well. */
struct sds_scrub_pos {
	uint64_t cursor;     /* in its table */
	uint64_t done;	     /* bytes looked at in this round */
	uint64_t rounds;     /* that ended */
	uint64_t run, ended; /* the last order that was heard, and carried out */
};

struct sds_health {
	struct sds_tally tally;
	uint64_t work,
		wait_ns; /* transfers since it was opened: their worth, and how long they took */
	uint64_t place[SDS_HEALTH_PLACES]; /* extent * 256 + block + 1; 0 = none */
	uint32_t places, next;
	uint64_t span; /* number of the newest one */
	uint32_t errors[SDS_HEALTH_SPANS];
	uint64_t hung_ns; /* submit time of the operation that was last counted as hanging */
};

/* A read or write of the disk has ended after @took_ns. */
void sds_health_io(struct sds_health *h, uint64_t bytes, uint64_t took_ns);

/* An error of a block, or (TIMEOUT) of the disk as a whole. Return: it was not known before. */
bool sds_health_error(struct sds_health *h, uint64_t now, enum sds_ill ill, uint32_t ext,
		      unsigned block);

/* Remembers a block that needs a repair through no fault of the disk. */
void sds_health_damaged(struct sds_health *h, uint32_t ext, unsigned block);

/* The oldest operation in flight, submitted at @oldest_ns, is late. Return: not known before. */
bool sds_health_hangs(struct sds_health *h, uint64_t now, uint64_t oldest_ns);

/* The blocks can be read again, though nobody has written them. Return: errors that are forgotten.
 */
unsigned sds_health_reads(struct sds_health *h, uint32_t ext, unsigned first, unsigned blocks);
/* The blocks have been written, or need not be read any more. Return: errors that this healed. */
unsigned sds_health_written(struct sds_health *h, uint32_t ext, unsigned first, unsigned blocks);

/* Errors of the last hour. */
uint32_t sds_health_recent(const struct sds_health *h, uint64_t now);

struct sds_hang_watch {
	uint64_t late_ns; /* submit time of the operation that was late at the last check */
};

/*
 * Checks the oldest operation in flight, submitted at @oldest_ns (0 = none).
 *
 * Return: the time that it has waited, if it was late at the previous check too; otherwise 0.
 */
uint64_t sds_hang_check(struct sds_hang_watch *w, uint64_t now, uint64_t oldest_ns,
			uint64_t limit_ns);

#endif
