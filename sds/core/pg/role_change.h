/* SPDX-License-Identifier: MIT */
/*
 * A PG's role is found again for each new row, and when one of its devices opens, fails or closes.
 * Each mechanism with state in the PG then decides for itself what remains valid: those of this
 * layer in set_role(), and those of higher layers through sds_pg_events.role_found.
 */
#ifndef ASHLAR_SDS_CORE_PG_ROLE_CHANGE_H
#define ASHLAR_SDS_CORE_PG_ROLE_CHANGE_H

#include "common/map/map.h"

struct sds_dev;

enum sds_role { ROLE_NONE, ROLE_PRIMARY, ROLE_SECONDARY, ROLE_BUILDING };

/* The PG before. Any of it may still be true. */
struct role_change {
	const struct ash_row *row;
	enum sds_role role;
	const struct sds_dev *dev, *built;
	bool same_primary; /* both rows have one, in the same incarnation */
};

#endif
