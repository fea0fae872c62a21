// SPDX-License-Identifier: GPL-2.0-only
/* A disk is allocated with its limits. Linux 6.9 and 6.10 have that, but no feature flags yet. */
#include <linux/blk-mq.h>

struct gendisk *probe(struct blk_mq_tag_set *set);

struct gendisk *probe(struct blk_mq_tag_set *set)
{
	struct queue_limits limits = {};

	return blk_mq_alloc_disk(set, &limits, NULL);
}
