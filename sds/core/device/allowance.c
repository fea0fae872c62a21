// SPDX-License-Identifier: MIT
/*
 * While the MDM depends on exact usage, it rations a pool: in each round a device may allocate a
 * fixed number of extents for thin volumes, in the PGs that it leads. The next round begins once
 * all devices have reported. See docs/internals/capacity.md.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/coverage.h"
#include "sds/core/device/device.h"

#define LEADERLESS_MS 5000  /* without a heartbeat reply; then the allowances lapse */
#define UNINFORMED_MS 90000 /* that a new process waits for a new leader's first limits */
#define FULL_ROUNDS 2	    /* after a refusal, so that the verdict is newer than the write */

struct allowance {
	uint64_t pool;
	struct ash_htab left;	/* device: extents + 1; none for one that was opened since */
	struct ash_htab vtrees; /* a set */
	bool full, freeing;
	bool provisional;    /* it rests on reports from before the rationing */
	uint64_t refused_at; /* rounds at the first refusal since the pool is full; 0 = none */
};

struct sds_allowances {
	uint64_t round, version; /* see pb.HeartbeatReply */
	uint64_t rounds;	 /* that were seen */
	uint64_t assessed;	 /* the latest round_version, also without a round */
	uint64_t heard_ns;
	uint64_t uninformed_ns; /* until then it lacks the limits that an earlier process had */
	bool answered, awaited;
	struct allowance_request last; /* that was counted */
	uint64_t last_device;
	struct allowance *pool;
	size_t count;
};

static void put(struct ash_htab *t, uint64_t key, uintptr_t value)
{
	if (key && ash_htab_put(t, key, (void *)value))
		abort();
}

static void free_pools(struct sds_allowances *all)
{
	for (size_t i = 0; i < all->count; i++) {
		ash_htab_done(&all->pool[i].left);
		ash_htab_done(&all->pool[i].vtrees);
	}
	free(all->pool);
}

/* What the device has taken since the report on which the MDM has relied. */
static uint64_t uncounted(const struct sds_dev *dev, const Pb__Allowance *pb)
{
	struct sds_store_stats st;

	for (size_t i = 0; i < pb->n_counted && dev->state == DEV_OPEN; i++) {
		if (pb->counted[i]->device != dev->id)
			continue;
		sds_store_stats(dev->store, &st);
		return st.used - MIN(st.used, pb->counted[i]->used / ASH_CHUNK_BYTES);
	}
	return 0;
}

static struct allowance allowance_of(const struct sds *s, const Pb__Allowance *pb)
{
	const struct sds_allowances *all = s->allowances;
	struct allowance a = {.pool = pb->pool,
			      .full = pb->full,
			      .freeing = pb->freeing,
			      .provisional = pb->n_counted > 0};

	for (size_t i = 0; i < all->count && a.full; i++)
		if (all->pool[i].pool == a.pool)
			a.refused_at = all->pool[i].refused_at;
	for (size_t i = 0; i < pb->n_vtrees; i++)
		put(&a.vtrees, pb->vtrees[i], 1);
	/* An earlier process may have spent the round that this one finds. */
	if (!all->heard_ns)
		return a;
	ash_list_each(l, &s->devs) {
		const struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		put(&a.left, dev->id, pb->extents - MIN(pb->extents, uncounted(dev, pb)) + 1);
	}
	return a;
}

static void begin_round(struct sds *s, const Pb__HeartbeatReply *reply)
{
	struct sds_allowances *all = s->allowances;
	struct allowance *pools = ash_xcalloc(reply->n_allowances + 1, sizeof(*pools));

	for (size_t i = 0; i < reply->n_allowances; i++)
		pools[i] = allowance_of(s, reply->allowances[i]);
	free_pools(all);
	/* The leader takes the rest of an earlier extent for spent. */
	ash_list_each(l, &s->devs)
		ash_container_of(l, struct sds_dev, link)->space.allowed_blocks = 0;
	*all = (struct sds_allowances){.round = reply->round,
				       .version = reply->round_version,
				       .rounds = all->rounds + 1,
				       .pool = pools,
				       .count = reply->n_allowances};
}

void allowance_update(struct sds *s, const Pb__HeartbeatReply *reply)
{
	if (!reply->registered)
		return;
	if (!s->allowances) {
		s->allowances = ash_xcalloc(1, sizeof(*s->allowances));
		s->allowances->uninformed_ns = s->port->turn_ns + UNINFORMED_MS * MS;
	}
	if (!reply->incoming_unknown && reply->round != s->allowances->round)
		begin_round(s, reply);
	if (!reply->incoming_unknown) {
		s->allowances->assessed = reply->round_version;
		s->allowances->uninformed_ns = 0;
	}
	s->allowances->heard_ns = s->port->turn_ns;
}

static struct allowance *allowance_in(const struct sds *s, uint64_t pool)
{
	for (size_t i = 0; s->allowances && i < s->allowances->count; i++)
		if (s->allowances->pool[i].pool == pool)
			return &s->allowances->pool[i];
	return NULL;
}

static const struct allowance *own_allowance(const struct sds_dev *dev)
{
	return allowance_in(dev->s, dev->label.pool);
}

static bool have_lapsed(const struct sds *s)
{
	return !s->allowances || s->port->turn_ns >= s->allowances->heard_ns + LEADERLESS_MS * MS;
}

static bool has_left(const struct allowance *a, const struct sds_dev *dev)
{
	return (uintptr_t)ash_htab_get(&a->left, dev->id) > 1;
}

/*
 * The devices' limits bound a pool's data only while each chunk takes all its replicas. The ledger
 * rations a pool that lacks some, but may not have noticed yet, or may not know how full it is.
 */
static bool escapes_limits(const struct sds_dev *dev, const struct allowance_request *req)
{
	const struct sds_allowances *all = dev->s->allowances;
	const struct allowance *a = own_allowance(dev);

	return req->missing && (a ? a->provisional : all->assessed && req->gen > all->assessed);
}

static bool is_charged(const struct allowance *a, const struct sds_dev *dev,
		       const struct allowance_request *req)
{
	/* A pool that seals keeps space beyond its capacity for overwrites. */
	if (a->pool == dev->label.pool)
		return !req->above_stub || !(a->full || a->freeing);
	return a->vtrees.count && ash_htab_get(&a->vtrees, req->vtree);
}

uint64_t allowance_source(const struct sds *s, uint64_t table)
{
	const struct ash_map_pool *pool = ash_map_pool(s->map, table);

	return pool && pool->vtree ? pool->source : 0;
}

/* The round is older than the migration, so the source has not counted on the target's devices. */
static bool awaits_source(const struct sds_dev *dev, const struct allowance_request *req)
{
	const struct allowance *a = allowance_in(dev->s, req->source);

	return a && a->pool != dev->label.pool && !is_charged(a, dev, req);
}

static uint16_t refuse(struct sds_allowances *all, struct allowance *a)
{
	all->awaited = true;
	if (!a->full)
		return ASH_ST_RETRY;
	a->refused_at = a->refused_at ?: all->rounds;
	return all->rounds < a->refused_at + FULL_ROUNDS ? ASH_ST_RETRY : ASH_ST_NOSPACE;
}

void allowance_devices_changed(struct sds *s)
{
	for (size_t i = 0; s->allowances && i < s->allowances->count; i++)
		s->allowances->pool[i].refused_at = 0;
}

static void adjust(struct sds_dev *dev, const struct allowance_request *req, int extents)
{
	struct sds_allowances *all = dev->s->allowances;

	for (struct allowance *a = all->pool; a < all->pool + all->count; a++)
		if (is_charged(a, dev, req))
			put(&a->left, dev->id,
			    (uintptr_t)ash_htab_get(&a->left, dev->id) + (uintptr_t)extents);
}

uint16_t allowance_take(struct sds_dev *dev, const struct allowance_request *req)
{
	struct sds_allowances *all = dev->s->allowances;

	if (have_lapsed(dev->s))
		return ASH_ST_OK;
	if (dev->s->port->turn_ns < all->uninformed_ns)
		return ASH_ST_RETRY;
	if (escapes_limits(dev, req) && !space_defer(dev, req->missing, req->gen))
		return ASH_ST_RETRY;
	if (!all->count)
		return ASH_ST_OK;
	if (!req->cells && !all->last.cells && all->last.layer == req->layer &&
	    all->last.chunk == req->chunk)
		return ASH_ST_OK; /* concurrent writes to a new chunk share its extent */
	if (awaits_source(dev, req)) {
		all->awaited = true;
		return ASH_ST_RETRY;
	}
	for (struct allowance *a = all->pool; a < all->pool + all->count; a++)
		if (is_charged(a, dev, req) && !has_left(a, dev)) {
			ASH_COVER_IF("other_pool_limits_growth", a->pool != dev->label.pool);
			return refuse(all, a);
		}
	adjust(dev, req, -1);
	all->last_device = dev->id;
	all->last = *req;
	return ASH_ST_OK;
}

void allowance_return(struct sds_dev *dev, uint64_t layer, uint64_t chunk)
{
	struct sds_allowances *all = dev->s->allowances;

	if (!all || all->last_device != dev->id || all->last.layer != layer ||
	    all->last.chunk != chunk)
		return;
	adjust(dev, &all->last, 1);
	all->last = (struct allowance_request){0};
}

static struct allowance_request request_for_node(const struct sds *s, uint64_t node)
{
	const struct ash_map_layer *layer = ash_map_layer(s->map, node);
	const struct ash_map_volume *vol = layer ? NULL : ash_map_volume_by_node(s->map, node);

	if (layer)
		return (struct allowance_request){.vtree = layer->vtree,
						  .source = allowance_source(s, layer->pool)};
	if (vol)
		return (struct allowance_request){.vtree = vol->vtree,
						  .source = allowance_source(s, vol->pool)};
	return (struct allowance_request){0};
}

bool allowance_take_optional(void *arg, uint64_t layer)
{
	struct sds_dev *dev = arg;
	const struct sds_allowances *all = dev->s->allowances;
	struct allowance_request req = request_for_node(dev->s, layer);

	if (have_lapsed(dev->s))
		return true;
	if (dev->s->port->turn_ns < all->uninformed_ns || awaits_source(dev, &req))
		return false;
	for (const struct allowance *a = all->pool; a < all->pool + all->count; a++)
		if (is_charged(a, dev, &req) && !has_left(a, dev))
			return false;
	adjust(dev, &req, -1);
	return true;
}

uint16_t allowance_for_seal(struct sds_dev *dev, uint64_t pool)
{
	const struct allowance *a = allowance_in(dev->s, pool);

	if (!a || have_lapsed(dev->s) || has_left(a, dev))
		return ASH_ST_OK;
	return a->full ? ASH_ST_NOSPACE : ASH_ST_RETRY;
}

void allowance_count_seal(struct sds_dev *dev, uint64_t pool)
{
	struct allowance *a = allowance_in(dev->s, pool);

	if (a && has_left(a, dev))
		put(&a->left, dev->id, (uintptr_t)ash_htab_get(&a->left, dev->id) - 1);
}

bool allowance_is_full(const struct sds_dev *dev)
{
	const struct allowance *a = own_allowance(dev);

	return a && a->full;
}

bool allowance_is_provisional(const struct sds_dev *dev)
{
	const struct allowance *a = own_allowance(dev);

	return a && a->provisional;
}

/* An answer also says that the stores withhold what the round's map has promised. */
static uint64_t answerable_round(const struct sds *s)
{
	return s->allowances && s->space_version >= s->allowances->version ? s->allowances->round
									   : 0;
}

uint64_t allowance_open_round(const struct sds *s)
{
	return s->allowances && !s->allowances->answered ? answerable_round(s) : 0;
}

uint64_t allowance_answer(struct sds *s)
{
	uint64_t round = answerable_round(s);

	if (round)
		s->allowances->answered = true;
	return round ?: 1;
}

bool allowance_is_awaited(const struct sds *s)
{
	return s->allowances && s->allowances->awaited;
}

void allowance_free(struct sds *s)
{
	if (s->allowances)
		free_pools(s->allowances);
	free(s->allowances);
	s->allowances = NULL;
}
