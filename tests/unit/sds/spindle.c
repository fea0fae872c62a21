// SPDX-License-Identifier: MIT
#include "tests/unit/sds/spindle.h"

#include <math.h>

#define TURNAROUND_NS 100000U
#define STARVED_NS 500000000U

const struct spindle_profile spindle_7200 = {1250000, 8333333, 700000, 15500000};
const struct spindle_profile spindle_10k = {1200000, 6000000, 300000, 7000000};

static uint64_t passing_ns(const struct spindle_profile *p, uint64_t bytes)
{
	return bytes * p->revolution_ns / p->track_bytes;
}

static uint64_t access_ns(const struct spindle *s, const struct ash_disk_op *op, uint64_t now_ns)
{
	const struct spindle_profile *p = s->profile;
	/* A request that answers a completion comes too late for the next sector. */
	uint64_t seek = op->submitted_ns == now_ns ? TURNAROUND_NS : 0;
	uint64_t offset = op->offset, angle;

	if (offset == s->head && !seek)
		return 0;
	if (offset / p->track_bytes != s->head / p->track_bytes) {
		double stroke = fabs((double)offset - (double)s->head) / (double)s->bytes;

		seek = (uint64_t)(p->seek_min_ns +
				  (p->seek_max_ns - p->seek_min_ns) * sqrt(stroke));
	}
	angle = (now_ns + seek) % p->revolution_ns;
	return seek + (passing_ns(p, offset % p->track_bytes) + p->revolution_ns - angle) %
			      p->revolution_ns;
}

unsigned spindle_nearest(const struct spindle *s, struct ash_disk_op *const *queue, unsigned count,
			 uint64_t now_ns)
{
	uint64_t best_ns = UINT64_MAX;
	unsigned best = 0;

	if (count == 1 || now_ns >= queue[0]->submitted_ns + STARVED_NS)
		return 0;
	for (unsigned i = 0; i < count; i++) {
		uint64_t ns = access_ns(s, queue[i], now_ns);

		if (ns < best_ns) {
			best_ns = ns;
			best = i;
		}
	}
	return best;
}

uint64_t spindle_serve(struct spindle *s, const struct ash_disk_op *op, uint64_t now_ns)
{
	uint64_t bytes = op->kind <= ASH_DISK_WRITE ? op->bytes : 0;
	uint64_t ns = access_ns(s, op, now_ns) + passing_ns(s->profile, bytes);

	s->head = op->offset + bytes;
	return ns;
}
