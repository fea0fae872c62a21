// SPDX-License-Identifier: MIT
#include "tests/sim/admin/caches.h"

#include <stdlib.h>

#include "common/base/clean.h"
#include "common/map/media.h"
#include "mdm/core/state/state.h"
#include "tests/sim/checks/kept_lines.h"
#include "tests/sim/checks/shards.h"

#define PATH "/dev/ssd"
#define RAM_BYTES (16U << 20)
#define FINISH_NS (200 * SIM_S)

struct caches {
	struct sim_cluster *c;
	struct checks *checks;
	struct sim_event act, plug;
	struct kept_lines kept;
	struct sim_sds *pulled;
	bool uncached[SIM_DISKS_MAX]; /* its disks that have been open without that SSD */
	bool calm, finishing;
};

static const Pb__Sds *recorded(const struct sim_sds *s)
{
	const struct mdm_state *st = sim_mdm_state(s->c->mdm);

	return st ? mdm_sds(st, s->id) : NULL;
}

static void ignore_answer(void *arg, int code, uint64_t id)
{
}

static void send(struct sim_sds *s, Pb__Command__CCase which, void *body)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	cmd.c_case = which;
	cmd.domain_add = body;
	sim_trace(s->c->w, "event=cache_command sds=%s command=%d", s->host.name, (int)which);
	sim_admin_ask(s->c, &cmd, ignore_answer, NULL);
}

static Pb__CacheMode draw_mode(struct sim_world *w)
{
	return sim_chance(w, 750) ? PB__CACHE_MODE__CACHE_WRITE_BACK : PB__CACHE_MODE__CACHE_READ;
}

static void add(struct sim_sds *s)
{
	Pb__CmdCacheAdd c = PB__CMD_CACHE_ADD__INIT;
	uint64_t devices[SIM_DISKS_MAX];

	for (unsigned d = 0; d < s->c->shape.disks; d++)
		if (s->device[d])
			devices[c.n_devices++] = s->device[d];
	c.sds = s->id;
	c.path = (char *)PATH;
	c.mode = draw_mode(s->c->w);
	c.devices = devices;
	send(s, PB__COMMAND__C_CACHE_ADD, &c);
	s->c->w->n.cache_added++;
}

static void set(struct sim_sds *s, Pb__CacheMode mode, uint64_t ram_bytes)
{
	Pb__CmdCacheSet c = PB__CMD_CACHE_SET__INIT;

	c.sds = s->id;
	c.path = mode ? (char *)PATH : c.path;
	c.mode = mode;
	c.has_ram = !mode;
	c.ram_bytes = ram_bytes;
	send(s, PB__COMMAND__C_CACHE_SET, &c);
}

static void remove_cache(struct sim_sds *s, bool force)
{
	Pb__CmdCacheRemove c = PB__CMD_CACHE_REMOVE__INIT;

	c.sds = s->id;
	c.path = (char *)PATH;
	c.force = force;
	send(s, PB__COMMAND__C_CACHE_REMOVE, &c);
}

/* ------------------------------------------------------------ faults */

static void on_plug(struct sim_event *event)
{
	struct caches *k = sim_container(event, struct caches, plug);

	for (unsigned d = 0; k->pulled && d < SIM_DISKS_MAX; d++)
		sim_disk_pull(k->pulled->share[d], false);
}

/* One SSD in each seed. */
static void pull(struct caches *k, struct sim_sds *s)
{
	struct sim_world *w = k->c->w;

	if (k->pulled)
		return;
	k->pulled = s;
	w->n.cache_pulled++;
	sim_trace(w, "event=pull_ssd sds=%s", s->host.name);
	for (unsigned d = 0; d < k->c->shape.disks; d++)
		checks_disk_going(k->checks, s, d);
	for (unsigned d = 0; d < SIM_DISKS_MAX; d++)
		sim_disk_pull(s->share[d], true);
	sim_in(w, &k->plug, 10 * SIM_MS + sim_below(w, sim_chance(w, 500) ? SIM_S : 12 * SIM_S));
}

/* ------------------------------------------------------------ the operator */

static void on_abandoned(void *arg, int code, uint64_t id)
{
	((struct sim_world *)arg)->n.cache_abandoned += !code;
}

/* A damaged cache that was removed by force. The MDM refuses while that could lose data. */
static void salvage_without_cache(struct caches *k, struct sim_sds *s)
{
	if (k->pulled != s || !s->c->w->n.ssd_meta_error)
		return;
	for (unsigned d = 0; d < s->c->shape.disks; d++) {
		const Pb__Device *dev = mdm_device(sim_mdm_state(s->c->mdm), s->device[d]);
		Pb__Command cmd = PB__COMMAND__INIT;
		Pb__CmdAcceptRollback c = PB__CMD_ACCEPT_ROLLBACK__INIT;
		const struct sds_store *store = sim_store(s, s->device[d]);

		/* Later damage is not the cache's, and is left to the fault that causes it. */
		k->uncached[d] |=
			dev && !dev->cache && store && !sds_store_label(store)->cache.binding;
		if (!dev || dev->cache || k->uncached[d] || !ash_device_is_damaged(dev))
			continue;
		c.device = dev->id;
		cmd.c_case = PB__COMMAND__C_ACCEPT_ROLLBACK;
		cmd.accept_rollback = &c;
		shards_note_undone(s->c->shards, s, d);
		if (!dev->rollback_accepted)
			sim_admin_ask(s->c, &cmd, on_abandoned, s->c->w);
		sim_sds_scan_disk(s, d);
	}
}

void caches_abandon_damage(struct sim_sds *s)
{
	for (unsigned d = 0; d < s->c->shape.disks; d++) {
		const Pb__Device *dev = mdm_device(sim_mdm_state(s->c->mdm), s->device[d]);
		Pb__Command cmd = PB__COMMAND__INIT;
		Pb__CmdCacheSet c = PB__CMD_CACHE_SET__INIT;

		if (!dev || !ash_device_lacks_cache(dev) || !ash_cache_is_damaged(dev->cache) ||
		    dev->cache->abandon == dev->incarnation)
			continue;
		c.sds = s->id;
		c.id = dev->cache->id;
		c.abandon = &s->device[d];
		c.n_abandon = 1;
		cmd.c_case = PB__COMMAND__C_CACHE_SET;
		cmd.cache_set = &c;
		shards_note_undone(s->c->shards, s, d);
		sim_admin_ask(s->c, &cmd, on_abandoned, s->c->w);
	}
}

static void act(struct caches *k, struct sim_sds *s, const Pb__Sds *sds)
{
	struct sim_world *w = k->c->w;
	uint64_t choice = sim_below(w, 100);

	if (choice < 12)
		set(s, PB__CACHE_MODE__CACHE_OFF, sds->ram_cache_bytes ? 0 : RAM_BYTES);
	else if (!sds->n_caches)
		add(s);
	else if (choice < 40)
		set(s, draw_mode(w), 0);
	else if (choice < 60)
		remove_cache(s, false);
	else if (choice < 68)
		pull(k, s);
	else if (choice < 78)
		sim_disk_stick(s->share[0], w->now + sim_below(w, 3 * SIM_S));
}

static void on_act(struct sim_event *event)
{
	struct caches *k = sim_container(event, struct caches, act);
	struct sim_cluster *c = k->c;
	unsigned chosen = (unsigned)sim_below(c->w, c->shape.sdss);

	for (unsigned i = 0; i < c->shape.sdss; i++) {
		const Pb__Sds *sds = recorded(&c->sds[i]);

		if (sds)
			caches_abandon_damage(&c->sds[i]);
		if (sds && k->calm)
			salvage_without_cache(k, &c->sds[i]);
		if (sds && !k->calm && i == chosen)
			act(k, &c->sds[i], sds);
		else if (sds && sds->n_caches &&
			 (k->finishing || (k->calm && k->pulled == &c->sds[i])))
			remove_cache(&c->sds[i], true);
		else if (sds && k->finishing && sds->ram_cache_bytes)
			set(&c->sds[i], PB__CACHE_MODE__CACHE_OFF, 0);
	}
	sim_in(c->w, &k->act, sim_between(c->w, 100 * SIM_MS, 900 * SIM_MS));
}

struct caches *caches_new(struct sim_cluster *c, struct checks *checks)
{
	struct caches *k = ash_xcalloc(1, sizeof(*k));

	*k = (struct caches){.c = c, .checks = checks, .act.fn = on_act, .plug.fn = on_plug};
	for (unsigned i = 0; i < c->shape.sdss; i++) {
		struct sim_sds *s = &c->sds[i];
		uint64_t bytes = (sim_chance(c->w, 500) ? 80 : 1200) * 4096ULL;
		bool write_back = sim_chance(c->w, 700);

		for (unsigned d = 0; d < SIM_DISKS_MAX; d++)
			s->share[d] = sim_disk_new(&s->host, PATH, bytes, write_back);
		if (s->id && sim_chance(c->w, 700))
			add(s);
	}
	sim_in(c->w, &k->act, SIM_S);
	kept_lines_watch(&k->kept, c);
	return k;
}

/* A device that still depends on its SSD holds its share open. */
static bool all_removed(struct sim_cluster *c)
{
	for (unsigned i = 0; i < c->shape.sdss; i++) {
		const struct sim_sds *s = &c->sds[i];
		const Pb__Sds *sds = recorded(s);

		if (!sim_mdm_state(c->mdm) ||
		    (sds && sds->up && (sds->n_caches || sds->ram_cache_bytes)))
			return false;
		for (unsigned d = 0; d < SIM_DISKS_MAX; d++)
			if (sim_disk_is_open(s->share[d]))
				return false;
	}
	return true;
}

void caches_calm(struct caches *k)
{
	if (!k)
		return;
	k->calm = true;
	sim_in(k->c->w, &k->plug, 1);
}

void caches_remove(struct caches *k)
{
	if (!k || k->c->w->failed)
		return;
	k->finishing = true;
	sim_run_until(k->c, all_removed, FINISH_NS / 2);
}

bool caches_finish(struct caches *k)
{
	if (!k || k->c->w->failed || all_removed(k->c))
		return false;
	/* A stranded line waits while its PG has lost blocks, and `cache list` says what to do. */
	load_overwrite_lost(checks_load(k->checks));
	if (!sim_run_until(k->c, all_removed, FINISH_NS / 2) && !k->c->w->failed)
		sim_fail(k->c->w, "liveness", "caches are not removed within 200 s");
	return true;
}

void caches_free(struct caches *k)
{
	if (!k)
		return;
	sim_cancel(k->c->w, &k->act);
	sim_cancel(k->c->w, &k->plug);
	sim_cancel(k->c->w, &k->kept.look);
	free(k);
}
