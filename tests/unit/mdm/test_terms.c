// SPDX-License-Identifier: MIT
/* Preconditions, changes of several parts, and provisional devices. */
#include "common/attr/tag.h"
#include "desk.h"
#include "mdm/core/apply/terms.h"
#include "mdm/core/command.h"
#include "mdm/core/state/gate.h"

static struct desk d;
static struct desk_client *cli, *other;
static char *fields[] = {"name", "spare_pct", "scrub.period_s"};

static int set_up(void **state)
{
	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	desk_pass(&d, 500);
	cli = desk_client(&d, "cli", 0, 0);
	other = desk_client(&d, "cli", 0, 0);
	return 0;
}

static int tear_down(void **state)
{
	desk_close(&d);
	return 0;
}

static Pb__Pool *pool(void)
{
	return mdm_pool(d.c.st, d.c.pool);
}

static Pb__Precondition as_it_is(void)
{
	Pb__Precondition p = PB__PRECONDITION__INIT;

	p.kind = PB__KIND__KIND_POOL;
	p.id = d.c.pool;
	p.fields = fields;
	p.n_fields = 3;
	p.tag = ash_tag(pool(), p.fields, p.n_fields);
	return p;
}

static int rename_pool(struct desk_client *c, const char *name, Pb__Precondition *p,
		       Pb__CommandParts *parts)
{
	COMMAND(cmd, body, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	ADMIN(admin, cmd);
	Pb__Request req = PB__REQUEST__INIT;

	body.pool = d.c.pool;
	body.name = (char *)name;
	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &admin;
	req.preconditions = &p;
	req.n_preconditions = p != NULL;
	req.parts = parts;
	return desk_ask(c, &req);
}

static void of_two_changes_in_flight_only_the_first_applies(void **state)
{
	Pb__Precondition p = as_it_is();

	d.hold = true;
	assert_int_equal(rename_pool(cli, "first", &p, NULL), -1);
	assert_int_equal(rename_pool(other, "second", &p, NULL), -1);
	d.hold = false;
	desk_run(&d);
	assert_string_equal(desk_error(cli), "");
	assert_int_equal(other->reply->error->code, ASH_E_CHANGED);
	assert_string_equal(pool()->name, "first");
	assert_int_equal(rename_pool(other, "second", &p, NULL), ASH_E_CHANGED);
	p = as_it_is();
	assert_int_equal(rename_pool(other, "second", &p, NULL), 0);
}

static void parts_apply_together_or_not_at_all(void **state)
{
	Pb__CmdThresholds thresholds = PB__CMD_THRESHOLDS__INIT;
	Pb__CommandParts parts = PB__COMMAND_PARTS__INIT;
	Pb__CmdScrub scrub = PB__CMD_SCRUB__INIT;
	uint64_t tag = as_it_is().tag;
	unsigned proposed;

	parts.scrub = &scrub;
	parts.thresholds = &thresholds;
	scrub.pool = thresholds.pool = d.c.pool;
	scrub.period_s = 1234;
	thresholds.high_pct = 70;
	thresholds.critical_pct = 60;
	assert_int_equal(rename_pool(cli, "new", NULL, &parts), ASH_E_INVALID);
	assert_int_equal(as_it_is().tag, tag);

	/* It passes the leader's checks, but not those after the entry before it. */
	thresholds.high_pct = 0;
	thresholds.critical_pct = 85;
	d.hold = true;
	assert_int_equal(rename_pool(cli, "new", NULL, &parts), -1);
	pool()->alert_high_pct = 88;
	pool()->alert_critical_pct = 95;
	d.hold = false;
	desk_run(&d);
	assert_int_equal(cli->reply->error->code, ASH_E_INVALID);
	assert_int_equal(as_it_is().tag, tag);

	thresholds.high_pct = 50;
	proposed = d.proposed;
	assert_int_equal(rename_pool(cli, "new", NULL, &parts), 0);
	assert_int_equal(d.proposed, proposed + 1);
	assert_string_equal(pool()->name, "new");
	assert_int_equal(pool()->scrub->period_s, 1234);
	assert_int_equal(pool()->alert_critical_pct, 85);
}

static void bad_terms_are_refused_before_a_proposal(void **state)
{
	static char *const lists[] = {"data", "access.users", "security.authorities", "nothing"};
	Pb__CmdDeviceMedia media = PB__CMD_DEVICE_MEDIA__INIT;
	Pb__CommandParts parts = PB__COMMAND_PARTS__INIT;
	Pb__Precondition p = PB__PRECONDITION__INIT;
	char *secret = "initiators.secret";
	unsigned proposed = d.proposed;

	for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
		p.list = lists[i];
		assert_int_equal(rename_pool(cli, "new", &p, NULL), ASH_E_INVALID);
	}
	p.list = "targets.publications";
	p.fields = &secret;
	p.n_fields = 1;
	assert_int_equal(rename_pool(cli, "new", &p, NULL), ASH_E_INVALID);
	p = as_it_is();
	p.list = "name.x";
	assert_int_equal(rename_pool(cli, "new", &p, NULL), ASH_E_CHANGED);
	p = as_it_is();
	p.id = 99999;
	assert_int_equal(rename_pool(cli, "new", &p, NULL), ASH_E_CHANGED);

	media.device = mdm_obj_id(d.c.st->table[PB__KIND__KIND_DEVICE].obj[0]);
	parts.device_media = &media;
	assert_int_equal(rename_pool(cli, "new", NULL, &parts), ASH_E_INVALID);
	SAYS(cli, "cannot be combined");

	p = as_it_is();
	d.c.st->system->features &= ~ASH_GATE_CONDITIONAL_CHANGES;
	assert_int_equal(rename_pool(cli, "new", &p, NULL), ASH_E_UNSUPPORTED);
	assert_int_equal(rename_pool(cli, "new", NULL, &parts), ASH_E_UNSUPPORTED);
	assert_int_equal(d.proposed, proposed);
}

/* The leader runs these hooks only for the first command of a change. */
static void a_part_is_a_command_without_hooks(void **state)
{
	const ProtobufCMessageDescriptor *type = &pb__command_parts__descriptor;

	for (const ProtobufCFieldDescriptor *f = type->fields; f < type->fields + type->n_fields;
	     f++) {
		Pb__Command cmd = {.c_case = (Pb__Command__CCase)f->id, .domain_add = (void *)&d};
		const struct mdm_command *command = mdm_command_of(&cmd);

		assert_ptr_equal(ash_field_type(&pb__command__descriptor, f->name)->descriptor,
				 f->descriptor);
		assert_int_equal(ash_field_type(&pb__command__descriptor, f->name)->id, f->id);
		assert_false(command->internal || command->start || command->prepare ||
			     command->check_leader || command->applied);
	}
}

/* Members of every later release must compute the same. */
static void tags_never_change(void **state)
{
	char *paths[] = {"name", "size", "labels", "thin", "added_by_a_later_release"};
	Pb__VolumeLabel label = PB__VOLUME_LABEL__INIT, *labels = &label;
	Pb__Volume vol = PB__VOLUME__INIT;

	assert_int_equal(ash_tag(&vol, paths, 5), 0);
	vol.name = "v";
	vol.size = 1 << 20;
	label.key = "a";
	label.value = "b";
	vol.labels = &labels;
	vol.n_labels = 1;
	assert_int_equal(ash_tag(&vol, paths, 3), 0xcb8992fbd5f21442ull);
	vol.pool = 7;
	assert_int_equal(ash_tag(&vol, paths, 5), 0xcb8992fbd5f21442ull);
}

/* Adds a device that its SDS cannot format. Return: its id. */
static uint64_t add_bad_device(const char *path, bool provisional)
{
	COMMAND(add, body, DeviceAdd, DEVICE_ADD, CMD_DEVICE_ADD, device_add);
	ADMIN(admin, add);
	Pb__DeviceFailed failed = PB__DEVICE_FAILED__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	body.sds = desk_servers[0].id;
	body.pool = d.c.pool;
	body.path = (char *)path;
	body.provisional = provisional;
	assert_int_equal(desk_admin(cli, &admin), 0);
	failed.device = cli->reply->admin->id;
	failed.reason = "no such file";
	req.r_case = PB__REQUEST__R_DEVICE_FAILED;
	req.device_failed = &failed;
	assert_int_equal(desk_ask(desk_servers[0].c, &req), 0);
	desk_pass(&d, 500);
	return failed.device;
}

static void a_disk_or_server_that_never_served_degrades_nothing(void **state)
{
	COMMAND(add, body, SdsAdd, SDS_ADD, CMD_SDS_ADD, sds_add);
	ADMIN(admin, add);

	assert_null(mdm_device(d.c.st, add_bad_device("/dev/a", true)));
	assert_false(desk_status_says(&d, "no such file"));
	assert_non_null(mdm_device(d.c.st, add_bad_device("/dev/a", false)));
	d.c.st->system->features &= ~ASH_GATE_CONDITIONAL_CHANGES;
	assert_non_null(mdm_device(d.c.st, add_bad_device("/dev/b", true)));
	body.name = "late";
	body.domain = pool()->domain;
	body.control_address = "127.0.0.9:7072";
	assert_int_equal(desk_admin(cli, &admin), 0);
	assert_true(desk_status_says(&d, "no such file") &&
		    desk_status_says(&d, "never registered"));
	desk_ask_status(cli);
	assert_int_equal(cli->reply->query->health, PB__HEALTH__HEALTH_OK);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(of_two_changes_in_flight_only_the_first_applies),
		TEST(parts_apply_together_or_not_at_all),
		TEST(bad_terms_are_refused_before_a_proposal),
		cmocka_unit_test(a_part_is_a_command_without_hooks),
		cmocka_unit_test(tags_never_change),
		TEST(a_disk_or_server_that_never_served_degrades_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
