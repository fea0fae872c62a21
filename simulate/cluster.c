/* SPDX-License-Identifier: MIT */
/* Servers, devices and groups out of a description, if there can be such a cluster. */
#include <stdio.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/size.h"
#include "simulate/simu_int.h"

static struct ash_error make_kinds(const struct simulate *s, struct simu_world *w)
{
	struct ash_error err = ash_error_ok();

	w->kind[0] = s->kind;
	w->kinds = 1 + s->alsos;
	for (size_t i = 0; i < s->alsos && !ash_failed(&err); i++) {
		w->kind[i + 1] = s->kind;
		err = simu_also(s->also[i], &w->kind[i + 1]);
	}
	for (size_t i = 0; i < w->kinds; i++) {
		w->sdss += (uint32_t)w->kind[i].sds;
		w->devs += (uint32_t)(w->kind[i].sds * w->kind[i].devices);
	}
	return err;
}

static struct ash_error check_counts(const struct simulate *s, const struct simu_world *w)
{
	if (w->sdss > SIMU_SDS_MAX)
		return ash_error_make(ASH_E_USAGE,
				      "sds: %u SDSs are described, the limit is %d; describe one "
				      "protection domain at a time",
				      w->sdss, SIMU_SDS_MAX);
	if (w->devs > SIMU_DEVICES_MAX)
		return ash_error_make(ASH_E_USAGE,
				      "devices: %u are described, the limit is %d; describe "
				      "one storage pool at a time",
				      w->devs, SIMU_DEVICES_MAX);
	if (w->sdss < 2)
		return ash_error_make(ASH_E_USAGE,
				      "sds: one SDS cannot keep two replicas; use at least 2");
	if (s->fault_sets == 1)
		return ash_error_make(ASH_E_USAGE,
				      "fault-sets: two replicas need at least 2; use 0 to make "
				      "each SDS a fault unit");
	if ((s->fault_sets ? s->fault_sets : w->sdss) < s->replicas)
		return ash_error_make(
			ASH_E_USAGE,
			"replicas: three replicas need at least 3 fault units; raise --%s",
			s->fault_sets ? "fault-sets" : "sds");
	if (s->fault_sets > w->sdss)
		return ash_error_make(ASH_E_USAGE,
				      "fault-sets: %llu is more than the %u SDSs; use fewer "
				      "fault sets or raise --sds",
				      (unsigned long long)s->fault_sets, w->sdss);
	if (s->event == LOSE_FAULT_SET && !s->fault_sets)
		return ash_error_make(ASH_E_USAGE,
				      "event lose-fault-set: there are no fault sets; use "
				      "--fault-sets, or --event lose-sds");
	if (s->sites == 1 || s->sites > s->replicas || s->sites > s->fault_sets)
		return ash_error_make(
			ASH_E_USAGE,
			"sites: a stretched pool needs at least 2, with a fault set and "
			"a replica for each; see --fault-sets and --replicas");
	if (s->event == LOSE_SITE && !s->sites)
		return ash_error_make(ASH_E_USAGE,
				      "event lose-site: there are no sites; use --sites");
	if (s->event == ADD_SDS && s->target)
		return ash_error_make(ASH_E_USAGE, "target: the event add-sds loses nothing");
	if (s->pgs & (s->pgs - 1))
		return ash_error_make(
			ASH_E_USAGE,
			"pgs %llu is not a power of two from 16 to 65536, such as 4096",
			(unsigned long long)s->pgs);
	return ash_error_ok();
}

static void make_servers(const struct simulate *s, struct simu_world *w)
{
	uint32_t n = 0, d = 0;

	/* One more of the first kind, which may come later. */
	w->sds = ash_xcalloc(w->sdss + 1, sizeof(*w->sds));
	w->dev = ash_xcalloc(w->devs + w->kind[0].devices, sizeof(*w->dev));
	for (size_t k = 0; k <= w->kinds; k++) {
		const struct simu_kind *kind = &w->kind[k < w->kinds ? k : 0];
		uint64_t count = k < w->kinds ? kind->sds : s->event == ADD_SDS;

		for (uint64_t i = 0; i < count; i++, n++) {
			struct simu_sds *sds = &w->sds[n];

			*sds = (struct simu_sds){.kind = kind,
						 .first = d,
						 .devices = (uint32_t)kind->devices,
						 .late = k == w->kinds};
			for (unsigned why = 0; why < SDS_PACE_WHYS; why++)
				sds->waiting[why].end = &sds->waiting[why].first;
			if (s->fault_sets)
				sds->fault_set = 1 + n % (uint32_t)s->fault_sets;
			snprintf(sds->name, sizeof(sds->name), s->named ? "new-sds%u" : "sds%u",
				 n + 1);
			if (n < s->named) {
				snprintf(sds->name, sizeof(sds->name), "%s", s->names[n].name);
				sds->fault_set = s->names[n].fault_set;
			}
			if (s->sites)
				sds->site = sds->fault_set <= s->named_sets &&
							    s->set_names[sds->fault_set - 1].site
						    ? s->set_names[sds->fault_set - 1].site
						    : 1 + (sds->fault_set - 1) % (uint32_t)s->sites;
			for (uint64_t j = 0; j < kind->devices; j++, d++)
				w->dev[d] = (struct simu_dev){.sds = n, .kind = kind};
		}
	}
	w->sdss = n;
	w->devs = d;
	w->fault_sets = (uint32_t)s->fault_sets;
}

/* What devices can hold when no two copies share a fault unit; all copies counted. */
static uint64_t room(const struct simulate *s, const struct simu_world *w)
{
	uint64_t units = s->fault_sets ? s->fault_sets : w->sdss, all = 0, data;
	uint64_t *unit = ash_xcalloc(units, sizeof(*unit));

	for (uint32_t i = 0; i < w->sdss; i++) {
		const struct simu_sds *sds = &w->sds[i];
		uint64_t *u = &unit[s->fault_sets ? sds->fault_set - 1 : i];

		if (sds->late)
			continue;
		*u += sds->kind->size * sds->devices;
		all += sds->kind->size * sds->devices;
	}
	/* A unit that is larger than the data holds one replica; the others share the rest. */
	data = all / s->replicas;
	for (uint64_t left = s->replicas; left > 1; left--) {
		uint64_t *largest = unit;

		for (uint64_t *u = unit; u < unit + units; u++)
			largest = *u > *largest ? u : largest;
		if (*largest <= data)
			break;
		all -= *largest;
		*largest = 0;
		data = all / (left - 1);
	}
	free(unit);
	/* Each site holds a replica of everything. */
	for (uint32_t site = 1; site <= s->sites; site++) {
		all = 0;
		for (const struct simu_sds *sds = w->sds; sds < w->sds + w->sdss; sds++)
			all += sds->site == site && !sds->late ? sds->kind->size * sds->devices : 0;
		data = all < data ? all : data;
	}
	return data * s->replicas;
}

static struct ash_error make_data(const struct simulate *s, struct simu_world *w)
{
	uint64_t there = room(s, w),
		 bytes = s->data ? s->data : there / (100 * s->replicas) * s->used;
	char need[24], have[24];

	if (bytes > there / s->replicas)
		return ash_error_make(
			ASH_E_CAPACITY,
			"data: %s replicas of %s do not fit on devices that can hold %s "
			"of them; use less data, or more or larger devices",
			s->replicas == ASH_REPLICAS_DEFAULT ? "two" : "three",
			ash_size_format(bytes, need, sizeof(need)),
			ash_size_format(there, have, sizeof(have)));
	if (s->shard_bytes > there - bytes * s->replicas)
		return ash_error_make(
			ASH_E_CAPACITY,
			"shards: %s do not fit into the %s that the mirrored data "
			"leaves; lower --data, or add devices",
			ash_size_format(s->shard_bytes, need, sizeof(need)),
			ash_size_format(there - bytes * s->replicas, have, sizeof(have)));
	w->groups = (uint32_t)s->pgs;
	w->chunks = (bytes + MIB - 1) / MIB;
	w->group = ash_xcalloc(w->groups, sizeof(*w->group));
	return ash_error_ok();
}

static void take_policy(const Pb__Policy *pb, struct ash_policy *p)
{
	*p = (struct ash_policy){.kind = (uint8_t)pb->kind,
				 .concurrent = pb->concurrent_per_device,
				 .bytes_per_s = (uint64_t)pb->bw_kib_per_s << 10,
				 .app_iops = pb->app_iops_threshold,
				 .app_bytes_per_s = (uint64_t)pb->app_bw_kib_per_s << 10,
				 .quiet_ns = pb->quiet_ms * MS,
				 .max_p99_ns = pb->max_p99_us * US,
				 .min_bytes_per_s = (uint64_t)pb->min_kib_per_s << 10,
				 .share_percent = pb->share_percent};
}

struct ash_error simu_cluster_make(const struct simulate *s, struct simu_world *w)
{
	struct ash_error err;

	w->s = s;
	take_policy(&w->rebuild_pb, &w->policy[SDS_PACE_REBUILD]);
	take_policy(&w->rebalance_pb, &w->policy[SDS_PACE_REBALANCE]);
	if (s->live)
		return simu_live_make(w);
	err = make_kinds(s, w);
	if (!ash_failed(&err))
		err = check_counts(s, w);
	if (ash_failed(&err))
		return err;
	make_servers(s, w);
	err = simu_shards_check(s, w);
	return ash_failed(&err) ? err : make_data(s, w);
}

void simu_cluster_free(struct simu_world *w)
{
	for (uint32_t i = 0; i < w->groups && w->group; i++)
		free(w->group[i].copy);
	free(w->group);
	free(w->sds);
	free(w->dev);
	free(w->device_kinds);
}

void simu_fault_set_name(const struct simu_world *w, uint32_t number, char *buf, size_t room)
{
	if (number <= w->s->named_sets)
		snprintf(buf, room, "%s", w->s->set_names[number - 1].name);
	else
		snprintf(buf, room, "fs%u", number);
}

void simu_site_name(const struct simu_world *w, uint32_t number, char *buf, size_t room)
{
	if (w->s->named_sets && *w->s->site_names[number - 1])
		snprintf(buf, room, "%s", w->s->site_names[number - 1]);
	else
		snprintf(buf, room, "site%u", number);
}

uint64_t simu_group_chunks(const struct simu_world *w, uint32_t pg)
{
	return w->chunks * (pg + 1) / w->groups - w->chunks * pg / w->groups;
}
