// SPDX-License-Identifier: MIT
/* ashlar simulate --live */
#include "cli/bench/simulate_live.h"

#include <stdlib.h>
#include <string.h>

#include "cli/objects/policy.h"
#include "common/base/clean.h"
#include "common/base/pb.h"
#include "common/map/replicas.h"
#include "common/map/sealing/sealing.h"
#include "common/map/wait.h"
#include "simulate/predict.h"

#define MIB (1ULL << 20)

struct server {
	const Pb__Sds *sds;
	uint64_t devices, device_bytes; /* the mean, if its devices differ */
	uint32_t fault_unit;
};

struct reader {
	struct simulate *simulation;
	const Pb__Map *map;
	const Pb__Pool *pool;
	bool measured;
	struct ash_error err; /* the first */
};

static void set_text(struct reader *r, const char *key, const char *value)
{
	if (!ash_failed(&r->err))
		r->err = simulate_set(r->simulation, key, value);
}

static void set_number(struct reader *r, const char *key, uint64_t value)
{
	char text[24];

	snprintf(text, sizeof(text), "%llu", (unsigned long long)value);
	set_text(r, key, text);
}

static uint64_t at_least(uint64_t value, uint64_t minimum)
{
	return value > minimum ? value : minimum;
}

static int by_hardware(const void *a, const void *b)
{
	const struct server *x = a, *y = b;

	if (x->devices != y->devices)
		return x->devices > y->devices ? -1 : 1;
	return (x->device_bytes < y->device_bytes) - (x->device_bytes > y->device_bytes);
}

/* The servers with working devices in the pool, equal ones adjacent. Returns their number. */
static size_t list_servers(const struct reader *r, struct server *list)
{
	size_t count = 0;

	for (size_t i = 0; i < r->map->n_sdss; i++) {
		struct server s = {.sds = r->map->sdss[i]};

		for (size_t k = 0; k < r->map->n_devices && s.sds->up; k++) {
			const Pb__Device *d = r->map->devices[k];

			if (d->sds == s.sds->id && d->pool == r->pool->id &&
			    d->state == PB__DEVICE_STATE__DEVICE_UP) {
				s.devices++;
				s.device_bytes += d->capacity;
			}
		}
		if (!s.devices)
			continue;
		s.device_bytes = at_least(s.device_bytes / s.devices, 256 * MIB);
		list[count++] = s;
	}
	qsort(list, count, sizeof(*list), by_hardware);
	return count;
}

/* An SDS outside any fault set stands for one of its own. */
static void name_fault_set(struct reader *r, const struct server *s)
{
	const Pb__FaultSet *set =
		cli_find(r->map->fault_sets, r->map->n_fault_sets, s->sds->fault_set);
	uint32_t site = 0;

	for (uint32_t i = 0; set && i < r->pool->n_sites; i++)
		if (!strcmp(r->pool->sites[i], set->site))
			site = i + 1;
	simulate_name_fault_set(r->simulation, s->fault_unit, set ? set->name : s->sds->name, site);
}

static void read_fault_units(struct reader *r, struct server *list, size_t count)
{
	uint32_t units = 0;
	bool any_set = false;

	for (size_t i = 0; i < count; i++) {
		for (size_t k = 0; k < i && list[i].sds->fault_set; k++)
			if (list[k].sds->fault_set == list[i].sds->fault_set)
				list[i].fault_unit = list[k].fault_unit;
		if (!list[i].fault_unit)
			list[i].fault_unit = ++units;
		any_set |= list[i].sds->fault_set != 0;
	}
	set_number(r, "fault-sets", any_set ? units : 0);
	set_number(r, "sites", r->pool->n_sites);
	for (size_t i = 0; i < count; i++) {
		simulate_name_server(r->simulation, list[i].sds->name,
				     any_set ? list[i].fault_unit : 0);
		if (any_set)
			name_fault_set(r, &list[i]);
	}
	for (uint32_t i = 0; i < r->pool->n_sites && !ash_failed(&r->err); i++)
		simulate_name_site(r->simulation, i + 1, r->pool->sites[i]);
}

static void read_servers(struct reader *r)
{
	struct server *list = ash_xcalloc(r->map->n_sdss + 1, sizeof(*list));
	size_t count = list_servers(r, list);
	char group[100];

	if (!count)
		r->err = ash_error_make(ASH_E_STATE, "storage pool \"%s\" has no working device",
					r->pool->name);
	for (size_t first = 0, end = 0; first < count; first = end) {
		while (end < count && !by_hardware(&list[first], &list[end]))
			end++;
		if (first) {
			snprintf(group, sizeof(group), "sds=%zu devices=%llu device-size=%llu",
				 end - first, (unsigned long long)list[first].devices,
				 (unsigned long long)list[first].device_bytes);
			set_text(r, "also", group);
		} else {
			set_number(r, "sds", end);
			set_number(r, "devices", list->devices);
			set_number(r, "device-size", list->device_bytes);
		}
	}
	read_fault_units(r, list, count);
	free(list);
}

static void read_settings(struct reader *r)
{
	char policy[CLI_POLICY_TEXT];

	set_number(r, "replicas", ash_pool_replicas(r->pool));
	set_number(r, "pgs", r->pool->pg_count);
	set_number(r, "spare", r->pool->spare_pct);
	set_number(r, "grace", at_least(r->pool->rebuild_grace_ms / 1000, 1));
	if (r->pool->rebuild)
		set_text(r, "rebuild", cli_policy_text(r->pool->rebuild, policy));
	if (r->pool->rebalance)
		set_text(r, "rebalance", cli_policy_text(r->pool->rebalance, policy));
}

/* The shards may be those of a pool whose cold pool this is. The widest code is the worst case. */
static void read_code(struct reader *r)
{
	struct ash_sealing widest = {0};
	char code[8];

	for (size_t i = 0; i < r->map->n_pools; i++) {
		struct ash_sealing s = ash_pool_sealing(r->map->pools[i]);

		if (s.shard_pool == r->pool->id && s.data_shards > widest.data_shards)
			widest = s;
	}
	if (!widest.data_shards)
		return;
	snprintf(code, sizeof(code), "%u+%u", widest.data_shards, widest.parity_shards);
	set_text(r, "erasure-code", code);
	set_number(r, "shards-per-fault-set", widest.shards_per_fault_set);
}

static void read_data(struct reader *r, const Pb__QueryReply *status)
{
	uint64_t used = 0, shards = 0;

	if (!cli_told(status, r->pool->id))
		r->err = ash_error_make(ASH_E_STATE,
					"not all SDSs have reported to the MDM leader; try again");
	for (size_t i = 0; i < status->n_devices; i++) {
		const Pb__Device *d =
			cli_find(r->map->devices, r->map->n_devices, status->devices[i]->device);

		if (!d || d->pool != r->pool->id || d->state != PB__DEVICE_STATE__DEVICE_UP)
			continue;
		used += status->devices[i]->used;
		shards += status->devices[i]->shard_bytes;
	}
	used -= shards < used ? shards : used;
	set_number(r, "shards", shards);
	if (shards)
		read_code(r);
	if (ash_pgs_lacking_replica(status) || status->n_work)
		fputs("ashlar: the cluster is degraded or moving data; check the amount of data below\n",
		      stderr);
	set_number(r, "data", at_least(used / ash_pool_replicas(r->pool), MIB));
}

static void read_status(const struct cli_args *a, struct reader *r)
{
	Pb__Reply *status = ash_failed(&r->err) ? NULL : cli_query(a, "status", &r->err);
	Pb__Reply *rates = status ? cli_query(a, "io-rates", &r->err) : NULL;

	if (rates) {
		struct predict_cluster cluster = {r->map, status->query, rates->query};

		read_data(r, status->query);
		r->measured = simulate_take_measurements(r->simulation, &cluster, r->pool);
	}
	ash_pb_free(rates);
	ash_pb_free(status);
}

struct ash_error cli_simulate_read_cluster(const struct cli_args *a, struct simulate *s)
{
	struct reader r = {.simulation = s};
	Pb__Reply *reply = cli_query(a, "map", &r.err);

	if (!reply)
		return r.err;
	r.map = reply->query->map;
	if (cli_given(a, "pool"))
		r.err = cli_find_pool(r.map, cli_text(a, "pool"), cli_text(a, "protection-domain"),
				      &r.pool);
	else if (r.map->n_pools == 1)
		r.pool = r.map->pools[0];
	else
		r.err = ash_error_make(ASH_E_USAGE,
				       "there are %zu storage pools; name one with --pool",
				       r.map->n_pools);
	if (r.pool && !ash_failed(&r.err)) {
		read_servers(&r);
		read_settings(&r);
		read_status(a, &r);
	}
	pb__reply__free_unpacked(reply, NULL);
	if (!ash_failed(&r.err) && !r.measured && !cli_given(a, "description") &&
	    !cli_given(a, "device-iops"))
		fputs("ashlar: note: the disks are not measured yet, so typical speeds are assumed; set --device-read, "
		      "--device-write, --device-iops and --network\n",
		      stderr);
	return r.err;
}
