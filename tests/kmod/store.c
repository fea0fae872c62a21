/* SPDX-License-Identifier: MIT */
/*
 * What the two copies of the volume hold: the same, but for what lies in their caches only. That
 * may be lost.
 *
 * It also knows what a flush stands for, more strictly than the answers to later reads would show:
 * what was acknowledged before the flush began is safe on both copies, or the flush has to fail.
 * And a write that is carried out again must not replace a newer one.
 */
#include <string.h>

#include "tests/kmod/kmod_sim.h"

#define WRITES_KEPT 4

struct sector {
	uint64_t writes[WRITES_KEPT]; /* their numbers, the latest first; 0: zeros */
	uint64_t written_at, acked_at;
	uint64_t told_at; /* that it was lost; 0: not yet */
	uint8_t owes;	  /* bit of each copy on which it is not yet safe */
	bool lost;	  /* while only caches had it; and nothing has replaced it */
};

/* One volume after the other. */
static uint8_t now[KM_VOLUMES * KM_SECTORS][ASH_SECTOR_BYTES];
static uint8_t safe[2][KM_VOLUMES * KM_SECTORS][ASH_SECTOR_BYTES];
static struct sector sectors_of[KM_VOLUMES * KM_SECTORS];
static unsigned last_group;

void km_store_read(unsigned volume, uint64_t sector, uint32_t sectors, uint8_t *to)
{
	memcpy(to, now[volume * KM_SECTORS + sector], (size_t)sectors * ASH_SECTOR_BYTES);
}

static void make_safe(uint64_t sector, unsigned copies)
{
	copies &= sectors_of[sector].owes;
	for (unsigned i = 0; i < 2; i++)
		if (copies & 1u << i)
			memcpy(safe[i][sector], now[sector], ASH_SECTOR_BYTES);
	sectors_of[sector].owes &= (uint8_t)~copies;
}

/* Each write has its number in the second word of every sector (tests/sim/checks/history.c). */
static void check_order(uint64_t sector, const uint8_t *data)
{
	uint64_t *writes = sectors_of[sector].writes, number = 0;

	if (data)
		memcpy(&number, data + sizeof(number), sizeof(number));
	if (number == writes[0])
		return;
	for (unsigned i = 1; i < WRITES_KEPT && number; i++)
		if (writes[i] == number)
			sim_fail(&km_world, "order",
				 "sector %llu: write %llu came again after %llu",
				 (unsigned long long)sector, (unsigned long long)number,
				 (unsigned long long)writes[0]);
	memmove(writes + 1, writes, (WRITES_KEPT - 1) * sizeof(*writes));
	writes[0] = number;
}

void km_store_write(unsigned volume, uint64_t sector, uint32_t sectors, const uint8_t *from,
		    bool durable)
{
	size_t bytes = (size_t)sectors * ASH_SECTOR_BYTES;

	last_group = km_group(sector * ASH_SECTOR_BYTES);
	sector += volume * KM_SECTORS;
	if (from)
		memcpy(now[sector], from, bytes);
	else
		memset(now[sector], 0, bytes);
	for (uint64_t i = sector; i < sector + sectors; i++) {
		check_order(i, from ? now[i] : NULL);
		sectors_of[i].owes = 3;
		sectors_of[i].written_at = km_world.now;
		sectors_of[i].lost = false;
		if (durable)
			make_safe(i, 3);
	}
}

bool km_store_is_unused(unsigned volume, uint64_t chunk)
{
	static const uint8_t zeros[ASH_SECTOR_BYTES];
	uint64_t first = volume * KM_SECTORS + chunk * KM_CHUNK_SECTORS;

	for (uint64_t i = first; i < first + KM_CHUNK_SECTORS; i = km_next_sector(i))
		if (memcmp(now[i], zeros, sizeof(zeros)) != 0)
			return false;
	for (uint64_t i = first; i < first + KM_CHUNK_SECTORS; i = km_next_sector(i)) {
		make_safe(i, 3);
		sectors_of[i].lost = false;
	}
	return true;
}

void km_store_replace(unsigned volume, uint64_t sector, uint32_t sectors, const uint8_t *from)
{
	memcpy(now[volume * KM_SECTORS + sector], from, (size_t)sectors * ASH_SECTOR_BYTES);
}

void km_store_flush(unsigned volume, const unsigned copies[KM_GROUPS])
{
	for (uint64_t chunk = 0; chunk < KM_CHUNKS; chunk++) {
		unsigned which = copies[km_group(chunk * ASH_CHUNK_BYTES)];
		uint64_t i = volume * KM_SECTORS + chunk * KM_CHUNK_SECTORS,
			 end = i + KM_CHUNK_SECTORS;

		for (; i < end && which; i = km_next_sector(i))
			if (sectors_of[i].owes & which)
				make_safe(i, which);
	}
}

/* The other copy is made from that one. */
static void lose_chunk(unsigned volume, uint64_t chunk, unsigned copy)
{
	uint64_t first = volume * KM_SECTORS + chunk * KM_CHUNK_SECTORS;

	for (uint64_t i = first; i < first + KM_CHUNK_SECTORS; i = km_next_sector(i)) {
		if (sectors_of[i].owes & 1u << copy) {
			memcpy(now[i], safe[copy][i], ASH_SECTOR_BYTES);
			sectors_of[i].lost = true;
			sectors_of[i].told_at = 0;
			sectors_of[i].owes = 3;
		}
		make_safe(i, 3);
	}
	hist_lose_caches(km_history, volume, first % KM_SECTORS, KM_CHUNK_SECTORS);
}

void km_store_lose(unsigned group, unsigned copy)
{
	for (uint64_t chunk = 0; chunk < KM_CHUNKS; chunk++)
		if (km_group(chunk * ASH_CHUNK_BYTES) == group)
			for (unsigned volume = 0; volume < km_plan.volumes; volume++)
				lose_chunk(volume, chunk, copy);
}

unsigned km_store_last_group(void)
{
	return last_group;
}

/* ------------------------------------------------------------ what the client was told */

void km_store_acked(unsigned volume, uint64_t sector, uint32_t sectors)
{
	sector += volume * KM_SECTORS;
	for (uint64_t i = sector; i < sector + sectors; i++) {
		sectors_of[i].acked_at = km_world.now;
		sectors_of[i].told_at = 0; /* an earlier failure was not about this write */
	}
}

/* As for the checker of histories, that is about all that had begun by then. */
void km_store_flush_failed(unsigned volume)
{
	for (uint64_t i = volume * KM_SECTORS; i < (volume + 1) * KM_SECTORS; i = km_next_sector(i))
		if (sectors_of[i].lost && !sectors_of[i].told_at)
			sectors_of[i].told_at = km_world.now;
}

void km_store_flushed(unsigned volume, uint64_t begun_at)
{
	for (uint64_t i = volume * KM_SECTORS; i < (volume + 1) * KM_SECTORS;
	     i = km_next_sector(i)) {
		const struct sector *s = &sectors_of[i];
		bool was_told = s->told_at && s->told_at <= begun_at;

		if (s->acked_at < s->written_at || s->acked_at >= begun_at)
			continue;
		if (s->owes)
			sim_fail(&km_world, "flush", "sector %llu is not safe on copies %u",
				 (unsigned long long)i, s->owes);
		else if (s->lost && !was_told)
			sim_fail(&km_world, "flush", "sector %llu was lost, and nobody told",
				 (unsigned long long)i);
	}
}
