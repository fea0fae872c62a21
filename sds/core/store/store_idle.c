// SPDX-License-Identifier: MIT
/*
 * Background write-back of checksums.
 *
 * A crash invalidates the checksums of every chunk in the activity log. Idle chunks therefore leave
 * the log long before it is full, which makes their checksums durable and trusted. An eviction
 * costs a page write and a journal record, and the next write to the chunk waits for another
 * record, so a device that is being written evicts only one small batch per second. One that is
 * only read, as by a scrub, evicts a full batch per second.
 */
#include "sds/core/store/store_int.h"

#define QUIET_PERIOD_NS 100000000ull
#define BUSY_PERIOD_NS 1000000000ull
#define QUIET_BATCH 64u
#define BUSY_BATCH 4u
#define BUSY_OPS_PER_EVICTION 256u /* a fast device can afford a larger batch */

void sds_idle_run(struct sds_store *s)
{
	uint64_t now = s->port->turn_ns, total = s->stats.reads + s->stats.writes;
	uint64_t ops = total - s->idle_ops;
	uint64_t batch = s->stats.writes == s->idle_writes ? QUIET_BATCH : BUSY_BATCH;

	if (now < s->idle_ns + (ops ? BUSY_PERIOD_NS : QUIET_PERIOD_NS))
		return;
	s->idle_ns = now;
	s->idle_ops = total;
	s->idle_writes = s->stats.writes;
	if (s->pages.restored_count) {
		sds_restored_write(s, true);
		sds_kick(s);
	}
	if (s->pages.unflushed) {
		s->pages.unflushed = false;
		sds_flush_ticket(s);
		sds_kick(s);
	}
	if (ASH_RULE(AL_IDLE))
		sds_al_evict_idle(s, batch + ops / BUSY_OPS_PER_EVICTION);
}
