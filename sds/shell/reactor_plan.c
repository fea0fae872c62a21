// SPDX-License-Identifier: MIT
#include "sds/shell/reactor_plan.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/gate.h"

static const Pb__Sds *find_self(const Pb__Map *map, const uint8_t uuid[16])
{
	for (size_t i = 0; map && i < map->n_sdss; i++)
		if (map->sdss[i]->uuid.len == 16 && memcmp(map->sdss[i]->uuid.data, uuid, 16) == 0)
			return map->sdss[i];
	return NULL;
}

static void limit(struct sds_reactor_plan *plan, unsigned most, const char *reason)
{
	if (MAX(most, 1) >= plan->reactors)
		return;
	plan->reactors = MAX(most, 1);
	plan->limited_by = reason;
}

struct sds_reactor_plan sds_reactor_plan(const Pb__Map *saved, const uint8_t uuid[16],
					 unsigned by_cpus)
{
	struct sds_reactor_plan plan = {.reactors = by_cpus, .limited_by = "the number of CPUs"};
	const Pb__Sds *self = find_self(saved, uuid);
	unsigned devices = 0, last_owner = 0;

	if (!self) {
		limit(&plan, 1, "the first start: restart the SDS after adding its devices");
		return plan;
	}
	for (size_t i = 0; i < saved->n_devices; i++) {
		if (saved->devices[i]->sds != self->id)
			continue;
		devices++;
		last_owner = MAX(last_owner, saved->devices[i]->reactor);
	}
	limit(&plan, devices, "the number of devices");
	if (self->port_room)
		limit(&plan, self->port_room, "the port of another SDS on this host");
	if (!(saved->system->features & ASH_GATE_REACTORS))
		limit(&plan, 1, "the cluster's features: run `ashlar system upgrade`");
	for (size_t i = 0; i < saved->n_mappings; i++)
		if (saved->mappings[i]->legacy_client)
			limit(&plan, 1, "a mapped client without the feature reactors");
	plan.ports_proven = last_owner + 1 >= plan.reactors;
	return plan;
}
