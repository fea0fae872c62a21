// SPDX-License-Identifier: MIT
/*
 * Assigns replicas to devices for any replica count, with or without sites. The replicas that
 * devices lack form a shuffled deck. Cards first fill holes, then replace surplus replicas; the
 * few that fit nowhere are exchanged with replicas of other PGs.
 */
#include <assert.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "mdm/core/placement/placement_int.h"

#define DEAL_TRIES 16U	  /* cards tried per place */
#define EXCHANGE_TRIES 2U /* pairs of a card and a hole tried per place */
#define FRESH_ROUNDS 4U	  /* of exchanges that cause no extra move */
#define ROUNDS_MAX 256U

struct dealer {
	struct plan *p;
	uint32_t *order, places; /* all places, shuffled */
	uint32_t *deck, cards;	 /* devices */
	uint32_t *hole, holes;	 /* places */
};

bool plan_fits(const struct plan *p, uint32_t place, uint32_t dev)
{
	uint32_t first = place - place % p->replicas, unit = p->dev[dev].unit, at_site = 0;

	for (uint32_t i = first; i < first + p->replicas; i++) {
		uint32_t other = i == place ? PLAN_NONE : plan_unit_at(p, i);

		if (other == unit)
			return false;
		at_site += other != PLAN_NONE && p->unit[other].site == p->unit[unit].site;
	}
	return at_site < p->per_site;
}

static void put(struct plan *p, uint32_t place, uint32_t dev)
{
	assert(p->at[place] == PLAN_NONE || p->dev[p->at[place]].have > 0);
	if (p->at[place] != PLAN_NONE)
		p->dev[p->at[place]].have--;
	p->at[place] = dev;
	if (dev != PLAN_NONE)
		p->dev[dev].have++;
}

static bool is_surplus(const struct plan *p, uint32_t place)
{
	return p->at[place] != PLAN_NONE && p->dev[p->at[place]].have > p->dev[p->at[place]].quota;
}

static uint32_t draw(struct dealer *x, uint32_t count)
{
	return (uint32_t)ash_prng_below(&x->p->rng, count);
}

static void deal_to(struct dealer *x, uint32_t place)
{
	for (unsigned i = 0; i < DEAL_TRIES && i < x->cards; i++) {
		uint32_t card = x->cards <= DEAL_TRIES ? i : draw(x, x->cards);

		if (plan_fits(x->p, place, x->deck[card])) {
			put(x->p, place, x->deck[card]);
			x->deck[card] = x->deck[--x->cards];
			return;
		}
	}
}

static void deal(struct dealer *x)
{
	struct plan *p = x->p;

	for (uint32_t i = 0; i < x->places; i++)
		if (p->at[x->order[i]] == PLAN_NONE)
			deal_to(x, x->order[i]);
	for (uint32_t i = 0; i < x->places; i++)
		if (is_surplus(p, x->order[i]))
			deal_to(x, x->order[i]);
	for (uint32_t i = 0; i < x->places; i++) {
		if (is_surplus(p, x->order[i]))
			put(p, x->order[i], PLAN_NONE);
		if (p->at[x->order[i]] == PLAN_NONE)
			x->hole[x->holes++] = x->order[i];
	}
}

/* Tries to put a card at @place, and that place's replica into a hole. */
static void exchange(struct dealer *x, uint32_t place)
{
	struct plan *p = x->p;
	uint32_t card = draw(x, x->cards), h = draw(x, x->holes), hole = x->hole[h];
	uint32_t dev = x->deck[card];

	if (!plan_fits(p, hole, dev)) {
		uint32_t displaced = p->at[place];

		if (displaced == PLAN_NONE || place / p->replicas == hole / p->replicas ||
		    !plan_fits(p, place, dev) || !plan_fits(p, hole, displaced))
			return;
		put(p, place, dev);
		dev = displaced;
	}
	put(p, hole, dev);
	x->deck[card] = x->deck[--x->cards];
	x->hole[h] = x->hole[--x->holes];
}

/* Some cards need a longer chain of exchanges: one is traded for a replica of another unit. */
static void trade(struct dealer *x)
{
	struct plan *p = x->p;
	uint32_t card = draw(x, x->cards), dev = x->deck[card], start = draw(x, x->places);

	for (uint32_t i = 0; i < x->places; i++) {
		uint32_t place = x->order[(start + i) % x->places], displaced = p->at[place];

		if (displaced != PLAN_NONE && p->dev[displaced].unit != p->dev[dev].unit &&
		    plan_fits(p, place, dev)) {
			put(p, place, dev);
			x->deck[card] = displaced;
			return;
		}
	}
}

static void exchange_rest(struct dealer *x)
{
	const struct plan *p = x->p;

	for (unsigned round = 0; round < ROUNDS_MAX && x->cards && x->holes; round++) {
		uint32_t before = x->holes;

		for (uint32_t i = 0; i < x->places * EXCHANGE_TRIES && x->cards && x->holes; i++) {
			uint32_t place = x->order[i / EXCHANGE_TRIES];

			if (round >= FRESH_ROUNDS || p->at[place] != p->was[place])
				exchange(x, place);
		}
		if (round >= FRESH_ROUNDS && x->holes == before)
			trade(x);
	}
}

/* Separation outranks balance: a hole that no card fits takes the emptiest device that does. */
static void fill_anyhow(struct plan *p, uint32_t hole)
{
	uint32_t best = PLAN_NONE;

	for (uint32_t d = 0; d < p->devs; d++)
		if (p->dev[d].weight && plan_fits(p, hole, d) &&
		    (best == PLAN_NONE ||
		     p->dev[d].have * p->dev[best].weight < p->dev[best].have * p->dev[d].weight))
			best = d;
	assert(best != PLAN_NONE);
	put(p, hole, best);
}

void plan_general_fill(struct plan *p)
{
	struct dealer x = {.p = p, .places = p->replicas * p->pgs};

	x.order = ash_xcalloc(x.places, sizeof(*x.order));
	x.deck = ash_xcalloc(x.places, sizeof(*x.deck));
	x.hole = ash_xcalloc(x.places, sizeof(*x.hole));
	for (uint32_t i = 0; i < x.places; i++)
		x.order[i] = i;
	plan_shuffle(p, x.order, x.places);
	for (uint32_t d = 0; d < p->devs; d++)
		for (uint32_t i = p->dev[d].have; i < p->dev[d].quota; i++)
			x.deck[x.cards++] = d;
	plan_shuffle(p, x.deck, x.cards);
	deal(&x);
	assert(x.cards <= x.holes);
	exchange_rest(&x);
	for (uint32_t i = 0; i < x.holes; i++)
		fill_anyhow(p, x.hole[i]);
	free(x.order);
	free(x.deck);
	free(x.hole);
}

/* ---------------------------------------------------------------- primaries */

static bool may_lead(const struct plan *p, uint32_t place)
{
	return !p->preferred || p->unit[plan_unit_at(p, place)].site + 1 == p->preferred;
}

static void promote(struct plan *p, uint32_t first, uint32_t place)
{
	uint32_t dev = p->at[first];

	p->at[first] = p->at[place];
	p->at[place] = dev;
}

/* Whether the sum of led^2 / replicas over all devices falls if @to takes a PG from @from. */
static bool evens_out(const struct plan *p, const uint32_t *led, uint32_t from, uint32_t to)
{
	return (2ULL * led[to] + 1) * p->dev[from].have < (2ULL * led[from] - 1) * p->dev[to].have;
}

static bool even_out(struct plan *p, uint32_t *led)
{
	bool changed = false;

	for (uint32_t first = 0; first < p->replicas * p->pgs; first += p->replicas)
		for (uint32_t i = first + 1; i < first + p->replicas; i++) {
			if (!may_lead(p, i) || !evens_out(p, led, p->at[first], p->at[i]))
				continue;
			assert(led[p->at[first]] > 0);
			led[p->at[first]]--;
			led[p->at[i]]++;
			promote(p, first, i);
			changed = true;
		}
	return changed;
}

void plan_general_primaries(struct plan *p)
{
	uint32_t *led = ash_xcalloc(p->devs, sizeof(*led));

	for (uint32_t first = 0; first < p->replicas * p->pgs; first += p->replicas) {
		uint32_t best = first;

		/* A replica that has the data leads rather than one that has to be built. */
		for (uint32_t i = first + 1; i < first + p->replicas; i++)
			if (may_lead(p, i) &&
			    (!may_lead(p, best) || (p->fresh[best] && !p->fresh[i])))
				best = i;
		promote(p, first, best);
		led[p->at[first]]++;
	}
	while (even_out(p, led))
		;
	free(led);
}
