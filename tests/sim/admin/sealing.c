// SPDX-License-Identifier: MIT
#include "tests/sim/admin/sealing.h"

#include <stdlib.h>

#include "common/base/clean.h"
#include "sds/core/op/op.h"
#include "tests/sim/checks/shards.h"
#include "tests/sim/faults/scrub.h"

#define AIMED_MAX 6
#define TRIES 12
#define POLL_NS (100 * SIM_MS)
#define SEALED_WITHIN (120 * SIM_S)
#define SETTLED_WITHIN (300 * SIM_S) /* a holder checks a shard a minute after its put */
#define READ_WITHIN (60 * SIM_S)

struct sealing {
	struct sim_cluster *c;
	struct checks *checks;
	struct faults *faults;
	struct sim_event act;
	unsigned aimed;
	bool calm, unscrubbed;
};

void sealing_shape(struct sim_world *w, struct sim_shape *shape)
{
	shape->sealing = true;
	shape->thick[0] = false;
	if (shape->domains > 1 || shape->sparse[shape->volumes - 1] || !sim_chance(w, 600))
		return;
	for (unsigned i = shape->sdss; i < SIM_SDS_MAX; i++)
		for (unsigned d = 0; d < shape->disks; d++)
			shape->write_back[i][d] = shape->write_back[i % 2][d];
	shape->sdss = sim_chance(w, 700) ? SIM_SDS_MAX : SIM_SDS_MAX - 1;
	shape->units = shape->fault_sets = sim_chance(w, 500) ? shape->sdss : 4;
	for (unsigned i = 0; i < shape->sdss; i++)
		shape->fault_set_of[i] = i % shape->fault_sets;
}

/* ------------------------------------------------------------ settings */

struct setting {
	Pb__Command cmd;
	Pb__CmdPoolSet set;
	Pb__PoolSealing sealing;
	char code[16];
};

/* Turns sealing off. */
static void init_setting(struct setting *s, uint64_t pool)
{
	*s = (struct setting){PB__COMMAND__INIT, PB__CMD_POOL_SET__INIT, PB__POOL_SEALING__INIT,
			      ""};
	s->cmd.c_case = PB__COMMAND__C_POOL_SET;
	s->cmd.pool_set = &s->set;
	s->set.pool = pool;
	s->set.force = true;
	s->set.sealing = &s->sealing;
	s->sealing.has_compression = s->sealing.has_erasure_code = s->sealing.has_cold_pool = true;
	s->sealing.erasure_code = s->code;
}

/* The MDM refuses the codes that do not fit. */
static void draw_setting(struct sim_cluster *c, unsigned pool, struct setting *s)
{
	struct sim_world *w = c->w;
	unsigned parity = ash_map_pool(c->map, c->pool[pool])->replicas - 1;
	unsigned servers = c->shape.sdss / c->shape.domains;

	init_setting(s, c->pool[pool]);
	s->sealing.after_s = sim_chance(w, 800) ? 1 : (uint32_t)sim_between(w, 2, 5);
	if (sim_chance(w, 700))
		s->sealing.compression = PB__COMPRESSION__COMPRESSION_ZSTD;
	if (c->shape.pools > c->shape.domains && !pool && sim_chance(w, 400))
		s->sealing.cold_pool = c->pool[1];
	if (sim_chance(w, 150) || servers <= parity)
		return;
	parity -= parity > 1 && sim_chance(w, 150);
	snprintf(s->code, sizeof(s->code), "%u+%u",
		 servers > 5 && sim_chance(w, 500) ? 4
						   : 1 + (unsigned)sim_below(w, servers - parity),
		 parity);
	s->sealing.shards_per_fault_set = (unsigned)sim_between(w, 1, parity);
}

static void trace_setting(struct sim_cluster *c, const struct setting *s)
{
	sim_trace(c->w, "event=sealing pool=%llu code=%s per_set=%u zstd=%d cold=%llu after_s=%u",
		  (unsigned long long)s->set.pool, s->code, s->sealing.shards_per_fault_set,
		  (int)s->sealing.compression, (unsigned long long)s->sealing.cold_pool,
		  s->sealing.after_s);
}

static void turn_on(struct sim_cluster *c, unsigned pool)
{
	bool refused = true;
	struct setting s;

	for (unsigned i = 0; i < TRIES && refused; i++) {
		draw_setting(c, pool, &s);
		if (!s.code[0] || i == TRIES - 1) {
			s.code[0] = 0;
			s.sealing.shards_per_fault_set = 0;
			s.sealing.compression = PB__COMPRESSION__COMPRESSION_ZSTD;
		}
		trace_setting(c, &s);
		sim_admin(c, &s.cmd, &refused);
	}
	c->w->n.cold_pools += !refused && s.sealing.cold_pool;
}

static void on_changed(void *arg, int code, uint64_t id)
{
	((struct sim_world *)arg)->n.seal_settings += !code;
}

static void ignore_answer(void *arg, int code, uint64_t id)
{
}

static void change_pool(struct sim_cluster *c)
{
	unsigned pool = (unsigned)sim_below(c->w, c->shape.pools);
	struct setting s;

	if (sim_chance(c->w, 200))
		init_setting(&s, c->pool[pool]);
	else
		draw_setting(c, pool, &s);
	trace_setting(c, &s);
	sim_admin_ask(c, &s.cmd, on_changed, c->w);
}

/* Without @toggle: seal it now. */
static void set_volume(struct sim_cluster *c, unsigned v, Pb__Toggle toggle)
{
	const struct ash_map_volume *vol = ash_map_volume_by_node(c->map, c->volume_node[v]);
	Pb__CmdVolumeSet set = PB__CMD_VOLUME_SET__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	if (!vol)
		return;
	set.volume = vol->id;
	set.seal = toggle;
	set.seal_now = !toggle;
	cmd.c_case = PB__COMMAND__C_VOLUME_SET;
	cmd.volume_set = &set;
	sim_trace(c->w, "event=volume_seal volume=%u toggle=%d", v, (int)toggle);
	sim_admin_ask(c, &cmd, ignore_answer, NULL);
}

/* ------------------------------------------------------------ faults */

static unsigned stripes_of(const struct sealed *at)
{
	return shard_bytes(&at->stub) / ASH_BLOCK_BYTES;
}

/* @alone: no other shard is damaged in this stripe, so the chunk's budget does not apply. */
static void damage_shard(struct sealing *x, const struct sealed *at, unsigned position,
			 unsigned stripe, bool alone)
{
	struct sds_shard_key key = {at->layer, at->chunk, at->stub.seal, (uint8_t)position};
	struct sim_world *w = x->c->w;
	unsigned disk;
	struct sim_sds *s = shards_holder(x->c, &at->stub, position, &disk);
	const struct sds_store *store = s ? sim_store(s, s->device[disk]) : NULL;
	uint64_t offset;

	if (!store || !sds_store_shard_offset(store, &key, stripe, &offset) ||
	    (!alone && !shards_may_damage(x->c->shards, &at->stub, position)))
		return;
	sim_trace(w, "event=shard_damage layer=%llu chunk=%llu position=%u disk=%s offset=%llu",
		  (unsigned long long)at->layer, (unsigned long long)at->chunk, position,
		  sim_disk_path(s->disk[disk]), (unsigned long long)offset);
	w->n.shard_damage++;
	x->unscrubbed = true;
	if (sim_chance(w, 600))
		sim_disk_rot(s->disk[disk], offset);
	else
		sim_disk_medium_error(s->disk[disk], offset);
}

static void damage_chunk(struct sealing *x)
{
	struct sealed at;

	if (!shards_pick(x->c->shards, &at))
		return;
	do
		damage_shard(x, &at, (unsigned)sim_below(x->c->w, at.stub.k + at.stub.m),
			     (unsigned)sim_below(x->c->w, stripes_of(&at)), false);
	while (sim_chance(x->c->w, 500));
}

/* Damages more than m shards of a healthy chunk, each in another stripe. Return: it has. */
static bool damage_stripes(struct sealing *x)
{
	struct sim_world *w = x->c->w;
	unsigned position, stripe;
	struct sealed at;

	for (unsigned i = 0; i < TRIES && shards_pick(x->c->shards, &at); i++) {
		if (stripes_of(&at) <= at.stub.m)
			continue;
		position = (unsigned)sim_below(w, at.stub.k + at.stub.m);
		stripe = (unsigned)sim_below(w, stripes_of(&at));
		for (unsigned n = 0; n <= at.stub.m; n++)
			damage_shard(x, &at, (position + n) % (at.stub.k + at.stub.m),
				     (stripe + n) % stripes_of(&at), true);
		w->n.stripe_damage++;
		return true;
	}
	return false;
}

static void count_commit(struct sim_world *w, const struct sds_op *op)
{
	ash_list_each(l, &op->s->seal_tasks) {
		const struct sds_seal_task *task = ash_container_of(l, struct sds_seal_task, link);

		if (task->op != op || op->run.type->kind != STEP_SEAL_COMMIT)
			continue;
		w->n.sealed_merges += task->top != task->layer;
		w->n.seals_under_writes += task->changed;
		w->n.small_seals += op_seal_survey(op->dev, task->layer, task->chunk).small;
	}
}

/* A commit takes less than a millisecond, so faults are aimed at its primary. */
static void after_turn(void *arg, const struct sim_reactor *reactor)
{
	const struct sds *core = reactor->core;
	struct sealing *x = arg;

	for (unsigned i = 0; i < core->clients_made; i++) {
		const struct sds_op *op = core->client_ops[i];
		uint8_t kind = op->change.step[op->change.at].kind;

		if (op->stage != OP_BEGUN || !op->change.running ||
		    op->change.step_ns != core->port->turn_ns)
			continue;
		if (kind == SDS_STORE_STUB && !op->change.step[op->change.at].others_only)
			count_commit(x->c->w, op);
		if (x->calm || x->aimed == AIMED_MAX)
			continue;
		if ((kind != SDS_STORE_STUB && kind != SDS_STORE_STRIP &&
		     !sds_is_twin(op->layer)) ||
		    !sim_chance(x->c->w, 100))
			continue;
		x->aimed++;
		faults_aim(x->faults, reactor->sds, 1 + sim_below(x->c->w, 600 * SIM_US));
	}
}

static void on_act(struct sim_event *event)
{
	struct sealing *x = sim_container(event, struct sealing, act);
	struct sim_cluster *c = x->c;
	unsigned choice = (unsigned)sim_below(c->w, 100);
	unsigned v = (unsigned)sim_below(c->w, c->shape.volumes);

	if (choice < 8)
		change_pool(c);
	else if (choice < 12)
		set_volume(c, v, PB__TOGGLE__TOGGLE_OFF);
	else if (choice < 30)
		set_volume(c, v, PB__TOGGLE__TOGGLE_ON);
	else if (choice < 65)
		set_volume(c, v, 0);
	else if (c->shape.shards_rot)
		damage_chunk(x);
	sim_in(c->w, &x->act, sim_between(c->w, 50 * SIM_MS, 700 * SIM_MS));
}

/* ------------------------------------------------------------ at rest */

static bool never(struct sim_cluster *c)
{
	return false;
}

/* For conditions that are too expensive for sim_run_until(). */
static bool poll_until(struct sealing *x, bool (*done)(struct sealing *x), uint64_t most_ns)
{
	struct sim_world *w = x->c->w;
	uint64_t until = w->now + most_ns;

	while (!w->failed && !done(x)) {
		if (w->now > until)
			return false;
		sim_run_until(x->c, never, POLL_NS);
	}
	return true;
}

static bool settled(struct sealing *x)
{
	return sim_all_in_sync(x->c) && !shards_unsettled(x->c->shards);
}

static void wait_settled(struct sealing *x)
{
	if (!poll_until(x, settled, SETTLED_WITHIN))
		sim_fail(x->c->w, "protection", "after %llu s, %s",
			 (unsigned long long)(SETTLED_WITHIN / SIM_S),
			 shards_unsettled(x->c->shards) ?: "a PG is not in sync");
}

void sealing_settle(struct sealing *x)
{
	if (!x || x->c->w->failed)
		return;
	if (x->unscrubbed)
		scrub_all(x->c);
	x->unscrubbed = false;
	wait_settled(x);
	shards_verify(x->c->shards);
}

static bool requests_done(struct sealing *x)
{
	const struct ash_map_volume *vol = NULL;

	while ((vol = ash_map_next_volume(x->c->map, vol ? vol->id : 0)))
		if (vol->seal_request)
			return false;
	return true;
}

static bool all_read(struct sealing *x)
{
	return load_idle(checks_load(x->checks));
}

static void read_all(struct sealing *x, const char *complaint)
{
	load_read_all(checks_load(x->checks));
	if (!poll_until(x, all_read, READ_WITHIN))
		sim_fail(x->c->w, "stall", "%s", complaint);
}

/* Adds random servers while every chunk and every PG survives. */
static void choose_down(struct sealing *x, bool *down)
{
	struct sim_cluster *c = x->c;
	unsigned left = ASH_ROW_REPLICAS_MAX;

	for (unsigned i = 0; i < c->shape.pools; i++)
		if (ash_map_pool(c->map, c->pool[i])->replicas - 1U < left)
			left = ash_map_pool(c->map, c->pool[i])->replicas - 1U;
	for (unsigned tries = 0; left && tries < TRIES; tries++) {
		unsigned i = (unsigned)sim_below(c->w, c->shape.sdss);

		if (down[i])
			continue;
		down[i] = true;
		down[i] = shards_survive(c->shards, down);
		left -= down[i];
	}
}

void sealing_outage(struct sealing *x)
{
	bool down[SIM_SDS_MAX] = {false}, power;
	struct sim_cluster *c;

	if (!x || x->c->w->failed)
		return;
	c = x->c;
	for (unsigned v = 0; v < c->shape.volumes; v++)
		set_volume(c, v, 0);
	sim_run_until(c, never, SIM_S);
	if (!poll_until(x, requests_done, SEALED_WITHIN))
		sim_fail(c->w, "liveness", "a request to seal a volume does not end");
	wait_settled(x);
	/* A worn disk may take a further replica away at any time. */
	if (c->w->failed || c->w->n.write_error || c->w->n.meta_error || c->w->n.worn)
		return;
	if (c->shape.shards_rot && !x->unscrubbed && damage_stripes(x)) {
		read_all(x, "sealed data cannot be read although every stripe has k good blocks");
		sealing_settle(x);
	}
	choose_down(x, down);
	power = sim_chance(c->w, 500);
	checks_going_down(x->checks, down, power);
	for (unsigned i = 0; i < c->shape.sdss; i++)
		if (down[i])
			sim_sds_kill(&c->sds[i], power);
	read_all(x, "sealed data cannot be read although k shards survive");
	for (unsigned i = 0; i < c->shape.sdss; i++)
		if (down[i])
			sim_sds_start_in(&c->sds[i], sim_below(c->w, SIM_S));
}

static bool nothing_sealed(struct sealing *x)
{
	const struct ash_map *map = x->c->map;

	for (unsigned i = 0; i < x->c->shape.pools; i++)
		if (ash_map_pool(map, x->c->pool[i])->sealing.in_use)
			return false;
	return !shards_entries(x->c->shards);
}

void sealing_reverse(struct sealing *x)
{
	bool refused = false, any;
	struct setting s;

	if (!x || x->c->w->failed || !sim_chance(x->c->w, 400))
		return;
	any = shards_entries(x->c->shards);
	for (unsigned i = 0; i < x->c->shape.pools && !refused; i++) {
		init_setting(&s, x->c->pool[i]);
		trace_setting(x->c, &s);
		sim_admin(x->c, &s.cmd, &refused);
	}
	if (refused)
		return;
	if (!poll_until(x, nothing_sealed, SETTLED_WITHIN))
		sim_fail(x->c->w, "leftovers", "with sealing off, %llu stubs and shards remain: %s",
			 (unsigned long long)shards_entries(x->c->shards),
			 shards_unsettled(x->c->shards) ?: "or a pool still has holders");
	x->c->w->n.seals_reversed += any;
}

/* ------------------------------------------------------------ life */

struct sealing *sealing_new(struct sim_cluster *c, struct checks *checks, uint64_t kinds)
{
	struct sealing *x = ash_xcalloc(1, sizeof(*x));

	x->c = c;
	x->checks = checks;
	x->act.fn = on_act;
	c->shards = shards_new(c, checks);
	c->shape.shards_rot = kinds & (1ULL << FAULT_BITROT | 1ULL << FAULT_MEDIUM_ERROR) &&
			      sim_chance(c->w, 400);
	for (unsigned i = 0; i < c->shape.pools; i++)
		turn_on(c, i);
	return x;
}

void sealing_start(struct sealing *x, struct faults *faults)
{
	x->faults = faults;
	x->c->turn_watch[1] = (struct sim_turn_watch){after_turn, x};
	sim_in(x->c->w, &x->act, 200 * SIM_MS);
}

void sealing_calm(struct sealing *x)
{
	if (!x)
		return;
	x->calm = true;
	sim_cancel(x->c->w, &x->act);
}

void sealing_free(struct sealing *x)
{
	if (!x)
		return;
	sealing_calm(x);
	x->c->turn_watch[1] = (struct sim_turn_watch){0};
	shards_free(x->c->shards);
	x->c->shards = NULL;
	free(x);
}
