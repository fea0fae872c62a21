// SPDX-License-Identifier: MIT
#include "tests/unit/sds/cache_loads.h"

#include <math.h>

#define CHECKSUM_CACHE_BYTES (2560ULL << 20)
#define INTERVAL_S 10U

void cache_loads_open(struct diskmodel *m, const struct cache_setup *setup)
{
	struct sds_cache *checksums = sds_cache_new(CHECKSUM_CACHE_BYTES);
	struct sds_dcache_stats stats = {0};
	int err;

	diskmodel_init(m, setup->disk_bytes, true, UINT64_MAX);
	if (setup->mode)
		m->dcache = sds_dcache_new(&m->world.port, &m->disk, &m->retired);
	diskmodel_open(m, checksums);
	sds_cache_put(checksums);
	if (!setup->mode)
		return;
	ssdmodel_init(&m->ssd, &m->world.port, setup->ssd_bytes);
	sds_dcache_set_store(m->dcache, m->store);
	sds_dcache_set_mode(m->dcache, setup->mode);
	err = sds_dcache_attach(m->dcache, &m->ssd.disk, &(struct sds_cache_link){0});
	assert(!err);
	while (stats.mode != setup->mode) {
		diskmodel_idle(m, 1);
		sds_dcache_stats(m->dcache, &stats);
	}
}

struct cache_result cache_loads_run(struct diskmodel *m, struct diskmodel_load load,
				    unsigned seconds)
{
	struct sds_dcache_stats before = {0}, after = {0};
	struct cache_result result = {0};
	double hits, misses;

	load.chunks = load.chunks ? load.chunks : m->geo.extents;
	load.ios = UINT64_MAX;
	load.seconds = seconds;
	if (m->dcache)
		sds_dcache_stats(m->dcache, &before);
	result.iops = diskmodel_run(m, &load);
	result.p99_ms = (double)m->p99_ns / 1e6;
	if (!m->dcache)
		return result;
	sds_dcache_stats(m->dcache, &after);
	assert(!after.error);
	hits = (double)(after.read_hits - before.read_hits);
	misses = (double)(after.read_misses - before.read_misses);
	result.read_hit_rate = hits > 0 ? hits / (hits + misses) : 0;
	result.used_share = (double)after.used_bytes / (double)after.bytes;
	result.dirty_share = (double)after.dirty_bytes / (double)after.bytes;
	result.drained_bytes_per_s = (double)(after.drained_bytes - before.drained_bytes) / seconds;
	return result;
}

void cache_loads_fill(struct diskmodel *m, double least_used)
{
	struct diskmodel_load load = {.depth = 32,
				      .write_blocks = 16,
				      .read_blocks = 16,
				      .hot_percent = 100,
				      .hot_stride =
					      (unsigned)(m->disk.bytes / m->ssd.disk.bytes / 2)};
	struct cache_result now = {0};
	bool full = false;

	for (unsigned minutes = 0; !full || now.dirty_share < 0.75; minutes++) {
		double before = now.used_share;

		assert(minutes < 10000);
		now = cache_loads_run(m, load, 60);
		full = now.used_share >= 0.99 ||
		       (now.used_share >= least_used && now.used_share <= before);
	}
}

struct cache_result cache_loads_drain(struct diskmodel *m, struct diskmodel_load load,
				      unsigned limit_s, unsigned *ret_seconds)
{
	struct cache_result all = {0}, last;
	unsigned intervals = 0;

	sds_dcache_set_mode(m->dcache, SDS_DCACHE_READ);
	do {
		last = cache_loads_run(m, load, INTERVAL_S);
		intervals++;
		all.iops += (last.iops - all.iops) / intervals;
		all.read_hit_rate += (last.read_hit_rate - all.read_hit_rate) / intervals;
		all.drained_bytes_per_s +=
			(last.drained_bytes_per_s - all.drained_bytes_per_s) / intervals;
		all.p99_ms = fmax(all.p99_ms, last.p99_ms);
	} while (last.dirty_share > 0 && intervals * INTERVAL_S < limit_s);
	all.used_share = last.used_share;
	all.dirty_share = last.dirty_share;
	*ret_seconds = intervals * INTERVAL_S;
	return all;
}
