// SPDX-License-Identifier: MIT
/* Admission of minimums against the budgets of pools, and of a tenant's choice of classes. */
#include <inttypes.h>

#include "common/base/clean.h"
#include "mdm/core/apply/classes/classes.h"

#define KIND(name) PB__KIND__KIND_##name

/* The state with @draft applied, in which the class @class_id has the minimum @min_iops. */
struct outlook {
	const struct mdm_state *st;
	const struct mdm_draft *draft;
	uint64_t class_id, min_iops;
};

static const struct mdm_draft unchanged;

static int64_t minimum(const struct outlook *o, uint64_t class_id)
{
	const Pb__ServiceClass *cls = mdm_class(o->st, class_id);

	if (!cls)
		return 0;
	return (int64_t)(class_id == o->class_id ? o->min_iops : cls->min_iops);
}

/* @growth holds the numbers themselves, by pool. */
static void add(struct ash_htab *growth, uint64_t pool, int64_t iops)
{
	intptr_t sum = (intptr_t)ash_htab_remove(growth, pool) + iops;

	if (sum && ash_htab_put(growth, pool, (void *)sum))
		abort();
}

static void count(struct ash_htab *growth, const struct outlook *o, const Pb__Volume *vol, int sign)
{
	Pb__Migration m;

	if (!vol || !mdm_counts_in_class(vol))
		return;
	add(growth, vol->pool, sign * minimum(o, vol->class_id));
	m = mdm_draft_migration(o->st, o->draft, vol);
	if (m.target)
		add(growth, m.target, sign * minimum(o, mdm_migrated_class(&m, vol)));
}

struct ash_error mdm_admit_iops(const struct mdm_state *st, const Pb__Pool *pool, uint64_t more,
				uint64_t promised)
{
	uint64_t reserved = mdm_reserved_iops(st, pool->id) + promised;

	if (reserved + more <= pool->guarantee_iops)
		return ash_error_ok();
	return ash_error_because(
		ASH_CAUSE_GUARANTEE_BUDGET,
		ash_error_make(
			ASH_E_CAPACITY,
			"storage pool \"%s\" cannot guarantee %" PRIu64 " more IOPS: %" PRIu64
			" of its budget of %" PRIu64
			" are reserved; if its devices can deliver more, run `ashlar pool set %s --protection-domain %s --guarantee-iops %" PRIu64
			"`",
			pool->name, more, reserved, pool->guarantee_iops, pool->name,
			mdm_name(st, KIND(DOMAIN), pool->domain), reserved + more));
}

/* @volumes: those that the change may affect, as they would be after it. */
static struct ash_error admit(const struct outlook *after, void *const *volumes, size_t n_volumes)
{
	const struct mdm_state *st = after->st;
	const struct outlook before = {.st = st, .draft = &unchanged};
	struct ash_error err = ash_error_ok();
	struct ash_htab growth = {0};

	for (size_t i = 0; i < n_volumes; i++) {
		count(&growth, &before, mdm_volume(st, mdm_obj_id(volumes[i])), -1);
		count(&growth, after, volumes[i], 1);
	}
	for (size_t i = 0; growth.count && !ash_failed(&err) && i < st->table[KIND(POOL)].count;
	     i++) {
		const Pb__Pool *pool = st->table[KIND(POOL)].obj[i];
		intptr_t more = (intptr_t)ash_htab_get(&growth, pool->id);

		if (more > 0)
			err = mdm_admit_iops(st, pool, (uint64_t)more, 0);
	}
	ash_htab_done(&growth);
	return err;
}

struct ash_error mdm_admit_draft(const struct mdm_state *st, const struct mdm_draft *draft)
{
	return admit(&(struct outlook){.st = st, .draft = draft}, draft->volumes.obj,
		     draft->volumes.count);
}

struct ash_error mdm_admit_minimum(const struct mdm_state *st, uint64_t class_id, uint64_t min_iops)
{
	const struct mdm_table *volumes = &st->table[KIND(VOLUME)];

	return admit(&(struct outlook){st, &unchanged, class_id, min_iops}, volumes->obj,
		     volumes->count);
}

struct ash_error mdm_admit_budget(const struct mdm_state *st, const Pb__Pool *pool, uint64_t budget)
{
	uint64_t reserved = mdm_reserved_iops(st, pool->id);

	if (budget >= reserved || budget >= pool->guarantee_iops)
		return ash_error_ok();
	return ash_error_for("guarantee_iops", ASH_E_CAPACITY,
			     "the volumes of storage pool \"%s\" have reserved %" PRIu64
			     " IOPS; lower their minimums first",
			     pool->name, reserved);
}

/* ---------------------------------------------------------------- tenants */

static bool may_choose(const struct mdm_state *st, const Pb__Tenant *tenant, const Pb__Volume *vol)
{
	return vol->class_id == mdm_pool(st, vol->pool)->default_class ||
	       ash_class_quota(tenant, vol->class_id);
}

static struct ash_error check_choice(const struct mdm_state *st, const Pb__Tenant *tenant,
				     const Pb__Volume *vol)
{
	const Pb__Volume *was =
		mdm_volume(st, vol->id) ?: mdm_find(st, KIND(DELETED_VOLUME), vol->id);
	bool changes = was && was->class_id != vol->class_id;
	bool counts = mdm_counts_in_class(vol) && !(was && mdm_counts_in_class(was));
	bool promised = mdm_volume_is_promised(st, vol) &&
			!(was && (mdm_counts_in_class(was) || mdm_volume_is_promised(st, was)));
	bool joins = vol->class_id && (counts || promised) &&
		     !(was && was->deleted_version && !was->purgeable);

	if (changes && ((was->class_id && !may_choose(st, tenant, was)) ||
			(!vol->class_id && !may_choose(st, tenant, vol))))
		return ash_error_because(
			ASH_CAUSE_FORBIDDEN,
			ash_error_for(
				"class_id", ASH_E_DENIED,
				"permission denied: only the operator can take volume \"%s\" out of its class",
				was->name));
	if ((changes || joins) && !may_choose(st, tenant, vol))
		return ash_error_for(
			"class_id", ASH_E_QUOTA,
			"tenant \"%s\" has no quota for class \"%s\"; choose another class, or ask the operator",
			tenant->name, mdm_name(st, KIND(CLASS), vol->class_id));
	return ash_error_ok();
}

struct ash_error mdm_check_class_choice(const struct mdm_state *st, uint64_t sender,
					const struct mdm_draft *draft)
{
	const Pb__Tenant *tenant = mdm_tenant(st, sender);
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; tenant && i < draft->volumes.count && !ash_failed(&err); i++)
		err = check_choice(st, tenant, draft->volumes.obj[i]);
	return err;
}
