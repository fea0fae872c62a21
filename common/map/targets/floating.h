/* SPDX-License-Identifier: MIT */
/* The floating portals in a pb.Targets. */
#ifndef ASHLAR_COMMON_MAP_FLOATING_H
#define ASHLAR_COMMON_MAP_FLOATING_H

#include <string.h>

#include "common/map/targets/host_group.h"

#define ASH_FLOATING_MAX 64
#define ASH_ISCSI_PORT 3260
#define ASH_NVME_TCP_PORT 4420

/* NULL if there is none. */
static inline Pb__FloatingPortal *ash_floating(const Pb__Targets *t, uint64_t id)
{
	for (size_t i = 0; i < t->n_floating; i++)
		if (t->floating[i]->id == id)
			return t->floating[i];
	return NULL;
}

/* The same by an address in the form of inet_ntop(). */
static inline Pb__FloatingPortal *ash_floating_at(const Pb__Targets *t, const char *address)
{
	for (size_t i = 0; i < t->n_floating; i++)
		if (strcmp(t->floating[i]->address, address) == 0)
			return t->floating[i];
	return NULL;
}

/* The result borrows from @f. */
static inline Pb__Portal ash_floating_portal(const Pb__FloatingPortal *f,
					     Pb__TargetProtocol protocol)
{
	Pb__Portal portal = PB__PORTAL__INIT;

	portal.protocol = protocol;
	portal.host = f->address;
	portal.port = protocol == PB__TARGET_PROTOCOL__TARGET_ISCSI ? f->iscsi_port : f->nvme_port;
	return portal;
}

/* Whether the hosts of @pub, a publication or a host group's target, may use @f. */
static inline bool ash_floating_serves(const Pb__Targets *t, const Pb__FloatingPortal *f,
				       const Pb__Publication *pub)
{
	const Pb__HostGroup *group =
		ash_host_group(t, pub->host_group ? pub->host_group : pub->volume);
	const Pb__Portal portal = ash_floating_portal(f, pub->protocol);

	return f->proven && ash_host_group_uses(group, pub->owner, &portal);
}

#endif
