// SPDX-License-Identifier: MIT
#include "sds/core/seal/heat.h"

#include "common/shared/chunk_pg.h"
#include "proto/wire/wire.h"

bool seal_heat_read(struct seal_heat *heat, uint64_t layer, uint64_t chunk, unsigned blocks,
		    uint32_t now_s)
{
	uint64_t hash = ash_mix64(ash_mix64(layer) + chunk);
	struct seal_heat_slot *slot = &heat->slot[hash % SEAL_HEAT_SLOTS];
	uint32_t tag = (uint32_t)(hash >> 32);

	if (!slot->visits || slot->tag != tag || now_s - slot->since_s > SEAL_HEAT_WINDOW_S)
		*slot = (struct seal_heat_slot){
			.tag = tag, .since_s = now_s, .visit_s = now_s, .visits = 1};
	if (now_s - slot->visit_s >= SEAL_HEAT_GAP_S) {
		slot->visit_s = now_s;
		slot->visits++;
	}
	slot->blocks = (uint16_t)(slot->blocks + blocks);
	if (slot->visits < SEAL_HEAT_VISITS &&
	    slot->blocks < SEAL_HEAT_FULL_READS * ASH_CHUNK_BLOCKS)
		return false;
	slot->visits = 0;
	return true;
}
