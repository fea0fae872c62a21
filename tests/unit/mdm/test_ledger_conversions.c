// SPDX-License-Identifier: MIT
/* The charges for sealed chunks when migrations and changes of settings overlap. */
#include "mdm/core/control/ledger.h"
#include "mdm/core/state/tables.h"
#include "seal_desk.h"

#define MIB (1ull << 20)

struct two_pools {
	struct seal_desk s;
	uint64_t source, target;
};

static int set_code(struct two_pools *p, uint64_t pool, const char *code)
{
	int result;

	p->s.d.c.pool = pool;
	result = seal_set_code(&p->s, code, false);
	p->s.d.c.pool = p->source;
	return result;
}

/* Three servers each, both with 2+1. The source has 600 chunks, which are charged as 450 MiB. */
static void open_pools(struct two_pools *p)
{
	struct seal_desk *s = &p->s;

	seal_open_sealed(s, 3);
	p->source = s->d.c.pool;
	p->target = s->d.c.pool = add_pool(&s->d.c, "pool2", s->d.c.domain, GROUPS);
	for (unsigned i = 0; i < 3; i++)
		add_server(&s->d, 0);
	assert_int_equal(set_code(p, p->target, "2+1"), 0);
	s->facts.use.stubs = s->facts.by_margin[1] = 200;
	s->facts.use.sealed_bytes = 200 * MIB;
	s->facts.use.shard_bytes = 300 * MIB;
	seal_pass(s, 1000);
}

static void shrink_target(struct two_pools *p, uint64_t device_mib)
{
	for (unsigned i = 3; i < 6; i++)
		mdm_device(p->s.d.c.st, p->s.d.c.dev[i])->capacity = device_mib * MIB;
}

/* Without admission, and before any report can follow. */
static void steer(struct two_pools *p, Pb__MigrateAction action)
{
	COMMAND(cmd, c, Migrate, MIGRATE, CMD_MIGRATE, migrate);

	c.volume = seal_volume(&p->s)->id;
	c.pool = p->target;
	c.action = action;
	assert_int_equal(run(&p->s.d.c, &cmd), 0);
}

/* Each primary reports so many of its 200 chunks outside the goal. The pause keeps them three. */
static void report_foreign(struct two_pools *p, uint64_t chunks)
{
	steer(p, PB__MIGRATE_ACTION__MIGRATE_PAUSE);
	p->s.facts.use.foreign = chunks;
	p->s.facts.use.growth_bytes = chunks * MIB * 3 / 2;
	seal_pass(&p->s, 1000);
}

static void await_table(struct two_pools *p)
{
	for (unsigned ms = 0; !seal_pool(&p->s)->migrations[0]->table; ms++) {
		assert_true(ms < 5000);
		desk_pass(&p->s.d, 1);
	}
}

static void begin_migration(struct two_pools *p, uint64_t foreign)
{
	steer(p, PB__MIGRATE_ACTION__MIGRATE_START);
	await_table(p);
	report_foreign(p, foreign);
}

static uint64_t growth_mib(struct two_pools *p, uint64_t pool)
{
	return (ledger_conversions(p->s.d.svc, mdm_pool(p->s.d.c.st, pool)).growth + MIB / 2) / MIB;
}

static uint64_t migration_claim_mib(struct two_pools *p)
{
	COMMAND(cmd, c, Migrate, MIGRATE, CMD_MIGRATE, migrate);

	c.volume = seal_volume(&p->s)->id;
	c.pool = p->target;
	return (ledger_conversion_claim(p->s.d.svc, &cmd, mdm_pool(p->s.d.c.st, c.pool)) +
		MIB / 2) /
	       MIB;
}

static void a_cancellation_keeps_the_sources_charge_until_the_reports_follow(void **state)
{
	struct two_pools p;

	open_pools(&p);
	begin_migration(&p, 40);
	assert_int_equal(growth_mib(&p, p.source), 360);
	assert_int_equal(growth_mib(&p, p.target), 90);
	steer(&p, PB__MIGRATE_ACTION__MIGRATE_CANCEL);
	assert_int_equal(growth_mib(&p, p.source), 360);
	assert_int_equal(growth_mib(&p, p.target), 0);
	assert_int_equal(migration_claim_mib(&p), 90);
	/* The shards that have arrived do not count as the source's too. */
	assert_in_range(ledger_shards(p.s.d.svc, seal_pool(&p.s)) / MIB, 0, 180);
	report_foreign(&p, 120);
	assert_int_equal(growth_mib(&p, p.source), 270);
	desk_close(&p.s.d);
}

static void a_resumed_migration_is_charged_for_what_is_in_the_source(void **state)
{
	struct two_pools p;

	open_pools(&p);
	begin_migration(&p, 160);
	steer(&p, PB__MIGRATE_ACTION__MIGRATE_CANCEL);
	report_foreign(&p, 40);
	assert_int_equal(migration_claim_mib(&p), 360);
	steer(&p, PB__MIGRATE_ACTION__MIGRATE_START);
	assert_int_equal(growth_mib(&p, p.target), 360);
	assert_int_equal(growth_mib(&p, p.source), 90);
	desk_close(&p.s.d);
}

/* After a cancellation, the chunks that never left would need the source's new settings too. */
static void the_source_is_charged_for_chunks_that_would_grow_in_place(void **state)
{
	struct two_pools p;

	open_pools(&p);
	begin_migration(&p, 200);
	assert_int_equal(growth_mib(&p, p.source), 0);
	assert_int_equal(set_code(&p, p.source, "1+1"), 0);
	assert_int_equal(growth_mib(&p, p.source), 150);
	assert_int_equal(set_code(&p, p.source, "off"), 0);
	assert_int_equal(growth_mib(&p, p.source), 150);
	desk_close(&p.s.d);
}

/* The 600 chunks would return as mirrors, which need 150 MiB more than their shards. */
static void the_source_must_hold_what_the_target_unseals(void **state)
{
	COMMAND(cmd, c, Migrate, MIGRATE, CMD_MIGRATE, migrate);
	struct two_pools p;

	open_pools(&p);
	assert_int_equal(set_code(&p, p.target, "off"), 0);
	c.volume = seal_volume(&p.s)->id;
	c.pool = p.target;
	for (unsigned i = 0; i < 3; i++)
		mdm_device(p.s.d.c.st, p.s.d.c.dev[i])->capacity = 400 * MIB;
	assert_int_equal(seal_ask(&p.s, &cmd), ASH_E_CAPACITY);
	SAYS(p.s.cli, "a cancellation needs 150");
	assert_int_equal(set_code(&p, p.target, "2+1"), 0);
	assert_int_equal(ledger_admit(p.s.d.svc, &cmd).code, 0);
	assert_int_equal(set_code(&p, p.target, "off"), 0);
	begin_migration(&p, 200);
	assert_int_equal(growth_mib(&p, p.source), 150);
	desk_close(&p.s.d);
}

/* Compressed, the chunks are charged as 45 MiB. They would return as 450. */
static void the_source_must_hold_what_the_target_decompresses(void **state)
{
	struct two_pools p;

	open_pools(&p);
	seal_pool(&p.s)->sealing->compression = PB__COMPRESSION__COMPRESSION_ZSTD;
	p.s.facts.use.shard_bytes = 30 * MIB;
	seal_pass(&p.s, 1000);
	steer(&p, PB__MIGRATE_ACTION__MIGRATE_START);
	assert_int_equal(growth_mib(&p, p.source), 405);
	await_table(&p);
	report_foreign(&p, 200);
	assert_int_equal(growth_mib(&p, p.source), 405);
	desk_close(&p.s.d);
}

static void resuming_claims_the_chunks_that_the_source_has_not_unsealed(void **state)
{
	struct two_pools p;

	open_pools(&p);
	begin_migration(&p, 200);
	assert_int_equal(set_code(&p, p.source, "off"), 0);
	steer(&p, PB__MIGRATE_ACTION__MIGRATE_CANCEL);
	p.s.facts.use.to_unseal = 200;
	report_foreign(&p, 0);
	assert_int_equal(migration_claim_mib(&p), 450);
	desk_close(&p.s.d);
}

static void a_pending_recode_does_not_shrink_a_migrations_claim(void **state)
{
	struct two_pools p;

	open_pools(&p);
	assert_int_equal(migration_claim_mib(&p), 450);
	assert_int_equal(set_code(&p, p.source, "1+1"), 0);
	assert_int_equal(migration_claim_mib(&p), 450);
	desk_close(&p.s.d);
}

static void a_cold_pool_must_hold_what_an_unsealing_has_left(void **state)
{
	struct two_pools p;

	open_pools(&p);
	assert_int_equal(set_code(&p, p.source, "off"), 0);
	p.s.facts.use.to_unseal = 200;
	seal_pass(&p.s, 1000);
	shrink_target(&p, 400);
	assert_int_equal(seal_set_cold_pool(&p.s, p.target), ASH_E_CAPACITY);
	shrink_target(&p, 600);
	assert_int_equal(seal_set_cold_pool(&p.s, p.target), 0);
	desk_close(&p.s.d);
}

/* The target holds the chunks' 450 MiB of shards, but not their 600 MiB of mirrors. */
static void an_exemption_must_fit_into_a_queued_migrations_target(void **state)
{
	struct two_pools p;

	open_pools(&p);
	steer(&p, PB__MIGRATE_ACTION__MIGRATE_START);
	steer(&p, PB__MIGRATE_ACTION__MIGRATE_PAUSE);
	shrink_target(&p, 400);
	assert_int_equal(seal_set_volume(&p.s, PB__TOGGLE__TOGGLE_OFF, false), ASH_E_CAPACITY);
	SAYS(p.s.cli, "pool2");
	shrink_target(&p, 600);
	assert_int_equal(seal_set_volume(&p.s, PB__TOGGLE__TOGGLE_OFF, false), 0);
	desk_close(&p.s.d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_cancellation_keeps_the_sources_charge_until_the_reports_follow),
		cmocka_unit_test(a_resumed_migration_is_charged_for_what_is_in_the_source),
		cmocka_unit_test(the_source_is_charged_for_chunks_that_would_grow_in_place),
		cmocka_unit_test(the_source_must_hold_what_the_target_unseals),
		cmocka_unit_test(the_source_must_hold_what_the_target_decompresses),
		cmocka_unit_test(resuming_claims_the_chunks_that_the_source_has_not_unsealed),
		cmocka_unit_test(a_pending_recode_does_not_shrink_a_migrations_claim),
		cmocka_unit_test(a_cold_pool_must_hold_what_an_unsealing_has_left),
		cmocka_unit_test(an_exemption_must_fit_into_a_queued_migrations_target),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
