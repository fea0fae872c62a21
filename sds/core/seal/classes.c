// SPDX-License-Identifier: MIT
/*
 * What a chunk survives depends only on the states of its holders, and on which of them share a
 * server, fault set or site. Millions of stubs fall into a few such classes, so a pass evaluates
 * each class once. A class names no device, and therefore outlives changes of the map.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "common/map/sealing/sealing_version.h"
#include "common/shared/chunk_pg.h"
#include "sds/core/seal/seal_int.h"

#define CLASSES 512U /* per device, direct-mapped */

struct class_key {
	uint32_t code;
	uint32_t shard[SDS_STUB_SHARDS];
};

struct seal_class {
	struct class_key key;
	struct seal_holders holders;
	struct seal_health health;
	struct seal_spread spread;
};

static void describe(const struct ash_map *map, uint16_t number, struct seal_holder *ret_holder)
{
	const struct ash_map_device *d = ash_map_device_by_number(map, number);
	const struct ash_map_sds *sds = d ? ash_map_sds(map, d->sds) : NULL;

	*ret_holder = (struct seal_holder){
		.version = ash_map_sealing_version(map),
		.incarnation = d ? d->incarnation : 0,
		.pool = d ? d->pool : 0,
		.sds = d ? d->sds : 0,
		.fault_set = sds ? sds->fault_set : 0,
		.site = sds ? ash_map_site(map, sds) : 0,
	};
	ret_holder->traits = (uint32_t)ash_map_shard_state(map, d) << 4 |
			     (uint32_t)(d && d->shed_shards) << 3 | (uint32_t)(sds != NULL) << 2 |
			     (uint32_t)(ret_holder->fault_set != 0) << 1 | (ret_holder->site != 0);
}

void seal_find_holders(struct sds_dev *dev, const struct sds_stub *stub,
		       struct seal_named **ret_named)
{
	uint64_t version = ash_map_sealing_version(dev->s->map);

	for (unsigned i = 0; i < stub->k + stub->m; i++) {
		struct seal_named *named = ash_htab_get(&dev->seal->named, stub->device[i]);

		if (!named) {
			named = ash_xcalloc(1, sizeof(*named));
			describe(dev->s->map, stub->device[i], &named->holder);
			named->incarnation = named->holder.incarnation;
			if (ash_htab_put(&dev->seal->named, stub->device[i], named))
				abort();
		} else if (named->holder.version != version) {
			describe(dev->s->map, stub->device[i], &named->holder);
		}
		ret_named[i] = named;
	}
}

/* Return: its hash. */
static uint64_t make_key(const struct ash_sealing *sealing, const struct sds_stub *stub,
			 struct seal_named *const *named, struct class_key *ret_key)
{
	uint64_t hash;

	*ret_key = (struct class_key){.code = (uint32_t)(sealing->data_shards != 0) << 24 |
					      (uint32_t)sealing->shards_per_fault_set << 16 |
					      (uint32_t)sealing->shards_per_site << 8 |
					      (uint32_t)stub->k << 4 | stub->m};
	hash = ret_key->code;
	for (unsigned i = 0; i < stub->k + stub->m; i++) {
		const struct seal_holder *h = &named[i]->holder;
		unsigned server = i, set = i, site = i; /* the first position that shares it */

		for (unsigned other = i; other-- > 0;) {
			server = named[other]->holder.sds == h->sds ? other : server;
			set = named[other]->holder.fault_set == h->fault_set ? other : set;
			site = named[other]->holder.site == h->site ? other : site;
		}
		ret_key->shard[i] = h->traits << 13 |
				    (uint32_t)(h->pool == sealing->shard_pool) << 12 | server << 8 |
				    set << 4 | site;
		hash = hash * 1000003 + ret_key->shard[i];
	}
	return ash_mix64(hash);
}

static bool is_exact(struct sds_dev *dev, const struct seal_node *node, uint64_t chunk,
		     const struct seal_view *view)
{
	struct seal_view exact = {.stub = view->stub};

	seal_view_fill(dev, node, chunk, &exact);
	return !memcmp(&view->holders, &exact.holders, sizeof(exact.holders)) &&
	       !memcmp(&view->spread, &exact.spread, sizeof(exact.spread)) &&
	       view->health.missing == exact.health.missing &&
	       view->health.repair == exact.health.repair &&
	       view->health.margin == exact.health.margin &&
	       view->health.lost == exact.health.lost && view->move == exact.move;
}

bool seal_view_by_class(struct sds_dev *dev, const struct seal_node *node, uint64_t chunk,
			struct seal_named *const *named, struct seal_view *view)
{
	struct seal_device *sd = dev->seal;
	const struct seal_damage *d = seal_damage_find(sd, node->id, chunk, view->stub.seal);
	struct seal_class *class;
	struct class_key key;

	if ((d && d->positions) || seal_reopened_positions(sd, &view->stub)) {
		seal_view_fill(dev, node, chunk, view);
		return false;
	}
	if (!sd->classes)
		sd->classes = ash_xcalloc(CLASSES, sizeof(*sd->classes));
	class = &sd->classes[make_key(&node->goal.sealing, &view->stub, named, &key) % CLASSES];
	if (memcmp(&class->key, &key, sizeof(key))) {
		seal_view_fill(dev, node, chunk, view);
		*class = (struct seal_class){key, view->holders, view->health, view->spread};
		return false;
	}
	view->holders = class->holders;
	view->health = class->health;
	view->spread = class->spread;
	seal_view_plan(node, view);
	ASH_ASSERT_SLOW(is_exact(dev, node, chunk, view));
	return true;
}
