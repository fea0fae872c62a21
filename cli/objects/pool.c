// SPDX-License-Identifier: MIT
/* ashlar pool */
#include <string.h>

#include "cli/core/cli.h"
#include "cli/objects/layout.h"
#include "cli/objects/media.h"
#include "cli/objects/policy.h"
#include "cli/snapshot/snapshot.h"
#include "common/base/units.h"

#define SPARE_PCT 10
#define OVERPROVISION 10
#define POLICIES "unlimited|limit-concurrent|favor-app|dynamic"

static const struct cli_opt create_opts[] = {
	{CLI_NEW_NAME("name of the new pool")},
	{CLI_DOMAIN("parent domain"), .implied = true},
	{.name = "pg-count",
	 .alias = "pgs",
	 .type = CLI_NUMBER,
	 .arg = "N",
	 .min = 16,
	 .max = 65536,
	 .help = "number of PGs, a power of two; can be raised later"},
	{.name = "spare",
	 .type = CLI_PERCENT,
	 .arg = "PERCENT",
	 .max = 90,
	 .help = "capacity kept free for rebuilds (default 10%)"},
	CLI_LAYOUT_OPTS,
	CLI_POOL_MEDIA_OPTS,
	{.name = "zero-padding",
	 .type = CLI_FLAG,
	 .help = "no effect: unwritten blocks always read as zeros"},
	{0},
};

static int create(const struct cli_args *a)
{
	Pb__CmdPoolAdd c = PB__CMD_POOL_ADD__INIT;
	Pb__PoolMedia media;
	struct cli_layout layout;
	struct ash_error err = cli_layout_read(a, &layout, &c.layout);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	c.name = cli_text(a, "name");
	c.pg_count = (uint32_t)cli_number(a, "pg-count");
	c.spare_pct = cli_given(a, "spare") ? (uint32_t)cli_number(a, "spare") : SPARE_PCT;
	c.zero_padding = cli_given(a, "zero-padding");
	c.media = cli_pool_media_read(a, &media);
	return cli_command(a, PB__COMMAND__C_POOL_ADD, &c, "storage pool \"%s\" created", c.name);
}

/* ---------------------------------------------------------------- set */

static const struct cli_opt set_opts[] = {
	{CLI_NAME_OPT("pool", "pool to change"), .required = true, .bare = true},
	{CLI_DOMAIN_IF_SEVERAL},
	{CLI_NAME_OPT("name", "new name")},
	{.name = "pg-count",
	 .alias = "pgs",
	 .type = CLI_NUMBER,
	 .arg = "N",
	 .min = 16,
	 .max = 65536,
	 .help = "raise the number of PGs to this power of two, online"},
	{.name = "auto-pgs",
	 .type = CLI_CHOICE,
	 .choices = CLI_SWITCH,
	 .help = "raise it automatically when devices have too few (default on)"},
	{.name = "spare",
	 .type = CLI_PERCENT,
	 .arg = "PERCENT",
	 .max = 90,
	 .help = "capacity kept free for rebuilds"},
	CLI_LAYOUT_OPTS,
	CLI_POOL_MEDIA_OPTS,
	{.name = "zero-padding",
	 .type = CLI_CHOICE,
	 .choices = "off|on",
	 .help = "no effect; can be set only while the pool has no device"},
	{.name = "rebuild-grace",
	 .type = CLI_NUMBER,
	 .arg = "SECONDS",
	 .min = 1,
	 .max = 86400,
	 .help = "delay between an SDS going down and its rebuild"},
	{.name = "max-errors",
	 .type = CLI_NUMBER,
	 .arg = "N",
	 .min = 0,
	 .max = 1000000,
	 .help = "evict a device at this many errors per hour (0: never)"},
	{.name = "slow-times",
	 .type = CLI_NUMBER,
	 .arg = "N",
	 .min = 0,
	 .max = 1000000,
	 .help = "evict a device this many times slower than its peers (0: never)"},
	{.name = "slow-seconds",
	 .type = CLI_NUMBER,
	 .arg = "SECONDS",
	 .min = 5,
	 .max = 86400,
	 .help = "how long a device must be slow before eviction"},
	{CLI_PROTECTION("undelete-retention", 0,
			"keep deleted volumes this long, such as 7d (default 0)")},
	{.name = "overprovision",
	 .type = CLI_NUMBER,
	 .arg = "N",
	 .min = 1,
	 .max = 1000,
	 .help = "provision up to N times the usable capacity (default 10)"},
	{0},
};

static struct ash_error find_pool(const struct cli_args *a, const Pb__Map *map,
				  const Pb__Pool **ret_pool)
{
	return cli_find_pool(map, cli_text(a, "pool"), cli_text(a, "protection-domain"), ret_pool);
}

/* The pool's budget with what is given in place of what it has. False: nothing is. */
static bool read_budget(const struct cli_args *a, const Pb__Pool *pool, Pb__Budget *ret_budget)
{
	bool errors = cli_given(a, "max-errors"), times = cli_given(a, "slow-times"),
	     seconds = cli_given(a, "slow-seconds");

	pb__budget__init(ret_budget);
	/* What counts for a pool of a version that stored none. */
	ret_budget->errors_per_hour = 50;
	ret_budget->slow_times = 10;
	ret_budget->slow_s = 60;
	if (pool->budget)
		*ret_budget = *pool->budget;
	if (errors)
		ret_budget->errors_per_hour = (uint32_t)cli_number(a, "max-errors");
	if (times)
		ret_budget->slow_times = (uint32_t)cli_number(a, "slow-times");
	if (seconds)
		ret_budget->slow_s = (uint32_t)cli_number(a, "slow-seconds");
	return errors || times || seconds;
}

static int send_set(const struct cli_args *a, const Pb__Pool *pool)
{
	Pb__CmdPoolSet c = PB__CMD_POOL_SET__INIT;
	char period[ASH_QUANTITY_TEXT], retention[120] = "";
	Pb__Budget budget;
	Pb__PoolMedia media;
	struct cli_layout layout;
	struct ash_error err = cli_layout_read(a, &layout, &c.layout);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	c.pool = pool->id;
	c.name = cli_text(a, "name");
	c.has_spare = cli_given(a, "spare");
	c.spare_pct = (uint32_t)cli_number(a, "spare");
	c.has_zero_padding = cli_given(a, "zero-padding");
	c.zero_padding = cli_number(a, "zero-padding");
	c.media = cli_pool_media_read(a, &media);
	c.rebuild_grace_ms = (uint32_t)cli_number(a, "rebuild-grace") * 1000;
	c.has_undelete = cli_given(a, "undelete-retention");
	c.undelete_s = cli_number(a, "undelete-retention");
	c.overprovision = (uint32_t)cli_number(a, "overprovision");
	c.pg_count = (uint32_t)cli_number(a, "pg-count");
	if (cli_given(a, "auto-pgs"))
		c.auto_pgs =
			cli_number(a, "auto-pgs") ? PB__TOGGLE__TOGGLE_ON : PB__TOGGLE__TOGGLE_OFF;
	if (read_budget(a, pool, &budget))
		c.budget = &budget;
	if (c.undelete_s)
		snprintf(retention, sizeof(retention), "; deleted volumes are retained for %s",
			 ash_duration_format(c.undelete_s, period));
	else if (c.has_undelete)
		snprintf(retention, sizeof(retention), "; deleted volumes are not retained");
	return cli_command(a, PB__COMMAND__C_POOL_SET, &c, "storage pool \"%s\" changed%s",
			   cli_text(a, "pool"), retention);
}

static int set(const struct cli_args *a)
{
	struct ash_error err;
	const Pb__Pool *pool;
	Pb__Reply *reply;
	size_t given = 0;
	int code;

	for (const struct cli_opt *o = set_opts + 2; o->name; o++)
		given += cli_given(a, o->name);
	if (!given) {
		err = ash_error_make(ASH_E_USAGE,
				     "pool set: nothing to change; see `ashlar pool set --help`");
		return cli_fail(a, &err);
	}
	reply = cli_query(a, "map", &err);
	if (!reply)
		return cli_fail(a, &err);
	err = find_pool(a, reply->query->map, &pool);
	code = ash_failed(&err) ? cli_fail(a, &err) : send_set(a, pool);
	pb__reply__free_unpacked(reply, NULL);
	return code;
}

/* ---------------------------------------------------------------- policies */

static int send_policy(const struct cli_args *a, const Pb__Pool *pool, Pb__Policy *p)
{
	bool rebuild = !strcmp(a->verb->verb, "set-rebuild-policy");
	Pb__CmdPoolSet c = PB__CMD_POOL_SET__INIT;

	c.pool = pool->id;
	if (rebuild)
		c.rebuild = p;
	else
		c.rebalance = p;
	return cli_command(a, PB__COMMAND__C_POOL_SET, &c, "storage pool \"%s\": %s policy is %s",
			   cli_text(a, "pool"), rebuild ? "rebuild" : "rebalance",
			   cli_text(a, "policy"));
}

static int set_policy(const struct cli_args *a)
{
	Pb__Policy policy;
	struct ash_error err = cli_policy_read(a, &policy);
	const Pb__Pool *pool;
	Pb__Reply *reply;
	int code;

	if (ash_failed(&err))
		return cli_fail(a, &err);
	reply = cli_query(a, "map", &err);
	if (!reply)
		return cli_fail(a, &err);
	err = find_pool(a, reply->query->map, &pool);
	code = ash_failed(&err) ? cli_fail(a, &err) : send_policy(a, pool, &policy);
	pb__reply__free_unpacked(reply, NULL);
	return code;
}

/* ---------------------------------------------------------------- delete, list */

static const struct cli_opt delete_opts[] = {
	{CLI_SUBJECT("pool", "name to delete")},
	{CLI_DOMAIN_IF_SEVERAL},
	{0},
};

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"PROTECTION DOMAIN", "protection_domain", CLI_COL_TEXT},
	{"USABLE", "usable_bytes", CLI_COL_SIZE},
	{"USED", "used_bytes", CLI_COL_SIZE},
	{"FREE", "free_bytes", CLI_COL_SIZE},
	{"PROVISIONED", "provisioned_bytes", CLI_COL_SIZE},
	{"SPARE %", "spare_percent", CLI_COL_NUMBER},
	{"PGS", "pgs", CLI_COL_NUMBER},
	{"DEGRADED", "degraded_pgs", CLI_COL_NUMBER},
	{"FAILED", "failed_pgs", CLI_COL_NUMBER},
	{"REBUILD", "rebuild.policy", CLI_COL_TEXT},
	{"REBALANCE", "rebalance.policy", CLI_COL_TEXT},
	{0},
};

#define POLICY_COLS(title, key)                                                                    \
	{title " policy", key ".policy", CLI_COL_TEXT},                                            \
		{"  copy I/Os per device", key ".concurrent", CLI_COL_NUMBER},                     \
		{"  bytes/s per device", key ".bandwidth_bytes", CLI_COL_SIZE},                    \
		{"  app IOPS threshold", key ".app_iops", CLI_COL_NUMBER},                         \
		{"  app bytes/s threshold", key ".app_bandwidth_bytes", CLI_COL_SIZE},             \
		{"  p99 bound (us)", key ".max_p99_us", CLI_COL_NUMBER},                           \
		{"  minimum bytes/s", key ".min_bandwidth_bytes", CLI_COL_SIZE},                   \
	{                                                                                          \
		"  quiet period (ms)", key ".quiet_ms", CLI_COL_NUMBER                             \
	}

static const struct cli_col show_cols[] = {
	{"Name", "name", CLI_COL_TEXT},
	{"Id", "id", CLI_COL_NUMBER},
	{"Protection domain", "protection_domain", CLI_COL_TEXT},
	{"Replicas", "replicas", CLI_COL_NUMBER},
	{"  sites", "sites", CLI_COL_LIST},
	{"  preferred site", "preferred_site", CLI_COL_TEXT},
	{"Media", "media", CLI_COL_TEXT},
	{"Encryption required", "require_encryption", CLI_COL_FLAG},
	{"Uses RAM caches", "ram_cache", CLI_COL_FLAG},
	{"Raw capacity", "raw_bytes", CLI_COL_SIZE},
	{"  spare", "spare_bytes", CLI_COL_SIZE},
	{"  spare spent", "spare_spent_bytes", CLI_COL_SIZE},
	{"Usable", "usable_bytes", CLI_COL_SIZE},
	{"  used", "used_bytes", CLI_COL_SIZE},
	{"    exclusive", "exclusive_bytes", CLI_COL_SIZE},
	{"    shared", "shared_bytes", CLI_COL_SIZE},
	{"    reclaimable", "reclaimable_bytes", CLI_COL_SIZE},
	{"  reserved, thick", "reserved_thick_bytes", CLI_COL_SIZE},
	{"  reserved, migration", "reserved_migration_bytes", CLI_COL_SIZE},
	{"  free", "free_bytes", CLI_COL_SIZE},
	{"  provisioned", "provisioned_bytes", CLI_COL_SIZE},
	{"Overprovision limit", "overprovision", CLI_COL_NUMBER},
	{"Undelete retention (s)", "undelete_retention_seconds", CLI_COL_NUMBER},
	{"Zero padding (ignored)", "zero_padding", CLI_COL_FLAG},
	{"Placement groups", "pgs", CLI_COL_NUMBER},
	{"  automatic growth", "auto_pgs", CLI_COL_FLAG},
	{"  growing to", "pg_goal", CLI_COL_NUMBER},
	{"  degraded", "degraded_pgs", CLI_COL_NUMBER},
	{"  in maintenance", "maintenance_pgs", CLI_COL_NUMBER},
	{"  with one replica", "last_replica_pgs", CLI_COL_NUMBER},
	{"  awaiting new layout", "pending_pgs", CLI_COL_NUMBER},
	{"  unavailable", "failed_pgs", CLI_COL_NUMBER},
	{"  resynchronizing", "building_pgs", CLI_COL_NUMBER},
	{"Rebuild grace (s)", "rebuild_grace_seconds", CLI_COL_NUMBER},
	{"Evict at errors/h", "budget.errors_per_hour", CLI_COL_NUMBER},
	{"  or times slower", "budget.slow_times", CLI_COL_NUMBER},
	{"  for (s)", "budget.slow_seconds", CLI_COL_NUMBER},
	POLICY_COLS("Rebuild", "rebuild"),
	POLICY_COLS("Rebalance", "rebalance"),
	{0},
};

static const struct cli_opt show_opts[] = {
	{CLI_SUBJECT("pool", "name to look up")},
	{CLI_DOMAIN_IF_SEVERAL},
	{0},
};

static void add_use(json_t *row, const Pb__QueryReply *status, uint64_t pool)
{
	for (size_t i = 0; i < status->n_pools; i++) {
		const Pb__PoolStatus *s = status->pools[i];
		const Pb__CapacityUse *c = s->capacity;

		if (s->pool != pool || !c)
			continue;
		json_object_set_new(row, "raw_bytes", cli_json_number(c->raw));
		json_object_set_new(row, "spare_bytes", cli_json_number(c->spare));
		json_object_set_new(row, "spare_spent_bytes", cli_json_number(c->spare_spent));
		json_object_set_new(row, "usable_bytes", cli_json_number(c->usable));
		json_object_set_new(row, "used_bytes", cli_json_known(!c->untold, c->used));
		json_object_set_new(row, "exclusive_bytes",
				    cli_json_known(!c->untold, c->exclusive));
		json_object_set_new(row, "shared_bytes", cli_json_known(!c->untold, c->shared));
		json_object_set_new(row, "reclaimable_bytes",
				    cli_json_known(!c->untold, c->reclaimable));
		json_object_set_new(row, "reserved_thick_bytes",
				    cli_json_known(!c->untold, c->reserved_thick));
		json_object_set_new(row, "reserved_migration_bytes",
				    cli_json_known(!c->untold, c->reserved_migration));
		json_object_set_new(row, "free_bytes", cli_json_known(!c->untold, c->free));
		json_object_set_new(row, "provisioned_bytes", cli_json_number(c->provisioned));
		json_object_set_new(row, "degraded_pgs", json_integer(s->degraded_pgs));
		json_object_set_new(row, "one_copy_pgs",
				    json_integer((json_int_t)s->degraded_pgs + s->maintenance_pgs));
		json_object_set_new(row, "maintenance_pgs", json_integer(s->maintenance_pgs));
		json_object_set_new(row, "last_replica_pgs", json_integer(s->last_replica_pgs));
		json_object_set_new(row, "pending_pgs", json_integer(s->pending_pgs));
		json_object_set_new(row, "pg_goal", cli_json_known(s->pg_goal, s->pg_goal));
		json_object_set_new(row, "failed_pgs", json_integer(s->failed_pgs));
		json_object_set_new(row, "building_pgs", json_integer(s->building_pgs));
	}
}

static json_t *row(const struct cli_facts *f, const void *object)
{
	const Pb__Pool *p = object;
	json_t *row = json_pack(
		"{s:o, s:o, s:o, s:I, s:I, s:b, s:I, s:I, s:o, s:o}", "id", cli_json_number(p->id),
		"name", cli_json_text(p->name), "protection_domain",
		cli_json_text(cli_domain_name(f->map, p->domain)), "pgs", (json_int_t)p->pg_count,
		"spare_percent", (json_int_t)p->spare_pct, "zero_padding", p->zero_padding,
		"rebuild_grace_ms", (json_int_t)p->rebuild_grace_ms, "rebuild_grace_seconds",
		(json_int_t)(p->rebuild_grace_ms + 999) / 1000, "rebuild",
		cli_policy_json(p->rebuild), "rebalance", cli_policy_json(p->rebalance));

	if (p->budget)
		json_object_set_new(row, "budget",
				    json_pack("{s:I, s:I, s:I}", "errors_per_hour",
					      (json_int_t)p->budget->errors_per_hour, "slow_times",
					      (json_int_t)p->budget->slow_times, "slow_seconds",
					      (json_int_t)p->budget->slow_s));
	json_object_set_new(row, "undelete_retention_seconds", cli_json_number(p->undelete_s));
	json_object_set_new(row, "overprovision",
			    json_integer(p->overprovision ? p->overprovision : OVERPROVISION));
	json_object_set_new(row, "auto_pgs", json_boolean(!p->fixed_pgs));
	cli_layout_show(row, p);
	cli_pool_media_show(row, f->map, p);
	add_use(row, f->status, p->id);
	return row;
}

static const struct cli_object object = {
	CLI_IN_MAP(pools), .noun = "storage pool", .option = "pool", .kind = PB__KIND__KIND_POOL,
	.key = "pools",	   .with_status = true,	   .cols = cols,     .field_cols = show_cols,
	.row = row,
};

#define POLICY_MORE                                                                                     \
	"Policies, which take effect immediately:\n"                                                    \
	"  unlimited         no throttling\n"                                                           \
	"  limit-concurrent  at most --concurrent copy I/Os per device\n"                               \
	"  favor-app         --concurrent and --bandwidth apply while applications use the device\n"    \
	"  dynamic           they apply once application load reaches --app-iops or --app-bandwidth,\n" \
	"                    until it has stayed below that for --quiet-ms\n"                           \
	"  latency-target    as fast as application p99 stays within --max-p99, and at least at\n"      \
	"                    --min-bandwidth\n\n"

static const struct cli_opt rename_opts[] = {
	{CLI_RENAME_FROM("pool")},
	{CLI_RENAME_TO},
	{CLI_DOMAIN_IF_SEVERAL},
	{0},
};

static const struct cli_opt list_opts[] = {
	{CLI_FILTER_DOMAIN},
	{CLI_NAMES_ONLY},
	{0},
};

const struct cli_verb cli_pool_verbs[] = {
	{"pool", "create", "Create a storage pool",
	 "A pool is divided into placement groups (PGs), each with two or three replicas in different\n"
	 "fault sets. The spare should be at least the capacity share of the largest fault set.",
	 "ashlar pool create pool1 --protection-domain pd1 --spare 25%", create_opts, create, NULL},
	{"pool", "list", "List storage pools and their capacity", NULL, "ashlar pool list",
	 list_opts, cli_list, &object},
	{"pool", "show", "Show a storage pool", NULL, "ashlar pool show pool1", show_opts, cli_show,
	 &object},
	{"pool", "set", "Change a storage pool",
	 "A change of --replicas or --sites runs online, under the rebalance policy. `ashlar wait\n"
	 "healthy` returns when it is complete.",
	 "ashlar pool set pool1 --spare 20% --rebuild-grace 120", set_opts, set, NULL},
	{"pool", "set-rebuild-policy", "Set the rebuild throttling policy",
	 POLICY_MORE "Default: limit-concurrent with --concurrent 1.",
	 "ashlar pool set-rebuild-policy pool1 --policy unlimited", cli_policy_opts, set_policy,
	 NULL},
	{"pool", "set-rebalance-policy", "Set the rebalance throttling policy",
	 POLICY_MORE "Default: favor-app with --concurrent 1 and --bandwidth 10MiB/s.",
	 "ashlar pool set-rebalance-policy pool1 --policy favor-app --bandwidth 20MiB",
	 cli_policy_opts, set_policy, NULL},
	{"pool", "delete", "Delete an empty storage pool", NULL, "ashlar pool delete pool1",
	 delete_opts, cli_remove, &object},
	{"pool", "rename", "Rename a storage pool", NULL, "ashlar pool rename pool1 flash",
	 rename_opts, cli_rename, &object},
	{0},
};
