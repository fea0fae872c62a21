// SPDX-License-Identifier: MIT
#include "tests/sim/regressions/regression.h"

#include <assert.h>
#include <string.h>

#include "common/base/coverage.h"
#include "sds/core/store/store.h"
#include "tests/sim/capacity/capacity_int.h"
#include "tests/sim/checks/protection.h"

#define VOLUME_BYTES (32ULL << 20)

static const struct regression *running;
static uint64_t hits[REGRESSION_MARKS];

const struct regression *regression_at(unsigned index)
{
	static const struct regression *const tables[] = {
		regressions_of_mirrors,	      regressions_of_sealing,	regressions_of_migration,
		regressions_under_load,	      regressions_of_pauses,	regressions_of_descent,
		regressions_of_write_minimum, regressions_of_retention, regressions_of_sweeps,
		regressions_of_opens};

	for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++)
		for (const struct regression *r = tables[i]; r->name; r++)
			if (!index--)
				return r;
	return NULL;
}

const struct regression *regression_find(const char *name)
{
	for (unsigned i = 0; regression_at(i); i++)
		if (!strcmp(regression_at(i)->name, name))
			return regression_at(i);
	return NULL;
}

struct sim_shape regression_shape(const struct regression *r)
{
	struct sim_shape s = r->shape;

	s.mdms = s.sites ? SIM_MDMS : 1;
	s.domains = s.sdcs = 1;
	s.pools = s.pools ?: 1;
	s.disks = s.disks ?: s.pools;
	s.disk_bytes = s.disk_bytes ?: SDS_DEVICE_MIN_BYTES;
	s.replicas = s.replicas ?: 2;
	s.pg_count = s.pg_count ?: 64;
	s.lease_ms = 600;
	s.units = s.fault_sets = s.fault_sets ?: s.sdss;
	for (unsigned i = 0; i < s.sdss; i++) {
		s.fault_set_of[i] = i % s.fault_sets;
		for (unsigned d = 0; d < s.disks; d++)
			s.any_write_back |= s.write_back[i][d];
	}
	if (r->inject) {
		s.volumes = 1;
		s.style = STYLE_WIDE;
		s.first_bytes[0] = s.volume_bytes[0] = VOLUME_BYTES;
	}
	return s;
}

static int index_of(const char *mark)
{
	for (int i = 0; i < REGRESSION_MARKS && running->marks[i]; i++)
		if (!strcmp(running->marks[i], mark))
			return i;
	return -1;
}

static void on_mark(const char *mark)
{
	int i = index_of(mark);

	if (i >= 0)
		hits[i]++;
}

void regression_begin(const struct regression *r)
{
	assert(r->marks[0]);
	running = r;
	memset(hits, 0, sizeof(hits));
	ash_cover_hook = on_mark;
}

uint64_t regression_hits(const char *mark)
{
	int i = index_of(mark);

	assert(i >= 0);
	return hits[i];
}

const char *regression_missing_mark(void)
{
	for (int i = 0; i < REGRESSION_MARKS; i++)
		if (!hits[i])
			return running->marks[i];
	return NULL;
}

void regression_run_capacity(struct sim_world *w, const struct regression *r, bool provoked)
{
	struct sim_shape shape = regression_shape(r);
	struct capacity k = {.w = w, .c = sim_cluster_new(w, &shape)};
	struct protection *protection;

	if (w->failed)
		return;
	protection = protection_new(k.c);
	for (unsigned i = 0; i < shape.pools; i++)
		orders_set_pace(&k, k.c->pool[i], false);
	if (!w->failed && r->prepare)
		r->prepare(&k);
	if (!w->failed && provoked)
		r->provoke(&k);
	charges_check(&k);
	if (!w->failed)
		promise_completion(&k);
	capacity_trace_devices(&k);
	if (w->failed)
		return;
	ash_pb_free(k.status);
	protection_free(protection);
	sim_cluster_free(k.c);
}
