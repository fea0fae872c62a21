// SPDX-License-Identifier: MIT
/* Every resource and kind of operation, in the order of the reference. */
#include "gateway/v1/v1.h"

extern const struct v1_resource v1_domain;
extern const struct v1_operation v1_migration;

/* clang-format off */
const struct v1_resource *const v1_resources[] = {
	&v1_volume,
	&v1_pool,
	&v1_domain,
	NULL,
};

const struct v1_operation *const v1_operations[] = {
	&v1_migration,
	NULL,
};
/* clang-format on */
