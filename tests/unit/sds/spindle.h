/* SPDX-License-Identifier: MIT */
/* Timing of a hard disk without a cache: seek, rotation and transfer. Pure. */
#ifndef ASHLAR_TESTS_UNIT_SDS_SPINDLE_H
#define ASHLAR_TESTS_UNIT_SDS_SPINDLE_H

#include "common/port/disk.h"

/* Seek time grows with the square root of the distance. */
struct spindle_profile {
	uint32_t track_bytes, revolution_ns;
	double seek_min_ns, seek_max_ns;
};

extern const struct spindle_profile spindle_7200; /* 150 MB/s, average seek 8.6 ms */
extern const struct spindle_profile spindle_10k;  /* 200 MB/s, average seek 3.9 ms */

struct spindle {
	const struct spindle_profile *profile;
	uint64_t bytes, head;
};

/* Index of the request that the head reaches first, or 0 if that one is 500 ms old. @count > 0. */
unsigned spindle_nearest(const struct spindle *s, struct ash_disk_op *const *queue, unsigned count,
			 uint64_t now_ns);
/* Moves the head past @op. Return: the service time in ns. */
uint64_t spindle_serve(struct spindle *s, const struct ash_disk_op *op, uint64_t now_ns);

#endif
