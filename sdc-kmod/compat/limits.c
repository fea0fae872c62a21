// SPDX-License-Identifier: GPL-2.0-only
/* What a volume's queue takes, and how the block layer is told so. */
#include "kmod_int.h"

#include <linux/blkdev.h>

#include "compat/found.h"

#define CHUNK_SECTORS (ASH_CHUNK_BYTES >> SECTOR_SHIFT)
/* LVM's largest thin block. With a lower limit, such a pool passes no discard down. */
#define ZERO_SECTORS (1024 * CHUNK_SECTORS)
/*
 * FLUSH and FUA are always wanted: a disk with a volatile cache may be added to the pool at any
 * time, and what lies on top of ours (LVM, RAID) asks only once whether there is one.
 */

#ifndef ASK_HAS_LIMIT_FEATURES

static struct gendisk *set_features(struct gendisk *disk)
{
	if (IS_ERR(disk))
		return disk;
	blk_queue_flag_set(QUEUE_FLAG_NONROT, disk->queue);
	blk_queue_flag_clear(QUEUE_FLAG_ADD_RANDOM, disk->queue);
	blk_queue_flag_set(QUEUE_FLAG_STABLE_WRITES, disk->queue);
	blk_queue_write_cache(disk->queue, true, true);
	return disk;
}

#endif

#ifdef ASK_HAS_LIMIT_ARGUMENT

struct gendisk *ask_disk_alloc(struct blk_mq_tag_set *set, void *queuedata)
{
	struct queue_limits limits = {
		.logical_block_size = ASH_SECTOR_BYTES,
		.physical_block_size = ASH_BLOCK_BYTES,
		.io_min = ASH_BLOCK_BYTES,
		.io_opt = ASH_CHUNK_BYTES,
		.max_hw_sectors = CHUNK_SECTORS,
		.chunk_sectors = CHUNK_SECTORS,
		.max_segments = USHRT_MAX,
		.virt_boundary_mask = ASK_SEGMENT_BOUNDARY - 1,
		/* Space is freed by whole chunks; any range reads as zeros afterwards. */
		.discard_granularity = ASH_CHUNK_BYTES,
		.max_hw_discard_sectors = ZERO_SECTORS,
		.max_write_zeroes_sectors = ZERO_SECTORS,
	};

#ifdef ASK_HAS_LIMIT_FEATURES
	/* Checksums are made before the data is copied into the socket. */
	limits.features = BLK_FEAT_STABLE_WRITES | BLK_FEAT_WRITE_CACHE | BLK_FEAT_FUA;
	return blk_mq_alloc_disk(set, &limits, queuedata);
#else
	return set_features(blk_mq_alloc_disk(set, &limits, queuedata));
#endif
}

#else

struct gendisk *ask_disk_alloc(struct blk_mq_tag_set *set, void *queuedata)
{
	struct gendisk *disk = blk_mq_alloc_disk(set, queuedata);
	struct request_queue *q;

	if (IS_ERR(disk))
		return disk;
	q = disk->queue;
	blk_queue_logical_block_size(q, ASH_SECTOR_BYTES);
	blk_queue_physical_block_size(q, ASH_BLOCK_BYTES);
	blk_queue_io_min(q, ASH_BLOCK_BYTES);
	blk_queue_io_opt(q, ASH_CHUNK_BYTES);
	blk_queue_max_hw_sectors(q, CHUNK_SECTORS);
	blk_queue_chunk_sectors(q, CHUNK_SECTORS);
	blk_queue_max_segments(q, USHRT_MAX);
	blk_queue_virt_boundary(q, ASK_SEGMENT_BOUNDARY - 1);
	q->limits.discard_granularity = ASH_CHUNK_BYTES;
	blk_queue_max_discard_sectors(q, ZERO_SECTORS);
	blk_queue_max_write_zeroes_sectors(q, ZERO_SECTORS);
	return set_features(disk);
}

#endif

unsigned int ask_merge_flag(void)
{
#ifdef ASK_HAS_MERGE_FLAG
	return BLK_MQ_F_SHOULD_MERGE;
#else
	return 0;
#endif
}
