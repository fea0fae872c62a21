/* SPDX-License-Identifier: MIT */
/* Nothing here tells the checker to expect an error: every block keeps one good replica. */
#include "tests/sim/faults/integrity.h"

#include "common/base/gate.h"
#include "sds/core/store/store_format.h"
#include "tests/sim/faults/scrub.h"
#include "tests/sim/world/medium.h"

#define WINDOW_NS (10 * SIM_S) /* longer than the windows in docs/limits.md */
#define ROTTEN_BLOCKS 8u

static bool never(struct sim_cluster *c)
{
	return false;
}

static void pass(const struct integrity *t, uint64_t ns)
{
	if (!t->c->w->failed)
		sim_run_until(t->c, never, ns);
}

static void write_some(const struct integrity *t)
{
	load_go_on(t->load, 4 * SIM_S);
	pass(t, SIM_S);
	load_pause(t->load, true);
	t->settle();
}

static struct sim_sds *any_sds(const struct integrity *t)
{
	return &t->c->sds[sim_below(t->c->w, t->c->shape.sdss)];
}

/* @only: NULL for all servers. */
static void crash(const struct integrity *t, const struct sim_sds *only, bool power)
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
	pass(t, SIM_S); /* their last writes land */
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

	write_some(t);
	if (sim_chance(w, 700)) {
		bool power = sim_chance(w, 500);

		crash(t, sim_chance(w, 500) ? s : NULL, power);
	}
	t->settle();
	pass(t, WINDOW_NS);
	crash(t, NULL, true);
	corrupt(t, s->disk[0], false);
	expect_repair(t);
}

void integrity_rot_without_checksums(const struct integrity *t)
{
	struct sim_sds *s = any_sds(t);

	pass(t, WINDOW_NS);
	crash(t, s, false);
	corrupt(t, s->disk[0], true);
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

void integrity_rollback(const struct integrity *t)
{
	struct sim_cluster *c = t->c;
	struct sim_disk *image[SIM_DISKS_MAX] = {NULL};
	struct sim_sds *s = any_sds(t);

	pass(t, WINDOW_NS);
	for (unsigned d = 0; d < c->shape.disks; d++) {
		image[d] = sim_disk_new(&s->host, sim_disk_path(s->disk[d]), c->shape.disk_bytes,
					sim_disk_write_back(s->disk[d]));
		medium_copy(sim_disk_medium(image[d]), sim_disk_medium(s->disk[d]));
	}
	write_some(t);
	pass(t, WINDOW_NS);
	crash(t, sim_chance(c->w, 700) ? s : NULL, false);
	if ((ash_map_features(c->map) & ASH_GATE_ROLLBACK_DETECTION) && sim_chance(c->w, 500))
		sim_mdm_failover(c->mdm, true);
	sim_trace(c->w, "event=rollback sds=%s", s->host.name);
	c->w->n.rollback++;
	swap_disks(s, image);
	pass(t, WINDOW_NS);
	/* The image of a disk without later writes may have been admitted; it is the disk now. */
	for (unsigned d = 0; d < c->shape.disks && !c->w->failed; d++)
		if (sim_store(s, s->device[d])) {
			struct sim_disk *real = image[d];

			image[d] = s->disk[d];
			sim_disk_free(real);
		}
	crash(t, s, false);
	swap_disks(s, image);
	t->settle();
	t->read_all();
	for (unsigned d = 0; d < c->shape.disks && !c->w->failed; d++)
		if (image[d] != s->disk[d])
			sim_disk_free(image[d]);
}
