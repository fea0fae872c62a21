/* SPDX-License-Identifier: MIT */
#include "tests/sim/faults/scrub.h"

#include <stdlib.h>

#include "common/base/clean.h"

#include <string.h>

#include "common/base/hash.h"
#include "sds/core/store/store.h"

#define DAMAGE_MOST 8
#define DEFAULT_ERROR_BUDGET 50
#define ROUND_WITHIN (120 * SIM_S)
#define ROUNDS_MOST 10
#define SICK_WITHIN (60 * SIM_S)
#define WORN_MOST 3u
#define PLACE_WITHIN (15 * SIM_S)

/* ------------------------------------------------------------ the operator */

/* Until it is done: the MDM that was asked may just have lost its lead. */
static void insist(struct sim_cluster *c, Pb__Command *cmd)
{
	bool refused = true;

	for (unsigned i = 0; i < 50 && refused && !c->w->failed; i++)
		sim_admin(c, cmd, &refused);
	if (refused && !c->w->failed)
		sim_fail(c->w, "liveness", "command %d is refused again and again", cmd->c_case);
}

static void order(struct sim_cluster *c)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdScrub scrub = PB__CMD_SCRUB__INIT;

	scrub.start = true;
	cmd.c_case = PB__COMMAND__C_SCRUB;
	cmd.scrub = &scrub;
	for (unsigned i = 0; i < c->shape.pools; i++) {
		scrub.pool = c->pool[i];
		insist(c, &cmd);
	}
}

static void set_budget(struct sim_cluster *c, uint32_t errors, uint32_t times)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;
	Pb__Budget budget = PB__BUDGET__INIT;

	budget.errors_per_hour = errors;
	budget.slow_times = times;
	budget.slow_s = 5;
	set.budget = &budget;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &set;
	for (unsigned i = 0; i < c->shape.pools; i++) {
		set.pool = c->pool[i];
		insist(c, &cmd);
	}
}

void scrub_keep_sick_disks(struct sim_cluster *c)
{
	set_budget(c, 0, 0);
}

static void readmit(struct sim_cluster *c, uint64_t device)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdDeviceReadmit r = PB__CMD_DEVICE_READMIT__INIT;

	r.device = device;
	cmd.c_case = PB__COMMAND__C_DEVICE_READMIT;
	cmd.device_readmit = &r;
	insist(c, &cmd);
}

/* ------------------------------------------------------------ rounds */

/* Every device that leads anything has carried out the last order. */
static bool ended(struct sim_cluster *c)
{
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			uint64_t pool = c->pool[sim_pool_of_disk(&c->shape, i, d)];
			uint64_t run = ash_map_pool(c->map, pool)->scrub.run;

			if (c->sds[i].device[d] && /* it may have been taken out meanwhile */
			    !sds_scrubbed(sim_owner(&c->sds[i], c->sds[i].device[d])->core,
					  c->sds[i].device[d], run, NULL))
				return false;
		}
	return true;
}

/*
 * Return: the differing blocks that were found since the counts in @seen, which it updates. A
 * device counts from 0 when it is opened, and has no count once it is removed.
 */
static uint64_t newly_differing(struct sim_cluster *c, uint64_t *seen)
{
	struct sds_scrub_found found;
	uint64_t n = 0;

	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++, seen++) {
			sds_scrubbed(sim_owner(&c->sds[i], c->sds[i].device[d])->core,
				     c->sds[i].device[d], 0, &found);
			n += found.differing - (found.differing < *seen ? 0 : *seen);
			*seen = found.differing;
		}
	return n;
}

/* Which devices lead the groups. */
static uint64_t leaders(const struct sim_cluster *c)
{
	uint64_t sum = 0;

	SIM_EACH_GROUP(c, g) {
		const struct ash_row *row = sim_row(c, g);
		uint64_t led[] = {sum, row->primary == ASH_NO_PRIMARY
					       ? 0
					       : row->replica[row->primary].device};

		sum = ash_hash64(led, sizeof(led));
	}
	return sum;
}

/* A group that is handed on in the middle of a round may be left out by both devices. */
void scrub_once(struct sim_cluster *c)
{
	uint64_t led = 0;

	for (unsigned i = 0; i < ROUNDS_MOST && !c->w->failed && led != leaders(c); i++) {
		led = leaders(c);
		order(c);
		if (!c->w->failed && !sim_run_until(c, ended, ROUND_WITHIN) && !c->w->failed)
			sim_fail(c->w, "liveness", "a scrub has not ended after %llu s",
				 (unsigned long long)(ROUND_WITHIN / SIM_S));
	}
}

bool scrub_all(struct sim_cluster *c)
{
	uint64_t *seen = ash_xcalloc((size_t)c->shape.sdss * c->shape.disks, sizeof(*seen));
	uint64_t found;

	newly_differing(c, seen);
	scrub_once(c);
	found = c->w->failed ? 0 : newly_differing(c, seen);
	free(seen);
	if (found)
		sim_fail(c->w, "copies",
			 "a scrub found %llu blocks that differ between copies in sync",
			 (unsigned long long)found);
	return !c->w->failed;
}

static bool never(struct sim_cluster *c)
{
	return false;
}

/* Disks can be damaged without a loss only if there are two copies. A repair that was refused by a
 * worn place costs one of them soon, until it is made anew. */
static bool scrub_to_sync(struct sim_cluster *c)
{
	if (!scrub_all(c))
		return false;
	if (c->w->n.write_error)
		sim_run_until(c, never, PLACE_WITHIN);
	return !c->w->failed && sim_run_until(c, sim_all_in_sync, ROUND_WITHIN);
}

/* ------------------------------------------------------------ damage */

static bool is_client_data(void *arg, const uint8_t page[4096])
{
	struct sim_cluster *c = arg;
	unsigned volume;
	uint64_t lba;

	for (unsigned s = 0; s < 8; s++)
		if (hist_recognise(c->history, page + s * 512, &volume, &lba))
			return true;
	return false;
}

struct damage {
	uint64_t at[64];
	uint8_t page[64][4096];
	unsigned n;
};

static void damage(struct sim_cluster *c, struct sim_disk *disk, unsigned n, struct damage *ret)
{
	ret->n = 0;
	while (n-- && ret->n < 64) {
		uint64_t at = sim_disk_pick_page(disk, is_client_data, c);
		bool again = at == UINT64_MAX;

		for (unsigned i = 0; i < ret->n; i++)
			again |= ret->at[i] == at; /* a bit that flips twice is well */
		if (again)
			continue;
		ret->at[ret->n] = at;
		sim_disk_peek(disk, at, ret->page[ret->n++]);
		sim_trace(c->w, "event=damage_at_rest disk=%s offset=%llu", sim_disk_path(disk),
			  (unsigned long long)at);
		if (sim_chance(c->w, 500))
			sim_disk_rot(disk, at);
		else
			sim_disk_medium_error(disk, at);
	}
}

static unsigned as_before(struct sim_disk *disk, const struct damage *d)
{
	uint8_t page[4096];
	unsigned n = 0;

	for (unsigned i = 0; i < d->n; i++) {
		sim_disk_peek(disk, d->at[i], page);
		n += !memcmp(page, d->page[i], sizeof(page));
	}
	return n;
}

static void found_ill(void *arg, uint64_t node, uint64_t chunk)
{
	*(bool *)arg = true;
}

/* Some block of the device is lost on all copies, as far as is known. */
static bool has_lost(const struct sim_sds *s, unsigned disk)
{
	const struct sds_store *store = sim_store(s, s->device[disk]);
	uint64_t cursor = 0;
	bool ill = false;

	if (!store)
		return false;
	sds_store_ill_blocks(store, found_ill, &ill);
	return ill || sds_store_bad_blocks(store, &cursor, UINT32_MAX, NULL, NULL);
}

/* No copy leaves its group in trust of one that has damaged blocks. */
static bool may_wear(const struct sim_cluster *c)
{
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++)
			if (has_lost(&c->sds[i], d))
				return false;
	return true;
}

/* Some of the damaged places take no write any more either. */
static unsigned wear(struct sim_cluster *c, struct sim_disk *disk, const struct damage *d)
{
	unsigned n = 0;

	while (n < d->n && n < WORN_MOST && sim_chance(c->w, 500))
		sim_disk_wear(disk, d->at[n++]);
	c->w->n.worn += n;
	return n;
}

void scrub_heals(struct sim_cluster *c, struct checks *checks)
{
	struct sim_sds *s = &c->sds[sim_below(c->w, c->shape.sdss)];
	struct sim_disk *disk = s->disk[sim_below(c->w, c->shape.disks)];
	static struct damage d;
	unsigned worn;
	bool wears;

	/* Repairs earlier damage, so that every block has two good replicas. */
	if (c->w->failed || !scrub_to_sync(c))
		return;
	wears = may_wear(c);
	damage(c, disk, (unsigned)sim_between(c->w, 1, DAMAGE_MOST), &d);
	worn = wears ? wear(c, disk, &d) : 0;
	if (!scrub_all(c))
		return;
	/* Their chunks get other places, one after the other. */
	if (worn && !sim_run_until(c, never, worn * PLACE_WITHIN) && !c->w->failed &&
	    !sim_run_until(c, sim_all_in_sync, ROUND_WITHIN) && !c->w->failed)
		sim_fail(c->w, "liveness", "not in sync after a disk has worn out");
	/* Groups that were not whole when their turn came have been left out. */
	if (c->w->failed || (worn && !scrub_all(c)))
		return;
	/* The rest was free space. */
	c->w->n.scrub_healed += as_before(disk, &d);
	checks_compare_copies(checks);
}

static struct load *reader; /* for sim_run_until() */

static bool read_all(struct sim_cluster *c)
{
	return load_idle(reader);
}

/* What client data the page holds; 0 = none. */
static uint64_t place_of(struct sim_cluster *c, const uint8_t page[4096])
{
	unsigned volume;
	uint64_t lba;

	for (unsigned s = 0; s < 8; s++)
		if (hist_recognise(c->history, page + s * 512, &volume, &lba))
			return (volume + 1ull) << 56 | lba / 8;
	return 0;
}

void scrub_reads_heal(struct sim_cluster *c, struct load *load)
{
	struct sim_sds *s = &c->sds[sim_below(c->w, c->shape.sdss)];
	struct sim_sds *other = &c->sds[(s->index + 1) % c->shape.sdss];
	static struct damage d;
	uint8_t page[4096];

	if (c->w->failed || !scrub_to_sync(c))
		return;
	set_budget(c, 0, 0); /* so many errors would fail the disks out */
	damage(c, s->disk[0], 64, &d);
	for (unsigned n = 0; n < 64; n++) {
		uint64_t at = sim_disk_pick_page(other->disk[0], is_client_data, c), place;
		bool twice = at == UINT64_MAX;

		if (twice)
			break;
		sim_disk_peek(other->disk[0], at, page);
		place = place_of(c, page);
		for (unsigned i = 0; i < d.n; i++)
			twice |= place_of(c, d.page[i]) == place;
		if (!twice)
			sim_disk_medium_error(other->disk[0], at);
	}
	reader = load;
	load_read_all(load);
	if (!sim_run_until(c, read_all, ROUND_WITHIN) && !c->w->failed)
		sim_fail(c->w, "liveness", "not everything is read");
	if (!c->w->failed)
		scrub_all(c);
}

/* ------------------------------------------------------------ sick disks */

static unsigned outs(struct sim_cluster *c)
{
	const struct ash_map_device *dev = NULL;
	unsigned n = 0;

	while ((dev = ash_map_next_device(c->map, dev ? dev->id : 0)))
		n += dev->out;
	return n;
}

static bool any_out(struct sim_cluster *c)
{
	return outs(c) > 0;
}

static bool is_out(const struct sim_cluster *c, uint64_t device)
{
	const struct ash_map_device *dev = ash_map_device(c->map, device);

	return dev && dev->out;
}

static bool without_them(struct sim_cluster *c)
{
	SIM_EACH_GROUP(c, g)
		for (unsigned i = 0; i < sim_row(c, g)->replicas; i++)
			if (is_out(c, sim_row(c, g)->replica[i].device))
				return false;
	return sim_all_in_sync(c);
}

static void readmit_all(struct sim_cluster *c)
{
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++)
			if (is_out(c, c->sds[i].device[d]))
				readmit(c, c->sds[i].device[d]);
}

/* What is to go; for sim_run_until(). */
static uint64_t leaver;

static bool has_left(struct sim_cluster *c)
{
	return !ash_map_device(c->map, leaver);
}

/* A page of what @arg says (place_of()). */
struct sought {
	struct sim_cluster *c;
	uint64_t place;
};

static bool is_sought(void *arg, const uint8_t page[4096])
{
	const struct sought *x = arg;

	return place_of(x->c, page) == x->place;
}

/* The block before each damaged one is lost: no copy can be read. That must not keep the next from
 * being mended. */
static void lose_neighbours(struct sim_cluster *c, struct load *load, const struct damage *d)
{
	for (unsigned i = 0; i < d->n; i++) {
		struct sought x = {c, place_of(c, d->page[i]) - 1};
		unsigned volume = (unsigned)(x.place >> 56) - 1;
		uint64_t block = x.place & ((1ull << 56) - 1);

		if (volume >= c->shape.volumes || (block + 1) % ASH_CHUNK_BLOCKS == 0)
			continue;
		/* Its slot has a new volume; the loss could not be recorded for its snapshots. */
		if (c->volume_history[volume] != volume)
			continue;
		load_expect_errors(load, volume, block * 8, 8);
		for (unsigned k = 0; k < c->shape.sdss * c->shape.disks; k++) {
			struct sim_disk *disk = c->sds[k / c->shape.disks].disk[k % c->shape.disks];
			uint64_t at = sim_disk_pick_page(disk, is_sought, &x);

			if (at != UINT64_MAX)
				sim_disk_rot(disk, at);
		}
	}
}

void scrub_moves_on(struct sim_cluster *c, struct load *load)
{
	unsigned which = (unsigned)sim_below(c->w, c->shape.sdss);
	struct sim_sds *s = &c->sds[which], *other = &c->sds[(which + 1) % c->shape.sdss];
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdLeave leave = PB__CMD_LEAVE__INIT;
	static struct damage d;
	bool refused;

	if (c->w->failed || !other->device[0] || !scrub_to_sync(c))
		return;
	set_budget(c, 0, 0);
	for (unsigned i = 0; i < c->shape.disks; i++)
		if (s->device[i]) {
			damage(c, s->disk[i], DAMAGE_MOST, &d);
			if (sim_chance(c->w, 500))
				lose_neighbours(c, load, &d);
		}
	leaver = other->device[0];
	leave.kind = PB__KIND__KIND_DEVICE;
	leave.id = leaver;
	cmd.c_case = PB__COMMAND__C_LEAVE;
	cmd.leave = &leave;
	sim_admin(c, &cmd, &refused);
	if (!refused && sim_run_until(c, has_left, ROUND_WITHIN))
		c->w->n.moved_damaged += d.n;
	else if (!refused && !c->w->failed) /* refused: there would be no place for two copies */
		sim_fail(c->w, "liveness", "a device does not get empty after %llu s",
			 (unsigned long long)(ROUND_WITHIN / SIM_S));
	if (!c->w->failed)
		scrub_all(c); /* what did not move */
}

/* Of any device: what others had before must not send them out beside the one that is damaged now.
 * A good copy on them would be given up with it. */
static uint32_t most_errors(const struct sim_cluster *c)
{
	struct sds_store_stats st;
	uint32_t most = 0;

	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			const struct sds_store *store = sim_store(&c->sds[i], c->sds[i].device[d]);

			if (!store)
				continue;
			sds_store_stats(store, &st);
			if (st.recent_errors > most)
				most = st.recent_errors;
		}
	return most;
}

/* I/O for all disks, so that there is something to compare. */
static void keep_busy(struct sim_cluster *c, uint64_t device)
{
	uint64_t until = c->w->now + SICK_WITHIN;

	while (!c->w->failed && c->w->now < until && !is_out(c, device)) {
		order(c);
		sim_run_until(c, never, SIM_S);
	}
}

/* Return: whether a device has been evicted. */
static bool end_evictions(struct sim_cluster *c)
{
	set_budget(c, 0, 0);
	/* The verdict may have been on its way. */
	sim_run_until(c, never, SIM_S);
	return any_out(c);
}

static void bring_back(struct sim_cluster *c, bool (*at_rest)(struct sim_cluster *c))
{
	uint64_t until = c->w->now + ROUND_WITHIN;

	readmit_all(c);
	/* The server's shell looks again and again. */
	while (!c->w->failed && c->w->now < until) {
		for (unsigned i = 0; i < c->shape.sdss; i++)
			sim_sds_scan(&c->sds[i]);
		if (sim_run_until(c, at_rest, 5 * SIM_S))
			return;
	}
	if (!c->w->failed)
		sim_fail(c->w, "liveness", "a device does not come back after it was readmitted");
}

void scrub_fails_out(struct sim_cluster *c, bool (*at_rest)(struct sim_cluster *c))
{
	unsigned which = (unsigned)sim_below(c->w, c->shape.disks);
	struct sim_sds *s = &c->sds[sim_below(c->w, c->shape.sdss)];
	struct sim_disk *disk = s->disk[which];
	bool slow = sim_chance(c->w, 500);
	static struct damage d;

	if (c->w->failed || !scrub_to_sync(c))
		return;
	set_budget(c, slow ? 0 : 3 + most_errors(c), slow ? 5 : 0);
	if (slow)
		sim_disk_slow(disk, c->w->now + SICK_WITHIN, 200);
	else
		damage(c, disk, 64, &d);
	keep_busy(c, s->device[which]);
	sim_disk_slow(disk, 0, 1);
	if (!end_evictions(c))
		return; /* too little was on it */
	if (slow)
		c->w->n.slow_out += is_out(c, s->device[which]);
	else
		c->w->n.erring_out += is_out(c, s->device[which]);
	if (!sim_run_until(c, without_them, ROUND_WITHIN) && !c->w->failed)
		sim_fail(c->w, "liveness", "not in sync without %u devices that were failed out",
			 outs(c));
	if (!c->w->failed)
		bring_back(c, at_rest);
}

void scrub_readmit_sick_disks(struct sim_cluster *c, bool (*at_rest)(struct sim_cluster *c))
{
	if (!c->w->failed && end_evictions(c))
		bring_back(c, at_rest);
}

void scrub_readmit_worn_out(struct sim_cluster *c, bool (*at_rest)(struct sim_cluster *c))
{
	if (c->w->n.medium_error >= DEFAULT_ERROR_BUDGET && any_out(c))
		scrub_readmit_sick_disks(c, at_rest);
}
