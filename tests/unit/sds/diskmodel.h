/* SPDX-License-Identifier: MIT */
/*
 * The real store on a timing model of a disk of any size, in virtual time.
 *
 * Labels, journal and table are stored. All data is zeros and checksum pages are synthesised to
 * match, so the model measures costs and cannot detect lost data.
 *
 * The hard disk has 7,200 rpm, 150 MB/s, seeks of 0.7 to 15.5 ms (8.6 ms on average) and no cache.
 * Of its oldest @window requests it serves the one it can reach first, or one that is 500 ms old.
 * The SSD takes 10 us per request plus 2 GB/s, in order, and has a volatile cache.
 */
#ifndef ASHLAR_TESTS_UNIT_SDS_DISKMODEL_H
#define ASHLAR_TESTS_UNIT_SDS_DISKMODEL_H

#include "sds/core/cache/cache.h"
#include "sds/core/store/store_int.h"
#include "tests/unit/sds/simdisk.h"
#include "tests/unit/sds/spindle.h"
#include "tests/unit/sds/ssdmodel.h"

#define DISKMODEL_QUEUE 512u
#define DISKMODEL_DEPTH_MAX 128u
#define DISKMODEL_SECOND 1000000000ull

struct diskmodel_counts {
	uint64_t requests, read_bytes, write_bytes, flushes, table_writes, discards, discard_bytes;
};

struct diskmodel {
	struct ash_disk disk;
	struct simworld world;
	struct sds_geo geo;
	struct sds_store *store;
	struct sds_dcache *dcache; /* if set, the store is opened on it */
	struct ssdmodel ssd;
	struct ash_list retired;
	uint64_t p99_ns;   /* of the last run */
	uint64_t punch_ns; /* added per discarded MiB */
	uint8_t *metadata;
	/* If set, it fills reads of the data extents. */
	void (*synthesise)(const struct diskmodel *m, const struct ash_disk_op *op);
	struct ash_disk_op *queue[DISKMODEL_QUEUE], *active;
	unsigned queued, window;
	struct spindle spindle;
	uint64_t active_end_ns, pulse_ns;
	uint64_t next_block; /* of sequential loads */
	struct diskmodel_counts counts;
	uint32_t mark;
	bool finished, serving;
	bool mirrored; /* a peer finds all chunks equal every 20 s */
};

/* A formatted disk that holds chunks 0 to @chunks - 1 of node 1, or as many as fit. */
void diskmodel_init(struct diskmodel *m, uint64_t bytes, bool rotational, uint64_t chunks);
void diskmodel_done(struct diskmodel *m);
void diskmodel_open(struct diskmodel *m, struct sds_cache *cache);
void diskmodel_close(struct diskmodel *m);
void diskmodel_crash(struct diskmodel *m);
void diskmodel_step(struct diskmodel *m);
void diskmodel_idle(struct diskmodel *m, unsigned seconds);

struct diskmodel_load {
	uint64_t ios, chunks;
	unsigned depth, read_percent, read_blocks, write_blocks;
	unsigned stride;		  /* every so many chunks, in order; 0 = random */
	bool drop;			  /* chunks are freed instead of written */
	bool bare;			  /* straight to the disk */
	bool sequential;		  /* block by block, from where the last such run ended */
	unsigned hot_percent, hot_stride; /* of the I/Os, on one chunk in so many */
	unsigned seconds;		  /* if set, no I/O starts later */
};

/* Resets m->counts first. Return: I/Os per virtual second. */
double diskmodel_run(struct diskmodel *m, const struct diskmodel_load *load);

#endif
