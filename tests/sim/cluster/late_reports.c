// SPDX-License-Identifier: MIT
#include "tests/sim/cluster/late_reports.h"

static struct late_device *last_of(struct late_reports *late, uint64_t device)
{
	for (struct late_device *d = late->last; d < late->last + SIM_DISKS_MAX; d++)
		if (!d->device || d->device == device)
			return d;
	return NULL;
}

static void drop_lists(Pb__DeviceStats *stats)
{
	while (stats->n_nodes)
		pb__node_use__free_unpacked(stats->nodes[--stats->n_nodes], NULL);
	pb__seal_report__free_unpacked(stats->seal, NULL);
	stats->seal = NULL;
	stats->usage->barrier = 0;
}

void late_reports_apply(struct late_reports *late, uint64_t now, Pb__Heartbeat *beat)
{
	for (size_t i = 0; i < beat->n_devices; i++) {
		Pb__DeviceStats *s = beat->devices[i];
		struct late_device *last = last_of(late, s->device);

		if (!last)
			continue;
		if (now < late->until)
			drop_lists(s);
		if (now < late->until && late->totals)
			s->usage->version = 0;
		if (now >= late->until || !late->totals || !last->device)
			*last = (struct late_device){s->device,	    s->used,	    s->free,
						     s->kept,	    s->shard_bytes, s->stubs,
						     s->stray_bytes};
		s->used = last->used;
		s->free = last->free;
		s->kept = last->kept;
		s->shard_bytes = last->shard_bytes;
		s->stubs = last->stubs;
		s->stray_bytes = last->stray_bytes;
	}
}
