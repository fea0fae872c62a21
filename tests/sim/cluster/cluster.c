/* SPDX-License-Identifier: MIT */
#include "tests/sim/cluster/cluster.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/mdm_int.h"

void sim_draw_bytes(struct sim_world *w, uint8_t *to, size_t n)
{
	for (size_t i = 0; i < n; i++)
		to[i] = (uint8_t)sim_rand(w);
}

static void draw_domains(struct sim_shape *s)
{
	s->pools = s->domains = 2;
	s->units = s->sdss > 5 ? 3 : 2;
	s->fault_sets = 2 * s->units;
	for (unsigned i = 0; i < s->sdss; i++) {
		s->domain_of[i] = i % 2;
		s->fault_set_of[i] = i % 2 * s->units + i / 2 % s->units;
	}
}

static void draw_pools(struct sim_world *w, struct sim_shape *s)
{
	bool full = s->sparse[s->volumes - 1];

	s->pools = s->domains = 1;
	s->units = s->fault_sets;
	if (s->sdss > 3 && !full && sim_chance(w, 250))
		draw_domains(s);
	else if (s->disks > 1 && !full && sim_chance(w, 400))
		s->pools = 2;
	/* There may be no volume in one. */
	for (unsigned v = 0; v < s->volumes; v++)
		s->pool_of[v] = (v + sim_chance(w, 200)) % s->pools;
}

/* All of one server, or one disk of it; the others are in two fault sets at least. */
static void draw_late(struct sim_world *w, struct sim_shape *s)
{
	unsigned i = s->sdss - 1, d = s->disks - 1;

	if (!sim_chance(w, 400))
		return;
	if (s->sdss > 2 * s->domains && sim_chance(w, 600))
		for (d = 0; d < s->disks; d++)
			s->late[i][d] = true;
	else if (s->disks > 1 && (s->pools == s->domains || s->fault_sets > 2))
		s->late[sim_below(w, s->sdss)][d] = true;
}

void sim_draw_shape(struct sim_world *w, struct sim_shape *s, bool full)
{
	unsigned kind = (unsigned)sim_below(w, 4); /* of disks: 0, 1 through, 2 back, 3 mixed */

	memset(s, 0, sizeof(*s));
	s->mdms = sim_chance(w, 500) ? 3 : 1;
	s->sdss = (unsigned)sim_between(w, 2, SIM_SDS_DRAWN_MAX);
	s->fault_sets = (unsigned)sim_between(w, 2, 4);
	if (s->fault_sets > s->sdss)
		s->fault_sets = s->sdss;
	s->disks = (unsigned)sim_between(w, 1, SIM_DISKS_MAX);
	s->sdcs = (unsigned)sim_between(w, 1, SIM_SDC_MAX);
	s->volumes = (unsigned)sim_between(w, 1, SIM_VOLUMES_MAX - 1);
	s->pg_count = 16u << sim_below(w, 2);
	s->disk_bytes = 256ull << 20;
	s->lease_ms = sim_chance(w, 600) ? 600 : (uint32_t)sim_between(w, 3, 40) * 100;
	for (unsigned i = 0; i < s->sdss; i++)
		s->fault_set_of[i] = i % s->fault_sets;
	for (unsigned i = 0; i < s->sdss; i++)
		for (unsigned d = 0; d < s->disks; d++) {
			s->write_back[i][d] = kind == 2 || (kind == 3 && sim_chance(w, 500));
			s->any_write_back |= s->write_back[i][d];
		}
	s->style = sim_chance(w, 650)	? STYLE_PLACES
		   : sim_chance(w, 500) ? STYLE_PINNED
					: STYLE_WIDE;
	if (s->style == STYLE_WIDE)
		s->volumes = 1;
	for (unsigned v = 0; v < s->volumes; v++) {
		s->volume_bytes[v] = sim_between(w, 2, 6) << 20;
		if (s->style == STYLE_WIDE)
			s->volume_bytes[v] = sim_between(w, 16, 40) << 20;
		s->first_bytes[v] = s->volume_bytes[v];
		if (sim_chance(w, 400))
			s->first_bytes[v] = sim_between(w, 2, s->volume_bytes[v] >> 20) << 20;
		s->thick[v] = sim_chance(w, 300);
		s->shared[v] = s->sdcs > 1 && sim_chance(w, 400);
		s->mapped_to[v] = (unsigned)sim_below(w, s->sdcs);
	}
	s->drift_pct = sim_chance(w, 300) ? 20 : 0;
	if (sim_chance(w, full ? 1000 : 120)) { /* a full pool takes many writes */
		unsigned v = s->volumes++;

		s->sdss = s->sdss > 4 ? 4 : s->sdss;
		s->fault_sets = s->fault_sets > s->sdss ? s->sdss : s->fault_sets;
		s->sparse[v] = true;
		s->pg_count = 64; /* groups small enough to find room */
		s->volume_bytes[v] = (s->disk_bytes >> 20) * s->sdss * s->disks / 2 * 11 / 10 << 20;
		s->first_bytes[v] = s->volume_bytes[v];
		s->mapped_to[v] = (unsigned)sim_below(w, s->sdcs);
	}
	draw_pools(w, s);
	draw_late(w, s);
	s->twin = sim_chance(w, 300);
	s->confirm_all = sim_chance(w, 250);
	s->reactors = sim_chance(w, s->disks > 1 ? 700 : 100);
}

static int64_t draw_drift(const struct sim_cluster *c)
{
	int64_t most = c->shape.drift_pct * 10000;

	return most ? (int64_t)sim_below(c->w, (uint64_t)(2 * most)) - most : 0;
}

/* ------------------------------------------------------------ SDS processes */

/* Some have connected so often that the numbers of their paths run out soon. */
static uint16_t draw_paths(struct sim_world *w, unsigned of_1000)
{
	if (!sim_chance(w, of_1000))
		return 0;
	w->n.old_paths++;
	return (uint16_t)(UINT16_MAX - sim_below(w, 6));
}

/* Half of the processes of an aged cluster are about to wrap a signed or an unsigned counter. */
static uint32_t draw_first_number(struct sim_world *w)
{
	uint32_t last;

	if (!w->uptime_ns || sim_chance(w, 500))
		return 0;
	last = sim_chance(w, 700) ? UINT32_MAX : INT32_MAX;
	return last - (uint32_t)sim_below(w, 40);
}

void sim_sds_start(struct sim_sds *s)
{
	struct sim_world *w = s->c->w;
	static const uint32_t equal_ms[] = {50, 300, 2000, 60000};
	static const uint32_t idle_chunk_ms[] = {0, 100, 500, 3000};
	struct sds_cfg cfg = {.heartbeat_ms = 200,
			      .read_confirm = s->c->shape.confirm_all ? SDS_CONFIRM_ALL
								      : SDS_CONFIRM_SHARED};
	struct sim_ctl_id id = {.role = "sds", .name = s->host.name};

	if (s->p)
		return;
	if (!s->host.powered) {
		sim_host_boot(&s->host);
		sim_draw_bytes(w, s->boot_id, 16);
	}
	sim_trace(w, "event=sds_start sds=%s", s->host.name);
	memcpy(cfg.uuid, s->uuid, 16);
	memcpy(cfg.boot_id, s->boot_id, 16);
	sim_draw_bytes(w, cfg.session, 16);
	cfg.paths_used = draw_paths(w, 150);
	cfg.first_number = draw_first_number(w);
	cfg.equal_ms = equal_ms[sim_below(w, 4)];
	cfg.idle_probes = cfg.session[0] % 2; /* so that peers become dormant in a small cluster */
	cfg.idle_chunk_ms = idle_chunk_ms[cfg.session[1] % 4]; /* so that replicas differ in form */
	cfg.eager_zone_extents = cfg.session[2] % 4 * 4; /* its load is too light to open a zone */
	cfg.endpoint = sim_endpoint(&s->host);
	memcpy(id.uuid, s->uuid, 16);
	memcpy(id.session, cfg.session, 16);
	sim_reactors_start(s, &cfg, &id);
	sim_sds_scan(s);
}

void sim_sds_kill(struct sim_sds *s, bool power)
{
	if (s->p) {
		sim_trace(s->c->w, "event=sds_kill sds=%s power=%d", s->host.name, power);
		sim_reactors_kill(s, power);
	}
	if (power) {
		s->host.powered = false;
		for (unsigned d = 0; d < s->c->shape.disks; d++) {
			sim_trace(s->c->w, "event=power_loss sds=%s disk=%u volatile=%d",
				  s->host.name, d, s->c->shape.write_back[s->index][d]);
			sim_disk_power_loss(s->disk[d]);
		}
		for (unsigned d = 0; d < SIM_DISKS_MAX && s->share[d]; d++)
			sim_disk_power_loss(s->share[d]);
	}
}

static void on_start_event(struct sim_event *event)
{
	sim_sds_start(sim_container(event, struct sim_sds, start_event));
}

void sim_sds_start_in(struct sim_sds *s, uint64_t ns)
{
	sim_in(s->c->w, &s->start_event, ns);
}

/* ------------------------------------------------------------ SDC processes */

static void sdc_on_turn(void *owner)
{
	sdc_turn(((struct sim_sdc *)owner)->core);
}

void sim_sdc_start(struct sim_sdc *s)
{
	struct sim_world *w = s->c->w;
	struct sdc_cfg cfg = {.requests = s->c->shape.greedy ? 1024 : 256, .path_timeout_ms = 5000};
	struct sim_ctl_id id = {.role = "sdc", .name = s->host.name};

	s->p = sim_proc_new(&s->host, s->host.name, 1u << 20);
	sim_net_attach(&s->c->fabric, s->p);
	memcpy(cfg.guid, s->guid, 16);
	snprintf(cfg.name, sizeof(cfg.name), "%s", s->host.name);
	if (sim_chance(w, 150) && !s->c->shape.greedy) /* a deep queue takes longer than that */
		cfg.io_timeout_ms = (uint32_t)sim_between(w, 500, 8000);
	s->short_timeout = cfg.io_timeout_ms && cfg.io_timeout_ms < 5000;
	cfg.session = sim_rand(w);
	cfg.random_replicas = s->c->shape.random_replicas;
	cfg.lists_short_discards = s->c->shape.range_discards;
	/* Of two with one GUID only the newer may go on when they are. */
	cfg.paths_used = draw_paths(w, s->c->shape.twin ? 800 : 150);
	cfg.first_number = draw_first_number(w);
	memcpy(id.uuid, s->guid, 16);
	memcpy(id.session, &cfg.session, 8);
	s->ctl = sim_ctl_new(s->c->mdm, s->p, &id);
	s->core = sdc_new(&s->p->port, sim_ctl_port(s->ctl), &cfg);
	if (!s->core)
		abort();
	sim_ctl_port(s->ctl)->events = &sdc_ctl_events;
	sim_ctl_port(s->ctl)->owner = s->core;
	s->p->on_turn = sdc_on_turn;
	s->p->owner = s;
	s->lives++;
	sim_proc_kick(s->p);
}

void sim_sdc_count(struct sim_sdc *s)
{
	struct sdc_stats stats = {0};

	if (s->core)
		sdc_stats(s->core, &stats);
	s->c->w->n.secondary_reads += stats.secondary_reads;
}

void sim_sdc_kill(struct sim_sdc *s)
{
	if (!s->p)
		return;
	sim_trace(s->c->w, "event=sdc_kill sdc=%s", s->host.name);
	sim_sdc_count(s);
	sim_proc_kill(s->p);
	/* A crash is not an orderly end: the core's memory is the process's, and goes with it. */
	sdc_abandon(s->core);
	sim_ctl_kill(s->ctl);
	sim_net_kill(s->p, false);
	sim_proc_free(s->p);
	s->core = NULL;
	s->ctl = NULL;
	s->p = NULL;
}

/* ------------------------------------------------------------ what is committed */

bool sim_run_until(struct sim_cluster *c, bool (*ready)(struct sim_cluster *c), uint64_t most_ns)
{
	uint64_t until = c->w->now + most_ns, events = 0;

	while (!ready(c)) {
		/* Asking is dear, events are many. */
		for (events = 0; events < 64; events++)
			if (!sim_step(c->w))
				return false;
		if (c->w->now > until)
			return false;
	}
	return true;
}

void sim_run_for(struct sim_cluster *c, uint64_t ns)
{
	for (uint64_t until = c->w->now + ns; c->w->now < until && sim_step(c->w);)
		;
}

static void on_row(void *arg, struct ash_map_pool *pool, uint32_t pg, const struct ash_row *old)
{
	struct sim_cluster *c = arg;

	sim_groups_follow(c);
	for (unsigned i = 0; i < sizeof(c->row_watch) / sizeof(c->row_watch[0]); i++)
		if (c->row_watch[i].changed)
			c->row_watch[i].changed(c->row_watch[i].arg, pool, pg, old);
}

void sim_cluster_follow(struct sim_cluster *c)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	struct ash_map_watch watch = {.row = on_row, .arg = c};
	Pb__Map *map;
	int err;

	if (!st || mdm_state_version(st) <= ash_map_version(c->map))
		return;
	map = mdm_map_for(st, MDM_FOR_ADMIN, 0, ash_map_version(c->map));
	err = ash_map_apply(c->map, map, &watch);
	sim_groups_follow(c);
	if (err)
		sim_fail(c->w, "mdm", "map version %llu does not follow %llu: error %d",
			 (unsigned long long)map->version,
			 (unsigned long long)ash_map_version(c->map), err);
	pb__map__free_unpacked(map, NULL);
}

static void on_commit(void *arg)
{
	struct sim_cluster *c = arg;

	sim_cluster_follow(c);
	for (unsigned i = 0; i < sizeof(c->commit_watch) / sizeof(c->commit_watch[0]); i++)
		if (c->commit_watch[i].fn)
			c->commit_watch[i].fn(c->commit_watch[i].arg);
}

bool sim_all_in_sync(struct sim_cluster *c)
{
	for (unsigned i = 0; i < c->shape.pools; i++)
		if (!ash_map_pool(c->map, c->pool[i]))
			return false;
	SIM_EACH_GROUP(c, g) {
		const struct ash_row *row = sim_row(c, g);
		unsigned in_sync = 0;

		for (unsigned i = 0; i < row->replicas; i++)
			in_sync += row->replica[i].state == ASH_REPLICA_IN_SYNC;
		if (in_sync < ash_map_pool(c->map, sim_pool_of_group(c, g))->replicas ||
		    row->primary == ASH_NO_PRIMARY || row->handover != ASH_NO_PRIMARY)
			return false;
	}
	return true;
}

const struct sds_store *sim_replica_store(struct sim_cluster *c, const struct ash_replica *r)
{
	const struct sim_sds *s = sim_sds_of_device(c, r->device, NULL);
	const struct sds_store *store = s ? sim_store(s, r->device) : NULL;

	return store && sds_store_label(store)->incarnation == r->incarnation ? store : NULL;
}

struct sim_sds *sim_sds_of_device(struct sim_cluster *c, uint64_t device, unsigned *ret_disk)
{
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++)
			if (c->sds[i].device[d] == device) {
				if (ret_disk)
					*ret_disk = d;
				return &c->sds[i];
			}
	return NULL;
}

/* ------------------------------------------------------------ life */

static void make_hosts(struct sim_cluster *c)
{
	char path[64];

	for (unsigned i = 0; i < c->shape.sdss; i++) {
		struct sim_sds *s = &c->sds[i];

		s->c = c;
		s->index = i;
		s->host = (struct sim_host){.w = c->w, .index = 8 + i, .drift_ppm = draw_drift(c)};
		snprintf(s->host.name, sizeof(s->host.name), "sds%u", i + 1);
		s->start_event.fn = on_start_event;
		sim_draw_bytes(c->w, s->uuid, 16);
		for (unsigned d = 0; d < c->shape.disks; d++) {
			snprintf(path, sizeof(path), "/dev/%s/disk%u", s->host.name, d + 1);
			s->disk[d] = sim_disk_new(&s->host, path, c->shape.disk_bytes,
						  c->shape.write_back[i][d]);
		}
	}
	for (unsigned i = 0; i < sim_sdcs(c); i++) {
		struct sim_sdc *s = &c->sdc[i];

		s->c = c;
		s->index = i;
		s->host = (struct sim_host){.w = c->w, .index = 20 + i, .drift_ppm = draw_drift(c)};
		snprintf(s->host.name, sizeof(s->host.name), "sdc%u", i + 1);
		sim_draw_bytes(c->w, s->guid, 16);
		sim_host_boot(&s->host);
	}
	if (c->shape.twin)
		memcpy(c->sdc[c->shape.sdcs].guid, c->sdc[0].guid, 16);
}

struct sim_cluster *sim_cluster_new(struct sim_world *w, const struct sim_shape *shape)
{
	struct sim_cluster *c = calloc(1, sizeof(*c));

	if (!c)
		abort();
	c->w = w;
	c->shape = *shape;
	c->map = ash_map_new();
	c->history = hist_new(w);
	if (shape->sealing)
		hist_vary_compressibility(c->history);
	sim_fabric_init(&c->fabric, w);
	c->mdm = sim_mdm_new(w, &c->fabric, shape->mdms);
	sim_mdm_watch(c->mdm, on_commit, c);
	for (unsigned i = 0; i < shape->mdms; i++)
		sim_mdm_host(c->mdm, i)->drift_ppm = draw_drift(c);
	make_hosts(c);
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++)
		c->fabric.has_tls[i] = shape->tls;
	if (shape->released_sdc)
		c->fabric.has_tls[c->sdc[shape->released_sdc].host.index] = false;
	sim_operator_start(c);
	if (!sim_set_up(c))
		return c;
	for (unsigned i = 0; i < sim_sdcs(c); i++)
		sim_sdc_start(&c->sdc[i]);
	return c;
}

void sim_cluster_free(struct sim_cluster *c)
{
	for (unsigned i = 0; i < sim_sdcs(c); i++)
		sim_sdc_kill(&c->sdc[i]);
	for (unsigned i = 0; i < c->shape.sdss; i++) {
		sim_cancel(c->w, &c->sds[i].start_event);
		sim_sds_kill(&c->sds[i], true);
		for (unsigned d = 0; d < c->shape.disks; d++)
			sim_disk_free(c->sds[i].disk[d]);
		for (unsigned d = 0; d < SIM_DISKS_MAX && c->sds[i].share[d]; d++)
			sim_disk_free(c->sds[i].share[d]);
	}
	sim_proc_kill(c->operator_proc);
	sim_ctl_kill(c->operator_ctl);
	sim_proc_free(c->operator_proc);
	sim_mdm_free(c->mdm);
	hist_free(c->history);
	ash_map_free(c->map);
	free(c);
}
