// SPDX-License-Identifier: MIT
/* Faults that test what is durable: failing flushes, and power cuts just after a promise. */
#include "tests/sim/faults/faults_int.h"

/* ------------------------------------------------------------ flush errors */

static void on_flush_failed(void *arg, struct sim_disk *disk)
{
	struct faults *f = arg;

	f->c->w->n.flush_error++;
	sim_trace(f->c->w, "event=flush_error disk=%s", sim_disk_path(disk));
	fault_rot_beware(f, FAULT_FLUSH_ERROR);
	fault_disk_loses_cache(f, disk);
}

static void set_flush_errors(struct faults *f, const struct sim_sds *s, bool on)
{
	for (unsigned d = 0; s && d < f->c->shape.disks; d++)
		sim_disk_fail_flush(s->disk[d], on ? on_flush_failed : NULL, f);
}

/* A client notices only if no replica is left that has flushed. */
void fault_flush_error(struct faults *f, const struct subject *x, struct sim_sds *one)
{
	bool both = sim_chance(f->c->w, 400);

	sim_trace(f->c->w, "event=flushes_fail sds=%s both=%d", one->host.name, both);
	set_flush_errors(f, both ? x->p : one, true);
	set_flush_errors(f, both ? x->o : NULL, true);
}

/* ------------------------------------------------------------ power cuts */

static void on_power_cut(struct sim_event *event)
{
	struct faults *f = sim_container(event, struct faults, power_cut);

	f->awaits_promise = false;
	f->c->w->n.ack_power_loss++;
	fault_rot_beware(f, FAULT_ALL_POWER);
	fault_all_crash(f, true);
	for (unsigned i = 0; f->stays_dark && i < f->c->shape.sdss; i++) {
		struct sim_sds *s = &f->c->sds[i];
		uint64_t away_ns = s == f->stays_dark ? sim_between(f->c->w, 3 * SIM_S, 6 * SIM_S)
						      : sim_between(f->c->w, SIM_MS, 200 * SIM_MS);

		if (sim_scheduled(&s->start_event))
			sim_sds_start_in(s, away_ns);
	}
}

/* Each replica must keep the promise by itself, so mostly one of them returns too late to help. */
static void on_promise(void *arg, unsigned volume, uint64_t lba)
{
	struct faults *f = arg;
	struct sim_cluster *c = f->c;
	struct ash_map_pool *pool;
	uint32_t pg;

	f->stays_dark = NULL;
	if (sim_chance(c->w, 700) &&
	    !ash_map_locate(c->map, c->volume_node[volume], lba / 2048, &pool, &pg)) {
		const struct ash_row *row = &pool->rows[pg];

		f->stays_dark = sim_sds_of_device(
			c, row->replica[sim_below(c->w, row->replicas)].device, NULL);
	}
	sim_in(c->w, &f->power_cut, 1); /* not from inside the client's turn */
}

void fault_ack_power(struct faults *f)
{
	enum load_promise promise = sim_chance(f->c->w, 600) ? LOAD_FUA : LOAD_FLUSH;

	if (f->awaits_promise)
		return;
	f->awaits_promise = true;
	sim_trace(f->c->w, "event=power_cut_after promise=%d", promise);
	load_await_promise(f->load, promise, on_promise, f);
}

/* ------------------------------------------------------------ life */

void fault_durability_init(struct faults *f)
{
	f->power_cut.fn = on_power_cut;
}

void fault_durability_cancel(struct faults *f)
{
	load_await_promise(f->load, LOAD_FUA, NULL, NULL);
	sim_cancel(f->c->w, &f->power_cut);
	for (unsigned i = 0; i < f->c->shape.sdss; i++)
		set_flush_errors(f, &f->c->sds[i], false);
}
