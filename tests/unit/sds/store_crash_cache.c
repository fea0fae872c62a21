// SPDX-License-Identifier: MIT
/* With --cache: an SSD cache that is added, switched, removed and broken while the workload runs.
 */
#include "tests/unit/sds/store_crash.h"

static struct sds_dcache_stats stats_of(const struct crash *t)
{
	struct sds_dcache_stats stats;

	sds_dcache_stats(t->r.dcache, &stats);
	return stats;
}

/* The store may fail for it only if the cache is bound. */
static int ssd_fault(void *arg, const struct ash_disk_op *op)
{
	struct crash *t = arg;

	if (t->ssd_fault_in-- > 0)
		return 0;
	simdisk_set_fault(t->r.ssd, NULL, NULL);
	t->fault_hit |= !t->r.dcache || stats_of(t).bound;
	t->n->ssd_faults++;
	return -EIO;
}

void crash_cache_plan(struct crash *t)
{
	t->ssd_fault_in = (unsigned)below(t, 100);
	simdisk_set_fault(t->r.ssd, below(t, 12) ? NULL : ssd_fault, t);
	if (t->ssd_fault_in % 4 == 0) /* a share then keeps that format */
		sds_dcache_number_sectors(t->r.dcache);
	sds_dcache_set_mode(t->r.dcache, t->cache_mode);
}

void crash_cache_step(struct crash *t)
{
	struct rig *r = &t->r;

	if (below(t, 250) == 0) {
		t->cache_mode =
			below(t, 2) ? SDS_DCACHE_WRITE_BACK : (enum sds_dcache_mode)below(t, 2);
		sds_dcache_set_mode(r->dcache, t->cache_mode);
	}
	if (below(t, 4) || r->store->failed)
		return;
	if (t->cache_mode && !t->warm.ssd_absent && !stats_of(t).mode &&
	    ash_list_empty(&r->retired))
		rig_attach_cache(r);
	if (below(t, 100) == 0) /* long enough for the timers of the cache */
		r->w.port.turn_ns = r->w.now_ns += 1100000000;
	sds_dcache_pulse(r->dcache);
}

void crash_cache_note_cut(struct crash *t)
{
	struct sds_dcache_stats stats = t->r.dcache ? stats_of(t) : (struct sds_dcache_stats){0};

	t->n->cuts_dirty += stats.dirty_bytes > 0;
	t->n->cuts_removing += stats.bound && t->cache_mode != SDS_DCACHE_WRITE_BACK;
	t->n->cuts_binding += stats.bound && stats.mode == SDS_DCACHE_READ;
	t->n->cuts_saving += stats.saving;
	t->n->cache_hits += stats.read_hits + stats.write_hits;
}
