// SPDX-License-Identifier: MIT
/* Every resource and kind of operation, in the order of the reference. */
#include "gateway/v1/v1.h"

extern const struct v1_resource v1_domain;
extern const struct v1_operation v1_migration;

/* clang-format off */
const struct v1_resource *const v1_resources[] = {
	&v1_volume,
	&v1_deleted_volume,
	&v1_snapshot_policy,
	&v1_transfer,
	&v1_sdc,
	&v1_mapping,
	&v1_target,
	&v1_target_node,
	&v1_pool,
	&v1_domain,
	NULL,
};

const struct v1_operation *const v1_operations[] = {
	&v1_merge,
	&v1_fence,
	&v1_serve_target,
	&v1_drain_node,
	&v1_migration,
	NULL,
};
/* clang-format on */
