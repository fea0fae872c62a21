// SPDX-License-Identifier: MIT
/* Usage by PG, shares and barriers. Three devices of 1 GiB; the pool has a thin volume. */
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/state/sealing/sealing.h"
#include "seal_desk.h"

#define MIB (1ull << 20)
#define SERVERS 3

/* The SDSs in @late, a bit each, report no accounts. */
static void pass(struct seal_desk *s, unsigned ms, unsigned late)
{
	s->facts.accounts = true;
	s->facts.late = late;
	seal_pass(s, ms);
}

static void hold(struct seal_desk *s, uint64_t mib)
{
	s->facts.pg.n[ASH_USAGE_THIN] = mib * ASH_CHUNK_BLOCKS / GROUPS;
}

static struct ledger_account account(struct seal_desk *s)
{
	return ledger_account(s->d.svc, seal_pool(s));
}

/* Return: the code, or -1 while the command waits. */
static int ask(struct seal_desk *s, Pb__Command *cmd)
{
	ADMIN(admin, *cmd);

	return desk_admin(s->cli, &admin);
}

static int add_thick(struct seal_desk *s, const char *name, uint64_t mib)
{
	COMMAND(cmd, c, VolumeAdd, VOLUME_ADD, CMD_VOLUME_ADD, volume_add);

	c.name = (char *)name;
	c.pool = s->d.c.pool;
	c.size = mib * MIB;
	return ask(s, &cmd);
}

static int stop_sealing(struct seal_desk *s)
{
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;

	sealing.has_erasure_code = true;
	sealing.erasure_code = (char *)"off";
	c.pool = s->d.c.pool;
	c.sealing = &sealing;
	return ask(s, &cmd);
}

static int answer(struct seal_desk *s, unsigned replies)
{
	if (s->cli->replies == replies)
		return -1;
	return s->cli->reply->error ? (int)s->cli->reply->error->code : 0;
}

static void a_claim_that_no_thin_write_can_defeat_does_not_wait(void **state)
{
	struct seal_desk s;

	seal_open(&s, SERVERS);
	pass(&s, 1000, 0);
	assert_int_equal(add_thick(&s, "small", 64), 0);
	pass(&s, 1000, 0);
	assert_int_equal(seal_share(&s, 0)->barrier, 0);
	desk_close(&s.d);
}

static void a_claim_waits_for_the_report_that_refutes_it(void **state)
{
	struct seal_desk s;
	unsigned replies;

	seal_open(&s, SERVERS);
	pass(&s, 1000, 0);
	replies = s.cli->replies;
	assert_int_equal(add_thick(&s, "large", 1024), -1);
	pass(&s, 5000, 1);
	assert_int_equal(answer(&s, replies), -1);
	assert_int_equal(seal_share(&s, 1)->claim, 1024 * MIB);
	hold(&s, 750);
	pass(&s, 1000, 0);
	assert_int_equal(answer(&s, replies), ASH_E_CAPACITY);
	desk_close(&s.d);
}

static void a_command_that_has_given_up_holds_no_writes_back(void **state)
{
	struct seal_desk s;
	unsigned replies;

	seal_open(&s, SERVERS);
	seal_pool(&s)->spare_pct = 10;
	pass(&s, 1000, 0);
	replies = s.cli->replies;
	assert_int_equal(add_thick(&s, "all", account(&s).free / MIB), -1);
	pass(&s, 9000, 1);
	assert_int_not_equal(seal_share(&s, 1)->claim, 0);
	pass(&s, 2500, 1);
	assert_int_equal(answer(&s, replies), ASH_E_STATE);
	assert_int_equal(seal_share(&s, 1)->claim, 0);
	desk_close(&s.d);
}

static void all_free_space_can_be_claimed(void **state)
{
	struct seal_desk s;
	unsigned replies;

	seal_open(&s, SERVERS);
	seal_pool(&s)->spare_pct = 10;
	pass(&s, 1000, 0);
	replies = s.cli->replies;
	assert_int_equal(add_thick(&s, "all", account(&s).free / MIB), -1);
	pass(&s, 3000, 0);
	assert_int_equal(answer(&s, replies), 0);
	assert_true(seal_share(&s, 0)->full);
	assert_int_equal(seal_share(&s, 0)->barrier, 0);
	desk_close(&s.d);
}

/* The seal reports, which take a scan, show only 30 of the stubs. */
static void an_unsealing_is_charged_for_every_stub_at_once(void **state)
{
	struct seal_desk s;
	unsigned replies;

	seal_open_sealed(&s, SERVERS);
	s.facts.pg.n[ASH_USAGE_STUBS] = 1600 / GROUPS;
	pass(&s, 1000, 0);
	assert_int_equal(stop_sealing(&s), ASH_E_CAPACITY);
	s.facts.pg.n[ASH_USAGE_STUBS] = 1200 / GROUPS;
	pass(&s, 1000, 0);
	replies = s.cli->replies;
	assert_int_equal(stop_sealing(&s), -1);
	while (answer(&s, replies) < 0)
		pass(&s, 100, 0);
	assert_false(mdm_pool_seals(seal_pool(&s)));
	assert_int_equal(account(&s).taken, 1200 * MIB);
	seal_kill(&s, 2);
	assert_int_equal(account(&s).taken, 1200 * MIB);
	assert_int_equal(seal_share(&s, 0)->budget, account(&s).limits.capacity);
	desk_close(&s.d);
}

static void a_loss_is_not_forgotten_during_a_resync(void **state)
{
	for (unsigned resyncs = 0; resyncs < 2; resyncs++) {
		struct seal_desk s;

		seal_open(&s, SERVERS);
		s.facts.used_bytes = 100 * MIB;
		seal_pass(&s, 1000);
		if (resyncs) {
			seal_kill(&s, 0);
			desk_servers[0].alive = true;
			assert_int_equal(desk_register(&s.d, &desk_servers[0]), 0);
			assert_int_equal(desk_open_device(&s.d, &desk_servers[0], s.d.c.dev[0], 2),
					 0);
			desk_pass(&s.d, 5000); /* the primaries complete nothing */
			assert_true(
				mdm_device_usable(s.d.c.st, mdm_device(s.d.c.st, s.d.c.dev[0])));
			assert_true(svc_dev(s.d.svc, s.d.c.dev[0])->unsettled);
		}
		seal_pool(&s)->raw_before_loss = 4096 * MIB;
		desk_pass(&s.d, 8000);
		assert_int_equal(seal_pool(&s)->raw_before_loss != 0, resyncs);
		desk_close(&s.d);
	}
}

static void a_pool_that_is_whole_again_forgets_its_loss(void **state)
{
	struct seal_desk s;

	seal_open(&s, SERVERS);
	seal_pool(&s)->spare_pct = 25;
	hold(&s, 1050);
	pass(&s, 1000, 0);
	seal_pool(&s)->raw_before_loss = 4096 * MIB;
	pass(&s, 3000, 0);
	assert_int_equal(seal_pool(&s)->raw_before_loss, 4096 * MIB);
	seal_pool(&s)->raw_before_loss = 3072 * MIB;
	pass(&s, 3000, 0);
	assert_int_equal(seal_pool(&s)->raw_before_loss, 0);
	desk_close(&s.d);
}

static void an_automatic_spare_waits_for_late_reports_before_it_grows(void **state)
{
	struct seal_desk s;

	seal_open(&s, SERVERS);
	seal_volume(&s)->size = 2048 * MIB;
	pass(&s, 1000, 0);
	seal_pool(&s)->auto_spare = true;
	pass(&s, 15000, 1);
	assert_int_equal(seal_pool(&s)->spare_pct, 0);
	assert_true(desk_status_says(&s.d, "wait for the automatic spare"));
	pass(&s, 2000, 0);
	assert_int_equal(seal_pool(&s)->spare_pct, 34);
	desk_close(&s.d);
}

static void a_rebuild_changes_neither_the_usage_nor_the_share(void **state)
{
	struct seal_desk s;
	uint64_t budget;

	seal_open(&s, SERVERS);
	seal_pool(&s)->rebuild_grace_ms = 1;
	seal_pool(&s)->spare_pct = 34;
	hold(&s, 640);
	pass(&s, 1000, 0);
	budget = seal_share(&s, 0)->budget;
	desk_servers[2].alive = false;
	for (unsigned ms = 0; ms < 15000; ms += 100) {
		pass(&s, 100, ms < 10000 ? ~0U : 0);
		assert_int_equal(account(&s).used, 640 * MIB);
		assert_int_equal(svc_pool(s.d.svc, s.d.c.pool)->ledger.share->budget, budget);
	}
	assert_int_equal(groups_naming(s.d.svc, s.d.c.dev[2]), 0);
	desk_close(&s.d);
}

static void missing_shards_count_and_dead_ones_fail_no_write(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 4);
	s.facts.pg.n[ASH_USAGE_SHARDS] = 2400 * ASH_CHUNK_BLOCKS / GROUPS;
	s.facts.used_bytes = s.facts.shard_bytes = 700 * MIB;
	pass(&s, 1000, 0);
	assert_int_equal(account(&s).used, 1400 * MIB);
	assert_int_equal(seal_share(&s, 1)->budget, account(&s).limits.capacity);
	s.facts.stale = ~0U;
	seal_kill(&s, 0);
	assert_int_equal(account(&s).used, 1200 * MIB);
	desk_close(&s.d);
}

static void a_wider_code_saves_nothing_until_the_chunks_have_it(void **state)
{
	struct seal_desk s;
	uint64_t budget;

	seal_open_sealed(&s, 4);
	seal_pool(&s)->spare_pct = 34;
	s.facts.pg.n[ASH_USAGE_NARROW] = 200 * ASH_CHUNK_BLOCKS / GROUPS;
	pass(&s, 1000, 0);
	assert_int_equal(seal_set_code(&s, "3+1", false), 0);
	pass(&s, 1000, 0);
	budget = seal_share(&s, 0)->budget;
	s.facts.pg.n[ASH_USAGE_NARROW] = 0;
	pass(&s, 1000, 0);
	assert_int_equal(seal_share(&s, 0)->budget, budget + 100 * MIB);
	/* From now on, narrow chunks are due to a failure. */
	s.facts.pg.n[ASH_USAGE_NARROW] = 200 * ASH_CHUNK_BLOCKS / GROUPS;
	pass(&s, 1000, 0);
	assert_int_equal(seal_share(&s, 0)->budget, budget + 100 * MIB);
	desk_close(&s.d);
}

static void a_pool_without_enough_fault_units_has_a_capacity_and_alerts(void **state)
{
	struct seal_desk s;
	uint64_t capacity;

	seal_open(&s, 2);
	capacity = account(&s).limits.capacity;
	seal_kill(&s, 1);
	assert_int_equal(remove_object(&s.d.c, PB__KIND__KIND_DEVICE, s.d.c.dev[1], true), 0);
	hold(&s, 960);
	pass(&s, 1000, 0);
	assert_in_range(account(&s).limits.capacity, capacity - GROUPS, capacity);
	assert_true(desk_status_says(&s.d, "95 % of the usable capacity is in use"));
	desk_close(&s.d);
}

/* Its devices may all return. A budget of 0 would then fail writes until the next heartbeat. */
static void a_pool_whose_devices_have_all_failed_is_not_reported_full(void **state)
{
	struct seal_desk s;

	seal_open(&s, SERVERS);
	pass(&s, 1000, 0);
	assert_non_null(seal_share(&s, 0));
	for (unsigned i = 0; i < SERVERS; i++)
		assert_int_equal(fail_device(&s.d.c, s.d.c.dev[i],
					     mdm_device(s.d.c.st, s.d.c.dev[i])->incarnation),
				 0);
	pass(&s, 1000, 0);
	assert_int_equal(account(&s).limits.capacity, 0);
	assert_null(seal_share(&s, 0));
	desk_close(&s.d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_claim_that_no_thin_write_can_defeat_does_not_wait),
		cmocka_unit_test(a_claim_waits_for_the_report_that_refutes_it),
		cmocka_unit_test(a_command_that_has_given_up_holds_no_writes_back),
		cmocka_unit_test(all_free_space_can_be_claimed),
		cmocka_unit_test(an_unsealing_is_charged_for_every_stub_at_once),
		cmocka_unit_test(a_loss_is_not_forgotten_during_a_resync),
		cmocka_unit_test(a_pool_that_is_whole_again_forgets_its_loss),
		cmocka_unit_test(an_automatic_spare_waits_for_late_reports_before_it_grows),
		cmocka_unit_test(a_rebuild_changes_neither_the_usage_nor_the_share),
		cmocka_unit_test(missing_shards_count_and_dead_ones_fail_no_write),
		cmocka_unit_test(a_wider_code_saves_nothing_until_the_chunks_have_it),
		cmocka_unit_test(a_pool_without_enough_fault_units_has_a_capacity_and_alerts),
		cmocka_unit_test(a_pool_whose_devices_have_all_failed_is_not_reported_full),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
