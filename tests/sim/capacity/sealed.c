// SPDX-License-Identifier: MIT
/* Sealing in a capacity run: its settings, and the routine events that must not cause ENOSPC. */
#include <string.h>
#include <sys/param.h>

#include "common/base/coverage.h"
#include "common/map/thresholds.h"
#include "tests/sim/capacity/capacity_int.h"

#define SEALED_WITHIN_S 120
#define REPAIRED_WITHIN_S 300
#define LONG_GRACE_MS 3600000

/* ---------------------------------------------------------------- settings */

/* @data_shards 0 turns sealing off. The client's data would compress to nothing. */
static bool set_code(struct capacity *k, uint64_t pool, unsigned data_shards, uint64_t cold_pool)
{
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;
	char code[16] = "";
	COMMAND(pool_set, CMD_POOL_SET, CmdPoolSet, POOL_SET);

	if (data_shards)
		snprintf(code, sizeof(code), "%u+%u", data_shards,
			 ash_map_pool(k->c->map, pool)->replicas - 1);
	sealing.has_erasure_code = sealing.has_cold_pool = true;
	sealing.erasure_code = code;
	sealing.cold_pool = cold_pool;
	sealing.after_s = sim_chance(k->w, 500) ? 3600 : (uint32_t)sim_between(k->w, 2, 20);
	pool_set.pool = pool;
	pool_set.sealing = &sealing;
	sim_trace(k->w, "event=sealing pool=%llu code=%s cold=%llu after_s=%u",
		  (unsigned long long)pool, code, (unsigned long long)cold_pool, sealing.after_s);
	return capacity_order(k, &cmd);
}

void sealed_change_code(struct capacity *k, uint64_t pool)
{
	unsigned data_shards = (unsigned)sim_below(k->w, k->c->shape.sdss);
	bool tiers = data_shards && k->c->shape.pools > 1 && pool == k->c->pool[0] &&
		     sim_chance(k->w, 300);

	k->covered &= !set_code(k, pool, data_shards, tiers ? k->c->pool[1] : 0);
}

void sealed_request(struct capacity *k, const Pb__Volume *vol)
{
	COMMAND(volume_set, CMD_VOLUME_SET, CmdVolumeSet, VOLUME_SET);

	volume_set.volume = vol->id;
	volume_set.seal_now = true;
	capacity_order(k, &cmd);
}

/* ---------------------------------------------------------------- a pool of sealed data */

static const Pb__Volume *volume_of(struct capacity *k, const char *name)
{
	return mdm_find_name(capacity_state(k), PB__KIND__KIND_VOLUME, name, 0, NULL);
}

void sealed_seal_all(struct capacity *k, const char *name)
{
	sealed_request(k, volume_of(k, name));
	for (unsigned s = 0; !k->w->failed && volume_of(k, name)->seal_request; s++) {
		if (s == SEALED_WITHIN_S)
			sim_fail(k->w, "liveness", "%s is not sealed within %u s", name, s);
		capacity_pass(k, SIM_S);
	}
	capacity_pass(k, REPORTS_NS);
}

/* How many chunks take the pool to @pct of its usable capacity, before they are sealed. */
static uint64_t chunks_until(struct capacity *k, unsigned pct)
{
	const Pb__CapacityUse *c = capacity_status(k, k->c->pool[0])->capacity;
	uint64_t goal = c->usable / 100 * pct;

	return (goal - MIN(goal, c->used)) / ASH_CHUNK_BYTES;
}

static void expect_room(struct capacity *k, struct written result, const char *event)
{
	if (!result.refused)
		return;
	capacity_trace_devices(k);
	capacity_status(k, k->c->pool[0]);
	sim_fail(k->w, PROMISE_FREE, "%s, chunk %llu gets ENOSPC below the first alert threshold",
		 event, (unsigned long long)result.refused_chunk);
}

static void fill(struct capacity *k, const char *name, unsigned pct)
{
	for (unsigned round = 0; round < 3 && !k->w->failed; round++) {
		struct written result = writer_fill(k, name, k->cursor[0], chunks_until(k, pct));

		expect_room(k, result, "with all devices up");
		k->cursor[0] += result.chunks;
		sealed_seal_all(k, name);
	}
}

/* ---------------------------------------------------------------- routine events */

static const char *const routine_text[ROUTINES] = {
	"during a reboot", "during maintenance", "during protected maintenance",
	"after the loss of a disk", "after the loss of a server"};

/* A disk with a sibling in its pool is the hard case, and the rarest shape. */
static enum routine draw_routine(struct capacity *k)
{
	if (k->c->shape.disks > k->c->shape.pools && sim_chance(k->w, 500))
		return DEAD_DISK;
	return (enum routine)sim_below(k->w, ROUTINES);
}

static bool maintain(struct capacity *k, const struct sim_sds *s, Pb__Maintenance mode)
{
	COMMAND(maintain, CMD_MAINTAIN, CmdMaintain, MAINTAIN);

	maintain.kind = PB__KIND__KIND_SDS;
	maintain.id = s->id;
	maintain.mode = mode;
	return capacity_order(k, &cmd);
}

static void set_long_grace(struct capacity *k)
{
	COMMAND(pool_set, CMD_POOL_SET, CmdPoolSet, POOL_SET);

	pool_set.pool = k->c->pool[0];
	pool_set.rebuild_grace_ms = LONG_GRACE_MS;
	capacity_order(k, &cmd);
}

static bool warns_of(struct capacity *k, const char *text)
{
	const Pb__PoolStatus *s = capacity_status(k, k->c->pool[0]);

	for (size_t i = 0; i < s->n_warnings; i++)
		if (strcasestr(s->warnings[i], text))
			return true;
	return false;
}

static bool fits_without_unit_of(struct capacity *k, const struct sim_sds *s)
{
	const struct sim_shape *shape = &k->c->shape;
	unsigned sdss = 0;

	for (unsigned i = 0; i < shape->sdss; i++)
		if (shape->fault_set_of[i] == shape->fault_set_of[s->index])
			sdss |= 1U << i;
	return capacity_fits_without(k, 0, sdss);
}

static void await_repair(struct capacity *k, enum routine event)
{
	capacity_pass(k, 2 * REPORTS_NS);
	for (unsigned s = 0; !k->w->failed; s++) {
		const Pb__PoolStatus *pool = capacity_status(k, k->c->pool[0]);

		if (!pool->degraded_pgs && pool->sealing->current &&
		    !pool->sealing->degraded_chunks)
			return;
		if (s == REPAIRED_WITHIN_S) {
			capacity_trace_devices(k);
			sim_fail(k->w, PROMISE_REBUILD, "%s, %u PGs and %llu chunks stay degraded",
				 routine_text[event], pool->degraded_pgs,
				 (unsigned long long)pool->sealing->degraded_chunks);
		}
		capacity_pass(k, SIM_S);
	}
}

static void begin_routine(struct capacity *k, enum routine event, struct sim_sds *s)
{
	sim_trace(k->w, "event=routine_begins sds=%s", s->host.name);
	if (event == REBOOT)
		set_long_grace(k);
	if (event == MAINTENANCE && !maintain(k, s, PB__MAINTENANCE__MAINTENANCE_INSTANT))
		sim_fail(k->w, PROMISE_FIT, "the maintenance of a healthy pool is refused");
	if (event == PROTECTED_MAINTENANCE) /* refused without a further server */
		maintain(k, s, PB__MAINTENANCE__MAINTENANCE_PROTECTED);
	else if (event == DEAD_DISK)
		sim_disk_pull(s->disk[0], true);
	else
		sim_sds_kill(s, false);
	capacity_pass(k, sim_below(k->w, 10 * SIM_S));
}

static void end_routine(struct capacity *k, enum routine event, struct sim_sds *s)
{
	if (event == DEAD_DISK) {
		sim_disk_pull(s->disk[0], false);
		sim_sds_scan(s);
	}
	sim_sds_start(s);
	if (event == MAINTENANCE || event == PROTECTED_MAINTENANCE)
		maintain(k, s, PB__MAINTENANCE__MAINTENANCE_NONE);
}

void sealed_begin(struct capacity *k)
{
	unsigned servers = k->c->shape.sdss, parity = k->c->shape.replicas - 1;
	unsigned data_shards = servers - parity - (servers > parity + 2 && sim_chance(k->w, 400));

	while (data_shards && !set_code(k, k->c->pool[0], data_shards, 0))
		data_shards--;
	if (k->c->shape.pools > 1)
		sealed_change_code(k, k->c->pool[1]);
}

void sealed_routine(struct capacity *k, const char *name)
{
	struct sim_sds *s = &k->c->sds[sim_below(k->w, k->c->shape.sdss)];

	sealed_survive(k, name, s, draw_routine(k));
}

void sealed_survive(struct capacity *k, const char *name, struct sim_sds *s, enum routine event)
{
	unsigned threshold = ash_thresholds_of(capacity_state(k)->system,
					       mdm_pool(capacity_state(k), k->c->pool[0]))
				     .high_pct;
	bool repairs = event >= DEAD_DISK;
	uint64_t added;

	sim_trace(k->w, "event=routine kind=\"%s\"", routine_text[event]);
	orders_set_pace(k, k->c->pool[0], false);
	fill(k, name, threshold - (unsigned)sim_between(k->w, 1, 15));
	added = chunks_until(k, threshold - 1);
	if (warns_of(k, "the others lack"))
		sim_fail(k->w, PROMISE_REBUILD,
			 "with the advised spare, status predicts a lack of space");
	/* The warning may be about a fault unit at another site. */
	repairs &= !warns_of(k, "stays degraded") || fits_without_unit_of(k, s);
	if (k->w->failed)
		return;
	begin_routine(k, event, s);
	if (repairs && sim_chance(k->w, 500))
		await_repair(k, event);
	expect_room(k, writer_write(k, name, 0, k->cursor[0]), routine_text[event]);
	expect_room(k, writer_fill(k, name, k->cursor[0], added), routine_text[event]);
	ASH_COVER_IF("sealed_data_is_overwritten_without_server", k->cursor[0] && !s->p);
	k->cursor[0] += added;
	if (repairs)
		await_repair(k, event);
	end_routine(k, event, s);
	expect_room(k, writer_write(k, name, 0, k->cursor[0] / 2), "after the server's return");
	if (!k->w->failed)
		promise_completion(k);
}
