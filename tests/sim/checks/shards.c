// SPDX-License-Identifier: MIT
#include "tests/sim/checks/shards.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/htab.h"
#include "sds/core/shard/shard.h"
#include "tests/sim/cluster/layout.h"

#define LOOK_NS (2 * SIM_MS)
#define SCAN_NS (200 * SIM_MS) /* even if no count has changed */
#define LEVELS 3U
#define REBUILT_WITHIN (90 * SIM_S)

/* One seal, since a primary was first seen with it. */
struct seal_record {
	uint16_t device[SDS_STUB_SHARDS];
	unsigned damaged; /* positions; never cleared, because a repair is not seen */
};

struct shards {
	struct sim_cluster *c;
	struct checks *checks;
	struct ash_htab seals;
	struct sim_event look;
	uint64_t counts, scan_ns;
	uint64_t held[SIM_SDS_MAX][SIM_DISKS_MAX];
	uint64_t rebuilt_ns[SIM_SDS_MAX][SIM_DISKS_MAX]; /* see shards_note_undone() */
	uint64_t degraded[SIM_SDS_MAX][SIM_REACTORS_MAX];
	char lack[256];
};

/* A stub on one replica. */
struct visit {
	struct shards *x;
	struct sealed at;
	const struct ash_row *row;
	uint64_t device;
	bool primary;
	void *arg;
};

typedef void visit_fn(struct visit *v);

static struct sds_store *store_of(struct sim_cluster *c, uint64_t device)
{
	struct sim_sds *s = device ? sim_sds_of_device(c, device, NULL) : NULL;

	return s ? sim_store(s, device) : NULL;
}

struct sim_sds *shards_holder(struct sim_cluster *c, const struct sds_stub *stub, unsigned position,
			      unsigned *ret_disk)
{
	const struct ash_map_device *dev = ash_map_device_by_number(c->map, stub->device[position]);

	return dev ? sim_sds_of_device(c, dev->id, ret_disk) : NULL;
}

/* ------------------------------------------------------------ walking */

bool shards_next_stub(const struct sds_store *store, uint64_t *cursor, struct sealed *ret_sealed)
{
	struct sds_chunk_info info;
	unsigned look = UINT32_MAX;

	if (!store || !sds_store_has_stubs(store) ||
	    !sds_store_next_stub(store, cursor, &look, &info, &ret_sealed->stub))
		return false;
	ret_sealed->layer = sds_twin_layer(info.node);
	ret_sealed->chunk = info.chunk;
	return true;
}

static void visit_layer(struct visit *v, struct sds_store *store, uint64_t layer, visit_fn *fn)
{
	struct sim_cluster *c = v->x->c;
	uint64_t end = sds_store_chunks_end(store, sds_twin(layer));
	struct ash_map_pool *pool;
	uint32_t pg;

	v->at.layer = layer;
	for (v->at.chunk = 0; v->at.chunk < end; v->at.chunk++) {
		if (!sds_store_stub(store, layer, v->at.chunk, &v->at.stub) ||
		    ash_map_locate(c->map, layer, v->at.chunk, &pool, &pg) ||
		    !checks_promotable(v->x->checks, sim_group(c, pool, pg), v->device))
			continue;
		v->row = &pool->rows[pg];
		v->primary = v->row->primary != ASH_NO_PRIMARY &&
			     v->row->replica[v->row->primary].device == v->device;
		fn(v);
	}
}

/* Every stub of an existing layer on an open replica that can be promoted. */
static void visit_all(struct shards *x, visit_fn *fn, void *arg)
{
	struct sim_cluster *c = x->c;
	struct visit v = {.x = x, .arg = arg};

	for (unsigned i = 0; i < c->shape.sdss * c->shape.disks; i++) {
		struct sim_sds *s = &c->sds[i / c->shape.disks];
		const struct ash_map_volume *vol = NULL;
		const struct ash_map_layer *layer = NULL;
		struct sds_store *store;

		v.device = s->device[i % c->shape.disks];
		store = sim_store(s, v.device);
		if (!store || !sds_store_has_stubs(store))
			continue;
		while ((vol = ash_map_next_volume(c->map, vol ? vol->id : 0)))
			if (!ash_map_layer(c->map, vol->layer))
				visit_layer(&v, store, vol->node, fn);
		while ((layer = ash_map_next_layer(c->map, layer ? layer->id : 0)))
			visit_layer(&v, store, layer->id, fn);
	}
}

static struct sds_shard_key key_of(const struct sealed *at, unsigned position)
{
	return (struct sds_shard_key){at->layer, at->chunk, at->stub.seal, (uint8_t)position};
}

/* The most shards on one server, fault set and site. */
static void count_places(struct sim_cluster *c, const struct sds_stub *stub, unsigned most[LEVELS])
{
	unsigned count[LEVELS][SIM_FAULT_SETS_MAX] = {{0}};

	memset(most, 0, LEVELS * sizeof(*most));
	for (unsigned p = 0; p < stub->k + stub->m; p++) {
		const struct sim_sds *s = shards_holder(c, stub, p, NULL);
		unsigned set = s ? c->shape.fault_set_of[s->index] : 0;
		unsigned place[LEVELS] = {s ? s->index : 0, set, layout_site(&c->shape, set)};

		for (unsigned level = 0; s && level < LEVELS; level++)
			if (++count[level][place[level]] > most[level])
				most[level]++;
	}
	if (!c->shape.sites)
		most[2] = 0;
}

/* ------------------------------------------------------------ at all times */

static void fail_at(const struct visit *v, const char *text, unsigned number)
{
	sim_fail(v->x->c->w, "shards",
		 "layer %llu chunk %llu, seal %016llx (%u+%u) on device %llu: %s %u",
		 (unsigned long long)v->at.layer, (unsigned long long)v->at.chunk,
		 (unsigned long long)v->at.stub.seal, v->at.stub.k, v->at.stub.m,
		 (unsigned long long)v->device, text, number);
}

static void trace_stub(const struct visit *v, const char *event)
{
	const struct sds_stub *stub = &v->at.stub;
	char holders[SDS_STUB_SHARDS * 6 + 1];
	size_t n = 0;

	for (unsigned p = 0; p < stub->k + stub->m; p++)
		n += (size_t)snprintf(holders + n, sizeof(holders) - n, "%s%u", p ? "," : "",
				      stub->device[p]);
	sim_trace(v->x->c->w, "event=%s layer=%llu chunk=%llu seal=%016llx code=%u+%u numbers=%s",
		  event, (unsigned long long)v->at.layer, (unsigned long long)v->at.chunk,
		  (unsigned long long)stub->seal, stub->k, stub->m, holders);
}

static struct seal_record *record_seal(const struct visit *v)
{
	const struct sds_stub *stub = &v->at.stub;
	struct seal_record *record = ash_xcalloc(1, sizeof(*record));
	struct sim_world *w = v->x->c->w;
	unsigned most[LEVELS];

	memcpy(record->device, stub->device, sizeof(record->device));
	if (ash_htab_put(&v->x->seals, stub->seal, record))
		abort();
	trace_stub(v, "seen_seal");
	w->n.seals++;
	w->n.parity_seals += stub->k > 1;
	w->n.wide_seals += stub->k > 3;
	count_places(v->x->c, stub, most);
	if (most[0] > 1)
		fail_at(v, "shards on one server:", most[0]);
	if (most[1] > stub->m || most[2] > stub->m)
		fail_at(v,
			"shards in one fault set or site:", most[1] > most[2] ? most[1] : most[2]);
	return record;
}

static void follow_primary(const struct visit *v)
{
	struct seal_record *record = ash_htab_get(&v->x->seals, v->at.stub.seal);

	if (!record)
		record = record_seal(v);
	if (!memcmp(record->device, v->at.stub.device, sizeof(record->device)))
		return;
	memcpy(record->device, v->at.stub.device, sizeof(record->device));
	trace_stub(v, "seen_repair");
	v->x->c->w->n.shard_repairs++;
}

static void check_named(struct visit *v)
{
	unsigned removed = 0, disk;

	for (unsigned p = 0; p < v->at.stub.k + v->at.stub.m; p++) {
		const struct sim_sds *s = shards_holder(v->x->c, &v->at.stub, p, &disk);
		const struct sds_store *store = s ? sim_store(s, s->device[disk]) : NULL;
		struct sds_shard_key key = key_of(&v->at, p);

		removed += !ash_map_device_by_number(v->x->c->map, v->at.stub.device[p]);
		if (!store || sds_store_shard_lookup(store, &key, NULL))
			continue;
		if (v->x->c->w->now < v->x->rebuilt_ns[s->index][disk])
			shards_may_damage(v->x, &v->at.stub, p);
		else
			fail_at(v, "its holder lacks the shard at position", p);
	}
	if (removed > v->at.stub.m)
		fail_at(v, "shards on removed devices:", removed);
	if (v->primary)
		follow_primary(v);
}

/* Return: a value that changes when a stub or a shard comes or goes. */
static uint64_t take_counts(struct shards *x)
{
	struct sim_cluster *c = x->c;
	uint64_t sum = ash_map_version(c->map);

	for (unsigned i = 0; i < c->shape.sdss; i++) {
		for (unsigned d = 0; d < c->shape.disks; d++) {
			const struct sds_store *store = sim_store(&c->sds[i], c->sds[i].device[d]);
			struct sds_seal_stats st = {0};

			if (store)
				sds_store_seal_stats(store, &st);
			if (store && st.shards < x->held[i][d])
				c->w->n.shard_frees += x->held[i][d] - st.shards;
			x->held[i][d] = st.shards;
			sum = sum * 31 + (st.shards << 40) + (st.stubs << 28) + st.sealed_bytes;
		}
		for (unsigned r = 0; r < c->sds[i].reactors; r++) {
			uint64_t reads = shard_degraded_reads(c->sds[i].reactor[r].core);

			if (reads > x->degraded[i][r])
				c->w->n.degraded_reads += reads - x->degraded[i][r];
			x->degraded[i][r] = reads;
		}
	}
	return sum;
}

static void on_look(struct sim_event *event)
{
	struct shards *x = sim_container(event, struct shards, look);
	uint64_t counts = take_counts(x);

	if (counts != x->counts || x->c->w->now >= x->scan_ns) {
		x->counts = counts;
		x->scan_ns = x->c->w->now + SCAN_NS;
		visit_all(x, check_named, NULL);
	}
	sim_in(x->c->w, &x->look, LOOK_NS);
}

/* ------------------------------------------------------------ fault budgets */

struct pick {
	struct sealed sealed;
	unsigned seen;
};

static void pick_one(struct visit *v)
{
	struct pick *pick = v->arg;

	if (v->primary && !sim_below(v->x->c->w, ++pick->seen))
		pick->sealed = v->at;
}

bool shards_pick(struct shards *x, struct sealed *ret_sealed)
{
	struct pick pick = {0};

	visit_all(x, pick_one, &pick);
	*ret_sealed = pick.sealed;
	return pick.seen;
}

void shards_note_undone(struct shards *x, const struct sim_sds *s, unsigned disk)
{
	if (x)
		x->rebuilt_ns[s->index][disk] = x->c->w->now + REBUILT_WITHIN;
}

bool shards_may_damage(struct shards *x, const struct sds_stub *stub, unsigned position)
{
	struct seal_record *record = ash_htab_get(&x->seals, stub->seal);

	if (!record || record->damaged >> position & 1 ||
	    __builtin_popcount(record->damaged) >= stub->m)
		return false;
	record->damaged |= 1U << position;
	return true;
}

/* Damaged, evicted or removed. */
static bool is_destroyed(const struct visit *v, unsigned position)
{
	const struct seal_record *record = ash_htab_get(&v->x->seals, v->at.stub.seal);
	const struct ash_map_device *dev =
		ash_map_device_by_number(v->x->c->map, v->at.stub.device[position]);

	return !dev || dev->out || !shards_holder(v->x->c, &v->at.stub, position, NULL) ||
	       (record && record->damaged >> position & 1);
}

struct absence {
	const bool *down;
	bool fatal;
};

static void count_absent(struct visit *v)
{
	struct absence *a = v->arg;
	unsigned missing = 0;

	for (unsigned p = 0; p < v->at.stub.k + v->at.stub.m; p++)
		missing += is_destroyed(v, p) ||
			   a->down[shards_holder(v->x->c, &v->at.stub, p, NULL)->index];
	a->fatal |= missing > v->at.stub.m;
}

bool shards_survive(struct shards *x, const bool *down)
{
	struct absence a = {.down = down};

	visit_all(x, count_absent, &a);
	return !a.fatal;
}

struct dependence {
	const struct sim_sds *s;
	int disk;
	bool found;
};

static void find_spent(struct visit *v)
{
	struct dependence *d = v->arg;
	unsigned destroyed = 0, disk = 0;
	bool holds = false;

	for (unsigned p = 0; p < v->at.stub.k + v->at.stub.m; p++)
		if (is_destroyed(v, p))
			destroyed++;
		else if (shards_holder(v->x->c, &v->at.stub, p, &disk) == d->s)
			holds |= d->disk < 0 || d->disk == (int)disk;
	d->found |= holds && destroyed >= v->at.stub.m;
}

bool shards_spent_beside(struct shards *x, const struct sim_sds *s, int disk)
{
	struct dependence d = {.s = s, .disk = disk};

	visit_all(x, find_spent, &d);
	return d.found;
}

/* ------------------------------------------------------------ at rest */

static __attribute__((format(printf, 4, 5))) void lacks(struct shards *x, uint64_t layer,
							uint64_t chunk, const char *fmt, ...)
{
	va_list ap;
	int n;

	if (x->lack[0])
		return;
	n = snprintf(x->lack, sizeof(x->lack), "layer %llu chunk %llu ", (unsigned long long)layer,
		     (unsigned long long)chunk);
	va_start(ap, fmt);
	vsnprintf(x->lack + n, sizeof(x->lack) - (size_t)n, fmt, ap);
	va_end(ap);
}

#define LACKS(v, ...) lacks((v)->x, (v)->at.layer, (v)->at.chunk, __VA_ARGS__)

static void check_holders(const struct visit *v, const struct ash_sealing *goal)
{
	const struct ash_map *map = v->x->c->map;

	for (unsigned p = 0; p < v->at.stub.k + v->at.stub.m; p++) {
		const struct ash_map_device *dev =
			ash_map_device_by_number(map, v->at.stub.device[p]);
		const struct sds_store *store = dev ? store_of(v->x->c, dev->id) : NULL;
		struct sds_shard_key key = key_of(&v->at, p);
		struct sds_shard_info info;

		if (!store || ash_map_shard_state(map, dev) != ASH_SHARDS_OK)
			LACKS(v, "has shard %u on number %u, which is in state %d", p,
			      v->at.stub.device[p], ash_map_shard_state(map, dev));
		else if (!sds_store_shard_lookup(store, &key, &info) || info.damaged)
			LACKS(v, "has a damaged shard %u on device %llu", p,
			      (unsigned long long)dev->id);
		else if (dev->pool != goal->shard_pool)
			LACKS(v, "has shard %u in another pool", p);
	}
}

static void check_settled(struct visit *v)
{
	const struct sds_stub *stub = &v->at.stub;
	struct ash_seal_goal goal;
	unsigned most[LEVELS];

	for (unsigned i = 0; i < v->row->replicas; i++) {
		const struct sds_store *store = store_of(v->x->c, v->row->replica[i].device);
		struct sds_stub other;

		if (!store || !sds_store_stub(store, v->at.layer, v->at.chunk, &other) ||
		    memcmp(&other, stub, sizeof(other)))
			LACKS(v, "has different stubs on devices %llu and %llu",
			      (unsigned long long)v->device,
			      (unsigned long long)v->row->replica[i].device);
	}
	if (!v->primary || ash_map_seal_goal(v->x->c->map, v->at.layer, &goal))
		return;
	if (!goal.sealing.data_shards) {
		LACKS(v, "is not unsealed");
		return;
	}
	check_holders(v, &goal.sealing);
	count_places(v->x->c, stub, most);
	if (stub->m != goal.sealing.parity_shards ||
	    stub->k != sds_stub_data_shards(sds_stub_stream_bytes(stub), goal.sealing.data_shards))
		LACKS(v, "has the code %u+%u for %u bytes, and its pool %u+%u", stub->k, stub->m,
		      sds_stub_stream_bytes(stub), goal.sealing.data_shards,
		      goal.sealing.parity_shards);
	if (most[0] > 1 || most[1] > goal.sealing.shards_per_fault_set || most[2] > stub->m)
		LACKS(v, "has %u shards on a server, %u in a fault set and %u at a site", most[0],
		      most[1], most[2]);
}

static bool is_named(struct sim_cluster *c, const struct sds_shard_key *key, uint64_t device)
{
	const struct ash_map_device *dev = ash_map_device(c->map, device);
	const struct sds_store *store;
	struct ash_map_pool *pool;
	struct sds_stub stub;
	uint32_t pg;

	if (!dev || ash_map_locate(c->map, key->layer, key->chunk, &pool, &pg) ||
	    pool->rows[pg].primary == ASH_NO_PRIMARY)
		return false;
	store = store_of(c, pool->rows[pg].replica[pool->rows[pg].primary].device);
	return store && sds_store_stub(store, key->layer, key->chunk, &stub) &&
	       stub.seal == key->seal && stub.device[key->position] == dev->number;
}

typedef void shard_fn(struct shards *x, struct sim_sds *s, uint64_t device,
		      const struct sds_shard_info *info);

/* @fn may run the world. */
static void each_shard(struct shards *x, shard_fn *fn)
{
	struct sim_cluster *c = x->c;

	for (unsigned i = 0; i < c->shape.sdss * c->shape.disks; i++) {
		struct sim_sds *s = &c->sds[i / c->shape.disks];
		uint64_t device = s->device[i % c->shape.disks], cursor = 0;
		const struct sds_store *store;
		struct sds_shard_info info;
		unsigned look = UINT32_MAX;

		while (!c->w->failed && (store = sim_store(s, device)) &&
		       sds_store_shard_next(store, &cursor, &look, &info))
			fn(x, s, device, &info);
	}
}

static void check_orphan(struct shards *x, struct sim_sds *s, uint64_t device,
			 const struct sds_shard_info *info)
{
	if (!is_named(x->c, &info->key, device))
		lacks(x, info->key.layer, info->key.chunk,
		      "has an orphan on device %llu: seal %016llx position %u generation %llu",
		      (unsigned long long)device, (unsigned long long)info->key.seal,
		      info->key.position, (unsigned long long)info->gen);
}

const char *shards_unsettled(struct shards *x)
{
	x->lack[0] = 0;
	visit_all(x, check_settled, NULL);
	if (!x->lack[0])
		each_shard(x, check_orphan);
	return x->lack[0] ? x->lack : NULL;
}

uint64_t shards_entries(const struct shards *x)
{
	const struct sim_cluster *c = x->c;
	uint64_t entries = 0;

	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			const struct sds_store *store = sim_store(&c->sds[i], c->sds[i].device[d]);
			struct sds_seal_stats st = {0};

			if (store)
				sds_store_seal_stats(store, &st);
			entries += st.stubs + st.shards;
		}
	return entries;
}

struct shard_check {
	struct sim_item item;
	struct sds_shard_op op;
	struct sds_store *store;
	int status;
};

static void check_done(struct sds_shard_op *op, int status)
{
	sim_container(op, struct shard_check, op)->status = status;
}

static void check_run(struct sim_item *item)
{
	struct shard_check *check = sim_container(item, struct shard_check, item);

	sds_store_shard_submit(check->store, &check->op);
}

static void check_drop(struct sim_item *item)
{
	sim_container(item, struct shard_check, item)->status = -ENODEV;
}

static void verify_shard(struct shards *x, struct sim_sds *s, uint64_t device,
			 const struct sds_shard_info *info)
{
	struct shard_check check = {
		.item = {.run = check_run, .drop = check_drop},
		.op = {.kind = SDS_SHARD_READ,
		       .uncached = true,
		       .blocks = info->blocks,
		       .key = info->key,
		       .buf_index = -1,
		       .data = aligned_alloc(ASH_BLOCK_BYTES,
					     (size_t)info->blocks * ASH_BLOCK_BYTES),
		       .done = check_done},
		.store = sim_store(s, device),
		.status = -EINPROGRESS};

	sim_proc_push(sim_owner(s, device)->p, &check.item);
	while (check.status == -EINPROGRESS && sim_step(x->c->w))
		;
	free(check.op.data);
	if (check.status && is_named(x->c, &info->key, device))
		sim_fail(x->c->w, "shards",
			 "layer %llu chunk %llu: shard %u on device %llu: error %d",
			 (unsigned long long)info->key.layer, (unsigned long long)info->key.chunk,
			 info->key.position, (unsigned long long)device, check.status);
}

void shards_verify(struct shards *x)
{
	each_shard(x, verify_shard);
}

/* ------------------------------------------------------------ life */

struct shards *shards_new(struct sim_cluster *c, struct checks *checks)
{
	struct shards *x = ash_xcalloc(1, sizeof(*x));

	x->c = c;
	x->checks = checks;
	x->look.fn = on_look;
	sim_in(c->w, &x->look, LOOK_NS);
	return x;
}

void shards_free(struct shards *x)
{
	size_t cursor = 0;
	uint64_t key;
	void *record;

	sim_cancel(x->c->w, &x->look);
	while ((record = ash_htab_next(&x->seals, &cursor, &key)))
		free(record);
	ash_htab_done(&x->seals);
	free(x);
}
