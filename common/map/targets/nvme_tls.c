// SPDX-License-Identifier: MIT
#include "common/map/targets/nvme_tls.h"

#include "common/map/targets/host_group.h"

bool ash_target_has_hosts(const Pb__Publication *target, bool tls)
{
	for (size_t i = 0; i < target->n_initiators; i++)
		if (ash_host_uses_tls(target->protocol, target->initiators[i]) == tls)
			return true;
	return false;
}

bool ash_target_requires_tls(const Pb__Publication *target)
{
	for (size_t i = 0; i < target->n_initiators; i++)
		if (!target->initiators[i]->tls &&
		    !ash_host_uses_tls(target->protocol, target->initiators[i]))
			return false;
	return target->n_initiators != 0;
}

bool ash_node_has_portal(const Pb__TargetNode *node, Pb__TargetProtocol protocol,
			 const Pb__HostGroup *group, enum ash_portal_kind kind)
{
	const struct ash_portals portals = ash_node_portals(node, kind);

	for (size_t i = 0; i < portals.count; i++)
		if (portals.list[i]->protocol == protocol && ash_portal_listens(portals.list[i]) &&
		    ash_host_group_uses(group, node->sdc, portals.list[i]))
			return true;
	return false;
}

bool ash_node_has_portals(const Pb__TargetNode *node, const Pb__Publication *target,
			  const Pb__HostGroup *group)
{
	bool plain = ash_node_has_portal(node, target->protocol, group, ASH_PORTAL_PLAIN) ||
		     ash_node_has_portal(node, target->protocol, group, ASH_PORTAL_RDMA);
	bool tls = ash_node_has_portal(node, target->protocol, group, ASH_PORTAL_TLS);

	if (plain && tls)
		return true;
	if (plain)
		return !ash_target_has_hosts(target, true);
	return tls && !ash_target_has_hosts(target, false);
}
