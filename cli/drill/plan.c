// SPDX-License-Identifier: MIT
/* What a drill hits, and whether the system can bear it. No I/O. */
#include <stdlib.h>
#include <string.h>

#include "cli/bench/load.h"
#include "cli/drill/drill.h"
#include "common/base/clean.h"
#include "common/base/size.h"
#include "common/map/loss.h"
#include "common/map/wait.h"

#define LOAD_MARGIN_PCT 4 /* of a pool, that the load leaves to the applications */

const struct drill_kind_info drill_kinds[DRILL_KINDS] = {
	[DRILL_SDS] = {"sds", "data server", "Data server", "is killed", "sds"},
	[DRILL_STUCK] = {"sds-stuck", "data server", "Data server", "hangs", "sds-stuck"},
	[DRILL_FAULT_SET] = {"fault-set", "fault set", "Fault set", "is lost", "sds"},
	[DRILL_DEVICE] = {"device", "device", "Device", "is pulled out", "device"},
	[DRILL_MDM] = {"mdm", "metadata manager", "Metadata manager", "is killed", "mdm"},
	[DRILL_NETWORK] = {"network", "data server", "Data server", "is partitioned", "network"},
	[DRILL_SITE] = {"site", "site", "Site", "is lost", "sds"},
};

/* ---------------------------------------------------------------- targets */

static struct drill_target *add_target(struct drill_plan *p, uint64_t id, const char *name,
				       const char *address)
{
	struct drill_target *t;

	p->target = ash_xrealloc(p->target, (p->targets + 1) * sizeof(*p->target));
	t = &p->target[p->targets++];
	*t = (struct drill_target){.id = id};
	snprintf(t->name, sizeof(t->name), "%s", name);
	snprintf(t->address, sizeof(t->address), "%s", address);
	return t;
}

static const Pb__Sds *sds_of(const Pb__Map *map, uint64_t id)
{
	return cli_find(map->sdss, map->n_sdss, id);
}

static bool is_in(const Pb__Map *map, uint64_t its, const char *domain)
{
	return !*domain || !strcmp(cli_domain_name(map, its), domain);
}

/* Each protection domain may have a fault set of the name: then nobody knows which one is meant. */
static struct ash_error find_servers(const Pb__Map *map, const char *domain, struct drill_plan *p)
{
	uint64_t set = 0;

	for (size_t i = 0; i < map->n_sdss; i++) {
		const Pb__Sds *s = map->sdss[i];
		bool by_set = p->kind == DRILL_FAULT_SET;

		if (strcmp(by_set ? cli_fault_set_name(map, s->fault_set) : s->name, p->name) ||
		    (by_set && !is_in(map, s->domain, domain)))
			continue;
		if (by_set && set && set != s->fault_set)
			return cli_ambiguous(map, PB__KIND__KIND_FAULT_SET, p->name);
		set = s->fault_set;
		add_target(p, s->id, s->name, s->control_address);
	}
	return ash_error_ok();
}

static void find_device(const Pb__Map *map, struct drill_plan *p)
{
	for (size_t i = 0; i < map->n_devices; i++) {
		const Pb__Device *d = map->devices[i];
		const Pb__Sds *s = sds_of(map, d->sds);
		struct drill_target *t;

		if (strcmp(d->name, p->name) || !s)
			continue;
		t = add_target(p, d->id, d->name, s->control_address);
		snprintf(t->sds, sizeof(t->sds), "%s", s->name);
		snprintf(t->path, sizeof(t->path), "%s", d->path);
		for (size_t k = 0; k < map->n_devices; k++)
			t->besides += k != i && map->devices[k]->sds == d->sds;
	}
}

static void find_mdm(const Pb__Map *map, const char *leader, struct drill_plan *p)
{
	for (size_t i = 0; i < map->n_mdms; i++) {
		const Pb__MdmMember *m = map->mdms[i];

		if (strcmp(*p->name ? m->name : m->client_address, *p->name ? p->name : leader))
			continue;
		add_target(p, m->id, m->name, m->client_address)->is_mdm = true;
		snprintf(p->name, sizeof(p->name), "%s", m->name);
		p->leads = !strcmp(m->client_address, leader);
		return;
	}
}

static const char *site_of(const Pb__Map *map, const Pb__Sds *sds)
{
	const Pb__FaultSet *set =
		sds ? cli_find(map->fault_sets, map->n_fault_sets, sds->fault_set) : NULL;

	return set ? set->site : "";
}

static void find_site(const Pb__Map *map, struct drill_plan *p)
{
	for (size_t i = 0; i < map->n_sdss && *p->name; i++)
		if (!strcmp(site_of(map, map->sdss[i]), p->name))
			add_target(p, map->sdss[i]->id, map->sdss[i]->name,
				   map->sdss[i]->control_address);
	for (size_t i = 0; p->targets && i < map->system->n_mdm_sites; i++) {
		const Pb__MdmSite *at = map->system->mdm_sites[i];
		const Pb__MdmMember *m = cli_find(map->mdms, map->n_mdms, at->mdm);

		if (m && !strcmp(at->site, p->name))
			add_target(p, m->id, m->name, m->client_address)->is_mdm = true;
	}
}

/* ---------------------------------------------------------------- what they hold */

bool drill_plan_hits(const struct drill_plan *p, const Pb__Device *d)
{
	for (size_t i = 0; i < p->targets; i++)
		if (!p->target[i].is_mdm &&
		    p->target[i].id == (p->kind == DRILL_DEVICE ? d->id : d->sds))
			return true;
	return false;
}

static const Pb__Device *device_of(const Pb__Map *map, uint64_t id)
{
	return cli_find(map->devices, map->n_devices, id);
}

static void count_row(const Pb__Map *map, const Pb__Row *row, struct drill_plan *p)
{
	uint32_t hit = 0, left = 0;

	for (size_t i = 0; i < row->n_replicas; i++) {
		const Pb__Device *d = device_of(map, row->replicas[i]->device);

		if (!d || row->replicas[i]->state != PB__REPLICA_STATE__REPLICA_IN_SYNC)
			continue;
		if (drill_plan_hits(p, d))
			hit++;
		else
			left++;
	}
	p->pgs += hit > 0;
	p->lost_pgs += hit > 0 && !left;
}

/* The pool with most of the devices that are hit; any, when none is. */
static const Pb__Pool *find_pool(const Pb__Map *map, const struct drill_plan *p, const char *name,
				 const char *domain)
{
	const Pb__Pool *best = NULL;
	uint32_t most = 0;

	for (size_t i = 0; i < map->n_pools; i++) {
		const Pb__Pool *pool = map->pools[i];
		uint32_t n = 1;

		if ((name && strcmp(pool->name, name)) || !is_in(map, pool->domain, domain))
			continue;
		for (size_t k = 0; k < map->n_devices; k++)
			n += map->devices[k]->pool == pool->id &&
			     drill_plan_hits(p, map->devices[k]);
		if (n > most) {
			most = n;
			best = pool;
		}
	}
	return best;
}

static struct ash_loss loss_of(const Pb__Map *map, const struct drill_plan *p)
{
	switch (p->kind) {
	case DRILL_MDM:
		return (struct ash_loss){0};
	case DRILL_DEVICE:
		return (struct ash_loss){PB__FAILURE_KIND__FAILURE_DEVICE, p->target[0].id};
	case DRILL_FAULT_SET:
		return (struct ash_loss){PB__FAILURE_KIND__FAILURE_FAULT_SET,
					 sds_of(map, p->target[0].id)->fault_set};
	case DRILL_SITE:
		return (struct ash_loss){PB__FAILURE_KIND__FAILURE_SITE, ash_site_id(p->name)};
	default:
		return (struct ash_loss){PB__FAILURE_KIND__FAILURE_SDS, p->target[0].id};
	}
}

/* The MDM checks the space. */
static void add_outlook(const Pb__Map *map, struct drill_plan *p)
{
	struct ash_losses *losses = ash_losses_new(map);
	struct ash_drill_outlook o = ash_loss_drill_outlook(losses, loss_of(map, p), NULL, true);

	ash_losses_free(losses);
	p->healable = o.rebuilds;
	p->narrows = o.narrows;
	p->shards = o.shards;
	p->loses_chunks = o.shard_margin < 0;
}

static struct ash_error nothing_there(const Pb__Map *map, const struct drill_plan *p,
				      const char *domain)
{
	const struct drill_kind_info *info = &drill_kinds[p->kind];

	for (size_t i = 0; i < map->n_fault_sets && p->kind == DRILL_FAULT_SET; i++)
		if (!strcmp(map->fault_sets[i]->name, p->name) &&
		    is_in(map, map->fault_sets[i]->domain, domain))
			return ash_error_make(ASH_E_INVALID, "fault set \"%s\" has no SDS",
					      p->name);
	if (p->kind == DRILL_SITE)
		return ash_error_make(ASH_E_NOT_FOUND,
				      "no SDS is at site \"%s\"; see `ashlar fault-set list`",
				      p->name);
	return ash_error_make(ASH_E_NOT_FOUND, "there is no %s \"%s\"; see `ashlar drill list`",
			      info->noun, p->name);
}

static const char *first_server(const Pb__Map *map, const char *pool, const char *domain)
{
	for (size_t i = 0; i < map->n_devices; i++) {
		const Pb__Sds *sds = sds_of(map, map->devices[i]->sds);

		if (sds && is_in(map, sds->domain, domain) &&
		    (!pool || !strcmp(cli_pool_name(map, map->devices[i]->pool), pool)))
			return sds->name;
	}
	return "";
}

/* The copy outlives the map, so it must not point to the map's unknown fields. */
static Pb__Policy copy_policy(const Pb__Policy *from)
{
	Pb__Policy empty = PB__POLICY__INIT, copy = from ? *from : empty;

	copy.base = empty.base;
	return copy;
}

struct ash_error drill_plan_make(const Pb__Map *map, enum drill_kind kind, const char *name,
				 const char *pool, const char *domain, const char *leader,
				 struct drill_plan *p)
{
	struct ash_error err = ash_error_ok();
	const Pb__Pool *where;

	*p = (struct drill_plan){.kind = kind};
	/* A named SDS, device or fault set implies its domain. */
	if (pool && !*domain && (!*name || kind == DRILL_MDM || kind == DRILL_SITE) &&
	    cli_is_ambiguous(map, PB__KIND__KIND_POOL, pool))
		return cli_ambiguous(map, PB__KIND__KIND_POOL, pool);
	if (kind == DRILL_SDS && !*name) {
		name = first_server(map, pool, domain);
		if (!*name)
			return ash_error_make(
				ASH_E_NOT_FOUND,
				"no SDS has a device in that pool; see `ashlar pool list`");
	}
	snprintf(p->name, sizeof(p->name), "%s", name);
	if (kind == DRILL_DEVICE)
		find_device(map, p);
	else if (kind == DRILL_MDM)
		find_mdm(map, leader, p);
	else if (kind == DRILL_SITE)
		find_site(map, p);
	else
		err = find_servers(map, domain, p);
	if (ash_failed(&err))
		return err;
	if (!p->targets)
		return nothing_there(map, p, domain);
	where = find_pool(map, p, pool, domain);
	if (!where)
		return ash_error_make(ASH_E_NOT_FOUND,
				      "there is no storage pool \"%s\" for the load",
				      pool ? pool : "");
	snprintf(p->pool, sizeof(p->pool), "%s", where->name);
	snprintf(p->domain, sizeof(p->domain), "%s", cli_domain_name(map, where->domain));
	for (size_t i = 0; i < map->n_devices; i++)
		p->other_pools |=
			map->devices[i]->pool != where->id && drill_plan_hits(p, map->devices[i]);
	p->pool_id = where->id;
	p->pool_grace_ms = where->rebuild_grace_ms;
	p->rebuild = copy_policy(where->rebuild);
	p->rebalance = copy_policy(where->rebalance);
	p->grace_s = kind == DRILL_DEVICE ? 0 : (where->rebuild_grace_ms + 999) / 1000;
	for (size_t i = 0; i < map->n_rows; i++)
		count_row(map, map->rows[i], p);
	add_outlook(map, p);
	return ash_error_ok();
}

void drill_plan_done(struct drill_plan *p)
{
	free(p->target);
	*p = (struct drill_plan){0};
}

/* ---------------------------------------------------------------- can it be borne */

static struct ash_error check_mdms(const struct drill_plan *p, const Pb__QueryReply *mdms)
{
	size_t working = 0, lost = 0;

	for (size_t i = 0; i < p->targets; i++)
		lost += p->target[i].is_mdm;
	for (size_t i = 0; i < mdms->n_mdms; i++) {
		const Pb__MdmStatus *m = mdms->mdms[i];

		if (m->reachable)
			working++;
		else
			return ash_error_make(
				ASH_E_STATE,
				"MDM \"%s\" is already unreachable; start or replace it first",
				m->name);
	}
	if (p->kind == DRILL_SITE && working - lost <= working / 2)
		return ash_error_make(
			ASH_E_STATE,
			"site \"%s\" has %zu of the %zu MDMs; without a quorum there would be no failover",
			p->name, lost, working);
	if (p->kind == DRILL_MDM && working < 3)
		return ash_error_make(
			ASH_E_STATE,
			"no other MDM could take over: changes and failover would stop "
			"until \"%s\" is back",
			p->name);
	return ash_error_ok();
}

/* A drill is known by its client. The address tells that from a host with such a name. */
struct ash_error drill_plan_alone(const Pb__Map *map, const char *own)
{
	for (size_t i = 0; i < map->n_sdcs && strcmp(map->sdcs[i]->name, own); i++)
		if (!strncmp(map->sdcs[i]->name, "drill-", 6) &&
		    !strcmp(map->sdcs[i]->address, CLI_SCRATCH_ADDRESS))
			return ash_error_make(
				ASH_E_STATE,
				"another drill is running, or was killed and has left its "
				"client \"%s\" behind; to clean up, run `ashlar volume delete "
				"--volume %s --force` and `ashlar sdc remove --sdc %s`",
				map->sdcs[i]->name, map->sdcs[i]->name, map->sdcs[i]->name);
	return ash_error_ok();
}

static struct ash_error check_shards(const struct drill_plan *p, const Pb__SealStatus *s)
{
	if (p->loses_chunks)
		return ash_error_make(ASH_E_STATE,
				      "sealed data could be unavailable: the target may "
				      "hold more shards of a chunk than it can lose");
	if (s && (s->degraded_chunks || s->unavailable_chunks))
		return ash_error_make(ASH_E_STATE, "sealed chunks are already degraded; a second "
						   "failure could lose data");
	if (s && p->shards && (s->misplaced_chunks || !s->current))
		return ash_error_make(ASH_E_STATE, "the shards of sealed data may still be moving; "
						   "first run `ashlar wait rebalanced`");
	return ash_error_ok();
}

static struct ash_error check_servers(const Pb__Map *map)
{
	for (size_t i = 0; i < map->n_sdss; i++)
		if (!map->sdss[i]->up)
			return ash_error_make(ASH_E_STATE, "SDS \"%s\" is already down",
					      map->sdss[i]->name);
	for (size_t i = 0; i < map->n_devices; i++)
		if (map->devices[i]->state != PB__DEVICE_STATE__DEVICE_UP)
			return ash_error_make(ASH_E_STATE,
					      "device \"%s\" is already out of service",
					      map->devices[i]->name);
	return drill_plan_alone(map, "");
}

struct ash_error drill_plan_check_load(const struct drill_plan *p, const Pb__QueryReply *status,
				       uint64_t load_bytes)
{
	const Pb__CapacityUse *use = NULL;
	char load[24], room[24];

	for (size_t i = 0; i < status->n_pools; i++)
		if (status->pools[i]->pool == p->pool_id)
			use = status->pools[i]->capacity;
	if (!use || use->untold || load_bytes + use->usable / 100 * LOAD_MARGIN_PCT <= use->free)
		return ash_error_ok();
	return ash_error_make(ASH_E_STATE,
			      "a load of %s would fill storage pool \"%s\", which has %s free; "
			      "choose a smaller --size",
			      ash_size_format(load_bytes, load, sizeof(load)), p->pool,
			      ash_size_format(use->free, room, sizeof(room)));
}

struct ash_error drill_plan_check(const struct drill_plan *p, const Pb__Map *map,
				  const Pb__QueryReply *status, const Pb__QueryReply *mdms)
{
	uint32_t without = status->failed_pgs + ash_pgs_lacking_replica(status);
	struct ash_error err;

	/* In a system that has just begun nothing lies anywhere yet: that is waited for. */
	if (!p->pgs && !p->shards && p->kind != DRILL_MDM)
		return ash_error_make(
			ASH_E_STATE,
			"the target holds no replicas, so the drill would test nothing");
	if (without)
		return ash_error_make(ASH_E_STATE,
				      "%u PG%s already degraded; a second failure could lose data",
				      ASH_PLURAL(without));

	if (p->lost_pgs)
		return ash_error_make(
			ASH_E_STATE,
			"%u PG%s would be unavailable: the target holds all their replicas",
			ASH_PLURAL(p->lost_pgs));
	err = check_shards(p, status->sealing);
	if (!ash_failed(&err))
		err = check_servers(map);
	if (!ash_failed(&err))
		err = check_mdms(p, mdms);
	if (!ash_failed(&err) && status->health != PB__HEALTH__HEALTH_OK)
		return ash_error_make(ASH_E_STATE,
				      "the system is not healthy; see `ashlar status`");
	return err;
}
