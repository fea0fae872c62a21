// SPDX-License-Identifier: MIT
/* Volumes, which include snapshots and clones, and their migration. */
#include <string.h>

#include "gateway/v1/resources/import.h"
#include "gateway/v1/resources/storage.h"
#include "gateway/v1/v1.h"

#define DURATION_MAX_S (3650 * 86400ull)

/* A patch may repeat what the volume shows, also of attributes that do not apply to it. */
static bool check_patch(struct v1_call *c, Pb__Request *req)
{
	Pb__Command *cmd = req->admin->command;
	const Pb__Volume *volume = c->object->pb;

	if (cmd->c_case == PB__COMMAND__C_SNAPSHOT_SET && !volume->policy && !v1_flag(c, "locked"))
		cmd->snapshot_set->locked = 0;
	if (json_is_null(json_object_get(c->args, "serial")) && *volume->serial)
		return v1_fail(c, V1_INVALID, "serial", "serial can be changed, but not removed");
	if (v1_given(c, "size_bytes") && v1_number(c, "size_bytes") < volume->size)
		return v1_fail(c, V1_INVALID, "size_bytes", "size_bytes can only grow");
	return true;
}

/* A cluster without snapshots knows only the plain removal. */
static bool prepare_delete(struct v1_call *c, Pb__Request *req)
{
	Pb__Request *plain;
	Pb__Command *wanted = req->admin->command;

	if (v1_features(c) & ASH_GATE_SNAPSHOTS || wanted->volume_delete->mode ||
	    wanted->volume_delete->force)
		return v1_require_feature(c, ASH_GATE_SNAPSHOTS, NULL);
	plain = v1_request(c, "remove.kind=KIND_VOLUME remove.id=$id");
	req->admin->command = plain->admin->command;
	plain->admin->command = wanted;
	ash_pb_free(plain);
	return true;
}

/* ---------------------------------------------------------------- migration */

static const Pb__MigrationStatus *migration_of(const struct v1_call *c, uint64_t vtree)
{
	const Pb__QueryReply *status = c->r->sample->status;

	for (size_t i = 0; i < status->n_migrations; i++)
		if (status->migrations[i]->vtree == vtree)
			return status->migrations[i];
	return NULL;
}

/* From the view, which the sample may precede or follow. */
static const Pb__Migration *order_of(const struct v1_call *c, const Pb__Volume *volume)
{
	const struct gw_object *o = gw_view_find(c->r->view, GW_KIND(POOL), volume->pool);
	const Pb__Pool *pool = o ? o->pb : NULL;

	for (size_t i = 0; pool && i < pool->n_migrations; i++)
		if (pool->migrations[i]->vtree == volume->vtree)
			return pool->migrations[i];
	return NULL;
}

/* The goal is the pool in which the volume is to end up. */
static uint64_t goal_of(const struct v1_call *c, const Pb__Volume *volume)
{
	const Pb__Migration *order = order_of(c, volume);

	return order && !order->cancelled ? order->target : volume->pool;
}

static bool poll_migration(struct v1_call *c, uint64_t id, uint64_t pool, struct v1_progress *p)
{
	const struct gw_object *o = gw_view_find(c->r->view, GW_KIND(VOLUME), id);
	const Pb__Volume *volume = o ? o->pb : NULL;
	const Pb__MigrationStatus *m = volume ? migration_of(c, volume->vtree) : NULL;

	if (!m && volume && order_of(c, volume)) { /* it has ended since the view was loaded */
		snprintf(p->detail, sizeof(p->detail), "finishing");
		return true;
	}
	if (!m) {
		p->state = volume && volume->pool == pool ? V1_SUCCEEDED : V1_FAILED;
		if (p->state == V1_FAILED)
			snprintf(p->detail, sizeof(p->detail), "%s",
				 volume ? "the migration was cancelled" : "the volume was deleted");
		return true;
	}
	*p = (struct v1_progress){strcmp(m->state, "paused") ? V1_RUNNING : V1_PAUSED,
				  m->pgs - m->pgs_left,
				  m->pgs,
				  m->bytes_per_s,
				  m->seconds_left,
				  "PGs"};
	snprintf(p->detail, sizeof(p->detail), "%s", *m->waiting ? m->waiting : m->state);
	return true;
}

extern const struct v1_operation v1_migration;

ASH_RELATION(by_vtree, map, volumes, o->vtree);

/* A migration is listed under the oldest volume of its vtree. */
static bool list_migrations(struct v1_call *c)
{
	const Pb__QueryReply *status = c->r->sample->status;

	for (size_t i = 0; i < status->n_migrations; i++) {
		struct ash_objects members =
			gw_related(c->r, &by_vtree, status->migrations[i]->vtree);
		const Pb__Volume *oldest = members.count ? members.items[0] : NULL;

		if (oldest && !v1_list_operation(c, &v1_migration, oldest->id, goal_of(c, oldest)))
			return false;
	}
	return true;
}

const struct v1_operation v1_migration = {"migration", "volume", poll_migration, list_migrations};

static bool name_migration(struct v1_call *c)
{
	return !c->object || v1_started(c, &v1_migration, c->object->id, goal_of(c, c->object->pb));
}

/* ---------------------------------------------------------------- snapshots */

static bool show_group(struct v1_call *c)
{
	json_t *ids = json_array();

	for (size_t i = 0; i < c->reply->admin->n_ids; i++)
		json_array_append_new(ids, ash_json_id(c->reply->admin->ids[i]));
	gw_set(c->result, "consistency_group_id", ash_json_id(c->reply->admin->id));
	gw_set(c->result, "volume_ids", ids);
	return true;
}

/* clang-format off */
#define COPY_PARAMS \
	{"name", ASH_ATTR_NAME, "Name of the new volume; generated if absent", \
	 .input = "snapshot.defs.name"}, \
	{"labels", ASH_ATTR_LABELS, "Its labels", .feature = ASH_GATE_ATTACHMENTS, \
	 .input = "snapshot.defs.labels"}
#define PROTECTION_PARAMS \
	{"read_only", ASH_ATTR_BOOL, "Allow only read-only mappings", ASH_DEFAULT(false), \
	 .input = "snapshot.read_only"}, \
	{"secure_seconds", ASH_ATTR_NUMBER, "Irrevocably prevent deletion and change for this long", \
	 ASH_UNIT_S, .min = 1, .max = DURATION_MAX_S, .input = "snapshot.secure_s"}

static const struct ash_attr group_member[] = {
	{"volume_id", ASH_ATTR_ID, "The source", .flags = ASH_ATTR_REQUIRED, .refers = "volume",
	 .stored = "volume"},
	{"name", ASH_ATTR_NAME, "Name of its snapshot; generated if absent", .stored = "name"},
	{"labels", ASH_ATTR_LABELS, "Labels of its snapshot", .feature = ASH_GATE_ATTACHMENTS,
	 .stored = "labels"},
	{0},
};

static const struct ash_attr delete_params[] = {
	{"mode", ASH_ATTR_CHOICE, "Which volumes of its vtree to delete",
	 .choices = "only-me|including-descendants|descendants-only|whole-vtree", ASH_DEFAULT(0),
	 .input = "volume_delete.mode"},
	{"force", ASH_ATTR_BOOL, "Unmap them first", ASH_DEFAULT(false),
	 .input = "volume_delete.force"},
	{"purge", ASH_ATTR_BOOL, "Ignore the pool's undelete retention", ASH_DEFAULT(false),
	 .input = "volume_delete.purge"},
	{0},
};

static const struct v1_action actions[] = {
	{"snapshot", "Take a snapshot",
	 ASH_ATTRS(COPY_PARAMS, PROTECTION_PARAMS,
		   {"origin", ASH_ATTR_TEXT, "Free text", .max = 255, .input = "snapshot.defs.origin"}),
	 "snapshot.defs.volume=$id", ASH_GATE_SNAPSHOTS, .returns = &v1_volume},
	{"snapshot", "Take snapshots of several volumes at one instant, as a consistency group",
	 ASH_ATTRS({"members", ASH_ATTR_OBJECT, "The volumes", .members = group_member,
		    .flags = ASH_ATTR_REQUIRED | ASH_ATTR_LIST, .input = "snapshot.defs"},
		   PROTECTION_PARAMS),
	 "snapshot", ASH_GATE_SNAPSHOTS, .collection = true, .finish = show_group,
	 .result = ASH_ATTRS({"consistency_group_id", ASH_ATTR_ID, "The new group"},
			     {"volume_ids", ASH_ATTR_ID, "The snapshots, in the order of the members",
			      .flags = ASH_ATTR_LIST, .refers = "volume"})},
	{"delete-group", "Delete all snapshots of a consistency group",
	 ASH_ATTRS({"consistency_group_id", ASH_ATTR_ID, "The group", .flags = ASH_ATTR_REQUIRED,
		    .input = "volume_delete.group"},
		   {"force", ASH_ATTR_BOOL, "Unmap them first", ASH_DEFAULT(false),
		    .input = "volume_delete.force"},
		   {"purge", ASH_ATTR_BOOL, "Ignore the pool's undelete retention", ASH_DEFAULT(false),
		    .input = "volume_delete.purge"}),
	 "volume_delete", ASH_GATE_SNAPSHOTS, .collection = true, .id = "deleteConsistencyGroup"},
	{"clone", "Create a thin clone",
	 ASH_ATTRS(COPY_PARAMS,
		   {"class_id", ASH_ATTR_ID, "Its service class; by default that of the source",
		    .flags = ASH_ATTR_NULLABLE, .refers = "class", .feature = ASH_GATE_CLASSES,
		    .label = "Class", .input = "snapshot.class_id"}),
	 "snapshot.defs.volume=$id snapshot.clone=1", ASH_GATE_SNAPSHOTS, .returns = &v1_volume},
	{"revert", "Give an unmapped volume the contents of another one of its vtree",
	 ASH_ATTRS({"source_id", ASH_ATTR_ID, "The volume or snapshot whose contents it gets",
		    .flags = ASH_ATTR_REQUIRED, .refers = "volume", .input = "revert.source"}),
	 "revert.volume=$id", ASH_GATE_SNAPSHOTS},
	{"secure", "Irrevocably protect a snapshot from deletion and change, or extend that",
	 ASH_ATTRS({"seconds", ASH_ATTR_NUMBER, "From now", ASH_UNIT_S, ASH_ATTR_REQUIRED, .min = 1,
		    .max = DURATION_MAX_S, .input = "snapshot_set.secure_s"}),
	 "snapshot_set.volume=$id", ASH_GATE_SNAPSHOTS},
	{"migrate", "Move a volume with its snapshots and clones to another pool, online",
	 ASH_ATTRS({"pool_id", ASH_ATTR_ID, "The target, in the same protection domain",
		    .flags = ASH_ATTR_REQUIRED, .refers = "pool", .input = "migrate.pool"},
		   {"allow_unencrypted", ASH_ATTR_BOOL,
		    "Allow leaving a pool that requires encryption for one that does not",
		    ASH_DEFAULT(false), .input = "migrate.allow_unencrypted"}),
	 "migrate.volume=$id", ASH_GATE_LAYOUT, .finish = name_migration},
	{"pause-migration", "Stop copying", NULL, "migrate.volume=$id migrate.action=MIGRATE_PAUSE",
	 ASH_GATE_LAYOUT, .finish = name_migration, .id = "pauseVolumeMigration"},
	{"resume-migration", "Continue a paused migration", NULL,
	 "migrate.volume=$id migrate.action=MIGRATE_RESUME", ASH_GATE_LAYOUT,
	 .finish = name_migration, .id = "resumeVolumeMigration"},
	{"cancel-migration", "Move the data back to the source pool", NULL,
	 "migrate.volume=$id migrate.action=MIGRATE_CANCEL", ASH_GATE_LAYOUT,
	 .finish = name_migration, .id = "cancelVolumeMigration"},
	{"seal", "Seal its data now, whatever its age", NULL,
	 "volume_set.volume=$id volume_set.seal_now=1", ASH_GATE_SEALING, .finish = v1_name_seal},
	{"import", "Begin to import a raw disk image as a new volume; upload its parts to the same gateway",
	 v1_import_params, .feature = ASH_GATE_IMPORTS, .collection = true, .run = v1_begin_import,
	 .result = ASH_ATTRS({"import_id", ASH_ATTR_ID, "It expires after two minutes without a part"}),
	 .id = "importVolume"},
	{"upload", "Send the next part of an image, or repeat one. The last part creates the volume",
	 v1_upload_params, .collection = true, .run = v1_upload_part, .result = v1_upload_result,
	 .id = "uploadImagePart"},
	{0},
};
/* clang-format on */

const struct v1_resource v1_volume = {
	V1_VIEW(ash_volume_view),
	.kind = GW_KIND(VOLUME),
	.keeps_sample = true,
	.create = V1_ACTION(.help = "Create a volume", .request = "volume_add"),
	.patch = V1_ACTION(.help = "Change a volume", .prepare = check_patch,
			   .request = "volume_set.volume=$id volume_label.volume=$id "
				      "snapshot_set.volume=$id"),
	.remove = V1_ACTION(.help = "Delete a volume and its data", .params = delete_params,
			    .request = "volume_delete.volume=$id", .prepare = prepare_delete),
	.actions = actions,
};
