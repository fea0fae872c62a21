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

static const struct ash_attr component[] = {
	{"type", ASH_ATTR_CHOICE, "What it is", .choices = "MDM|SDS|SDC"},
	{"id", ASH_ATTR_ID, "Its id", .flags = ASH_ATTR_NULLABLE, .stored = "id"},
	{"name", ASH_ATTR_TEXT, "Its name", .stored = "name"},
	{"state", ASH_ATTR_CHOICE, "Compared with the leader", .choices = "current|outdated|offline"},
	{"blocks_upgrade", ASH_ATTR_BOOL, "It must be updated or started first", .stored = "blocks"},
	{"missing_features", ASH_ATTR_TEXT, "What it lacks", .flags = ASH_ATTR_LIST},
	{0},
};

const struct ash_attr v1_upgrade_result[] = {
	{"ready", ASH_ATTR_BOOL, "Nothing blocks an upgrade"},
	{"features", ASH_ATTR_TEXT, "The enabled features", .flags = ASH_ATTR_LIST},
	{"added", ASH_ATTR_TEXT, "Those that this request enabled", .flags = ASH_ATTR_LIST},
	{"pending", ASH_ATTR_TEXT, "Those that an upgrade would enable", .flags = ASH_ATTR_LIST},
	{"components", ASH_ATTR_OBJECT, "The daemons and clients", .flags = ASH_ATTR_LIST,
	 .members = component},
	{0},
};
/* clang-format on */

static json_t *components_of(const Pb__UpgradeReply *report)
{
	json_t *list = json_array();

	for (size_t i = 0; i < report->n_components; i++) {
		const Pb__Component *part = report->components[i];
		json_t *json = ash_attrs_read(component, part, NULL);

		gw_set_text(json, "type", ash_component_type(part));
		gw_set_text(json, "state", ash_component_state(part));
		gw_set(json, "missing_features", ash_json_features(part->missing));
		json_array_append_new(list, json);
	}
	return list;
}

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
	gw_set(c->result, "features", ash_json_features(report->enabled));
	gw_set(c->result, "added", ash_json_features(report->added));
	gw_set(c->result, "pending", ash_json_features(report->supported & ~report->enabled));
	gw_set(c->result, "components", components_of(report));
	if (report->added & ASH_GATE_REACTORS)
		gw_set_text(c->result, "note", ASH_UPGRADE_REACTORS_NOTE);
	return true;
}
