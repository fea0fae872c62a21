/* SPDX-License-Identifier: MIT */
/* Host groups in a pb.Targets, and the portals through which their hosts may connect. */
#ifndef ASHLAR_COMMON_MAP_HOST_GROUP_H
#define ASHLAR_COMMON_MAP_HOST_GROUP_H

#include <stdbool.h>

#include "proto/mgmt/target.pb-c.h"

#define ASH_HOST_GROUP_LUNS 1024 /* LUNs start at 0, and namespace ids at 1 */
#define ASH_HOST_GROUP_NETWORKS 16

static inline const char *ash_lun_noun(Pb__TargetProtocol protocol)
{
	return protocol == PB__TARGET_PROTOCOL__TARGET_ISCSI ? "LUN" : "namespace";
}

/* NULL if there is none, as for @id 0. */
Pb__HostGroup *ash_host_group(const Pb__Targets *t, uint64_t id);
/* What hosts log in to for @pub: its host group's target, or @pub itself. */
Pb__Publication *ash_publication_target(const Pb__Targets *t, const Pb__Publication *pub);

/* By ReservationState.type. */
#define ASH_RESERVATION_TYPES                                                                      \
	"none|write-exclusive||exclusive-access||write-exclusive-registrants-only|"                \
	"exclusive-access-registrants-only|write-exclusive-all-registrants|"                       \
	"exclusive-access-all-registrants"

/* Whether @network is "ADDRESS/PREFIX" with a numeric IPv4 or IPv6 address. */
bool ash_network_is_valid(const char *network);
/* Whether @portal of the node @sdc serves @group. A NULL @group accepts every portal. */
bool ash_host_group_uses(const Pb__HostGroup *group, uint64_t sdc, const Pb__Portal *portal);

#endif
