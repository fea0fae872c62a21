/* SPDX-License-Identifier: MIT */
/*
 * Maintenance: a server, or all of a fault set, is about to be away and comes back. Nothing is made
 * anew elsewhere for its sake, and its copies are kept in the rows, to be brought up to date. Who
 * does what for that is the leader's affair (ctl_maintain.c); here is what counts.
 */
#include <string.h>

#include "common/base/plural.h"
#include "mdm/core/apply/apply.h"
#include "mdm/core/apply/sealing/sealing.h"
#include "mdm/core/state/returned.h"

static bool in_scope(const Pb__Sds *sds, int kind, uint64_t id)
{
	return kind == PB__KIND__KIND_SDS ? sds->id == id : id && sds->fault_set == id;
}

/* ---------------------------------------------------------------- may it? */

/* Groups whose only current copy is there. */
static uint32_t only_there(const struct mdm_state *st, int kind, uint64_t id)
{
	uint32_t n = 0;

	for (size_t i = 0; i < st->rows_count; i++) {
		const struct mdm_rows *rows = st->rows[i];

		for (uint32_t pg = 0; pg < rows->pg_count && mdm_pool(st, rows->pool)->had_volume;
		     pg++) {
			const struct mdm_row *row = &rows->row[pg];
			unsigned here = 0;

			for (unsigned k = 0; k < row->replicas; k++)
				here += row->replica[k].state == ASH_REPLICA_IN_SYNC &&
					mdm_belongs(st, mdm_device(st, row->replica[k].device),
						    kind, id);
			n += here && here == mdm_row_in_sync(row);
		}
	}
	return n;
}

/* An extra copy needs another fault unit, in a stretched pool at the right site. */
static const Pb__Pool *without_third_unit(const struct mdm_state *st, int kind, uint64_t id)
{
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		char shortfall[MDM_SHORTFALL_BYTES];
		struct mdm_capacity all, rest;

		mdm_capacity(st, pool, 0, &all);
		mdm_capacity_without(st, pool, 0, kind, id, &rest);
		if (pool->had_volume && rest.devices < all.devices &&
		    mdm_capacity_shortfall(pool, &rest, shortfall))
			return pool;
	}
	return NULL;
}

static struct ash_error in_maintenance(const Pb__Sds *sds)
{
	if (sds->maintenance_ends)
		return ash_error_make(ASH_E_STATE,
				      "SDS \"%s\" is still leaving maintenance; wait until it "
				      "disappears from `ashlar rebuild list`",
				      sds->name);
	return ash_error_make(ASH_E_STATE,
			      "SDS \"%s\" is already in maintenance; end it with `ashlar "
			      "sds exit-maintenance --sds %s`",
			      sds->name, sds->name);
}

/* Repeating the exit changes nothing, and waits for exactly the end that this check needs. */
static struct ash_error other_in_maintenance(const Pb__Sds *sds)
{
	if (sds->maintenance_ends)
		return ash_error_make(
			ASH_E_IN_USE,
			"SDS \"%s\" is still leaving maintenance, and only one fault unit at a time "
			"may be in it; %swait with `ashlar sds exit-maintenance --sds %s --wait`, or "
			"use --force",
			sds->name, sds->up ? "" : "start it and ", sds->name);
	return ash_error_make(ASH_E_IN_USE,
			      "SDS \"%s\" is in maintenance, and only one fault unit at "
			      "a time may be; end that first, or use --force",
			      sds->name);
}

static struct ash_error enter_check(const struct mdm_state *st, const Pb__CmdMaintain *c)
{
	const char *noun = mdm_kind_info((int)c->kind)->noun;
	const char *name = mdm_name(st, (int)c->kind, c->id);
	const Pb__Pool *pool;
	unsigned servers = 0;
	uint32_t only;
	uint64_t unit = c->kind == PB__KIND__KIND_SDS ? mdm_unit_of_sds(mdm_sds(st, c->id)) : c->id;

	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		bool mine = in_scope(sds, (int)c->kind, c->id);

		servers += mine;
		if (mine && sds->leaving)
			return ash_error_make(ASH_E_STATE, "SDS \"%s\" is being removed",
					      sds->name);
		if (mine && sds->maintenance != PB__MAINTENANCE__MAINTENANCE_NONE)
			return in_maintenance(sds);
		if (mdm_unit_of_sds(sds) != unit &&
		    sds->maintenance != PB__MAINTENANCE__MAINTENANCE_NONE && !c->force)
			return other_in_maintenance(sds);
	}
	if (!servers)
		return ash_error_make(ASH_E_STATE, "%s \"%s\" has no SDS", noun, name);
	only = only_there(st, (int)c->kind, c->id);
	if (only)
		return ash_error_make(ASH_E_IN_USE,
				      "%s \"%s\" holds the only %s replica of %u PG%s; wait until "
				      "they are in sync elsewhere (`ashlar rebuild list`)",
				      noun, name, mdm_last_replica_word(st, (int)c->kind, c->id),
				      ASH_PLURAL(only));
	pool = c->mode == PB__MAINTENANCE__MAINTENANCE_PROTECTED
		       ? without_third_unit(st, (int)c->kind, c->id)
		       : NULL;
	if (pool)
		return ash_error_make(
			ASH_E_CAPACITY,
			"storage pool \"%s\" has no %s for an extra replica "
			"of the data on %s \"%s\"; omit --protected to run degraded instead",
			pool->name,
			mdm_pool_is_stretched(pool) ? "further fault unit at that site"
			: ash_pool_replicas(pool) == ASH_REPLICAS_DEFAULT ? "third fault unit"
									  : "fourth fault unit",
			noun, name);
	if (c->mode == PB__MAINTENANCE__MAINTENANCE_PROTECTED)
		return mdm_check_seal_change(
			st, (struct mdm_seal_change){.kind = (int)c->kind, .id = c->id});
	return ash_error_ok();
}

static struct ash_error maintain_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdMaintain *c = body;

	if ((c->kind != PB__KIND__KIND_SDS && c->kind != PB__KIND__KIND_FAULT_SET) ||
	    c->mode > PB__MAINTENANCE__MAINTENANCE_PROTECTED)
		return ash_error_make(ASH_E_INVALID,
				      "maintenance applies only to an SDS or a fault set");
	if (!mdm_find(st, (int)c->kind, c->id))
		return mdm_no_such((int)c->kind, c->id);
	if (c->mode != PB__MAINTENANCE__MAINTENANCE_NONE)
		return enter_check(st, c);
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (in_scope(sds, (int)c->kind, c->id) &&
		    sds->maintenance != PB__MAINTENANCE__MAINTENANCE_NONE)
			return ash_error_ok();
	return ash_error_make(ASH_E_STATE, "%s \"%s\" is not in maintenance",
			      mdm_kind_info((int)c->kind)->noun, mdm_name(st, (int)c->kind, c->id));
}

/* ---------------------------------------------------------------- changes */

static void tell(struct mdm_state *st, const Pb__CmdMaintain *c)
{
	const char *name = mdm_name(st, (int)c->kind, c->id);
	const char *noun = mdm_kind_info((int)c->kind)->noun;
	bool begins = c->mode != PB__MAINTENANCE__MAINTENANCE_NONE;

	mdm_event(st, PB__SEVERITY__SEV_INFO,
		  begins    ? "MAINTENANCE_BEGUN"
		  : c->over ? "MAINTENANCE_OVER"
			    : "MAINTENANCE_ENDS",
		  (int)c->kind, name, "%s \"%s\" %s", noun, name,
		  begins    ? "is in maintenance"
		  : c->over ? "has left maintenance"
			    : "is leaving maintenance: resynchronizing its replicas");
}

static void maintain_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdMaintain *c = body;
	bool begins = c->mode != PB__MAINTENANCE__MAINTENANCE_NONE;

	res->id = c->id;
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		if (!in_scope(sds, (int)c->kind, c->id) ||
		    (!begins && sds->maintenance == PB__MAINTENANCE__MAINTENANCE_NONE))
			continue;
		if (begins || c->over)
			sds->maintenance = c->mode;
		sds->maintenance_ends = !begins && !c->over;
		mdm_touch(st, PB__KIND__KIND_SDS, sds);
	}
	tell(st, c);
}

const struct mdm_verb mdm_verb_maintain = {maintain_check, maintain_apply};
