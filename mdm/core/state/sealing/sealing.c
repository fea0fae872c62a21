// SPDX-License-Identifier: MIT
#include "mdm/core/state/sealing/sealing.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/plural.h"
#include "mdm/core/state/sites.h"

bool mdm_pool_has_holder(const Pb__Pool *pool, uint64_t holder)
{
	for (size_t i = 0; pool->sealing && i < pool->sealing->n_holders; i++)
		if (pool->sealing->holders[i] == holder)
			return true;
	return false;
}

bool mdm_pool_holds_shards(const struct mdm_state *st, uint64_t holder)
{
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (pool->had_volume && mdm_pool_has_holder(pool, holder))
			return true;
	return false;
}

bool mdm_device_holds_shards(const struct mdm_state *st, const Pb__Device *dev)
{
	return dev->number && dev->incarnation && mdm_pool_holds_shards(st, dev->pool);
}

enum ash_shard_state mdm_shard_state(const struct mdm_state *st, const Pb__Device *dev)
{
	const Pb__Sds *sds = mdm_sds(st, dev->sds);

	return ash_shard_state(&(struct ash_shard_holder){
		.up = mdm_device_usable(st, dev),
		.failed = dev->state == PB__DEVICE_STATE__DEVICE_FAILED,
		.leaving = dev->leaving,
		.shards_lost = dev->shards_lost,
		.maintenance =
			mdm_sds_is_away(sds) ? sds->maintenance : PB__MAINTENANCE__MAINTENANCE_NONE,
	});
}

/* ---------------------------------------------------------------- layout */

/* Return: false if the device cannot take shards after @change. */
static bool place_of(const struct mdm_state *st, const Pb__Device *dev,
		     const struct mdm_seal_change *change, struct ash_shard_place *ret_place)
{
	bool changes = change && mdm_belongs(st, dev, change->kind, change->id);
	uint64_t unit = changes ? change->unit : mdm_unit_of(st, dev->id);

	if (!unit || !dev->number || dev->leaving || dev->state == PB__DEVICE_STATE__DEVICE_FAILED)
		return false;
	if (change && change->up_only && mdm_shard_state(st, dev) != ASH_SHARDS_OK)
		return false;
	if (change && change->is_excluded && change->is_excluded(change->arg, dev))
		return false;
	*ret_place = (struct ash_shard_place){.sds = changes ? change->sds : dev->sds,
					      .fault_set = unit,
					      .site = ash_site_hash(mdm_site_of_unit(st, unit))};
	return true;
}

struct mdm_seal_places mdm_seal_places(const struct mdm_state *st, const Pb__Pool *pool,
				       const struct mdm_seal_change *change)
{
	struct ash_sealing s = ash_pool_sealing(pool);
	struct ash_shard_layout units = {.per_fault_set = 1};
	struct ash_shard_layout by_unit = {.per_fault_set = s.shards_per_fault_set};
	struct ash_shard_layout all = {.per_fault_set = s.shards_per_fault_set,
				       .per_site = s.shards_per_site};
	struct ash_htab servers = {0};
	struct mdm_seal_places places;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		struct ash_shard_place place;

		if (dev->pool != s.shard_pool || !place_of(st, dev, change, &place))
			continue;
		if (ash_htab_put(&servers, place.sds, dev))
			abort();
		ash_layout_fill(&units, &place, 1);
		ash_layout_fill(&by_unit, &place, 1);
		ash_layout_fill(&all, &place, 1);
	}
	places = (struct mdm_seal_places){(unsigned)servers.count, units.count, by_unit.count,
					  all.count};
	ash_htab_done(&servers);
	return places;
}

bool mdm_seal_shortfall(const struct mdm_state *st, const Pb__Pool *pool,
			const struct mdm_seal_change *change, char buf[MDM_SEAL_TEXT_BYTES])
{
	struct ash_sealing s = ash_pool_sealing(pool);
	unsigned k = s.data_shards, m = s.parity_shards, per_unit = s.shards_per_fault_set;
	const char *holder = mdm_name(st, PB__KIND__KIND_POOL, s.shard_pool);
	struct mdm_seal_places places;

	if (!k)
		return false;
	places = mdm_seal_places(st, pool, change);
	if (places.servers < k + m)
		snprintf(buf, MDM_SEAL_TEXT_BYTES,
			 "%u+%u needs devices on %u servers, and \"%s\" has them on %u", k, m,
			 k + m, holder, places.servers);
	else if (places.by_unit < k + m)
		snprintf(
			buf, MDM_SEAL_TEXT_BYTES,
			"with %u shard%s per fault set, the %u fault unit%s of \"%s\" can take %u of "
			"the %u shards of %u+%u",
			ASH_PLURAL(per_unit), ASH_PLURAL(places.units), holder, places.by_unit,
			k + m, k, m);
	else
		snprintf(
			buf, MDM_SEAL_TEXT_BYTES,
			"a site may hold %u shard%s, so the %zu sites of \"%s\" can take %u of the %u "
			"shards of %u+%u",
			ASH_PLURAL(m), pool->n_sites, holder, places.shards, k + m, k, m);
	return places.shards < k + m;
}

/* ---------------------------------------------------------------- capacity */

/* The servers of the shard pool, sorted. The caller frees them. */
static struct ash_shard_server *list_servers(const struct mdm_state *st, uint64_t pool,
					     uint64_t (*unit_of)(void *arg, const Pb__Device *dev),
					     void *arg, size_t *ret_count)
{
	struct ash_shard_server *servers =
		ash_xcalloc(st->table[PB__KIND__KIND_DEVICE].count + 1, sizeof(*servers));
	struct ash_htab by_sds = {0};
	size_t count = 0;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		uint64_t unit = dev->pool == pool && !dev->leaving ? unit_of(arg, dev) : 0;
		struct ash_shard_server *server = unit ? ash_htab_get(&by_sds, dev->sds) : NULL;

		if (!unit || dev->state == PB__DEVICE_STATE__DEVICE_ADDING)
			continue;
		if (!server) {
			server = &servers[count++];
			server->site = ash_site_hash(mdm_site_of_unit(st, unit));
			server->unit = unit;
			if (ash_htab_put(&by_sds, dev->sds, server))
				abort();
		}
		server->bytes += dev->capacity;
	}
	ash_htab_done(&by_sds);
	ash_shard_servers_sort(servers, count);
	*ret_count = count;
	return servers;
}

uint64_t mdm_seal_raw_limit(const struct mdm_state *st, const struct ash_sealing *s,
			    uint64_t (*unit_of)(void *arg, const Pb__Device *dev), void *arg)
{
	size_t count;
	ash_auto_free struct ash_shard_server *servers =
		list_servers(st, s->shard_pool, unit_of, arg, &count);

	return ash_shard_raw_limit(s, servers, count);
}

static uint64_t unit_unless_failed(void *arg, const Pb__Device *dev)
{
	return dev->state == PB__DEVICE_STATE__DEVICE_FAILED ? 0 : mdm_unit_of(arg, dev->id);
}

struct ash_shard_spare mdm_seal_spare_needed(const struct mdm_state *st, const Pb__Pool *holder)
{
	ash_auto_free struct ash_shard_server *servers = NULL;
	struct ash_shard_spare most = {0}, spare;
	size_t count = 0;

	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		struct ash_sealing s = ash_pool_sealing(pool->id == holder->id ? holder : pool);

		if (pool->table || !s.data_shards || s.shard_pool != holder->id)
			continue;
		if (!servers)
			servers = list_servers(st, holder->id, unit_unless_failed, (void *)st,
					       &count);
		spare = ash_shard_spare_needed(&s, servers, count);
		most = spare.pct > most.pct ? spare : most;
	}
	return most;
}

/* ---------------------------------------------------------------- survival */

struct ash_survival mdm_pool_survival(const Pb__Pool *pool)
{
	struct ash_sealing s = ash_pool_sealing(pool);
	unsigned mirrors = ash_pool_replicas(pool) - 1;

	return ash_survival_min((struct ash_survival){mirrors, mirrors, true},
				ash_sealing_survival(&s));
}

const char *mdm_survival_text(struct ash_survival s, char buf[MDM_SEAL_TEXT_BYTES])
{
	const char *text = "one server or fault set";

	if (!s.servers)
		text = "no further server";
	else if (!s.units)
		text = s.servers > 1 ? "two servers, but not every fault set"
				     : "one server, but not every fault set";
	else if (s.servers > 1)
		text = s.units > 1 ? "two servers or fault sets" : "two servers, or one fault set";
	snprintf(buf, MDM_SEAL_TEXT_BYTES, "%s%s", text, s.site ? ", or one site" : "");
	return buf;
}
