// SPDX-License-Identifier: MIT
/* Replication groups across MDM restores, clock jumps, one-way links, renames and full pools. */
#include "mdm/core/apply/attachments.h"
#include "mdm/core/apply/replication/group_recovery.h"
#include "mdm/core/state/clock.h"
#include "tests/unit/sdr/pair.h"

#define DAY_MS 86400000LL

static size_t events(const struct site *s, const char *code)
{
	size_t count = 0;

	for (size_t i = 0; i < s->c.st->events_count; i++)
		count += !strcmp(s->c.st->events[i]->code, code);
	return count;
}

static bool exists(const struct site *s, const char *name)
{
	return mdm_find_name(s->c.st, PB__KIND__KIND_VOLUME, name, 0, NULL);
}

static void add(struct site *s, const char *name, uint64_t number)
{
	site_add_volume(s, name);
	put(s, name, number);
	assert_int_equal(change_member(s, OP(ADD_VOLUMES), named(s, name), 0), 0);
}

static void write_points(struct site *s, uint64_t from, uint64_t to)
{
	for (uint64_t n = from; n <= to; n++) {
		put(s, "v", n);
		sync_from(s);
	}
}

static void fail_over(struct site *s)
{
	assert_int_equal(site_order(s, OP(FAILOVER), NULL), 0);
	site_settle(s);
}

/* Makes @s a cluster that has not been upgraded. */
static void disable_feature(struct site *s)
{
	Pb__ReplicationGroup *g = site_group(s);

	s->c.st->system->features &= ~ASH_GATE_REPLICATION_RECOVERY;
	s->c.st->secrets->replication->recovery = false;
	while (g->n_announced)
		MDM_LIST_DROP(g, announced, g->announced[0]);
	mdm_set_string(&g->members[0]->name, "");
	MDM_EACH(s->c.st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		mdm_set_bytes(&vol->replication_record, NULL, 0);
}

static void upgrade(struct site *s)
{
	COMMAND(cmd, body, Upgrade, UPGRADE, CMD_UPGRADE, upgrade);

	body.features = ASH_GATE_SUPPORTED;
	body.level = ASH_GATE_SUPPORTED_LEVEL;
	assert_int_equal(site_run(s, &cmd), 0);
}

static Pb__Replication *back_up(const struct site *s)
{
	return ash_pb_clone(mdm_replication(s->c.st));
}

static void restore_and_free(struct site *s, Pb__Replication *backup)
{
	restore(s, backup);
	ash_pb_free(backup);
}

/* ---------------------------------------------------------------- restores */

static void a_restore_keeps_the_role_members_and_points_since_the_backup(void **state)
{
	Pb__Replication *backup = back_up(b);

	fail_over(a);
	add(b, "w", 9);
	write_points(b, 2, 5);
	restore_and_free(b, backup);
	assert_true(is_source(b));
	site_settle(a);
	assert_int_equal(site_group(a)->n_points, 3);
	assert_int_equal(site_group(a)->n_members, 2);
	write_points(b, 6, 6);
	assert_replicates(b);
	assert_int_equal(site_group(a)->last_number, site_group(b)->last_number);
	assert_int_equal(b->c.st->table[PB__KIND__KIND_VOLUME].count, 4);
}

static void a_restored_target_can_be_tested_and_promoted(void **state)
{
	for (int legacy = 0; legacy < 2; legacy++) {
		Pb__Replication *backup;

		tear_down(state);
		set_up(state);
		if (legacy)
			disable_feature(b);
		backup = back_up(b);
		write_points(a, 2, 5);
		restore_and_free(b, backup);
		assert_int_equal(site_group(b)->n_points, legacy ? 1 : 3);
		assert_int_equal(site_order(b, OP(TEST), NULL), 0);
		assert_int_equal(value(b, "v-test"), 5);
		assert_int_equal(forced(b, OP(PROMOTE), 0), 0);
		assert_int_equal(site_group(b)->n_members, 1);
		assert_true(value(b, "v") == 5 && value(b, "v-g-3") == 3);
	}
}

static void a_group_that_was_deleted_does_not_come_back(void **state)
{
	Pb__Replication *backup = back_up(a);

	assert_int_equal(site_order(a, OP(DELETE), NULL), 0);
	restore_and_free(a, backup);
	assert_null(site_group(a));
	site_settle(a);
	assert_int_equal(site_group(b)->n_points, 1);
}

static void a_backup_from_before_a_failover_keeps_the_members_without_records(void **state)
{
	for (int written = 0; written < 2; written++) {
		Pb__Replication *backup;

		tear_down(state);
		set_up(state);
		disable_feature(b);
		backup = back_up(b);
		fail_over(a);
		write_points(b, 2, 5);
		if (written)
			put(b, "v", 6);
		restore_and_free(b, backup);
		if (!is_source(b))
			assert_int_equal(forced(b, OP(PROMOTE), 0), 0);
		assert_replicates(b);
		assert_int_equal(value(a, "v"), 5 + written);
		assert_int_equal(site_group(a)->n_points, 3);
	}
}

static void a_target_keeps_the_points_of_what_a_restored_source_has_forgotten(void **state)
{
	Pb__Replication *backup;
	const Pb__ReplicationGroup *g = site_group(b);
	size_t volumes;

	disable_feature(a);
	backup = back_up(a);
	add(a, "w", 9);
	assert_int_equal(set(a, 10, PB__TOGGLE__TOGGLE_KEEP), 0);
	write_points(a, 2, 6);
	volumes = b->c.st->table[PB__KIND__KIND_VOLUME].count;
	restore_and_free(a, backup);
	assert_replicates(a);
	assert_true(b->c.st->table[PB__KIND__KIND_VOLUME].count > volumes);
	assert_int_equal(events(b, "REPLICATION_VOLUME_RELEASED"), 1);
	assert_true(mdm_group_lists_unprotected(g, named(b, "w")));
	for (size_t i = 1; i < g->n_points; i++)
		assert_true(g->points[i - 1]->number < g->points[i]->number);
	assert_int_equal(change_member(b, OP(REMOVE_VOLUMES), named(b, "v"), 0), ASH_E_STATE);
	assert_int_equal(change_member(b, OP(REMOVE_VOLUMES), named(b, "w"), 0), 0);
	assert_true(!g->n_unprotected && g->n_members == 1);
}

static void an_upgrade_repairs_what_an_earlier_release_has_restored(void **state)
{
	Pb__Replication *backup;

	disable_feature(b);
	backup = back_up(b);
	write_points(a, 2, 5);
	backup->active_sdc = mdm_replication(b->c.st)->active_sdc;
	ash_pb_free(b->c.st->secrets->replication);
	b->c.st->secrets->replication = backup;
	upgrade(b);
	assert_int_equal(forced(b, OP(PROMOTE), 0), 0);
	assert_int_equal(site_group(b)->n_members, 1);
}

static void a_promotion_lists_the_volumes_that_it_releases(void **state)
{
	assert_int_equal(set(a, 10, PB__TOGGLE__TOGGLE_KEEP), 0);
	add(a, "w", 9);
	sync_from(a);
	assert_int_equal(forced(b, OP(PROMOTE), 1), 0);
	assert_true(mdm_group_lists_unprotected(site_group(b), named(b, "w")));
	site_settle(a);
	assert_int_equal(forced(a, OP(FAILBACK), 0), 0);
	assert_replicates(b);
	assert_true(mdm_group_lists_unprotected(site_group(a), named(a, "w")));
	assert_int_equal(change_member(b, OP(ADD_VOLUMES), named(b, "w"), 0), 0);
	assert_int_equal(site_group(b)->n_unprotected, 0);
	assert_replicates(b);
}

/* ---------------------------------------------------------------- clocks */

static void jump(struct site *s, Pb__ClockOp op, int64_t offset_ms)
{
	COMMAND(cmd, body, Clock, CLOCK, CMD_CLOCK, clock);

	body.op = op;
	body.offset_ms = offset_ms;
	cmd.clock_shift_ms = body.shift_ms = mdm_clock(s->c.st)->shift_ms;
	assert_int_equal(site_run(s, &cmd), 0);
	s->unix_ms += (uint64_t)offset_ms;
}

static void points_age_during_an_outage_and_survive_a_mistaken_jump(void **state)
{
	const Pb__RecoveryPoint *point = site_group(b)->points[0];
	uint64_t taken_ms = point->unix_ms;

	jump(b, PB__CLOCK_OP__CLOCK_RESUME, 3 * DAY_MS);
	jump(b, PB__CLOCK_OP__CLOCK_ACCEPT, 40 * DAY_MS);
	assert_int_equal(point->unix_ms, taken_ms);
	jump(b, PB__CLOCK_OP__CLOCK_ACCEPT, -40 * DAY_MS);
	assert_int_equal(point->unix_ms, taken_ms);
	jump(b, PB__CLOCK_OP__CLOCK_ACCEPT, -DAY_MS);
	assert_int_equal(point->unix_ms, taken_ms - DAY_MS);
}

/* ---------------------------------------------------------------- one-way links */

static void a_source_keeps_its_role_while_the_peer_does_not_poll(void **state)
{
	Pb__GroupView handover;
	struct sdr_step step;

	assert_int_equal(site_order(a, OP(FAILOVER), NULL), 0);
	a->view->unheard_ms = ASH_PEER_UNHEARD_MS;
	while (site_step(a))
		continue;
	assert_int_equal(mdm_group_phase(site_group(a)), MDM_PHASE_FAILING_OVER);
	site_poll(a);
	assert_true(site_step(a));
	assert_int_equal(mdm_group_phase(site_group(a)), MDM_PHASE_HANDING_OVER);

	/* The peer's polls fail from here on. */
	handover = sdr_group_view(site_group(a), "");
	step = sdr_plan_handover(site_group(b), &handover);
	assert_int_equal(site_daemon_command(b, &step.command), 0);
	assert_true(is_source(b));
	assert_int_equal(sdr_plan_handover(site_group(b), &handover).action, SDR_IDLE);
	assert_replicates(b);
}

/* ---------------------------------------------------------------- space */

static void a_source_frees_its_points_and_stays_in_the_group(void **state)
{
	uint64_t taken_ms = site_group(a)->points[0]->unix_ms;

	assert_int_equal(site_write(a, first, 1, 7), 0);
	assert_int_equal(site_cut(a, SDR_OP(TAKE), site_group(a)->id, 0), 0);
	assert_int_equal(forced(a, OP(SET), 0), 0);
	assert_int_equal(a->c.st->table[PB__KIND__KIND_VOLUME].count, 1);
	assert_int_equal(mdm_group_recoverable(site_group(a))->unix_ms, taken_ms);
	put(a, "v", 0);
	assert_replicates(a);
	assert_int_equal(value(b, "v-g-1"), 1);
}

static void a_failback_without_points_can_be_undone(void **state)
{
	assert_int_equal(forced(a, OP(SET), 0), 0);
	assert_int_equal(forced(b, OP(PROMOTE), 0), 0);
	site_settle(a);
	assert_int_equal(forced(a, OP(FAILBACK), 0), 0);
	assert_int_equal(site_order(a, OP(TEST), NULL), ASH_E_STATE);
	assert_int_equal(forced(a, OP(PROMOTE), 1), ASH_E_STATE);
	assert_int_equal(forced(a, OP(PROMOTE), 0), 0);
	assert_int_equal(site_group(a)->n_members, 1);
	site_settle(a);
	assert_int_equal(forced(b, OP(FAILBACK), 0), 0);
	assert_replicates(a);
}

static void a_deleted_group_can_keep_its_points(void **state)
{
	Pb__CmdReplication c = empty();

	write_points(a, 2, 3);
	c.keep_points = true;
	disable_feature(a);
	assert_int_equal(site_order(a, OP(DELETE), &c), ASH_E_UNSUPPORTED);
	assert_int_equal(site_order(b, OP(DELETE), &c), 0);
	assert_true(value(b, "v-g-1") == 1 && value(b, "v-g-2") == 2 && value(b, "v-g-3") == 3);
	MDM_EACH(b->c.st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		assert_int_equal(vol->replication_record.len, 0);
}

/* ---------------------------------------------------------------- names and labels */

static void rename_volume(struct site *s, const char *from, const char *to)
{
	COMMAND(cmd, body, VolumeSet, VOLUME_SET, CMD_VOLUME_SET, volume_set);

	body.volume = named(s, from);
	body.name = (char *)to;
	assert_int_equal(site_run(s, &cmd), 0);
}

static void the_target_follows_renames_even_when_names_are_exchanged(void **state)
{
	add(a, "w", 9);
	assert_replicates(a);
	rename_volume(a, "v", "t");
	rename_volume(a, "w", "v");
	rename_volume(a, "t", "w");
	site_settle(a);
	assert_true(value(b, "v") == 9 && value(b, "w") == 1);
	fail_over(a);
	rename_volume(b, "v", "x");
	site_settle(a);
	assert_int_equal(value(a, "x"), 9);
}

static void a_name_chosen_at_the_target_stays_and_both_sides_know_the_pair(void **state)
{
	rename_volume(b, "v", "copy");
	rename_volume(a, "v", "new");
	assert_replicates(a);
	assert_string_equal(site_group(a)->members[0]->peer_name, "copy");
	assert_string_equal(site_group(b)->members[0]->peer_name, "new");
	assert_false(exists(b, "new") || site_group(b)->members[0]->displaced);
}

static void a_taken_name_delays_only_the_rename(void **state)
{
	const Pb__ReplicationGroup *g = site_group(b);

	site_add_volume(b, "w");
	site_add_volume(b, "x");
	put(b, "w", 4);
	add(a, "w", 9);
	rename_volume(a, "v", "x");
	put(a, "x", 2);
	assert_replicates(a);
	assert_true(g->members[0]->displaced && g->members[1]->displaced);
	assert_int_equal(events(b, "REPLICATION_NAME_TAKEN"), 2);
	assert_true(value(b, "w") == 4 && value(b, "v") == 2);
	rename_volume(b, "w", "mine");
	rename_volume(b, "x", "unused");
	assert_true(value(b, "w") == 9 && value(b, "x") == 2 && value(b, "mine") == 4);
	assert_null(ASH_PB_FIND(g, members, displaced, true));
}

/* A NULL @text removes the label. */
static void label(struct site *s, const char *name, const char *key, const char *text)
{
	COMMAND(cmd, body, VolumeLabel, VOLUME_LABEL, CMD_VOLUME_LABEL, volume_label);
	Pb__VolumeLabel pair = PB__VOLUME_LABEL__INIT, *list = &pair;

	pair.key = (char *)key;
	pair.value = (char *)text;
	body.volume = named(s, name);
	body.set = &list;
	body.remove = &pair.key;
	body.n_set = text != NULL;
	body.n_remove = !text;
	assert_int_equal(site_run(s, &cmd), 0);
}

static const char *labels(const struct site *s, const char *name)
{
	const Pb__Volume *vol = mdm_volume(s->c.st, named(s, name));
	static char text[256];
	size_t at = 0;

	text[0] = '\0';
	for (size_t i = 0; i < vol->n_labels; i++)
		at += (size_t)snprintf(text + at, sizeof(text) - at, "%s=%s ", vol->labels[i]->key,
				       vol->labels[i]->value);
	return text;
}

static void labels_follow_and_local_ones_stay(void **state)
{
	label(b, "v", "site", "b");
	label(a, "v", "old", "1");
	add(a, "w", 9);
	label(a, "w", "disk", "0");
	assert_replicates(a);
	assert_string_equal(labels(b, "v"), "old=1 site=b ");
	assert_string_equal(labels(b, "w"), "disk=0 ");
	label(a, "v", "old", NULL);
	label(a, "w", "disk", "1");
	site_settle(a);
	assert_string_equal(labels(b, "v"), "site=b ");
	assert_string_equal(labels(b, "w"), "disk=1 ");
}

static void attachment_labels_are_not_replicated(void **state)
{
	label(b, "v", "csi/cluster", "west");
	label(a, "v", "csi/cluster", "east");
	label(a, "v", "csi/attached-as", "x");
	label(a, "v", "csi/fresh", "true");
	label(a, "v", "csi/node.1", "n 15 exclusive");
	label(a, "v", "csi/origin", "o");
	assert_replicates(a);
	assert_string_equal(labels(b, "v"), "csi/cluster=west csi/origin=o ");
	label(b, "v", "csi/node.1", "m");
	label(a, "v", "csi/node.1", NULL);
	assert_replicates(a);
	assert_string_equal(labels(b, "v"), "csi/cluster=west csi/node.1=m csi/origin=o ");
}

static void attachment_labels_survive_a_role_change(void **state)
{
	label(a, "v", "csi/cluster", "east");
	label(a, "v", "csi/node.1", "reader");
	label(a, "v", "old", "1");
	assert_replicates(a);
	fail_over(a);
	label(b, "v", "csi/cluster", "west");
	label(b, "v", "old", NULL);
	assert_replicates(b);
	assert_string_equal(labels(a, "v"), "csi/cluster=east csi/node.1=reader ");
}

static void labels_arrive_once_the_target_is_upgraded_and_has_room(void **state)
{
	char key[8];

	disable_feature(b);
	label(a, "v", "disk", "0");
	assert_replicates(a);
	assert_string_equal(labels(b, "v"), "");
	for (int i = 0; i < MDM_LABELS_MAX; i++) {
		snprintf(key, sizeof(key), "k%x", i & 15);
		label(b, "v", key, "");
	}
	upgrade(b);
	assert_replicates(a);
	assert_false(site_group(b)->members[0]->has_labels);
	label(b, "v", "k0", NULL);
	assert_non_null(strstr(labels(b, "v"), "disk=0"));
}

static void labels_that_overflow_an_announcement_are_omitted(void **state)
{
	char name[ASH_NAME_MAX + 1], text[MDM_LABEL_VALUE_MAX + 1] = "";
	Pb__Announcement *announcement;

	memset(text, 'x', MDM_LABEL_VALUE_MAX);
	for (int i = 0; i < 64; i++) {
		snprintf(name, sizeof(name), "%063d", i);
		site_add_volume(a, name);
		for (char key[] = "a"; key[0] < 'a' + MDM_LABELS_MAX; key[0]++)
			label(a, name, key, text);
		assert_int_equal(change_member(a, OP(ADD_VOLUMES), named(a, name), 0), 0);
	}
	announcement = sdr_announcement_make(site_group(a));
	assert_in_range(pb__announcement__get_packed_size(announcement), 200U << 10, 255U << 10);
	assert_false(site_group(a)->members[64]->has_labels);
	ash_pb_free(announcement);
}

static void snapshot_names_keep_their_volume_and_number(void **state)
{
	static const char *const names[] = {
		"customer-erp-production-database-data",
		"customer-erp-production-database-log",
		"a-name-that-leaves-no-room-for-the-group-and-the-number-at-all1",
		"a-name-that-leaves-no-room-for-the-group-and-the-number-at-all2",
	};
	const Pb__RecoveryPoint *point;
	char suffix[32];

	for (size_t i = 0; i < 4; i++)
		add(a, names[i], i);
	sync_from(a);
	snprintf(suffix, sizeof(suffix), "v-g-%llu",
		 (unsigned long long)site_group(b)->last_number + 1);
	site_add_volume(b, suffix);
	sync_from(a);
	point = ash_group_newest(site_group(b));
	assert_int_equal(point->n_volumes, 5);
	for (size_t i = 0; i < point->n_volumes; i++) {
		const Pb__Volume *vol = mdm_volume(b->c.st, point->volumes[i]->snapshot);
		const char *parent = mdm_name(b->c.st, PB__KIND__KIND_VOLUME, vol->parent);

		assert_string_equal(vol->name + strlen(vol->name) - strlen(suffix + 1), suffix + 1);
		assert_int_equal(
			strncmp(vol->name, parent, strlen(parent) < 50 ? strlen(parent) : 50), 0);
		assert_int_equal(named(b, vol->name), vol->id);
	}
}

/* From the other site. It names the first member. */
static int order(struct site *s, Pb__ReplicationOp op, uint64_t peer)
{
	Pb__PeerOrder given = PB__PEER_ORDER__INIT;
	uint64_t key = site_group(s)->n_members ? site_group(s)->members[0]->key : 0;
	Pb__CmdSdr *c;
	int code;

	given.uid = site_group(s)->uid;
	given.op = op;
	given.keys = &key;
	given.n_keys = 1;
	c = sdr_order_accept(&given, peer);
	code = site_daemon_command(s, c);
	ash_pb_free(c);
	return code;
}

static void a_peer_needs_remote_control_and_has_few_orders(void **state)
{
	assert_int_equal(order(a, OP(SYNC), a->peer), ASH_E_DENIED);
	site_grant_control(a);
	site_grant_control(b);
	assert_int_equal(order(a, OP(SYNC), a->peer + 1), ASH_E_NOT_FOUND);
	assert_int_equal(order(a, OP(ADD_VOLUMES), a->peer), ASH_E_INVALID);
	assert_int_equal(order(a, OP(FAILOVER), a->peer), ASH_E_INVALID);
	assert_int_equal(order(b, OP(PROMOTE), b->peer), ASH_E_INVALID);
	assert_int_equal(order(b, OP(DELETE), b->peer), ASH_E_IN_USE);
	assert_int_equal(order(b, OP(REMOVE_VOLUMES), b->peer), ASH_E_STATE);

	assert_int_equal(order(b, OP(SNAPSHOT), b->peer), 0);
	put(a, "v", 2);
	assert_replicates(a);
	assert_int_equal(value(b, "v-kept-1"), 1);
	for (int repeat = 0; repeat < 2; repeat++)
		assert_int_equal(order(a, OP(REMOVE_VOLUMES), a->peer), 0);
	assert_int_equal(order(a, OP(DELETE), a->peer), 0);
	assert_null(site_group(a));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_restore_keeps_the_role_members_and_points_since_the_backup),
		TEST(a_restored_target_can_be_tested_and_promoted),
		TEST(a_group_that_was_deleted_does_not_come_back),
		TEST(a_backup_from_before_a_failover_keeps_the_members_without_records),
		TEST(a_target_keeps_the_points_of_what_a_restored_source_has_forgotten),
		TEST(an_upgrade_repairs_what_an_earlier_release_has_restored),
		TEST(a_promotion_lists_the_volumes_that_it_releases),
		TEST(points_age_during_an_outage_and_survive_a_mistaken_jump),
		TEST(a_source_keeps_its_role_while_the_peer_does_not_poll),
		TEST(a_source_frees_its_points_and_stays_in_the_group),
		TEST(a_failback_without_points_can_be_undone),
		TEST(a_deleted_group_can_keep_its_points),
		TEST(the_target_follows_renames_even_when_names_are_exchanged),
		TEST(a_name_chosen_at_the_target_stays_and_both_sides_know_the_pair),
		TEST(a_taken_name_delays_only_the_rename),
		TEST(labels_follow_and_local_ones_stay),
		TEST(attachment_labels_are_not_replicated),
		TEST(attachment_labels_survive_a_role_change),
		TEST(labels_arrive_once_the_target_is_upgraded_and_has_room),
		TEST(labels_that_overflow_an_announcement_are_omitted),
		TEST(a_peer_needs_remote_control_and_has_few_orders),
		TEST(snapshot_names_keep_their_volume_and_number),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
