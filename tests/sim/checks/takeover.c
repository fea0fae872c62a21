// SPDX-License-Identifier: MIT
#include "tests/sim/checks/takeover.h"

#include <sys/param.h>

#include "sds/core/store/store_format.h"
#include "tests/sim/world/medium.h"

#define LAST_SECOND SIM_S /* for which checksums may be volatile; see residual-limits.md */

static bool is_idle(const struct sim_sds *s, unsigned disk, const struct sim_proc *p)
{
	for (unsigned d = 0; d < SIM_DISKS_MAX; d++)
		if (s->share[d] && sim_disk_inflight(s->share[d]))
			return false;
	return !p->paused && !sim_scheduled(&p->turn_event) && !sim_disk_inflight(s->disk[disk]);
}

/* It has had the map for a second, and no disk I/O or pause is holding it up. */
void takeover_observe(struct takeover *t, struct sim_cluster *c, const struct ash_row *row)
{
	const struct ash_replica *r =
		row->primary == ASH_NO_PRIMARY ? NULL : &row->replica[row->primary];
	const struct sim_reactor *owner;
	const struct sim_sds *s;
	unsigned disk;

	if (!r || t->gen == row->gen || !sim_replica_store(c, r))
		return;
	s = sim_sds_of_device(c, r->device, &disk);
	owner = sim_owner(s, r->device);
	if (!is_idle(s, disk, owner->p) || ash_map_version(sds_map(owner->core)) < row->gen)
		return;
	if (t->idle_gen == t->gen || t->device != r->device || t->incarnation != r->incarnation)
		*t = (struct takeover){t->gen, row->gen, sim_host_clock(&s->host), r->device,
				       r->incarnation};
	else if (sim_host_clock(&s->host) >= t->idle_ns + LAST_SECOND)
		t->gen = t->idle_gen;
}

static uint64_t recorded_at(const struct sim_disk *disk, uint64_t offset)
{
	struct sds_label_full label;
	uint8_t page[SIM_PAGE];

	sim_disk_peek(disk, offset, page);
	return sds_label_decode(page, &label) ? 0 : label.checksummed_version;
}

uint64_t takeover_on_medium(const struct sim_disk *disk)
{
	uint64_t a = recorded_at(disk, SDS_LABEL_A_OFFSET),
		 b = recorded_at(disk, SDS_LABEL_B_OFFSET);

	return MAX(a, b);
}
