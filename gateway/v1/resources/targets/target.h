/* SPDX-License-Identifier: MIT */
/* What the resources of targets and host groups share. */
#ifndef ASHLAR_GATEWAY_V1_RESOURCES_TARGET_H
#define ASHLAR_GATEWAY_V1_RESOURCES_TARGET_H

#include "common/map/targets/host_group.h"
#include "gateway/v1/v1.h"

#define V1_INITIATORS_MAX 128

/* clang-format off */
#define V1_INSECURE \
	"insecure", ASH_ATTR_BOOL, \
	"Allow no secret on a secure cluster, and drop earlier secrets that are not given", \
	ASH_DEFAULT(false)
#define V1_SUSPEND "publication.op=PUBLICATION_SUSPEND publication.volume=$id"
#define V1_RESUME "publication.op=PUBLICATION_RESUME publication.volume=$id"
#define V1_RESUME_ACCESS \
	{"access", ASH_ATTR_CHOICE, "What hosts may do from now on; by default, as before", \
	 .choices = "|read-only|writable", .input = "publication.access"}
/* clang-format on */

extern const struct v1_resource v1_host_group;
extern const struct v1_operation v1_suspend_target, v1_serve_host_group, v1_suspend_host_group;
extern const struct ash_attr v1_new_initiator[];

/* The load function of targets, target nodes, host groups and floating portals. */
bool v1_load_targets(struct v1_call *c, struct gw_table *table, const struct ash_view *view);
/* From the input "initiators", for the same elements of the request. */
void v1_copy_secrets(struct v1_call *c, Pb__Initiator **initiators, size_t count);
/* The progress of the volume or host group @id towards being suspended, or else served. */
void v1_poll_units(const struct gw_table *targets, uint64_t id, bool suspend,
		   struct v1_progress *p);

#endif
