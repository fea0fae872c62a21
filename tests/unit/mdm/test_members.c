/* SPDX-License-Identifier: MIT */
/* Members of the MDM cluster come, go and die, and at every moment a majority can decide. */
#include "cmd.h"
#include "common/base/prng.h"
#include "mdm/core/state/members.h"

#define MACHINES 32

/* Whoever takes part in the log, as a leader sees it, and the list that it is to follow. */
struct world {
	struct cluster c;
	struct ash_prng rng;
	struct mdm_peer peer[MEMBERS_PEERS_MAX];
	size_t peers;
	uint64_t leader, next_id;
	bool dead[64], gone[64];	     /* by id; gone: another one is on its machine */
	char address[MEMBERS_PEERS_MAX][32]; /* of peer[i] */
};

static const Pb__MdmMember *listed(const struct world *w, uint64_t id)
{
	return mdm_find(w->c.st, PB__KIND__KIND_MDM, id);
}

static struct mdm_peer *peer_of(struct world *w, uint64_t id)
{
	for (size_t i = 0; i < w->peers; i++)
		if (w->peer[i].id == id)
			return &w->peer[i];
	return NULL;
}

/* The list becomes those ids, each at the machine of that number; the last digit of a raft address.
 */
static void set_list(struct world *w, const uint64_t *ids, const unsigned *machine, size_t count)
{
	Pb__MdmMember m[5], *list[5];
	char name[5][16], address[5][32];
	COMMAND(cmd, c, MdmSet, MDM_SET, CMD_MDM_SET, mdm_set);

	for (size_t i = 0; i < count; i++) {
		pb__mdm_member__init(&m[i]);
		snprintf(name[i], sizeof(name[i]), "mdm%llu", (unsigned long long)ids[i]);
		snprintf(address[i], sizeof(address[i]), "10.0.0.%u:9011", machine[i]);
		m[i].id = ids[i];
		m[i].name = name[i];
		m[i].raft_address = address[i];
		list[i] = &m[i];
	}
	c.members = list;
	c.n_members = count;
	assert_int_equal(run(&w->c, &cmd), 0);
}

static unsigned alive(const struct world *w, unsigned *ret_votes)
{
	unsigned n = 0;

	*ret_votes = 0;
	for (size_t i = 0; i < w->peers; i++)
		if (w->peer[i].part == MDM_PART_VOTES) {
			++*ret_votes;
			n += !w->dead[w->peer[i].id];
		}
	return n;
}

static void assert_majority(const struct world *w)
{
	unsigned votes, n = alive(w, &votes);

	assert_true(n > votes / 2);
}

static void start(struct world *w, unsigned members)
{
	uint64_t ids[5] = {0};
	unsigned machine[5] = {0};

	memset(w, 0, sizeof(*w));
	new_system(&w->c);
	w->next_id = 10;
	for (unsigned i = 0; i < members; i++) {
		ids[i] = w->next_id++;
		machine[i] = i;
		w->peer[i] =
			(struct mdm_peer){.id = ids[i], .part = MDM_PART_VOTES, .recent = true};
	}
	set_list(w, ids, machine, members);
	w->peers = members;
	w->leader = ids[0];
	for (unsigned i = 0; i < members; i++)
		snprintf(w->address[i], sizeof(w->address[i]), "%s",
			 listed(w, ids[i])->raft_address);
}

/* What the leader hears. */
static void look(struct world *w)
{
	for (size_t i = 0; i < w->peers; i++) {
		struct mdm_peer *p = &w->peer[i];

		p->address = w->address[i];
		p->recent = !w->dead[p->id] && p->part != MDM_PART_NONE;
		if (p->recent)
			p->behind /= 8;
	}
}

static void take(struct world *w, const struct mdm_step *s)
{
	struct mdm_peer *p = peer_of(w, s->id);
	size_t i = (size_t)(p - w->peer);

	switch (s->kind) {
	case MDM_STEP_ADD:
		assert_null(p);
		for (i = 0; i < w->peers; i++) /* as the log demands */
			assert_string_not_equal(w->address[i], listed(w, s->id)->raft_address);
		if (w->dead[s->id])
			return;
		snprintf(w->address[w->peers], sizeof(w->address[0]), "%s",
			 listed(w, s->id)->raft_address);
		w->peer[w->peers++] = (struct mdm_peer){.id = s->id, .behind = 9999};
		return;
	case MDM_STEP_FOLLOW:
		p->part = MDM_PART_FOLLOWS;
		return;
	case MDM_STEP_VOTE:
		assert_false(w->dead[s->id]);
		p->part = MDM_PART_VOTES;
		return;
	case MDM_STEP_REMOVE:
		assert_null(listed(w, s->id));
		assert_int_not_equal(s->id, w->leader);
		w->peer[i] = w->peer[--w->peers];
		memcpy(w->address[i], w->address[w->peers], sizeof(w->address[0]));
		return;
	case MDM_STEP_HAND_ON:
		assert_false(w->dead[s->id]);
		w->leader = s->id;
	}
}

/* One step, any of those that are possible; false if there was none. */
static bool turn(struct world *w, bool first)
{
	struct mdm_step step[MEMBERS_PEERS_MAX];
	size_t n;

	look(w);
	n = members_steps(w->c.st, w->leader, w->peer, w->peers, step);
	if (!n)
		return false;
	take(w, &step[first ? 0 : ash_prng_below(&w->rng, n)]);
	assert_majority(w);
	return true;
}

static void settle(struct world *w)
{
	for (int i = 0; i < 200 && members_left(w->c.st, w->peer, w->peers); i++)
		turn(w, false);
	assert_int_equal(members_left(w->c.st, w->peer, w->peers), 0);
	for (size_t i = 0; i < w->peers; i++)
		assert_true(w->peer[i].part == MDM_PART_VOTES && listed(w, w->peer[i].id));
	assert_non_null(listed(w, w->leader));
}

static void from_one_to_five_and_back(void **state)
{
	static const unsigned at[] = {0, 1, 2, 3, 4};
	static const uint64_t five[] = {10, 11, 12, 13, 14}, last = 14;
	struct world w;

	start(&w, 1);
	for (size_t n = 3; n <= 5; n += 2) {
		set_list(&w, five, at, n);
		settle(&w);
		assert_int_equal(w.peers, n);
	}
	set_list(&w, five + 2, at + 2, 3);
	settle(&w); /* the leader is among those who went */
	set_list(&w, &last, at + 4, 1);
	settle(&w);
	assert_int_equal(w.leader, last);
	free_cluster(&w.c);
}

/* A second vote would only be a second machine that must not fail. */
static void nobody_votes_before_all_can(void **state)
{
	static const unsigned at[] = {0, 1, 2};
	static const uint64_t three[] = {10, 11, 12};
	struct world w;
	unsigned votes;

	start(&w, 1);
	set_list(&w, three, at, 3);
	w.dead[12] = true;
	for (int i = 0; i < 50; i++)
		turn(&w, false);
	alive(&w, &votes);
	assert_int_equal(votes, 1);
	w.dead[12] = false;
	settle(&w);
	free_cluster(&w.c);
}

/* Two of three are left. The new one comes to another machine, or to that of the dead one. */
static void a_dead_one_is_replaced(void **state)
{
	static const uint64_t now[] = {10, 12, 20};
	struct world w;

	for (unsigned machine = 1; machine <= 3; machine += 2) {
		const unsigned at[] = {0, 2, machine};

		start(&w, 3);
		w.dead[11] = true;
		set_list(&w, now, at, 3);
		settle(&w);
		free_cluster(&w.c);
	}
}

/* Two MDMs do not run at one address: a new one comes where nobody is, or in place of a dead one.
 */
static bool is_free(struct world *w, unsigned machine, const bool *used)
{
	char address[32];

	snprintf(address, sizeof(address), "10.0.0.%u:9011", machine);
	for (size_t i = 0; i < w->peers; i++)
		if (!strcmp(w->address[i], address) && !w->dead[w->peer[i].id])
			return false;
	return !used[machine];
}

static void take_machines(struct world *w)
{
	for (size_t i = 0; i < w->peers; i++)
		MDM_EACH(w->c.st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
			w->gone[w->peer[i].id] |=
				m->id != w->peer[i].id && !strcmp(w->address[i], m->raft_address);
}

/* A list as an administrator may ask for: a majority of it lives. */
static void random_list(struct world *w)
{
	size_t count = 1 + 2 * ash_prng_below(&w->rng, 3), n = 0, there = 0;
	bool used[MACHINES] = {false};
	unsigned machine[5];
	uint64_t ids[5];

	MDM_EACH(w->c.st, PB__KIND__KIND_MDM, Pb__MdmMember, m) {
		if (n == count || ash_prng_below(&w->rng, 3) == 0)
			continue;
		ids[n] = m->id;
		machine[n] = (unsigned)strtoul(m->raft_address + 7, NULL, 10);
		there += !w->dead[m->id] && peer_of(w, m->id);
		used[machine[n++]] = true;
	}
	for (; n < count; n++) {
		do
			machine[n] = (unsigned)ash_prng_below(&w->rng, MACHINES);
		while (!is_free(w, machine[n], used));
		used[machine[n]] = true;
		ids[n] = w->next_id++;
		there++;
	}
	if (there > count / 2)
		set_list(w, ids, machine, count);
	take_machines(w);
}

/* As long as the others can do without it. */
static void random_death(struct world *w)
{
	uint64_t id = w->peer[ash_prng_below(&w->rng, w->peers)].id;
	unsigned votes;

	if (id == w->leader || w->gone[id])
		return;
	w->dead[id] = !w->dead[id];
	if (alive(w, &votes) <= votes / 2)
		w->dead[id] = false;
}

static void random_leader(struct world *w)
{
	const struct mdm_peer *p = &w->peer[ash_prng_below(&w->rng, w->peers)];

	if (p->part == MDM_PART_VOTES && !w->dead[p->id])
		w->leader = p->id;
}

static void a_majority_is_there_whatever_happens(void **state)
{
	for (uint64_t seed = 1; seed <= 3000; seed++) {
		struct world w;

		start(&w, 1 + 2 * (unsigned)(seed % 3));
		ash_prng_seed(&w.rng, seed);
		for (int i = 0; i < 60 && w.next_id < 60; i++) {
			if (ash_prng_below(&w.rng, 12) == 0)
				random_list(&w);
			if (ash_prng_below(&w.rng, 8) == 0)
				random_death(&w);
			if (ash_prng_below(&w.rng, 10) == 0)
				random_leader(&w);
			turn(&w, false);
		}
		memcpy(w.dead, w.gone, sizeof(w.dead));
		settle(&w);
		free_cluster(&w.c);
	}
}

/* Both have looked at the same list; the second one must not undo what the first one did. */
static void two_administrators_at_once(void **state)
{
	static const uint64_t old[] = {10, 11, 12}, one = 10;
	static const unsigned at = 0;
	struct world w;
	COMMAND(cmd, c, MdmSet, MDM_SET, CMD_MDM_SET, mdm_set);

	start(&w, 3);
	c.members = (Pb__MdmMember *[]){ash_pb_clone(listed(&w, 11))};
	c.n_members = 1;
	c.before = (uint64_t *)old;
	c.n_before = 3;
	set_list(&w, &one, &at, 1);
	assert_int_equal(run(&w.c, &cmd), ASH_E_STATE);
	assert_non_null(strstr(w.c.res.err.message, "changed concurrently"));
	assert_non_null(listed(&w, 10));
	ash_pb_free(c.members[0]);
	free_cluster(&w.c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(from_one_to_five_and_back),
		cmocka_unit_test(nobody_votes_before_all_can),
		cmocka_unit_test(a_dead_one_is_replaced),
		cmocka_unit_test(a_majority_is_there_whatever_happens),
		cmocka_unit_test(two_administrators_at_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
