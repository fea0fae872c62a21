/* SPDX-License-Identifier: MIT */
/* The MDM's report on an upgrade, in words. */
#ifndef ASHLAR_COMMON_MAP_UPGRADE_H
#define ASHLAR_COMMON_MAP_UPGRADE_H

#include "common/base/err.h"
#include "proto/mgmt/admin.pb-c.h"

#define ASH_UPGRADE_REACTORS_NOTE                                                                  \
	"with reactors, a restarted SDS may also listen on the three ports after its own; extend " \
	"its firewall rules to them"

const char *ash_component_type(const Pb__Component *c);
const char *ash_component_state(const Pb__Component *c);
/* Fails, and names some of them, if components block the upgrade. */
struct ash_error ash_upgrade_check(const Pb__UpgradeReply *r);

#endif
