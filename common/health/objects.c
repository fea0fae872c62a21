// SPDX-License-Identifier: MIT
/* Finds the object of a reason, which has only its kind and name. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/hash.h"
#include "common/health/health_int.h"
#include "common/map/older_messages.h"
#include "common/map/replication/replication.h"

const char *health_name_in(const char *object, const char *kind)
{
	size_t length = strlen(kind);

	return !strncmp(object, kind, length) && object[length] == ':' ? object + length + 1 : NULL;
}

/* ---------------------------------------------------------------- pools of one name */

/* The number of PGs that reasons of @code count; -1 for other codes. */
static int64_t counted_pgs(const Pb__PoolStatus *pool, const char *code)
{
	if (!strcmp(code, "PG_UNAVAILABLE"))
		return pool->failed_pgs;
	if (!strcmp(code, "PG_DEGRADED"))
		return pool->degraded_pgs;
	return strcmp(code, "PG_MAINTENANCE") ? -1 : (int64_t)pool->maintenance_pgs;
}

enum evidence { BY_COUNT, BY_WARNING, BY_NAME };

static bool may_have(const Pb__QueryReply *status, size_t index, enum evidence by,
		     const Pb__PoolStatus *pool)
{
	const Pb__ReasonDetail *d = status->reason_details[index];

	return !strcmp(pool->name, d->object + strlen("pool:")) &&
	       (by == BY_COUNT	   ? counted_pgs(pool, d->code) > 0
		: by == BY_WARNING ? ash_reason_is_about(status, index, pool)
				   : true);
}

/* Reasons that @by cannot tell apart come in the order of their pools. */
static uint64_t pool_by(const Pb__QueryReply *status, size_t index, enum evidence by)
{
	const Pb__ReasonDetail *d = status->reason_details[index];
	size_t alike = 0, before = 0, candidates = 0;
	uint64_t id = 0;

	for (size_t i = 0; i < status->n_reason_details && i < status->n_reasons; i++) {
		if (strcmp(status->reason_details[i]->object, d->object) != 0 ||
		    strcmp(status->reason_details[i]->code, d->code) != 0 ||
		    (by == BY_WARNING && strcmp(status->reasons[i], status->reasons[index]) != 0))
			continue;
		alike++;
		before += i < index;
	}
	for (size_t i = 0; i < status->n_pools; i++)
		if (may_have(status, index, by, status->pools[i]) && candidates++ <= before)
			id = status->pools[i]->pool;
	return candidates == alike || candidates == 1 ? id : 0;
}

uint64_t health_pool_of(const Pb__QueryReply *status, size_t index)
{
	uint64_t id = 0;

	if (!health_name_in(status->reason_details[index]->object, "pool"))
		return 0;
	for (size_t i = 0; i < status->n_pools; i++)
		if (status->pools[i]->pool == status->reason_details[index]->pool)
			return status->pools[i]->pool;
	for (enum evidence by = BY_COUNT; by <= BY_NAME && !id; by++)
		id = pool_by(status, index, by);
	return id;
}

/* ---------------------------------------------------------------- other objects */

static void add_name(struct health *h, const char *kind, const char *name, const void *object)
{
	char text[256];

	snprintf(text, sizeof(text), "%s:%s", kind, name);
	if (ash_htab_put(&h->named, ash_hash64(text, strlen(text)), (void *)object))
		abort();
}

#define ADD_NAMES(h, kind, message, list)                                                          \
	for (size_t i_ = 0; (message) && i_ < (message)->n_##list; i_++)                           \
	add_name(h, kind, (message)->list[i_]->name, &(message)->list[i_]->id)

/* The table holds the addresses of their ids. */
void health_index_names(struct health *h)
{
	ADD_NAMES(h, "sds", h->map, sdss);
	ADD_NAMES(h, "device", h->map, devices);
	ADD_NAMES(h, "volume", h->map, volumes);
	ADD_NAMES(h, "sdc", h->map, sdcs);
	ADD_NAMES(h, "snapshot-policy", h->map, snapshot_policies);
	for (size_t i = 0; i < h->status->n_mdms; i++)
		add_name(h, "mdm", h->status->mdms[i]->name, &h->status->mdms[i]->id);
	ADD_NAMES(h, "replication-group", h->status->replication, groups);
	ADD_NAMES(h, "peer", h->status->replication, peers);
	ADD_NAMES(h, "backup-target", h->status, backup_targets);
	/* The table of a migration is named POOL/VOLUME, and stands for the volume's pool. */
	for (size_t i = 0; h->map && i < h->map->n_pools; i++)
		if (h->map->pools[i]->table)
			add_name(h, "pool", h->map->pools[i]->name,
				 &h->map->pools[i]->table->source);
}

static bool has_only_down_servers(const Pb__Map *map, const Pb__FaultSet *set)
{
	bool any = false;

	for (size_t i = 0; i < map->n_sdss; i++) {
		if (map->sdss[i]->fault_set != set->id)
			continue;
		if (map->sdss[i]->up)
			return false;
		any = true;
	}
	return any;
}

/* Reasons about fault sets of one name come in the order of the map. */
static const Pb__FaultSet *set_that_is_down(const struct health *h, size_t index)
{
	const char *object = h->status->reason_details[index]->object;
	const char *site = health_name_in(object, "site"),
		   *name = health_name_in(object, "fault-set");
	size_t before = 0;

	for (size_t i = 0; i < index; i++)
		before += !strcmp(h->status->reason_details[i]->object, object) &&
			  !strcmp(h->status->reason_details[i]->code, "FAULT_SET_DOWN");
	for (size_t i = 0; (site || name) && i < h->map->n_fault_sets; i++) {
		const Pb__FaultSet *set = h->map->fault_sets[i];

		if (!(site ? strcmp(set->site, site) : strcmp(set->name, name)) &&
		    has_only_down_servers(h->map, set) && !before--)
			return set;
	}
	return NULL;
}

void health_locate(const struct health *h, size_t index, struct health_reason *r)
{
	const char *object = r->detail->object;
	const uint64_t *id = ash_htab_get(&h->named, ash_hash64(object, strlen(object)));

	if (index >= h->status->n_reason_details)
		return;
	r->id = id ? *id : health_pool_of(h->status, index);
	if (h->map && health_is(r, "FAULT_SET_DOWN|SITE_DOWN"))
		r->set = set_that_is_down(h, index);
	if (r->set && health_is(r, "FAULT_SET_DOWN"))
		r->id = r->set->id;
	if (!h->map || !r->id)
		return;
	if (health_name_in(object, "pool"))
		r->pool = ASH_PB_FIND(h->map, pools, id, r->id);
	if (health_name_in(object, "device"))
		r->device = ASH_PB_FIND(h->map, devices, id, r->id);
	if (r->device || health_name_in(object, "sds"))
		r->sds = ASH_PB_FIND(h->map, sdss, id, r->device ? r->device->sds : r->id);
}
