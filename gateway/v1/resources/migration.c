// SPDX-License-Identifier: MIT
/* The migrations in progress. A volume's actions start and steer them. */
#include "gateway/v1/resources/inventory.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"vtree_id", ASH_ATTR_ID, "Of the volumes that move; the migration shares it", .stored = "vtree"},
	{"source_pool_id", ASH_ATTR_ID, "The pool that they leave", .refers = "pool", .stored = "source"},
	{"target_pool_id", ASH_ATTR_ID, "The pool that they move to", .refers = "pool", .stored = "target"},
	{"state", ASH_ATTR_CHOICE, "While it is cancelling, the data moves back",
	 .choices = "queued|running|paused|cancelling|finishing", .stored = "state"},
	{"waiting", ASH_ATTR_TEXT, "What it waits for", .flags = ASH_ATTR_NULLABLE, .stored = "waiting"},
	{"done_percent", ASH_ATTR_NUMBER, "Its progress", ASH_UNIT_PERCENT, .stored = "percent"},
	{"left_bytes", ASH_ATTR_NUMBER, "An estimate", ASH_UNIT_BYTES, .stored = "bytes_left"},
	{"bytes_per_s", ASH_ATTR_NUMBER, "Current rate", ASH_UNIT_BYTES_PER_S, .stored = "bytes_per_s"},
	{"seconds_left", ASH_ATTR_NUMBER, "An estimate", ASH_UNIT_S, ASH_ATTR_NULLABLE,
	 .stored = "seconds_left"},
	{"started_unix_s", ASH_ATTR_NUMBER, "When it was ordered", ASH_UNIT_UNIX_S,
	 .stored = "started_unix_s"},
	{0},
};

static const struct ash_attr_table migration_table = {
	"migration", "migrations", "A volume with its snapshots and clones, on the way to another pool",
	&pb__migration_status__descriptor, NULL, attrs};
/* clang-format on */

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

const struct v1_resource v1_volume_migration = {.table = &migration_table, .load = load};
