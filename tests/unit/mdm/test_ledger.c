// SPDX-License-Identifier: MIT
/* The ledger while devices are lost, replaced or drained, and what it withholds from thin writes.
 */
#include "mdm/core/control/ledger.h"
#include "seal_desk.h"

#define MIB (1ull << 20)

/* Four devices of 1 GiB, each of which holds @mib. */
static void open_filled(struct seal_desk *s, uint32_t spare_pct, uint64_t mib)
{
	seal_open(s, 4);
	seal_pool(s)->spare_pct = spare_pct;
	s->facts.used_bytes = mib * MIB;
	seal_pass(s, 2000);
}

static uint64_t usable(struct seal_desk *s)
{
	return ledger_limits(s->d.svc, seal_pool(s), NULL).capacity;
}

static int remove_device(struct seal_desk *s, unsigned server, bool force)
{
	COMMAND(cmd, c, Remove, REMOVE, CMD_REMOVE, remove);

	c.kind = PB__KIND__KIND_DEVICE;
	c.id = s->d.c.dev[server];
	c.force = force;
	return seal_ask(s, &cmd);
}

/* The first server dies and is rebuilt. The pool is then 85% full. */
static uint64_t open_after_loss(struct seal_desk *s)
{
	uint64_t before;

	open_filled(s, 25, 635);
	before = usable(s);
	seal_pool(s)->rebuild_grace_ms = 1;
	seal_kill(s, 0);
	seal_pass(s, 10000);
	s->facts.used_bytes = 847 * MIB;
	seal_pass(s, 2000);
	assert_int_equal(groups_naming(s->d.svc, s->d.c.dev[0]), 0);
	assert_int_equal(usable(s), before);
	return before;
}

/* ---------------------------------------------------------------- the spare */

static void add_replacement(struct seal_desk *s, uint64_t mib)
{
	add_server(&s->d, 0);
	mdm_device(s->d.c.st, s->d.c.dev[s->d.c.sdss - 1])->capacity = mib * MIB;
	s->facts.used_bytes = 635 * MIB;
	seal_pass(s, 30000);
}

static void a_replacement_pays_back_the_spare_and_adds_no_capacity(void **state)
{
	static const uint64_t sizes_mib[] = {1016, 1024, 1224};

	for (unsigned i = 0; i < 3; i++) {
		struct seal_desk s;
		uint64_t before = open_after_loss(&s);
		uint64_t own = before / 4096 * (3072 + sizes_mib[i]);

		add_replacement(&s, sizes_mib[i]);
		assert_in_range(usable(&s), (i ? own : before) - MIB, (i ? own : before) + MIB);
		assert_int_equal(remove_device(&s, 0, true), 0);
		seal_pass(&s, 3000);
		assert_in_range(usable(&s), own - MIB, own + MIB);
		assert_int_equal(ledger_limits(s.d.svc, seal_pool(&s), NULL).spare_spent, 0);
		desk_close(&s.d);
	}
}

static void a_new_leader_does_not_take_the_survivors_for_replacements(void **state)
{
	struct seal_desk s;
	uint64_t before;

	open_filled(&s, 25, 550);
	before = usable(&s);
	seal_pool(&s)->rebuild_grace_ms = 1;
	seal_kill(&s, 0);
	seal_pass(&s, 10000);
	s.facts.used_bytes = 733 * MIB;
	mdm_service_role(s.d.svc, false, "");
	mdm_service_role(s.d.svc, true, "127.0.0.1:6611");
	for (unsigned i = 1; i < 4; i++)
		assert_int_equal(desk_register(&s.d, &desk_servers[i]), 0);
	seal_pass(&s, 5000);
	assert_int_equal(remove_device(&s, 0, true), 0);
	seal_pass(&s, 3000);
	assert_in_range(usable(&s), before - MIB, before + MIB);
	desk_close(&s.d);
}

/* ---------------------------------------------------------------- drains */

/* Without a spare, three devices have 1,505 MiB, but each of the 16 PGs takes 9% of one. */
static void a_drain_needs_room_for_whole_replicas(void **state)
{
	struct seal_desk s;

	open_filled(&s, 0, 730);
	assert_int_equal(remove_device(&s, 0, false), ASH_E_CAPACITY);
	s.facts.used_bytes = 670 * MIB;
	seal_pass(&s, 2000);
	assert_int_equal(remove_device(&s, 0, false), 0);
	desk_close(&s.d);
}

static void a_drain_that_finds_no_room_says_so(void **state)
{
	struct seal_desk s;

	open_filled(&s, 0, 600);
	assert_int_equal(remove_device(&s, 0, false), 0);
	s.facts.used_bytes = 1000 * MIB;
	seal_pass(&s, 15000);
	assert_true(desk_status_says(&s.d, "the other devices have no room for its replicas"));
	s.facts.used_bytes = 600 * MIB;
	seal_pass(&s, 30000);
	assert_false(desk_status_says(&s.d, "cannot leave"));
	assert_null(mdm_device(s.d.c.st, s.d.c.dev[0]));
	desk_close(&s.d);
}

/* ---------------------------------------------------------------- reservations */

static uint64_t withheld_mib(struct seal_desk *s, unsigned server)
{
	return svc_dev(s->d.svc, s->d.c.dev[server])->ledger.incoming / MIB;
}

static void a_server_that_is_away_keeps_its_share_of_an_unsealing(void **state)
{
	struct seal_desk s;
	uint64_t before;

	seal_open_sealed(&s, 4);
	seal_pool(&s)->rebuild_grace_ms = 3600000;
	s.facts.use.stubs = s.facts.by_margin[1] = 300;
	assert_int_equal(seal_set_code(&s, "off", false), 0);
	seal_pass(&s, 2000);
	before = withheld_mib(&s, 1);
	seal_kill(&s, 0);
	s.facts.use.stubs = s.facts.by_margin[1] = 400; /* three primaries have the same chunks */
	seal_pass(&s, 2000);
	assert_in_range(withheld_mib(&s, 1), before - 10, before + 10);
	desk_close(&s.d);
}

static void a_migration_leaves_thin_volumes_the_free_space_of_its_target(void **state)
{
	COMMAND(cmd, c, Migrate, MIGRATE, CMD_MIGRATE, migrate);
	struct seal_desk s;
	uint64_t source;

	seal_open(&s, 2);
	source = s.d.c.pool;
	c.pool = s.d.c.pool = add_pool(&s.d.c, "pool2", s.d.c.domain, GROUPS);
	add_server(&s.d, 0);
	add_server(&s.d, 0);
	s.d.c.pool = source;
	c.volume = seal_volume(&s)->id;
	seal_volume(&s)->thin = false;
	seal_volume(&s)->size = 800 * MIB;
	seal_pass(&s, 2000);
	assert_int_equal(seal_ask(&s, &cmd), 0);
	c.action = PB__MIGRATE_ACTION__MIGRATE_PAUSE;
	assert_int_equal(seal_ask(&s, &cmd), 0);
	seal_pass(&s, 1000);
	assert_in_range(withheld_mib(&s, 2), 800, 831);
	desk_close(&s.d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_replacement_pays_back_the_spare_and_adds_no_capacity),
		cmocka_unit_test(a_new_leader_does_not_take_the_survivors_for_replacements),
		cmocka_unit_test(a_drain_needs_room_for_whole_replicas),
		cmocka_unit_test(a_drain_that_finds_no_room_says_so),
		cmocka_unit_test(a_server_that_is_away_keeps_its_share_of_an_unsealing),
		cmocka_unit_test(a_migration_leaves_thin_volumes_the_free_space_of_its_target),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
