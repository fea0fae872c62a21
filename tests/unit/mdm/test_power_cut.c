// SPDX-License-Identifier: MIT
/* Both SDSs of a pool lose power while the MDM runs on, and only the first one returns. */
#include "desk.h"
#include "mdm/core/state/returned.h"
#include "tests/unit/rule_switch.h"

#define HOUR_MS 3600000

static void an_sds_that_lasts_longer_fails_with_the_others(void **state)
{
	for (unsigned skew_ms = 0; skew_ms < 800; skew_ms += 50)
		for (unsigned phase_ms = 10; phase_ms < 200; phase_ms += 60) {
			struct desk d;

			desk_cluster(&d, 2);
			desk_volume(&d, NULL);
			desk_servers[1].prompt = true;
			desk_servers[0].next_ns = d.now;
			desk_pass(&d, phase_ms);
			desk_servers[0].alive = false;
			desk_pass(&d, skew_ms);
			desk_servers[1].next_ns = d.now; /* its last heartbeat */
			desk_pass(&d, 10);
			desk_servers[1].alive = false;
			desk_pass(&d, 7000);
			for (uint32_t pg = 0; pg < 16; pg++)
				assert_int_equal(row(&d, pg)->last_count, 2);
			desk_close(&d);
		}
}

static void restart(struct desk *d, unsigned i)
{
	desk_servers[i].process = 900 + i;
	assert_int_equal(desk_register(d, &desk_servers[i]), 0);
	assert_int_equal(desk_open_device(d, &desk_servers[i], d->c.dev[i], 2), 0);
}

static void cut_power(struct desk *d, uint32_t grace_ms)
{
	desk_cluster(d, 2);
	desk_volume(d, NULL);
	mdm_pool(d->c.st, d->c.pool)->rebuild_grace_ms = grace_ms;
	for (unsigned i = 0; i < 2; i++) {
		mdm_device(d->c.st, d->c.dev[i])->write_back = true;
		desk_servers[i].alive = false;
	}
	desk_pass(d, 6000);
	assert_int_equal(in_state(d, 0), 16);
}

static void abandon_cache(struct desk *d, unsigned i)
{
	Pb__Device *dev = mdm_device(d->c.st, d->c.dev[i]);

	dev->cache = ash_pb_clone(&(Pb__DeviceCache)PB__DEVICE_CACHE__INIT);
	dev->cache->abandon = 1;
}

static int activate(struct desk *d)
{
	COMMAND(cmd, b, Activate, ACTIVATE, CMD_ACTIVATE, activate);

	b.pool = d->c.pool;
	return run(&d->c, &cmd);
}

static void the_countdown_ends_with_the_wait(void **state)
{
	static const struct {
		uint32_t grace_ms, least_s, most_s;
	} cases[] = {{1000, 4, 5}, {60000, 55, 59}, {HOUR_MS, 299, 300}};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct desk_client *cli;
		struct desk d;
		uint32_t left_s;

		cut_power(&d, cases[i].grace_ms);
		assert_true(desk_status_says(&d, "no current copy available"));
		restart(&d, 0);
		desk_pass(&d, 500);
		cli = desk_client(&d, "cli", 1, 1);
		desk_ask_status(cli);
		left_s = cli->reply->query->pools[0]->activation_in_s;
		assert_int_equal(cli->reply->query->pools[0]->delayed_pgs, 16);
		assert_in_range(left_s, cases[i].least_s, cases[i].most_s);
		assert_false(desk_status_says(&d, "no current copy"));
		desk_pass(&d, (left_s - 1) * 1000ULL);
		assert_int_equal(in_state(&d, 0), 16);
		desk_pass(&d, 1600);
		assert_int_equal(in_state(&d, 0), 0);
		desk_close(&d);
	}
}

static void an_operator_ends_the_wait(void **state)
{
	struct desk d;

	cut_power(&d, HOUR_MS);
	assert_int_equal(activate(&d), ASH_E_STATE);
	restart(&d, 0);
	assert_true(desk_status_says(&d, "run `ashlar pool activate pool1 "));
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_SDS, d.c.sds[1], true), ASH_E_IN_USE);
	assert_non_null(strstr(d.c.res.err.message, "run `ashlar pool activate pool1 "));
	assert_int_equal(activate(&d), 0);
	for (uint32_t pg = 0; pg < 16; pg++)
		assert_true(row(&d, pg)->primary && row(&d, pg)->cold_at);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_SDS, d.c.sds[1], true), 0);
	desk_close(&d);
}

static void before_the_upgrade_the_grace_period_ends_it(void **state)
{
	struct desk d;

	cut_power(&d, HOUR_MS);
	d.c.st->system->level = ash_gate_level_of(ASH_GATE_OUTAGES) - 1;
	restart(&d, 0);
	assert_int_equal(activate(&d), ASH_E_UNSUPPORTED);
	assert_true(desk_status_says(
		&d, "run `ashlar pool set pool1 --protection-domain pd1 --rebuild-grace 1`"));
	desk_close(&d);
}

/* It may lack flushed writes, which the missing replica has. */
static void a_salvaged_replica_is_not_called_current(void **state)
{
	struct desk d;

	cut_power(&d, HOUR_MS);
	restart(&d, 0);
	abandon_cache(&d, 0);
	assert_true(desk_status_says(&d, "no current copy available"));
	assert_int_equal(activate(&d), ASH_E_STATE);
	desk_pass(&d, 310000);
	assert_int_equal(in_state(&d, 0), 16);
	restart(&d, 1);
	desk_pass(&d, 100);
	for (uint32_t pg = 0; pg < 16; pg++)
		assert_int_equal(row(&d, pg)->replica[row(&d, pg)->primary - 1].device, d.c.dev[1]);
	desk_close(&d);
}

/* ------------------------------------------------------------ the wait for a redo */

enum outage { CLEAN_REBOOT, PROCESS_CRASH, POWER_CUT };

/* The disks have no volatile cache. The outage lasts longer than the grace period of a minute. */
static void stop_all(struct desk *d, enum outage outage)
{
	for (unsigned i = 0; i < d->c.sdss; i++) {
		uint8_t boot_id[16];

		uuid_of(1, boot_id);
		mdm_set_bytes(&mdm_device(d->c.st, d->c.dev[i])->boot_id, boot_id, sizeof(boot_id));
		desk_servers[i].alive = false;
		desk_servers[i].crashed = outage != CLEAN_REBOOT;
		desk_servers[i].boot = outage == PROCESS_CRASH ? 1 : 2;
	}
	desk_pass(d, 100000);
}

static void return_first(struct desk *d, enum outage outage)
{
	desk_cluster(d, 2);
	desk_volume(d, NULL);
	stop_all(d, outage);
	restart(d, 0);
}

static bool has_warned(const struct desk *d)
{
	for (size_t i = 0; i < d->c.st->events_count; i++)
		if (!strcmp(d->c.st->events[i]->code, "ACTIVATED_ALONE"))
			return true;
	return false;
}

static void expect_wait(struct desk *d, unsigned seconds)
{
	desk_pass(d, seconds * 1000ULL - 1000);
	assert_int_equal(in_state(d, 0), 16);
	desk_pass(d, 1700);
	assert_int_equal(in_state(d, 0), 0);
}

static void a_lone_replica_waits_after_a_power_cut(void **state)
{
	struct desk d;

	return_first(&d, POWER_CUT);
	desk_pass(&d, 50000);
	assert_int_equal(in_state(&d, 0), 16);
	assert_true(desk_status_says(&d, "run `ashlar pool activate pool1 "));
	restart(&d, 1);
	desk_pass(&d, 100);
	for (uint32_t pg = 0; pg < 16; pg++)
		assert_true(mdm_row_current(row(&d, pg)) == 2 && !row(&d, pg)->cold_at);
	assert_false(has_warned(&d));
	desk_close(&d);
}

static void that_wait_is_bounded_and_ends_with_a_warning(void **state)
{
	for (enum outage outage = CLEAN_REBOOT; outage <= POWER_CUT; outage++) {
		struct desk d;

		return_first(&d, outage);
		expect_wait(&d, outage == POWER_CUT ? 60 : 5);
		assert_int_equal(has_warned(&d), outage != CLEAN_REBOOT);
		desk_close(&d);
	}
}

static void return_first_with_a_minimum(struct desk *d)
{
	COMMAND(cmd, set, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;

	desk_cluster(d, 3);
	layout.replicas = 3;
	set.pool = d->c.pool;
	set.layout = &layout;
	set.min_write_replicas = 2;
	must(&d->c, &cmd);
	desk_pass(d, 2000);
	desk_volume(d, NULL);
	assert_int_equal(in_state(d, 3), 16);
	stop_all(d, POWER_CUT);
	restart(d, 0);
}

static void with_a_write_minimum_it_outlasts_the_grace_period(void **state)
{
	struct desk d;

	return_first_with_a_minimum(&d);
	expect_wait(&d, 300);
	assert_true(has_warned(&d));
	desk_close(&d);

	return_first_with_a_minimum(&d);
	desk_pass(&d, 200000);
	restart(&d, 1);
	desk_pass(&d, 100);
	for (uint32_t pg = 0; pg < 16; pg++)
		assert_int_equal(mdm_row_current(row(&d, pg)), 2);
	assert_false(has_warned(&d));
	desk_close(&d);
}

/* No primary builds here, so the extra replicas are still missing at the power cut. */
static void a_replica_in_protected_maintenance_returns(void **state)
{
	COMMAND(cmd, enter, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);
	struct desk d;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	enter.kind = PB__KIND__KIND_SDS;
	enter.id = d.c.sds[1];
	enter.mode = PB__MAINTENANCE__MAINTENANCE_PROTECTED;
	must(&d.c, &cmd);
	desk_pass(&d, 1000);
	assert_int_equal(in_state(&d, 2), 16);
	stop_all(&d, POWER_CUT);
	for (unsigned i = 0; i < 3; i++)
		restart(&d, i);
	desk_pass(&d, 3000);
	for (uint32_t pg = 0; pg < 16; pg++)
		assert_int_equal(mdm_row_current(row(&d, pg)), 2);
	assert_false(has_warned(&d));
	desk_close(&d);
}

static void begin_to_open(struct desk *d, unsigned i)
{
	const Pb__Device *dev = mdm_device(d->c.st, d->c.dev[i]);
	Pb__FoundDevice found = PB__FOUND_DEVICE__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	desk_servers[i].process = 900 + i;
	assert_int_equal(desk_register(d, &desk_servers[i]), 0);
	found.device = dev->id;
	found.uuid = dev->uuid;
	found.incarnation = dev->incarnation;
	found.nonce = found.map_nonce = dev->nonce;
	req.r_case = PB__REQUEST__R_DEVICE_CHECK;
	req.device_check = &found;
	assert_int_equal(desk_ask(desk_servers[i].c, &req), 0);
}

static void after_a_crash_it_waits_for_a_disk_that_is_being_opened(void **state)
{
	struct desk d;

	return_first(&d, PROCESS_CRASH);
	begin_to_open(&d, 1);
	expect_wait(&d, 60);
	desk_close(&d);

	return_first(&d, PROCESS_CRASH);
	begin_to_open(&d, 1);
	desk_servers[1].process++; /* its successor does not find the disk */
	desk_servers[1].alive = false;
	desk_pass(&d, 3000);
	assert_int_equal(desk_register(&d, &desk_servers[1]), 0);
	expect_wait(&d, 2);
	desk_close(&d);
}

static void a_failed_device_is_not_awaited(void **state)
{
	COMMAND(cmd, failed, DeviceFailed, DEVICE_FAILED, CMD_DEVICE_FAILED, device_failed);
	struct desk d;

	return_first(&d, POWER_CUT);
	failed.device = d.c.dev[1];
	failed.incarnation = 1;
	failed.reason = "damaged";
	assert_int_equal(run(&d.c, &cmd), 0);
	expect_wait(&d, 5);
	desk_close(&d);
}

static void before_the_upgrade_no_crash_is_recorded(void **state)
{
	struct desk d;

	return_first(&d, POWER_CUT);
	d.c.st->system->level = ash_gate_level_of(ASH_GATE_OUTAGES) - 1;
	restart(&d, 1);
	assert_int_equal(mdm_device(d.c.st, d.c.dev[0])->power_cut_incarnation, 2);
	assert_int_equal(mdm_device(d.c.st, d.c.dev[1])->crash_incarnation, 0);
	desk_close(&d);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_sds_that_lasts_longer_fails_with_the_others),
		cmocka_unit_test(the_countdown_ends_with_the_wait),
		cmocka_unit_test(an_operator_ends_the_wait),
		cmocka_unit_test(before_the_upgrade_the_grace_period_ends_it),
		cmocka_unit_test(a_salvaged_replica_is_not_called_current),
		cmocka_unit_test(a_lone_replica_waits_after_a_power_cut),
		cmocka_unit_test(that_wait_is_bounded_and_ends_with_a_warning),
		cmocka_unit_test(with_a_write_minimum_it_outlasts_the_grace_period),
		cmocka_unit_test(a_replica_in_protected_maintenance_returns),
		cmocka_unit_test(after_a_crash_it_waits_for_a_disk_that_is_being_opened),
		cmocka_unit_test(a_failed_device_is_not_awaited),
		cmocka_unit_test(before_the_upgrade_no_crash_is_recorded),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
