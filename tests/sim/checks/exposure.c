// SPDX-License-Identifier: MIT
#include "tests/sim/checks/exposure.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/bitmap.h"
#include "common/base/clean.h"
#include "common/base/htab.h"
#include "common/shared/chunk_pg.h"
#include "sds/core/store/store_int.h"
#include "tests/sim/cluster/layout.h"

#define TOLERANCE_MAX 2U
#define SEAL_BUCKETS 16384U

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

/* The replicas from which the PG could continue. */
static struct pieces pieces_to_promote(struct sim_cluster *c, const struct ash_row *row)
{
	struct pieces p = pieces_of_row(c, row);

	for (unsigned i = 0; i < row->replicas; i++)
		if (row->replica[i].returned == ASH_RETURN_PROMOTABLE)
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

/* An entry of a store's table as the last survey saw it. */
struct seen_shard {
	uint64_t layer, seal, place;
};

struct seen_stub {
	struct sds_entry entry;
	uint64_t survey; /* the last that saw it */
	uint64_t pieces; /* see pieces_of_stub() */
};

struct seen_disk {
	uint64_t device;
	bool open;
	struct seen_shard *shard;
	struct seen_stub *stub;
	size_t shards, stubs;
};

/*
 * A stub's pieces follow from its entry, the map, which stores are open, and the shards of its
 * seal. Each survey compares all of these with the last one's, so it trusts no counter of the
 * stores.
 */
struct exposure_survey {
	struct holder holder[SIM_SDS_MAX * SIM_DISKS_MAX];
	unsigned holders;
	struct seen_disk disk[SIM_SDS_MAX][SIM_DISKS_MAX];
	uint64_t number, map_version;
	uint64_t changed_seals[ASH_BITMAP_WORDS(SEAL_BUCKETS)];
	struct ash_htab added; /* sets of pieces: thousands of chunks share a few */
};

static void find_holders(struct exposure_survey *v, struct sim_cluster *c)
{
	v->holders = 0;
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

static unsigned bucket_of(uint64_t seal)
{
	return ash_mix64(seal) % SEAL_BUCKETS;
}

static void *extend(void *array, size_t *count, size_t wanted, size_t each)
{
	if (wanted <= *count)
		return array;
	array = ash_xrealloc(array, wanted * each);
	memset((char *)array + *count * each, 0, (wanted - *count) * each);
	*count = wanted;
	return array;
}

static void find_changed_shards(struct exposure_survey *v, struct seen_disk *seen,
				const struct sds_store *store)
{
	size_t count = store ? store->shard_tables.high : 0;

	seen->shard = extend(seen->shard, &seen->shards, count, sizeof(*seen->shard));
	for (size_t i = 0; i < seen->shards; i++) {
		const struct sds_shard *e =
			i < count ? &store->shards.entry[i] : &(struct sds_shard){0};
		struct seen_shard now = {e->layer, e->seal, (uint64_t)e->chunk << 8 | e->position};
		struct seen_shard *old = &seen->shard[i];

		if (now.seal == old->seal && now.layer == old->layer && now.place == old->place)
			continue;
		ash_bit_set(v->changed_seals, bucket_of(old->seal));
		ash_bit_set(v->changed_seals, bucket_of(now.seal));
		*old = now;
	}
}

/* Skipping a number invalidates what the last survey has found. */
static void find_changes(struct exposure_survey *v, struct sim_cluster *c)
{
	bool all = v->map_version != ash_map_version(c->map);

	memset(v->changed_seals, 0, sizeof(v->changed_seals));
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			const struct sds_store *store = sim_store(&c->sds[i], c->sds[i].device[d]);
			struct seen_disk *seen = &v->disk[i][d];

			all |= seen->device != c->sds[i].device[d] || seen->open != (store != NULL);
			seen->device = c->sds[i].device[d];
			seen->open = store;
			find_changed_shards(v, seen, store);
		}
	v->map_version = ash_map_version(c->map);
	v->number += all ? 2 : 1;
}

/* Return: k and the pool in the top byte, and four bits that count each disk's shards; 0 unless
 * @device is the chunk's primary. */
static uint64_t pieces_of_stub(const struct exposure_survey *v, struct sim_cluster *c,
			       uint64_t device, const struct sds_entry *e)
{
	struct sds_shard_key key = {sds_twin_layer(e->node), e->chunk, 0, 0};
	const struct ash_row *row;
	struct ash_map_pool *table;
	struct sds_stub stub;
	uint64_t pieces;
	uint32_t pg;

	_Static_assert(SIM_SDS_MAX * SIM_DISKS_MAX * 4 <= 56, "four bits count a disk's pieces");
	if (ash_map_locate(c->map, key.layer, key.chunk, &table, &pg))
		return 0;
	row = &table->rows[pg];
	if (row->primary == ASH_NO_PRIMARY || row->replica[row->primary].device != device)
		return 0;
	sds_stub_from_entry(e, &stub);
	pieces = ((uint64_t)stub.k * SIM_POOLS_MAX + pool_index(c, table)) << 56;
	for (key.seal = stub.seal; key.position < stub.k + stub.m; key.position++)
		for (const struct holder *h = v->holder; h < v->holder + v->holders; h++)
			if (h->number == stub.device[key.position] &&
			    (!h->store || sds_store_shard_lookup(h->store, &key, NULL)))
				pieces += 1ull
					  << 4 * (h->piece.sds * SIM_DISKS_MAX + h->piece.disk);
	return pieces;
}

static void add_shards(struct exposure *e, const struct sim_shape *shape, uint64_t pieces)
{
	struct pieces p = {.needed = (unsigned)(pieces >> 56) / SIM_POOLS_MAX};

	for (unsigned i = 0; i < SIM_SDS_MAX * SIM_DISKS_MAX; i++)
		for (unsigned n = pieces >> 4 * i & 15; n; n--)
			p.at[p.count++] = (struct piece){i / SIM_DISKS_MAX, i % SIM_DISKS_MAX};
	add_pieces(&p, shape, &e->shards[(pieces >> 56) % SIM_POOLS_MAX], &e->to_shards);
}

/* Compares the chunk, the seal, the code and the holders. */
static bool is_same_stub(const struct sds_entry *a, const struct sds_entry *b)
{
	return a->node == b->node && a->chunk == b->chunk && a->birth == b->birth &&
	       a->intact == b->intact && a->distrust == b->distrust && a->hi[2] == b->hi[2] &&
	       a->hi[3] == b->hi[3];
}

static void add_stubs(struct exposure *e, struct exposure_survey *v, struct sim_cluster *c,
		      struct seen_disk *seen, const struct sds_store *store)
{
	size_t count = store ? store->marks.high : 0;

	seen->stub = extend(seen->stub, &seen->stubs, count, sizeof(*seen->stub));
	for (size_t i = 0; i < count; i++) {
		const struct sds_entry *entry = &store->ext[store->marks.base + i].e;
		struct seen_stub *old = &seen->stub[i];

		if (!(entry->flags & SDS_EXT_USED) || !sds_is_twin(entry->node))
			continue;
		if (old->survey + 1 != v->number || !is_same_stub(&old->entry, entry) ||
		    ash_bit_get(v->changed_seals, bucket_of(entry->birth))) {
			old->entry = *entry;
			old->pieces = pieces_of_stub(v, c, seen->device, entry);
		}
		old->survey = v->number;
		if (!old->pieces || ash_htab_get(&v->added, old->pieces))
			continue;
		if (ash_htab_put(&v->added, old->pieces, v))
			abort();
		add_shards(e, &c->shape, old->pieces);
	}
}

struct exposure exposure_update(struct exposure_survey *v, struct sim_cluster *c)
{
	struct exposure e = {0};

	find_holders(v, c);
	find_changes(v, c);
	for (unsigned i = 0; i < SIM_POOLS_MAX; i++)
		e.replicas[i] = e.shards[i] = unexposed;
	SIM_EACH_GROUP(c, g) {
		const struct ash_map_pool *table = ash_map_pool(c->map, sim_pool_of_group(c, g));
		struct pieces p = pieces_to_promote(c, sim_row(c, g));

		if (table && (table->had_volume || table->vtree))
			add_pieces(&p, &c->shape, &e.replicas[pool_index(c, table)],
				   &e.to_replicas);
	}
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++)
			add_stubs(&e, v, c, &v->disk[i][d],
				  sim_store(&c->sds[i], c->sds[i].device[d]));
	ash_htab_done(&v->added);
	return e;
}

struct exposure_survey *exposure_survey_new(void)
{
	return ash_xcalloc(1, sizeof(struct exposure_survey));
}

void exposure_survey_free(struct exposure_survey *v)
{
	for (unsigned i = 0; i < SIM_SDS_MAX; i++)
		for (unsigned d = 0; d < SIM_DISKS_MAX; d++) {
			free(v->disk[i][d].shard);
			free(v->disk[i][d].stub);
		}
	free(v);
}

struct exposure exposure_of(struct sim_cluster *c)
{
	struct exposure_survey *v = exposure_survey_new();
	struct exposure e = exposure_update(v, c);

	exposure_survey_free(v);
	return e;
}
