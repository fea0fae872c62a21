// SPDX-License-Identifier: MIT
/* Volume labels, and changes of a mapping's holder, access mode and sharing. */
#include "desk.h"
#include "mdm/core/apply/attachments.h"

static struct desk d;
static struct desk_client *cli, *holder;
static Pb__Volume *vol;
static uint64_t sdc[3];

/* v1 is mapped to sdc1, which has it open. */
static int set_up(void **state)
{
	desk_cluster(&d, 3);
	desk_volume(&d, &holder);
	vol = mdm_find_name(d.c.st, PB__KIND__KIND_VOLUME, "v1", 0, NULL);
	sdc[0] = mdm_obj_id(mdm_find_name(d.c.st, PB__KIND__KIND_SDC, "sdc1", 0, NULL));
	for (unsigned i = 1; i < 3; i++) {
		assert_int_equal(add_sdc(&d.c, i == 1 ? "sdc2" : "sdc3", 80 + i), 0);
		sdc[i] = d.c.res.id;
	}
	assert_int_equal(open_volume(&d.c, vol->id, sdc[0]), 0);
	cli = desk_client(&d, "cli", 0, 0);
	return 0;
}

static int tear_down(void **state)
{
	check_state(d.c.st);
	desk_close(&d);
	return 0;
}

static Pb__Mapping *mapping(unsigned i)
{
	return mdm_find_mapping(d.c.st, vol->id, sdc[i]);
}

static void confirm_fence(unsigned server)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Confirm confirm = PB__CONFIRM__INIT;

	confirm.fence = mdm_obj_id(d.c.st->table[PB__KIND__KIND_FENCE].obj[0]);
	req.r_case = PB__REQUEST__R_CONFIRM;
	req.confirm = &confirm;
	assert_int_equal(desk_ask(desk_servers[server].c, &req), 0);
}

static int move(const char *from, const char *to)
{
	COMMAND(cmd, c, MapMove, MAP_MOVE, CMD_MAP_MOVE, map_move);
	ADMIN(admin, cmd);

	admin.volume = (char *)"v1";
	admin.name = (char *)from;
	admin.sdc = (char *)to;
	return desk_admin(cli, &admin);
}

static int set_mode(Pb__Toggle read_only, bool exclusive)
{
	COMMAND(cmd, c, MapSet, MAP_SET, CMD_MAP_SET, map_set);
	ADMIN(admin, cmd);

	c.mapping = mapping(0)->id;
	c.read_only = read_only;
	c.exclusive = exclusive;
	return desk_admin(cli, &admin);
}

static void set_limit(void)
{
	Pb__Limits limits = PB__LIMITS__INIT;

	COMMAND(cmd, c, MapSet, MAP_SET, CMD_MAP_SET, map_set);
	c.mapping = mapping(0)->id;
	c.has_iops = true;
	c.limits = &limits;
	limits.iops = 500;
	must(&d.c, &cmd);
}

/* Each of @key and @remove may be NULL. */
static int label(const char *key, const char *value, const char *remove)
{
	Pb__VolumeLabel one = PB__VOLUME_LABEL__INIT, *list = &one;

	COMMAND(cmd, c, VolumeLabel, VOLUME_LABEL, CMD_VOLUME_LABEL, volume_label);
	ADMIN(admin, cmd);
	admin.volume = (char *)"v1";
	one.key = (char *)key;
	one.value = (char *)value;
	c.set = &list;
	c.n_set = key != NULL;
	c.remove = (char **)&remove;
	c.n_remove = remove != NULL;
	return desk_admin(cli, &admin);
}

static void only_the_first_of_two_takeovers_wins(void **state)
{
	uint64_t epoch = mapping(0)->epoch, version;

	set_limit();
	assert_int_equal(move("sdc1", "sdc2"), -1); /* waits for the fence */
	assert_null(mapping(0));
	assert_true(mapping(1)->epoch > epoch && !mapping(1)->shared);
	assert_int_equal(mapping(1)->limits->iops, 500);
	confirm_fence(0);
	confirm_fence(1);
	desk_pass(&d, 1200);
	assert_string_equal(cli->reply->admin->note, "pending: sds3");
	confirm_fence(2);

	version = d.c.st->version;
	assert_int_equal(move("sdc1", "sdc3"), ASH_E_IN_USE);
	SAYS(cli, "is mapped to SDC \"sdc2\", not to SDC \"sdc1\"");
	assert_int_equal(move("sdc1", "sdc2"), 0); /* a retry */
	assert_int_equal(d.c.st->version, version);
	assert_int_equal(open_volume(&d.c, vol->id, sdc[0]), ASH_E_DENIED);
}

static void a_move_needs_exactly_one_mapping(void **state)
{
	assert_int_equal(move("sdc1", "sdc1"), ASH_E_INVALID);
	assert_int_equal(move("", "sdc2"), ASH_E_INVALID);
	assert_int_equal(move("nobody", "sdc2"), ASH_E_NOT_FOUND);
	assert_int_equal(map_volume(&d.c, vol->id, sdc[1], true), 0);
	assert_int_equal(move("sdc1", "sdc2"), ASH_E_IN_USE);
	assert_int_equal(move("sdc1", "sdc3"), ASH_E_IN_USE);
	assert_int_equal(unmap_volume(&d.c, vol->id, sdc[0], true), 0);
	assert_int_equal(unmap_volume(&d.c, vol->id, sdc[1], true), 0);
	assert_int_equal(move("sdc1", "sdc2"), ASH_E_NOT_FOUND);
}

static void sharing_ends_once_running_servers_have_fenced(void **state)
{
	assert_int_equal(map_volume(&d.c, vol->id, sdc[1], true), 0);
	assert_int_equal(open_volume(&d.c, vol->id, sdc[1]), 0);
	assert_int_equal(set_mode(PB__TOGGLE__TOGGLE_KEEP, true), ASH_E_IN_USE);
	assert_int_equal(unmap_volume(&d.c, vol->id, sdc[1], false), 0);
	confirm_fence(0);
	confirm_fence(1);
	assert_int_equal(set_mode(PB__TOGGLE__TOGGLE_KEEP, true), -1);
	desk_pass(&d, 300);
	assert_true(mapping(0)->shared);
	desk_servers[2].alive = false;
	desk_pass(&d, 4000);
	assert_null(cli->reply->error);
	assert_false(mapping(0)->shared);
}

static int confirm_sharing(uint64_t epoch, uint64_t version)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__OpenVolume open = PB__OPEN_VOLUME__INIT;

	open.volume_id = vol->id;
	open.renews = epoch;
	open.confirms_version = version;
	req.r_case = PB__REQUEST__R_OPEN_VOLUME;
	req.open_volume = &open;
	return desk_ask(holder, &req);
}

static void only_the_current_open_with_a_new_map_confirms_sharing(void **state)
{
	uint64_t before = d.c.st->version, epoch = mapping(0)->epoch;

	assert_int_equal(map_volume(&d.c, vol->id, sdc[1], true), 0);
	assert_int_equal(vol->unaware_sdc, sdc[0]);
	assert_int_equal(confirm_sharing(epoch, before), ASH_E_STALE);
	assert_int_equal(confirm_sharing(0, d.c.st->version), ASH_E_STALE);
	assert_int_equal(confirm_sharing(epoch - 1, d.c.st->version), ASH_E_DENIED);
	assert_int_equal(vol->unaware_sdc, sdc[0]);
	assert_int_equal(confirm_sharing(epoch, d.c.st->version), 0);
	assert_int_equal(vol->unaware_sdc, 0);
	assert_int_equal(mapping(0)->epoch, epoch);
}

static void an_unmapped_client_need_not_confirm_sharing(void **state)
{
	assert_int_equal(map_volume(&d.c, vol->id, sdc[1], true), 0);
	assert_int_equal(map_volume(&d.c, vol->id, sdc[2], true), 0);
	assert_int_equal(unmap_volume(&d.c, vol->id, sdc[1], false), 0);
	assert_int_equal(vol->unaware_sdc, sdc[0]);
	assert_int_equal(unmap_volume(&d.c, vol->id, sdc[0], false), 0);
	assert_int_equal(vol->unaware_sdc, 0);
}

static void sharing_is_not_confirmed_before_its_feature(void **state)
{
	unsigned proposed = d.proposed;

	d.c.st->system->features &= ~ASH_GATE_CONFIRMED_SHARING;
	assert_int_equal(map_volume(&d.c, vol->id, sdc[1], true), 0);
	assert_int_equal(vol->unaware_sdc, 0);
	assert_int_equal(confirm_sharing(mapping(0)->epoch, d.c.st->version), ASH_E_STALE);
	assert_int_equal(d.proposed, proposed);
}

static void an_old_client_stays_shared(void **state)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Hello hello = PB__HELLO__INIT;

	hello.version_min = hello.version_max = 1;
	hello.role = (char *)"sdc";
	hello.features = ASH_GATE_SUPPORTED & ~ASH_GATE_ATTACHMENTS;
	hello.level = ASH_GATE_SUPPORTED_LEVEL;
	req.r_case = PB__REQUEST__R_HELLO;
	req.hello = &hello;
	assert_int_equal(desk_ask(holder, &req), 0);
	mapping(0)->shared = true;
	assert_int_equal(set_mode(PB__TOGGLE__TOGGLE_KEEP, true), ASH_E_UNSUPPORTED);
}

static void the_access_mode_changes_under_an_open(void **state)
{
	uint64_t epoch = mapping(0)->epoch;

	set_limit();
	assert_int_equal(set_mode(PB__TOGGLE__TOGGLE_ON, false), -1);
	mdm_service_role(d.svc, false, "127.0.0.1:7010");
	assert_string_equal(cli->reply->admin->note, "pending: sds1 sds2 sds3");
	mdm_service_role(d.svc, true, NULL);
	assert_true(mapping(0)->read_only);
	vol->read_only = true;
	assert_int_equal(set_mode(PB__TOGGLE__TOGGLE_OFF, false), ASH_E_DENIED);
	vol->read_only = false;
	assert_int_equal(set_mode((Pb__Toggle)7, false), ASH_E_UNSUPPORTED);
	assert_int_equal(set_mode(PB__TOGGLE__TOGGLE_OFF, false), 0);
	assert_false(mapping(0)->read_only);
	assert_int_equal(mapping(0)->epoch, epoch);
	assert_int_equal(mapping(0)->limits->iops, 500);
}

static void labels_are_sorted_replaced_and_removed(void **state)
{
	uint64_t version;

	assert_int_equal(label("b", "1", NULL), 0);
	assert_int_equal(label("c", "", NULL), 0);
	assert_int_equal(label("a/x.y", "z=1, 2", NULL), 0);
	assert_int_equal(label("b", "2", "c"), 0);
	assert_int_equal(vol->n_labels, 2);
	assert_string_equal(vol->labels[0]->key, "a/x.y");
	assert_string_equal(vol->labels[1]->value, "2");
	version = d.c.st->version;
	assert_int_equal(label("b", "2", "c"), 0);
	assert_int_equal(d.c.st->version, version);
}

static void labels_have_limits(void **state)
{
	char text[MDM_LABEL_VALUE_MAX + 2] = "";

	assert_int_equal(label("", "1", NULL), ASH_E_INVALID);
	assert_int_equal(label("a b", "1", NULL), ASH_E_INVALID);
	assert_int_equal(label("a", "1\n", NULL), ASH_E_INVALID);
	assert_int_equal(label("a", "1", "a"), ASH_E_INVALID);
	memset(text, 'x', MDM_LABEL_VALUE_MAX + 1);
	assert_int_equal(label("a", text, NULL), ASH_E_INVALID);
	assert_int_equal(label(text, "1", NULL), ASH_E_INVALID);
	for (unsigned i = 0; i < MDM_LABELS_MAX; i++)
		assert_int_equal(label((char[]){(char)('a' + i), 0}, text + 1, NULL), 0);
	assert_int_equal(label("z", "1", NULL), ASH_E_INVALID);
	assert_int_equal(label("z", "1", "a"), 0);
}

/* An older MDM exits on a log entry with a field that it does not know. */
static void new_fields_of_old_commands_are_gated(void **state)
{
	Pb__VolumeLabel one = PB__VOLUME_LABEL__INIT, *list = &one;
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;
	unsigned proposed = d.proposed;

	COMMAND(add_cmd, add, VolumeAdd, VOLUME_ADD, CMD_VOLUME_ADD, volume_add);
	COMMAND(snap_cmd, snap, Snapshot, SNAPSHOT, CMD_SNAPSHOT, snapshot);
	ADMIN(admin, add_cmd);
	d.c.st->system->features &= ~ASH_GATE_ATTACHMENTS;
	one.key = (char *)"a";
	add.labels = def.labels = &list;
	add.n_labels = def.n_labels = 1;
	def.volume = vol->id;
	snap.defs = &defs;
	snap.n_defs = 1;
	assert_int_equal(desk_admin(cli, &admin), ASH_E_UNSUPPORTED);
	admin.command = &snap_cmd;
	assert_int_equal(desk_admin(cli, &admin), ASH_E_UNSUPPORTED);
	assert_int_equal(set_mode(PB__TOGGLE__TOGGLE_ON, false), ASH_E_UNSUPPORTED);
	assert_int_equal(set_mode(PB__TOGGLE__TOGGLE_KEEP, true), ASH_E_UNSUPPORTED);
	SAYS(cli, "\"attachments\"");
	assert_int_equal(d.proposed, proposed);
}

static void a_change_is_refused_if_the_name_has_passed_to_another_volume(void **state)
{
	COMMAND(cmd, c, VolumeSet, VOLUME_SET, CMD_VOLUME_SET, volume_set);
	ADMIN(admin, cmd);
	Pb__NamedVolume meant = PB__NAMED_VOLUME__INIT, *list = &meant;

	admin.volume = meant.name = (char *)"v1";
	meant.id = vol->id;
	admin.expected = &list;
	admin.n_expected = 1;
	c.name = (char *)"old";
	assert_int_equal(desk_admin(cli, &admin), 0);
	assert_int_equal(add_volume(&d.c, "v1", vol->pool, vol->size, true), 0);
	c.name = (char *)"older";
	assert_int_equal(desk_admin(cli, &admin), ASH_E_NOT_FOUND);
	SAYS(cli, "is named \"old\", not \"v1\"");
}

static void a_serial_number_is_not_proposed_before_its_feature(void **state)
{
	COMMAND(cmd, c, VolumeSet, VOLUME_SET, CMD_VOLUME_SET, volume_set);
	ADMIN(admin, cmd);
	uint64_t proposed = d.proposed;

	d.c.st->system->features &= ~ASH_GATE_SERIALS;
	c.volume = vol->id;
	c.serial = (char *)"s";
	assert_int_equal(desk_admin(cli, &admin), ASH_E_UNSUPPORTED);
	assert_int_equal(d.proposed, proposed);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(only_the_first_of_two_takeovers_wins),
		TEST(a_move_needs_exactly_one_mapping),
		TEST(sharing_ends_once_running_servers_have_fenced),
		TEST(only_the_current_open_with_a_new_map_confirms_sharing),
		TEST(an_unmapped_client_need_not_confirm_sharing),
		TEST(sharing_is_not_confirmed_before_its_feature),
		TEST(an_old_client_stays_shared),
		TEST(the_access_mode_changes_under_an_open),
		TEST(labels_are_sorted_replaced_and_removed),
		TEST(labels_have_limits),
		TEST(new_fields_of_old_commands_are_gated),
		TEST(a_change_is_refused_if_the_name_has_passed_to_another_volume),
		TEST(a_serial_number_is_not_proposed_before_its_feature),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
