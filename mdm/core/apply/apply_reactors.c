// SPDX-License-Identifier: MIT
/* What an SDS needs to choose its reactor count, but cannot see in its own part of the map. */
#include "mdm/core/apply/apply.h"
#include "mdm/core/state/gate.h"

/* 0 unless @other has a higher port at the same IP address. */
static uint32_t distance(const Pb__Sds *sds, const Pb__Sds *other)
{
	const Pb__Endpoint *own, *next;

	if (!sds->n_endpoints || !other->n_endpoints)
		return 0;
	own = sds->endpoints[0];
	next = other->endpoints[0];
	if (next->port <= own->port || !mdm_bytes_equal(&own->ip, &next->ip))
		return 0;
	return next->port - own->port;
}

static void update_room(struct mdm_state *st, Pb__Sds *sds)
{
	uint32_t room = 0;

	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, other) {
		uint32_t ports = distance(sds, other);

		if (ports && (!room || ports < room))
			room = ports;
	}
	if (room == sds->port_room)
		return;
	sds->port_room = room;
	mdm_touch(st, PB__KIND__KIND_SDS, sds);
}

void mdm_reactors_note_ports(struct mdm_state *st, Pb__Sds *sds)
{
	if (!mdm_gate_enabled(st, ASH_GATE_REACTORS))
		return;
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, other) {
		uint32_t ports = distance(other, sds);

		if (other == sds || (ports && (!other->port_room || ports < other->port_room)))
			update_room(st, other);
	}
}

void mdm_reactors_release_ports(struct mdm_state *st)
{
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (sds->port_room)
			update_room(st, sds);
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
		update_room(st, sds);
	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, mapping) {
		bool opened = mapping->epoch != mapping->created;

		mapping->legacy_client = opened && !supports_reactors(upgrade, mapping->sdc);
		if (mapping->legacy_client)
			mdm_touch(st, PB__KIND__KIND_MAPPING, mapping);
	}
}
