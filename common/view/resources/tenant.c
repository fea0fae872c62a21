// SPDX-License-Identifier: MIT
#include "common/map/tenants/tenant.h"
#include "common/base/size.h"
#include "common/map/classes.h"
#include "common/view/views.h"

static const void *report(const struct ash_subject *s)
{
	struct ash_objects all =
		ash_facts_list(s->facts, (struct ash_list_place)ASH_LIST(status, tenants));

	return ash_find_by_id(all.items, all.count, ((const Pb__Tenant *)s->object)->id);
}

/* "flash 2 TiB of 10 TiB", for the CLI's tables. */
static json_t *space(const struct ash_subject *s)
{
	const Pb__Tenant *tenant = s->object;
	json_t *list = json_array();
	char used[24], limit[24];

	for (size_t i = 0; i < tenant->n_quotas; i++) {
		const Pb__Quota *quota = tenant->quotas[i];

		ash_size_format(ash_tenant_pool_use(s->reported, quota->pool)->provisioned, used,
				sizeof(used));
		ash_size_format(quota->provisioned, limit, sizeof(limit));
		json_array_append_new(list,
				      json_sprintf("%s %s of %s",
						   ash_facts_name(s->facts, "pool", quota->pool),
						   used, limit));
	}
	return list;
}

/* "gold 2 of 10 volumes (1 TiB of 4 TiB)" */
static json_t *classes(const struct ash_subject *s)
{
	const Pb__Tenant *tenant = s->object;
	json_t *list = json_array();

	for (size_t i = 0; i < tenant->n_class_quotas; i++) {
		const Pb__ClassQuota *quota = tenant->class_quotas[i];
		Pb__ClassQuota use = ash_class_use(s->reported, quota->class_id);
		char count[24] = "", used[24], limit[24] = "";

		if (quota->volumes)
			snprintf(count, sizeof(count), " of %u", quota->volumes);
		if (quota->provisioned)
			ash_size_format(quota->provisioned, limit, sizeof(limit));
		ash_size_format(use.provisioned, used, sizeof(used));
		json_array_append_new(
			list, json_sprintf("%s %u%s volumes (%s%s%s)",
					   ash_facts_name(s->facts, "class", quota->class_id),
					   use.volumes, count, used, *limit ? " of " : "", limit));
	}
	return list;
}

ASH_GET_NUMBER(class_volumes, Pb__ClassQuota, ash_class_use(s->reported, o->class_id).volumes);
ASH_GET_NUMBER(class_bytes, Pb__ClassQuota, ash_class_use(s->reported, o->class_id).provisioned);
ASH_WHEN(known, Pb__Quota, s->reported);
ASH_GET_NUMBER(provisioned, Pb__Quota, ash_tenant_pool_use(s->reported, o->pool)->provisioned);
ASH_GET_NUMBER(deleted, Pb__Quota, ash_tenant_pool_use(s->reported, o->pool)->deleted);

/* clang-format off */
static const struct ash_attr quota[] = {
	{"pool_id", ASH_ATTR_ID, "The pool", .refers = "pool", .stored = "pool", .cli = "pool"},
	{"quota_bytes", ASH_ATTR_NUMBER, "Limit on provisioned_bytes", ASH_UNIT_BYTES, .stored = "provisioned"},
	{"provisioned_bytes", ASH_ATTR_NUMBER, "Sizes of its volumes, clones and written snapshots",
	 ASH_UNIT_BYTES, ASH_ATTR_NULLABLE, .when = known, .get = provisioned},
	{"deleted_bytes", ASH_ATTR_NUMBER, "The part of that which purging its deleted volumes would free",
	 ASH_UNIT_BYTES, ASH_ATTR_NULLABLE, .when = known, .get = deleted},
	{0},
};

static const struct ash_attr class_quota[] = {
	{"class_id", ASH_ATTR_ID, "The class", .refers = "class", .stored = "class_id", .cli = "class"},
	{"max_volumes", ASH_ATTR_NUMBER, "Limit on volume_count", .flags = ASH_ATTR_NULLABLE, .stored = "volumes"},
	{"quota_bytes", ASH_ATTR_NUMBER, "Limit on provisioned_bytes", ASH_UNIT_BYTES, ASH_ATTR_NULLABLE,
	 .stored = "provisioned"},
	{"volume_count", ASH_ATTR_NUMBER, "Its volumes, clones and written snapshots of the class",
	 .flags = ASH_ATTR_NULLABLE, .when = known, .get = class_volumes},
	{"provisioned_bytes", ASH_ATTR_NUMBER, "Their sizes", ASH_UNIT_BYTES, ASH_ATTR_NULLABLE, .when = known,
	 .get = class_bytes},
	{0},
};

#define COUNT(name, field, noun, help) \
	{ASH_AMEND("max_" field), ASH_GAUGE("max_" field, "Limit on its " noun)}, \
	{ASH_FIGURE(name, ASH_UNIT_NONE, "" field, help), ASH_GAUGE("" field, NULL)}

static const struct ash_attr fields[] = {
	COUNT("volume_count", "volumes", "volumes", "Its volumes and clones, including deleted ones"),
	COUNT("snapshot_count", "snapshots", "snapshots", "Its snapshots, and those that its policies may retain"),
	COUNT("policy_count", "policies", "snapshot policies", "Its snapshot policies"),
	COUNT("host_group_count", "host_groups", "host groups", "Its host groups"),
	{"quotas", ASH_ATTR_OBJECT, "The pools that it can use", .flags = ASH_ATTR_LIST, .members = quota,
	 .stored = "quotas"},
	{"class_quotas", ASH_ATTR_OBJECT, "The classes that it can choose, besides its pools' defaults",
	 .flags = ASH_ATTR_LIST, .members = class_quota, .stored = "class_quotas"},
	{ASH_CLI_ONLY("classes", TEXT), .flags = ASH_ATTR_LIST, .get = classes},
	{ASH_CLI_ONLY("space", TEXT), .flags = ASH_ATTR_LIST, .get = space},
	{0},
};

ASH_VIEW(ash_tenant_view, fields, &ash_tenant_table, .list = ASH_LIST(map, tenants), .id = "id",
	 .report = report, .metric = "tenant", .labels = "tenant=$name");
/* clang-format on */
