// SPDX-License-Identifier: MIT
/* The feature gate: what blocks `system upgrade`, and who is refused after it. */
#include "common/map/upgrade.h"
#include "desk.h"
#include "mdm/core/state/snapshots/vtree.h"

static struct ash_gate_set peer_features;
static bool peer_reachable;

static int hello(struct desk_client *c, const char *role, uint64_t features)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Hello body = PB__HELLO__INIT;

	body.version_min = body.version_max = 1;
	body.role = (char *)role;
	body.features = features;
	body.level = features & ASH_GATE_CLUSTER_LEVEL ? ASH_GATE_SUPPORTED_LEVEL : 0;
	req.r_case = PB__REQUEST__R_HELLO;
	req.hello = &body;
	return desk_ask(c, &req);
}

/* A cluster of three SDSs as the previous release created it. Returns an operator's session. */
static struct desk_client *open_legacy(struct desk *d)
{
	desk_cluster(d, 3);
	d->c.st->system->features = d->c.st->system->created_features = 0;
	d->c.st->system->level = d->c.st->system->created_level = 0;
	return desk_client(d, "cli", 0, 0);
}

static const Pb__UpgradeReply *upgrade(struct desk_client *c, bool dry_run, bool force)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Upgrade body = PB__UPGRADE__INIT;

	body.dry_run = dry_run;
	body.force = force;
	req.r_case = PB__REQUEST__R_UPGRADE;
	req.upgrade = &body;
	assert_int_equal(desk_ask(c, &req), 0);
	return c->reply->upgrade;
}

static void assert_blocked_by(struct desk_client *c, bool force, uint64_t id)
{
	const Pb__UpgradeReply *r = upgrade(c, false, force);

	for (size_t i = 0; i < r->n_components; i++)
		assert_int_equal(r->components[i]->blocks, r->components[i]->id == id);
	assert_int_equal(r->enabled, 0);
	assert_int_equal(c->desk->of_case[PB__COMMAND__C_UPGRADE], 0);
}

static void new_cluster_has_every_feature(void **state)
{
	struct desk d;

	desk_open(&d);
	assert_true(mdm_gate_since_creation(d.c.st, ASH_GATE_SUPPORTED));
	assert_int_equal(d.c.st->system->created_level, ASH_GATE_SUPPORTED_LEVEL);
	assert_int_equal(upgrade(desk_client(&d, "cli", 0, 0), false, false)->added, 0);
	assert_int_equal(d.of_case[PB__COMMAND__C_UPGRADE], 0);
	desk_close(&d);
}

static void old_sds_blocks_and_old_client_does_not(void **state)
{
	struct desk d;
	struct desk_client *cli = open_legacy(&d), *sdc;

	desk_volume(&d, &sdc);
	assert_int_equal(hello(sdc, "sdc", 0), 0);
	assert_int_equal(hello(desk_servers[1].c, "sds", 0), 0);
	assert_blocked_by(cli, true, desk_servers[1].id);
	assert_int_equal(hello(desk_servers[1].c, "sds", ASH_GATE_SUPPORTED), 0);
	assert_int_equal(upgrade(cli, true, false)->enabled, 0);
	assert_int_equal(mdm_gate_require(d.c.st, ASH_GATE_MULTIPATH, "x").code, ASH_E_UNSUPPORTED);

	assert_int_equal(upgrade(cli, false, false)->added, ASH_GATE_SUPPORTED);
	assert_int_equal(mdm_gate_require(d.c.st, ASH_GATE_MULTIPATH, "x").code, 0);
	assert_false(mdm_gate_since_creation(d.c.st, ASH_GATE_MAPPING_PROBE));
	assert_int_equal(sdc->map->system->features, ASH_GATE_SUPPORTED);
	assert_int_equal(sdc->map->system->level, ASH_GATE_SUPPORTED_LEVEL);
	assert_int_equal(hello(sdc, "sdc", 0), 0);
	assert_int_equal(hello(desk_servers[1].c, "sds", 0), ASH_E_UNSUPPORTED);
	SAYS(desk_servers[1].c, "lacks multipath, rollback-detection");
	desk_close(&d);
}

static void offline_sds_blocks_unless_forced(void **state)
{
	struct desk d;
	struct desk_client *cli = open_legacy(&d);
	struct desk_server *sds = &desk_servers[2];

	assert_int_equal(hello(sds->c, "sds", 0), 0);
	sds->alive = false;
	desk_pass(&d, 3000);
	assert_blocked_by(cli, false, sds->id);
	assert_int_equal(upgrade(cli, false, true)->added, ASH_GATE_SUPPORTED);
	/* Its session predates the upgrade. */
	assert_int_equal(desk_register(&d, sds), ASH_E_UNSUPPORTED);
	desk_close(&d);
}

static uint64_t add_snapshot(struct cluster *c)
{
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;
	const struct mdm_table *volumes = &c->st->table[PB__KIND__KIND_VOLUME];
	COMMAND(cmd, body, Snapshot, SNAPSHOT, CMD_SNAPSHOT, snapshot);
	COMMAND(step_cmd, step, CutStep, CUT_STEP, CMD_CUT_STEP, cut_step);

	assert_int_equal(add_volume(c, "v", c->pool, 8 << 20, true), 0);
	def.volume = c->res.id;
	body.defs = &defs;
	body.n_defs = 1;
	must(c, &cmd);
	for (const Pb__Cut *cut; (cut = mdm_cut_of(c->st, def.volume));) {
		step.cut = cut->id;
		step.phase = cut->phase + 1;
		must(c, &step_cmd);
	}
	return mdm_obj_id(volumes->obj[volumes->count - 1]);
}

static void upgrade_flags_the_snapshots_of_an_earlier_loss(void **state)
{
	for (int lost = 0; lost < 2; lost++) {
		struct desk d;
		uint64_t snapshot;

		desk_cluster(&d, 3);
		snapshot = add_snapshot(&d.c);
		d.c.st->system->features &= ~ASH_GATE_VERIFICATION;
		assert_int_equal(fail_device(&d.c, d.c.dev[1], 1), 0);
		assert_int_equal(fail_device(&d.c, d.c.dev[0], 1), 0);
		assert_int_equal(open_device(&d.c, d.c.dev[1], 2, 2, 1ull << 30), 0);
		if (lost)
			assert_int_equal(give_up(&d.c, PB__KIND__KIND_DEVICE, d.c.dev[0]), 0);
		assert_int_equal(mdm_volume(d.c.st, snapshot)->damaged_version, 0);
		assert_int_equal(upgrade(desk_client(&d, "cli", 0, 0), false, false)->added,
				 ASH_GATE_VERIFICATION);
		assert_int_equal(mdm_volume(d.c.st, snapshot)->damaged_version != 0, lost);
		desk_close(&d);
	}
}

static void member_features(struct mdm_port *port, const Pb__MdmMember *m,
			    Pb__Component *ret_member, mdm_port_done done, void *arg)
{
	struct ash_error err = {.code = peer_reachable ? 0 : ASH_E_UNREACHABLE};

	ret_member->features = peer_features.bits;
	ret_member->level = peer_features.level;
	done(arg, &err);
}

static void old_or_offline_mdm_blocks(void **state)
{
	struct desk d;
	struct desk_client *cli = open_legacy(&d);
	Pb__MdmMember *peer = ash_pb_clone(mdm_find(d.c.st, PB__KIND__KIND_MDM, 1));

	peer->id = d.c.st->next_id++;
	mdm_set_string(&peer->name, "mdm2");
	mdm_table_put(&d.c.st->table[PB__KIND__KIND_MDM], peer);
	d.port.member_features = member_features;
	assert_blocked_by(cli, true, peer->id);
	peer_reachable = true;
	assert_blocked_by(cli, true, peer->id);
	peer_features = ASH_GATE_BUILD;
	for (peer_features.level = 1; peer_features.level < ASH_GATE_SUPPORTED_LEVEL;
	     peer_features.level++)
		assert_blocked_by(cli, true, peer->id);
	assert_int_equal(upgrade(cli, false, false)->added, ASH_GATE_SUPPORTED);
	desk_close(&d);
}

static void the_upgrade_event_is_never_cut(void **state)
{
	for (unsigned all = 0; all < 2; all++) {
		struct desk d;
		struct desk_client *cli = open_legacy(&d);
		char text[80] = "features enabled: label-witnesses";

		if (all)
			snprintf(text, sizeof(text),
				 "%d features enabled; `ashlar system show` lists them",
				 __builtin_popcountll(ASH_GATE_SUPPORTED) +
					 ASH_GATE_SUPPORTED_LEVEL - 1);
		else
			d.c.st->system->features = ASH_GATE_SUPPORTED & ~ASH_GATE_LABEL_WITNESSES;
		d.c.st->system->level = all ? 0 : ASH_GATE_SUPPORTED_LEVEL;
		upgrade(cli, false, false);
		assert_string_equal(d.c.st->events[d.c.st->events_count - 1]->message, text);
		desk_close(&d);
	}
}

static void future_features_stop_this_mdm(void **state)
{
	struct desk d;
	struct ash_error err;
	uint8_t *snapshot;
	size_t bytes;
	COMMAND(cmd, body, Upgrade, UPGRADE, CMD_UPGRADE, upgrade);

	body.features = 1ull << 63;
	assert_false(mdm_gate_can_apply(&cmd));
	desk_open(&d);
	d.c.st->system->features |= body.features;
	snapshot = mdm_snapshot(d.c.st, &bytes);
	assert_null(mdm_restore(snapshot, bytes, &err));
	assert_int_equal(err.code, ASH_E_UNSUPPORTED);
	free(snapshot);
	desk_close(&d);
}

static void a_future_level_stops_this_mdm(void **state)
{
	struct desk d;
	struct ash_error err;
	uint8_t *snapshot;
	size_t bytes;
	COMMAND(cmd, body, Upgrade, UPGRADE, CMD_UPGRADE, upgrade);

	body.level = ASH_GATE_SUPPORTED_LEVEL;
	assert_true(mdm_gate_can_apply(&cmd));
	body.level++;
	assert_false(mdm_gate_can_apply(&cmd));
	desk_open(&d);
	d.c.st->system->level = body.level;
	snapshot = mdm_snapshot(d.c.st, &bytes);
	assert_null(mdm_restore(snapshot, bytes, &err));
	assert_int_equal(err.code, ASH_E_UNSUPPORTED);
	free(snapshot);
	desk_close(&d);
}

static void the_level_rises_without_a_new_bit_and_never_falls(void **state)
{
	const uint64_t newest = ASH_GATE_AT_LEVEL(ASH_GATE_SUPPORTED_LEVEL);
	struct desk d;
	const Pb__UpgradeReply *r;
	COMMAND(cmd, body, Upgrade, UPGRADE, CMD_UPGRADE, upgrade);

	desk_cluster(&d, 3);
	d.c.st->system->level = d.c.st->system->created_level = ASH_GATE_SUPPORTED_LEVEL - 1;
	assert_int_equal(mdm_gate_require(d.c.st, newest, "x").code, ASH_E_UNSUPPORTED);
	r = upgrade(desk_client(&d, "cli", 0, 0), false, false);
	assert_int_equal(r->added, 0);
	assert_int_equal(r->level, r->previous_level + 1);
	assert_int_equal(ash_gate_count(ash_upgrade_pending(r)), 0);
	assert_false(mdm_gate_since_creation(d.c.st, newest));

	d.c.st->system->features &= ~ASH_GATE_NAMES;
	body.features = ASH_GATE_NAMES;
	must(&d.c, &cmd);
	assert_true(mdm_gate_enabled(d.c.st, newest));
	desk_close(&d);
}

static void each_feature_has_a_row_and_refuses_the_roles_that_need_it(void **state)
{
	unsigned rows = 0;
	uint32_t level = 1;
	struct desk d;

	desk_open(&d);
	for (const struct ash_gate_feature *f = ash_gate_features; f->id; f++, rows++) {
		struct ash_gate_set older = {ASH_GATE_SUPPORTED, level};

		if (ash_gate_level_of(f->id))
			assert_int_equal(ash_gate_level_of(f->id), ++level);
		else
			older.bits &= ~f->id;
		d.c.st->system->level = level;
		assert_true(f->required_by & ASH_GATE_MDM);
		for (unsigned role = ASH_GATE_MDM; role <= ASH_GATE_SDC; role *= 2) {
			struct ash_error err = mdm_gate_admit(d.c.st, role, "x", older);

			assert_int_equal(err.code, f->required_by & role ? ASH_E_UNSUPPORTED : 0);
			assert_true(!err.code || strstr(err.message, f->name));
		}
	}
	assert_int_equal(level, ASH_GATE_SUPPORTED_LEVEL);
	assert_int_equal(rows, ash_gate_count(ash_gate_all(ASH_GATE_BUILD)));
	desk_close(&d);
}

static void names_fit_and_cover_later_releases(void **state)
{
	struct ash_gate_set later = {ASH_GATE_SUPPORTED | 1ull << 56, UINT32_MAX};
	char names[ASH_GATE_NAMES_BYTES];

	assert_string_equal(ash_gate_list_names(ash_gate_minus(later, ASH_GATE_BUILD), names),
			    "feature-56, level-4294967295");
	assert_non_null(strstr(ash_gate_list_names(ash_gate_all(later), names), "4294967295"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(new_cluster_has_every_feature),
		cmocka_unit_test(old_sds_blocks_and_old_client_does_not),
		cmocka_unit_test(offline_sds_blocks_unless_forced),
		cmocka_unit_test(upgrade_flags_the_snapshots_of_an_earlier_loss),
		cmocka_unit_test(old_or_offline_mdm_blocks),
		cmocka_unit_test(the_upgrade_event_is_never_cut),
		cmocka_unit_test(future_features_stop_this_mdm),
		cmocka_unit_test(a_future_level_stops_this_mdm),
		cmocka_unit_test(the_level_rises_without_a_new_bit_and_never_falls),
		cmocka_unit_test(each_feature_has_a_row_and_refuses_the_roles_that_need_it),
		cmocka_unit_test(names_fit_and_cover_later_releases),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
