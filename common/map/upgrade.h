/* SPDX-License-Identifier: MIT */
/* The MDM's report on an upgrade, in words. */
#ifndef ASHLAR_COMMON_MAP_UPGRADE_H
#define ASHLAR_COMMON_MAP_UPGRADE_H

#include "common/base/err.h"
#include "common/base/gate.h"
#include "proto/mgmt/admin.pb-c.h"

#define ASH_UPGRADE_REACTORS_NOTE                                                                  \
	"with reactors, a restarted SDS may also listen on the three ports after its own; extend " \
	"its firewall rules to them"

static inline struct ash_gate_list ash_upgrade_enabled(const Pb__UpgradeReply *r)
{
	return (struct ash_gate_list){r->enabled, 0, r->level};
}

static inline struct ash_gate_list ash_upgrade_added(const Pb__UpgradeReply *r)
{
	return (struct ash_gate_list){r->added, r->previous_level, r->level};
}

static inline struct ash_gate_list ash_upgrade_pending(const Pb__UpgradeReply *r)
{
	return (struct ash_gate_list){r->supported & ~r->enabled, r->level, r->supported_level};
}

static inline struct ash_gate_list ash_component_missing(const Pb__Component *c)
{
	return (struct ash_gate_list){c->missing, c->level, c->relevant_level};
}

const char *ash_component_type(const Pb__Component *c);
const char *ash_component_state(const Pb__Component *c);
/* Fails, and names some of them, if components block the upgrade. */
struct ash_error ash_upgrade_check(const Pb__UpgradeReply *r);

#endif
