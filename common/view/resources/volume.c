// SPDX-License-Identifier: MIT
/* Volumes, which include snapshots and clones, and the work on them. */
#include "common/base/real_name.h"
#include "common/view/views.h"

ASH_RELATION(by_parent, map, volumes, o->parent);
ASH_RELATION(by_owner, map, volumes, o->owner);
ASH_RELATION(fences, map, fences, o->node);

ASH_WHEN(usage_is_known, Pb__Volume, ash_usage_is_known(s, o->pool));

/* For a volume that is newer than the status, the CLI shows zeros and the API nulls. */
static const void *report(const struct ash_subject *s)
{
	static const Pb__VolumeUse none = PB__VOLUME_USE__INIT;
	const Pb__VolumeUse *use = ash_facts_volume(s->facts, ((const Pb__Volume *)s->object)->id);

	if (s->audience == ASH_CLI)
		return use ?: &none;
	return s->audience == ASH_METRICS || usage_is_known(s) ? use : NULL;
}

/* A third replica counts for a while, as does the MDM's estimate for an SDS that is down. */
static json_t *allocated(const struct ash_subject *s)
{
	const Pb__VolumeUse *use = s->reported;
	const Pb__Volume *v = s->object;

	return use ? ash_json_number(use->allocated < v->size ? use->allocated : v->size)
		   : json_null();
}

static json_t *domain(const struct ash_subject *s)
{
	const Pb__Pool *pool = ASH_IN_MAP(s->facts, pools, ((const Pb__Volume *)s->object)->pool);

	return ash_json_id(pool ? pool->domain : 0);
}

static json_t *flags(const struct ash_subject *s)
{
	static const char *const names[] = {"read-only", "secure",  "locked",
					    "modified",	 "damaged", "incomplete"};
	const Pb__Volume *v = s->object;
	const bool set[] = {v->read_only, v->secure_until_unix_s, v->locked,
			    v->modified,  v->damaged_version,	  v->incomplete};
	json_t *list = json_array();

	for (size_t i = 0; i < sizeof(set) / sizeof(set[0]); i++)
		if (set[i])
			json_array_append_new(list, json_string(names[i]));
	return list;
}

/* The clients that some SDS has not fenced yet. A temporary or removed one has no name. */
static json_t *unmap_pending(const struct ash_subject *s)
{
	const Pb__Volume *v = s->object;
	json_t *names = json_array();

	ASH_EACH(Pb__Fence, fence, ash_facts_related(s->facts, &fences, v->node)) {
		const Pb__Sdc *sdc = ASH_IN_MAP(s->facts, sdcs, fence->sdc);

		json_array_append_new(names,
				      ash_json_text(sdc && !sdc->temporary ? sdc->name : ""));
	}
	return names;
}

static const char *type_name(const Pb__Volume *v)
{
	if (v->type == PB__VOLUME_TYPE__VOLUME_BASE)
		return v->thin ? "thin" : "thick";
	return v->type == PB__VOLUME_TYPE__VOLUME_CLONE ? "clone" : "snapshot";
}

#define STATES ash_facts_states(s->facts)
#define RELATIONS ash_volume_relations(STATES, o)

ASH_GET_TEXT(type, Pb__Volume, type_name(o));
ASH_GET_TEXT(display_name, Pb__Volume, ash_name_display(o->name).text);
ASH_GET_TEXT(state, Pb__Volume, ash_volume_state(STATES, o));
/* A revert or a replicated point gives a volume data without a mapping, but in a layer. */
ASH_GET(blank, Pb__Volume, json_boolean(o->never_mapped && !o->layer));
ASH_GET(children, Pb__Volume, ash_json_ids(ash_facts_related(s->facts, &by_parent, o->id)));
ASH_GET(policy, Pb__Volume,
	ash_json_nonempty(ash_facts_name(s->facts, "snapshot-policy", RELATIONS.snapshot_policy)));
ASH_WHEN(has_minimum, Pb__Volume, o->min_iops);
ASH_WHEN(is_published, Pb__Volume, RELATIONS.publication);
ASH_GET_TEXT(protocol, Pb__Volume, RELATIONS.protocol);
ASH_GET_TEXT(target, Pb__Volume, RELATIONS.publication->target_name);
ASH_GET_TEXT(target_state, Pb__Volume, RELATIONS.publication_state);
ASH_WHEN(is_replicated, Pb__Volume, RELATIONS.group);
ASH_GET(group_id, Pb__Volume, ash_json_id(RELATIONS.group->id));
ASH_GET_TEXT(group, Pb__Volume, RELATIONS.group->name);
ASH_GET_TEXT(role, Pb__Volume, RELATIONS.role);
ASH_GET_TEXT(peer, Pb__Volume, RELATIONS.group->peer_name);
ASH_GET_TEXT(group_state, Pb__Volume, ash_group_state(STATES, RELATIONS.group));

/* clang-format off */
const struct ash_attr ash_sealing_fields[] = {ASH_SEALING_FIGURES, {0}};

static const struct ash_attr publication[] = {
	{ASH_CLI_ONLY("protocol", TEXT), .get = protocol},
	{ASH_CLI_ONLY("target", TEXT), .get = target},
	{ASH_CLI_ONLY("state", TEXT), .get = target_state},
	{0},
};

static const struct ash_attr replication[] = {
	{ASH_CLI_ONLY("group", TEXT), .get = group},
	{ASH_CLI_ONLY("group_id", ID), .get = group_id},
	{ASH_CLI_ONLY("role", TEXT), .get = role},
	{ASH_CLI_ONLY("peer", TEXT), .get = peer},
	{ASH_CLI_ONLY("state", TEXT), .get = group_state},
	{0},
};

static const struct ash_attr fields[] = {
	{ASH_AMEND("pool_id"), .cli = "pool"},
	{ASH_AMEND("size_bytes"), ASH_GAUGE("size_bytes", "Provisioned size")},
	{ASH_AMEND("thick"), .only = ASH_API},
	{ASH_AMEND("read_only"), .only = ASH_API},
	{ASH_AMEND("locked"), .only = ASH_API},
	{"display_name", ASH_ATTR_TEXT, "The name as people see it, which differs if the ScaleIO API chose it",
	 .flags = ASH_ATTR_FILTER, .get = display_name, .only = ASH_API},
	{"state", ASH_ATTR_CHOICE, "The first of these that applies", .choices = ASH_VOLUME_STATES,
	 .get = state},
	{"protection_domain_id", ASH_ATTR_ID, "That of its pool", .refers = "protection-domain",
	 .get = domain, .cli = "protection_domain"},
	{"type", ASH_ATTR_CHOICE, "How it was made", .choices = "volume|snapshot|clone",
	 .stored = "type", .only = ASH_API},
	{"parent_id", ASH_ATTR_ID, "Its source, or that one's nearest remaining ancestor",
	 .flags = ASH_ATTR_NULLABLE, .refers = "volume", .stored = "parent", .cli = "parent"},
	{"contents_of_id", ASH_ATTR_ID, "The volume that had this data before a revert or replacement",
	 .flags = ASH_ATTR_NULLABLE, .refers = "volume", .stored = "contents_of", .only = ASH_API},
	{"original_parent_id", ASH_ATTR_ID, "Its source, if that was deleted or replaced since; it may no longer exist",
	 .flags = ASH_ATTR_NULLABLE, .stored = "original_parent", .only = ASH_API},
	{"vtree_id", ASH_ATTR_ID, "The same for all volumes that can share data", .stored = "vtree",
	 .cli = "vtree"},
	{"consistency_group_id", ASH_ATTR_ID, "The same for snapshots that were taken together",
	 .flags = ASH_ATTR_NULLABLE, .stored = "group", .cli = "group"},
	{"secure_until_unix_s", ASH_ATTR_NUMBER, "It cannot be deleted or changed before this time",
	 ASH_UNIT_UNIX_S, ASH_ATTR_NULLABLE, .stored = "secure_until_unix_s", .cli = "secure_until"},
	{"modified", ASH_ATTR_BOOL, "A snapshot or clone that was mapped writable or reverted",
	 .stored = "modified", .only = ASH_API},
	{"incomplete", ASH_ATTR_BOOL, "Its contents come from a copy that lacks data of its original",
	 .stored = "incomplete", .only = ASH_API},
	{"min_iops", ASH_ATTR_NUMBER, "Guaranteed by its class", ASH_UNIT_PER_S, ASH_ATTR_NULLABLE,
	 .stored = "min_iops", ASH_GAUGE("min_iops", "IOPS that its class guarantees")},
	{"guarantee", ASH_ATTR_CHOICE, "Whether it gets its minimum; an older client is unsupported",
	 .flags = ASH_ATTR_NULLABLE, .choices = "|held|missed|unsupported", .reported = "guarantee"},
	{ASH_FIGURE("missed_seconds", ASH_UNIT_S, "missed_seconds",
		    "Time below its minimum, since the MDM leader last changed"),
	 .when = has_minimum, ASH_GAUGE("guarantee_missed_seconds_total", NULL)},
	{ASH_FIGURE("throttled_percent", ASH_UNIT_PERCENT, "throttled_percent",
		    "Its recent requests that waited for a limit")},
	{"backup_state", ASH_ATTR_CHOICE, "Null unless its policy has a backup target",
	 .flags = ASH_ATTR_NULLABLE, .choices = "pending|ok|overdue|incomplete|damaged|failed",
	 .reported = "backup.state"},
	{"last_backup", ASH_ATTR_TEXT, "ID of its last good backup", .flags = ASH_ATTR_NULLABLE,
	 .reported = "backup.backup"},
	{"last_backup_unix_s", ASH_ATTR_NUMBER, "Time of the last good backup's snapshot",
	 ASH_UNIT_UNIX_S, ASH_ATTR_NULLABLE, .reported = "backup.unix_s", .cli = "last_backup_time",
	 ASH_GAUGE("last_backup_timestamp_seconds", NULL)},
	{"lineage_id", ASH_ATTR_ID,
	 "Sets apart the volumes that deduplication put into one vtree; snapshots and clones inherit it",
	 .flags = ASH_ATTR_NULLABLE, .stored = "lineage", .only = ASH_API},
	{"blank", ASH_ATTR_BOOL,
	 "It is certain to be empty: it was created so, and has had no writable mapping and no snapshot",
	 .get = blank, .only = ASH_API},
	{"origin", ASH_ATTR_TEXT, "Free text from the creator of a snapshot",
	 .flags = ASH_ATTR_NULLABLE | ASH_ATTR_FILTER, .stored = "origin", .empty = ASH_CLI},
	{"snapshot_policy_id", ASH_ATTR_ID, "The policy that takes snapshots of it",
	 .flags = ASH_ATTR_NULLABLE, .refers = "snapshot-policy", .stored = "source_policy"},
	{"created_by_policy_id", ASH_ATTR_ID, "The policy that took this snapshot and will expire it",
	 .flags = ASH_ATTR_NULLABLE, .refers = "snapshot-policy", .stored = "policy"},
	{"publication_protocol", ASH_ATTR_CHOICE, "How it is published", .flags = ASH_ATTR_NULLABLE,
	 .choices = "iscsi|nvme-tcp", .when = is_published, .get = protocol, .only = ASH_API},
	{"publication_target", ASH_ATTR_TEXT, "The IQN or NQN under which it is published",
	 .flags = ASH_ATTR_NULLABLE, .when = is_published, .get = target, .only = ASH_API},
	{"replication_group_id", ASH_ATTR_ID, "The group that replicates it", .flags = ASH_ATTR_NULLABLE,
	 .refers = "replication-group", .when = is_replicated, .get = group_id},
	{"replication_role", ASH_ATTR_CHOICE, "That group's role; a target cannot be written",
	 .flags = ASH_ATTR_NULLABLE, .choices = "source|target", .when = is_replicated, .get = role,
	 .only = ASH_API},
	{"created_unix_s", ASH_ATTR_NUMBER, "Time of creation", ASH_UNIT_UNIX_S,
	 .stored = "created_unix_s"},
	{ASH_FIGURE("allocated_bytes", ASH_UNIT_BYTES, "allocated", "Data that it can read"),
	 .when = usage_is_known, .get = allocated},
	{ASH_FIGURE("exclusive_bytes", ASH_UNIT_BYTES, "exclusive",
		    "Data that no other volume shares"), .when = usage_is_known},
	{ASH_FIGURE("shared_bytes", ASH_UNIT_BYTES, "shared", "Data that other volumes share"),
	 .when = usage_is_known},
	{ASH_FIGURE("reclaimable_bytes", ASH_UNIT_BYTES, "reclaimable", "Data that its deletion frees"),
	 .when = usage_is_known},
	{"policy_round", ASH_ATTR_NUMBER, "The rounds of its policy before it; 0 without one",
	 .stored = "policy_seq", .only = ASH_API},
	ASH_SEALING_STATE("off|on|unsealing|requested|thick"),
	ASH_SEALING_FIGURES,
	{ASH_CLI_ONLY("type", TEXT), .get = type},
	{ASH_CLI_ONLY("created", NUMBER), .unit = ASH_UNIT_UNIX_S, .stored = "created_unix_s"},
	{ASH_CLI_ONLY("flags", TEXT), .get = flags},
	{ASH_CLI_ONLY("children", ID), .flags = ASH_ATTR_LIST, .refers = "volume", .get = children},
	{ASH_CLI_ONLY("snapshot_policy", TEXT), .get = policy},
	{ASH_CLI_ONLY("mapped_to", TEXT), .get = ash_get_mapped},
	{ASH_CLI_ONLY("limits", TEXT), .get = ash_get_limits},
	{ASH_CLI_ONLY("unmap_pending", TEXT), .get = unmap_pending},
	{ASH_CLI_ONLY("publication", OBJECT), .when = is_published, .members = publication},
	{ASH_CLI_ONLY("replication", OBJECT), .when = is_replicated, .members = replication},
	{ASH_GAUGE_ONLY("allocated_bytes", "Allocated space, counting one replica"),
	 .when = usage_is_known, .reported = "allocated"},
	{0},
};

ASH_VIEW(ash_volume_view, fields, &ash_volume_table, .list = ASH_LIST(map, volumes), .id = "id",
	 .report = report, .metric = "volume", .labels = "volume=$name");

/* ---------------------------------------------------------------- deleted volumes */

static const struct ash_attr deleted[] = {
	{"name", ASH_ATTR_NAME, "Its former name", .stored = "name"},
	{"pool_id", ASH_ATTR_ID, "The pool that holds it", .refers = "pool", .stored = "pool",
	 .cli = "pool"},
	{"size_bytes", ASH_ATTR_NUMBER, "Size", ASH_UNIT_BYTES, .stored = "size"},
	{"type", ASH_ATTR_CHOICE, "What it was", .choices = "volume|snapshot|clone", .stored = "type",
	 .only = ASH_API},
	{"thick", ASH_ATTR_BOOL, "Its full size is reserved", .stored = "!thin"},
	{"labels", ASH_ATTR_LABELS, "Labels", .stored = "labels"},
	{"retained_until_unix_s", ASH_ATTR_NUMBER, "When it will be purged", ASH_UNIT_UNIX_S,
	 .stored = "purge_unix_s", .cli = "retained_until"},
	{"purgeable", ASH_ATTR_BOOL, "It is purged earlier if its space is needed, and counts as free",
	 .stored = "purgeable"},
	{"contents_of_id", ASH_ATTR_ID, "The volume that had this data before a revert or replacement",
	 .flags = ASH_ATTR_NULLABLE, .refers = "volume", .stored = "contents_of", .cli = "contents_of"},
	{"deletion", ASH_ATTR_NUMBER, "Shared by all that one command deleted; later ones are higher",
	 .stored = "deleted_version"},
	{0},
};

ASH_VIEW(ash_deleted_volume_view, deleted, .list = ASH_LIST(map, deleted_volumes), .id = "id",
	 .table = {"deleted-volume", "deleted-volumes",
		   "A volume or snapshot that can be undeleted, because its pool has an undelete retention",
		   &pb__volume__descriptor});
/* clang-format on */

/* ---------------------------------------------------------------- transfers */

/* The first volume of a transfer is a snapshot of its source, or the target of an import. */
Pb__Volume ash_transfer_of(struct ash_facts *f, const Pb__Sdc *sdc)
{
	struct ash_objects owned = ash_facts_related(f, &by_owner, sdc->id);
	Pb__Volume first = PB__VOLUME__INIT;

	if (owned.count)
		first = *(const Pb__Volume *)owned.items[0];
	first.name = sdc->name;
	if (!first.read_only)
		first.parent = 0;
	return first;
}

/* clang-format off */
static const struct ash_attr transfer[] = {
	{"name", ASH_ATTR_NAME, "The name of its temporary client", .stored = "name"},
	{"source_id", ASH_ATTR_ID, "The volume that it reads", .flags = ASH_ATTR_NULLABLE,
	 .refers = "volume", .stored = "parent", .cli = "source", .empty = ASH_CLI},
	{"pool_id", ASH_ATTR_ID, "The pool of its temporary volume", .flags = ASH_ATTR_NULLABLE,
	 .refers = "pool", .stored = "pool", .cli = "pool", .empty = ASH_CLI},
	{"size_bytes", ASH_ATTR_NUMBER, "The size of that volume", ASH_UNIT_BYTES, .stored = "size"},
	{0},
};

ASH_VIEW(ash_transfer_view, transfer,
	 .table = {"transfer", "transfers", "An export, import, diff or copy that a client host is running",
		   &pb__volume__descriptor});

/* ---------------------------------------------------------------- migrations and merges */

#define TEXT(key, path) {ASH_CLI_ONLY(key, TEXT), .stored = (path)}
#define NUMBER(key) ASH_CLI_ONLY(key, NUMBER), .stored = (key)

static const struct ash_attr migration[] = {
	TEXT("volume", "volume"),
	TEXT("source_pool", "source_name"),
	TEXT("target_pool", "target_name"),
	{"vtree_id", ASH_ATTR_ID, "Of the volumes that move; the migration shares it", .stored = "vtree"},
	{"source_pool_id", ASH_ATTR_ID, "The pool that they leave", .refers = "pool", .stored = "source"},
	{"target_pool_id", ASH_ATTR_ID, "The pool that they move to", .refers = "pool", .stored = "target"},
	{"state", ASH_ATTR_CHOICE, "While it is cancelling, the data moves back",
	 .choices = "queued|running|paused|cancelling|finishing", .stored = "state"},
	{"waiting", ASH_ATTR_TEXT, "What it waits for", .flags = ASH_ATTR_NULLABLE, .stored = "waiting",
	 .empty = ASH_CLI},
	{"done_percent", ASH_ATTR_NUMBER, "Its progress", ASH_UNIT_PERCENT, .stored = "percent",
	 .cli = "percent"},
	{"left_bytes", ASH_ATTR_NUMBER, "An estimate", ASH_UNIT_BYTES, .stored = "bytes_left",
	 .cli = "bytes_left", ASH_GAUGE("migration_pending_bytes", "Estimate of the data left to migrate")},
	{"bytes_per_s", ASH_ATTR_NUMBER, "Current rate", ASH_UNIT_BYTES_PER_S, .stored = "bytes_per_s"},
	{"seconds_left", ASH_ATTR_NUMBER, "An estimate", ASH_UNIT_S, ASH_ATTR_NULLABLE,
	 .stored = "seconds_left"},
	{"started_unix_s", ASH_ATTR_NUMBER, "When it was ordered", ASH_UNIT_UNIX_S,
	 .stored = "started_unix_s"},
	{NUMBER("pgs")},
	{NUMBER("pgs_left")},
	{NUMBER("bytes_total")},
	{0},
};

ASH_VIEW(ash_migration_view, migration, .list = ASH_LIST(status, migrations),
	 .table = {"migration", "migrations", "A volume with its snapshots and clones, on the way to another pool",
		   &pb__migration_status__descriptor},
	 .metric = "volume", .labels = "volume=$volume state=$state");

/* The API shows a merge as an operation. */
ASH_GET_NUMBER(merged_bytes, Pb__MergeStatus, o->bytes_total - o->bytes_left);

static const struct ash_attr merge[] = {
	TEXT("volume", "volume"),
	{NUMBER("vtree")},
	{NUMBER("layers")},
	{ASH_CLI_ONLY("bytes_done", NUMBER), .get = merged_bytes},
	{NUMBER("bytes_left")},
	{ASH_CLI_ONLY("state", CHOICE), .choices = "merging|waiting", .stored = "waiting"},
	TEXT("reason", "reason"),
	{0},
};

ASH_VIEW(ash_merge_view, merge, .list = ASH_LIST(status, merges),
	 .table = {"merge", .stored_type = &pb__merge_status__descriptor});
/* clang-format on */
