// SPDX-License-Identifier: MIT
/* The replication protocol between two clusters: members, role changes, and random histories. */
#include "common/base/prng.h"
#include "mdm/core/apply/replication/verification.h"
#include "mdm/core/state/snapshots/vtree.h"
#include "tests/unit/sdr/pair.h"
#include "tests/unit/sdr/slices.h"

#define HISTORIES 150
#define HISTORY_STEPS 120

static void an_emptied_group_releases_everything_and_follows_its_source(void **state)
{
	assert_int_equal(site_write(b, named(b, "v"), 0, 2), ASH_E_DENIED);
	assert_int_equal(set(a, 0, PB__TOGGLE__TOGGLE_ON), 0);
	assert_int_equal(change_member(a, OP(REMOVE_VOLUMES), first, 0), 0);
	site_settle(a);
	for (struct site *s = a; s <= b; s++)
		assert_int_equal(s->c.st->table[PB__KIND__KIND_VOLUME].count, 1);
	put(b, "v", 2);
	assert_int_equal(site_order(a, OP(DELETE), NULL), 0);
	b->unix_ms += 10000;
	site_settle(a);
	assert_null(site_group(b));
}

static bool is_adopted(uint64_t source, uint64_t target)
{
	bool adopted;

	assert_int_equal(change_member(a, OP(ADD_VOLUMES), source, target), 0);
	site_settle(a);
	adopted = site_group(a)->version == site_group(b)->version;
	if (!adopted)
		assert_int_equal(change_member(a, OP(REMOVE_VOLUMES), source, 0), 0);
	assert_replicates(a);
	return adopted;
}

static void a_peer_gets_only_unused_volumes_and_only_with_permission(void **state)
{
	uint64_t source = site_add_volume(a, "w"), unused = site_add_volume(b, "unused");
	uint64_t used = site_add_volume(b, "used");

	put(a, "w", 5);
	put(b, "used", 6);
	assert_false(is_adopted(source, unused));
	site_grant_control(b);
	assert_false(is_adopted(source, used));
	assert_false(is_adopted(source, named(b, "v")));
	assert_false(is_adopted(source, 12345));
	assert_true(is_adopted(source, unused));
	assert_int_equal(value(b, "unused"), 5);
	assert_int_equal(value(b, "used"), 6);
}

static void a_withdrawn_pair_can_be_made_again_at_once(void **state)
{
	uint64_t source = site_add_volume(a, "w"), target = site_add_volume(b, "w");

	site_grant_control(b);
	put(a, "w", 7);
	assert_int_equal(change_member(a, OP(ADD_VOLUMES), source, target), 0);
	site_poll(a);
	assert_true(site_step(a));
	assert_int_equal(site_group(b)->n_members, 2);
	assert_int_equal(change_member(a, OP(REMOVE_VOLUMES), source, 0), 0);
	assert_true(is_adopted(source, target));
	assert_replicates(a);
	assert_int_equal(site_read(b, target).block[0], 7);
}

static void promotion_releases_a_volume_that_has_no_copy(void **state)
{
	site_grant_control(b);
	site_add_volume(a, "w");
	put(a, "w", 5);
	assert_int_equal(change_member(a, OP(ADD_VOLUMES), named(a, "w"), site_add_volume(b, "w")),
			 0);
	assert_true(site_step(a));
	assert_int_equal(site_write(b, named(b, "w"), 0, 2), ASH_E_DENIED);
	assert_int_equal(forced(b, OP(PROMOTE), 0), 0);
	site_settle(a);
	assert_int_equal(forced(a, OP(FAILBACK), 0), 0);
	assert_replicates(b);
	assert_int_equal(site_group(a)->n_members, 1);
	assert_int_equal(value(a, "w"), 5);
}

static void promotion_to_an_older_point_keeps_the_others(void **state)
{
	assert_int_equal(set(a, 10, PB__TOGGLE__TOGGLE_KEEP), 0);
	put(a, "v", 2);
	sync_from(a);
	put(a, "v", 3);
	assert_int_equal(change_member(a, OP(ADD_VOLUMES), site_add_volume(a, "later"), 0), 0);
	sync_from(a);
	assert_int_equal(forced(b, OP(PROMOTE), 1), 0);
	assert_null(mdm_group_of_member(b->c.st, named(b, "later")));
	site_settle(a);
	assert_int_equal(forced(a, OP(FAILBACK), 0), 0);
	assert_replicates(b);
	assert_int_equal(value(a, "v"), 1);
	assert_int_equal(value(b, "v-g-2"), 2);
	assert_int_equal(value(b, "v-g-3"), 3);
}

static void a_lower_keep_frees_points_without_a_new_one(void **state)
{
	sync_from(a);
	sync_from(a);
	assert_int_equal(site_group(b)->n_points, 3);
	assert_int_equal(set(a, 1, PB__TOGGLE__TOGGLE_KEEP), 0);
	site_settle(a);
	assert_int_equal(site_group(b)->n_points, 1);
	assert_int_equal(site_group(b)->points[0]->number, 3);
}

static void a_new_volume_does_not_delay_the_points_of_the_others(void **state)
{
	assert_int_equal(change_member(a, OP(ADD_VOLUMES), site_add_volume(a, "w"), 0), 0);
	assert_true(site_step(a));
	for (uint64_t n = 1; n <= SITE_BLOCKS; n++) {
		assert_int_equal(site_group(b)->n_members, 1);
		put(a, "v", 10 + n);
		for (size_t i = 0; i < SITE_BLOCKS; i++)
			assert_int_equal(site_write(a, named(a, "w"), i, (n + i) % 3), 0);
		assert_true(site_step(a) && site_step(a));
		assert_int_equal(value(b, "v"), 10 + n);
	}
	assert_int_equal(site_group(b)->n_members, 2);
	assert_replicates(a);
}

static void a_failover_keeps_the_history_until_the_peer_has_one(void **state)
{
	sync_from(a);
	assert_int_equal(site_order(a, OP(FAILOVER), NULL), 0);
	site_settle(a);
	assert_int_equal(site_group(b)->points[0]->number, 2);
	sync_from(b);
	sync_from(b);
	assert_int_equal(site_group(b)->n_points, 1);
}

static void points_keep_their_age_when_the_clock_is_set_back(void **state)
{
	uint64_t taken_ms = site_group(b)->points[0]->unix_ms;
	COMMAND(cmd, body, Clock, CLOCK, CMD_CLOCK, clock);

	body.op = PB__CLOCK_OP__CLOCK_ACCEPT;
	body.offset_ms = -86400000;
	assert_int_equal(site_run(b, &cmd), 0);
	assert_int_equal(site_group(b)->points[0]->unix_ms, taken_ms - 86400000);
}

/* Afterwards a has 2 and b has 3. */
static void diverge(bool planned)
{
	put(a, "v", 2);
	assert_int_equal(planned ? switch_over(a) : forced(b, OP(PROMOTE), 0), 0);
	site_settle(a);
	assert_int_equal(value(b, "v"), planned ? 2 : 1);
	put(b, "v", 3);
	sync_from(b);
	assert_int_equal(value(a, "v"), 2);
	assert_true(site_group(b)->took_over && !site_group(a)->took_over);
}

static void each_side_can_end_a_failover_in_each_direction(void **state)
{
	for (unsigned bits = 0; bits < 8; bits++) {
		struct site *winner = &sites[bits & 1], *loser = winner->other;
		bool planned = bits & 2, by_claim = bits & 4;

		tear_down(state);
		set_up(state);
		diverge(planned);
		if (by_claim) {
			assert_int_equal(claim(winner), 0);
			site_settle(a);
			assert_true(site_group(winner)->claim);
			site_grant_control(loser);
		} else if (!planned) {
			assert_int_equal(forced(loser, OP(FAILBACK), 0), 0);
		} else {
			assert_int_equal(loser == a ? set(a, 0, PB__TOGGLE__TOGGLE_OFF)
						    : site_order(b, OP(HAND_BACK), NULL),
					 0);
		}
		site_settle(a);
		assert_true(site_group(loser)->common);
		assert_replicates(winner);
		assert_int_equal(value(loser, "v"), winner == a ? 2 : 3);
		if (!planned || loser == b)
			assert_int_equal(
				site_read(loser, site_group(loser)->diverged_snapshots[0]).block[0],
				winner == a ? 3 : 2);
	}
}

static void a_claim_does_not_survive_another_promotion(void **state)
{
	site_grant_control(b);
	diverge(false);
	assert_int_equal(claim(a), 0);
	site_poll(b);
	while (site_step(b))
		continue;
	assert_false(is_source(b));
	assert_int_equal(forced(b, OP(PROMOTE), 0), 0);
	for (site_poll(b); site_step(b);)
		continue;
	site_settle(a);
	assert_true(is_source(b) && site_group(b)->conflict && !site_group(a)->claim);
}

/* ---------------------------------------------------------------- random histories */

struct history {
	struct ash_prng rng;
	uint64_t written;
	bool promoted; /* by force, or blocks were damaged, so writes may be lost */
	struct image truth;
};

static void write_randomly(struct history *h, struct site *s)
{
	const Pb__ReplicationGroup *g = site_group(s);
	uint64_t volume = g->members[ash_prng_below(&h->rng, g->n_members)]->volume;
	size_t block = ash_prng_below(&h->rng, SITE_BLOCKS);
	struct image before = site_read(s, named(s, "v"));

	if (site_write(s, volume, block, ++h->written))
		return;
	/* A writable site has every earlier write. */
	assert_true(h->promoted || !memcmp(&before, &h->truth, sizeof(before)));
	h->truth = site_read(s, named(s, "v"));
}

static void change_members(struct history *h, struct site *s, bool may_force)
{
	const Pb__ReplicationGroup *g = site_group(s);
	uint64_t last = g->members[g->n_members - 1]->volume;
	char name[32];

	if (last != named(s, "v") && ash_prng_below(&h->rng, 2)) {
		/* The peer of a conflict would bring the volume back, under a name that is taken.
		 */
		if (!may_force)
			change_member(s, OP(REMOVE_VOLUMES), last, 0);
		return;
	}
	snprintf(name, sizeof(name), "n%llu", (unsigned long long)++h->written);
	change_member(s, OP(ADD_VOLUMES), site_add_volume(s, name),
		      ash_prng_below(&h->rng, 2) ? site_add_volume(s->other, name) : 0);
}

static void operate(struct history *h, struct site *s, bool may_force)
{
	switch (ash_prng_below(&h->rng, may_force ? 12 : 8)) {
	case 0:
		site_order(s, OP(FAILOVER), NULL);
		break;
	case 1:
		switch_over(s);
		break;
	case 2:
		site_order(s, OP(CANCEL_FAILOVER), NULL);
		break;
	case 3:
		set(s, 0,
		    ash_prng_below(&h->rng, 4) ? PB__TOGGLE__TOGGLE_OFF : PB__TOGGLE__TOGGLE_ON);
		break;
	case 4:
		change_members(h, s, may_force);
		break;
	case 5:
	case 6:
	case 7:
		if (ash_prng_below(&h->rng, 8))
			forced(s, OP(SYNC), 0);
		else
			forced(s, OP(SET), 0); /* discards */
		break;
	case 8:
		h->promoted |= !forced(s, OP(PROMOTE), 0);
		break;
	case 9:
		forced(s, OP(FAILBACK), 0);
		break;
	case 10:
		h->promoted |= !claim(s);
		break;
	default:
		h->promoted |= !site_order(s, OP(HAND_BACK), NULL);
	}
}

/* Some layer of @volume, or the node of one that has none. */
static uint64_t random_layer(struct history *h, const struct site *s, uint64_t volume)
{
	const Pb__Volume *vol = mdm_volume(s->c.st, volume);
	uint64_t id = vol->layer;

	while (id && mdm_layer(s->c.st, id)->parent && ash_prng_below(&h->rng, 2))
		id = mdm_layer(s->c.st, id)->parent;
	return id ? id : vol->node;
}

static void lose_data(struct history *h, struct site *s)
{
	MDM_EACH(s->c.st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		site_corrupt(s, random_layer(h, s, vol->id), ash_prng_below(&h->rng, SITE_BLOCKS),
			     ++h->written);
	mdm_note_loss(s->c.st, s->c.pool);
	assert_int_equal(set(s, 0, PB__TOGGLE__TOGGLE_KEEP), 0); /* writes the records */
	h->promoted = true;
}

/* A slice finds a block that has changed at the peer, and at least one site records that. */
static void find_difference(struct history *h, struct site *s)
{
	uint64_t sides = 1 + ash_prng_below(&h->rng, 3);
	const Pb__PointVolume *copy;
	Pb__CmdSdr *next;

	a->commands_left = b->commands_left = 0;
	if (ash_prng_below(&h->rng, 2))
		site_order(s, OP(CANCEL_VERIFY), NULL);
	if (site_order(s, OP(VERIFY), NULL) || !slice_is_next(s))
		return;
	next = sdr_slice_begin(site_group(s));
	copy = ash_point_volume(ash_group_point(site_group(s->other), next->point), next->key);
	if (copy && !next->verification->offset) {
		site_corrupt(s->other, mdm_volume(s->other->c.st, copy->snapshot)->layer,
			     ash_prng_below(&h->rng, SITE_BLOCKS), ++h->written);
		conclude(compare(s), sides & 1, sides & 2);
		h->promoted = true;
	}
	ash_pb_free(next);
}

/* A volume that a promotion has released is in the way when the peer sends its namesake. */
static void rename_released(struct site *s)
{
	COMMAND(cmd, body, VolumeSet, VOLUME_SET, CMD_VOLUME_SET, volume_set);
	char name[32];

	MDM_EACH(s->c.st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		if (*vol->name != 'n' || vol->parent || mdm_group_of_member(s->c.st, vol->id))
			continue;
		snprintf(name, sizeof(name), "released%llu", (unsigned long long)vol->id);
		body.volume = vol->id;
		body.name = name;
		assert_int_equal(site_run(s, &cmd), 0);
	}
}

/* Nor does the peer adopt such a volume a second time, or any older volume after a restore. */
static void remove_refused(struct site *s)
{
	const Pb__ReplicationGroup *g = site_group(s);

	site_order(s, OP(CANCEL_FAILOVER), NULL);
	for (size_t i = g->n_members; i-- > 0;)
		if (g->members[i]->existing &&
		    !ASH_PB_FIND(site_group(s->other), members, key, g->members[i]->key))
			change_member(s, OP(REMOVE_VOLUMES), g->members[i]->volume, 0);
}

/* Follows the advice that the status gives, and returns the source. */
static struct site *recover(const struct history *h)
{
	for (struct site *s = a; s <= b; s++) {
		assert_int_equal(set(s, 0, PB__TOGGLE__TOGGLE_OFF), 0);
		site_order(s, OP(END_CLAIM), NULL);
	}
	site_settle(a);
	for (struct site *s = a; s <= b; s++)
		assert_int_equal(set(s, 0, PB__TOGGLE__TOGGLE_OFF), 0);
	assert_true(h->promoted || is_source(a) != is_source(b));
	if (is_source(a) == is_source(b))
		assert_int_equal(forced(a, is_source(a) ? OP(FAILBACK) : OP(PROMOTE), 0), 0);
	site_settle(a);
	return is_source(a) ? a : b;
}

/* Even a backup without any group is enough, because the volumes' records describe it. */
static void assert_survives_restore(struct site *s)
{
	Pb__Replication *backup = ash_pb_clone(mdm_replication(s->c.st));
	const Pb__ReplicationGroup *was = backup->groups[0], *g;

	backup->n_groups = 0;
	restore(s, backup);
	backup->n_groups = 1;
	g = site_group(s);
	assert_true(g->role == was->role && g->epoch == was->epoch && g->common == was->common);
	assert_true(g->handover == was->handover && g->last_number == was->last_number);
	assert_true(g->n_members == was->n_members && g->n_unprotected == was->n_unprotected);
	assert_int_equal(g->n_points, was->n_points);
	for (size_t i = 0; i < g->n_points; i++)
		assert_true(g->points[i]->id == was->points[i]->id &&
			    g->points[i]->n_volumes == was->points[i]->n_volumes);
	ash_pb_free(backup);
}

static void live_through(uint64_t seed)
{
	struct history h = {.written = 1, .truth = site_read(a, first)};
	struct site *s;
	bool restores = seed % 4 >= 2, damages = seed % 8 >= 4;
	struct image last;

	ash_prng_seed(&h.rng, seed);
	site_grant_control(a);
	site_grant_control(b);
	for (unsigned i = 0; i < HISTORY_STEPS; i++) {
		unsigned choice = (unsigned)ash_prng_below(&h.rng, 10);

		s = &sites[ash_prng_below(&h.rng, 2)];
		if (!ash_prng_below(&h.rng, 8))
			s->commands_left = 1 + (unsigned)ash_prng_below(&h.rng, 3);
		if (restores && !ash_prng_below(&h.rng, 30))
			assert_survives_restore(s);
		if (damages && !ash_prng_below(&h.rng, 60))
			lose_data(&h, s);
		if (damages && !ash_prng_below(&h.rng, 3))
			find_difference(&h, s);
		if (choice < 4)
			site_step(s);
		else if (choice < 6)
			site_poll(s);
		else if (choice < 8)
			write_randomly(&h, s);
		else
			operate(&h, s, seed % 2);
	}
	s = recover(&h);
	for (int i = 0; (h.promoted || restores) && i < 2; i++) {
		rename_released(s->other);
		remove_refused(s);
		forced(s, OP(SYNC), 0); /* the peer may have been promoted at the pending point */
		s = recover(&h);	/* they may have held up a failover */
	}
	assert_replicates(s);
	last = site_read(s, named(s, "v"));
	assert_true(h.promoted || !memcmp(&last, &h.truth, sizeof(last)));
}

/*
 * Operators and daemons act in any order, on outdated views, daemons die between commands,
 * the MDM state is restored, and blocks change without a write.
 */
static void random_histories_lose_nothing_and_converge(void **state)
{
	const char *count = getenv("ASHLAR_HISTORIES");

	for (uint64_t seed = 0; seed < (count ? strtoull(count, NULL, 10) : HISTORIES); seed++) {
		if (count)
			print_message("seed %llu\n", (unsigned long long)seed);
		tear_down(state);
		set_up(state);
		live_through(seed);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(an_emptied_group_releases_everything_and_follows_its_source),
		TEST(a_peer_gets_only_unused_volumes_and_only_with_permission),
		TEST(a_withdrawn_pair_can_be_made_again_at_once),
		TEST(promotion_releases_a_volume_that_has_no_copy),
		TEST(promotion_to_an_older_point_keeps_the_others),
		TEST(a_lower_keep_frees_points_without_a_new_one),
		TEST(a_new_volume_does_not_delay_the_points_of_the_others),
		TEST(a_failover_keeps_the_history_until_the_peer_has_one),
		TEST(points_keep_their_age_when_the_clock_is_set_back),
		TEST(each_side_can_end_a_failover_in_each_direction),
		TEST(a_claim_does_not_survive_another_promotion),
		TEST(random_histories_lose_nothing_and_converge),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
