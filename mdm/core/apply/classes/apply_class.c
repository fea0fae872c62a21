// SPDX-License-Identifier: MIT
/* Service classes. The leader checks each setting's range against the attribute table. */
#include <string.h>

#include "common/attr/settings.h"
#include "mdm/core/apply/classes/classes.h"
#include "mdm/core/state/migration/tables.h"

#define KIND(name) PB__KIND__KIND_##name
#define OP(name) PB__CLASS_OP__CLASS_##name
#define CLASSES_MAX 256

static const Pb__ServiceClass empty = PB__SERVICE_CLASS__INIT;

struct ash_error mdm_check_class_id(const struct mdm_state *st, const char *field, uint64_t id)
{
	return !id || mdm_class(st, id) ? ash_error_ok()
					: ash_error_in(field, mdm_no_such(KIND(CLASS), id));
}

static struct ash_error check_consistency(const Pb__ServiceClass *cls)
{
	Pb__Limits l = ash_limits_or_none(cls->limits);

	if (cls->burst_iops && (cls->burst_iops <= l.iops || !(l.iops || l.iops_per_gib)))
		return ash_error_invalid("burst_iops|iops_limit",
					 "class \"%s\": an IOPS burst needs a lower IOPS limit",
					 cls->name);
	if (cls->burst_bytes_per_s &&
	    (cls->burst_bytes_per_s <= l.bytes_per_s || !(l.bytes_per_s || l.bytes_per_s_per_gib)))
		return ash_error_invalid(
			"burst_bytes_per_s|bytes_per_s",
			"class \"%s\": a bandwidth burst needs a lower bandwidth limit", cls->name);
	if (l.iops && cls->min_iops > l.iops)
		return ash_error_invalid("min_iops|iops_limit",
					 "class \"%s\": the minimum is above the IOPS limit",
					 cls->name);
	return ash_error_ok();
}

static struct ash_error check_settings(const struct mdm_state *st, const Pb__ServiceClass *was,
				       const Pb__CmdClass *c)
{
	Pb__ServiceClass *cls = ash_pb_clone(was);
	struct ash_error err;

	ash_settings_store(&ash_class_table, "service_class", c, cls);
	err = mdm_check_name(st, KIND(CLASS), cls->name, 0, cls->id);
	if (!strcmp(cls->name, ASH_CLASS_NONE))
		err = ash_error_invalid("name", "\"" ASH_CLASS_NONE
						"\" stands for no class; choose another name");
	if (!ash_failed(&err))
		err = check_consistency(cls);
	if (!ash_failed(&err) && cls->id && cls->min_iops > was->min_iops)
		err = mdm_admit_minimum(st, cls->id, cls->min_iops);
	ash_pb_free(cls);
	return err;
}

static struct ash_error check_unused(const struct mdm_state *st, const Pb__ServiceClass *cls)
{
	MDM_EACH(st, KIND(POOL), Pb__Pool, pool) {
		if (pool->default_class == cls->id)
			return ash_error_make(
				ASH_E_IN_USE,
				"class \"%s\" is the default of storage pool \"%s\"; run `ashlar pool set %s --protection-domain %s --default-class none` first",
				cls->name, pool->name, pool->name,
				mdm_name(st, KIND(DOMAIN), pool->domain));
	}
	MDM_EACH(st, KIND(VOLUME), Pb__Volume, vol)
		if (vol->class_id == cls->id)
			return ash_error_make(
				ASH_E_IN_USE,
				"volume \"%s\" has class \"%s\"; see `ashlar volume list --class %s`",
				vol->name, cls->name, cls->name);
	MDM_EACH_MIGRATION(st, source, m)
		if (m->target_class == cls->id)
			return ash_error_because(
				ASH_CAUSE_MIGRATING,
				ash_error_make(
					ASH_E_IN_USE,
					"a migrating volume will get class \"%s\"; see `ashlar volume list-migrations`",
					cls->name));
	return ash_error_ok();
}

static struct ash_error class_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdClass *c = body;
	const Pb__ServiceClass *cls = c->op == OP(CREATE) ? &empty : mdm_class(st, c->id);

	if ((unsigned)c->op > OP(DELETE))
		return ash_error_make(ASH_E_INVALID, "unknown operation %d", c->op);
	if (!cls)
		return mdm_no_such(KIND(CLASS), c->id);
	if (c->op == OP(CREATE) && st->table[KIND(CLASS)].count >= CLASSES_MAX)
		return ash_error_make(ASH_E_CAPACITY, "the limit of %d classes is reached",
				      CLASSES_MAX);
	return c->op == OP(DELETE) ? check_unused(st, cls) : check_settings(st, cls, c);
}

static void set_class(struct mdm_state *st, Pb__Volume *vol, uint64_t class_id)
{
	if (vol->class_id == class_id)
		return;
	vol->class_id = class_id;
	mdm_touch(st, vol->deleted_version ? KIND(DELETED_VOLUME) : KIND(VOLUME), vol);
}

static void delete_class(struct mdm_state *st, const Pb__ServiceClass *cls)
{
	MDM_EACH(st, KIND(DELETED_VOLUME), Pb__Volume, vol)
		if (vol->class_id == cls->id)
			set_class(st, vol, mdm_pool(st, vol->pool)->default_class);
	mdm_tenants_forget_class(st, cls->id);
	mdm_event(st, PB__SEVERITY__SEV_INFO, "REMOVED", KIND(CLASS), cls->name,
		  "class \"%s\" was removed", cls->name);
	mdm_remove(st, KIND(CLASS), cls->id);
}

static void class_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdClass *c = body;
	Pb__ServiceClass *cls = mdm_class(st, c->id);

	if (c->op == OP(CREATE)) {
		cls = ash_pb_clone(&empty);
		cls->id = mdm_new_id(st);
		mdm_add(st, KIND(CLASS), cls);
	}
	res->id = cls->id;
	if (c->op == OP(DELETE)) {
		delete_class(st, cls);
		return;
	}
	ash_settings_store(&ash_class_table, "service_class", c, cls);
	mdm_touch(st, KIND(CLASS), cls);
	MDM_EACH(st, KIND(VOLUME), Pb__Volume, vol)
		if (vol->class_id == cls->id)
			mdm_class_fold(st, vol);
}

const struct mdm_verb mdm_verb_service_class = {class_check, class_apply};

/* ---------------------------------------------------------------- volumes */

static const enum mdm_index by_vtree[] = {MDM_VOLUMES_BY_VTREE, MDM_DELETED_BY_VTREE};

void mdm_volume_set_class(struct mdm_state *st, Pb__Volume *vol, uint64_t class_id)
{
	if (vol->class_id == class_id)
		return;
	set_class(st, vol, class_id);
	for (size_t i = 0; i < sizeof(by_vtree) / sizeof(*by_vtree); i++)
		MDM_EACH_BY(st, by_vtree[i], vol->vtree, Pb__Volume, child)
			if (child->parent == vol->id &&
			    child->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT && !child->modified)
				set_class(st, child, class_id);
}

void mdm_classes_arrive(struct mdm_state *st, const Pb__Migration *m)
{
	for (size_t i = 0; i < sizeof(by_vtree) / sizeof(*by_vtree); i++)
		MDM_EACH_BY(st, by_vtree[i], m->vtree, Pb__Volume, vol)
			set_class(st, vol, mdm_migrated_class(m, vol));
}

static struct ash_error active_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdActiveMappings *c = body;

	return mdm_volume(st, c->volume) ? ash_error_ok() : mdm_no_such(KIND(VOLUME), c->volume);
}

static void active_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdActiveMappings *c = body;
	Pb__Volume *vol = mdm_volume(st, c->volume);

	res->id = vol->id;
	vol->active_mappings = c->count;
	mdm_touch(st, KIND(VOLUME), vol);
}

const struct mdm_verb mdm_verb_active_mappings = {active_check, active_apply};
