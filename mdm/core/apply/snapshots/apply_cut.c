// SPDX-License-Identifier: MIT
/*
 * The cut, which freezes the heads of a consistency group: prepare, switch, release, publish.
 *
 * ASH_E_STATE from the checks of CmdSnapshot and CmdRevert means that waiting may help.
 */
#include "common/base/check.h"
#include "common/base/clean.h"
#include "common/base/switches.h"
#include "common/shared/chunk_pg.h"
#include "mdm/core/apply/hooks.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/migration/tables.h"

static struct ash_error check_available(const struct mdm_state *st, uint64_t pool)
{
	const struct mdm_rows *rows = mdm_rows(st, pool);

	for (uint32_t pg = 0; pg < rows->pg_count; pg++)
		if (!rows->row[pg].primary && ASH_RULE(CUT_PRIMARIES))
			return ash_error_make(ASH_E_STATE,
					      "storage pool \"%s\" has unavailable PGs, and a "
					      "snapshot needs all of them; see `ashlar status`",
					      mdm_name(st, PB__KIND__KIND_POOL, pool));
	return ash_error_ok();
}

static uint64_t hash_primaries(const struct mdm_state *st, const Pb__Cut *cut)
{
	uint64_t hash = 1;

	for (size_t i = 0; i < cut->n_pools; i++) {
		const struct mdm_rows *rows = mdm_rows(st, cut->pools[i]);

		for (uint32_t pg = 0; pg < rows->pg_count; pg++) {
			const struct mdm_row *row = &rows->row[pg];

			if (!row->primary)
				return 0;
			hash = ash_mix64(hash ^ row->replica[row->primary - 1].device);
			hash = ash_mix64(hash ^ row->replica[row->primary - 1].incarnation);
		}
	}
	return hash;
}

/* ---------------------------------------------------------------- ending */

/* Removes the cut from the state, and returns a copy for finish(). */
static Pb__Cut *take_cut(struct mdm_state *st, const Pb__Cut *cut)
{
	Pb__Cut *copy = ash_pb_clone(cut);

	mdm_remove(st, PB__KIND__KIND_CUT, copy->id);
	return copy;
}

static void finish(struct mdm_state *st, Pb__Cut *cut)
{
	struct ash_htab vtrees = {0};

	for (size_t i = 0; i < cut->n_members; i++)
		mdm_count(&vtrees, mdm_layer(st, cut->members[i]->layer)->vtree);
	mdm_vtrees_settle(st, &vtrees);
	ash_pb_free(cut);
}

/* A switch is never undone: the surplus layer is merged, and an unswitched head is reused. */
static void abandon(struct mdm_state *st, const Pb__Cut *cut, const char *reason)
{
	const char *name = mdm_name(st, PB__KIND__KIND_VOLUME, cut->members[0]->volume);

	mdm_event(st, PB__SEVERITY__SEV_INFO, "SNAPSHOT_ABANDONED", PB__KIND__KIND_VOLUME, name,
		  "an attempt to snapshot volume \"%s\" was abandoned: %s", name, reason);
	finish(st, take_cut(st, cut));
}

static void publish(struct mdm_state *st, Pb__Cut *cut)
{
	for (size_t i = 0; i < cut->n_members; i++) {
		Pb__Layer *layer = mdm_layer(st, cut->members[i]->layer);
		Pb__Volume *vol = mdm_volume(st, cut->members[i]->volume);

		if (layer->frozen)
			continue;
		layer->frozen = true;
		mdm_touch(st, PB__KIND__KIND_LAYER, layer);
		/* Its new head is empty. Without it, further clones need no cut and no depth. */
		if (cut->members[i]->idle) {
			vol->layer = layer->id;
			mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
		}
	}
	if (cut->snapshot && cut->snapshot->replication)
		mdm_publish_replication_cut(st, cut);
	else if (cut->snapshot)
		mdm_publish_snapshot(st, cut);
	else
		mdm_publish_revert(st, cut);
	finish(st, cut);
}

void mdm_cut_abandon_for(struct mdm_state *st, uint64_t volume, const char *reason)
{
	const Pb__Cut *cut = mdm_cut_of(st, volume);

	if (cut)
		abandon(st, cut, reason);
}

void mdm_cuts_revalidate(struct mdm_state *st)
{
	const struct mdm_table *cuts = &st->table[PB__KIND__KIND_CUT];

	for (size_t i = cuts->count; i-- > 0;) {
		const Pb__Cut *cut = cuts->obj[i];

		if (ASH_RULE(CUT_PRIMARIES) && cut->phase != PB__CUT_PHASE__CUT_PREPARE &&
		    cut->primaries != hash_primaries(st, cut))
			abandon(st, cut, "a PG changed its primary");
	}
}

/* ---------------------------------------------------------------- prepare */

static unsigned temporary_volumes(const struct mdm_state *st, uint64_t vtree)
{
	unsigned count = 0;

	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		count += vol->owner && vol->vtree == vtree;
	return count;
}

static bool has_snapshots(const struct mdm_state *st, uint64_t vtree)
{
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->vtree == vtree && vol->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT)
			return true;
	return false;
}

static const char *depth_advice(const struct mdm_state *st, uint64_t vtree, bool counts_merging)
{
	MDM_EACH(st, PB__KIND__KIND_DELETED_VOLUME, Pb__Volume, vol)
		if (vol->vtree == vtree && !vol->purgeable)
			return "deleted snapshots count while they are retained: see `ashlar volume "
			       "list-deleted`, free them with `ashlar volume purge VOLUME`, and "
			       "delete with --purge";
	if (!counts_merging && !has_snapshots(st, vtree))
		return "each clone of a written volume keeps a layer: delete clones of its vtree, "
		       "or copy the data to a new volume";
	return counts_merging ? "delete snapshots and run `ashlar system upgrade`, after which "
				"deleted ones no longer count"
			      : "delete snapshots";
}

/* Transfers are exempt from the snapshot limit, and each of their volumes raises it by a layer. */
static struct ash_error check_depth(const struct mdm_state *st, const Pb__Volume *vol,
				    bool temporary)
{
	bool counts_merging = !mdm_gate_enabled(st, ASH_GATE_LAYER_RECLAIM);
	unsigned depth = 0, chain = 0;

	for (const Pb__Layer *l = mdm_layer(st, vol->layer); l; l = mdm_layer(st, l->parent)) {
		chain++;
		depth += counts_merging || !l->merge_into;
	}
	if (depth >= MDM_VTREE_DEPTH_MAX && !temporary &&
	    depth >= MDM_VTREE_DEPTH_MAX + temporary_volumes(st, vol->vtree))
		return ash_error_because(
			ASH_CAUSE_SNAPSHOT_LIMIT,
			ash_error_make(
				ASH_E_CAPACITY,
				"volume \"%s\" has reached the snapshot limit of %d layers; %s",
				vol->name, MDM_VTREE_DEPTH_MAX,
				depth_advice(st, vol->vtree, counts_merging)));
	if (chain >= MDM_VTREE_CHAIN_MAX)
		return ash_error_make(
			ASH_E_STATE,
			"volume \"%s\" has %u layers of deleted snapshots that are not merged yet; "
			"see `ashlar snapshot merges`, and wait or relax the pool's rebalance policy",
			vol->name, chain - depth);
	return ash_error_ok();
}

/* @checked: the tables whose PGs are known to be available. */
static struct ash_error check_member(const struct mdm_state *st, const Pb__Volume *vol,
				     bool temporary, struct ash_htab *checked)
{
	struct ash_error err;

	if (mdm_cut_of(st, vol->id))
		return ash_error_make(ASH_E_STATE,
				      "another snapshot of volume \"%s\" is in progress; try again",
				      vol->name);
	if (mdm_volume_frozen(st, vol))
		return ash_error_ok();
	err = check_depth(st, vol, temporary);
	if (ash_failed(&err) || mdm_count(checked, MDM_PLACED_BY(vol)) > 1)
		return err;
	return check_available(st, MDM_PLACED_BY(vol));
}

struct ash_error mdm_check_snapshot_limits(const struct mdm_state *st, const Pb__Volume *vol)
{
	struct ash_error err = mdm_check_vtree_room(st, vol, 1);

	return ash_failed(&err) || mdm_volume_frozen(st, vol) ? err : check_depth(st, vol, false);
}

struct ash_error mdm_check_snapshot_source(const struct mdm_state *st, const Pb__Volume *vol)
{
	struct ash_error err = mdm_check_snapshot_limits(st, vol);

	return ash_failed(&err) || mdm_volume_frozen(st, vol)
		       ? err
		       : check_available(st, MDM_PLACED_BY(vol));
}

static Pb__Cut *new_cut(struct mdm_state *st)
{
	Pb__Cut cut = PB__CUT__INIT;

	cut.id = mdm_new_id(st);
	cut.phase = PB__CUT_PHASE__CUT_PREPARE;
	return ash_pb_clone(&cut);
}

static void add_member(struct mdm_state *st, Pb__Cut *cut, Pb__Volume *vol)
{
	Pb__CutMember member = PB__CUT_MEMBER__INIT;

	mdm_layer_ensure(st, vol);
	member.volume = vol->id;
	member.layer = vol->layer;
	member.idle = !mdm_volume_mapping(st, vol->id, true);
	cut->members = mdm_list_grow(cut->members, cut->n_members);
	cut->members[cut->n_members++] = ash_pb_clone(&member);
	if (mdm_volume_frozen(st, vol))
		return;
	/* A reused head may date from a time when the volume was mapped. */
	if (vol->next_layer)
		cut->members[cut->n_members - 1]->idle = false;
	else
		vol->next_layer = mdm_layer_add_child(st, vol->layer);
	mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		if (!MDM_STORED_IN(st, vol, pool->id) || mdm_cut_has_pool(cut, pool->id))
			continue;
		cut->pools = ash_xrealloc(cut->pools, (cut->n_pools + 1) * sizeof(*cut->pools));
		cut->pools[cut->n_pools++] = pool->id;
	}
}

static void begin(struct mdm_state *st, Pb__Cut *cut, struct mdm_result *res)
{
	res->id = cut->id;
	if (cut->n_pools)
		mdm_add(st, PB__KIND__KIND_CUT, cut);
	else
		publish(st, cut);
}

static struct ash_error snapshot_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdSnapshot *c = body;
	struct ash_error err = mdm_check_snapshot(st, c);
	/* A replication group cannot leave a volume out, and its source keeps few points. */
	bool temporary =
		c->owner || (c->replication && c->replication->op == PB__SDR_OP__SDR_TAKE &&
			     mdm_gate_enabled(st, ASH_GATE_BACKUP_LOGBOOK));
	struct ash_htab checked = {0};

	for (size_t i = 0; i < c->n_defs && !ash_failed(&err); i++)
		err = check_member(st, mdm_volume(st, c->defs[i]->volume), temporary, &checked);
	ash_htab_done(&checked);
	return err;
}

static void snapshot_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdSnapshot *c = body;
	Pb__Cut *cut = new_cut(st);

	cut->snapshot = ash_pb_clone(c);
	for (size_t i = 0; i < c->n_defs; i++)
		add_member(st, cut, mdm_volume(st, c->defs[i]->volume));
	begin(st, cut, res);
}

const struct mdm_verb mdm_verb_snapshot = {snapshot_check, snapshot_apply};

static struct ash_error revert_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdRevert *c = body;
	struct ash_error err = mdm_check_revert(st, c);
	struct ash_htab checked = {0};

	if (!ash_failed(&err) && !c->former)
		err = check_member(st, mdm_volume(st, c->source), false, &checked);
	ash_htab_done(&checked);
	return err;
}

static void revert_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdRevert *c = body;
	Pb__Cut *cut = new_cut(st);

	cut->revert = ash_pb_clone(c);
	if (!c->former) /* which nothing else writes to, so it needs no freezing */
		add_member(st, cut, mdm_volume(st, c->source));
	begin(st, cut, res);
}

const struct mdm_verb mdm_verb_revert = {revert_check, revert_apply};

/* ---------------------------------------------------------------- later phases */

static struct ash_error step_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdCutStep *c = body;
	const Pb__Cut *cut = mdm_cut(st, c->cut);
	struct ash_error err = ash_error_ok();

	if (cut && c->phase == PB__CUT_PHASE__CUT_ABANDON)
		return err;
	if (!cut || c->phase != cut->phase + 1)
		return ash_error_make(ASH_E_STALE, "the cut is in another phase");
	if (c->phase == PB__CUT_PHASE__CUT_PUBLISH)
		return cut->snapshot ? mdm_check_snapshot(st, cut->snapshot)
				     : mdm_check_revert(st, cut->revert);
	for (size_t i = 0; i < cut->n_pools && !ash_failed(&err); i++)
		err = check_available(st, cut->pools[i]);
	return err;
}

static void switch_head(struct mdm_state *st, Pb__Volume *vol)
{
	if (!vol->next_layer)
		return;
	vol->layer = vol->next_layer;
	vol->next_layer = 0;
	mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
}

static void step_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdCutStep *c = body;
	Pb__Cut *cut = mdm_cut(st, c->cut);

	res->id = cut->id;
	if (c->phase == PB__CUT_PHASE__CUT_ABANDON) {
		abandon(st, cut, c->reason);
		return;
	}
	if (c->phase == PB__CUT_PHASE__CUT_PUBLISH) {
		publish(st, take_cut(st, cut));
		return;
	}
	if (c->phase == PB__CUT_PHASE__CUT_SWITCH) {
		for (size_t i = 0; i < cut->n_members; i++)
			switch_head(st, mdm_volume(st, cut->members[i]->volume));
		cut->primaries = hash_primaries(st, cut);
	}
	cut->phase = c->phase;
	mdm_touch(st, PB__KIND__KIND_CUT, cut);
}

const struct mdm_verb mdm_verb_cut_step = {step_check, step_apply};

static void note_mapped(struct mdm_state *st, Pb__Volume *vol)
{
	if (!vol->never_mapped)
		return;
	vol->never_mapped = false;
	mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
}

void mdm_cuts_recover(struct mdm_state *st)
{
	const struct mdm_table *cuts = &st->table[PB__KIND__KIND_CUT];

	while (cuts->count)
		abandon(st, cuts->obj[0], "the MDM cluster was recovered");
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		note_mapped(st, vol); /* as the lost MDMs may have done */
		if (!vol->next_layer)
			continue;
		switch_head(st, vol);
		mdm_vtree_settle(st, vol->vtree);
	}
}

/* ---------------------------------------------------------------- writable mappings */

struct ash_error mdm_check_writable(const struct mdm_state *st, const Pb__Volume *vol)
{
	struct ash_error err = mdm_check_replica_writable(st, vol);

	if (ash_failed(&err))
		return err;
	if (vol->read_only || vol->secure_until_unix_s)
		return ash_error_make(
			ASH_E_DENIED,
			"volume \"%s\" is %s and cannot be changed; use `ashlar "
			"volume clone` for a writable copy. A mapping needs --read-only",
			vol->name, vol->read_only ? "read-only" : "secure");
	if (mdm_volume_provisioned(vol) || vol->owner)
		return ash_error_ok();
	return mdm_check_room(st, mdm_pool(st, vol->pool), vol->name, true, vol->size);
}

void mdm_volume_make_writable(struct mdm_state *st, Pb__Volume *vol)
{
	const Pb__Cut *cut;

	note_mapped(st, vol);
	if (!vol->layer)
		return;
	vol->modified = vol->type != PB__VOLUME_TYPE__VOLUME_BASE;
	mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
	if (mdm_volume_frozen(st, vol)) {
		/* Its writes would miss a group that includes later ones to other members. */
		mdm_cut_abandon_for(st, vol->id, "a member was mapped writable");
		vol->layer = mdm_layer_add_child(st, vol->layer);
		mdm_vtree_settle(st, vol->vtree);
	}
	cut = mdm_cut_of(st, vol->id);
	for (size_t i = 0; cut && i < cut->n_members; i++)
		if (cut->members[i]->volume == vol->id)
			cut->members[i]->idle = false;
	ASH_ASSERT_SLOW(!mdm_volume_frozen(st, vol));
}
