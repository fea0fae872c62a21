// SPDX-License-Identifier: MIT
#include "sds/shell/reactor_plan.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/gate.h"

/* Of one SDS with all others. Each pair has several connections, which lock memory over RDMA. */
#define REACTOR_PAIRS_MAX 256U

static const Pb__Sds *find_self(const Pb__Map *map, const uint8_t uuid[16])
{
	for (size_t i = 0; map && i < map->n_sdss; i++)
		if (map->sdss[i]->uuid.len == 16 && memcmp(map->sdss[i]->uuid.data, uuid, 16) == 0)
			return map->sdss[i];
	return NULL;
}

static bool was_at(const Pb__Sds *self, const struct ash_endpoint *at)
{
	const Pb__Endpoint *before = self->n_endpoints ? self->endpoints[0] : NULL;

	return before && before->port == at->port && before->ip.len == sizeof(at->ip) &&
	       memcmp(before->ip.data, at->ip, sizeof(at->ip)) == 0;
}

/* A device also opens behind a blocked port, but its replicas do not get in sync there. */
static bool has_in_sync_replica(const Pb__Map *map, uint64_t device)
{
	for (size_t i = 0; i < map->n_rows; i++)
		for (size_t k = 0; k < map->rows[i]->n_replicas; k++) {
			const Pb__Replica *replica = map->rows[i]->replicas[k];

			if (replica->device == device &&
			    replica->state == PB__REPLICA_STATE__REPLICA_IN_SYNC)
				return true;
		}
	return false;
}

static void limit(struct sds_reactor_plan *plan, unsigned most, const char *reason)
{
	if (MAX(most, 1) >= plan->reactors)
		return;
	plan->reactors = MAX(most, 1);
	plan->limited_by = reason;
}

struct sds_reactor_plan sds_reactor_plan(const Pb__Map *saved, const uint8_t uuid[16],
					 const struct ash_endpoint *at, unsigned by_cpus)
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
		if (has_in_sync_replica(saved, saved->devices[i]->id))
			last_owner = MAX(last_owner, saved->devices[i]->reactor);
	}
	limit(&plan, devices, "the number of devices");
	while (plan.reactors > 1 &&
	       (saved->n_sdss - 1) * plan.reactors * plan.reactors > REACTOR_PAIRS_MAX)
		limit(&plan, plan.reactors - 1, "the size of the protection domain");
	if (self->port_room)
		limit(&plan, self->port_room, "the port of another SDS on this host");
	if (!(saved->system->features & ASH_GATE_REACTORS))
		limit(&plan, 1, "the cluster's features: run `ashlar system upgrade`");
	for (size_t i = 0; i < saved->n_mappings && plan.reactors > 1; i++) {
		if (!saved->mappings[i]->legacy_client)
			continue;
		limit(&plan, 1, "a mapped client without the feature reactors");
		plan.legacy_sdc = saved->mappings[i]->sdc;
		plan.legacy_volume = saved->mappings[i]->volume;
	}
	plan.ports_proven = was_at(self, at) && last_owner + 1 >= plan.reactors;
	return plan;
}
