// SPDX-License-Identifier: MIT
#include "tests/sim/checks/kept_lines.h"

#include "sds/core/device/device.h"
#include "tests/sim/world/medium.h"
#include "tests/unit/sds/cache_audit.h"

#define PERIOD_NS (20 * SIM_MS)

/* A line that differs from a damaged page is not stale. */
static bool peek(void *arg, bool ssd, uint64_t offset, uint8_t block[ASH_BLOCK_BYTES])
{
	struct sim_disk **disk = arg;
	struct sim_medium *medium = sim_disk_medium(disk[ssd]);
	uint64_t page = offset / SIM_PAGE;

	if (!ssd && page >= medium->replaced_first && page < medium->replaced_end)
		return false;
	return medium_read(medium, page, 1, block);
}

static void check_device(struct kept_lines *k, struct sim_sds *s, const struct sds_dev *dev)
{
	struct sim_disk *disks[2] = {sim_disk_find(s->disk, k->c->shape.disks, dev->path),
				     s->share[dev->cache.link.share]};
	struct cache_audit audit = {
		.peek = peek, .arg = disks, .rot_bits = sim_disk_medium(disks[0])->flips};
	struct sim_world *w = k->c->w;
	struct sds_dcache_stats stats;

	sds_dcache_stats(dev->cache.ssd, &stats);
	w->n.cache_warm += stats.kept_bytes > 0;
	cache_audit_run(&audit, dev->cache.ssd);
	if (audit.stale)
		sim_fail(w, "cache", "%s has kept %u stale lines for device %llu", s->host.name,
			 audit.stale, (unsigned long long)dev->id);
}

static void on_look(struct sim_event *event)
{
	struct kept_lines *k = sim_container(event, struct kept_lines, look);
	struct sim_cluster *c = k->c;

	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			struct sim_sds *s = &c->sds[i];
			const struct sds_dev *dev;

			if (!sim_store(s, s->device[d]))
				continue;
			dev = dev_by_id(sim_owner(s, s->device[d])->core, s->device[d]);
			if (k->checked[i][d] == dev->label.incarnation)
				continue;
			k->checked[i][d] = dev->label.incarnation;
			check_device(k, s, dev);
		}
	sim_in(c->w, &k->look, PERIOD_NS);
}

void kept_lines_watch(struct kept_lines *k, struct sim_cluster *c)
{
	*k = (struct kept_lines){.c = c, .look.fn = on_look};
	sim_in(c->w, &k->look, PERIOD_NS);
}
