// SPDX-License-Identifier: MIT
/* What an SDS needs to choose its reactor count, but cannot see in its own part of the map. */
#include "mdm/core/apply/apply.h"
#include "mdm/core/state/gate.h"

static void narrow_room(struct mdm_state *st, Pb__Sds *sds, const Pb__Sds *other)
{
	const Pb__Endpoint *own = sds->endpoints[0], *next = other->endpoints[0];

	if (!mdm_bytes_equal(&own->ip, &next->ip) || next->port <= own->port ||
	    (sds->port_room && sds->port_room <= next->port - own->port))
		return;
	sds->port_room = next->port - own->port;
	mdm_touch(st, PB__KIND__KIND_SDS, sds);
}

void mdm_reactors_note_ports(struct mdm_state *st, Pb__Sds *sds)
{
	if (!mdm_gate_enabled(st, ASH_GATE_REACTORS) || !sds->n_endpoints)
		return;
	sds->port_room = 0;
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, other) {
		if (!other->n_endpoints)
			continue;
		narrow_room(st, sds, other);
		narrow_room(st, other, sds);
	}
}

static bool supports_reactors(const Pb__CmdUpgrade *upgrade, uint64_t sdc)
{
	for (size_t i = 0; i < upgrade->n_reactor_sdcs; i++)
		if (upgrade->reactor_sdcs[i] == sdc)
			return true;
	return false;
}

void mdm_reactors_enable(struct mdm_state *st, const Pb__CmdUpgrade *upgrade)
{
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		mdm_reactors_note_ports(st, sds);
	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, mapping) {
		bool opened = mapping->epoch != mapping->created;

		mapping->legacy_client = opened && !supports_reactors(upgrade, mapping->sdc);
		if (mapping->legacy_client)
			mdm_touch(st, PB__KIND__KIND_MAPPING, mapping);
	}
}
