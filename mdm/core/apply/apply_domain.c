/* SPDX-License-Identifier: MIT */
/* Protection domains and fault sets; removing and renaming of everything. */
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/name.h"
#include "mdm/core/apply/hooks.h"
#include "mdm/core/apply/migration/regroup.h"
#include "mdm/core/apply/sealing/sealing.h"
#include "mdm/core/apply/snapshots/purgeable.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/index.h"

static struct ash_error domain_check(const struct mdm_state *st, const void *body)
{
	return mdm_check_name(st, PB__KIND__KIND_DOMAIN, ((const Pb__CmdDomainAdd *)body)->name, 0,
			      0);
}

static void domain_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdDomainAdd *c = body;
	Pb__Domain *d = ash_xcalloc(1, sizeof(*d));

	pb__domain__init(d);
	d->id = res->id = mdm_new_id(st);
	mdm_set_string(&d->name, c->name);
	mdm_add(st, PB__KIND__KIND_DOMAIN, d);
}

const struct mdm_verb mdm_verb_domain_add = {domain_check, domain_apply};

static struct ash_error fault_set_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdFaultSetAdd *c = body;
	struct ash_error err = *c->site ? mdm_check_site_name(c->site) : ash_error_ok();

	if (ash_failed(&err))
		return err;
	if (!mdm_domain(st, c->domain))
		return mdm_no_such(PB__KIND__KIND_DOMAIN, c->domain);
	return mdm_check_name(st, PB__KIND__KIND_FAULT_SET, c->name, c->domain, 0);
}

static void fault_set_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdFaultSetAdd *c = body;
	Pb__FaultSet *fs = ash_xcalloc(1, sizeof(*fs));

	pb__fault_set__init(fs);
	fs->id = res->id = mdm_new_id(st);
	fs->domain = c->domain;
	mdm_set_string(&fs->name, c->name);
	mdm_set_string(&fs->site, c->site);
	mdm_add(st, PB__KIND__KIND_FAULT_SET, fs);
}

const struct mdm_verb mdm_verb_fault_set_add = {fault_set_check, fault_set_apply};

/* ---------------------------------------------------------------- remove */

/* First object of @kind for which the u64 field at @at equals @id; its name, or NULL. */
static const char *user_of(const struct mdm_state *st, int kind, size_t at, uint64_t id)
{
	const struct mdm_table *t = &st->table[kind];

	for (size_t i = 0; i < t->count; i++)
		if (*(const uint64_t *)(const void *)((const char *)t->obj[i] + at) == id)
			return mdm_obj_name(kind, t->obj[i]);
	return NULL;
}

struct user {
	int owner, kind;
	size_t at;
};

/* What must be gone before its owner can go. */
static const struct user users[] = {
	{PB__KIND__KIND_DOMAIN, PB__KIND__KIND_SDS, offsetof(Pb__Sds, domain)},
	{PB__KIND__KIND_DOMAIN, PB__KIND__KIND_POOL, offsetof(Pb__Pool, domain)},
	{PB__KIND__KIND_DOMAIN, PB__KIND__KIND_FAULT_SET, offsetof(Pb__FaultSet, domain)},
	{PB__KIND__KIND_FAULT_SET, PB__KIND__KIND_SDS, offsetof(Pb__Sds, fault_set)},
	{PB__KIND__KIND_SDS, PB__KIND__KIND_DEVICE, offsetof(Pb__Device, sds)},
	{PB__KIND__KIND_POOL, PB__KIND__KIND_VOLUME, offsetof(Pb__Volume, pool)},
	{PB__KIND__KIND_POOL, PB__KIND__KIND_DEVICE, offsetof(Pb__Device, pool)},
};

static struct ash_error check_unused(const struct mdm_state *st, int kind, uint64_t id)
{
	for (size_t i = 0; i < sizeof(users) / sizeof(users[0]); i++) {
		const char *user;

		if (users[i].owner != kind)
			continue;
		user = user_of(st, users[i].kind, users[i].at, id);
		if (user)
			return ash_error_make(ASH_E_IN_USE,
					      "%s \"%s\" still has %s \"%s\"; remove that first",
					      mdm_kind_info(kind)->noun, mdm_name(st, kind, id),
					      mdm_kind_info(users[i].kind)->noun, user);
	}
	return ash_error_ok();
}

static struct ash_error check_remove_sdc(const struct mdm_state *st, const Pb__CmdRemove *c)
{
	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, m)
		if (m->sdc == c->id && !c->force)
			return ash_error_make(
				ASH_E_IN_USE,
				"SDC \"%s\" still has volume \"%s\" mapped; unmap it or "
				"use --force",
				mdm_name(st, PB__KIND__KIND_SDC, c->id),
				mdm_name(st, PB__KIND__KIND_VOLUME, m->volume));
	return ash_error_ok();
}

/* Older versions let every server with devices leave; their logs are applied as they were. */
static bool sds_holds(const struct mdm_state *st, const Pb__CmdRemove *c)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->sds == c->id && (!c->at_once || mdm_device_holds(st, dev, c)))
			return true;
	return false;
}

/* Its devices leave first, or go with it at once. */
static struct ash_error check_remove_sds(const struct mdm_state *st, const Pb__CmdRemove *c)
{
	struct ash_error err = ash_error_ok();

	if (!c->force && sds_holds(st, c))
		return mdm_check_leave(st, PB__KIND__KIND_SDS, c->id);
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		Pb__CmdRemove one = *c;

		one.id = dev->id;
		if (dev->sds == c->id && !ash_failed(&err))
			err = mdm_check_remove_device(st, &one);
	}
	return err;
}

static bool still_leaves(const struct mdm_state *st, const Pb__CmdRemove *c)
{
	if (c->kind == PB__KIND__KIND_DEVICE)
		return mdm_device(st, c->id)->leaving;
	return c->kind == PB__KIND__KIND_SDS && mdm_sds(st, c->id)->leaving;
}

static struct ash_error check_remove_pool(const struct mdm_state *st, uint64_t pool)
{
	struct ash_error err = mdm_check_not_cold_pool(st, pool);

	MDM_EACH(st, PB__KIND__KIND_DELETED_VOLUME, Pb__Volume, vol)
		if (!ash_failed(&err) && vol->pool == pool && !vol->purgeable)
			err = ash_error_make(
				ASH_E_IN_USE,
				"storage pool \"%s\" still has deleted volume \"%s\"; remove that first",
				mdm_name(st, PB__KIND__KIND_POOL, pool), vol->name);
	if (!ash_failed(&err))
		err = check_unused(st, PB__KIND__KIND_POOL, pool);
	return ash_failed(&err) ? err : mdm_check_no_migration_into(st, pool);
}

/* The removal of a dissenter would end the suspension, and any other may void the newest data. */
static struct ash_error check_remove_storage(const struct mdm_state *st, const Pb__CmdRemove *c)
{
	const Pb__Device *dev = c->kind == PB__KIND__KIND_DEVICE ? mdm_device(st, c->id) : NULL;
	struct ash_error err =
		mdm_check_no_dissent(st, mdm_sds(st, dev ? dev->sds : c->id)->domain);

	if (ash_failed(&err) && (!dev || dev->incarnation))
		return err;
	return dev ? mdm_check_remove_device(st, c) : check_remove_sds(st, c);
}

static struct ash_error remove_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdRemove *c = body;

	if (!mdm_kind_info((int)c->kind) || c->kind == PB__KIND__KIND_MDM ||
	    c->kind == PB__KIND__KIND_TOMBSTONE || c->kind >= PB__KIND__KIND_LAYER)
		return ash_error_make(ASH_E_INVALID,
				      "objects of kind %d cannot be removed this way",
				      (int)c->kind);
	if (!mdm_find(st, (int)c->kind, c->id))
		return mdm_no_such((int)c->kind, c->id);
	if (c->emptied && !still_leaves(st, c))
		return ash_error_make(ASH_E_STATE, "%s \"%s\" is no longer being removed",
				      mdm_kind_info((int)c->kind)->noun,
				      mdm_name(st, (int)c->kind, c->id));
	switch (c->kind) {
	case PB__KIND__KIND_DEVICE:
	case PB__KIND__KIND_SDS:
		return check_remove_storage(st, c);
	case PB__KIND__KIND_VOLUME:
		return mdm_check_delete(st, mdm_volume(st, c->id), c->force);
	case PB__KIND__KIND_SDC:
		return check_remove_sdc(st, c);
	case PB__KIND__KIND_POOL:
		return check_remove_pool(st, c->id);
	case PB__KIND__KIND_FENCE:
		if (!c->force)
			return ash_error_make(
				ASH_E_IN_USE,
				"a fence clears when all its SDSs have confirmed; use "
				"--force only if they can no longer do I/O");
		return ash_error_ok();
	default:
		return check_unused(st, (int)c->kind, c->id);
	}
}

static void remove_pool(struct mdm_state *st, const Pb__Pool *pool)
{
	struct mdm_table *t = &st->table[PB__KIND__KIND_TOMBSTONE];
	Pb__Domain *domain = mdm_domain(st, pool->domain);
	uint64_t id = pool->id;

	mdm_purge_pool(st, id, "the pool was deleted");
	for (size_t i = t->count; i-- > 0;) {
		Pb__Tombstone *stone = t->obj[i];

		if (stone->pool != id)
			continue;
		if (!pool->sealing || !stone->n_pending_devices) {
			mdm_remove(st, PB__KIND__KIND_TOMBSTONE, stone->node);
			continue;
		}
		/* Nothing else frees the shards that other pools still hold. */
		stone->pool = mdm_device(st, stone->pending_devices[0])->pool;
		mdm_touch(st, PB__KIND__KIND_TOMBSTONE, stone);
	}
	mdm_tenants_forget_pool(st, id);
	mdm_rows_remove(st, id);
	mdm_touch(st, PB__KIND__KIND_DOMAIN, domain); /* keeps the place version from falling */
	mdm_remove(st, PB__KIND__KIND_POOL, id);
}

static void release(struct mdm_state *st, enum ash_identity_kind kind,
		    const ProtobufCBinaryData *uuid)
{
	if (mdm_is_uuid(uuid))
		mdm_credential_release(st, mdm_credential_of(st, kind, uuid->data));
}

static void remove_sdc(struct mdm_state *st, uint64_t sdc, bool force)
{
	struct mdm_table *t = &st->table[PB__KIND__KIND_MAPPING];

	for (size_t i = t->count; i-- > 0;) {
		Pb__Mapping *m = t->obj[i];

		if (m->sdc == sdc)
			mdm_apply_unmap(st, m, false);
	}
	mdm_delete_owned(st, sdc);
	mdm_tenants_free_sdc_name(st, mdm_sdc(st, sdc));
	release(st, ASH_ID_SDC, &mdm_sdc(st, sdc)->guid);
	mdm_remove(st, PB__KIND__KIND_SDC, sdc);
	mdm_backups_drop_holds(st);
}

static void remove_device(struct mdm_state *st, Pb__Device *dev, const Pb__CmdRemove *c)
{
	if (c->accept_loss && mdm_device_needed(st, dev))
		mdm_apply_loss(st, dev, c->kind == PB__KIND__KIND_SDS ? dev->sds : 0);
	mdm_apply_remove_device(st, dev);
}

static void remove_sds(struct mdm_state *st, uint64_t sds, const Pb__CmdRemove *c)
{
	struct mdm_table *t = &st->table[PB__KIND__KIND_DEVICE];

	for (size_t i = t->count; i-- > 0;) {
		Pb__Device *dev = t->obj[i];

		if (dev->sds == sds)
			remove_device(st, dev, c);
	}
	mdm_fences_forget_sds(st, sds);
	release(st, ASH_ID_SDS, &mdm_sds(st, sds)->uuid);
	mdm_remove(st, PB__KIND__KIND_SDS, sds);
	mdm_reactors_release_ports(st);
}

bool mdm_remove_drains(const struct mdm_state *st, const Pb__CmdRemove *c)
{
	if (c->force)
		return false;
	if (c->kind == PB__KIND__KIND_DEVICE)
		return mdm_device_holds(st, mdm_device(st, c->id), c);
	return c->kind == PB__KIND__KIND_SDS && sds_holds(st, c);
}

static void remove_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdRemove *c = body;
	void *obj = mdm_find(st, (int)c->kind, c->id);
	bool temporary = c->kind == PB__KIND__KIND_SDC && mdm_sdc_is_temporary(st, c->id);
	char name[64];

	snprintf(name, sizeof(name), "%s", mdm_obj_name((int)c->kind, obj));
	res->id = c->id;
	if (c->kind == PB__KIND__KIND_DEVICE || c->kind == PB__KIND__KIND_SDS)
		mdm_apply_spend_spare(st, (int)c->kind, c->id, c->spend_spare, c->n_spend_spare);
	if (mdm_remove_drains(st, c)) {
		mdm_apply_leave(st, (int)c->kind, c->id, true);
		return;
	}
	mdm_note_shard_loss(st, c);
	switch (c->kind) {
	case PB__KIND__KIND_DEVICE:
		remove_device(st, obj, c);
		break;
	case PB__KIND__KIND_VOLUME:
		mdm_volume_delete(st, obj, false);
		break;
	case PB__KIND__KIND_MAPPING:
		mdm_apply_unmap(st, obj, c->force);
		break;
	case PB__KIND__KIND_POOL:
		remove_pool(st, obj);
		break;
	case PB__KIND__KIND_SDC:
		remove_sdc(st, c->id, c->force);
		break;
	case PB__KIND__KIND_SDS:
		remove_sds(st, c->id, c);
		break;
	default:
		mdm_remove(st, (int)c->kind, c->id);
		break;
	}
	if (*name && !temporary)
		mdm_event(st, PB__SEVERITY__SEV_INFO, "REMOVED", (int)c->kind, name,
			  "%s \"%s\" was removed", mdm_kind_info((int)c->kind)->noun, name);
}

const struct mdm_verb mdm_verb_remove = {remove_check, remove_apply};

/* ---------------------------------------------------------------- rename */

static struct ash_error rename_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdRename *c = body;
	const struct mdm_kind_info *info = mdm_kind_info((int)c->kind);
	const void *obj;
	uint64_t domain = 0;

	if (c->kind == PB__KIND__KIND_NONE)
		return ash_name_check("system", c->name);
	if (!info || !info->name_at || c->kind == PB__KIND__KIND_MDM)
		return ash_error_make(ASH_E_INVALID, "objects of kind %d have no name to change",
				      (int)c->kind);
	obj = mdm_find(st, (int)c->kind, c->id);
	if (!obj)
		return mdm_no_such((int)c->kind, c->id);
	if (c->kind == PB__KIND__KIND_FAULT_SET)
		domain = ((const Pb__FaultSet *)obj)->domain;
	if (c->kind == PB__KIND__KIND_POOL)
		domain = ((const Pb__Pool *)obj)->domain;
	return mdm_check_name(st, (int)c->kind, c->name, domain, c->id);
}

static void rename_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdRename *c = body;
	void *obj;

	if (c->kind == PB__KIND__KIND_NONE) {
		mdm_set_string(&st->system->name, c->name);
		st->system->version = st->making;
		st->changed = true;
		return;
	}
	res->id = c->id;
	obj = mdm_find(st, (int)c->kind, c->id);
	if (!strcmp(mdm_obj_name((int)c->kind, obj), c->name))
		return;
	if (c->kind == PB__KIND__KIND_SDC)
		mdm_tenants_free_sdc_name(st, obj);
	mdm_rename(st, (int)c->kind, obj, c->name);
	mdm_touch(st, (int)c->kind, obj);
}

const struct mdm_verb mdm_verb_rename = {rename_check, rename_apply};
