/* SPDX-License-Identifier: MIT */
/* Reads the IO_DISK_TIME counters: how long devices were busy, and for whom. */
#ifndef ASHLAR_COMMON_MAP_DISK_TIME_H
#define ASHLAR_COMMON_MAP_DISK_TIME_H

#include "common/map/iostat/iostat.h"

#define ASH_DISK_TIME_PPM 1000000

/* In thousandths of the devices' time. For a volume, these are the devices of its pool. */
struct ash_disk_time {
	bool known;
	unsigned busy, rebuild, background; /* the first includes the others */
};

/* NULL if nothing was measured, as for an SDS before 0.6.0. */
static inline const Pb__IoCounter *ash_disk_time_find(const struct ash_iostat *t, uint64_t id)
{
	const Pb__IoCounter *c = ash_iostat_find(t, id, PB__IO_OP__IO_DISK_TIME);

	return c->op == PB__IO_OP__IO_DISK_TIME ? c : NULL;
}

static inline uint64_t ash_disk_time_app_us(const Pb__IoCounter *c)
{
	uint64_t other_us = c->rebuild_us + c->background_us;

	return c->busy_us > other_us ? c->busy_us - other_us : 0;
}

static inline unsigned ash_disk_time_permille(uint64_t part, uint64_t whole)
{
	if (!whole)
		return 0;
	return part < whole ? (unsigned)((1000 * part + whole / 2) / whole) : 1000;
}

static inline struct ash_disk_time ash_disk_time(const struct ash_iostat *rates, uint64_t id)
{
	const Pb__IoCounter *c = ash_disk_time_find(rates, id);

	if (!c)
		return (struct ash_disk_time){0};
	return (struct ash_disk_time){
		.known = true,
		.busy = c->kind == PB__KIND__KIND_VOLUME
				? ash_disk_time_permille(c->share_ppm, ASH_DISK_TIME_PPM)
				: ash_disk_time_permille(c->busy_us, c->elapsed_us),
		.rebuild = ash_disk_time_permille(c->rebuild_us, c->elapsed_us),
		.background = ash_disk_time_permille(c->background_us, c->elapsed_us),
	};
}

#endif
