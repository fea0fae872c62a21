// SPDX-License-Identifier: MIT
#include "common/map/upgrade.h"

#include <stdio.h>
#include <string.h>

#define BLOCKERS_NAMED 3

const char *ash_component_type(const Pb__Component *c)
{
	if (c->kind == PB__KIND__KIND_MDM)
		return "MDM";
	return c->kind == PB__KIND__KIND_SDS ? "SDS" : "SDC";
}

const char *ash_component_state(const Pb__Component *c)
{
	if (!c->connected)
		return "offline";
	return ash_gate_count(ash_component_missing(c)) ? "outdated" : "current";
}

struct ash_error ash_upgrade_check(const Pb__UpgradeReply *r)
{
	char list[300] = "", more[40] = "";
	size_t count = 0;

	for (size_t i = 0; i < r->n_components; i++) {
		const Pb__Component *c = r->components[i];
		size_t at = strlen(list);

		if (c->blocks && count++ < BLOCKERS_NAMED)
			snprintf(list + at, sizeof(list) - at, "%s%s \"%s\" is %s", at ? ", " : "",
				 ash_component_type(c), c->name, ash_component_state(c));
	}
	if (!count)
		return ash_error_ok();
	if (count > BLOCKERS_NAMED)
		snprintf(more, sizeof(more), " (and %zu more)", count - BLOCKERS_NAMED);
	return ash_error_make(ASH_E_STATE,
			      "cannot enable new features: %s%s; update and start every MDM and "
			      "SDS first (`ashlar system upgrade --dry-run` lists them)",
			      list, more);
}
