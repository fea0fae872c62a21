// SPDX-License-Identifier: MIT
#include "gateway/v1/resources/storage.h"

const struct v1_resource v1_domain = {
	V1_VIEW(ash_domain_view),
	.kind = GW_KIND(DOMAIN),
	.create = V1_ACTION(.help = "Create a protection domain", .request = "domain_add"),
	.patch = V1_ACTION(.help = "Rename a protection domain",
			   .request = "rename.kind=KIND_DOMAIN rename.id=$id"),
	.remove = V1_ACTION(.help = "Delete an empty protection domain",
			    .request = "remove.kind=KIND_DOMAIN remove.id=$id"),
};
