// SPDX-License-Identifier: MIT
/* Devices do not go while sealed data needs them. */
#include "common/map/wait.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/sealing/sealing.h"
#include "mdm/core/state/drills/drills.h"
#include "seal_desk.h"
#include "tests/unit/rule_switch.h"

static int maintain(struct seal_desk *s, unsigned server, Pb__Maintenance mode, bool force)
{
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);

	c.kind = PB__KIND__KIND_SDS;
	c.id = s->d.c.sds[server];
	c.mode = mode;
	c.force = force;
	return seal_ask(s, &cmd);
}

static int enter(struct seal_desk *s, unsigned server, bool force)
{
	return maintain(s, server, PB__MAINTENANCE__MAINTENANCE_INSTANT, force);
}

static int remove_device(struct seal_desk *s, unsigned server, bool force, bool accept_loss)
{
	COMMAND(cmd, c, Remove, REMOVE, CMD_REMOVE, remove);

	c.kind = PB__KIND__KIND_DEVICE;
	c.id = s->d.c.dev[server];
	c.force = force;
	c.accept_loss = accept_loss;
	return seal_ask(s, &cmd);
}

static const Pb__Device *device(struct seal_desk *s, unsigned server)
{
	return mdm_device(s->d.c.st, s->d.c.dev[server]);
}

static void report_margin(struct seal_desk *s, unsigned margin)
{
	s->facts.by_margin[0] = s->facts.use.degraded = !margin;
	seal_pass(s, 500);
}

static bool has_event(struct seal_desk *s, const char *code)
{
	for (size_t i = 0; i < s->d.c.st->events_count; i++)
		if (!strcmp(s->d.c.st->events[i]->code, code))
			return true;
	return false;
}

/* The mirrors are rebuilt, so only the shards can be the reason for a refusal. */
static void lose_server(struct seal_desk *s, unsigned server)
{
	seal_kill(s, server);
	seal_pass(s, 70000);
	assert_int_equal(copies_on(&s->d, s->d.c.dev[server], false), 0);
}

static void maintenance_needs_a_shard_to_spare(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 5);
	report_margin(&s, 0);
	assert_int_equal(enter(&s, 0, false), ASH_E_IN_USE);
	SAYS(s.cli, "would be unreadable");
	s.facts.named[1] = 0;
	report_margin(&s, 0);
	assert_int_equal(enter(&s, 0, false), 0); /* no stub names it */
	desk_close(&s.d);

	seal_open_sealed(&s, 5);
	assert_int_equal(enter(&s, 0, false), 0);
	desk_close(&s.d);

	seal_open_sealed(&s, 5);
	report_margin(&s, 0);
	assert_int_equal(enter(&s, 0, true), 0);
	desk_close(&s.d);
}

static void reports_from_before_a_failure_do_not_count(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 5);
	assert_int_equal(maintain(&s, 4, PB__MAINTENANCE__MAINTENANCE_PROTECTED, false), 0);
	seal_pass(&s, 30000);
	assert_int_equal(copies_on(&s.d, s.d.c.dev[4], true), 0);
	s.facts.stale = 1 << 1;
	seal_kill(&s, 4); /* no primary changes */
	assert_int_equal(remove_device(&s, 0, true, false), ASH_E_IN_USE);
	SAYS(s.cli, "not all primaries have reported");
	assert_non_null(device(&s, 0));
	desk_close(&s.d);
}

static void a_new_primary_must_report_its_new_pgs(void **state)
{
	const struct mdm_row *r;
	struct seal_desk s;
	uint64_t next;

	seal_open_sealed(&s, 4);
	r = row(&s.d, 0);
	next = r->replica[r->primary == 1].device;
	s.facts.stale = 1U << server_of(&s.d, next);
	assert_true(seal_status_of(&s)->sealing->current);
	assert_true(change_pg(&s.d.c, PB__PG_ACTION__PG_HANDOVER, 0, next));
	seal_pass(&s, 300);
	assert_false(seal_status_of(&s)->sealing->current);
	s.facts.stale = 0;
	seal_pass(&s, 10000);
	assert_true(seal_status_of(&s)->sealing->current);
	desk_close(&s.d);
}

static void a_new_leader_waits_for_the_reports(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 5);
	controller_reset(s.d.svc, &seal_controller);
	assert_int_equal(seal_check_absence(s.d.svc, seal_pool(&s), PB__KIND__KIND_SDS,
					    s.d.c.sds[0], false, 0)
				 .code,
			 ASH_E_STALE);
	assert_true(seal_shards_left(s.d.svc, device(&s, 0)));
	assert_int_equal(enter(&s, 0, false), 0);
	desk_close(&s.d);
}

static void a_holder_that_has_just_died_is_waited_for(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 5);
	desk_servers[4].alive = false;
	s.facts.stale = 0xff;
	assert_int_equal(enter(&s, 0, false), ASH_E_IN_USE);
	assert_int_equal(mdm_sds(s.d.c.st, s.d.c.sds[0])->maintenance, 0);
	desk_close(&s.d);
}

static void a_leaving_device_stays_until_its_last_shard_has_left(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 4);
	assert_int_equal(remove_device(&s, 0, false, false), 0);
	seal_pass(&s, 30000);
	assert_int_equal(copies_on(&s.d, s.d.c.dev[0], false), 0);
	assert_non_null(device(&s, 0));
	assert_true(ask_work(&s.d, "removal").chunks_left);
	s.facts.named[1] = 0;
	seal_pass(&s, 2000);
	assert_non_null(device(&s, 0));
	s.facts.held[0] = 0;
	seal_pass(&s, 2000);
	assert_null(device(&s, 0));
	assert_int_equal(remove_device(&s, 1, false, false), ASH_E_CAPACITY);
	SAYS(s.cli, "2+1 needs devices on 3 servers, and \"pool1\" has them on 2");
	assert_int_equal(maintain(&s, 1, PB__MAINTENANCE__MAINTENANCE_PROTECTED, false),
			 ASH_E_CAPACITY);
	desk_close(&s.d);
}

static void only_an_administrator_gives_up_unreadable_shards(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 4);
	assert_int_equal(remove_device(&s, 0, false, false), 0);
	s.facts.use.degraded = s.facts.use.unavailable = s.facts.use.lost = 1;
	seal_pass(&s, 30000);
	assert_false(desk_status_says(&s.d, "waits for unreadable shards"));
	s.facts.named[1] = 0;
	s.facts.held[0] = 1;
	seal_pass(&s, 5000);
	assert_true(desk_status_says(&s.d, "waits for unreadable shards"));
	assert_int_equal(remove_device(&s, 0, true, false), ASH_E_IN_USE);
	SAYS(s.cli, "--accept-data-loss");
	assert_int_equal(remove_device(&s, 0, true, true), 0);
	assert_null(device(&s, 0));
	assert_true(has_event(&s, "DATA_GIVEN_UP"));
	desk_close(&s.d);
}

static void protected_maintenance_waits_for_the_shards(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 4);
	assert_int_equal(maintain(&s, 0, PB__MAINTENANCE__MAINTENANCE_PROTECTED, false), 0);
	assert_non_null(strstr(s.cli->reply->admin->note, "some shards"));
	seal_pass(&s, 30000);
	assert_int_equal(ask_work(&s.d, "maintenance").groups_left, 0);
	assert_true(ask_work(&s.d, "maintenance").chunks_left);
	s.facts.named[1] = 0;
	seal_pass(&s, 1000);
	assert_int_equal(ask_work(&s.d, "maintenance").chunks_left, 0);
	desk_close(&s.d);
}

static void shards_are_lost_after_the_grace_period(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 4);
	seal_kill(&s, 0);
	assert_int_equal(mdm_shard_state(s.d.c.st, device(&s, 0)), ASH_SHARDS_AWAY);
	report_margin(&s, 0);
	assert_true(desk_status_says(&s.d, "3 sealed chunks lack shards, and 3 of them cannot"));
	seal_pass(&s, 60000);
	assert_int_equal(mdm_shard_state(s.d.c.st, device(&s, 0)), ASH_SHARDS_LOST);
	s.facts.use.to_repair = 1;
	seal_pass(&s, 500);
	assert_int_equal(ask_work(&s.d, "shard-repair").chunks_left, 3);
	assert_true(has_event(&s, "SHARDS_DEGRADED"));
	assert_true(seal_check_eviction(s.d.svc, PB__KIND__KIND_DEVICE, s.d.c.dev[1]).code);
	desk_servers[0].process += 50;
	assert_int_equal(desk_register(&s.d, &desk_servers[0]), 0);
	assert_int_equal(desk_open_device(&s.d, &desk_servers[0], s.d.c.dev[0], 2), 0);
	s.facts.use.to_repair = 0;
	report_margin(&s, 1);
	seal_pass(&s, 30000);
	assert_int_equal(mdm_shard_state(s.d.c.st, device(&s, 0)), ASH_SHARDS_OK);
	assert_true(has_event(&s, "SHARDS_REPAIRED"));
	assert_false(seal_check_eviction(s.d.svc, PB__KIND__KIND_DEVICE, s.d.c.dev[1]).code);
	s.facts.use.degraded = s.facts.use.unavailable = s.facts.use.lost = 1; /* beyond repair */
	seal_pass(&s, 1000);
	assert_false(seal_check_eviction(s.d.svc, PB__KIND__KIND_DEVICE, s.d.c.dev[1]).code);
	desk_close(&s.d);
}

static void a_holder_of_a_lost_chunk_is_not_evicted(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 5);
	s.facts.use.degraded = s.facts.use.unavailable = s.facts.use.lost = 1;
	s.facts.of_lost = 1U << 1;
	seal_pass(&s, 1000);
	assert_non_null(
		strstr(seal_check_eviction(s.d.svc, PB__KIND__KIND_DEVICE, s.d.c.dev[1]).message,
		       "shards of lost chunks"));
	assert_true(seal_check_eviction(s.d.svc, PB__KIND__KIND_SDS, s.d.c.sds[1]).code);
	assert_false(seal_check_eviction(s.d.svc, PB__KIND__KIND_DEVICE, s.d.c.dev[2]).code);
	s.facts.use.degraded = s.facts.use.unavailable = s.facts.use.lost = s.facts.of_lost = 0;
	seal_pass(&s, 1000);
	assert_false(seal_check_eviction(s.d.svc, PB__KIND__KIND_DEVICE, s.d.c.dev[1]).code);
	desk_close(&s.d);
}

static void a_forced_removal_loses_no_chunk_unless_told_to(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 6);
	lose_server(&s, 0);
	lose_server(&s, 1);
	s.facts.use.unavailable = 1;
	report_margin(&s, 0);
	assert_int_equal(seal_status_of(&s)->health, PB__HEALTH__HEALTH_FAILED);
	assert_int_equal(remove_device(&s, 2, true, true), ASH_E_IN_USE); /* it is up */
	SAYS(s.cli, "without --force");
	assert_int_equal(remove_device(&s, 0, true, false), ASH_E_IN_USE);
	SAYS(s.cli, "--accept-data-loss");
	assert_int_equal(remove_device(&s, 0, true, true), 0);
	assert_true(has_event(&s, "DATA_GIVEN_UP"));
	s.facts.use.lost = 1;
	seal_pass(&s, 1000);
	assert_true(has_event(&s, "SHARDS_LOST"));
	assert_true(desk_status_says(&s.d, "volume \"v1\": up to 4 sealed chunks have lost"));
	s.facts.use.hides_lost = 1;
	seal_pass(&s, 1000);
	assert_false(desk_status_says(&s.d, "sealed chunks have lost"));
	assert_int_equal(remove_device(&s, 1, true, false), 0); /* no chunk waits for it */
	desk_close(&s.d);
}

static void a_code_that_no_longer_fits_is_reported(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 3);
	lose_server(&s, 0);
	assert_false(desk_status_says(&s.d, "2+1 needs devices on 3 servers"));
	assert_int_equal(remove_device(&s, 0, true, false), 0);
	seal_pass(&s, 1000);
	assert_true(desk_status_says(&s.d, "2+1 needs devices on 3 servers"));
	desk_close(&s.d);
}

static bool wait_is_for(struct seal_desk *s, const char *text)
{
	struct ash_wait wait = {0};

	ash_wait_rebalanced(&wait, seal_status_of(s));
	return strstr(wait.pending, text);
}

static const char *survives(struct seal_desk *s)
{
	return seal_status_of(s)->pools[0]->sealing->survives;
}

static void status_follows_the_shards_and_not_the_settings(void **state)
{
	Pb__Survival survival = PB__SURVIVAL__INIT;
	struct seal_desk s;

	seal_open_sealed(&s, 4);
	assert_string_equal(survives(&s), "one server or fault set");
	survival.servers = 1;
	s.facts.use.survival = &survival;
	s.facts.use.underprotected = s.facts.use.misplaced = 1;
	seal_pass(&s, 1000);
	assert_string_equal(survives(&s), "one server, but not every fault set");
	assert_true(
		desk_status_says(&s.d, "do not survive the loss of one server or fault set yet"));
	assert_true(wait_is_for(&s, "sealed chunks awaiting the new layout"));
	assert_int_equal(seal_check_arrived(s.d.svc, seal_pool(&s)).code, ASH_E_STALE);

	mdm_service_role(s.d.svc, false, "");
	mdm_service_role(s.d.svc, true, "127.0.0.1:6611");
	assert_string_equal(survives(&s), "unknown until every SDS has reported");
	for (unsigned i = 0; i < 4; i++)
		assert_int_equal(desk_register(&s.d, &desk_servers[i]), 0);
	seal_pass(&s, 3000);
	assert_string_equal(survives(&s), "one server, but not every fault set");

	survival.units = 1; /* only the compression differs */
	s.facts.use.underprotected = 0;
	seal_pass(&s, 1000);
	assert_false(wait_is_for(&s, "awaiting the new layout"));
	s.facts.use.survival = NULL; /* an SDS of 0.4.0 cannot tell */
	seal_pass(&s, 1000);
	assert_true(wait_is_for(&s, "awaiting the new layout"));
	seal_kill(&s, 0);
	assert_string_equal(survives(&s), "no further server");
	desk_close(&s.d);
}

static void the_spare_pays_for_narrowing_only_after_a_failure(void **state)
{
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	struct ledger_limits before, after;
	struct seal_desk s;

	seal_open_sealed(&s, 3);
	c.pool = s.d.c.pool;
	c.has_spare = true;
	c.spare_pct = 50;
	assert_int_equal(seal_ask(&s, &cmd), 0);
	before = ledger_limits(s.d.svc, seal_pool(&s), NULL);
	assert_int_equal(seal_set_code(&s, "1+1", false), 0);
	s.facts.use.narrowed_bytes = 4 << 20;
	seal_pass(&s, 1000);
	assert_int_equal(seal_set_code(&s, "2+1", false), 0);
	seal_pass(&s, 1000);
	assert_int_equal(ledger_limits(s.d.svc, seal_pool(&s), NULL).capacity, before.capacity);

	seal_kill(&s, 0);
	after = ledger_limits(s.d.svc, seal_pool(&s), NULL);
	assert_int_equal(after.capacity - before.capacity,
			 4 << 20); /* two primaries, two replicas */
	assert_int_equal(before.spare - after.spare, 8 << 20);
	/* The code cannot do without either of the two that are left. */
	assert_int_equal(svc_dev(s.d.svc, s.d.c.dev[1])->ledger.shard_limit_bytes, 0);
	desk_close(&s.d);
}

/* 900 chunks have become 1+1, as large as their mirrors. The capacity is 690 MiB without a loan. */
static void unsealing_may_not_keep_the_spare_that_narrow_chunks_have_borrowed(void **state)
{
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	struct seal_desk s;

	seal_open_sealed(&s, 3);
	c.pool = s.d.c.pool;
	c.has_spare = true;
	c.spare_pct = 50;
	assert_int_equal(seal_ask(&s, &cmd), 0);
	seal_kill(&s, 0);
	s.facts.use.stubs = s.facts.by_margin[1] = 450;
	s.facts.use.shard_bytes = s.facts.used_bytes = s.facts.shard_bytes = 900 << 20;
	s.facts.use.narrowed_bytes = 225 << 20;
	seal_pass(&s, 2000);
	assert_int_not_equal(ledger_account(s.d.svc, seal_pool(&s)).free, 0);
	assert_int_equal(seal_set_code(&s, "off", false), ASH_E_CAPACITY);
	assert_int_equal(seal_set_volume(&s, PB__TOGGLE__TOGGLE_OFF, false), ASH_E_CAPACITY);
	desk_close(&s.d);
}

/* The server has returned, but its chunks are still narrow. */
static void a_new_leader_lets_the_spare_pay_for_narrow_chunks(void **state)
{
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	struct seal_desk s;
	uint64_t capacity;

	seal_open_sealed(&s, 3);
	c.pool = s.d.c.pool;
	c.has_spare = true;
	c.spare_pct = 50;
	assert_int_equal(seal_ask(&s, &cmd), 0);
	capacity = ledger_limits(s.d.svc, seal_pool(&s), NULL).capacity;
	s.facts.use.narrowed_bytes = 4 << 20;
	mdm_service_role(s.d.svc, false, "");
	mdm_service_role(s.d.svc, true, "127.0.0.1:6611");
	for (unsigned i = 0; i < 3; i++)
		assert_int_equal(desk_register(&s.d, &desk_servers[i]), 0);
	seal_pass(&s, 3000);
	assert_true(ledger_limits(s.d.svc, seal_pool(&s), NULL).capacity > capacity);
	desk_close(&s.d);
}

static void status_names_the_server_that_keeps_chunks_narrow(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 3);
	mdm_device(s.d.c.st, s.d.c.dev[0])->capacity = 512 << 20;
	seal_pool(&s)->raw_before_loss = 3ULL << 30;
	s.facts.use.narrowed_bytes = 4 << 20;
	s.facts.used_bytes = s.facts.shard_bytes = 100 << 20;
	s.facts.fewer_bytes[0] = 60 << 20;
	seal_pass(&s, 2000);
	assert_false(desk_status_says(&s.d, "has no room for more shards"));
	s.facts.used_bytes = s.facts.shard_bytes = 560 << 20;
	seal_pass(&s, 2000);
	assert_true(desk_status_says(&s.d, "SDS \"sds1\" has no room for more shards"));
	desk_close(&s.d);
}

static void dead_shards_do_not_raise_a_small_servers_limit(void **state)
{
	const struct svc_dev *small;
	struct seal_desk s;
	uint64_t limit;

	seal_open_sealed(&s, 3);
	small = svc_dev(s.d.svc, s.d.c.dev[0]);
	mdm_device(s.d.c.st, small->id)->capacity = 900 << 20;
	s.facts.use.narrowed_bytes = 4 << 20;
	s.facts.used_bytes = s.facts.shard_bytes = s.facts.use.shard_bytes = 450 << 20;
	seal_pool(&s)->spare_pct = 34;
	seal_pass(&s, 2000);
	limit = small->ledger.shard_limit_bytes;
	assert_int_not_equal(limit, 0);
	s.facts.used_bytes = s.facts.shard_bytes = 500 << 20;
	seal_pass(&s, 2000);
	assert_int_equal(small->ledger.shard_limit_bytes, limit);
	desk_close(&s.d);
}

static void an_accepted_rollback_is_verified(void **state)
{
	COMMAND(cmd, c, AcceptRollback, ACCEPT_ROLLBACK, CMD_ACCEPT_ROLLBACK, accept_rollback);
	struct seal_desk s;

	seal_open_sealed(&s, 5);
	seal_kill(&s, 0);
	c.device = s.d.c.dev[0];
	must(&s.d.c, &cmd);
	s.facts.rechecked = s.d.c.st->version; /* while it is closed */
	desk_servers[0].process += 50;
	assert_int_equal(desk_register(&s.d, &desk_servers[0]), 0);
	assert_int_equal(desk_open_device(&s.d, &desk_servers[0], s.d.c.dev[0], 2), 0);
	seal_pass(&s, 30000);
	assert_int_equal(enter(&s, 1, false), ASH_E_IN_USE);
	SAYS(s.cli, "still being verified");
	assert_true(desk_status_says(&s.d, "sealed chunks may lack shards"));
	assert_string_equal(survives(&s), "no further server");
	s.facts.rechecked = device(&s, 0)->recheck;
	seal_pass(&s, 1000);
	assert_int_equal(device(&s, 0)->recheck, 0);
	assert_false(desk_status_says(&s.d, "sealed chunks may lack shards"));
	assert_string_equal(survives(&s), "one server or fault set");
	assert_int_equal(enter(&s, 1, false), 0);
	desk_close(&s.d);
}

static void the_shards_of_an_older_release_are_verified(void **state)
{
	COMMAND(cmd, c, Upgrade, UPGRADE, CMD_UPGRADE, upgrade);
	struct seal_desk s;

	seal_open_sealed(&s, 5);
	c.features = ASH_GATE_TAGGED_CHECKSUMS;
	s.d.c.st->system->features &= ~c.features;
	must(&s.d.c, &cmd);
	seal_pass(&s, 1000);
	for (unsigned i = 0; i < 5; i++)
		assert_int_not_equal(device(&s, i)->recheck, 0);
	assert_true(desk_status_says(&s.d, "sealed chunks may lack shards"));
	assert_string_equal(survives(&s), "no further server");
	s.facts.rechecked = s.d.c.st->version;
	seal_pass(&s, 1000);
	assert_string_equal(survives(&s), "one server or fault set");
	desk_close(&s.d);
}

/* Its three devices are in a pool without volumes, which no row names. */
static uint64_t open_with_cold_pool(struct seal_desk *s)
{
	uint64_t hot, cold;

	seal_open(s, 3);
	hot = s->d.c.pool;
	cold = s->d.c.pool = add_pool(&s->d.c, "cold", s->d.c.domain, GROUPS);
	for (unsigned i = 3; i < 6; i++) {
		add_server(&s->d, 0);
		s->facts.named[i + 1] = s->facts.held[i] = 10;
	}
	s->d.c.pool = hot;
	assert_int_equal(seal_set_cold_pool(s, cold), 0);
	s->facts.use.stubs = s->facts.by_margin[1] = 5;
	seal_pass(s, 2000);
	return cold;
}

static void a_cold_pool_keeps_its_devices(void **state)
{
	struct seal_desk s;
	uint64_t cold = open_with_cold_pool(&s);

	assert_int_equal(remove_device(&s, 3, false, false), 0);
	seal_pass(&s, 5000);
	assert_true(device(&s, 3)->leaving);
	assert_int_equal(remove_object(&s.d.c, PB__KIND__KIND_POOL, cold, false), ASH_E_IN_USE);
	assert_non_null(strstr(s.d.c.res.err.message, "is the cold pool of \"pool1\""));

	/* The setting alone frees nothing. */
	assert_int_equal(seal_set_cold_pool(&s, 0), 0);
	seal_pass(&s, 5000);
	assert_true(mdm_pool_has_holder(seal_pool(&s), cold));
	assert_non_null(device(&s, 3));
	s.facts.use.stubs = s.facts.by_margin[1] = 0;
	memset(s.facts.named, 0, sizeof(s.facts.named));
	seal_pass(&s, 2000);
	assert_false(mdm_sealing_in_use(seal_pool(&s)));
	assert_true(has_event(&s, "POOL_UNSEALED"));
	assert_null(device(&s, 3));

	/* A stale replica with stubs serves again. */
	s.facts.use.stubs = s.facts.named[5] = 1;
	seal_pass(&s, 2000);
	assert_true(mdm_pool_has_holder(seal_pool(&s), cold));
	desk_close(&s.d);
}

static void a_cold_pool_is_as_large_as_its_shards_can_use(void **state)
{
	struct seal_desk s;
	uint64_t cold = open_with_cold_pool(&s), even;
	Pb__Sealing *sealing = seal_pool(&s)->sealing;
	char *code = sealing->erasure_code;

	sealing->erasure_code = "2+1";
	even = ledger_limits(s.d.svc, mdm_pool(s.d.c.st, cold), NULL).capacity;
	for (unsigned i = 4; i < 6; i++)
		mdm_device(s.d.c.st, s.d.c.dev[i])->capacity *= 4;
	assert_in_range(ledger_limits(s.d.svc, mdm_pool(s.d.c.st, cold), NULL).capacity,
			even - 1000, even + 1000);
	sealing->erasure_code = code;
	desk_close(&s.d);
}

static void tombstones_reach_the_cold_pool(void **state)
{
	struct seal_desk s;
	uint64_t cold = open_with_cold_pool(&s), node = seal_volume(&s)->node;

	assert_int_equal(remove_object(&s.d.c, PB__KIND__KIND_VOLUME, seal_volume(&s)->id, false),
			 0);
	assert_int_equal(mdm_tombstone(s.d.c.st, node)->n_pending_devices, 6);
	for (unsigned i = 0; i < 3; i++)
		assert_int_equal(remove_device(&s, i, false, false), 0);
	assert_int_equal(remove_object(&s.d.c, PB__KIND__KIND_POOL, s.d.c.pool, false), 0);
	assert_int_equal(mdm_tombstone(s.d.c.st, node)->pool, cold);
	assert_int_equal(mdm_tombstone(s.d.c.st, node)->n_pending_devices, 3);
	desk_close(&s.d);
}

static void tell_drill(struct seal_desk *s, Pb__DrillOp op)
{
	Pb__DrillSpec spec = PB__DRILL_SPEC__INIT;
	Pb__Drill drill = PB__DRILL__INIT;
	COMMAND(cmd, c, Drill, DRILL, CMD_DRILL, drill);

	spec.target = s->d.c.sds[1];
	spec.attended = true;
	spec.outage_s = 60;
	drill.spec = &spec;
	c.op = op;
	c.drill = op == MDM_DRILL_OP(START) ? &drill : NULL;
	assert_int_equal(seal_ask(s, &cmd), 0);
}

static void a_blocked_repair_of_shards_fails_a_drill_with_an_outage(void **state)
{
	for (unsigned repaired = 0; repaired < 2; repaired++) {
		struct seal_desk s;

		seal_open_sealed(&s, 5);
		tell_drill(&s, MDM_DRILL_OP(START));
		tell_drill(&s, MDM_DRILL_OP(INJECT));
		seal_kill(&s, 1);
		s.facts.use.no_holder = 1;
		for (unsigned second = 0; second < 5; second++) {
			s.facts.use.degraded = s.facts.use.to_repair = 10 - second * repaired;
			seal_pass(&s, 1000);
		}
		tell_drill(&s, MDM_DRILL_OP(RESTORED));
		seal_pass(&s, 200);
		assert_int_equal(mdm_drills(s.d.c.st)->drills[0]->n_problems, !repaired);
		desk_close(&s.d);
	}
}

static void status_warns_before_the_memory_limit(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 4);
	desk_servers[1].stats.seal_memory_percent = 79;
	seal_pass(&s, 400);
	assert_false(desk_status_says(&s.d, "memory"));
	desk_servers[1].stats.seal_memory_percent = 80;
	desk_servers[2].stats.seal_memory_percent = 93;
	seal_pass(&s, 400);
	assert_true(desk_status_says(
		&s.d,
		"SDS \"sds3\" uses 93% of its memory for sealed data and small overlays, and 1"));
	assert_int_equal(seal_status_of(&s)->health, PB__HEALTH__HEALTH_OK);
	desk_close(&s.d);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(maintenance_needs_a_shard_to_spare),
		cmocka_unit_test(reports_from_before_a_failure_do_not_count),
		cmocka_unit_test(a_new_primary_must_report_its_new_pgs),
		cmocka_unit_test(a_new_leader_waits_for_the_reports),
		cmocka_unit_test(a_holder_that_has_just_died_is_waited_for),
		cmocka_unit_test(a_leaving_device_stays_until_its_last_shard_has_left),
		cmocka_unit_test(only_an_administrator_gives_up_unreadable_shards),
		cmocka_unit_test(protected_maintenance_waits_for_the_shards),
		cmocka_unit_test(shards_are_lost_after_the_grace_period),
		cmocka_unit_test(a_holder_of_a_lost_chunk_is_not_evicted),
		cmocka_unit_test(a_forced_removal_loses_no_chunk_unless_told_to),
		cmocka_unit_test(a_code_that_no_longer_fits_is_reported),
		cmocka_unit_test(status_warns_before_the_memory_limit),
		cmocka_unit_test(status_follows_the_shards_and_not_the_settings),
		cmocka_unit_test(the_spare_pays_for_narrowing_only_after_a_failure),
		cmocka_unit_test(unsealing_may_not_keep_the_spare_that_narrow_chunks_have_borrowed),
		cmocka_unit_test(a_new_leader_lets_the_spare_pay_for_narrow_chunks),
		cmocka_unit_test(status_names_the_server_that_keeps_chunks_narrow),
		cmocka_unit_test(dead_shards_do_not_raise_a_small_servers_limit),
		cmocka_unit_test(an_accepted_rollback_is_verified),
		cmocka_unit_test(the_shards_of_an_older_release_are_verified),
		cmocka_unit_test(a_cold_pool_keeps_its_devices),
		cmocka_unit_test(a_cold_pool_is_as_large_as_its_shards_can_use),
		cmocka_unit_test(tombstones_reach_the_cold_pool),
		cmocka_unit_test(a_blocked_repair_of_shards_fails_a_drill_with_an_outage),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
