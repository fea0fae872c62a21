// SPDX-License-Identifier: MIT
/* Migration of a VTree to another pool. Its actions work on the VTree and on any of its volumes. */
#include <string.h>

#include "gateway/scaleio/scaleio_int.h"

enum conversion { NO_CONVERSION, THIN_TO_THICK, THICK_TO_THIN };

/* From the map, so that a migration shows as soon as it was accepted. */
static const Pb__Migration *migration_of(const struct gw_view *view, const Pb__Volume *volume,
					 size_t *ret_position)
{
	const struct gw_object *o = gw_view_find(view, GW_KIND(POOL), volume->pool);
	const Pb__Pool *pool = o ? o->pb : NULL;

	*ret_position = 0;
	for (size_t i = 0; pool && i < pool->n_migrations; i++) {
		*ret_position += !pool->migrations[i]->table;
		if (pool->migrations[i]->vtree == volume->vtree)
			return pool->migrations[i];
	}
	return NULL;
}

static bool is_paused(const Pb__Migration *m)
{
	return m && (m->cancel_waits ? m->cancel_paused : m->paused);
}

static const char *status_of(const Pb__Migration *m)
{
	if (!m)
		return "NotInMigration";
	if (is_paused(m))
		return "Paused";
	return m->cancelled || m->cancel_waits ? "RollingBack" : "Started";
}

json_t *api_migration_json(struct gw_request *r, const Pb__Volume *volume)
{
	size_t position;
	const Pb__Migration *m = migration_of(r->view, volume, &position);
	const Pb__QueryReply *q = r->sample->status;
	json_t *json = json_pack("{s:s, s:s?, s:s}", "migrationStatus", status_of(m),
				 "migrationPauseReason", is_paused(m) ? "UserRequested" : NULL,
				 "thicknessConversionType", "NoConversion");

	gw_set_id(json, "sourceStoragePoolId", m ? volume->pool : 0);
	gw_set_id(json, "destinationStoragePoolId", m ? m->target : 0);
	gw_set_number(json, "migrationQueuePosition", m && !m->table ? position : 0);
	for (size_t i = 0; m && i < q->n_migrations; i++) {
		if (q->migrations[i]->vtree != volume->vtree)
			continue;
		gw_set_number(json, "percentComplete", q->migrations[i]->percent);
		if (*q->migrations[i]->waiting)
			gw_set_text(json, "waitingFor", q->migrations[i]->waiting);
	}
	return json;
}

static bool send_order(struct api_call *c, Pb__MigrateAction action)
{
	Pb__CmdMigrate cmd = PB__CMD_MIGRATE__INIT;

	cmd.volume = ((const Pb__Volume *)c->object->pb)->id;
	cmd.pool = api_number(c, "destSPId");
	cmd.action = action;
	return api_command(c, PB__COMMAND__C_MIGRATE, &cmd);
}

bool api_migrate(struct api_call *c)
{
	enum conversion conversion = api_number(c, "volTypeConversion");
	const Pb__Volume *volume = c->object->pb;

	if (conversion == (volume->thin ? THIN_TO_THICK : THICK_TO_THIN))
		return gw_fail(c->r, 500, GW_E_UNSUPPORTED,
			       "Ashlar does not support volTypeConversion: a volume stays thin or "
			       "thick; copy it instead");
	if (send_order(c, PB__MIGRATE_ACTION__MIGRATE_START))
		return true;
	return c->refusal == ASH_E_EXISTS &&
	       gw_fail(c->r, 500, GW_E_ALREADY_IN_POOL,
		       "The volume is already in the destination Storage Pool");
}

bool api_steer_migration(struct api_call *c)
{
	if (gw_after(c->action->name, "pause"))
		return send_order(c, PB__MIGRATE_ACTION__MIGRATE_PAUSE);
	return send_order(c, gw_after(c->action->name, "resume")
				     ? PB__MIGRATE_ACTION__MIGRATE_RESUME
				     : PB__MIGRATE_ACTION__MIGRATE_CANCEL);
}

const struct api_param api_migrate_params[] = {
	{"destSPId", API_ID, .required = true, .of = &api_pool},
	{"volTypeConversion", API_CHOICE, .choices = "NoConversion|ThinToThick|ThickToThin"},
	{"compressionMethod", .only = "None|Invalid"},
	{0},
};
