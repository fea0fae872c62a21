// SPDX-License-Identifier: MIT
/*
 * Objects of an answer by their ids. A system has ten thousands of some kinds: a list in which each
 * row looks through all others takes minutes.
 */
#include <stdlib.h>
#include <string.h>

#include "cli/core/cli.h"
#include "common/base/clean.h"

/* The number that comes first in every message that is looked for. */
static uint64_t id_of(const void *message)
{
	return ((const Pb__Domain *)message)->id;
}

#define ID_COMES_FIRST(Type, field)                                                                \
	_Static_assert(offsetof(Type, field) == offsetof(Pb__Domain, id), "the id comes first")
ID_COMES_FIRST(Pb__FaultSet, id);
ID_COMES_FIRST(Pb__Sds, id);
ID_COMES_FIRST(Pb__Device, id);
ID_COMES_FIRST(Pb__Pool, id);
ID_COMES_FIRST(Pb__Volume, id);
ID_COMES_FIRST(Pb__Sdc, id);
ID_COMES_FIRST(Pb__SnapshotPolicy, id);
ID_COMES_FIRST(Pb__TargetNode, sdc);
ID_COMES_FIRST(Pb__HostGroup, id);
ID_COMES_FIRST(Pb__VolumeUse, volume);
ID_COMES_FIRST(Pb__DeviceStats, device);

static int by_id(const void *a, const void *b)
{
	uint64_t x = id_of(*(void *const *)a), y = id_of(*(void *const *)b);

	return x < y ? -1 : x > y;
}

static void sort(void *list, size_t count)
{
	void **items = list;

	for (size_t i = 1; i < count; i++)
		if (id_of(items[i - 1]) > id_of(items[i])) {
			qsort(list, count, sizeof(void *), by_id);
			return;
		}
}

void cli_order(Pb__QueryReply *q)
{
	Pb__Map *map = q->map;

	sort(q->volumes, q->n_volumes);
	sort(q->devices, q->n_devices);
	if (!map)
		return;
	sort(map->domains, map->n_domains);
	sort(map->fault_sets, map->n_fault_sets);
	sort(map->sdss, map->n_sdss);
	sort(map->devices, map->n_devices);
	sort(map->pools, map->n_pools);
	sort(map->volumes, map->n_volumes);
	sort(map->sdcs, map->n_sdcs);
}

bool cli_told(const Pb__QueryReply *status, uint64_t pool)
{
	for (size_t i = 0; i < status->n_pools; i++)
		if (status->pools[i]->pool == pool && status->pools[i]->capacity)
			return !status->pools[i]->capacity->untold;
	return true;
}

/* ---------------------------------------------------------------- names */

#define NAME_OF(fn, Type, list)                                                                    \
	const char *fn(const Pb__Map *map, uint64_t id)                                            \
	{                                                                                          \
		const Type *found = cli_find(map->list, map->n_##list, id);                        \
                                                                                                   \
		return found ? found->name : "";                                                   \
	}

NAME_OF(cli_domain_name, Pb__Domain, domains)
NAME_OF(cli_fault_set_name, Pb__FaultSet, fault_sets)
NAME_OF(cli_sds_name, Pb__Sds, sdss)
NAME_OF(cli_pool_name, Pb__Pool, pools)
NAME_OF(cli_volume_name, Pb__Volume, volumes)
NAME_OF(cli_sdc_name, Pb__Sdc, sdcs)

const char *cli_pool_domain_name(const Pb__Map *map, uint64_t pool)
{
	const Pb__Pool *found = cli_find(map->pools, map->n_pools, pool);

	return found ? cli_domain_name(map, found->domain) : "";
}

const Pb__Volume *cli_volume_named(const Pb__Map *map, const char *name)
{
	for (size_t i = 0; i < map->n_volumes; i++)
		if (!strcmp(map->volumes[i]->name, name))
			return map->volumes[i];
	return NULL;
}

/* The MDM repeats this with a change, so that no rename can come between. */
struct ash_error cli_check_expected(const struct cli_args *a)
{
	ash_auto_free uint64_t *ids = ash_xcalloc(a->expected_count + 1, sizeof(*ids));
	Pb__Selection select = PB__SELECTION__INIT;
	struct ash_error err = ash_error_ok();
	Pb__Reply *reply;

	select.volume_ids = ids;
	for (size_t i = 0; i < a->expected_count; i++)
		ids[select.n_volume_ids++] = a->expected[i]->id;
	reply = a->expected_count ? cli_query_selected(a, "map", &select, &err) : NULL;
	for (size_t i = 0; reply && i < a->expected_count && !ash_failed(&err); i++) {
		const Pb__Map *map = reply->query->map;
		const Pb__NamedVolume *v = a->expected[i];

		err = ash_name_check_id(v->name, v->id, cli_volume_name(map, v->id));
	}
	pb__reply__free_unpacked(reply, NULL);
	return err;
}

static bool domain_has(const Pb__Map *map, uint64_t domain, Pb__Kind kind, const char *name)
{
	for (size_t i = 0; kind == PB__KIND__KIND_POOL && i < map->n_pools; i++)
		if (map->pools[i]->domain == domain && !strcmp(map->pools[i]->name, name))
			return true;
	for (size_t i = 0; kind == PB__KIND__KIND_FAULT_SET && i < map->n_fault_sets; i++)
		if (map->fault_sets[i]->domain == domain && !strcmp(map->fault_sets[i]->name, name))
			return true;
	return false;
}

bool cli_is_ambiguous(const Pb__Map *map, Pb__Kind kind, const char *name)
{
	size_t count = 0;

	for (size_t i = 0; i < map->n_domains; i++)
		count += domain_has(map, map->domains[i]->id, kind, name);
	return count > 1;
}

struct ash_error cli_ambiguous(const Pb__Map *map, Pb__Kind kind, const char *name)
{
	char domains[300] = "";

	for (size_t i = 0; i < map->n_domains; i++) {
		size_t used = strlen(domains);

		if (domain_has(map, map->domains[i]->id, kind, name))
			snprintf(domains + used, sizeof(domains) - used, "%s%s", used ? " or " : "",
				 map->domains[i]->name);
	}
	return ash_error_make(
		ASH_E_INVALID,
		"%s \"%s\" exists in several protection domains; specify --protection-domain %s",
		kind == PB__KIND__KIND_POOL ? "storage pool" : "fault set", name, domains);
}

struct ash_error cli_find_pool(const Pb__Map *map, const char *name, const char *domain,
			       const Pb__Pool **ret_pool)
{
	*ret_pool = NULL;
	for (size_t i = 0; i < map->n_pools; i++) {
		const Pb__Pool *p = map->pools[i];

		if (strcmp(p->name, name) ||
		    (*domain && strcmp(cli_domain_name(map, p->domain), domain)))
			continue;
		if (*ret_pool)
			return cli_ambiguous(map, PB__KIND__KIND_POOL, name);
		*ret_pool = p;
	}
	if (!*ret_pool)
		return ash_error_make(
			ASH_E_NOT_FOUND,
			"there is no storage pool \"%s\"%s%s%s; see `ashlar pool list`", name,
			*domain ? " in protection domain \"" : "", domain, *domain ? "\"" : "");
	return ash_error_ok();
}
