/* SPDX-License-Identifier: MIT */
/* Fixed floors for stores whose tests are not about sds/core/device/space.c. */
#ifndef ASHLAR_TESTS_UNIT_SDS_FLOORS_H
#define ASHLAR_TESTS_UNIT_SDS_FLOORS_H

#include "sds/core/store/store.h"

/* In extents. @margin and @pressure are beyond @kept. They fit into the callback's argument. */
struct floors {
	uint16_t kept, margin, pressure, repair;
};

#define FLOOR_ALL UINT16_MAX /* more than a test's device has */

union floors_arg {
	struct floors floors;
	void *arg;
};

static inline uint64_t floors_get(void *arg, enum sds_space_class class)
{
	struct floors f = (union floors_arg){.arg = arg}.floors;

	if (class == SDS_SPACE_REPAIR || class == SDS_SPACE_SALVAGE)
		return f.repair;
	if (class == SDS_SPACE_PRESSURE)
		return f.pressure ? f.kept + f.pressure : 0;
	return f.kept + (class >= SDS_SPACE_THIN ? f.margin : 0);
}

static inline void floors_set(struct sds_store *store, struct floors floors)
{
	sds_store_set_floor(store, floors_get, (union floors_arg){.floors = floors}.arg);
}

static inline void floors_keep(struct sds_store *store, uint16_t extents)
{
	floors_set(store, (struct floors){.kept = extents});
}

#endif
