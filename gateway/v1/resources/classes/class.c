// SPDX-License-Identifier: MIT
#include "gateway/v1/resources/classes/class.h"

/* clang-format off */
#define REQUEST(op) "service_class.op=CLASS_" op " service_class.id=$id"

const struct v1_resource v1_class = {
	V1_VIEW(ash_class_view),
	.kind = GW_KIND(CLASS),
	.create = V1_ACTION(.help = "Create a service class", .request = "service_class",
			    .feature = ASH_GATE_CLASSES),
	.patch = V1_ACTION(.help = "Change a class, and so all its volumes", .request = REQUEST("SET")),
	.remove = V1_ACTION(.help = "Delete a class that no volume or pool uses",
			    .request = REQUEST("DELETE")),
};
/* clang-format on */
