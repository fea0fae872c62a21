// SPDX-License-Identifier: MIT
#include "sds/core/seal/draw.h"

#include <sys/param.h>

#include "common/base/root.h"

/* That the chunk's rank is below @next_rank. */
static double probability(const struct draw_item *item, uint32_t next_rank)
{
	return MIN(1, ((double)next_rank + 1) * item->weight / ((double)UINT32_MAX + 1));
}

struct draw_result draw_estimate(const struct draw_item *items, uint32_t count, uint32_t next_rank,
				 uint64_t plain_bytes)
{
	double plain = 0, mirrored = 0, shards = 0, read = 0, variance = 0, scale, ratio, unseen;

	if (!count)
		return (struct draw_result){0, plain_bytes, plain_bytes / 2};
	for (const struct draw_item *item = items; item < items + count; item++) {
		double p = probability(item, next_rank);

		plain += item->plain_bytes / p;
		mirrored += item->mirrored_bytes / p;
		shards += item->shard_bytes / p;
		read += item->plain_bytes;
	}
	scale = (double)plain_bytes / plain;
	ratio = (mirrored + shards) / plain;
	for (const struct draw_item *item = items; item < items + count; item++) {
		double p = probability(item, next_rank);
		double miss = item->mirrored_bytes + item->shard_bytes - ratio * item->plain_bytes;

		variance += (1 - p) * (miss * scale / p) * (miss * scale / p);
	}
	/* A uniform sample can have missed rare incompressible chunks, so one more is assumed. */
	unseen = MAX(0, (double)plain_bytes - read) * (1 - ratio) / count;
	return (struct draw_result){(uint64_t)(mirrored * scale + 0.5),
				    (uint64_t)(shards * scale + 0.5),
				    (uint64_t)ash_square_root(variance + unseen * unseen)};
}
