// SPDX-License-Identifier: MIT
#include "gateway/v1/resources/storage.h"

static void describe(struct v1_call *c, const struct gw_object *o, json_t *json)
{
	gw_set_number(json, "sds_count", v1_count(c, GW_KIND(SDS), o->id));
	gw_set_number(json, "pool_count", v1_count(c, GW_KIND(POOL), o->id));
	gw_set_number(json, "fault_set_count", v1_count(c, GW_KIND(FAULT_SET), o->id));
}

const struct v1_resource v1_domain = {
	.table = &ash_domain_table,
	.kind = GW_KIND(DOMAIN),
	.describe = describe,
	.create = V1_ACTION(.help = "Create a protection domain", .request = "domain_add"),
	.patch = V1_ACTION(.help = "Rename a protection domain",
			   .request = "rename.kind=KIND_DOMAIN rename.id=$id"),
	.remove = V1_ACTION(.help = "Delete an empty protection domain",
			    .request = "remove.kind=KIND_DOMAIN remove.id=$id"),
};
