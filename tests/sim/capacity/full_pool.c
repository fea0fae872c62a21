// SPDX-License-Identifier: MIT
/* A directed capacity run: what a full pool refuses, what waits in it, and each way out of it. */
#include <string.h>

#include "common/base/err.h"
#include "tests/sim/capacity/capacity_int.h"
#include "tests/sim/checks/protection.h"

#define MIB (1ull << 20)
#define VOLUME_CHUNKS 1024
#define WITHIN_S 300
/* Of the usable capacity at the start: */
#define PART_PCT 30   /* the data that a way out removes */
#define RELIEF_PCT 10 /* what must then be free, and writable */

struct full_pool {
	struct capacity k;
	bool sealed;
	uint64_t pool;
	uint64_t part, relief; /* chunks */
	uint64_t next;	       /* the first chunk of the filler that was never written */
};

static const char filler[] = "filler", deleted[] = "deleted", migrated[] = "migrated";

/* ---------------------------------------------------------------- commands */

struct answer {
	bool done;
	int code;
	char text[512];
};

static void on_answer(void *arg, int result, const Pb__Reply *reply)
{
	struct answer *a = arg;

	*a = (struct answer){.done = true, .code = result ? ASH_E_UNREACHABLE : 0};
	if (result || !reply->error)
		return;
	a->code = reply->error->code;
	snprintf(a->text, sizeof(a->text), "%s", reply->error->message);
}

/* Unlike sim_admin(), returns the message of a refusal. */
static struct answer ask(struct capacity *k, Pb__Command *cmd)
{
	struct ash_ctl *ctl = sim_ctl_port(k->c->operator_ctl);
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Admin admin = PB__ADMIN__INIT;
	struct answer a = {0};

	if (k->w->failed)
		return a;
	admin.command = cmd;
	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &admin;
	ctl->ops->call(ctl, &req, 20000, on_answer, &a);
	while (!a.done && sim_step(k->w))
		;
	sim_trace(k->w, "event=answer code=%d text=\"%s\"", a.code, a.text);
	return a;
}

static void expect_admitted(struct capacity *k, struct answer a)
{
	if (a.code)
		sim_fail(k->w, PROMISE_WAY_OUT, "a command fails with code %d: %s", a.code, a.text);
}

/* The message gives the shortfall as two sizes: what is needed, and what is there. */
static void expect_refused(struct capacity *k, struct answer a, const char *what)
{
	const char *size = strcasestr(a.text, "iB");

	if (a.code != ASH_E_CAPACITY || !size || !strchr(size + 2, 'B'))
		sim_fail(k->w, PROMISE_FIT, "%s does not fit, but gets code %d: %s", what, a.code,
			 a.text);
}

static uint64_t id_of(struct capacity *k, const char *name)
{
	const Pb__Volume *vol = k->w->failed ? NULL
					     : mdm_find_name(capacity_state(k),
							     PB__KIND__KIND_VOLUME, name, 0, NULL);

	return vol ? vol->id : 0;
}

static struct answer create(struct capacity *k, const char *name, uint64_t pool, uint64_t chunks,
			    bool thin)
{
	COMMAND(volume_add, CMD_VOLUME_ADD, CmdVolumeAdd, VOLUME_ADD);

	volume_add.name = (char *)name;
	volume_add.pool = pool;
	volume_add.size = chunks * MIB;
	volume_add.thin = thin;
	return ask(k, &cmd);
}

static void add_mapped(struct full_pool *f, const char *name, uint64_t chunks, bool thin)
{
	COMMAND(map, CMD_MAP, CmdMap, MAP);

	expect_admitted(&f->k, create(&f->k, name, f->pool, chunks, thin));
	map.volume = id_of(&f->k, name);
	map.sdc = f->k.c->sdc[0].id;
	expect_admitted(&f->k, ask(&f->k, &cmd));
}

static struct answer migrate_to(struct capacity *k, uint64_t pool)
{
	COMMAND(migrate, CMD_MIGRATE, CmdMigrate, MIGRATE);

	migrate.volume = id_of(k, migrated);
	migrate.action = PB__MIGRATE_ACTION__MIGRATE_START;
	migrate.pool = pool;
	return ask(k, &cmd);
}

static struct answer set_spare(struct full_pool *f, uint32_t pct)
{
	COMMAND(pool_set, CMD_POOL_SET, CmdPoolSet, POOL_SET);

	pool_set.pool = f->pool;
	pool_set.has_spare = true;
	pool_set.spare_pct = pct;
	return ask(&f->k, &cmd);
}

static void set_sealing(struct capacity *k, uint64_t pool, bool compress)
{
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;
	COMMAND(pool_set, CMD_POOL_SET, CmdPoolSet, POOL_SET);

	sealing.has_erasure_code = true;
	sealing.erasure_code = (char *)(k->c->shape.replicas == 2 ? "2+1" : "2+2");
	sealing.has_compression = compress;
	if (compress)
		sealing.compression = PB__COMPRESSION__COMPRESSION_ZSTD;
	sealing.after_s = 1;
	pool_set.pool = pool;
	pool_set.sealing = &sealing;
	expect_admitted(k, ask(k, &cmd));
}

/* ---------------------------------------------------------------- filling */

/* Only whole chunks have shards that take real space. */
static struct written write_chunks(struct full_pool *f, const char *name, uint64_t first,
				   uint64_t count)
{
	return (f->sealed ? writer_fill : writer_write)(&f->k, name, first, count);
}

/* Return: all were written. In a pool that seals, a write may time out while it waits for space. */
static bool grow(struct full_pool *f, uint64_t chunks)
{
	struct written result = write_chunks(f, filler, f->next, chunks);

	f->next += result.chunks;
	return !result.refused && !result.timed_out;
}

static uint64_t free_chunks(struct full_pool *f)
{
	return capacity_status(&f->k, f->pool)->capacity->free / MIB;
}

/* Writes until a pool at rest takes less than the relief, so that only a way out can provide it. */
static void fill(struct full_pool *f)
{
	struct capacity *k = &f->k;
	uint64_t before, after = free_chunks(f);

	do {
		charges_check(k);
		before = after;
		if (grow(f, VOLUME_CHUNKS - f->next))
			sim_fail(k->w, PROMISE_REBUILD, "the pool refuses no write");
		if (!k->w->failed)
			promise_completion(k);
		after = free_chunks(f);
	} while (!k->w->failed && after < before && after > f->relief / 2);
	k->w->n.nospace_seen++;
	if (!capacity_is_full(k, f->pool))
		sim_fail(k->w, PROMISE_FREE, "writes fail with %llu MiB free",
			 (unsigned long long)after);
}

/* ---------------------------------------------------------------- the ways out */

static void delete_volume(struct full_pool *f)
{
	struct capacity *k = &f->k;
	uint64_t id = id_of(k, deleted);
	COMMAND(remove, CMD_REMOVE, CmdRemove, REMOVE);

	remove.kind = PB__KIND__KIND_MAPPING;
	remove.id = mdm_find_mapping(capacity_state(k), id, k->c->sdc[0].id)->id;
	remove.force = true;
	expect_admitted(k, ask(k, &cmd));
	remove.kind = PB__KIND__KIND_VOLUME;
	remove.id = id;
	remove.force = false;
	expect_admitted(k, ask(k, &cmd));
}

static void discard(struct full_pool *f)
{
	writer_discard(&f->k, filler, 0, f->part);
}

static void migrate_out(struct full_pool *f)
{
	expect_admitted(&f->k, migrate_to(&f->k, f->k.c->pool[1]));
}

static void on_device_added(void *arg, int code, uint64_t id)
{
	struct sim_sds *s = arg;

	s->device[0] = id;
	if (code)
		sim_fail(s->c->w, PROMISE_WAY_OUT, "a new device is refused with code %d", code);
}

static void add_device(struct full_pool *f)
{
	struct sim_sds *s = &f->k.c->sds[f->k.c->shape.sdss - 1];

	sim_add_device(s, 0, on_device_added, s);
	while (!s->device[0] && !f->k.w->failed && sim_step(f->k.w))
		;
}

/* Data that is sealed already shrinks by compression. */
static void seal(struct full_pool *f)
{
	set_sealing(&f->k, f->pool, f->sealed);
}

/* Full devices shed shards to a new one, which the status does not list as work. */
static bool none_sheds(struct sim_cluster *c)
{
	const struct ash_map_device *d = NULL;

	while ((d = ash_map_next_device(c->map, d ? d->id : 0)))
		if (d->pool == c->pool[0] && d->shed_shards)
			return false;
	return true;
}

static void leave_by(struct full_pool *f, void (*way_out)(struct full_pool *f), const char *name)
{
	struct capacity *k = &f->k;
	uint64_t goal;

	if (!k->w->failed)
		fill(f);
	if (k->w->failed)
		return;
	goal = free_chunks(f) + f->relief;
	sim_trace(k->w, "event=way_out by=\"%s\"", name);
	way_out(f);
	for (unsigned s = 0; !k->w->failed && free_chunks(f) < goal; s++) {
		if (s == WITHIN_S)
			sim_fail(k->w, PROMISE_WAY_OUT, "%s frees too little within %u s", name, s);
		capacity_pass(k, SIM_S);
	}
	if (!k->w->failed)
		promise_completion(k);
	if (!sim_run_until(k->c, none_sheds, WITHIN_S * SIM_S))
		sim_fail(k->w, PROMISE_WAY_OUT, "devices keep shedding shards after %s", name);
	if (!grow(f, f->relief))
		sim_fail(k->w, PROMISE_WAY_OUT, "writes still fail after %s", name);
}

/* ---------------------------------------------------------------- what does not fit */

static void check_refusals(struct full_pool *f)
{
	struct capacity *k = &f->k;

	fill(f);
	expect_refused(k, create(k, "large", f->pool, free_chunks(f) + f->relief, false),
		       "a thick volume");
	expect_refused(k, migrate_to(k, f->pool), "a migration");
	expect_refused(k, set_spare(f, 70), "a larger spare");
}

/* The spare is smaller than a server, so the rebuild runs out of space until data is discarded. */
static void check_blocked_rebuild(struct full_pool *f)
{
	struct capacity *k = &f->k;

	fill(f);
	k->lost = 1;
	sim_sds_kill(&k->c->sds[0], false);
	for (unsigned s = 0; !k->w->failed && !capacity_work_awaits_space(k); s++) {
		if (s == WITHIN_S)
			sim_fail(k->w, PROMISE_FIT, "status does not report a blocked rebuild");
		capacity_pass(k, SIM_S);
		capacity_status(k, f->pool);
	}
	if (writer_write(k, "thick", 0, f->relief / 2).refused)
		sim_fail(k->w, PROMISE_THICK, "a blocked rebuild has taken thick space");
	capacity_free_space(k);
	f->next = 0;
	if (!sim_run_until(k->c, sim_all_in_sync, WITHIN_S * SIM_S))
		sim_fail(k->w, PROMISE_FIT, "a blocked rebuild does not resume once it has space");
	if (!k->w->failed)
		promise_completion(k);
}

/* ---------------------------------------------------------------- the run */

static void add_part(struct full_pool *f, const char *name, uint64_t chunks)
{
	add_mapped(f, name, chunks, true);
	if (write_chunks(f, name, 0, f->part).refused)
		sim_fail(f->k.w, PROMISE_FREE, "%s gets ENOSPC before the pool is full", name);
	capacity_pass(&f->k, REPORTS_NS);
}

static void set_up(struct full_pool *f)
{
	struct capacity *k = &f->k;
	uint64_t usable;

	f->pool = k->c->pool[0];
	if (f->sealed) {
		set_sealing(k, f->pool, false);
		expect_admitted(k, set_spare(f, capacity_advised_spare(k, f->pool)));
	}
	promise_completion(k);
	usable = free_chunks(f);
	f->next = f->part = usable * PART_PCT / 100;
	f->relief = usable * RELIEF_PCT / 100;
	add_part(f, deleted, f->part);
	add_part(f, migrated, f->part);
	add_part(f, filler, VOLUME_CHUNKS);
}

void full_pool_run(struct sim_world *w, unsigned replicas, bool sealed)
{
	struct full_pool f = {.k.w = w, .sealed = sealed};
	struct sim_shape shape = {.mdms = SIM_MDMS,
				  .sdss = replicas + 2,
				  .disks = 2,
				  .sdcs = 1,
				  .pg_count = 64,
				  .disk_bytes = 256 * MIB,
				  .lease_ms = 600,
				  .domains = 1,
				  .pools = 2,
				  .replicas = replicas,
				  .sealing = true};
	struct protection *protection;

	shape.units = shape.fault_sets = shape.sdss;
	for (unsigned i = 0; i < shape.sdss; i++)
		shape.fault_set_of[i] = i;
	shape.late[shape.sdss - 1][0] = true;
	sim_trace(w, "event=full_pool_run replicas=%u sealed=%d", replicas, sealed);
	f.k.c = sim_cluster_new(w, &shape);
	if (w->failed)
		return;
	protection = protection_new(f.k.c);
	set_up(&f);
	leave_by(&f, delete_volume, "a deletion");
	leave_by(&f, discard, "a discard");
	leave_by(&f, migrate_out, "a migration");
	if (!sealed)
		add_mapped(&f, "thick", f.relief / 2, false);
	if (!w->failed)
		check_refusals(&f);
	if (!w->failed && !sealed)
		check_blocked_rebuild(&f);
	leave_by(&f, add_device, "a new device");
	leave_by(&f, seal, "sealing");
	capacity_trace_devices(&f.k);
	if (w->failed)
		return;
	ash_pb_free(f.k.status);
	protection_free(protection);
	sim_cluster_free(f.k.c);
}
