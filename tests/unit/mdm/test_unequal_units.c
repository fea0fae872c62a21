// SPDX-License-Identifier: MIT
/* Pools whose servers, fault sets or sites differ: what they admit, and what status warns of. */
#include "common/base/clean.h"
#include "mdm/core/control/ledger/ledger.h"
#include "seal_desk.h"

#define MIB (1ull << 20)

static void set_size(struct seal_desk *s, unsigned server, uint64_t mib)
{
	mdm_device(s->d.c.st, s->d.c.dev[server])->capacity = mib * MIB;
}

/* Each device holds so many shards and mirrors, and leads the chunks of as many shards. */
static void fill(struct seal_desk *s, unsigned data_shards, uint64_t shard_mib, uint64_t hot_mib)
{
	struct seal_facts *f = &s->facts;

	f->use.stubs = f->by_margin[1] = shard_mib * data_shards / (data_shards + 1);
	f->use.sealed_bytes = f->use.stubs * MIB;
	f->use.shard_bytes = f->shard_bytes = shard_mib * MIB;
	f->used_bytes = (shard_mib + hot_mib) * MIB;
	f->device_bytes = 2048 * MIB;
	seal_pass(s, 2000);
}

/* Three servers of 2 GiB and one of 1 GiB. 2+1 can use them all, and 3+1 only 4 of the 7 GiB. */
static void open_lopsided(struct seal_desk *s)
{
	seal_open_sealed(s, 4);
	for (unsigned i = 0; i < 4; i++)
		set_size(s, i, i ? 2048 : 1024);
	seal_volume(s)->size = 8192 * MIB;
}

static void a_wider_code_must_fit_on_the_smallest_server(void **state)
{
	struct seal_desk s;

	open_lopsided(&s);
	/* A quarter of the new shards is 1,000 MiB, and the small server can hold 972. */
	fill(&s, 2, 1125, 0);
	assert_int_equal(seal_set_code(&s, "3+1", false), ASH_E_CAPACITY);
	SAYS(s.cli, "smaller servers and fault sets would limit the shards");
	/* The mirrors will be sealed too. */
	fill(&s, 2, 900, 200);
	assert_int_equal(seal_set_code(&s, "3+1", false), 0);
	assert_int_equal(seal_set_code(&s, "2+1", false), 0);
	fill(&s, 2, 1080, 70);
	assert_int_equal(seal_set_code(&s, "3+1", false), ASH_E_CAPACITY);
	fill(&s, 2, 1080, 0);
	assert_int_equal(seal_set_code(&s, "3+1", false), 0);
	desk_close(&s.d);
}

static void an_overfull_pool_may_keep_or_narrow_its_code(void **state)
{
	struct seal_desk s;

	open_lopsided(&s);
	assert_int_equal(seal_set_code(&s, "3+1", false), 0);
	fill(&s, 3, 1000, 0);
	assert_int_equal(seal_set_code(&s, "3+1", false), 0);
	assert_int_equal(seal_set_code(&s, "2+1", false), 0);
	desk_close(&s.d);
}

static void thin_writes_end_where_their_shards_would_not_fit(void **state)
{
	const struct ledger_pool *p;
	struct seal_desk s;

	open_lopsided(&s);
	p = &svc_pool(s.d.svc, s.d.c.pool)->ledger;
	assert_int_equal(seal_set_code(&s, "3+1", false), 0);
	/* The small server has 172 MiB left, for a third of each new chunk. */
	fill(&s, 3, 800, 0);
	assert_in_range(p->share->budget / MIB - 1600, 516, 520);
	assert_false(p->share->full);
	fill(&s, 3, 800, 260);
	assert_true(p->share->full);
	desk_close(&s.d);
}

static int join(struct seal_desk *s, unsigned server, uint64_t fault_set)
{
	COMMAND(cmd, c, SdsFaultSet, SDS_FAULT_SET, CMD_SDS_FAULT_SET, sds_fault_set);

	c.sds = s->d.c.sds[server];
	c.fault_set = fault_set;
	return seal_ask(s, &cmd);
}

/* With two of four servers in one fault set, 2+1 can use three quarters of the pool. */
static void a_fault_set_must_leave_room_for_the_shards(void **state)
{
	COMMAND(cmd, c, SdsFaultSet, SDS_FAULT_SET, CMD_SDS_FAULT_SET, sds_fault_set);
	struct seal_desk s;

	seal_open_sealed(&s, 4);
	c.fault_set = add_fault_set(&s.d.c, "rack", s.d.c.domain);
	c.sds = s.d.c.sds[1];
	fill(&s, 2, 750, 0);
	assert_int_equal(join(&s, 0, c.fault_set), 0);
	assert_non_null(strstr(ledger_admit(s.d.svc, &cmd).message, "would limit the shards"));
	fill(&s, 2, 710, 0);
	assert_int_equal(ledger_admit(s.d.svc, &cmd).code, 0);
	desk_close(&s.d);
}

/* Without the large server, the small one would need a third of the shards. */
static void protected_maintenance_needs_room_for_the_shards(void **state)
{
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);
	struct seal_desk s;

	open_lopsided(&s);
	c.kind = PB__KIND__KIND_SDS;
	c.id = s.d.c.sds[1];
	c.mode = PB__MAINTENANCE__MAINTENANCE_PROTECTED;
	fill(&s, 2, 750, 0);
	assert_int_equal(seal_ask(&s, &cmd), ASH_E_CAPACITY);
	SAYS(s.cli, "cannot enter protected maintenance");
	fill(&s, 2, 700, 0);
	assert_int_equal(ledger_admit(s.d.svc, &cmd).code, 0);
	desk_close(&s.d);
}

/* The 1,600 chunks fit as mirrors, and the shards fit beside the spare, but not both at once. */
static void unsealing_must_fit_with_the_other_changes_of_its_command(void **state)
{
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;
	struct seal_desk s;

	seal_open_sealed(&s, 4);
	fill(&s, 2, 600, 0);
	c.pool = s.d.c.pool;
	c.has_spare = true;
	c.spare_pct = 30;
	assert_int_equal(ledger_admit(s.d.svc, &cmd).code, 0);
	sealing.has_erasure_code = true;
	sealing.erasure_code = "off";
	c.sealing = &sealing;
	assert_int_equal(seal_ask(&s, &cmd), ASH_E_CAPACITY);
	c.has_spare = false;
	layout.replicas = 3;
	c.layout = &layout;
	assert_int_equal(seal_ask(&s, &cmd), ASH_E_CAPACITY);
	c.layout = NULL;
	assert_int_equal(seal_ask(&s, &cmd), 0);
	desk_close(&s.d);
}

/* ---------------------------------------------------------------- cold pools */

/* Return: a further pool on @servers others. */
static uint64_t add_other_pool(struct seal_desk *s, const char *name, unsigned servers)
{
	uint64_t own = s->d.c.pool, other = add_pool(&s->d.c, name, s->d.c.domain, GROUPS);

	s->d.c.pool = other;
	for (unsigned i = 0; i < servers; i++)
		add_server(&s->d, 0);
	s->d.c.pool = own;
	seal_pass(s, 1000);
	return other;
}

/* The cold pool has no volume of its own, but the seals of the other pool can outgrow it. */
static void a_cold_pool_is_reported_full(void **state)
{
	struct seal_desk s;
	uint64_t cold;

	seal_open(&s, 2);
	cold = add_other_pool(&s, "cold", 4);
	assert_int_equal(seal_set_cold_pool(&s, cold), 0);
	assert_int_equal(seal_set_code(&s, "2+1", false), 0);
	fill(&s, 2, 300, 0);
	assert_false(seal_share(&s, 2)->full);
	fill(&s, 2, 2010, 0);
	assert_true(seal_share(&s, 2)->full);
	desk_close(&s.d);
}

static void sealed_data_does_not_migrate_to_a_pool_that_cannot_place_it(void **state)
{
	COMMAND(cmd, c, Migrate, MIGRATE, CMD_MIGRATE, migrate);
	COMMAND(set_cmd, set, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;
	struct seal_desk s;

	seal_open(&s, 2);
	assert_int_equal(seal_set_code(&s, "1+1", false), 0);
	c.volume = seal_volume(&s)->id;
	set.pool = c.pool = add_other_pool(&s, "target", 3);
	sealing.has_cold_pool = true;
	sealing.cold_pool = add_other_pool(&s, "cold", 3);
	layout.replicas = 3;
	set.sealing = &sealing;
	set.layout = &layout;
	assert_int_equal(seal_ask(&s, &set_cmd), 0);
	fill(&s, 1, 20, 0);
	assert_int_equal(ledger_admit(s.d.svc, &cmd).code, 0);
	assert_int_equal(remove_object(&s.d.c, PB__KIND__KIND_DEVICE, s.d.c.dev[7], true), 0);
	assert_int_equal(seal_ask(&s, &cmd), ASH_E_CAPACITY);
	SAYS(s.cli, "1+2 needs devices on 3 servers");
	desk_close(&s.d);
}

/* ---------------------------------------------------------------- warnings */

static void the_advised_spare_covers_the_shards_of_the_small_servers(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 4);
	assert_true(desk_status_says(&s.d, "--spare 25%"));
	assert_false(desk_status_says(&s.d, "more than their share of the shards"));
	/* 2+1 can use all 7 GiB, but only 3 GiB without a large server. */
	for (unsigned i = 1; i < 4; i++)
		set_size(&s, i, 2048);
	assert_true(desk_status_says(&s.d, "more than their share of the shards"));
	assert_true(desk_status_says(&s.d, "--spare 58%"));
	assert_int_equal(seal_set_code(&s, "3+1", false), 0);
	assert_true(desk_status_says(&s.d, "the erasure code uses every server"));
	assert_true(desk_status_says(&s.d, "--spare 34%"));
	desk_close(&s.d);
}

/* Without a large server, the two small ones share a position. Neither is closed to shards. */
static void shards_that_fit_nowhere_after_a_loss_are_warned_of(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 5);
	for (unsigned i = 0; i < 5; i++)
		set_size(&s, i, i < 2 ? 600 : 8192);
	fill(&s, 2, 700, 0);
	assert_false(desk_status_says(&s.d, "the others lack"));
	fill(&s, 2, 720, 0);
	assert_true(desk_status_says(&s.d, "the others lack"));
	desk_close(&s.d);
}

/* Each server is a fault set. The first two are at one site, and the others have one each. */
static void open_sites(struct seal_desk *s)
{
	static const char *const sites[] = {"a", "b", "c"};
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;

	seal_open(s, 4);
	for (unsigned i = 0; i < 4; i++) {
		char name[8];
		uint64_t set;

		snprintf(name, sizeof(name), "fs%u", i + 1);
		set = add_fault_set(&s->d.c, name, s->d.c.domain);
		mdm_set_string(&mdm_fault_set(s->d.c.st, set)->site, sites[i ? i - 1 : 0]);
		assert_int_equal(join(s, i, set), 0);
	}
	layout.replicas = 3;
	c.pool = s->d.c.pool;
	c.layout = &layout;
	assert_int_equal(seal_ask(s, &cmd), 0);
	/* The command would also need MDMs at these sites. */
	seal_pool(s)->sites = (char **)ash_xcalloc(3, sizeof(char *));
	for (unsigned i = 0; i < 3; i++)
		seal_pool(s)->sites[seal_pool(s)->n_sites++] = ash_xstrdup(sites[i]);
	seal_pass(s, 30000);
}

static void a_site_with_one_server_is_warned_of_although_it_is_not_the_largest(void **state)
{
	struct seal_desk s;

	open_sites(&s);
	fill(&s, 2, 0, 100);
	assert_true(desk_status_says(&s.d, "if fault set \"fs3\" fails, its data stays degraded"));
	assert_false(desk_status_says(&s.d, "the others lack"));
	/* The second server of the first site cannot stand in for its neighbour. */
	set_size(&s, 1, 110);
	seal_pass(&s, 30000);
	assert_true(desk_status_says(&s.d, "if fault set \"fs1\" fails, the others lack"));
	assert_true(desk_status_says(&s.d, "if fault set \"fs3\" fails, its data stays degraded"));
	desk_close(&s.d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_wider_code_must_fit_on_the_smallest_server),
		cmocka_unit_test(an_overfull_pool_may_keep_or_narrow_its_code),
		cmocka_unit_test(thin_writes_end_where_their_shards_would_not_fit),
		cmocka_unit_test(a_fault_set_must_leave_room_for_the_shards),
		cmocka_unit_test(protected_maintenance_needs_room_for_the_shards),
		cmocka_unit_test(unsealing_must_fit_with_the_other_changes_of_its_command),
		cmocka_unit_test(a_cold_pool_is_reported_full),
		cmocka_unit_test(sealed_data_does_not_migrate_to_a_pool_that_cannot_place_it),
		cmocka_unit_test(the_advised_spare_covers_the_shards_of_the_small_servers),
		cmocka_unit_test(shards_that_fit_nowhere_after_a_loss_are_warned_of),
		cmocka_unit_test(
			a_site_with_one_server_is_warned_of_although_it_is_not_the_largest),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
