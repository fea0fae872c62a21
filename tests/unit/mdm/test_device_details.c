// SPDX-License-Identifier: MIT
/* A disk's identity and last failure are replicated, but only once the feature is enabled. */
#include "desk.h"

#include "common/map/media.h"
#include "mdm/core/apply/caches/caches.h"
#include "mdm/core/state/migration/tables.h"
#include "proto/mgmt/ashlar.pb-c.h"

static Pb__Device *first_device(struct desk *d)
{
	return d->c.st->table[PB__KIND__KIND_DEVICE].obj[0];
}

static void report_identity(struct desk *d)
{
	const Pb__Device *dev = first_device(d);
	Pb__FoundDevice found = PB__FOUND_DEVICE__INIT;
	Pb__DeviceOpened opened = PB__DEVICE_OPENED__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	found.device = dev->id;
	found.uuid = dev->uuid;
	found.nonce = dev->nonce;
	found.incarnation = dev->incarnation;
	found.capacity = dev->capacity;
	found.size = dev->size;
	found.model = (char *)"ACME NV-3840";
	found.serial = (char *)"S64HNE0T1";
	opened.device = &found;
	req.r_case = PB__REQUEST__R_DEVICE_OPENED;
	req.device_opened = &opened;
	assert_int_equal(desk_ask(desk_servers[server_of(d, dev->id)].c, &req), 0);
}

static void report_reason(struct desk *d, const char *reason)
{
	Pb__DeviceFailed failed = PB__DEVICE_FAILED__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	failed.device = first_device(d)->id;
	failed.incarnation = first_device(d)->incarnation;
	failed.reason = (char *)reason;
	req.r_case = PB__REQUEST__R_DEVICE_FAILED;
	req.device_failed = &failed;
	assert_int_equal(desk_ask(desk_servers[server_of(d, failed.device)].c, &req), 0);
}

static void report_failure(struct desk *d)
{
	report_reason(d, "I/O error");
}

static void a_refusal_replaces_an_earlier_failure(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	report_failure(&d);
	d.c.st->system->features &= ~ASH_GATE_LABEL_WITNESSES;
	report_reason(&d, ASH_METADATA_DAMAGED);
	assert_string_equal(first_device(&d)->failure, "I/O error");
	d.c.st->system->features |= ASH_GATE_LABEL_WITNESSES;
	report_reason(&d, ASH_METADATA_DAMAGED);
	assert_true(ash_device_is_damaged(first_device(&d)));
	report_failure(&d);
	assert_true(ash_device_is_damaged(first_device(&d)));
	desk_close(&d);
}

static void status_has_only_the_advice_that_applies_to_a_damaged_device(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	report_reason(&d,
		      ASH_METADATA_DAMAGED " or unreadable; remove the device and add it "
					   "again. If it has the last current replica, salvage");
	assert_true(desk_status_says(&d, "or unreadable; once all PGs are available, replace it"));
	assert_false(desk_status_says(&d, "salvage"));
	desk_close(&d);
}

/* Otherwise new damage would be no news, and could not be abandoned. */
static void a_failure_after_a_salvage_clears_the_caches_damage(void **state)
{
	Pb__DeviceCache cache = PB__DEVICE_CACHE__INIT;
	struct desk d;
	Pb__Device *dev;

	desk_cluster(&d, 3);
	dev = mdm_device(d.c.st, first_device(&d)->id);
	cache.state = PB__CACHE_STATE__CACHE_FAILED;
	cache.error = ASH_CACHE_DAMAGED;
	cache.cause = ASH_CAUSE_CACHE_DAMAGED;
	dev->cache = ash_pb_clone(&cache);
	report_failure(&d);
	assert_false(ash_cache_is_damaged(dev->cache));
	desk_close(&d);
}

static unsigned possible_witnesses(struct desk *d, const Pb__Device *dev)
{
	unsigned count = 0;

	MDM_EACH_TABLE(d->c.st, dev->pool, rows)
		for (uint32_t pg = 0; pg < rows->pg_count; pg++) {
			int at = mdm_row_find(&rows->row[pg], dev->id);

			count += at >= 0 && rows->row[pg].replica[at].left_gen;
		}
	return count;
}

/* The consent ends with the cache, so the rows have to remember it. */
static void an_abandoned_cache_leaves_no_witness_after_the_upgrade(void **state)
{
	for (unsigned upgraded = 0; upgraded < 2; upgraded++) {
		Pb__DeviceCache cache = PB__DEVICE_CACHE__INIT;
		Pb__CmdCacheSet abandon = PB__CMD_CACHE_SET__INIT;
		struct desk d;
		Pb__Device *dev;
		unsigned before;

		desk_cluster(&d, 3);
		report_failure(&d);
		dev = mdm_device(d.c.st, first_device(&d)->id);
		dev->cache = ash_pb_clone(&cache);
		before = possible_witnesses(&d, dev);
		assert_true(before > 0);
		if (!upgraded)
			d.c.st->system->features &= ~ASH_GATE_CACHE_VERSIONS;
		abandon.abandon = &dev->id;
		abandon.n_abandon = 1;
		mdm_cache_apply_abandon(d.c.st, &abandon);
		assert_int_equal(possible_witnesses(&d, dev), upgraded ? 0 : before);
		desk_close(&d);
	}
}

static void a_disk_opened_before_the_upgrade_is_recorded_after_it(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	d.c.st->system->features &= ~ASH_GATE_DEVICE_DETAILS;
	report_identity(&d);
	desk_pass(&d, 3000);
	assert_string_equal(first_device(&d)->serial, "");
	d.c.st->system->features |= ASH_GATE_DEVICE_DETAILS;
	desk_pass(&d, 5000);
	assert_int_equal(d.of_case[PB__COMMAND__C_DEVICE_IDENTITY], 1);
	report_failure(&d);
	assert_string_equal(first_device(&d)->model, "ACME NV-3840");
	assert_string_equal(first_device(&d)->serial, "S64HNE0T1");
	assert_string_equal(first_device(&d)->failure, "I/O error");
	desk_close(&d);
}

static void a_failure_before_the_upgrade_adds_no_field(void **state)
{
	struct desk d;

	desk_cluster(&d, 3);
	d.c.st->system->features &= ~ASH_GATE_DEVICE_DETAILS;
	report_failure(&d);
	assert_string_equal(first_device(&d)->failure, "");
	assert_int_equal(first_device(&d)->failed_unix_s, 0);
	desk_close(&d);
}

static void a_schedule_needs_the_upgrade(void **state)
{
	Pb__CmdSnapshotPolicy policy = PB__CMD_SNAPSHOT_POLICY__INIT;
	Pb__Schedule schedule = PB__SCHEDULE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	struct desk_client *cli;
	uint32_t keep = 1;
	struct desk d;
	ADMIN(admin, cmd);

	desk_cluster(&d, 3);
	cli = desk_client(&d, "cli", 0, 0);
	schedule.zone_rule = (char *)"UTC0";
	policy.name = (char *)"nightly";
	policy.interval_s = 86400;
	policy.keep = &keep;
	policy.n_keep = 1;
	policy.schedule = &schedule;
	cmd.c_case = PB__COMMAND__C_SNAPSHOT_POLICY;
	cmd.snapshot_policy = &policy;
	d.c.st->system->features &= ~ASH_GATE_SCHEDULES;
	assert_int_equal(desk_admin(cli, &admin), ASH_E_UNSUPPORTED);
	d.c.st->system->features |= ASH_GATE_SCHEDULES;
	assert_int_equal(desk_admin(cli, &admin), 0);
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_refusal_replaces_an_earlier_failure),
		cmocka_unit_test(status_has_only_the_advice_that_applies_to_a_damaged_device),
		cmocka_unit_test(a_failure_after_a_salvage_clears_the_caches_damage),
		cmocka_unit_test(an_abandoned_cache_leaves_no_witness_after_the_upgrade),
		cmocka_unit_test(a_disk_opened_before_the_upgrade_is_recorded_after_it),
		cmocka_unit_test(a_failure_before_the_upgrade_adds_no_field),
		cmocka_unit_test(a_schedule_needs_the_upgrade),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
