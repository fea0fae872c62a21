// SPDX-License-Identifier: MIT
#include "tests/sim/load/greedy.h"

#include <sys/param.h>

#include "sds/core/store/store.h"
#include "tests/sim/load/load_int.h"

#define LASTS_NS (20 * SIM_S)
#define GREEDY_WAIT_NS (60 * SIM_S)
/* Of a volume that asks for little. Its I/Os overlap, and each may need several disk requests. */
#define STARVED_NS (5 * SIM_S)

/* For sim_run_until(). */
static struct {
	const struct load *load;
	uint64_t version, until_ns, next_ns;
} watch;

void greedy_set(struct sim_cluster *c, struct load *load, bool on)
{
	uint64_t service_ns = on ? sim_between(c->w, 4 * SIM_MS, 12 * SIM_MS) : 0;

	sim_trace(c->w, "event=greedy service_us=%llu", (unsigned long long)(service_ns / SIM_US));
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++)
			sim_disk_serialize(c->sds[i].disk[d], service_ns);
	load->surges = on;
	load_pause(load, load->paused);
}

static uint64_t count_timeouts(const struct sim_cluster *c)
{
	struct sds_store_stats stats;
	uint64_t timeouts = 0;

	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			const struct sds_store *store = sim_store(&c->sds[i], c->sds[i].device[d]);

			if (!store)
				continue;
			sds_store_stats(store, &stats);
			timeouts += stats.tally.ill[SDS_ILL_TIMEOUT];
		}
	return timeouts;
}

static void check_progress(const struct handle *h)
{
	struct sim_world *w = h->load->c->w;

	for (const struct slot *s = h->slot; s < h->slot + h->depth; s++) {
		bool overdue = h->volume ? w->now > MAX(s->began_ns, h->completed_ns) + STARVED_NS
					 : w->now > s->began_ns + GREEDY_WAIT_NS;

		if (s->busy && overdue)
			sim_fail(w, "starvation", "I/O #%llu of volume %u has waited for %llu ms",
				 (unsigned long long)s->op->id, h->volume,
				 (unsigned long long)((w->now - s->began_ns) / SIM_MS));
	}
}

static void check(struct sim_cluster *c)
{
	SIM_EACH_GROUP(c, group)
		if (sim_row(c, group)->shrunk_at > watch.version)
			sim_fail(c->w, "overload", "pg %u has lost a replica without a fault",
				 group);
	for (unsigned i = 0; i < sim_sdcs(c); i++)
		for (unsigned v = 0; v < c->shape.volumes; v++)
			check_progress(&watch.load->handle[i][v]);
}

static bool is_over(struct sim_cluster *c)
{
	if (c->w->now < watch.next_ns)
		return false;
	watch.next_ns = c->w->now + 100 * SIM_MS;
	check(c);
	return watch.load->paused ? load_idle(watch.load) : c->w->now >= watch.until_ns;
}

void greedy_harms_nobody(struct sim_cluster *c, struct load *load)
{
	uint64_t timeouts = count_timeouts(c);

	watch.load = load;
	watch.version = ash_map_version(c->map);
	watch.until_ns = c->w->now + LASTS_NS;
	watch.next_ns = 0;
	greedy_set(c, load, true);
	load_go_on(load, 10 * LASTS_NS);
	sim_run_until(c, is_over, 2 * LASTS_NS);
	load_pause(load, true);
	sim_run_until(c, is_over, 2 * GREEDY_WAIT_NS);
	greedy_set(c, load, false);
	if (count_timeouts(c) != timeouts)
		sim_fail(c->w, "overload", "a healthy disk is charged with a timeout");
}
