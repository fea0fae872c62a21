// SPDX-License-Identifier: MIT
/*
 * Passes freed extents down to the disk as discards: sorted, merged, one request at a time.
 *
 * An extent is on the free stack only once its free record is durable. Allocation takes from the
 * top of the stack and discarding works up from the bottom, so the two meet only at the last
 * request, which an allocation then waits for. Progress is not recorded: every open starts over.
 *
 * A punch locks a file, and a file system may send its disk a synchronous discard per fragment:
 * thousands for a merged range of random writes. A file therefore gets one extent per request, so
 * that other I/O runs in between, and is judged slow by the time of the period's requests together.
 */
#include <stdlib.h>

#include "sds/core/store/store_int.h"

#define PERIOD_NS 200000000ull
#define DELAY_NS 1000000000ull /* lets neighbouring frees gather */
#define SLOW_NS 50000000ull
#define SLOW_PAUSE_FACTOR 20u
#define SORT_EXTENTS 4096u
#define REQUEST_EXTENTS 32u
#define PERIOD_REQUESTS 32u
#define PERIOD_EXTENTS 256u
#define BUSY_DIVISOR 4u /* of both limits, while the device serves I/O */

static void submit_next(struct sds_store *s);

static void discard_done(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_discard *dc = &s->discard;
	uint64_t now = s->port->turn_ns, since;

	if (sds_io_end(s, &dc->io))
		return;
	dc->inflight = false;
	if (result == -ENODEV) /* any other error only loses a hint */
		sds_fail(s, result, "discard");
	since = s->disk->punch_locks ? dc->period_ns : d->submitted_ns;
	if (now > since + SLOW_NS) /* such a disk may stall other I/O meanwhile */
		dc->next_ns = now + SLOW_PAUSE_FACTOR * (now - since);
	else if (!s->q_discard.head)
		submit_next(s);
	sds_store_turn(s);
}

static void submit_next(struct sds_store *s)
{
	struct sds_discard *dc = &s->discard;
	uint32_t count = 1, last, most = s->disk->punch_locks ? 1 : REQUEST_EXTENTS;

	assert(!dc->inflight && dc->done <= s->free_count);
	if (s->failed || s->closing || !dc->requests_left)
		return;
	while (dc->done < s->free_count && !s->ext[s->free[dc->done]].e.birth)
		dc->done++; /* never allocated */
	most = sds_min(sds_min(most, dc->extents_left), s->free_count - dc->done);
	if (!most)
		return;
	last = s->free[dc->done];
	while (count < most && s->free[dc->done + count] == last - count)
		count++;
	dc->done += count;
	dc->extents_left -= count;
	dc->requests_left--;
	dc->inflight = true;
	dc->io.d.buf_index = -1;
	sds_io_submit(s, &dc->io, ASH_DISK_PUNCH, sds_data_offset(s, last + 1 - count, 0), NULL,
		      (uint64_t)count * ASH_CHUNK_BYTES, false, discard_done);
}

static int descending(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return (x < y) - (x > y);
}

void sds_discard_run(struct sds_store *s)
{
	struct sds_discard *dc = &s->discard;
	uint64_t now = s->port->turn_ns, ops = s->stats.reads + s->stats.writes;
	unsigned divisor = ops == dc->ops ? 1 : BUSY_DIVISOR;

	if (!s->disk->discards || dc->inflight)
		return;
	if (dc->done == s->free_count && dc->next_ns < now + DELAY_NS)
		dc->next_ns = now + DELAY_NS;
	if (now < dc->next_ns)
		return;
	dc->period_ns = now;
	dc->next_ns = now + PERIOD_NS;
	dc->ops = ops;
	dc->extents_left = PERIOD_EXTENTS / divisor;
	dc->requests_left = s->disk->punch_locks ? dc->extents_left : PERIOD_REQUESTS / divisor;
	qsort(s->free + dc->done, sds_min(SORT_EXTENTS, s->free_count - dc->done), sizeof(*s->free),
	      descending);
	submit_next(s);
}
