// SPDX-License-Identifier: MIT
/* Sealing settings, device numbers, and sealed data in the ledger. */
#include "mdm/core/apply/sealing/sealing.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/sealing/sealing.h"
#include "mdm/core/state/migration/tables.h"
#include "seal_desk.h"

#define MIB (1ull << 20)

static int set_replicas(struct seal_desk *s, uint32_t replicas)
{
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;

	c.pool = s->d.c.pool;
	c.layout = &layout;
	layout.replicas = replicas;
	return seal_ask(s, &cmd);
}

static void bad_codes_are_refused(void **state)
{
	static const char *const bad[] = {"4",	 "4+",	"+2",	"0+1",	"4+0",
					  "4+3", "9+2", "4+2x", "-1+2", "4294967298+1"};
	struct seal_desk s;

	seal_open(&s, 3);
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		assert_int_equal(seal_set_code(&s, bad[i], true), ASH_E_INVALID);
		SAYS(s.cli, "not a supported erasure code");
	}
	assert_int_equal(seal_set_code(&s, "1+2", false), ASH_E_INVALID);
	SAYS(s.cli, "needs three replicas");
	assert_int_equal(seal_set_code(&s, "3+1", false), ASH_E_CAPACITY);
	SAYS(s.cli, "3+1 needs devices on 4 servers, and \"pool1\" has them on 3");
	assert_int_equal(seal_set_cold_pool(&s, s.d.c.pool), ASH_E_INVALID);
	assert_int_equal(seal_set_cold_pool(&s, 99999), ASH_E_NOT_FOUND);
	assert_null(seal_pool(&s)->sealing);
	assert_int_equal(seal_set_code(&s, "2+1", false), 0);
	assert_non_null(strstr(s.cli->reply->admin->note, "needs another server"));
	desk_close(&s.d);
}

/* Sends an offer, such as "4+2 with 3 replicas, force (holds ...". */
static int accept_offer(struct seal_desk *s, const char *offer)
{
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;
	char words[100], code[4];

	snprintf(words, sizeof(words), "%.*s", (int)strcspn(offer, "("), offer);
	snprintf(code, sizeof(code), "%.3s", offer);
	c.pool = s->d.c.pool;
	c.sealing = &sealing;
	c.force = strstr(words, "force") != NULL;
	sealing.has_erasure_code = true;
	sealing.erasure_code = code;
	sealing.shards_per_fault_set = strstr(words, "2 shards per fault set") ? 2 : 0;
	layout.replicas = 3;
	c.layout = strstr(words, "3 replicas") ? &layout : NULL;
	return seal_ask(s, &cmd);
}

/* With @paired, six servers are in three fault sets. */
static void open_and_refuse(struct seal_desk *s, unsigned servers, bool paired, uint32_t replicas)
{
	uint64_t sets[3];

	if (paired) {
		*s = (struct seal_desk){0};
		desk_fault_sets(&s->d, sets);
		s->cli = desk_client(&s->d, "cli", 0, 0);
	} else {
		seal_open(s, servers);
	}
	if (replicas == 3)
		assert_int_equal(set_replicas(s, 3), 0);
	assert_int_not_equal(seal_set_code(s, "8+2", false), 0);
}

static void a_refusal_offers_only_codes_that_are_accepted(void **state)
{
	static const struct {
		unsigned servers, paired, replicas;
		const char *offers[3];
	} cases[] = {
		{2, false, 2, {NULL}},
		{3, false, 2, {"2+1 (holds about 2 GiB; survives one server or fault set)"}},
		{6, true, 2, {"2+1 (", "4+2 with 3 replicas, 2 shards per fault set ("}},
		{5, false, 3, {"4+1 with force (", "3+2 (holds about 3 GiB; survives two"}},
	};
	struct seal_desk s;

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const char *const *offers = cases[i].offers;

		for (size_t k = 0; !k || offers[k]; k++) {
			size_t listed = 0;

			open_and_refuse(&s, cases[i].servers, cases[i].paired, cases[i].replicas);
			SAYS(s.cli, offers[k] ? offers[k] : "No erasure code fits");
			for (const char *at = desk_error(s.cli); (at = strstr(at, "(holds")); at++)
				assert_non_null(offers[listed++]);
			if (offers[k])
				assert_int_equal(accept_offer(&s, offers[k]), 0);
			desk_close(&s.d);
		}
	}
}

static void weakening_needs_force(void **state)
{
	struct seal_desk s;

	seal_open(&s, 7);
	assert_int_equal(set_replicas(&s, 3), 0);
	assert_int_equal(seal_set_code(&s, "4+2", false), 0);
	assert_string_equal(
		s.cli->reply->admin->note,
		"with 4+2 shards, the pool survives the loss of two servers or fault sets; until "
		"`ashlar wait healthy` returns, some data survives the loss of one server or fault set; "
		"4.4 GiB of incompressible data fit with 0% spare, against 2.2 GiB of mirrors with 0%");
	assert_int_equal(set_replicas(&s, 2), ASH_E_INVALID);
	assert_int_equal(seal_set_code(&s, "4+1", false), ASH_E_STATE);
	SAYS(s.cli, "would only survive one server or fault set");
	assert_int_equal(seal_set_code(&s, "4+1", true), 0);
	assert_int_equal(set_replicas(&s, 2), 0);
	desk_close(&s.d);
}

static void fault_sets_and_sites_limit_the_code(void **state)
{
	char *sites[] = {"a", "b"}, text[MDM_SEAL_TEXT_BYTES];
	Pb__Sealing sealing = PB__SEALING__INIT;
	uint64_t sets[3];
	Pb__Pool pool;
	struct desk d;

	desk_fault_sets(&d, sets);
	pool = *mdm_pool(d.c.st, d.c.pool);
	pool.replicas = 3;
	pool.sealing = &sealing;
	sealing.erasure_code = "4+2";
	assert_true(mdm_seal_shortfall(d.c.st, &pool, NULL, text));
	assert_non_null(strstr(text, "the 3 fault units of \"pool1\" can take 3 of the 6 shards"));
	sealing.shards_per_fault_set = 2;
	assert_false(mdm_seal_shortfall(d.c.st, &pool, NULL, text));
	assert_string_equal(mdm_survival_text(mdm_pool_survival(&pool), text),
			    "two servers, or one fault set");
	assert_true(mdm_seal_shortfall(d.c.st, &pool,
				       &(struct mdm_seal_change){.kind = PB__KIND__KIND_SDS,
								 .id = d.c.sds[0],
								 .sds = d.c.sds[0],
								 .unit = sets[1]},
				       text));
	for (unsigned i = 0; i < 3; i++)
		mdm_set_string(&mdm_fault_set(d.c.st, sets[i])->site, sites[i % 2]);
	pool.sites = sites;
	pool.n_sites = 2;
	assert_true(mdm_seal_shortfall(d.c.st, &pool, NULL, text));
	assert_non_null(strstr(text, "the 2 sites of \"pool1\" can take 4 of the 6 shards"));
	sealing.erasure_code = "2+2";
	assert_false(mdm_seal_shortfall(d.c.st, &pool, NULL, text));
	desk_close(&d);
}

static void numbers_come_with_the_feature_and_are_never_reused(void **state)
{
	COMMAND(upgrade, u, Upgrade, UPGRADE, CMD_UPGRADE, upgrade);
	struct cluster c;
	uint64_t sds, first;

	new_system(&c);
	c.st->system->features &= ~ASH_GATE_SEALING;
	c.domain = add_domain(&c, "pd1");
	c.pool = add_pool(&c, "pool1", c.domain, 16);
	sds = add_sds(&c, "sds1", c.domain, 0, 100);
	first = add_device(&c, sds, c.pool, 300);
	assert_int_equal(mdm_device(c.st, first)->number + c.st->system->last_device_number, 0);
	u.features = ASH_GATE_SEALING;
	must(&c, &upgrade);
	assert_int_equal(mdm_device(c.st, first)->number, 1);
	assert_int_equal(remove_object(&c, PB__KIND__KIND_DEVICE, first, false), 0);
	assert_int_equal(mdm_device(c.st, add_device(&c, sds, c.pool, 301))->number, 2);
	mdm_device_numbers_recover(c.st);
	assert_int_equal(mdm_device(c.st, add_device(&c, sds, c.pool, 302))->number, 259);
	c.st->system->last_device_number = ASH_DEVICE_NUMBER_MAX;
	assert_int_equal(mdm_device(c.st, add_device(&c, sds, c.pool, 303))->number, 0);
	free_cluster(&c);
}

static void numbers_that_stubs_name_are_skipped(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 3);
	s.facts.named[7] = 1;
	seal_pass(&s, 1000);
	add_server(&s.d, 0);
	assert_int_equal(mdm_device(s.d.c.st, s.d.c.dev[3])->number, 8);
	desk_close(&s.d);
}

static void nothing_is_proposed_without_the_feature(void **state)
{
	struct seal_desk s;
	unsigned proposed;

	seal_open(&s, 3);
	s.d.c.st->system->features &= ~ASH_GATE_SEALING;
	proposed = s.d.proposed;
	assert_int_equal(seal_set_code(&s, "2+1", false), ASH_E_UNSUPPORTED);
	assert_int_equal(seal_set_volume(&s, PB__TOGGLE__TOGGLE_OFF, false), ASH_E_UNSUPPORTED);
	assert_int_equal(seal_set_volume(&s, 0, true), ASH_E_UNSUPPORTED);
	assert_int_equal(s.d.proposed, proposed);
	desk_close(&s.d);
}

static void a_request_ends_when_every_primary_has_finished(void **state)
{
	struct seal_desk s;

	seal_open(&s, 3);
	assert_int_equal(seal_set_volume(&s, 0, true), ASH_E_STATE);
	SAYS(s.cli, "does not seal");
	assert_int_equal(seal_set_code(&s, "2+1", false), 0);
	seal_pass(&s, 1000);
	s.facts.stale = 1;
	assert_int_equal(seal_set_volume(&s, 0, true), 0);
	seal_pass(&s, 2000);
	assert_true(seal_volume(&s)->seal_request);
	s.facts.stale = 0;
	s.facts.use.requested = 1;
	seal_pass(&s, 2000);
	assert_string_equal(seal_status_of(&s)->volumes[0]->sealing->state, "requested");
	s.facts.use.requested = 0;
	seal_pass(&s, 1000);
	assert_false(seal_volume(&s)->seal_request);
	desk_close(&s.d);
}

static void an_exemption_covers_the_layers_that_the_volume_reads(void **state)
{
	struct mdm_state *st;
	struct seal_desk s;
	Pb__Volume *vol, *clone;

	seal_open_sealed(&s, 3);
	st = s.d.c.st;
	vol = seal_volume(&s);
	mdm_layer_ensure(st, vol);
	clone = mdm_volume_derive(st, vol, mdm_layer_add_child(st, vol->node));
	mdm_set_string(&clone->name, "clone");
	mdm_add(st, PB__KIND__KIND_VOLUME, clone);
	vol->layer = mdm_layer_add_child(st, vol->node);
	assert_int_equal(seal_set_volume(&s, PB__TOGGLE__TOGGLE_OFF, false), 0);
	assert_true(mdm_layer(st, vol->layer)->no_seal && mdm_layer(st, vol->node)->no_seal);
	assert_false(mdm_layer(st, clone->layer)->no_seal);
	assert_int_equal(seal_set_volume(&s, 0, true), ASH_E_STATE);
	assert_int_equal(seal_set_volume(&s, PB__TOGGLE__TOGGLE_ON, true), 0);
	assert_false(mdm_layer(st, vol->node)->no_seal);
	assert_int_equal(mdm_layer(st, vol->node)->seal_request, vol->seal_request);
	assert_int_equal(mdm_layer(st, clone->layer)->seal_request, 0);
	desk_close(&s.d);
}

/* Three primaries report 1,800 MiB in all, which take 900 MiB raw. The pool holds 1,459. */
static void fill_with_sealed_data(struct seal_desk *s)
{
	s->facts.use.stubs = s->facts.by_margin[1] = 600;
	s->facts.use.sealed_bytes = 600 * MIB;
	s->facts.use.shard_bytes = s->facts.used_bytes = s->facts.shard_bytes = 300 * MIB;
	seal_pass(s, 2000);
}

static void shards_are_used_space_but_no_replica(void **state)
{
	const Pb__PoolStatus *pool;
	struct seal_desk s;
	bool known;

	seal_open_sealed(&s, 3);
	seal_pool(&s)->sealing->compression = PB__COMPRESSION__COMPRESSION_ZSTD;
	fill_with_sealed_data(&s);
	pool = seal_status_of(&s)->pools[0];
	assert_int_equal(pool->capacity->shards, 900 * MIB);
	assert_int_equal(pool->capacity->used, 450 * MIB);
	assert_int_equal(pool->capacity->free, pool->capacity->usable - 450 * MIB);
	assert_int_equal(pool->sealing->raw_percent, 50);
	assert_int_equal(s.cli->reply->query->volumes[0]->allocated, 1800 * MIB);
	assert_int_equal(ctl_pool_used(s.d.svc, s.d.c.pool, &known), 0);
	assert_true(ledger_of(s.d.svc)->known);
	desk_close(&s.d);
}

static uint64_t usable_mib(struct seal_desk *s, uint64_t pool)
{
	return ledger_limits(s->d.svc, mdm_pool(s->d.c.st, pool), NULL).capacity / MIB;
}

static void set_size(struct seal_desk *s, unsigned server, uint64_t mib)
{
	mdm_device(s->d.c.st, s->d.c.dev[server])->capacity = mib * MIB;
}

static void small_servers_limit_a_wide_code(void **state)
{
	struct seal_desk s;
	uint64_t even, pool;

	seal_open_sealed(&s, 4);
	pool = s.d.c.pool;
	for (unsigned i = 0; i < 4; i++)
		set_size(&s, i, 1000);
	even = usable_mib(&s, pool);

	/* With a server to spare, the two small ones share a position. */
	for (unsigned i = 0; i < 4; i++)
		set_size(&s, i, i < 2 ? 700 : 1300);
	assert_int_equal(usable_mib(&s, pool), even);
	for (unsigned i = 0; i < 4; i++)
		set_size(&s, i, i < 2 ? 400 : 1600);
	assert_in_range(usable_mib(&s, pool), even * 6 / 10 - 1, even * 6 / 10 + 1);
	assert_int_equal(seal_set_code(&s, "3+1", false), 0);
	assert_non_null(strstr(s.cli->reply->admin->note, "smaller servers limit"));
	assert_in_range(usable_mib(&s, pool), even * 4 / 10 - 1, even * 4 / 10 + 1);
	s.facts.used_bytes = s.facts.shard_bytes = 330 * MIB;
	seal_pass(&s, 1000);
	assert_true(desk_status_says(&s.d, "their size limits the shards"));

	/* Thick volumes are never sealed. */
	seal_volume(&s)->thin = false;
	assert_in_range(usable_mib(&s, pool), 1023 + (even - 1024) * 4 / 10,
			1025 + (even - 1024) * 4 / 10);
	seal_volume(&s)->thin = true;
	desk_close(&s.d);
}

static void unsealing_needs_room_for_the_mirrors(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 3);
	fill_with_sealed_data(&s);
	assert_int_equal(seal_set_code(&s, "off", false), ASH_E_CAPACITY);
	SAYS(s.cli, "294.7 MiB are missing");
	assert_int_equal(seal_set_volume(&s, PB__TOGGLE__TOGGLE_OFF, false), ASH_E_CAPACITY);
	s.facts.use.stubs = 400;
	seal_pass(&s, 1000);
	assert_int_equal(seal_set_code(&s, "off", false), 0);
	s.facts.use.to_unseal = 400;
	seal_pass(&s, 1000);
	assert_int_equal(seal_status_of(&s)->pools[0]->capacity->reserved_migration, 750 * MIB);
	assert_int_equal(ask_work(&s.d, "unseal").chunks_left, 1200);

	for (unsigned spare_mib = 200; spare_mib <= 800; spare_mib += 600) {
		desk_servers[0].stats.kept = spare_mib * MIB; /* 724 MiB are free */
		seal_pass(&s, 500);
		assert_int_equal(desk_status_says(&s.d, "cannot be unsealed"), spare_mib > 724);
	}
	desk_close(&s.d);
}

static void delayed_overwrites_name_the_volume(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 3);
	s.facts.use.overwrites_delayed = 5;
	seal_pass(&s, 1000);
	assert_true(desk_status_says(&s.d, "`ashlar volume set v1 --seal off`"));
	seal_pass(&s, 61000);
	assert_false(desk_status_says(&s.d, "writes to volume"));
	desk_close(&s.d);
}

static void take_snapshot(struct seal_desk *s)
{
	COMMAND(cmd, c, Snapshot, SNAPSHOT, CMD_SNAPSHOT, snapshot);
	COMMAND(next, step, CutStep, CUT_STEP, CMD_CUT_STEP, cut_step);
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;

	def.volume = seal_volume(s)->id;
	c.defs = &defs;
	c.n_defs = 1;
	assert_int_equal(run(&s->d.c, &cmd), 0);
	for (const Pb__Cut *cut; (cut = mdm_cut_of(s->d.c.st, def.volume));) {
		step.cut = cut->id;
		step.phase = cut->phase + 1;
		assert_int_equal(run(&s->d.c, &next), 0);
	}
}

static void a_snapshot_is_not_blamed_for_the_writes_before_it(void **state)
{
	struct seal_desk s;

	seal_open_sealed(&s, 3);
	s.facts.use.overwrites_delayed = 5;
	seal_pass(&s, 1000);
	take_snapshot(&s);
	assert_true(desk_status_says(&s.d, "`ashlar volume set v1 --seal off`"));
	desk_close(&s.d);
}

static void waiting_writes_and_merges_name_the_full_cold_pool(void **state)
{
	struct seal_desk s;
	uint64_t hot, cold;

	seal_open_sealed(&s, 3);
	hot = s.d.c.pool;
	cold = s.d.c.pool = add_pool(&s.d.c, "cold", s.d.c.domain, GROUPS);
	for (unsigned i = 0; i < 3; i++)
		add_server(&s.d, 0);
	s.d.c.pool = hot;
	seal_pass(&s, 1000);
	assert_int_equal(seal_set_cold_pool(&s, cold), 0);
	s.facts.use.merge_lacks_room = true;
	seal_pass(&s, 1000);
	assert_true(desk_status_says(&s.d, "snapshots waits, because too few devices of \"cold\""));
	s.facts.use.overwrites_delayed = s.facts.use.no_holder = 5;
	seal_pass(&s, 1000);
	assert_true(desk_status_says(&s.d, "of the cold pool \"cold\""));
	assert_false(desk_status_says(&s.d, "--seal off"));
	desk_close(&s.d);
}

static void overlays_that_come_and_go_raise_one_alert(void **state)
{
	unsigned alerts = 0;
	struct seal_desk s;

	seal_open_sealed(&s, 3);
	for (unsigned i = 0; i < 6; i++) {
		s.facts.used_bytes = i % 2 ? 100 * MIB : 900 * MIB;
		seal_pass(&s, 5000);
	}
	for (size_t i = 0; i < s.d.c.st->events_count; i++)
		alerts += !strcmp(s.d.c.st->events[i]->code, "POOL_HIGH") ||
			  !strcmp(s.d.c.st->events[i]->code, "POOL_CRITICAL");
	assert_int_equal(alerts, 1);
	desk_close(&s.d);
}

static void a_migration_takes_the_targets_settings_and_waits_for_the_shards(void **state)
{
	COMMAND(cmd, c, Migrate, MIGRATE, CMD_MIGRATE, migrate);
	const Pb__Pool *table;
	struct seal_desk s;
	uint64_t source;

	seal_open_sealed(&s, 3);
	source = s.d.c.pool;
	c.pool = s.d.c.pool = add_pool(&s.d.c, "pool2", s.d.c.domain, GROUPS);
	add_server(&s.d, 0);
	add_server(&s.d, 0);
	s.d.c.pool = source;
	c.volume = seal_volume(&s)->id;
	fill_with_sealed_data(&s);
	assert_int_equal(seal_ask(&s, &cmd), ASH_E_CAPACITY);
	s.facts.use.stubs = 10;
	seal_pass(&s, 1000);
	assert_int_equal(seal_ask(&s, &cmd), 0);
	s.facts.use.to_unseal = 10;
	seal_pass(&s, 5000);
	table = mdm_pool(s.d.c.st, MDM_PLACED_BY(seal_volume(&s)));
	assert_non_null(table->table);
	assert_false(mdm_pool_seals(table));
	assert_true(mdm_pool_has_holder(table, source));
	assert_int_equal(seal_check_arrived(s.d.svc, table).code, ASH_E_STALE);
	s.facts.use.stubs = s.facts.use.to_unseal = 0;
	seal_pass(&s, 1000);
	assert_int_equal(seal_check_arrived(s.d.svc, table).code, 0);
	desk_close(&s.d);
}

/* As seal_pass(), but the replicas of the migrating volume move too. */
static void pass_migrating(struct seal_desk *s, unsigned ms)
{
	uint64_t pool = s->d.c.pool;
	unsigned built = 0;

	for (unsigned t = 0; t < ms; t += 100) {
		seal_pass(s, 100);
		s->d.c.pool = MDM_PLACED_BY(seal_volume(s));
		primaries_work(&s->d, &built);
		s->d.c.pool = pool;
	}
}

static void a_target_rebalances_while_sealed_chunks_have_yet_to_move(void **state)
{
	COMMAND(cmd, c, Migrate, MIGRATE, CMD_MIGRATE, migrate);
	struct seal_desk s;
	uint64_t source;

	seal_open_sealed(&s, 3);
	source = s.d.c.pool;
	c.volume = seal_volume(&s)->id;
	c.pool = s.d.c.pool = add_pool(&s.d.c, "pool2", s.d.c.domain, GROUPS);
	add_server(&s.d, 0);
	add_server(&s.d, 0);
	s.facts.use.to_unseal = 10;
	assert_int_equal(seal_ask(&s, &cmd), 0);
	pass_migrating(&s, 10000);
	assert_int_equal(seal_status_of(&s)->migrations[0]->pgs_left, 0);
	add_server(&s.d, 0);
	pass_migrating(&s, 9000);
	assert_int_equal(mdm_pool(s.d.c.st, source)->n_migrations, 1);
	assert_in_range(copies_on(&s.d, s.d.c.dev[5], false), 10, 11);
	desk_close(&s.d);
}

static void a_rebalance_of_the_target_does_not_restore_the_third_replica(void **state)
{
	COMMAND(cmd, c, Migrate, MIGRATE, CMD_MIGRATE, migrate);
	COMMAND(set_cmd, set, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;
	struct seal_desk s;
	uint64_t table;

	seal_open_sealed(&s, 4);
	set.pool = s.d.c.pool;
	set.layout = &layout;
	layout.replicas = 3;
	assert_int_equal(seal_ask(&s, &set_cmd), 0);
	seal_pass(&s, 10000);
	c.volume = seal_volume(&s)->id;
	c.pool = s.d.c.pool = add_pool(&s.d.c, "pool2", s.d.c.domain, GROUPS);
	add_server(&s.d, 0);
	add_server(&s.d, 0);
	s.facts.use.to_unseal = 10;
	assert_int_equal(seal_ask(&s, &cmd), 0);
	pass_migrating(&s, 10000);
	table = MDM_PLACED_BY(seal_volume(&s));
	add_server(&s.d, 0);
	set.layout = NULL;
	for (set.rebuild_grace_ms = 60000; set.rebuild_grace_ms < 60060; set.rebuild_grace_ms++) {
		assert_int_equal(seal_ask(&s, &set_cmd), 0);
		assert_int_equal(ash_pool_replicas(mdm_pool(s.d.c.st, table)), 2);
		pass_migrating(&s, 100);
	}
	assert_int_not_equal(copies_on(&s.d, s.d.c.dev[6], false), 0);
	desk_close(&s.d);
}

/* 900 chunks of 2+1 take 675 MiB of a target that holds less than their 900 MiB as mirrors. */
static void a_migrations_sealed_chunks_stay_charged_to_its_target(void **state)
{
	COMMAND(cmd, c, Migrate, MIGRATE, CMD_MIGRATE, migrate);
	struct seal_desk s;
	uint64_t source, charged;

	seal_open_sealed(&s, 3);
	source = s.d.c.pool;
	c.volume = seal_volume(&s)->id;
	c.pool = s.d.c.pool = add_pool(&s.d.c, "pool2", s.d.c.domain, GROUPS);
	for (unsigned i = 0; i < 3; i++)
		add_server(&s.d, 0);
	for (unsigned i = 3; i < 6; i++)
		mdm_device(s.d.c.st, s.d.c.dev[i])->capacity = 600 << 20;
	assert_int_equal(seal_set_code(&s, "2+1", false), 0);
	s.d.c.pool = source;
	s.facts.use.stubs = s.facts.by_margin[1] = 300;
	s.facts.use.sealed_bytes = 300 << 20;
	s.facts.use.shard_bytes = 450 << 20;
	seal_pass(&s, 1000);
	assert_int_equal(seal_ask(&s, &cmd), 0);
	for (unsigned ms = 0; !mdm_pool(s.d.c.st, source)->migrations[0]->table; ms++) {
		assert_true(ms < 5000);
		desk_pass(&s.d, 1);
	}
	charged = ledger_account(s.d.svc, mdm_pool(s.d.c.st, c.pool)).taken;
	assert_int_equal(charged >> 20, 675);
	s.d.c.pool = c.pool;
	assert_int_equal(seal_set_code(&s, "off", false), ASH_E_CAPACITY);
	desk_close(&s.d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(bad_codes_are_refused),
		cmocka_unit_test(a_refusal_offers_only_codes_that_are_accepted),
		cmocka_unit_test(weakening_needs_force),
		cmocka_unit_test(fault_sets_and_sites_limit_the_code),
		cmocka_unit_test(numbers_come_with_the_feature_and_are_never_reused),
		cmocka_unit_test(numbers_that_stubs_name_are_skipped),
		cmocka_unit_test(nothing_is_proposed_without_the_feature),
		cmocka_unit_test(a_request_ends_when_every_primary_has_finished),
		cmocka_unit_test(an_exemption_covers_the_layers_that_the_volume_reads),
		cmocka_unit_test(shards_are_used_space_but_no_replica),
		cmocka_unit_test(small_servers_limit_a_wide_code),
		cmocka_unit_test(unsealing_needs_room_for_the_mirrors),
		cmocka_unit_test(delayed_overwrites_name_the_volume),
		cmocka_unit_test(a_snapshot_is_not_blamed_for_the_writes_before_it),
		cmocka_unit_test(waiting_writes_and_merges_name_the_full_cold_pool),
		cmocka_unit_test(overlays_that_come_and_go_raise_one_alert),
		cmocka_unit_test(a_target_rebalances_while_sealed_chunks_have_yet_to_move),
		cmocka_unit_test(a_rebalance_of_the_target_does_not_restore_the_third_replica),
		cmocka_unit_test(a_migrations_sealed_chunks_stay_charged_to_its_target),
		cmocka_unit_test(a_migration_takes_the_targets_settings_and_waits_for_the_shards),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
