// SPDX-License-Identifier: MIT
/* Enabling new features after a rolling update. */
#include "common/map/upgrade.h"

#include "gateway/v1/resources/storage.h"

/* clang-format off */
const struct ash_attr v1_upgrade_params[] = {
	{"force", ASH_ATTR_BOOL, "Ignore SDSs that are down; each must be updated before it can rejoin",
	 ASH_DEFAULT(false), .input = "/upgrade.force"},
	{0},
};

const struct ash_attr v1_upgrade_result[] = {
	{"ready", ASH_ATTR_BOOL, "Nothing blocks an upgrade"},
	{"features", ASH_ATTR_TEXT, "The enabled features", .flags = ASH_ATTR_LIST},
	{"added", ASH_ATTR_TEXT, "Those that this request enabled", .flags = ASH_ATTR_LIST},
	{"pending", ASH_ATTR_TEXT, "Those that an upgrade would enable", .flags = ASH_ATTR_LIST},
	{"components", ASH_ATTR_OBJECT, "The daemons and clients", .flags = ASH_ATTR_LIST,
	 .members = ash_component_fields},
	{0},
};
/* clang-format on */

/* The MDM reports a blocked upgrade as a success that enabled nothing. */
bool v1_show_upgrade(struct v1_call *c)
{
	const Pb__UpgradeReply *report = c->reply->upgrade;
	struct ash_error err;

	if (c->reply->r_case != PB__REPLY__R_UPGRADE)
		return v1_fail(c, V1_INTERNAL, NULL, "The MDM's reply has no upgrade report");
	err = ash_upgrade_check(report);
	if (ash_failed(&err) && !c->action->reads)
		return gw_fail_mdm(c->r, &err);
	gw_set_bool(c->result, "ready", !ash_failed(&err));
	gw_set(c->result, "features", ash_json_features(ash_upgrade_enabled(report)));
	gw_set(c->result, "added", ash_json_features(ash_upgrade_added(report)));
	gw_set(c->result, "pending", ash_json_features(ash_upgrade_pending(report)));
	gw_set(c->result, "components", ash_json_components(report, ASH_API));
	if (report->added & ASH_GATE_REACTORS)
		gw_set_text(c->result, "note", ASH_UPGRADE_REACTORS_NOTE);
	return true;
}
