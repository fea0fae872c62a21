// SPDX-License-Identifier: MIT
/* Admission with late usage reports. Three devices of 1 GiB; the pool has a thin volume. */
#include "mdm/core/control/ledger.h"
#include "mdm/core/state/sealing.h"
#include "seal_desk.h"

#define MIB (1ull << 20)
#define SERVERS 3

static const Pb__HeartbeatReply *told(unsigned server)
{
	const Pb__Reply *last = desk_servers[server].c->reply;

	return last->r_case == PB__REPLY__R_HEARTBEAT ? last->heartbeat : NULL;
}

/* The SDSs in @late, a bit each, answer no round. */
static void pass(struct seal_desk *s, unsigned ms, unsigned late)
{
	for (unsigned t = 0; t < ms; t += 100) {
		for (unsigned i = 0; i < SERVERS; i++)
			desk_servers[i].stats.listed_round =
				late >> i & 1 || !told(i) ? 1 : told(i)->round ?: 1;
		seal_pass(s, 100);
	}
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
	assert_int_equal(told(0)->n_allowances, 0);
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
	/* What the thin volume may take meanwhile leaves room for the claim. */
	assert_in_range(told(1)->allowances[0]->extents * SERVERS, 1, 300);
	s.facts.used_bytes = 500 * MIB;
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
	assert_int_equal(add_thick(&s, "all", ledger_account(s.d.svc, seal_pool(&s)).free / MIB),
			 -1);
	pass(&s, 9000, 1);
	assert_int_equal(told(1)->allowances[0]->extents, 0);
	pass(&s, 2000, 1);
	assert_int_equal(answer(&s, replies), ASH_E_STATE);
	assert_in_range(told(1)->allowances[0]->extents * SERVERS, 600, 700);
	desk_close(&s.d);
}

static void all_free_space_can_be_claimed_and_the_rationing_ends(void **state)
{
	struct seal_desk s;
	unsigned replies;

	seal_open(&s, SERVERS);
	seal_pool(&s)->spare_pct = 10;
	pass(&s, 1000, 0);
	replies = s.cli->replies;
	assert_int_equal(add_thick(&s, "all", ledger_account(s.d.svc, seal_pool(&s)).free / MIB),
			 -1);
	pass(&s, 3000, 0);
	assert_int_equal(answer(&s, replies), 0);
	assert_true(told(0)->allowances[0]->full);
	assert_true(desk_status_says(&s.d, "PGs are full"));
	for (unsigned i = 0; i < SERVERS; i++)
		desk_servers[i].stats.kept = 1024 * MIB;
	pass(&s, 12000, 0);
	assert_int_equal(told(0)->n_allowances, 0);
	desk_close(&s.d);
}

/* Data that compresses well is sealed faster than the primaries' scans count it. */
static void unsealing_waits_until_every_stub_is_counted(void **state)
{
	struct seal_desk s;
	unsigned replies;

	seal_open_sealed(&s, SERVERS);
	for (unsigned i = 0; i < SERVERS; i++)
		desk_servers[i].stats.stubs = 1200;
	pass(&s, 1000, 0);
	replies = s.cli->replies;
	assert_int_equal(stop_sealing(&s), -1);
	pass(&s, 5000, 0);
	assert_int_equal(answer(&s, replies), -1);
	s.facts.use.stubs = 600;
	pass(&s, 1000, 0);
	assert_int_equal(answer(&s, replies), ASH_E_CAPACITY);
	desk_close(&s.d);
}

/* A failed primary's report goes with it, and with that a third of the unsealing's charge. */
static void a_thick_volume_waits_for_the_seal_reports_of_new_primaries(void **state)
{
	struct seal_desk s;
	unsigned replies;
	uint64_t free_mib;

	seal_open_sealed(&s, SERVERS);
	s.facts.use.stubs = s.facts.use.to_unseal = 200;
	for (unsigned i = 0; i < SERVERS; i++)
		desk_servers[i].stats.stubs = 400;
	pass(&s, 1000, 0);
	s.facts.stale = 3;
	desk_servers[2].alive = false;
	pass(&s, 3000, 4);
	free_mib = ledger_account(s.d.svc, seal_pool(&s)).free / MIB;
	replies = s.cli->replies;
	assert_int_equal(add_thick(&s, "t1", free_mib - 100), -1);
	pass(&s, 5000, 4);
	assert_int_equal(answer(&s, replies), -1);
	s.facts.stale = 0;
	s.facts.use.stubs = s.facts.use.to_unseal = 300;
	pass(&s, 1000, 4);
	assert_int_equal(answer(&s, replies), ASH_E_CAPACITY);
	desk_close(&s.d);
}

static void unsealing_is_charged_before_the_primaries_report_it(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, SERVERS);
	s.facts.use.stubs = 400;
	pass(&s, 1000, 0);
	assert_int_equal(stop_sealing(&s), -1);
	for (unsigned ms = 0; ms < 3000; ms += 100) {
		pass(&s, 100, 0);
		assert_false(told(0)->n_allowances && told(0)->allowances[0]->full);
	}
	assert_false(mdm_pool_seals(seal_pool(&s)));
	assert_in_range(ledger_account(s.d.svc, seal_pool(&s)).migrations / MIB, 1150, 1200);
	desk_close(&s.d);
}

/* During a resync the usage is an estimate, so the pool may be fuller than it seems. */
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
	s.facts.used_bytes = 700 * MIB;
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
	seal_pool(&s)->auto_spare = true;
	pass(&s, 15000, 1);
	assert_int_equal(seal_pool(&s)->spare_pct, 0);
	assert_true(desk_status_says(&s.d, "wait for the automatic spare"));
	pass(&s, 62000, 0);
	assert_int_equal(seal_pool(&s)->spare_pct, 34);
	desk_close(&s.d);
}

/* Each SDS says that its @used_mib are in @held of 128 PGs, besides @arrived_mib in new replicas.
 */
static void report_replicas(struct seal_desk *s, uint64_t used_mib, unsigned held,
			    uint64_t arrived_mib)
{
	s->facts.used_bytes = (used_mib + arrived_mib) * MIB;
	for (unsigned i = 0; i < SERVERS; i++) {
		desk_servers[i].stats.pg_count = 128;
		desk_servers[i].stats.held_replicas = held;
		desk_servers[i].stats.arrived_bytes = arrived_mib * MIB;
	}
}

static void expect_used(struct seal_desk *s, unsigned ms, uint64_t mib)
{
	for (unsigned t = 0; t < ms; t += 100) {
		pass(s, 100, 0);
		assert_in_range(ledger_account(s->d.svc, seal_pool(s)).used, mib * MIB - 2,
				mib * MIB + 2);
	}
}

static void a_rebuild_does_not_change_the_usage_however_late_the_reports(void **state)
{
	struct seal_desk s;

	seal_open(&s, SERVERS);
	seal_pool(&s)->rebuild_grace_ms = 1;
	report_replicas(&s, 420, 84, 0);
	pass(&s, 1000, 0);
	expect_used(&s, 1000, 640);
	desk_servers[2].alive = false;
	expect_used(&s, 15000, 640);
	assert_int_equal(groups_naming(s.d.svc, s.d.c.dev[2]), 0);
	report_replicas(&s, 420, 84, 150);
	expect_used(&s, 1000, 640);
	report_replicas(&s, 640, 128, 0);
	expect_used(&s, 1000, 640);
	desk_close(&s.d);
}

static void a_claim_leaves_the_error_of_a_scaled_usage(void **state)
{
	struct seal_desk s;
	uint64_t free_mib;

	seal_open(&s, SERVERS);
	seal_volume(&s)->size = MIB;
	seal_pool(&s)->spare_pct = 34;
	seal_pool(&s)->rebuild_grace_ms = 1;
	report_replicas(&s, 420, 84, 0);
	pass(&s, 1000, 0);
	desk_servers[2].alive = false;
	expect_used(&s, 15000, 640);
	free_mib = ledger_account(s.d.svc, seal_pool(&s)).free / MIB;
	assert_int_equal(add_thick(&s, "all", free_mib - 8), ASH_E_CAPACITY);
	assert_int_equal(add_thick(&s, "most", free_mib - 12), 0);
	desk_close(&s.d);
}

/* Only redundant PGs seal. The others have 400 MiB of mirrors, which the scaling takes for 300. */
static void a_claim_leaves_room_for_the_mirrors_of_pgs_that_cannot_seal(void **state)
{
	struct seal_desk s;
	unsigned replies;
	uint64_t free_mib;

	seal_open_sealed(&s, SERVERS);
	seal_pool(&s)->rebuild_grace_ms = 3600000;
	s.facts.shard_bytes = 0;
	s.facts.use.hot_bytes = 200 * MIB;
	report_replicas(&s, 200, 84, 0);
	desk_servers[2].alive = false;
	pass(&s, 5000, 0);
	free_mib = ledger_account(s.d.svc, seal_pool(&s)).free / MIB;
	replies = s.cli->replies;
	assert_int_equal(add_thick(&s, "all", free_mib - 70), -1);
	pass(&s, 11000, 0);
	assert_int_equal(answer(&s, replies), ASH_E_STATE);
	replies = s.cli->replies;
	add_thick(&s, "most", free_mib - 130);
	pass(&s, 5000, 0);
	assert_int_equal(answer(&s, replies), 0);
	desk_close(&s.d);
}

static void strays_delay_thin_writes_but_do_not_fail_them(void **state)
{
	struct seal_desk s;

	seal_open(&s, SERVERS);
	seal_pool(&s)->spare_pct = 34;
	report_replicas(&s, 700, 84, 0);
	for (unsigned i = 0; i < SERVERS; i++)
		desk_servers[i].stats.stray_bytes = 200 * MIB;
	svc_pool(s.d.svc, s.d.c.pool)->ledger.ration.until_ns = UINT64_MAX;
	pass(&s, 3000, 0);
	assert_int_equal(told(0)->allowances[0]->extents, 0);
	assert_false(told(0)->allowances[0]->full);
	for (unsigned i = 0; i < SERVERS; i++)
		desk_servers[i].stats.stray_bytes = 0;
	pass(&s, 3000, 0);
	assert_true(told(0)->allowances[0]->full);
	desk_close(&s.d);
}

/* The primaries complete nothing. */
static void pass_without_resync(struct seal_desk *s, unsigned ms)
{
	for (unsigned t = 0; t < ms; t += 100) {
		for (unsigned i = 0; i < SERVERS; i++)
			desk_servers[i].stats.listed_round = told(i) ? told(i)->round ?: 1 : 1;
		desk_pass(&s->d, 100);
	}
}

static void a_small_sample_delays_thin_writes_for_a_limited_time(void **state)
{
	struct seal_desk s;

	seal_open(&s, SERVERS);
	seal_pool(&s)->spare_pct = 34;
	report_replicas(&s, 100, 84, 0);
	seal_kill(&s, 0);
	desk_servers[0].alive = true;
	assert_int_equal(desk_register(&s.d, &desk_servers[0]), 0);
	assert_int_equal(desk_open_device(&s.d, &desk_servers[0], s.d.c.dev[0], 2), 0);
	svc_pool(s.d.svc, s.d.c.pool)->ledger.ration.until_ns = UINT64_MAX;
	pass_without_resync(&s, 2000);
	for (unsigned i = 1; i < SERVERS; i++) {
		desk_servers[i].stats.used += 600 * MIB;
		desk_servers[i].stats.free -= 600 * MIB;
	}
	pass_without_resync(&s, 15000);
	assert_int_equal(told(1)->allowances[0]->extents, 0);
	assert_false(told(1)->allowances[0]->full);
	pass_without_resync(&s, 10000);
	assert_true(told(1)->allowances[0]->full);
	desk_close(&s.d);
}

/* Rounds in 2 s. Every 100 ms the SDSs report and grow by @mib, which they free again later. */
static unsigned count_rounds(struct seal_desk *s, unsigned mib)
{
	unsigned rounds = 0;

	for (unsigned i = 0; i < 20; i++) {
		uint64_t round = s->d.svc->ledger.round;

		s->facts.used_bytes += i % 5 == 4 ? -4 * (mib * MIB) : mib * MIB;
		for (unsigned server = 0; server < SERVERS; server++)
			desk_servers[server].next_ns = 0;
		pass(s, 100, 0);
		rounds += s->d.svc->ledger.round != round;
	}
	return rounds;
}

static void rounds_are_quick_only_while_allowances_run_out(void **state)
{
	struct seal_desk s;
	unsigned pushes;

	seal_open(&s, SERVERS);
	seal_pool(&s)->spare_pct = 34;
	report_replicas(&s, 100, 84, 0);
	svc_pool(s.d.svc, s.d.c.pool)->ledger.ration.until_ns = UINT64_MAX;
	pass(&s, 3000, 0);
	pushes = desk_servers[0].c->pushes;
	assert_in_range(count_rounds(&s, 1), 4, 8);
	assert_int_equal(desk_servers[0].c->pushes, pushes);

	report_replicas(&s, 625, 84, 0);
	pass(&s, 3000, 0);
	assert_in_range(told(0)->allowances[0]->extents, 1, 3);
	count_rounds(&s, 2);
	pushes = desk_servers[0].c->pushes;
	assert_in_range(count_rounds(&s, 2), 10, 20);
	assert_in_range(desk_servers[0].c->pushes - pushes, 10, 20);

	pass(&s, 2000, 0);
	assert_in_range(count_rounds(&s, 0), 4, 8);
	desk_close(&s.d);
}

/* The devices' limits leave more than is free, which is harmless until a thin volume can take it.
 */
static void a_thin_volume_that_can_overdraw_its_pool_is_rationed_at_once(void **state)
{
	COMMAND(cmd, c, VolumeAdd, VOLUME_ADD, CMD_VOLUME_ADD, volume_add);
	struct seal_desk s;
	unsigned pushes;

	seal_open(&s, SERVERS);
	seal_volume(&s)->size = MIB;
	pass(&s, 1000, 0);
	assert_int_equal(add_thick(&s, "thick", 600), 0);
	for (unsigned i = 0; i < SERVERS; i++)
		desk_servers[i].stats.kept = 0;
	pass(&s, 3000, 0);
	assert_int_equal(told(0)->n_allowances, 0);
	pushes = desk_servers[0].c->pushes;
	c.name = (char *)"thin";
	c.pool = s.d.c.pool;
	c.size = 2048 * MIB;
	c.thin = true;
	assert_int_equal(ask(&s, &cmd), 0);
	assert_true(svc_pool(s.d.svc, s.d.c.pool)->ledger.ration.on);
	assert_true(desk_servers[0].c->pushes > pushes);
	desk_close(&s.d);
}

/* Two of the devices may have filled up since their reports, and the third cannot know. */
static void an_allowance_that_rests_on_overdue_reports_is_revoked(void **state)
{
	COMMAND(cmd, c, VolumeAdd, VOLUME_ADD, CMD_VOLUME_ADD, volume_add);
	struct seal_desk s;

	seal_open(&s, SERVERS);
	seal_volume(&s)->size = MIB;
	pass(&s, 1000, 0);
	assert_int_equal(add_thick(&s, "thick", 600), 0);
	for (unsigned i = 0; i < SERVERS; i++)
		desk_servers[i].stats.kept = 0;
	pass(&s, 3000, 0);
	c.name = (char *)"thin";
	c.pool = s.d.c.pool;
	c.size = 2048 * MIB;
	c.thin = true;
	assert_int_equal(ask(&s, &cmd), 0);
	pass(&s, 2000, 3);
	assert_true(told(2)->allowances[0]->extents > 0);
	assert_true(told(0)->list_nodes && !told(2)->list_nodes);
	pass(&s, 2000, 3);
	assert_int_equal(told(2)->allowances[0]->extents, 0);
	assert_false(told(2)->allowances[0]->full);
	pass(&s, 2000, 0);
	assert_true(told(2)->allowances[0]->extents > 0);
	desk_close(&s.d);
}

/* The ledger is then updated once, before the maps are pushed. */
static void a_thin_volume_among_other_commands_is_rationed_without_a_tick(void **state)
{
	COMMAND(cmd, c, VolumeAdd, VOLUME_ADD, CMD_VOLUME_ADD, volume_add);
	COMMAND(other, domain, DomainAdd, DOMAIN_ADD, CMD_DOMAIN_ADD, domain_add);
	struct seal_desk s;

	seal_open(&s, SERVERS);
	seal_volume(&s)->size = MIB;
	pass(&s, 1000, 0);
	assert_int_equal(add_thick(&s, "thick", 600), 0);
	for (unsigned i = 0; i < SERVERS; i++)
		desk_servers[i].stats.kept = 0;
	pass(&s, 3000, 0);
	assert_true(s.d.svc->ledger.leaky);
	c.name = domain.name = (char *)"new";
	c.pool = s.d.c.pool;
	c.size = 2048 * MIB;
	c.thin = true;
	s.d.hold = true;
	assert_int_equal(ask(&s, &cmd), -1);
	assert_int_equal(ask(&s, &other), -1);
	assert_false(svc_pool(s.d.svc, s.d.c.pool)->ledger.ration.on);
	s.d.hold = false;
	desk_run(&s.d);
	assert_true(svc_pool(s.d.svc, s.d.c.pool)->ledger.ration.on);
	desk_close(&s.d);
}

static void a_late_round_does_not_delay_the_rationing_of_another_pool(void **state)
{
	struct seal_desk s;
	uint64_t other;

	seal_open(&s, SERVERS);
	other = add_pool(&s.d.c, "pool2", s.d.c.domain, 16);
	report_replicas(&s, 100, 84, 0);
	pass(&s, 1000, 0);
	svc_pool(s.d.svc, s.d.c.pool)->ledger.ration.until_ns = UINT64_MAX;
	pass(&s, 1000, 1);
	assert_int_equal(told(0)->n_allowances, 1);
	assert_int_equal(told(0)->allowances[0]->counted[0]->used, 100 * MIB);
	svc_pool(s.d.svc, other)->ledger.ration.until_ns = UINT64_MAX;
	pass(&s, 1000, 1);
	assert_int_equal(told(0)->n_allowances, 2);
	desk_close(&s.d);
}

static void a_pool_is_rationed_while_a_working_device_has_an_absent_replica(void **state)
{
	const struct mdm_row *first;
	struct seal_desk s;
	bool applied;

	seal_open(&s, SERVERS);
	report_replicas(&s, 400, 84, 0);
	pass(&s, 2000, 0);
	assert_int_equal(told(0)->n_allowances, 0);
	assert_int_equal(told(0)->round_version, s.d.c.st->version);
	first = row(&s.d, 0);
	report(&s.d, &desk_servers[server_of(&s.d, first->replica[first->primary - 1].device)],
	       PB__PG_ACTION__PG_DROP, 0, first->replica[2 - first->primary].device, &applied);
	assert_true(applied);
	for (unsigned ms = 0; ms < 900 && told(0)->round_version < first->gen; ms += 100)
		pass(&s, 100, 0);
	assert_true(told(0)->round_version >= first->gen);
	assert_int_equal(told(0)->n_allowances, 1);
	pass(&s, 6000, 0);
	assert_int_equal(told(0)->n_allowances, 0);
	desk_close(&s.d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_claim_that_no_thin_write_can_defeat_does_not_wait),
		cmocka_unit_test(a_claim_waits_for_the_report_that_refutes_it),
		cmocka_unit_test(a_command_that_has_given_up_holds_no_writes_back),
		cmocka_unit_test(all_free_space_can_be_claimed_and_the_rationing_ends),
		cmocka_unit_test(unsealing_waits_until_every_stub_is_counted),
		cmocka_unit_test(a_thick_volume_waits_for_the_seal_reports_of_new_primaries),
		cmocka_unit_test(unsealing_is_charged_before_the_primaries_report_it),
		cmocka_unit_test(a_pool_that_is_whole_again_forgets_its_loss),
		cmocka_unit_test(a_loss_is_not_forgotten_during_a_resync),
		cmocka_unit_test(an_automatic_spare_waits_for_late_reports_before_it_grows),
		cmocka_unit_test(a_rebuild_does_not_change_the_usage_however_late_the_reports),
		cmocka_unit_test(a_claim_leaves_the_error_of_a_scaled_usage),
		cmocka_unit_test(a_claim_leaves_room_for_the_mirrors_of_pgs_that_cannot_seal),
		cmocka_unit_test(strays_delay_thin_writes_but_do_not_fail_them),
		cmocka_unit_test(a_small_sample_delays_thin_writes_for_a_limited_time),
		cmocka_unit_test(rounds_are_quick_only_while_allowances_run_out),
		cmocka_unit_test(a_thin_volume_that_can_overdraw_its_pool_is_rationed_at_once),
		cmocka_unit_test(a_thin_volume_among_other_commands_is_rationed_without_a_tick),
		cmocka_unit_test(an_allowance_that_rests_on_overdue_reports_is_revoked),
		cmocka_unit_test(a_late_round_does_not_delay_the_rationing_of_another_pool),
		cmocka_unit_test(a_pool_is_rationed_while_a_working_device_has_an_absent_replica),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
