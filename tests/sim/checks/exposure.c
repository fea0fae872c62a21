// SPDX-License-Identifier: MIT
#include "tests/sim/checks/exposure.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/htab.h"
#include "tests/sim/checks/shards.h"
#include "tests/sim/cluster/layout.h"

#define TOLERANCE_MAX 2U

static const struct tolerance unexposed = {{TOLERANCE_MAX, TOLERANCE_MAX, TOLERANCE_MAX}};

/* ------------------------------------------------------------ one PG or chunk */

void pieces_add(struct pieces *p, struct sim_cluster *c, uint64_t device)
{
	unsigned disk;
	const struct sim_sds *s = device ? sim_sds_of_device(c, device, &disk) : NULL;

	if (s)
		p->at[p->count++] = (struct piece){s->index, disk};
}

struct pieces pieces_of_row(struct sim_cluster *c, const struct ash_row *row)
{
	struct pieces p = {.needed = 1};

	for (unsigned i = 0; i < row->replicas; i++)
		if (row->replica[i].state == ASH_REPLICA_IN_SYNC)
			pieces_add(&p, c, row->replica[i].device);
	return p;
}

static unsigned place_of(const struct sim_shape *shape, unsigned sds, enum loss_scope scope)
{
	if (scope == SCOPE_SERVER)
		return sds;
	return scope == SCOPE_SITE ? layout_site(shape, shape->fault_set_of[sds])
				   : shape->fault_set_of[sds];
}

/* Without the places of the pieces @a and @b, which may be the same. */
static bool survives(const struct pieces *p, const struct sim_shape *shape, enum loss_scope scope,
		     unsigned a, unsigned b)
{
	unsigned lost = 1U << place_of(shape, p->at[a].sds, scope) |
			1U << place_of(shape, p->at[b].sds, scope);
	unsigned left = 0;

	for (unsigned i = 0; i < p->count; i++)
		left += !(lost >> place_of(shape, p->at[i].sds, scope) & 1);
	return left >= p->needed;
}

struct tolerance pieces_tolerance(const struct pieces *p, const struct sim_shape *shape)
{
	struct tolerance t = unexposed;

	if (p->count < p->needed)
		return (struct tolerance){0};
	for (unsigned scope = 0; scope < SCOPES; scope++)
		for (unsigned a = 0; a < p->count; a++)
			for (unsigned b = 0; b <= a; b++)
				if (!survives(p, shape, scope, a, b))
					t.of[scope] = MIN(t.of[scope], a == b ? 0U : 1U);
	return t;
}

/* ------------------------------------------------------------ tolerances */

struct tolerance tolerance_of_replicas(const struct ash_map_pool *pool,
				       const struct sim_shape *shape)
{
	return (struct tolerance){{pool->replicas - 1, pool->replicas - 1, shape->sites > 0}};
}

struct tolerance tolerance_of_code(const struct ash_map_pool *pool, const struct sim_shape *shape)
{
	unsigned parity = pool->sealing.parity_shards;

	return (struct tolerance){
		{parity, parity / pool->sealing.shards_per_fault_set, shape->sites > 0}};
}

struct tolerance tolerance_min(struct tolerance a, struct tolerance b)
{
	for (unsigned scope = 0; scope < SCOPES; scope++)
		a.of[scope] = MIN(a.of[scope], b.of[scope]);
	return a;
}

bool tolerance_below(struct tolerance a, struct tolerance floor)
{
	for (unsigned scope = 0; scope < SCOPES; scope++)
		if (a.of[scope] < floor.of[scope])
			return true;
	return false;
}

struct tolerance_text tolerance_text(struct tolerance t)
{
	struct tolerance_text out;

	snprintf(out.text, sizeof(out.text), "%u servers, %u fault sets, %u sites",
		 t.of[SCOPE_SERVER], t.of[SCOPE_FAULT_SET], t.of[SCOPE_SITE]);
	return out;
}

/* ------------------------------------------------------------ the cluster */

static void add_pieces(const struct pieces *p, const struct sim_shape *shape, struct tolerance *t,
		       struct fatal_losses *fatal)
{
	*t = tolerance_min(*t, pieces_tolerance(p, shape));
	for (unsigned i = 0; i < p->count && p->count >= p->needed; i++) {
		unsigned left = 0;

		for (unsigned k = 0; k < p->count; k++)
			left += p->at[k].sds != p->at[i].sds || p->at[k].disk != p->at[i].disk;
		if (left < p->needed)
			fatal->disks[p->at[i].sds] |= 1U << p->at[i].disk;
		for (unsigned scope = 0; scope < SCOPES; scope++)
			if (!survives(p, shape, scope, i, i))
				fatal->of[scope] |= 1U << place_of(shape, p->at[i].sds, scope);
	}
}

static unsigned pool_index(const struct sim_cluster *c, const struct ash_map_pool *table)
{
	return (table->vtree ? table->source : table->id) != c->pool[0];
}

/* A device that the map shows as up. A closed store is a fault that the MDM has yet to hear of. */
struct holder {
	uint16_t number;
	const struct sds_store *store;
	struct piece piece;
};

struct survey {
	struct holder holder[SIM_SDS_MAX * SIM_DISKS_MAX];
	unsigned holders;
	struct ash_htab seen; /* see is_new() */
};

static void find_holders(struct survey *v, struct sim_cluster *c)
{
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			const struct ash_map_device *dev =
				ash_map_device(c->map, c->sds[i].device[d]);

			if (dev && dev->number && dev->state == PB__DEVICE_STATE__DEVICE_UP &&
			    ash_map_sds(c->map, dev->sds)->up)
				v->holder[v->holders++] = (struct holder){
					dev->number, sim_store(&c->sds[i], dev->id), {i, d}};
		}
}

static void add_shard(struct pieces *p, const struct survey *v, uint16_t number,
		      const struct sds_shard_key *key)
{
	for (const struct holder *h = v->holder; h < v->holder + v->holders; h++)
		if (h->number == number &&
		    (!h->store || sds_store_shard_lookup(h->store, key, NULL)))
			p->at[p->count++] = h->piece;
}

/* Thousands of chunks share a few sets of holders. Return: whether @p was not in @seen yet. */
static bool is_new(struct ash_htab *seen, unsigned pool, const struct pieces *p)
{
	uint64_t key = ((uint64_t)p->needed * SIM_POOLS_MAX + pool + 1) << 56;

	_Static_assert(SIM_SDS_MAX * SIM_DISKS_MAX * 4 <= 56, "four bits count a disk's pieces");
	for (unsigned i = 0; i < p->count; i++)
		key += 1ull << 4 * (p->at[i].sds * SIM_DISKS_MAX + p->at[i].disk);
	if (ash_htab_get(seen, key))
		return false;
	if (ash_htab_put(seen, key, seen))
		abort();
	return true;
}

static void add_stub(struct exposure *e, struct sim_cluster *c, uint64_t device,
		     const struct sealed *at, struct survey *v)
{
	struct pieces p = {.needed = at->stub.k};
	const struct ash_row *row;
	struct ash_map_pool *table;
	uint32_t pg;

	if (ash_map_locate(c->map, at->layer, at->chunk, &table, &pg))
		return;
	row = &table->rows[pg];
	if (row->primary == ASH_NO_PRIMARY || row->replica[row->primary].device != device)
		return;
	for (uint8_t i = 0; i < at->stub.k + at->stub.m; i++)
		add_shard(&p, v, at->stub.device[i],
			  &(struct sds_shard_key){at->layer, at->chunk, at->stub.seal, i});
	if (is_new(&v->seen, pool_index(c, table), &p))
		add_pieces(&p, &c->shape, &e->shards[pool_index(c, table)], &e->to_shards);
}

struct exposure exposure_of(struct sim_cluster *c)
{
	struct survey v = {0};
	struct exposure e = {0};

	find_holders(&v, c);
	for (unsigned i = 0; i < SIM_POOLS_MAX; i++)
		e.replicas[i] = e.shards[i] = unexposed;
	SIM_EACH_GROUP(c, g) {
		const struct ash_map_pool *table = ash_map_pool(c->map, sim_pool_of_group(c, g));
		struct pieces p = pieces_of_row(c, sim_row(c, g));

		if (table && (table->had_volume || table->vtree))
			add_pieces(&p, &c->shape, &e.replicas[pool_index(c, table)],
				   &e.to_replicas);
	}
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			const struct sds_store *store = sim_store(&c->sds[i], c->sds[i].device[d]);
			struct sealed at;

			for (uint64_t cursor = 0; shards_next_stub(store, &cursor, &at);)
				add_stub(&e, c, c->sds[i].device[d], &at, &v);
		}
	ash_htab_done(&v.seen);
	return e;
}
