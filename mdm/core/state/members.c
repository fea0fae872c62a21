/* SPDX-License-Identifier: MIT */
#include "mdm/core/state/members.h"

#include <string.h>

/* So many missing entries are caught up with while it is made a voter. */
#define NEARLY 256

struct view {
	const struct mdm_state *st;
	const struct mdm_peer *peer;
	size_t peers;
	uint64_t self;
	unsigned votes, alive;	 /* those who vote, and of them who can be reached */
	unsigned joining, ready; /* listed and without a vote; of them who could have it at once */
	struct mdm_step *step;
	size_t steps;
};

static void put(struct view *v, enum mdm_step_kind kind, uint64_t id)
{
	if (v->steps < MEMBERS_PEERS_MAX)
		v->step[v->steps++] = (struct mdm_step){kind, id};
}

static const struct mdm_peer *find(const struct view *v, uint64_t id)
{
	for (size_t i = 0; i < v->peers; i++)
		if (v->peer[i].id == id)
			return &v->peer[i];
	return NULL;
}

static bool is_alive(const struct view *v, const struct mdm_peer *p)
{
	return p->recent || p->id == v->self;
}

static bool is_ready(const struct mdm_peer *p)
{
	return p->part == MDM_PART_FOLLOWS && p->recent && p->behind < NEARLY;
}

static bool is_listed(const struct view *v, uint64_t id)
{
	return mdm_find(v->st, PB__KIND__KIND_MDM, id) != NULL;
}

static void count(struct view *v)
{
	for (size_t i = 0; i < v->peers; i++) {
		const struct mdm_peer *p = &v->peer[i];

		if (p->part != MDM_PART_VOTES)
			continue;
		v->votes++;
		v->alive += is_alive(v, p);
	}
	MDM_EACH(v->st, PB__KIND__KIND_MDM, Pb__MdmMember, m) {
		const struct mdm_peer *p = find(v, m->id);

		if (p && p->part == MDM_PART_VOTES)
			continue;
		v->joining++;
		v->ready += p && is_ready(p);
	}
}

/* A new MDM at the address of an old one, as on new hardware. They never take part together. */
static bool is_in_the_way(const struct view *v, const struct mdm_peer *p)
{
	MDM_EACH(v->st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		if (m->id != p->id && !strcmp(m->raft_address, p->address))
			return true;
	return false;
}

static bool has_room(const struct view *v, const Pb__MdmMember *m)
{
	for (size_t i = 0; i < v->peers; i++)
		if (!strcmp(m->raft_address, v->peer[i].address))
			return false;
	return true;
}

/*
 * A vote more makes an even number odd, which is always good. An odd number becomes even: one
 * machine more that must not fail, for nothing. So from an odd number on all who join vote
 * together, that is as quickly one after the other as can be.
 */
static void let_join(struct view *v)
{
	MDM_EACH(v->st, PB__KIND__KIND_MDM, Pb__MdmMember, m) {
		const struct mdm_peer *p = find(v, m->id);

		if (!p && has_room(v, m))
			put(v, MDM_STEP_ADD, m->id);
		else if (p && p->part == MDM_PART_NONE)
			put(v, MDM_STEP_FOLLOW, m->id);
		else if (p && is_ready(p) && (v->ready == v->joining || v->votes % 2 == 0))
			put(v, MDM_STEP_VOTE, m->id);
	}
}

/* Can those who are left decide anything? */
static bool may_go(const struct view *v, const struct mdm_peer *p)
{
	unsigned votes = v->votes - 1, alive = v->alive - is_alive(v, p);

	return alive > votes / 2;
}

static void let_go(struct view *v, bool dead)
{
	for (size_t i = 0; i < v->peers; i++) {
		const struct mdm_peer *p = &v->peer[i];

		if (is_listed(v, p->id) || p->id == v->self || is_alive(v, p) == dead)
			continue;
		if (p->part != MDM_PART_VOTES)
			put(v, MDM_STEP_REMOVE, p->id);
		/* Those who join may be needed before one who lives goes. */
		else if (may_go(v, p) &&
			 (!v->joining || (dead && v->votes % 2 == 0) || is_in_the_way(v, p)))
			put(v, MDM_STEP_REMOVE, p->id);
	}
}

/* The last one to go is the leader; whoever leads then lets it. */
static void hand_on(struct view *v)
{
	const struct mdm_peer *best = NULL;

	if (v->joining || v->steps || is_listed(v, v->self))
		return;
	MDM_EACH(v->st, PB__KIND__KIND_MDM, Pb__MdmMember, m) {
		const struct mdm_peer *p = find(v, m->id);

		if (m->role == PB__MDM_ROLE__MDM_MANAGER && p && p->recent &&
		    (!best || p->behind < best->behind))
			best = p;
	}
	if (best)
		put(v, MDM_STEP_HAND_ON, best->id);
}

size_t members_steps(const struct mdm_state *st, uint64_t self, const struct mdm_peer *peer,
		     size_t peers, struct mdm_step *ret_steps)
{
	struct view v = {.st = st, .peer = peer, .peers = peers, .self = self, .step = ret_steps};

	if (!st->system)
		return 0;
	count(&v);
	let_join(&v);
	let_go(&v, true);
	let_go(&v, false);
	hand_on(&v);
	return v.steps;
}

uint32_t members_left(const struct mdm_state *st, const struct mdm_peer *peer, size_t peers)
{
	struct view v = {.st = st, .peer = peer, .peers = peers};
	uint32_t left;

	count(&v);
	left = v.joining;
	for (size_t i = 0; i < peers; i++)
		left += !is_listed(&v, peer[i].id);
	return left;
}
