/* SPDX-License-Identifier: MIT */
/* Nothing here tells the checker to expect an error: every block keeps one good replica. */
#include "tests/sim/faults/integrity.h"

#include <sys/param.h>

#include "common/base/gate.h"
#include "common/map/media.h"
#include "mdm/core/state/state.h"
#include "sds/core/store/store_format.h"
#include "tests/sim/admin/caches.h"
#include "tests/sim/checks/shards.h"
#include "tests/sim/faults/damage.h"
#include "tests/sim/faults/scrub.h"
#include "tests/sim/world/medium.h"

#define COOL_NS (10 * SIM_S) /* chunks have left the activity log, and the MDM knows the labels */
/* The label and the journalled checksums lag by at most a second and a tick. */
#define LAST_SECOND_NS (1300 * SIM_MS)
#define STEP_WITHIN (60 * SIM_S)
#define ROTTEN_BLOCKS 8u

static bool never(struct sim_cluster *c)
{
	return false;
}

void integrity_pass(const struct integrity *t, uint64_t ns)
{
	if (!t->c->w->failed)
		sim_run_until(t->c, never, ns);
}

void integrity_write_some(const struct integrity *t)
{
	load_go_on(t->load, 4 * SIM_S);
	integrity_pass(t, SIM_S);
	load_pause(t->load, true);
	t->settle();
}

static struct sim_sds *any_sds(const struct integrity *t)
{
	return &t->c->sds[sim_below(t->c->w, t->c->shape.sdss)];
}

void integrity_crash(const struct integrity *t, const struct sim_sds *only, bool power)
{
	bool down[SIM_SDS_MAX] = {false};

	for (unsigned i = 0; i < t->c->shape.sdss; i++)
		down[i] = !only || only->index == i;
	checks_going_down(t->checks, down, power);
	for (unsigned i = 0; i < t->c->shape.sdss; i++)
		if (down[i]) {
			sim_sds_kill(&t->c->sds[i], power);
			sim_sds_start_in(&t->c->sds[i], 2 * SIM_S + sim_below(t->c->w, SIM_S));
		}
	integrity_pass(t, SIM_S); /* their last writes land */
}

/* Client data that no earlier fault has damaged on any replica. */
static bool is_intact_data(void *arg, const uint8_t page[SIM_PAGE])
{
	const struct integrity *t = arg;
	unsigned volume;
	uint64_t lba;

	if (!hist_recognise(t->c->history, page, &volume, &lba))
		return false;
	for (unsigned v = 0; v < t->c->shape.volumes; v++)
		if (t->c->volume_history[v] == volume)
			return !load_is_damaged(t->load, v, lba, 1);
	return false;
}

static void corrupt(const struct integrity *t, struct sim_disk *disk, bool with_checksums)
{
	struct sds_geo geo;

	if (sds_geo_compute(t->c->shape.disk_bytes, NULL, &geo))
		return;
	for (unsigned i = 0; i < ROTTEN_BLOCKS; i++) {
		uint64_t at = sim_disk_pick_page(disk, is_intact_data, (void *)t);
		uint64_t extent = (at - geo.data_offset) / ASH_CHUNK_BYTES;

		if (at == UINT64_MAX)
			return;
		sim_trace(t->c->w, "event=rot_while_down disk=%s offset=%llu checksums=%d",
			  sim_disk_path(disk), (unsigned long long)at, with_checksums);
		sim_disk_rot(disk, at);
		if (with_checksums)
			sim_disk_medium_error(disk, geo.csum_offset + extent * SIM_PAGE);
		t->c->w->n.rot_while_down++;
	}
}

static void expect_repair(const struct integrity *t)
{
	t->settle();
	if (sim_chance(t->c->w, 500))
		t->read_all();
	if (!t->c->w->failed && scrub_all(t->c))
		checks_compare_copies(t->checks);
	t->read_all();
}

void integrity_rot_after_crash(const struct integrity *t)
{
	struct sim_world *w = t->c->w;
	struct sim_sds *s = any_sds(t);

	integrity_write_some(t);
	if (sim_chance(w, 700)) {
		bool power = sim_chance(w, 500);

		integrity_crash(t, sim_chance(w, 500) ? s : NULL, power);
	}
	t->settle();
	integrity_pass(t, LAST_SECOND_NS);
	integrity_crash(t, NULL, true);
	corrupt(t, s->disk[0], false);
	expect_repair(t);
}

void integrity_rot_without_checksums(const struct integrity *t)
{
	struct sim_sds *s = any_sds(t);

	integrity_pass(t, COOL_NS);
	integrity_crash(t, s, false);
	corrupt(t, s->disk[0], true);
	expect_repair(t);
}

/* ------------------------------------------------------------ any damage during an outage */

/* For sim_run_until(). */
static const struct integrity *running;
static unsigned stopped;
static uint64_t damaged_device;

static bool is_idle(struct sim_cluster *c)
{
	return load_idle(running->load);
}

static void on_stopped(void *arg)
{
	stopped++;
}

static bool all_stopped(struct sim_cluster *c)
{
	return stopped == c->shape.sdss;
}

static uint8_t damaged_state(const struct sim_cluster *c)
{
	return ash_map_device(c->map, damaged_device)->state;
}

static bool is_open_or_refused(struct sim_cluster *c)
{
	return damaged_state(c) == PB__DEVICE_STATE__DEVICE_FAILED ||
	       sim_store(sim_sds_of_device(c, damaged_device, NULL), damaged_device);
}

/* A pool without data is not activated but placed again, which may need the refused disk. */
static bool all_served(struct sim_cluster *c)
{
	SIM_EACH_GROUP(c, g)
		if (sim_row(c, g)->gen && sim_row(c, g)->primary == ASH_NO_PRIMARY &&
		    ash_map_pool(c->map, sim_pool_of_group(c, g))->had_volume)
			return false;
	return true;
}

static void await(const struct integrity *t, bool (*ready)(struct sim_cluster *c), const char *what)
{
	running = t;
	if (!t->c->w->failed && !sim_run_until(t->c, ready, STEP_WITHIN) && !t->c->w->failed)
		sim_fail(t->c->w, "liveness", "%s after %llu s", what,
			 (unsigned long long)(STEP_WITHIN / SIM_S));
}

static void stop_all(const struct integrity *t)
{
	stopped = 0;
	for (unsigned i = 0; i < t->c->shape.sdss; i++)
		sim_sds_stop(&t->c->sds[i], on_stopped, NULL);
	await(t, all_stopped, "the SDSs have not stopped");
}

/* No replica is the last one, so the MDM has to accept this without a data loss. */
static void salvage(const struct integrity *t, const struct damage_target *d)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdAcceptRollback accept = PB__CMD_ACCEPT_ROLLBACK__INIT;

	await(t, all_served, "a refused disk keeps a PG unavailable");
	accept.device = damaged_device;
	cmd.c_case = PB__COMMAND__C_ACCEPT_ROLLBACK;
	cmd.accept_rollback = &accept;
	if (t->c->w->failed)
		return;
	if (ash_device_cause(mdm_device(sim_mdm_state(t->c->mdm), damaged_device)) ==
	    ASH_CAUSE_CACHE_DAMAGED)
		caches_abandon_damage(d->sds);
	else if (!sim_admin(t->c, &cmd, NULL))
		return;
	shards_note_undone(t->c->shards, d->sds, d->disk_index);
	integrity_pass(t, SIM_S);
	sim_sds_scan_disk(d->sds, d->disk_index);
}

void integrity_damage_in_outage(const struct integrity *t)
{
	struct sim_world *w = t->c->w;
	struct damage_target d;
	bool clean = sim_chance(w, 300), power = sim_chance(w, 500);

	if (!scrub_all(t->c)) /* every block has its replicas */
		return;
	scrub_keep_sick_disks(t->c); /* a stray discard exceeds the error budget */
	damage_prepare(&d, t->c);
	damaged_device = d.sds->device[d.disk_index];
	load_go_on(t->load, 4 * SIM_S);
	integrity_pass(t, sim_between(w, SIM_S, 4 * SIM_S));
	load_pause(t->load, true);
	await(t, is_idle, "I/O has not ended");
	if (!clean) {
		integrity_pass(t, LAST_SECOND_NS);
		integrity_pass(t, sim_below(w, 5 * SIM_S));
	}
	if (clean && !w->failed)
		stop_all(t);
	if (w->failed)
		return;
	integrity_crash(t, NULL, power);
	damage_strike(&d);
	if (sim_chance(w, 700))
		t->read_all(); /* from the moment at which the PGs are served */
	await(t, is_open_or_refused, "a damaged disk is neither open nor reported");
	if (!w->failed && damaged_state(t->c) == PB__DEVICE_STATE__DEVICE_FAILED)
		salvage(t, &d);
	expect_repair(t);
}

/* Return: false if an SSD may still hold unflushed writes. */
static bool flush_disks(struct sim_cluster *c)
{
	for (struct sim_sds *s = c->sds; s < c->sds + c->shape.sdss; s++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			if (s->share[d])
				return false;
			medium_flush(sim_disk_medium(s->disk[d]), UINT64_MAX);
		}
	return true;
}

/* The others boot up to half a grace period after @first, while clients already read. */
static void stagger_boot(const struct integrity *t, const struct sim_sds *first)
{
	struct sim_cluster *c = t->c;
	uint64_t within_ns = 30 * SIM_S;

	for (unsigned i = 0; i < c->shape.pools; i++)
		within_ns = MIN(within_ns,
				ash_map_pool(c->map, c->pool[i])->rebuild_grace_ms * SIM_MS / 2);
	for (struct sim_sds *s = c->sds; s < c->sds + c->shape.sdss; s++)
		if (s != first)
			sim_sds_start_in(s, SIM_S + sim_below(c->w, within_ns + 1));
	t->read_all();
}

void integrity_lose_journal_end(const struct integrity *t, bool power)
{
	struct sim_world *w = t->c->w;
	struct damage_target d = {.c = t->c, .sds = any_sds(t)};

	if (!ash_map_has_feature(t->c->map, ASH_GATE_OUTAGES) || !scrub_all(t->c))
		return;
	d.disk_index = (unsigned)sim_below(w, t->c->shape.disks);
	d.disk = d.sds->disk[d.disk_index];
	damaged_device = d.sds->device[d.disk_index];
	if (!damaged_device)
		return;
	load_go_on(t->load, 4 * SIM_S);
	integrity_pass(t, sim_between(w, 100 * SIM_MS, 2 * SIM_S));
	load_pause(t->load, true);
	await(t, is_idle, "I/O has not ended");
	if (w->failed)
		return;
	power = power && flush_disks(t->c);
	integrity_crash(t, NULL, power);
	damage_journal_end(&d);
	if (power)
		stagger_boot(t, d.sds);
	await(t, is_open_or_refused, "a damaged disk is neither open nor reported");
	if (!w->failed && damaged_state(t->c) == PB__DEVICE_STATE__DEVICE_FAILED)
		salvage(t, &d);
	expect_repair(t);
}

static void swap_disks(struct sim_sds *s, struct sim_disk **others)
{
	for (unsigned d = 0; d < s->c->shape.disks; d++) {
		struct sim_disk *disk = s->disk[d];

		s->disk[d] = others[d];
		others[d] = disk;
	}
}

static void take_image(struct sim_sds *s, struct sim_disk **image)
{
	for (unsigned d = 0; d < s->c->shape.disks; d++) {
		image[d] = sim_disk_new(&s->host, sim_disk_path(s->disk[d]), s->c->shape.disk_bytes,
					sim_disk_write_back(s->disk[d]));
		medium_copy(sim_disk_medium(image[d]), sim_disk_medium(s->disk[d]));
	}
}

/* Returns after a label write. No other one tells of the next writes for a second. */
static void await_label(const struct integrity *t, struct sim_sds *s)
{
	const struct sds_store *store = sim_store(s, s->device[0]);
	uint64_t seq = store ? sds_store_label(store)->durable_seq : 0;

	for (uint64_t ns = 0; store && sds_store_label(store)->durable_seq == seq && ns < COOL_NS;
	     ns += 20 * SIM_MS) {
		integrity_pass(t, 20 * SIM_MS);
		store = sim_store(s, s->device[0]);
	}
}

static bool is_refused(struct sim_cluster *c)
{
	return damaged_state(c) == PB__DEVICE_STATE__DEVICE_FAILED;
}

void integrity_revert_while_open(const struct integrity *t)
{
	struct sim_cluster *c = t->c;
	struct sim_disk *image[SIM_DISKS_MAX] = {NULL};
	struct damage_target d = {.sds = any_sds(t)};

	damaged_device = d.sds->device[0];
	if (!scrub_all(c) || !sim_store(d.sds, damaged_device) ||
	    sds_store_label(sim_store(d.sds, damaged_device))->cache.binding)
		return;
	scrub_keep_sick_disks(c);
	take_image(d.sds, image);
	integrity_write_some(t);
	integrity_pass(t, COOL_NS);
	sim_trace(c->w, "event=revert disk=%s", sim_disk_path(d.sds->disk[0]));
	c->w->n.rollback++;
	medium_swap(sim_disk_medium(d.sds->disk[0]), sim_disk_medium(image[0]));
	for (unsigned i = 0; i < c->shape.disks; i++)
		sim_disk_free(image[i]);
	t->read_all();
	await(t, is_refused, "a reverted disk stays in service");
	integrity_pass(t, COOL_NS);
	sim_sds_scan_disk(d.sds, 0);
	integrity_pass(t, SIM_S);
	if (!c->w->failed)
		salvage(t, &d);
	expect_repair(t);
}

void integrity_rollback(const struct integrity *t)
{
	struct sim_cluster *c = t->c;
	struct sim_disk *image[SIM_DISKS_MAX] = {NULL};
	struct sim_sds *s = any_sds(t);
	bool recent = sim_chance(c->w, 600);
	bool admitted[SIM_DISKS_MAX] = {false};

	integrity_pass(t, COOL_NS);
	if (recent)
		await_label(t, s);
	take_image(s, image);
	if (recent) {
		load_go_on(t->load, 4 * SIM_S);
		integrity_pass(t, sim_between(c->w, 50 * SIM_MS, 300 * SIM_MS));
		load_pause(t->load, true);
		integrity_pass(t, sim_below(c->w, SIM_S));
	} else {
		integrity_write_some(t);
		integrity_pass(t, COOL_NS);
	}
	integrity_crash(t, recent || sim_chance(c->w, 700) ? s : NULL, false);
	if ((ash_map_features(c->map) & ASH_GATE_ROLLBACK_DETECTION) && sim_chance(c->w, 500))
		sim_mdm_failover(c->mdm, true);
	sim_trace(c->w, "event=rollback sds=%s", s->host.name);
	c->w->n.rollback++;
	swap_disks(s, image);
	for (unsigned d = 0; recent && d < c->shape.disks; d++)
		shards_note_undone(c->shards, s, d);
	integrity_pass(t, COOL_NS);
	/* An image with the last label that the MDM knows is admitted; it is the disk now. */
	for (unsigned d = 0; d < c->shape.disks; d++)
		admitted[d] = sim_store(s, s->device[d]) != NULL;
	integrity_crash(t, s, false);
	if (c->w->failed)
		return;
	swap_disks(s, image);
	for (unsigned d = 0; d < c->shape.disks; d++) {
		if (admitted[d])
			medium_swap(sim_disk_medium(s->disk[d]), sim_disk_medium(image[d]));
		sim_disk_free(image[d]);
	}
	t->settle();
	t->read_all();
}
