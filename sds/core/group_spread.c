// SPDX-License-Identifier: MIT
/* Whether the devices are spread over the reactors. Decided once per process, on reactor 0. */
#include "common/base/gate.h"
#include "sds/core/group_int.h"
#include "sds/core/layers_int.h"

static enum sds_spread decline(struct sds *first, const char *why)
{
	sds_trace(first, ASH_LOG_WARN, "event=reactors_unused unused=%u why=\"%s\"",
		  first->cfg.reactors - 1U, why);
	return SDS_SPREAD_NONE;
}

static bool has_legacy_client(const struct ash_map *map)
{
	const struct ash_map_mapping *mapping = NULL;

	while ((mapping = ash_map_next_mapping(map, mapping ? mapping->id : 0)))
		if (mapping->legacy_client)
			return true;
	return false;
}

enum sds_spread group_spread_decide(struct group_spread *spread, struct sds *first)
{
	const struct sds_cfg *cfg = &first->cfg;

	if (!first->self)
		return SDS_SPREAD_PENDING;
	if (!(ash_map_features(first->map) & ASH_GATE_REACTORS))
		return decline(first, "run `ashlar system upgrade`, then restart this SDS");
	if (!cfg->auto_reactors)
		return SDS_SPREAD_ALL;
	if (has_legacy_client(first->map))
		return decline(first, "a mapped client lacks the feature reactors; update it, then "
				      "restart this SDS");
	if (cfg->ports_proven || (spread->reached | 1U) == (1U << cfg->reactors) - 1)
		return SDS_SPREAD_ALL;
	if (!spread->deadline_ns)
		spread->deadline_ns = sds_now(first) + PORT_PROBE_MS * MS;
	if (sds_now(first) < spread->deadline_ns)
		return SDS_SPREAD_PENDING;
	return decline(first, "no other SDS has reached their ports; check the firewall, then "
			      "restart this SDS while the others are up");
}
