// SPDX-License-Identifier: MIT
#include "sds/core/pg/change_log.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"

#define FIRST_ROOM 4U

/* Numbers wrap around. */
static bool is_before(uint32_t a, uint32_t b)
{
	return (int32_t)(a - b) < 0;
}

/* The last entry of a full log stands for all later changes, and is trimmed after the newest. */
static void overflow(struct sds_change_log *log, const struct sds_change *change)
{
	struct sds_change *last = &log->entry[log->count - 1];
	bool same_term = (last->gen < log->term_gen) == (change->gen < log->term_gen);

	if (same_term ? is_before(last->number, change->number) : last->gen < change->gen)
		last->number = change->number;
	if (last->gen < change->gen)
		last->gen = change->gen;
	last->device = 0;
	last->first = last->blocks = 0;
}

void change_log_add(struct sds_change_log *log, const struct sds_change *change)
{
	if (log->count == CHANGE_LOG_MAX) {
		overflow(log, change);
		return;
	}
	if (log->count == log->room) {
		log->room = log->room ? 2 * log->room : FIRST_ROOM;
		log->entry = ash_xrealloc(log->entry, log->room * sizeof(*log->entry));
	}
	log->entry[log->count++] = *change;
}

/* A primary sends watermarks only after it has reconciled, so earlier terms are complete too. */
void change_log_trim(struct sds_change_log *log, uint64_t gen, uint32_t stable)
{
	uint32_t kept = 0;

	if (gen < log->term_gen || (gen == log->stable_gen && stable == log->stable))
		return;
	log->stable = stable;
	log->stable_gen = gen;
	for (uint32_t i = 0; i < log->count; i++)
		if (log->entry[i].gen >= log->term_gen && !is_before(log->entry[i].number, stable))
			log->entry[kept++] = log->entry[i];
	log->count = kept;
}

void change_log_clear(struct sds_change_log *log)
{
	free(log->entry);
	log->entry = NULL;
	log->count = log->room = 0;
}

bool change_log_has(const struct sds_change_log *log, uint64_t device,
		    const struct sds_change *change)
{
	for (uint32_t i = 0; i < log->count; i++) {
		const struct sds_change *e = &log->entry[i];

		if (e->number == change->number && e->gen == change->gen && e->device == device &&
		    e->node == change->node && e->chunk == change->chunk)
			return true;
	}
	return false;
}

bool change_log_overflowed(const struct sds_change_log *log)
{
	for (uint32_t i = 0; i < log->count; i++)
		if (!log->entry[i].blocks)
			return true;
	return false;
}

uint32_t change_log_encode(const struct sds_change_log *log, uint64_t device, uint8_t *out)
{
	for (uint32_t i = 0; i < log->count; i++) {
		const struct sds_change *e = &log->entry[i];
		struct ash_wire_change wire = {
			.node = ash_put64(e->node),
			.chunk = ash_put64(e->chunk),
			.gen = ash_put64(e->gen),
			.number = ash_put32(e->number),
			.blocks = ash_put16(e->blocks),
			.first = (uint8_t)e->first,
			.applied = e->device == device,
		};

		memcpy(out + i * sizeof(wire), &wire, sizeof(wire));
	}
	return log->count * (uint32_t)sizeof(struct ash_wire_change);
}

int change_log_decode(struct sds_change_log *log, uint64_t device, const uint8_t *data,
		      uint32_t bytes)
{
	struct ash_wire_change wire;

	if (bytes % sizeof(wire))
		return -EBADMSG;
	for (uint32_t at = 0; at < bytes; at += sizeof(wire)) {
		memcpy(&wire, data + at, sizeof(wire));
		if (wire.applied > 1 || wire.first + ash_get16(wire.blocks) > (int)ASH_CHUNK_BLOCKS)
			return -EBADMSG;
		change_log_add(log, &(struct sds_change){.node = ash_get64(wire.node),
							 .chunk = ash_get64(wire.chunk),
							 .gen = ash_get64(wire.gen),
							 .device = wire.applied ? device : 0,
							 .number = ash_get32(wire.number),
							 .first = wire.first,
							 .blocks = ash_get16(wire.blocks)});
	}
	return 0;
}
