// SPDX-License-Identifier: MIT
/* The charges for sealed chunks when migrations and changes of settings overlap. */
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/state/migration/tables.h"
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
	s->facts.use.shard_bytes = s->facts.used_bytes = s->facts.shard_bytes = 300 * MIB;
	for (unsigned i = 3; i < 6; i++)
		s->facts.fewer_bytes[i] = 300 * MIB;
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

static void await_table(struct two_pools *p)
{
	for (unsigned ms = 0; !seal_pool(&p->s)->migrations[0]->table; ms++) {
		assert_true(ms < 5000);
		desk_pass(&p->s.d, 1);
	}
}

/* The migration is paused, and @percent of the shards are in the target. */
static void begin_migration(struct two_pools *p, uint64_t percent)
{
	struct seal_facts *f = &p->s.facts;

	steer(p, PB__MIGRATE_ACTION__MIGRATE_START);
	await_table(p);
	steer(p, PB__MIGRATE_ACTION__MIGRATE_PAUSE);
	f->accounts = true;
	f->pg.n[ASH_USAGE_STUBS] = 600 / GROUPS;
	f->pg.n[ASH_USAGE_VISIBLE] = f->pg.n[ASH_USAGE_STREAM] = 600 * ASH_CHUNK_BLOCKS / GROUPS;
	for (unsigned i = 0; i < 6; i++)
		f->fewer_bytes[i] = (i < 3 ? percent : 100 - percent) * 3 * MIB;
	seal_pass(&p->s, 1000);
}

static uint64_t taken_mib(struct two_pools *p, uint64_t pool)
{
	return ledger_account(p->s.d.svc, mdm_pool(p->s.d.c.st, pool)).taken / MIB;
}

static uint64_t migration_claim_mib(struct two_pools *p)
{
	COMMAND(cmd, c, Migrate, MIGRATE, CMD_MIGRATE, migrate);

	c.volume = seal_volume(&p->s)->id;
	c.pool = p->target;
	return (ledger_claim(p->s.d.svc, &cmd, mdm_pool(p->s.d.c.st, c.pool)).bytes + MIB / 2) /
	       MIB;
}

static void the_goal_is_charged_in_full_and_the_other_pool_for_what_it_holds(void **state)
{
	struct two_pools p;

	open_pools(&p);
	begin_migration(&p, 80);
	assert_int_equal(taken_mib(&p, p.source), 90);
	assert_int_equal(taken_mib(&p, p.target), 450);
	assert_int_equal(seal_share(&p.s, 0)->capacity - seal_share(&p.s, 0)->budget, 90 * MIB);
	steer(&p, PB__MIGRATE_ACTION__MIGRATE_CANCEL);
	assert_int_equal(taken_mib(&p, p.source), 450);
	assert_int_equal(taken_mib(&p, p.target), 360);
	assert_int_equal(migration_claim_mib(&p), 90);
	desk_close(&p.s.d);
}

static void resize_source(struct two_pools *p, uint64_t device_mib)
{
	for (unsigned i = 0; i < 3; i++)
		mdm_device(p->s.d.c.st, p->s.d.c.dev[i])->capacity = device_mib * MIB;
}

static void dead_shards_do_not_hide_the_growth_of_a_narrower_code(void **state)
{
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;
	struct two_pools p;
	struct seal_facts *f = &p.s.facts;

	open_pools(&p);
	f->accounts = true;
	f->pg.n[ASH_USAGE_STUBS] = 600 / GROUPS;
	f->pg.n[ASH_USAGE_VISIBLE] = f->pg.n[ASH_USAGE_STREAM] = 600 * ASH_CHUNK_BLOCKS / GROUPS;
	f->used_bytes = f->shard_bytes = 410 * MIB;
	seal_pass(&p.s, 1000);
	sealing.has_erasure_code = true;
	sealing.erasure_code = "1+1";
	c.pool = p.source;
	c.sealing = &sealing;
	assert_int_equal(taken_mib(&p, p.source), 615); /* and 1+1 needs 600 */
	resize_source(&p, 415);
	assert_int_equal(seal_ask(&p.s, &cmd), ASH_E_CAPACITY);
	resize_source(&p, 1000);
	assert_int_equal(seal_ask(&p.s, &cmd), 0);
	desk_close(&p.s.d);
}

static void sealed_data_leaves_a_full_pool_for_one_that_unseals_it(void **state)
{
	COMMAND(cmd, c, Migrate, MIGRATE, CMD_MIGRATE, migrate);
	struct two_pools p;

	open_pools(&p);
	assert_int_equal(set_code(&p, p.target, "off"), 0);
	c.volume = seal_volume(&p.s)->id;
	c.pool = p.target;
	resize_source(&p, 310);
	assert_int_equal(migration_claim_mib(&p), 600);
	assert_int_equal(seal_ask(&p.s, &cmd), 0);
	desk_close(&p.s.d);
}

static void a_cancellation_waits_uncharged_until_it_fits(void **state)
{
	COMMAND(cmd, c, Migrate, MIGRATE, CMD_MIGRATE, migrate);
	const Pb__Migration *m;
	struct two_pools p;

	open_pools(&p);
	begin_migration(&p, 80);
	p.s.facts.use.foreign = 40;
	m = seal_pool(&p.s)->migrations[0];
	resize_source(&p, 250);
	c.volume = seal_volume(&p.s)->id;
	c.action = PB__MIGRATE_ACTION__MIGRATE_CANCEL;
	assert_int_equal(seal_ask(&p.s, &cmd), 0);
	seal_pass(&p.s, 2000);
	assert_true(m->cancel_waits && desk_status_says(&p.s.d, "the cancellation lacks 93"));
	assert_int_equal(taken_mib(&p, p.source), 90);

	steer(&p, PB__MIGRATE_ACTION__MIGRATE_START);
	assert_false(m->cancel_waits || m->cancelled || m->paused);
	assert_int_equal(seal_ask(&p.s, &cmd), 0);
	steer(&p, PB__MIGRATE_ACTION__MIGRATE_PAUSE);
	resize_source(&p, 1024);
	seal_pass(&p.s, 2000);
	assert_true(m->cancel_waits);
	steer(&p, PB__MIGRATE_ACTION__MIGRATE_RESUME);
	seal_pass(&p.s, 500);
	assert_true(m->cancelled && !m->paused);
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
		cmocka_unit_test(the_goal_is_charged_in_full_and_the_other_pool_for_what_it_holds),
		cmocka_unit_test(dead_shards_do_not_hide_the_growth_of_a_narrower_code),
		cmocka_unit_test(sealed_data_leaves_a_full_pool_for_one_that_unseals_it),
		cmocka_unit_test(a_cancellation_waits_uncharged_until_it_fits),
		cmocka_unit_test(a_pending_recode_does_not_shrink_a_migrations_claim),
		cmocka_unit_test(a_cold_pool_must_hold_what_an_unsealing_has_left),
		cmocka_unit_test(an_exemption_must_fit_into_a_queued_migrations_target),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
