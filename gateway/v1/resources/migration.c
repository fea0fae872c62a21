// SPDX-License-Identifier: MIT
/* The migrations in progress. A volume's actions start and steer them. */
#include "gateway/v1/resources/inventory.h"

static bool load(struct v1_call *c, struct gw_table *table)
{
	const Pb__QueryReply *status;

	if (!c->from_sample && !gw_load_current_sample(c->r))
		return false;
	status = c->r->sample->status;
	for (size_t i = 0; i < status->n_migrations; i++)
		v1_insert(table, status->migrations[i]->vtree, status->migrations[i]);
	return true;
}

const struct v1_resource v1_volume_migration = {V1_VIEW(ash_migration_view), .load = load};
