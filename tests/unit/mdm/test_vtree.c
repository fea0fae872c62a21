// SPDX-License-Identifier: MIT
/* The log commands of snapshots: limits, removal modes, retention, and a model of contents. */
#include <stdio.h>

#include "cmd.h"
#include "common/base/gate.h"
#include "common/shared/chunk_pg.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "tests/unit/rule_switch.h"

#define MIB (1ull << 20)
#define COUNT(kind) (c.st->table[PB__KIND__KIND_##kind].count)
#define PHASE(name) PB__CUT_PHASE__CUT_##name

static struct cluster c;
static uint64_t base, sdc;

static int set_up(void **state)
{
	make_cluster(&c, 3, 1024);
	assert_int_equal(add_volume(&c, "v", c.pool, 8 * MIB, true), 0);
	base = c.res.id;
	assert_int_equal(add_sdc(&c, "sdc", 1), 0);
	sdc = c.res.id;
	return 0;
}

static int tear_down(void **state)
{
	free_cluster(&c);
	return 0;
}

static int begin(uint64_t first, uint64_t second)
{
	Pb__SnapshotDef a = PB__SNAPSHOT_DEF__INIT, b = a, *defs[] = {&a, &b};
	COMMAND(cmd, body, Snapshot, SNAPSHOT, CMD_SNAPSHOT, snapshot);

	a.volume = first;
	b.volume = second;
	body.defs = defs;
	body.n_defs = second ? 2 : 1;
	return run(&c, &cmd);
}

static int step(uint64_t cut, Pb__CutPhase phase)
{
	COMMAND(cmd, body, CutStep, CUT_STEP, CMD_CUT_STEP, cut_step);

	body.cut = cut;
	body.phase = phase;
	return run(&c, &cmd);
}

static uint64_t snapshot(uint64_t volume)
{
	assert_int_equal(begin(volume, 0), 0);
	for (const Pb__Cut *cut; (cut = mdm_cut_of(c.st, volume));)
		assert_int_equal(step(cut->id, cut->phase + 1), 0);
	return mdm_obj_id(c.st->table[PB__KIND__KIND_VOLUME].obj[COUNT(VOLUME) - 1]);
}

static int delete_volume(uint64_t volume, Pb__DeleteMode mode, bool force)
{
	COMMAND(cmd, body, VolumeDelete, VOLUME_DELETE, CMD_VOLUME_DELETE, volume_delete);

	body.volume = volume;
	body.mode = mode;
	body.force = force;
	return run(&c, &cmd);
}

static int undelete(uint64_t volume, bool purge)
{
	COMMAND(cmd, body, Undelete, UNDELETE, CMD_UNDELETE, undelete);

	body.volume = volume;
	body.purge = purge;
	return run(&c, &cmd);
}

static int revert(uint64_t volume, uint64_t source)
{
	COMMAND(cmd, body, Revert, REVERT, CMD_REVERT, revert);

	body.volume = volume;
	body.source = source;
	return run(&c, &cmd);
}

static int retire(uint64_t layer, uint64_t as_of)
{
	COMMAND(cmd, body, LayerRetire, LAYER_RETIRE, CMD_LAYER_RETIRE, layer_retire);

	body.layer = layer;
	body.as_of = as_of;
	return run(&c, &cmd);
}

static int splice_layer(uint64_t layer, uint64_t as_of)
{
	COMMAND(cmd, body, LayerSplice, LAYER_SPLICE, CMD_LAYER_SPLICE, layer_splice);

	body.pool = c.pool;
	body.layers = &layer;
	body.n_layers = 1;
	body.as_of = as_of;
	return run(&c, &cmd);
}

static void expire(uint64_t unix_s)
{
	COMMAND(cmd, body, Expire, EXPIRE, CMD_EXPIRE, expire);

	cmd.unix_ms = unix_s * 1000;
	must(&c, &cmd);
	assert_false(mdm_expiry_due(c.st, unix_s));
}

/* ---------------------------------------------------------------- single rules */

static void make_purgeable(void)
{
	COMMAND(cmd, body, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);

	body.pool = c.pool;
	body.undelete_purgeable = PB__TOGGLE__TOGGLE_ON;
	c.st->system->level = ash_gate_level_of(ASH_GATE_OPERATORS) - 1;
	assert_int_equal(run(&c, &cmd), ASH_E_UNSUPPORTED);
	c.st->system->level = ASH_GATE_SUPPORTED_LEVEL;
	must(&c, &cmd);
}

static void purgeable_snapshots_give_way_at_the_depth_limit(void **state)
{
	uint64_t made[MDM_VTREE_DEPTH_MAX + 10];
	const size_t count = sizeof(made) / sizeof(*made);

	make_purgeable();
	assert_int_equal(map_volume(&c, base, sdc, false), 0);
	for (size_t i = 0; i < count; i++) {
		made[i] = snapshot(base);
		assert_int_equal(delete_volume(made[i], PB__DELETE_MODE__DELETE_ONLY_ME, false), 0);
	}
	/* The head takes one layer, and the next snapshot needs another. */
	assert_int_equal(COUNT(DELETED_VOLUME), MDM_VTREE_DEPTH_MAX - 2);
	for (size_t i = 0; i < count; i++)
		assert_int_equal(!!mdm_deleted_volume(c.st, made[i]),
				 i >= count - COUNT(DELETED_VOLUME));
}

static void an_early_purge_spares_what_was_promised(void **state)
{
	uint64_t ids[] = {snapshot(base), snapshot(base), base};
	COMMAND(cmd, body, Expire, EXPIRE, CMD_EXPIRE, expire);

	mdm_pool(c.st, c.pool)->undelete_s = 100;
	assert_int_equal(delete_volume(ids[0], PB__DELETE_MODE__DELETE_ONLY_ME, false), 0);
	make_purgeable();
	assert_int_equal(delete_volume(ids[1], PB__DELETE_MODE__DELETE_ONLY_ME, false), 0);
	body.purge = ids;
	body.n_purge = 3;
	must(&c, &cmd);
	assert_non_null(mdm_deleted_volume(c.st, ids[0]));
	assert_null(mdm_deleted_volume(c.st, ids[1]));
	assert_non_null(mdm_volume(c.st, base));
}

static int put_back(uint64_t volume, uint64_t former)
{
	COMMAND(cmd, body, Revert, REVERT, CMD_REVERT, revert);

	body.volume = volume;
	body.former = former;
	return run(&c, &cmd);
}

static const Pb__Volume *only_deleted(void)
{
	assert_int_equal(COUNT(DELETED_VOLUME), 1);
	return c.st->table[PB__KIND__KIND_DELETED_VOLUME].obj[0];
}

static void former_contents_change_places_with_the_present_ones(void **state)
{
	uint64_t snap = snapshot(base), head, former;

	make_purgeable();
	assert_int_equal(map_volume(&c, base, sdc, false), 0);
	head = mdm_volume(c.st, base)->layer;
	assert_int_equal(unmap_volume(&c, base, sdc, true), 0);
	assert_int_equal(revert(base, snap), 0);
	former = only_deleted()->id;
	assert_int_equal(put_back(snap, former), ASH_E_INVALID);
	assert_int_equal(put_back(base, snap), ASH_E_NOT_FOUND);
	assert_int_equal(put_back(base, former), 0);
	assert_int_equal(mdm_volume(c.st, base)->layer, head);
	assert_int_equal(only_deleted()->layer, mdm_volume(c.st, snap)->layer);
	assert_int_equal(put_back(base, former), ASH_E_NOT_FOUND);
}

static void former_contents_wait_for_their_last_writer(void **state)
{
	uint64_t snap = snapshot(base), former;

	make_purgeable();
	assert_int_equal(revert(base, snap), 0);
	former = only_deleted()->id;
	assert_int_equal(undelete(former, false), 0);
	assert_int_equal(map_volume(&c, former, sdc, false), 0);
	assert_int_equal(open_volume(&c, former, sdc), 0);
	assert_int_equal(delete_volume(former, PB__DELETE_MODE__DELETE_ONLY_ME, true), 0);
	assert_int_equal(put_back(base, former), ASH_E_STATE);
}

static void removal_modes(void **state)
{
	/* base -> a -> b -> d, base -> e; bits of the survivors when a is named */
	static const unsigned survivors[] = {0x1d, 0x11, 0x13, 0};

	for (unsigned mode = 0; mode < 4; mode++) {
		uint64_t v[5] = {base};

		for (int i = 1; i < 5; i++)
			v[i] = snapshot(i < 4 ? v[i - 1] : base);
		assert_int_equal(map_volume(&c, v[mode ? 3 : 1], sdc, false), 0);
		assert_int_equal(delete_volume(v[1], mode, false), ASH_E_IN_USE);
		assert_int_equal(delete_volume(v[1], mode, true), 0);
		for (int i = 0; i < 5; i++)
			assert_int_equal(mdm_volume(c.st, v[i]) != NULL, survivors[mode] >> i & 1);
		if (!mode)
			assert_int_equal(mdm_volume(c.st, v[2])->parent, base);
	}
	assert_int_equal(COUNT(VOLUME) + COUNT(LAYER), 0);
}

static void limits(void **state)
{
	uint64_t frozen = snapshot(base);

	assert_int_equal(map_volume(&c, base, sdc, false), 0);
	while (COUNT(LAYER) < MDM_VTREE_DEPTH_MAX)
		snapshot(base);
	assert_int_equal(begin(base, 0), ASH_E_CAPACITY);
	assert_non_null(
		strstr(c.res.err.message, "snapshot limit of 256 layers; delete snapshots"));
	mdm_pool(c.st, c.pool)->undelete_s = 500;
	assert_int_equal(delete_volume(frozen, PB__DELETE_MODE__DELETE_ONLY_ME, false), 0);
	assert_int_equal(begin(base, 0), ASH_E_CAPACITY);
	assert_non_null(strstr(c.res.err.message, "`ashlar volume purge VOLUME`"));
	assert_int_equal(undelete(frozen, false), 0);
	while (COUNT(VOLUME) < MDM_VTREE_VOLUMES_MAX)
		snapshot(frozen);
	assert_int_equal(COUNT(LAYER), MDM_VTREE_DEPTH_MAX);
	assert_int_equal(begin(frozen, 0), ASH_E_CAPACITY);
	assert_non_null(strstr(c.res.err.message, "snapshot limit of 4096"));
}

static void generations_of_clones_are_explained(void **state)
{
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;
	COMMAND(cmd, body, Snapshot, SNAPSHOT, CMD_SNAPSHOT, snapshot);

	body.defs = &defs;
	body.n_defs = 1;
	body.clone = true;
	def.volume = base;
	assert_int_equal(map_volume(&c, base, sdc, false), 0);
	while (!run(&c, &cmd))
		for (const Pb__Cut *cut; (cut = mdm_cut_of(c.st, base));)
			assert_int_equal(step(cut->id, cut->phase + 1), 0);
	assert_non_null(strstr(c.res.err.message, "256 layers; each clone"));
	assert_non_null(strstr(c.res.err.message, "copy the data to a new volume"));
}

static void only_writable_snapshots_are_provisioned(void **state)
{
	uint64_t snap;

	assert_int_equal(add_volume(&c, "big", c.pool, 10240 * MIB, true), 0);
	snap = snapshot(c.res.id);
	assert_int_equal(map_volume(&c, snap, sdc, false), ASH_E_CAPACITY);
	mdm_pool(c.st, c.pool)->overprovision = 20;
	assert_int_equal(map_volume(&c, snap, sdc, false), 0);
}

static void failover_abandons_the_cut_and_delays_retiring(void **state)
{
	uint64_t cut, head, before;

	assert_int_equal(begin(base, 0), 0);
	cut = c.res.id;
	head = mdm_volume(c.st, base)->next_layer;
	assert_int_equal(step(cut, PHASE(RELEASE)), ASH_E_STALE);
	assert_int_equal(step(cut, PHASE(SWITCH)), 0);
	assert_true(change_pg(&c, PB__PG_ACTION__PG_DROP, 0, row_of(&c, 0)->replica[1].device));
	assert_int_equal(step(cut, PHASE(RELEASE)), 0);
	before = c.st->version;
	assert_true(change_pg(&c, PB__PG_ACTION__PG_DROP, 1, row_of(&c, 1)->replica[0].device));
	assert_int_equal(step(cut, PHASE(PUBLISH)), ASH_E_STALE);
	assert_int_equal(mdm_volume(c.st, base)->layer, head);
	assert_int_equal(retire(head, before), ASH_E_STALE);
	assert_int_equal(retire(head, c.st->version), ASH_E_STATE);
}

/* Returns the head that the snapshot has left empty. */
static uint64_t create_and_delete_snapshot(void)
{
	assert_int_equal(delete_volume(snapshot(base), PB__DELETE_MODE__DELETE_ONLY_ME, false), 0);
	return mdm_volume(c.st, base)->layer;
}

static void stale_replica_pins_only_the_layers_that_it_has(void **state)
{
	uint64_t old, inner, head, before;

	assert_int_equal(map_volume(&c, base, sdc, false), 0);
	old = create_and_delete_snapshot();
	assert_true(change_pg(&c, PB__PG_ACTION__PG_DROP, 0, row_of(&c, 0)->replica[1].device));
	head = create_and_delete_snapshot();
	for (unsigned i = 0; i < 2 * MDM_VTREE_CHAIN_MAX; i++) {
		inner = head;
		before = c.st->version;
		head = create_and_delete_snapshot();
		assert_int_equal(splice_layer(inner, before), ASH_E_STALE);
		assert_int_equal(splice_layer(head, c.st->version), ASH_E_STALE);
		assert_int_equal(splice_layer(inner, c.st->version), 0);
	}
	assert_int_equal(COUNT(LAYER), 3);
	assert_int_equal(splice_layer(old, c.st->version), ASH_E_STATE);
	assert_int_equal(retire(head, c.st->version), ASH_E_STATE);
}

static void unmerged_layers_have_a_limit_of_their_own(void **state)
{
	assert_int_equal(map_volume(&c, base, sdc, false), 0);
	for (unsigned i = 1; i < MDM_VTREE_CHAIN_MAX; i++)
		create_and_delete_snapshot();
	assert_int_equal(begin(base, 0), ASH_E_STATE);
}

static uint64_t temporary_snapshot(uint64_t volume)
{
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;
	COMMAND(cmd, body, Snapshot, SNAPSHOT, CMD_SNAPSHOT, snapshot);

	assert_int_equal(add_sdc(&c, "export", 2), 0);
	body.owner = c.res.id;
	def.volume = volume;
	body.defs = &defs;
	body.n_defs = 1;
	assert_int_equal(run(&c, &cmd), ASH_E_NOT_FOUND);
	mdm_sdc(c.st, body.owner)->temporary = true;
	must(&c, &cmd);
	for (const Pb__Cut *cut; (cut = mdm_cut_of(c.st, volume));)
		assert_int_equal(step(cut->id, cut->phase + 1), 0);
	return mdm_obj_id(c.st->table[PB__KIND__KIND_VOLUME].obj[COUNT(VOLUME) - 1]);
}

static void transfers_are_outside_the_limits(void **state)
{
	uint64_t last = 0, temporary;

	assert_int_equal(map_volume(&c, base, sdc, false), 0);
	for (unsigned i = 1; i < MDM_VTREE_DEPTH_MAX; i++)
		last = snapshot(base);
	assert_int_equal(begin(base, 0), ASH_E_CAPACITY);
	temporary = temporary_snapshot(base);
	assert_int_equal(map_volume(&c, temporary, sdc, false), ASH_E_INVALID);
	assert_int_equal(begin(temporary, 0), ASH_E_INVALID);
	assert_int_equal(delete_volume(last, PB__DELETE_MODE__DELETE_ONLY_ME, false), 0);
	snapshot(base);
	assert_int_equal(begin(base, 0), ASH_E_CAPACITY);
	assert_int_equal(delete_volume(base, PB__DELETE_MODE__DELETE_WHOLE_VTREE, true), 0);
	assert_int_equal(COUNT(VOLUME), 1);
	mdm_delete_owned(c.st, mdm_volume(c.st, temporary)->owner);
	assert_int_equal(COUNT(VOLUME) + COUNT(LAYER), 0);
}

static void thick_volume_thaws_after_its_last_snapshot(void **state)
{
	Pb__Volume *vol = mdm_volume(c.st, base);
	uint64_t snap;

	vol->thin = false;
	mdm_pool(c.st, c.pool)->undelete_s = 1;
	snap = snapshot(base);
	assert_int_equal(delete_volume(snap, PB__DELETE_MODE__DELETE_ONLY_ME, false), 0);
	assert_true(mdm_volume_frozen(c.st, vol));
	expire(2);
	assert_int_equal(retire(vol->layer, c.st->version), 0);
	assert_int_equal(vol->layer, vol->node);
	assert_false(mdm_volume_frozen(c.st, vol));
}

/* The group would have later writes to the other member, but not those to this one. */
static void mapping_a_frozen_member_abandons_its_group(void **state)
{
	uint64_t frozen = snapshot(base), cut;

	assert_int_equal(add_volume(&c, "w", c.pool, 8 * MIB, true), 0);
	assert_int_equal(begin(c.res.id, frozen), 0);
	cut = c.res.id;
	assert_int_equal(map_volume(&c, frozen, sdc, false), 0);
	assert_null(mdm_cut(c.st, cut));
}

static void cuts_reach_only_their_domains(void **state)
{
	assert_int_equal(begin(base, 0), 0);
	for (unsigned elsewhere = 0; elsewhere < 2; elsewhere++) {
		Pb__Map *map;

		mdm_sds(c.st, c.sds[0])->domain += elsewhere;
		map = mdm_map_for(c.st, MDM_FOR_SDS, c.sds[0], 0);
		mdm_sds(c.st, c.sds[0])->domain -= elsewhere;
		assert_int_equal(map->n_cuts, !elsewhere);
		ash_pb_free(map);
	}
}

static void largest_groups_are_created_and_deleted(void **state)
{
	enum { GROUPS = 24 };
	static Pb__SnapshotDef def[MDM_GROUP_MAX], *defs[MDM_GROUP_MAX];
	size_t runs = 0;
	char name[16];
	COMMAND(cmd, body, Snapshot, SNAPSHOT, CMD_SNAPSHOT, snapshot);
	COMMAND(drop, last, VolumeDelete, VOLUME_DELETE, CMD_VOLUME_DELETE, volume_delete);

	for (unsigned i = 0; i < MDM_GROUP_MAX; i++) {
		snprintf(name, sizeof(name), "v%u", i);
		assert_int_equal(add_volume(&c, name, c.pool, (1 + i % 3) * MIB, true), 0);
		defs[i] = &def[i];
		pb__snapshot_def__init(defs[i]);
		def[i].volume = c.res.id;
		assert_int_equal(map_volume(&c, def[i].volume, sdc, false), 0);
	}
	body.defs = defs;
	body.n_defs = MDM_GROUP_MAX;
	for (unsigned i = 0; i < GROUPS; i++) {
		last.group = must(&c, &cmd);
		for (const Pb__Cut *cut; (cut = mdm_cut(c.st, last.group));)
			assert_int_equal(step(cut->id, cut->phase + 1), 0);
	}
	must(&c, &drop);
	assert_int_equal(COUNT(VOLUME), 1 + GROUPS * MDM_GROUP_MAX);
	MDM_EACH(c.st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		if (!vol->layer)
			continue;
		assert_int_equal(mdm_layer(c.st, vol->layer)->size, vol->size);
		runs += mdm_layer(c.st, vol->layer)->merge_since != 0;
	}
	assert_int_equal(runs, MDM_GROUP_MAX);
}

static void recovery_switches_prepared_heads(void **state)
{
	Pb__MdmMember *member = ash_pb_clone(mdm_find(c.st, PB__KIND__KIND_MDM, 1));
	uint64_t head;
	COMMAND(cmd, body, Recover, RECOVER, CMD_RECOVER, recover);

	assert_int_equal(begin(base, 0), 0);
	head = mdm_volume(c.st, base)->next_layer;
	member->id = 1ull << MDM_EPOCH_SHIFT | 1;
	body.member = member;
	body.dr_epoch = 1;
	must(&c, &cmd);
	pb__mdm_member__free_unpacked(member, NULL);
	assert_int_equal(COUNT(CUT), 0);
	assert_int_equal(mdm_volume(c.st, base)->layer, head);
	assert_int_equal(mdm_layer(c.st, head)->merge_since, c.st->version);
}

static void revert_waits_for_unmap_and_fence(void **state)
{
	uint64_t snap = snapshot(base);

	assert_int_equal(map_volume(&c, base, sdc, false), 0);
	assert_int_equal(open_volume(&c, base, sdc), 0);
	assert_int_equal(revert(base, snap), ASH_E_IN_USE);
	assert_int_equal(unmap_volume(&c, base, sdc, false), 0);
	assert_int_equal(revert(base, snap), ASH_E_STATE);
	assert_int_equal(unmap_volume(&c, base, sdc, true), 0);
	assert_int_equal(revert(base, snap), 0);
	assert_int_equal(add_volume(&c, "other", c.pool, MIB, true), 0);
	assert_int_equal(revert(c.res.id, snap), ASH_E_INVALID);
}

static void a_snapshot_remembers_the_first_parent_that_it_loses(void **state)
{
	uint64_t upper = snapshot(base), lower = snapshot(upper), snap = snapshot(lower);
	uint64_t early_parent = snapshot(base), early = snapshot(early_parent);

	c.st->system->level = ash_gate_level_of(ASH_GATE_OPERATORS) - 1;
	assert_int_equal(delete_volume(early_parent, PB__DELETE_MODE__DELETE_ONLY_ME, false), 0);
	assert_int_equal(mdm_volume(c.st, early)->original_parent, 0);
	c.st->system->level = ASH_GATE_SUPPORTED_LEVEL;
	assert_int_equal(delete_volume(lower, PB__DELETE_MODE__DELETE_ONLY_ME, false), 0);
	assert_int_equal(delete_volume(upper, PB__DELETE_MODE__DELETE_ONLY_ME, false), 0);
	assert_int_equal(mdm_volume(c.st, snap)->parent, base);
	assert_int_equal(mdm_volume(c.st, snap)->original_parent, lower);
}

static void secure_and_retained_volumes_last_their_time(void **state)
{
	uint64_t snap = snapshot(base), root = mdm_volume(c.st, snap)->layer;
	COMMAND(cmd, body, SnapshotSet, SNAPSHOT_SET, CMD_SNAPSHOT_SET, snapshot_set);

	mdm_pool(c.st, c.pool)->undelete_s = 500;
	body.volume = snap;
	body.secure_s = 100;
	must(&c, &cmd);
	body.secure_s = 1;
	must(&c, &cmd);
	expire(100);
	assert_int_equal(remove_object(&c, PB__KIND__KIND_VOLUME, snap, true), ASH_E_DENIED);
	assert_int_equal(delete_volume(base, PB__DELETE_MODE__DELETE_WHOLE_VTREE, true),
			 ASH_E_DENIED);
	assert_int_equal(map_volume(&c, snap, sdc, false), ASH_E_DENIED);
	assert_int_equal(revert(snap, base), ASH_E_DENIED);
	assert_int_equal(remove_object(&c, PB__KIND__KIND_LAYER, root, true), ASH_E_INVALID);
	expire(101);
	assert_int_equal(delete_volume(base, PB__DELETE_MODE__DELETE_WHOLE_VTREE, false), 0);
	expire(500);
	assert_int_equal(undelete(snap, false), 0);
	assert_int_equal(undelete(base, false), 0);
	assert_int_equal(mdm_volume(c.st, snap)->parent, base);
	assert_int_equal(delete_volume(base, PB__DELETE_MODE__DELETE_WHOLE_VTREE, false), 0);
	assert_null(mdm_tombstone(c.st, root));
	expire(501);
	assert_int_equal(COUNT(DELETED_VOLUME) + COUNT(LAYER), 0);
	assert_non_null(mdm_tombstone(c.st, root));
}

/* ---------------------------------------------------------------- replacing contents */

static uint64_t add_temporary_volume(void)
{
	COMMAND(cmd, body, VolumeAdd, VOLUME_ADD, CMD_VOLUME_ADD, volume_add);

	assert_int_equal(add_sdc(&c, "import", 2), 0);
	mdm_sdc(c.st, c.res.id)->temporary = true;
	body.owner = c.res.id;
	body.name = (char *)"target";
	body.pool = c.pool;
	body.size = MIB;
	body.thin = true;
	must(&c, &cmd);
	return c.res.id;
}

static int replace(uint64_t volume, uint64_t source, uint64_t unchanged_since)
{
	COMMAND(cmd, body, Revert, REVERT, CMD_REVERT, revert);

	body.volume = volume;
	body.source = source;
	body.unchanged_since = unchanged_since;
	body.replace = body.delete_source = true;
	return run(&c, &cmd);
}

static void a_writer_in_any_phase_prevents_a_replacement(void **state)
{
	uint64_t target = add_temporary_volume(), vtree = mdm_volume(c.st, base)->vtree;

	for (Pb__CutPhase when = PHASE(SWITCH); when <= PHASE(PUBLISH); when++) {
		uint64_t held = snapshot(base), cut;

		assert_int_equal(replace(base, target, held), 0);
		cut = c.res.id;
		for (Pb__CutPhase phase = PHASE(SWITCH); phase <= PHASE(PUBLISH); phase++) {
			if (phase == when) {
				assert_int_equal(map_volume(&c, base, sdc, false), 0);
				assert_int_equal(unmap_volume(&c, base, sdc, true), 0);
			}
			assert_int_equal(step(cut, phase),
					 phase == PHASE(PUBLISH) ? ASH_E_IN_USE : 0);
		}
		assert_int_equal(step(cut, PHASE(ABANDON)), 0);
		/* The merge gives the volume the id of the held layer again. */
		assert_int_equal(delete_volume(held, PB__DELETE_MODE__DELETE_ONLY_ME, false), 0);
		assert_int_equal(retire(mdm_volume(c.st, base)->layer, c.st->version), 0);
		assert_int_equal(replace(base, target, held), ASH_E_IN_USE);
	}
	assert_int_equal(mdm_volume(c.st, base)->vtree, vtree);
}

static void a_replaced_volume_leaves_its_vtree(void **state)
{
	uint64_t target = add_temporary_volume(), held = snapshot(base);
	uint64_t vtree = mdm_volume(c.st, target)->vtree, root = mdm_volume(c.st, base)->node;
	uint64_t thick;

	assert_int_equal(add_volume(&c, "thick", c.pool, MIB, false), 0);
	thick = c.res.id;
	assert_int_equal(replace(thick, target, snapshot(thick)), ASH_E_IN_USE);
	assert_int_equal(replace(base, thick, held), ASH_E_INVALID);
	assert_int_equal(replace(base, target, 0), ASH_E_INVALID);
	c.st->system->level = ash_gate_level_of(ASH_GATE_IMPORTS) - 1;
	assert_int_equal(replace(base, target, held), ASH_E_UNSUPPORTED);
	c.st->system->level = ASH_GATE_SUPPORTED_LEVEL;
	assert_int_equal(replace(base, target, held), 0);
	for (const Pb__Cut *cut; (cut = mdm_cut_of(c.st, target));)
		assert_int_equal(step(cut->id, cut->phase + 1), 0);
	assert_int_equal(mdm_volume(c.st, base)->vtree, vtree);
	assert_int_equal(mdm_volume(c.st, base)->size, 8 * MIB);
	assert_false(mdm_volume(c.st, base)->never_mapped);
	assert_int_equal(mdm_volume(c.st, held)->parent, 0);
	assert_int_equal(delete_volume(held, PB__DELETE_MODE__DELETE_ONLY_ME, false), 0);
	assert_non_null(mdm_tombstone(c.st, root));
	assert_null(mdm_tombstone(c.st, mdm_volume(c.st, base)->node));
	assert_null(mdm_vtrees_verify(c.st));
}

/* ---------------------------------------------------------------- random commands */

#define BLOCKS 8
#define IDS 4000

struct blocks {
	uint32_t at[BLOCKS]; /* 0: not written */
};

/* By id: what layers store, what volumes must read, and what they read at their last cut. */
static struct blocks stored[IDS], expected[IDS], at_cut[IDS];
static uint32_t draws;

static uint32_t draw(size_t below)
{
	return (uint32_t)(ash_mix64(++draws) % below);
}

static void *pick(int kind)
{
	const struct mdm_table *t = &c.st->table[kind];

	return t->count ? t->obj[draw(t->count)] : NULL;
}

static uint32_t read_block(uint64_t id, unsigned block)
{
	for (;;) {
		const Pb__Layer *layer = mdm_layer(c.st, id);

		assert_null(mdm_tombstone(c.st, id));
		if (stored[id].at[block] || !layer || !layer->parent)
			return stored[id].at[block];
		id = layer->parent;
	}
}

static void merge(const Pb__Layer *newest)
{
	for (unsigned b = 0; b < BLOCKS; b++)
		stored[newest->merge_into].at[b] = read_block(newest->id, b);
	for (const Pb__Layer *l = newest; l->merge_into; l = mdm_layer(c.st, l->parent))
		stored[l->id] = (struct blocks){0};
	if (draw(2))
		retire(newest->id, c.st->version);
	else
		splice_layer(newest->parent, c.st->version);
}

static void note_new_volumes(uint64_t first_id, uint64_t reverted, uint64_t source)
{
	MDM_EACH(c.st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->id >= first_id)
			expected[vol->id] = at_cut[vol->parent];
	MDM_EACH(c.st, PB__KIND__KIND_DELETED_VOLUME, Pb__Volume, vol)
		if (vol->id >= first_id)
			expected[vol->id] = expected[reverted];
	if (reverted)
		expected[reverted] = at_cut[source];
}

static void random_step(const Pb__Cut *cut)
{
	uint64_t first_id = c.st->next_id, source = cut->members[0]->volume;
	uint64_t reverted = cut->revert ? cut->revert->volume : 0;
	Pb__CutPhase phase = draw(8) ? cut->phase + 1 : PHASE(ABANDON);

	if (!step(cut->id, phase) && phase == PHASE(PUBLISH))
		note_new_volumes(first_id, reverted, source);
}

static void random_command(void)
{
	const Pb__Volume *vol = pick(PB__KIND__KIND_VOLUME), *other = pick(PB__KIND__KIND_VOLUME);
	const Pb__Volume *deleted = pick(PB__KIND__KIND_DELETED_VOLUME);
	const Pb__Layer *layer = pick(PB__KIND__KIND_LAYER);
	uint64_t first_id = c.st->next_id;
	unsigned what = draw(20), block = draw(BLOCKS);

	if (what < 3 && COUNT(VOLUME) < 12 && !begin(vol->id, what ? 0 : other->id))
		note_new_volumes(first_id, 0, 0);
	else if (what == 3 && !revert(vol->id, other->id) && !mdm_cut(c.st, c.res.id))
		note_new_volumes(first_id, vol->id, other->id);
	else if (what == 4)
		map_volume(&c, vol->id, sdc, false);
	else if (what == 5)
		unmap_volume(&c, vol->id, sdc, false);
	else if (what > 5 && what < 9 && COUNT(VOLUME) > 8)
		delete_volume(vol->id, PB__DELETE_MODE__DELETE_ONLY_ME, true);
	else if (what < 11 && deleted)
		undelete(deleted->id, draw(4));
	else if (what < 14 && layer && layer->merge_since)
		merge(layer);
	else if (what < 16 && COUNT(CUT))
		random_step(pick(PB__KIND__KIND_CUT));
	else if (mdm_volume_mapping(c.st, vol->id, true))
		stored[mdm_volume_layer(vol)].at[block] = expected[vol->id].at[block] = draws;
}

static void check_contents(int kind)
{
	MDM_EACH(c.st, kind, Pb__Volume, vol) {
		const Pb__Cut *cut = mdm_cut_of(c.st, vol->id);

		for (unsigned b = 0; b < BLOCKS; b++)
			assert_int_equal(read_block(mdm_volume_layer(vol), b),
					 expected[vol->id].at[b]);
		if (!cut || cut->phase == PHASE(PREPARE))
			at_cut[vol->id] = expected[vol->id];
	}
}

static void reload(void)
{
	struct ash_error err;
	size_t bytes;
	uint8_t *data = mdm_snapshot(c.st, &bytes);

	mdm_state_free(c.st);
	c.st = mdm_restore(data, bytes, &err);
	assert_non_null(c.st);
	free(data);
}

static void random_commands_preserve_contents(void **state)
{
	for (unsigned i = 0; c.st->next_id < IDS - 10; i++) {
		mdm_pool(c.st, c.pool)->undelete_s = draw(2);
		random_command();
		assert_null(mdm_vtrees_verify(c.st));
		check_contents(PB__KIND__KIND_VOLUME);
		check_contents(PB__KIND__KIND_DELETED_VOLUME);
		if (i % 1000 == 0)
			reload();
	}
	assert_int_equal(delete_volume(mdm_obj_id(pick(PB__KIND__KIND_VOLUME)),
				       PB__DELETE_MODE__DELETE_WHOLE_VTREE, true),
			 0);
	expire(2);
	assert_int_equal(COUNT(LAYER) + COUNT(CUT), 0);
	for (uint64_t id = 1; id < IDS; id++)
		if (memcmp(&stored[id], &stored[0], sizeof(*stored)))
			assert_non_null(mdm_tombstone(c.st, id));
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, set_up, tear_down)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(removal_modes),
		TEST(limits),
		TEST(former_contents_change_places_with_the_present_ones),
		TEST(former_contents_wait_for_their_last_writer),
		TEST(purgeable_snapshots_give_way_at_the_depth_limit),
		TEST(an_early_purge_spares_what_was_promised),
		TEST(generations_of_clones_are_explained),
		TEST(only_writable_snapshots_are_provisioned),
		TEST(failover_abandons_the_cut_and_delays_retiring),
		TEST(stale_replica_pins_only_the_layers_that_it_has),
		TEST(unmerged_layers_have_a_limit_of_their_own),
		TEST(transfers_are_outside_the_limits),
		TEST(thick_volume_thaws_after_its_last_snapshot),
		TEST(mapping_a_frozen_member_abandons_its_group),
		TEST(cuts_reach_only_their_domains),
		TEST(largest_groups_are_created_and_deleted),
		TEST(recovery_switches_prepared_heads),
		TEST(revert_waits_for_unmap_and_fence),
		TEST(a_snapshot_remembers_the_first_parent_that_it_loses),
		TEST(secure_and_retained_volumes_last_their_time),
		TEST(a_writer_in_any_phase_prevents_a_replacement),
		TEST(a_replaced_volume_leaves_its_vtree),
		TEST(random_commands_preserve_contents),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
