// SPDX-License-Identifier: MIT
#include "common/map/charge.h"

#include <sys/param.h>

struct ash_charge ash_charge(const struct ash_usage *u, const struct ash_sealing *sealing)
{
	struct ash_charge c = {.mirrors = u->n[ASH_USAGE_THIN] * ASH_BLOCK_BYTES,
			       .unsealed = u->n[ASH_USAGE_EXEMPT] * ASH_CHUNK_BYTES};
	uint64_t blocks = u->n[ASH_USAGE_STREAM];

	if (!sealing->data_shards) {
		c.unsealed += u->n[ASH_USAGE_STUBS] * ASH_CHUNK_BYTES;
		return c;
	}
	if (!sealing->compression)
		blocks = MAX(blocks, u->n[ASH_USAGE_VISIBLE]);
	blocks += blocks * sealing->parity_shards / sealing->data_shards;
	blocks -= MIN(blocks, u->n[ASH_USAGE_NARROW]); /* the leader charges those */
	c.shards = MAX(blocks, u->n[ASH_USAGE_SHARDS]) * ASH_BLOCK_BYTES;
	return c;
}

uint64_t ash_own_charge(const struct ash_usage *u, const struct ash_sealing *sealing,
			unsigned replicas)
{
	struct ash_charge c = ash_charge(u, sealing);

	return c.mirrors + c.unsealed + (sealing->cold ? 0 : c.shards / replicas);
}
