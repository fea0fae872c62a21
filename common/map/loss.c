// SPDX-License-Identifier: MIT
#include "common/map/loss.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/address.h"
#include "common/base/clean.h"
#include "common/base/htab.h"
#include "common/map/map.h"
#include "common/map/replicas.h"
#include "common/map/sealing/shard_capacity.h"
#include "common/map/sealing/shard_layout.h"

#define CRITICAL_UNITS (2 * ASH_REPLICAS_MAX) /* two for each site of a pool */

/* A server or a fault unit, with its working devices in one pool. */
struct part {
	const Pb__Sds *sds; /* of a unit: any of its servers */
	uint64_t site, bytes;
	size_t unit;	    /* of a server: the index of its unit */
	size_t servers;	    /* of a unit */
	unsigned pool_site; /* index in the pool's sites; 0 if it is not stretched */
};

struct pool_parts {
	const Pb__Pool *pool;
	struct part *server, *unit;
	size_t servers, units;
	struct ash_htab server_index, unit_index; /* by id, plus 1 */
};

struct ash_losses {
	const Pb__Map *map;
	struct ash_htab devices, sdss, fault_sets, pools;
	struct pool_parts *parts;
	const Pb__Sds **mdm_host;
};

uint64_t ash_site_id(const char *site)
{
	return *site ? ash_site_hash(site) >> 2 | 1ULL << 62 : 0;
}

/* ---------------------------------------------------------------- the index */

static void put(struct ash_htab *t, uint64_t key, void *value)
{
	if (ash_htab_put(t, key, value))
		abort();
}

static uint64_t unit_of(const Pb__Sds *sds)
{
	return sds->fault_set ? sds->fault_set : sds->id;
}

static struct ash_loss loss_of_unit(const Pb__Sds *sds)
{
	return (struct ash_loss){sds->fault_set ? PB__FAILURE_KIND__FAILURE_FAULT_SET
						: PB__FAILURE_KIND__FAILURE_SDS,
				 unit_of(sds)};
}

/* Return: the index of the part with that id, which is @initial if there was none. */
static size_t find_or_add(struct part **list, size_t *count, struct ash_htab *index, uint64_t id,
			  const struct part *initial)
{
	size_t number = (uintptr_t)ash_htab_get(index, id);

	if (number)
		return number - 1;
	if (!(*count & (*count - 1)))
		*list = ash_xrealloc(*list, (2 * *count + 1) * sizeof(**list));
	(*list)[*count] = *initial;
	put(index, id, (void *)(uintptr_t)(*count + 1));
	return (*count)++;
}

static void add_device(struct ash_losses *l, const Pb__Device *dev)
{
	struct pool_parts *p = ash_htab_get(&l->pools, dev->pool);
	struct part part = {.sds = ash_losses_sds(l, dev->sds)};
	size_t server, known;

	if (!p || dev->leaving || !ash_losses_is_working(l, dev))
		return;
	known = p->servers;
	part.site = ash_site_id(ash_losses_site(l, part.sds));
	for (unsigned i = 0; i < MIN(p->pool->n_sites, ASH_REPLICAS_MAX); i++)
		if (ash_site_id(p->pool->sites[i]) == part.site)
			part.pool_site = i;
	part.unit = find_or_add(&p->unit, &p->units, &p->unit_index, unit_of(part.sds), &part);
	server = find_or_add(&p->server, &p->servers, &p->server_index, dev->sds, &part);
	p->unit[part.unit].servers += server == known;
	p->unit[part.unit].bytes += dev->capacity;
	p->server[server].bytes += dev->capacity;
}

/* Both are HOST:PORT. */
static bool same_host(const char *a, const char *b)
{
	const char *port = strrchr(a, ':');

	return port && port > a && !strncmp(a, b, (size_t)(port - a) + 1);
}

static bool mdm_has_host(const Pb__MdmMember *m, const char *address)
{
	bool has = same_host(m->client_address, address) || same_host(m->raft_address, address);

	for (size_t i = 0; i < m->n_extra_client_addresses; i++)
		has |= same_host(m->extra_client_addresses[i], address);
	return has;
}

static bool mdm_has_ip(const Pb__MdmMember *m, const ProtobufCBinaryData *ip)
{
	char text[ASH_ADDRESS_TEXT];

	return ip->len == 16 && mdm_has_host(m, ash_address_text(ip->data, 0, text));
}

static bool shares_host(const Pb__MdmMember *m, const Pb__Sds *sds)
{
	bool shares = mdm_has_host(m, sds->control_address) ||
		      (sds->n_endpoints && mdm_has_ip(m, &sds->endpoints[0]->ip));

	for (size_t i = 0; i < sds->n_extra_addresses; i++)
		shares |= mdm_has_ip(m, &sds->extra_addresses[i]->ip);
	return shares;
}

static const Pb__Sds *find_host(const Pb__Map *map, const Pb__MdmMember *m)
{
	const Pb__Sds *host = NULL;

	for (size_t i = 0; i < map->n_sdss; i++) {
		if (!shares_host(m, map->sdss[i]))
			continue;
		if (host && unit_of(host) != unit_of(map->sdss[i]))
			return NULL;
		host = host ? host : map->sdss[i];
	}
	return host;
}

struct ash_losses *ash_losses_new(const Pb__Map *map)
{
	struct ash_losses *l = ash_xcalloc(1, sizeof(*l));

	l->map = map;
	l->parts = ash_xcalloc(map->n_pools + 1, sizeof(*l->parts));
	l->mdm_host = ash_xcalloc(map->n_mdms + 1, sizeof(const Pb__Sds *));
	for (size_t i = 0; i < map->n_fault_sets; i++)
		put(&l->fault_sets, map->fault_sets[i]->id, map->fault_sets[i]);
	for (size_t i = 0; i < map->n_sdss; i++)
		put(&l->sdss, map->sdss[i]->id, map->sdss[i]);
	for (size_t i = 0; i < map->n_pools; i++) {
		l->parts[i].pool = map->pools[i];
		put(&l->pools, map->pools[i]->id, &l->parts[i]);
	}
	for (size_t i = 0; i < map->n_devices; i++) {
		put(&l->devices, map->devices[i]->id, map->devices[i]);
		add_device(l, map->devices[i]);
	}
	for (size_t i = 0; i < map->n_mdms; i++)
		l->mdm_host[i] = find_host(map, map->mdms[i]);
	return l;
}

void ash_losses_free(struct ash_losses *l)
{
	for (struct pool_parts *p = l->parts; p < l->parts + l->map->n_pools; p++) {
		ash_htab_done(&p->server_index);
		ash_htab_done(&p->unit_index);
		free(p->server);
		free(p->unit);
	}
	ash_htab_done(&l->devices);
	ash_htab_done(&l->sdss);
	ash_htab_done(&l->fault_sets);
	ash_htab_done(&l->pools);
	free(l->parts);
	free(l->mdm_host);
	free(l);
}

const Pb__Device *ash_losses_device(const struct ash_losses *l, uint64_t id)
{
	return ash_htab_get(&l->devices, id);
}

const Pb__Sds *ash_losses_sds(const struct ash_losses *l, uint64_t id)
{
	return ash_htab_get(&l->sdss, id);
}

const Pb__Pool *ash_losses_pool(const struct ash_losses *l, uint64_t id)
{
	const struct pool_parts *p = ash_htab_get(&l->pools, id);

	return p ? p->pool : NULL;
}

const char *ash_losses_site(const struct ash_losses *l, const Pb__Sds *sds)
{
	const Pb__FaultSet *set = ash_htab_get(&l->fault_sets, sds->fault_set);

	return set ? set->site : "";
}

static const char *site_name(const Pb__Map *map, uint64_t id)
{
	for (size_t i = 0; i < map->n_fault_sets; i++)
		if (ash_site_id(map->fault_sets[i]->site) == id)
			return map->fault_sets[i]->site;
	for (size_t i = 0; map->system && i < map->system->n_mdm_sites; i++)
		if (ash_site_id(map->system->mdm_sites[i]->site) == id)
			return map->system->mdm_sites[i]->site;
	return NULL;
}

const char *ash_loss_name(const struct ash_losses *l, struct ash_loss loss)
{
	const Pb__FaultSet *set = ash_htab_get(&l->fault_sets, loss.id);
	const Pb__Device *dev = ash_losses_device(l, loss.id);
	const Pb__Sds *sds = ash_losses_sds(l, loss.id);

	switch (loss.kind) {
	case PB__FAILURE_KIND__FAILURE_DEVICE:
		return dev ? dev->name : NULL;
	case PB__FAILURE_KIND__FAILURE_SDS:
		return sds ? sds->name : NULL;
	case PB__FAILURE_KIND__FAILURE_FAULT_SET:
		return set ? set->name : NULL;
	case PB__FAILURE_KIND__FAILURE_SITE:
		return loss.id ? site_name(l->map, loss.id) : NULL;
	default:
		return "";
	}
}

bool ash_losses_is_working(const struct ash_losses *l, const Pb__Device *dev)
{
	const Pb__Sds *sds = ash_losses_sds(l, dev->sds);

	return sds && sds->up && dev->state == PB__DEVICE_STATE__DEVICE_UP;
}

void ash_losses_scopes(const struct ash_losses *l, const Pb__Device *dev,
		       uint64_t ret_ids[ASH_LOSS_SCOPES])
{
	const Pb__Sds *sds = ash_losses_sds(l, dev->sds);

	ret_ids[PB__FAILURE_KIND__FAILURE_DEVICE - 1] = dev->id;
	ret_ids[PB__FAILURE_KIND__FAILURE_SDS - 1] = dev->sds;
	ret_ids[PB__FAILURE_KIND__FAILURE_FAULT_SET - 1] = sds ? sds->fault_set : 0;
	ret_ids[PB__FAILURE_KIND__FAILURE_SITE - 1] =
		sds ? ash_site_id(ash_losses_site(l, sds)) : 0;
}

bool ash_loss_hits(const struct ash_losses *l, struct ash_loss loss, const Pb__Device *dev)
{
	uint64_t ids[ASH_LOSS_SCOPES];

	ash_losses_scopes(l, dev, ids);
	return loss.kind && loss.id && ids[loss.kind - 1] == loss.id;
}

/* ---------------------------------------------------------------- pools */

/* What @loss takes from a server or a unit of @p. */
static uint64_t lost_bytes(const struct ash_losses *l, const struct pool_parts *p,
			   struct ash_loss loss, const struct part *part, bool is_unit)
{
	const Pb__Device *dev;
	size_t number;

	switch (loss.kind) {
	case PB__FAILURE_KIND__FAILURE_SITE:
		return part->site == loss.id ? part->bytes : 0;
	case PB__FAILURE_KIND__FAILURE_FAULT_SET:
		return part->sds->fault_set == loss.id ? part->bytes : 0;
	case PB__FAILURE_KIND__FAILURE_SDS:
		dev = NULL;
		number = (uintptr_t)ash_htab_get(&p->server_index, loss.id);
		break;
	case PB__FAILURE_KIND__FAILURE_DEVICE:
		dev = ash_losses_device(l, loss.id);
		if (!dev || dev->pool != p->pool->id || dev->leaving ||
		    !ash_losses_is_working(l, dev))
			return 0;
		number = (uintptr_t)ash_htab_get(&p->server_index, dev->sds);
		break;
	default:
		return 0;
	}
	if (!number ||
	    part != (is_unit ? &p->unit[p->server[number - 1].unit] : &p->server[number - 1]))
		return 0;
	return dev ? dev->capacity : p->server[number - 1].bytes;
}

static bool hits_pool(const struct ash_losses *l, struct ash_loss loss, uint64_t pool)
{
	for (size_t i = 0; i < l->map->n_devices; i++)
		if (l->map->devices[i]->pool == pool && ash_loss_hits(l, loss, l->map->devices[i]))
			return true;
	return false;
}

struct ash_loss ash_losses_largest_unit(const struct ash_losses *l, const Pb__Pool *pool)
{
	const struct pool_parts *p = ash_htab_get(&l->pools, pool->id);
	const struct part *largest = NULL;

	for (size_t i = 0; i < p->units; i++)
		if (!largest || p->unit[i].bytes > largest->bytes)
			largest = &p->unit[i];
	return largest ? loss_of_unit(largest->sds) : (struct ash_loss){0};
}

struct ash_sealing ash_losses_code(const struct ash_losses *l, const Pb__Pool *pool)
{
	struct ash_sealing widest = {0};

	for (size_t i = 0; i < l->map->n_pools; i++) {
		struct ash_sealing s = ash_pool_sealing(l->map->pools[i]);

		if (s.shard_pool == pool->id && s.data_shards > widest.data_shards)
			widest = s;
	}
	return widest;
}

static struct ash_shard_layout empty_layout(const struct ash_sealing *code)
{
	return (struct ash_shard_layout){.per_fault_set = MAX(code->shards_per_fault_set, 1),
					 .per_site = code->shards_per_site};
}

static void add_place(const struct ash_losses *l, const Pb__Sds *sds,
		      struct ash_shard_layout *layout)
{
	struct ash_shard_place place = {.sds = sds->id,
					.fault_set = sds->fault_set,
					.site = ash_site_id(ash_losses_site(l, sds))};

	ash_layout_fill(layout, &place, 1);
}

/* The most shards of one chunk on the servers of @p that remain after @loss. */
static unsigned count_places(const struct ash_losses *l, const struct pool_parts *p,
			     struct ash_loss loss, const struct ash_sealing *code)
{
	struct ash_shard_layout layout = empty_layout(code);

	for (size_t i = 0; p && i < p->servers && layout.count < ASH_CODE_SHARDS_MAX; i++)
		if (lost_bytes(l, p, loss, &p->server[i], false) < p->server[i].bytes)
			add_place(l, p->server[i].sds, &layout);
	return layout.count;
}

/* Shards stay in a former holder pool, and on a leaving device, until they have moved. */
static bool holds_shards(const struct ash_losses *l, const Pb__Pool *owner,
			 const struct ash_sealing *code, const Pb__Device *dev)
{
	bool holds = code->data_shards && dev->pool == code->shard_pool;

	for (size_t i = 0; owner->sealing && i < owner->sealing->n_holders; i++)
		holds |= owner->sealing->holders[i] == dev->pool;
	return holds && ash_losses_is_working(l, dev);
}

static unsigned count_lost_shards(const struct ash_losses *l, struct ash_loss loss,
				  const Pb__Pool *owner, const struct ash_sealing *code)
{
	struct ash_shard_layout layout = empty_layout(code);
	const Pb__Device *dev = ash_losses_device(l, loss.id);

	if (loss.kind == PB__FAILURE_KIND__FAILURE_DEVICE)
		return dev && holds_shards(l, owner, code, dev);
	for (size_t i = 0; i < l->map->n_devices; i++) {
		dev = l->map->devices[i];
		if ((loss.kind == PB__FAILURE_KIND__FAILURE_SDS ? dev->sds == loss.id
								: ash_loss_hits(l, loss, dev)) &&
		    holds_shards(l, owner, code, dev))
			add_place(l, ash_losses_sds(l, dev->sds), &layout);
	}
	return layout.count;
}

/* A fault unit holds at most one replica of the data, and each site of a pool at least one. */
static bool fits(const struct pool_parts *p, const uint64_t *unit_bytes, uint64_t data)
{
	unsigned replicas = ash_pool_replicas(p->pool);
	unsigned per_site = replicas + 1 - (unsigned)MIN(MAX(p->pool->n_sites, 1), replicas);
	uint64_t at_site[ASH_REPLICAS_MAX] = {0}, total = 0;

	for (size_t i = 0; i < p->units; i++)
		at_site[p->unit[i].pool_site] += MIN(unit_bytes[i], data);
	for (unsigned s = 0; s < ASH_REPLICAS_MAX; s++)
		total += MIN(at_site[s], per_site * data);
	return total >= replicas * data;
}

/* How much of @data does not fit, to within a MiB. */
static uint64_t excess(const struct pool_parts *p, const uint64_t *unit_bytes, uint64_t data)
{
	uint64_t low = 0, high = data;

	if (fits(p, unit_bytes, data))
		return 0;
	while (high - low > ASH_CHUNK_BYTES) {
		uint64_t middle = low + (high - low) / 2;

		*(fits(p, unit_bytes, middle) ? &low : &high) = middle;
	}
	return data - low;
}

/* The most shards of @code that the servers of @p can hold after @loss, in their spare too. */
static uint64_t shard_room(const struct ash_losses *l, const struct pool_parts *p,
			   struct ash_loss loss, const struct ash_sealing *code)
{
	ash_auto_free struct ash_shard_server *servers =
		ash_xcalloc(p->servers + 1, sizeof(*servers));

	for (size_t i = 0; i < p->servers; i++) {
		const struct part *s = &p->server[i];

		servers[i] = (struct ash_shard_server){s->site, unit_of(s->sds),
						       s->bytes - lost_bytes(l, p, loss, s, false)};
	}
	ash_shard_servers_sort(servers, p->servers);
	return ash_shard_raw_limit(code, servers, p->servers) / 100 * (100 - ash_kept_pct(0));
}

/*
 * Whether the chunks for which the servers have no room get a narrower code. The ledger closes only
 * a single smallest fault unit to shards, and primaries narrow only a code that needs that unit.
 */
static bool overflow_narrows(const struct ash_losses *l, const struct pool_parts *p,
			     struct ash_loss loss, const uint64_t *unit_bytes,
			     const struct ash_sealing *code)
{
	struct ash_shard_layout layout = empty_layout(code);
	uint64_t least = UINT64_MAX;
	size_t smallest = SIZE_MAX;

	for (size_t i = 0; i < p->units; i++) {
		if (!unit_bytes[i] || unit_bytes[i] > least)
			continue;
		smallest = unit_bytes[i] < least ? i : SIZE_MAX;
		least = unit_bytes[i];
	}
	for (const struct part *s = p->server; s < p->server + p->servers; s++)
		if (s->unit != smallest && layout.count < ASH_CODE_SHARDS_MAX &&
		    lost_bytes(l, p, loss, s, false) < s->bytes)
			add_place(l, s->sds, &layout);
	return layout.count > code->parity_shards &&
	       layout.count < (unsigned)code->data_shards + code->parity_shards;
}

/* The raw size of shards of @code, once they are sealed again as @places shards. */
static double narrowed_bytes(const struct ash_sealing *code, unsigned places, uint64_t bytes)
{
	unsigned k = code->data_shards, m = code->parity_shards;

	return (double)bytes / (k + m) * k / (places - m) * places;
}

static Pb__FailureOutcome find_room(const struct ash_losses *l, const struct pool_parts *p,
				    struct ash_loss loss, const uint64_t *unit_bytes,
				    const Pb__CapacityUse *use, uint64_t *ret_missing_bytes)
{
	const Pb__Pool *pool = p->pool;
	uint64_t taken = use->used + use->reserved_thick + use->reserved_migration;
	struct ash_sealing code = use->shards ? ash_losses_code(l, pool) : (struct ash_sealing){0};
	unsigned filled_percent = 100 - ash_kept_pct(0);
	uint64_t unplaced = 0;

	if (code.data_shards) {
		unsigned width = code.data_shards + code.parity_shards;
		unsigned places = count_places(l, p, loss, &code);
		uint64_t wide = use->shards - MIN(use->narrowed_shards, use->shards), after;
		uint64_t overflow = wide - MIN(wide, shard_room(l, p, loss, &code));
		double share = places < width ? 1 : (double)overflow / (double)MAX(wide, 1);

		if (places <= code.parity_shards)
			return PB__FAILURE_OUTCOME__OUTCOME_TOO_FEW_UNITS;
		if (places >= width && overflow &&
		    !overflow_narrows(l, p, loss, unit_bytes, &code)) {
			unplaced = howmany(overflow, ash_pool_replicas(pool));
			share = 0;
		}
		after = share > 0 ? (uint64_t)((1 - share) * (double)wide +
					       share * narrowed_bytes(&code, MIN(places, width - 1),
								      wide))
				  : wide;
		taken += (after - MIN(after, use->shards)) / ash_pool_replicas(pool);
	}
	*ret_missing_bytes =
		excess(p, unit_bytes, taken / filled_percent * 100) / 100 * filled_percent;
	*ret_missing_bytes = MAX(*ret_missing_bytes, unplaced);
	return *ret_missing_bytes ? PB__FAILURE_OUTCOME__OUTCOME_OUT_OF_SPACE
				  : PB__FAILURE_OUTCOME__OUTCOME_REBUILDS;
}

static void add_chunks(const struct ash_losses *l, struct ash_loss loss, const Pb__Pool *pool,
		       struct ash_outlook *o)
{
	struct ash_sealing code = ash_pool_sealing(pool);
	unsigned places;

	if (code.in_use || code.data_shards)
		o->shards_lost = count_lost_shards(l, loss, pool, &code);
	/* A pool that is being unsealed no longer says what its code was. */
	o->shard_margin = (code.data_shards ? code.parity_shards : 1) - (int)o->shards_lost;
	if (!o->shards_lost || !code.data_shards)
		return;
	places = count_places(l, ash_htab_get(&l->pools, code.shard_pool), loss, &code);
	o->lacks_holders = places < (unsigned)code.data_shards + code.parity_shards;
	o->narrows = o->lacks_holders && places > code.parity_shards;
}

struct ash_outlook ash_loss_outlook(const struct ash_losses *l, struct ash_loss loss,
				    const Pb__Pool *pool, const Pb__CapacityUse *use)
{
	const struct pool_parts *p = ash_htab_get(&l->pools, pool->id);
	ash_auto_free uint64_t *unit_bytes = ash_xcalloc(p->units + 1, sizeof(*unit_bytes));
	struct ash_outlook o = {.outcome = PB__FAILURE_OUTCOME__OUTCOME_REBUILDS};

	for (size_t i = 0; i < p->units; i++)
		unit_bytes[i] = p->unit[i].bytes - lost_bytes(l, p, loss, &p->unit[i], true);
	/* The replicas of a migration table lie on the devices of its pools. */
	o.lacks_units = !pool->table && !fits(p, unit_bytes, 1);
	if (pool->had_volume && o.lacks_units)
		o.outcome = PB__FAILURE_OUTCOME__OUTCOME_TOO_FEW_UNITS;
	else if (use && !pool->table)
		o.outcome = find_room(l, p, loss, unit_bytes, use, &o.missing_bytes);
	add_chunks(l, loss, pool, &o);
	return o;
}

/*
 * A pool rebuilds within each site. There, the largest unit takes the most space with it, and the
 * one with the most servers the most places for shards. The other units need no outlook.
 */
static void find_critical_units(const struct pool_parts *p, const struct part *ret[CRITICAL_UNITS])
{
	for (const struct part *u = p->unit; u < p->unit + p->units; u++) {
		const struct part **largest = &ret[u->pool_site];
		const struct part **widest = &ret[ASH_REPLICAS_MAX + u->pool_site];

		if (!*largest || u->bytes > (*largest)->bytes)
			*largest = u;
		if (!*widest || u->servers > (*widest)->servers ||
		    (u->servers == (*widest)->servers && u->bytes > (*widest)->bytes))
			*widest = u;
	}
}

struct ash_loss ash_losses_worst_unit(const struct ash_losses *l, const Pb__Pool *pool,
				      const Pb__CapacityUse *use, Pb__FailureOutcome outcome,
				      uint64_t *ret_missing_bytes)
{
	const struct part *units[CRITICAL_UNITS] = {0};
	struct ash_loss worst = {0};

	find_critical_units(ash_htab_get(&l->pools, pool->id), units);
	for (unsigned i = 0; i < CRITICAL_UNITS; i++) {
		struct ash_outlook o;

		if (!units[i] || (i >= ASH_REPLICAS_MAX && units[i] == units[i - ASH_REPLICAS_MAX]))
			continue;
		o = ash_loss_outlook(l, loss_of_unit(units[i]->sds), pool, use);
		if (o.outcome != outcome || (worst.kind && o.missing_bytes <= *ret_missing_bytes))
			continue;
		worst = loss_of_unit(units[i]->sds);
		*ret_missing_bytes = o.missing_bytes;
	}
	return worst;
}

struct ash_drill_outlook ash_loss_drill_outlook(const struct ash_losses *l, struct ash_loss loss,
						const Pb__CapacityUse *uses, bool with_load)
{
	struct ash_drill_outlook all = {.shard_margin = ASH_CODE_SHARDS_MAX};
	bool blocked = !loss.kind, narrows = false;

	for (size_t i = 0; i < l->map->n_pools; i++) {
		const Pb__Pool *pool = l->map->pools[i];
		struct ash_outlook o = ash_loss_outlook(l, loss, pool, uses ? &uses[i] : NULL);

		if (hits_pool(l, loss, pool->id))
			blocked |= o.outcome != PB__FAILURE_OUTCOME__OUTCOME_REBUILDS ||
				   (with_load && o.lacks_units);
		if (!o.shards_lost || !pool->had_volume)
			continue;
		all.shards = true;
		all.shard_margin = MIN(all.shard_margin, o.shard_margin);
		blocked |= o.lacks_holders && !o.narrows;
		narrows |= o.narrows;
	}
	all.rebuilds = !blocked && !narrows;
	all.narrows = !blocked && narrows;
	return all;
}

/* ---------------------------------------------------------------- MDMs */

bool ash_loss_hits_mdm(const struct ash_losses *l, struct ash_loss loss, size_t mdm_index)
{
	const Pb__System *system = l->map->system;
	const Pb__Sds *host = l->mdm_host[mdm_index];

	if (loss.kind == PB__FAILURE_KIND__FAILURE_SDS)
		return host && host->id == loss.id;
	if (loss.kind == PB__FAILURE_KIND__FAILURE_FAULT_SET)
		return host && host->fault_set == loss.id;
	if (loss.kind != PB__FAILURE_KIND__FAILURE_SITE)
		return false;
	for (size_t i = 0; system && i < system->n_mdm_sites; i++)
		if (system->mdm_sites[i]->mdm == l->map->mdms[mdm_index]->id &&
		    *system->mdm_sites[i]->site)
			return ash_site_id(system->mdm_sites[i]->site) == loss.id;
	return host && ash_site_id(ash_losses_site(l, host)) == loss.id;
}

struct ash_loss ash_losses_unit_of_mdm(const struct ash_losses *l, size_t mdm_index)
{
	return l->mdm_host[mdm_index] ? loss_of_unit(l->mdm_host[mdm_index]) : (struct ash_loss){0};
}

static bool is_unreachable(const Pb__QueryReply *status, uint64_t mdm)
{
	for (size_t i = 0; status && i < status->n_mdms; i++)
		if (status->mdms[i]->id == mdm)
			return !status->mdms[i]->reachable;
	return false;
}

bool ash_loss_keeps_quorum(const struct ash_losses *l, struct ash_loss loss,
			   const Pb__QueryReply *status)
{
	size_t left = 0, managers = 0;
	bool hit = false;

	for (size_t i = 0; i < l->map->n_mdms; i++) {
		const Pb__MdmMember *m = l->map->mdms[i];

		if (ash_loss_hits_mdm(l, loss, i)) {
			hit = true;
		} else if (!is_unreachable(status, m->id)) {
			left++;
			managers += m->role == PB__MDM_ROLE__MDM_MANAGER;
		}
	}
	return !hit || (left > l->map->n_mdms / 2 && managers);
}
