/* SPDX-License-Identifier: MIT */
#include "tests/sim/checks/checks.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/coverage.h"
#include "common/base/hash.h"
#include "mdm/core/state/state.h"
#include "sds/core/store/sealing/store_seal.h"
#include "tests/sim/admin/policy.h"
#include "tests/sim/checks/flushes.h"
#include "tests/sim/checks/protection.h"
#include "tests/sim/checks/step_locks.h"
#include "tests/sim/checks/takeover.h"
#include "tests/sim/cluster/layout.h"

#define LOOK_EVERY (5 * SIM_MS)
#define REOPEN_WITHIN (60 * SIM_S)
#define JOB_WITHIN (10 * SIM_S)
#define JOBS_MAX 20 /* that may change a chunk while it is compared */

/* The last in-sync set of a PG, and what became of its members since they were put into it: */
enum member_fate {
	FATE_OK,
	FATE_GONE, /* its process ended; what it had is on the disk or in the disk's cache */
	FATE_LOST, /* the cache of its disk is gone, too */
};

struct pg_track {
	uint64_t device[ASH_ROW_REPLICAS_MAX];
	enum member_fate fate[ASH_ROW_REPLICAS_MAX];
	unsigned count;
	struct takeover takeover; /* of an only member */
};

/* What became of a disk's last opening that ended without being closed. */
struct ended {
	enum member_fate fate;
	uint64_t incarnation;
	uint64_t lost_incarnation; /* the latest that ended with FATE_LOST */
	uint64_t label_version;	   /* see takeover_on_medium() */
};

struct checks {
	struct sim_cluster *c;
	struct load *load;
	struct pg_track *pg;
	uint8_t *servers; /* of each PG */
	struct ended ended[SIM_SDS_MAX][SIM_DISKS_MAX];
	struct sim_event look;
	struct policy_watch policies;
	struct step_locks step_locks;
	struct protection *protection;
	struct flushes *flushes;
	bool tentative, differs; /* a difference is only noted */
};

/* ------------------------------------------------------------ lost caches */

static void lose_chunk(struct checks *k, unsigned v, uint64_t chunk)
{
	hist_lose_caches(k->c->history, k->c->volume_history[v], chunk * 2048, 2048);
}

/* When every member went down and one lost its cache, the MDM may have to go on with that one: the
 * first to return is taken for the one that was away, and leaves the set. Nor can it know that one
 * lost its cache when it takes the other out of the set. */
static bool may_have_lost(const struct pg_track *t)
{
	bool lost = false;

	for (unsigned m = 0; m < t->count; m++) {
		if (t->fate[m] == FATE_OK)
			return false;
		lost |= t->fate[m] == FATE_LOST;
	}
	return lost;
}

static void lose_group(struct checks *k, uint32_t which)
{
	struct sim_cluster *c = k->c;
	struct ash_map_pool *pool;
	uint32_t pg;

	for (unsigned v = 0; v < c->shape.volumes; v++)
		for (uint64_t chunk = 0; chunk < c->shape.volume_bytes[v] >> 20; chunk++)
			if (!ash_map_locate(c->map, c->volume_node[v], chunk, &pool, &pg) &&
			    sim_group(c, pool, pg) == which)
				lose_chunk(k, v, chunk);
}

/* ------------------------------------------------------------ rows */

static unsigned fault_unit(const struct checks *k, uint64_t device)
{
	const struct sim_sds *s = sim_sds_of_device(k->c, device, NULL);

	return s ? k->c->shape.fault_set_of[s->index] : ~0u;
}

/* In sync, or built from a primary; one that is built may stand beside a secondary. */
static bool apart(const struct ash_row *row, unsigned a, unsigned b)
{
	uint8_t x = row->replica[a].state, y = row->replica[b].state;

	if (x == ASH_REPLICA_ABSENT || y == ASH_REPLICA_ABSENT)
		return false;
	return (x == ASH_REPLICA_IN_SYNC && y == ASH_REPLICA_IN_SYNC) || row->primary == a ||
	       row->primary == b;
}

static void check_fault_units(struct checks *k, uint32_t pg, const struct ash_row *row)
{
	for (unsigned a = 0; a < row->replicas; a++)
		for (unsigned b = 0; b < a; b++)
			if (apart(row, a, b) && fault_unit(k, row->replica[a].device) ==
							fault_unit(k, row->replica[b].device))
				sim_fail(k->c->w, "placement",
					 "pg %u: devices %llu and %llu are in one fault unit", pg,
					 (unsigned long long)row->replica[a].device,
					 (unsigned long long)row->replica[b].device);
}

static bool is_current(const struct ash_replica *r)
{
	return r->state == ASH_REPLICA_IN_SYNC || r->returned == ASH_RETURN_PROMOTABLE;
}

/* Where nobody was in sync the last set still counted, and one of it serves again as it is. */
static bool was_member(const struct ash_row *row, uint64_t device)
{
	bool any = false;

	for (unsigned i = 0; row && i < row->replicas; i++) {
		if (!is_current(&row->replica[i]))
			continue;
		if (row->replica[i].device == device)
			return true;
		any = true;
	}
	return row && !any;
}

/* It may be dead by the time that its joining is decided. */
static enum member_fate fate_of_new(const struct checks *k, const struct ash_replica *r)
{
	unsigned d;
	const struct sim_sds *s = sim_sds_of_device(k->c, r->device, &d);
	const struct ended *e = s ? &k->ended[s->index][d] : NULL;

	return e && r->incarnation <= e->incarnation ? e->fate : FATE_OK;
}

/* A store fails by itself at a journal block that it knows to be worn, so no disk tells of that. */
static void note_worn_journal(const struct checks *k, struct pg_track *t)
{
	for (unsigned m = 0; k->c->w->journal_worn && m < t->count; m++) {
		const struct ash_map_device *dev = ash_map_device(k->c->map, t->device[m]);

		if (dev && dev->state == PB__DEVICE_STATE__DEVICE_FAILED && dev->write_back) {
			ASH_COVER_IF("last_replica_fails_without_disk_error",
				     t->count == 1 && t->fate[m] == FATE_OK);
			t->fate[m] = FATE_LOST;
		}
	}
}

/*
 * The only member has no volatile cache, and went down before it had taken over from a replica
 * that left. That replica has lost its cache, so all replicas went down in one outage after all.
 */
static bool fell_before_barrier(const struct checks *k, const struct pg_track *t,
				const struct ash_row *old)
{
	unsigned disk;
	const struct sim_sds *last = sim_sds_of_device(k->c, t->device[0], &disk);

	if (t->count != 1 || t->fate[0] == FATE_OK || !last ||
	    k->c->shape.write_back[last->index][disk])
		return false;
	for (const struct ash_replica *r = old->replica; r < old->replica + old->replicas; r++) {
		unsigned d;
		const struct sim_sds *s = sim_sds_of_device(k->c, r->device, &d);

		if (s && r->device != t->device[0] && r->left_gen > t->takeover.gen &&
		    r->left_gen > k->ended[last->index][disk].label_version &&
		    k->ended[s->index][d].lost_incarnation >= r->incarnation) {
			ASH_COVER("survivor_fell_before_barrier");
			return true;
		}
	}
	return false;
}

static void track_takeovers(struct checks *k)
{
	if (!k->c->shape.any_write_back)
		return;
	SIM_EACH_GROUP(k->c, g) {
		struct pg_track *t = &k->pg[g];

		if (t->count == 1 && t->fate[0] == FATE_OK)
			takeover_observe(&t->takeover, k->c, sim_row(k->c, g));
	}
}

static void track_row(struct checks *k, uint32_t pg, const struct ash_row *row,
		      const struct ash_row *old)
{
	struct pg_track was = k->pg[pg], *now = &k->pg[pg];
	bool turned_cold = row->cold_at > (old ? old->cold_at : 0);
	unsigned n = 0, in_sync = 0;

	for (unsigned i = 0; i < row->replicas; i++) {
		uint64_t device = row->replica[i].device;

		if (!is_current(&row->replica[i]))
			continue;
		in_sync += row->replica[i].state == ASH_REPLICA_IN_SYNC;
		now->device[n] = device;
		now->fate[n] = fate_of_new(k, &row->replica[i]);
		for (unsigned j = 0; j < was.count; j++)
			if (was.device[j] == device && was_member(old, device))
				now->fate[n] = was.fate[j];
		n++;
	}
	load_note_degraded(k->load, pg, in_sync < 2);
	if (n)
		now->count = n; /* else: the last set still counts */
	else
		note_worn_journal(k, now);
	/* Between losing its disk and noticing it a server may say yes to what needs no I/O. That
	 * is lost, too: it ends when the group is served again, by a copy without its cache. */
	if ((may_have_lost(now) && (!may_have_lost(&was) || turned_cold)) ||
	    (turned_cold && old && fell_before_barrier(k, &was, old)))
		lose_group(k, pg);
}

static uint8_t state_in(const struct ash_row *row, uint64_t device)
{
	for (unsigned i = 0; row && i < row->replicas; i++)
		if (row->replica[i].device == device)
			return row->replica[i].state;
	return ASH_REPLICA_ABSENT;
}

/* Has a copy joined on a server that had the one whose place it took, on another disk? */
static bool moved_inside(const struct ash_row *row, const struct ash_row *old)
{
	for (unsigned i = 0; old && i < row->replicas; i++) {
		const struct ash_replica *r = &row->replica[i];

		if (r->state != ASH_REPLICA_IN_SYNC ||
		    state_in(old, r->device) != ASH_REPLICA_BUILDING)
			continue;
		for (unsigned k = 0; k < old->replicas; k++)
			if (old->replica[k].state == ASH_REPLICA_IN_SYNC &&
			    old->replica[k].sds == r->sds)
				return true;
	}
	return false;
}

static void on_row(void *arg, struct ash_map_pool *pool, uint32_t pg, const struct ash_row *old)
{
	struct checks *k = arg;
	const struct ash_row *row = &pool->rows[pg];
	uint32_t g = sim_group(k->c, pool, pg);

	if (g == UINT32_MAX)
		return;
	if (old && row->gen < old->gen)
		sim_fail(k->c->w, "mdm", "pg %u: generation went back", g);
	if (k->c->w->tracing) {
		char text[256];
		int n = 0;

		for (unsigned i = 0; i < row->replicas; i++)
			n += snprintf(text + n, sizeof(text) - (size_t)n, " %llu:%c%s",
				      (unsigned long long)row->replica[i].device,
				      row->replica[i].returned
					      ? "-wcp"[row->replica[i].returned % 4]
					      : "abi"[row->replica[i].state % 3],
				      row -> primary == i ? "P" : "");
		sim_trace(k->c->w, "event=row pg=%u gen=%llu cold_at=%llu%s", g,
			  (unsigned long long)row->gen, (unsigned long long)row->cold_at, text);
	}
	k->c->w->n.moved_inside += moved_inside(row, old);
	check_fault_units(k, g, row);
	layout_check_row(k->c, pool, pg, old);
	track_row(k, g, row, old);
}

static void on_regrouped(void *arg, uint32_t to, uint32_t from, bool merged)
{
	struct checks *k = arg;
	struct pg_track *t = &k->pg[to];
	const struct pg_track *f = &k->pg[from];

	load_note_regrouped(k->load, to, from, merged);
	if (!merged)
		*t = *f;
	for (unsigned m = 0; m < t->count; m++)
		for (unsigned j = 0; j < f->count; j++)
			if (f->device[j] == t->device[m] && f->fate[j] > t->fate[m])
				t->fate[m] = f->fate[j];
}

bool checks_promotable(const struct checks *k, uint32_t group, uint64_t device)
{
	for (unsigned m = 0; group != UINT32_MAX && m < k->pg[group].count; m++)
		if (k->pg[group].device[m] == device)
			return true;
	return false;
}

/* ------------------------------------------------------------ power loss */

static void note_fate(struct checks *k, struct pg_track *t, unsigned m, bool power)
{
	unsigned d;
	const struct sim_sds *s = sim_sds_of_device(k->c, t->device[m], &d);

	load_note_degraded(k->load, (uint32_t)(t - k->pg), true);
	if (power && k->c->shape.write_back[s->index][d])
		t->fate[m] = FATE_LOST;
	else if (t->fate[m] == FATE_OK)
		t->fate[m] = FATE_GONE;
}

static void note_end(struct checks *k, const struct sim_sds *s, unsigned disk, bool power)
{
	const struct ash_map_device *dev = ash_map_device(k->c->map, s->device[disk]);
	struct ended *e = &k->ended[s->index][disk];

	if (!dev)
		return;
	e->fate = power && k->c->shape.write_back[s->index][disk] ? FATE_LOST : FATE_GONE;
	e->incarnation = dev->incarnation;
	e->label_version = takeover_on_medium(s->disk[disk]);
	if (e->fate == FATE_LOST)
		e->lost_incarnation = e->incarnation;
}

static void lose_what_may_be_lost(struct checks *k)
{
	SIM_EACH_GROUP(k->c, pg)
		if (may_have_lost(&k->pg[pg]))
			lose_group(k, pg);
}

void checks_going_down(struct checks *k, const bool *down, bool power)
{
	for (unsigned i = 0; i < k->c->shape.sdss; i++)
		for (unsigned d = 0; d < k->c->shape.disks; d++)
			if (down[i])
				note_end(k, &k->c->sds[i], d, power);
	SIM_EACH_GROUP(k->c, i)
		for (unsigned m = 0; m < k->pg[i].count; m++) {
			const struct sim_sds *s = sim_sds_of_device(k->c, k->pg[i].device[m], NULL);

			if (s && down[s->index])
				note_fate(k, &k->pg[i], m, power);
		}
	lose_what_may_be_lost(k);
}

void checks_disk_going(struct checks *k, const struct sim_sds *s, unsigned disk)
{
	note_end(k, s, disk, true);
	SIM_EACH_GROUP(k->c, i)
		for (unsigned m = 0; m < k->pg[i].count; m++)
			if (s->device[disk] && k->pg[i].device[m] == s->device[disk])
				note_fate(k, &k->pg[i], m, true);
	lose_what_may_be_lost(k);
}

/* ------------------------------------------------------------ who serves */

/* Several serve that group: at most one may read, and then the chosen one must not serve yet. */
/* The PGs of a pool are placed without handovers until its first volume arrives. An SDS with a map
 * from that time can have a stale row, but no volume that it could read through it. */
static bool knows_no_data(struct sim_cluster *c, const struct sds *sds, uint64_t id)
{
	const struct ash_map *map = sds_map(sds);
	const struct ash_map_pool *pool = ash_map_pool(map, id);

	if (!pool || pool->had_volume)
		return false;
	for (const struct ash_map_volume *v = ash_map_next_volume(map, 0); v;
	     v = ash_map_next_volume(map, v->id))
		if (v->pool == id)
			sim_fail(c->w, "one_server",
				 "volume \"%s\" is in a pool that never had one", v->name);
	return true;
}

/*
 * A lease that was valid when the host's clock stopped looks valid for a while after it. Only reads
 * of exclusive mappings rely on that, and the history checks them.
 */
static bool may_hold_frozen_lease(const struct sim_sds *s, const struct sds *core)
{
	return s->host.stands_until &&
	       s->c->w->now < s->host.stands_until + 2 * ash_map_lease_ms(sds_map(core)) * SIM_MS;
}

static void check_readers(struct checks *k, const struct ash_row *row, uint32_t pg)
{
	struct sim_cluster *c = k->c;
	const struct sim_sds *chosen = NULL, *reader = NULL;
	bool chosen_serves = false;

	if (row->primary != ASH_NO_PRIMARY)
		chosen = sim_sds_of_device(c, row->replica[row->primary].device, NULL);
	for (unsigned i = 0; i < c->shape.sdss * SIM_REACTORS_MAX; i++) {
		const struct sim_sds *s = &c->sds[i / SIM_REACTORS_MAX];
		const struct sim_reactor *reactor = &s->reactor[i % SIM_REACTORS_MAX];
		bool reads = false, serves;

		if (!reactor->p || reactor->p->paused ||
		    knows_no_data(c, reactor->core, sim_pool_of_group(c, pg)))
			continue;
		serves = sds_serves(reactor->core, sim_pool_of_group(c, pg), pg % SIM_PGS_MAX,
				    &reads);
		if (s == chosen)
			chosen_serves |= serves;
		if (!serves || !reads || may_hold_frozen_lease(s, reactor->core))
			continue;
		if (reader)
			sim_fail(c->w, "one_server", "pg %u: %s and %s both serve reads", pg,
				 reader->host.name, s->host.name);
		reader = s;
	}
	if (reader && chosen && chosen != reader && chosen_serves)
		sim_fail(c->w, "one_server", "pg %u: %s serves while %s still reads", pg,
			 chosen->host.name, reader->host.name);
}

static void check_servers(struct checks *k)
{
	struct sim_cluster *c = k->c;

	memset(k->servers, 0, SIM_GROUPS_MAX);
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned r = 0; r < c->sds[i].reactors; r++)
			for (unsigned p = 0; p < SIM_TABLES_MAX && !c->sds[i].reactor[r].p->paused;
			     p++)
				if (c->table[p].pgs)
					sds_count_served(c->sds[i].reactor[r].core, c->table[p].id,
							 k->servers + p * SIM_PGS_MAX,
							 c->table[p].pgs);
	SIM_EACH_GROUP(c, g)
		if (k->servers[g] > 1)
			check_readers(k, sim_row(c, g), g);
}

static void on_look(struct sim_event *event)
{
	struct checks *k = sim_container(event, struct checks, look);

	check_servers(k);
	track_takeovers(k);
	load_look_at_room(k->load);
	policy_look(k->c, &k->policies);
	step_locks_look(k->c, &k->step_locks);
	sim_in(k->c->w, &k->look, LOOK_EVERY / 2 + sim_below(k->c->w, LOOK_EVERY));
}

/* ------------------------------------------------------------ are copies equal */

struct copy {
	struct sim_item item;
	struct sds_store_op op;
	struct sds_store *store;
	uint8_t *data;
	uint32_t crc[ASH_CHUNK_BLOCKS];
	uint8_t state[ASH_CHUNK_BLOCKS];
	unsigned *left;
	int status;
};

static void copy_read(struct sds_store_op *op, int status)
{
	struct copy *copy = sim_container(op, struct copy, op);

	copy->status = status;
	(*copy->left)--;
}

static void copy_run(struct sim_item *item)
{
	struct copy *copy = sim_container(item, struct copy, item);

	sds_store_submit(copy->store, &copy->op);
}

static void copy_drop(struct sim_item *item)
{
}

static void start_read(struct checks *k, struct copy *copy, struct sim_sds *s, uint64_t device,
		       uint64_t node, uint64_t chunk, unsigned block, unsigned blocks)
{
	memset(&copy->op, 0, sizeof(copy->op));
	copy->store = sim_store(s, device);
	if (!copy->store) {
		sim_fail(k->c->w, "copies", "device %llu of %s is in sync but not open",
			 (unsigned long long)device, s->host.name);
		return;
	}
	copy->op.kind = SDS_STORE_READ;
	copy->op.uncached = true; /* a cache must not hide a bad disk block from the check */
	copy->op.node = node;
	copy->op.chunk = chunk;
	copy->op.first_block = (uint16_t)block;
	copy->op.blocks = (uint16_t)blocks;
	copy->op.data = copy->data + (size_t)block * 4096;
	copy->op.crc = copy->crc + block;
	copy->op.state = copy->state + block;
	copy->op.buf_index = -1;
	copy->op.done = copy_read;
	copy->item = (struct sim_item){.run = copy_run, .drop = copy_drop};
	(*copy->left)++;
	sim_proc_push(sim_owner(s, device)->p, &copy->item);
}

struct pg_search {
	const struct ash_map *map;
	const struct sds_store_op *read;
	bool found;
};

static void compare_pgs(void *arg, uint64_t node, uint64_t chunk)
{
	struct pg_search *search = arg;
	struct ash_map_pool *pool[2];
	uint32_t pg[2];

	search->found |= !ash_map_locate(search->map, node, chunk, &pool[0], &pg[0]) &&
			 !ash_map_locate(search->map, search->read->node, search->read->chunk,
					 &pool[1], &pg[1]) &&
			 pool[0] == pool[1] && pg[0] == pg[1];
}

/* A block that its disk refuses is not moved while another replica has bad blocks in the PG. */
static bool awaits_bad_blocks(struct checks *k, unsigned v, uint64_t lba, const struct copy *worn,
			      const struct copy *sound)
{
	struct pg_search search = {.map = k->c->map, .read = &sound->op};

	if (worn->status != -EIO || !load_was_refused(k->load, v, lba))
		return false;
	sds_store_bad_blocks(sound->store, &(uint64_t){0}, UINT32_MAX, compare_pgs, &search);
	return search.found;
}

static void check_block(struct checks *k, unsigned v, uint64_t chunk, unsigned b,
			const struct copy *first, const struct copy *other, uint64_t dev_a,
			uint64_t dev_b)
{
	const uint8_t *a = first->data + (size_t)b * 4096, *o = other->data + (size_t)b * 4096;
	uint64_t lba = chunk * 2048 + b * 8;
	unsigned s;

	if (first->status && other->status)
		return; /* neither can be read: what they hold does not matter */
	if (!memcmp(a, o, 4096) &&
	    (first->state[b] == ASH_BLK_INHERIT) == (other->state[b] == ASH_BLK_INHERIT) &&
	    (first->state[b] == ASH_BLK_BAD) == (other->state[b] == ASH_BLK_BAD))
		return;
	/* Damage may make a replica unreadable, but never readable and different. */
	if ((first->status || other->status) && load_copies_may_differ(k->load, v, lba))
		return;
	if (awaits_bad_blocks(k, v, lba, first, other) ||
	    awaits_bad_blocks(k, v, lba, other, first))
		return;
	k->differs = true;
	if (k->tentative)
		return;
	for (s = 0; s < 7 && !memcmp(a + s * 512, o + s * 512, 512); s++)
		;
	sim_fail(k->c->w, "copies",
		 "volume %u sector %llu (chunk %llu block %u): device %llu (state %u) and device "
		 "%llu (state %u) differ: %016llx %llu, %016llx %llu",
		 v, (unsigned long long)lba + s, (unsigned long long)chunk, b,
		 (unsigned long long)dev_a, first->state[b], (unsigned long long)dev_b,
		 other->state[b], *(const unsigned long long *)(const void *)(a + s * 512),
		 *(const unsigned long long *)(const void *)(a + s * 512 + 8),
		 *(const unsigned long long *)(const void *)(o + s * 512),
		 *(const unsigned long long *)(const void *)(o + s * 512 + 8));
}

static bool wait_reads(struct checks *k, const unsigned *left)
{
	uint64_t until = k->c->w->now + 30 * SIM_S;

	while (*left && k->c->w->now < until)
		if (!sim_step(k->c->w))
			return false;
	if (*left)
		sim_fail(k->c->w, "copies", "reading a copy takes for ever");
	return !*left;
}

/* No in-sync copy has an extent for the chunk. */
static bool nowhere(struct sim_cluster *c, const struct ash_row *row, uint64_t node, uint64_t chunk)
{
	struct sds_chunk_info info;

	for (unsigned i = 0; i < row->replicas; i++) {
		struct sim_sds *s = sim_sds_of_device(c, row->replica[i].device, NULL);
		struct sds_store *store;

		if (row->replica[i].state != ASH_REPLICA_IN_SYNC || !s)
			continue;
		store = sim_store(s, row->replica[i].device);
		if (!store || sds_store_lookup(store, node, chunk, &info))
			return false;
	}
	return true;
}

static void compare_chunk(struct checks *k, unsigned v, uint64_t layer, uint64_t chunk,
			  struct copy *copy, unsigned block, unsigned blocks)
{
	struct sim_cluster *c = k->c;
	struct ash_map_pool *pool;
	const struct ash_row *row;
	uint64_t device[ASH_ROW_REPLICAS_MAX];
	unsigned n = 0, left = 0;
	uint32_t pg;

	if (ash_map_locate(c->map, c->volume_node[v], chunk, &pool, &pg))
		return;
	row = &pool->rows[pg];
	if (nowhere(c, row, layer, chunk))
		return;
	for (unsigned i = 0; i < row->replicas; i++) {
		struct sim_sds *s = sim_sds_of_device(c, row->replica[i].device, NULL);

		if (row->replica[i].state != ASH_REPLICA_IN_SYNC || !s)
			continue;
		copy[n].left = &left;
		device[n] = row->replica[i].device;
		start_read(k, &copy[n], s, device[n], layer, chunk, block, blocks);
		if (c->w->failed)
			return;
		n++;
	}
	if (!wait_reads(k, &left))
		return;
	for (unsigned i = 0; i < n; i++) {
		/* One bad block spoils the rest of an answer: ask for each block alone. */
		if (copy[i].status && blocks > 1) {
			for (unsigned b = block; b < block + blocks && !c->w->failed; b++)
				compare_chunk(k, v, layer, chunk, copy, b, 1);
			return;
		}
		if (copy[i].status && !load_is_damaged(k->load, v, chunk * 2048 + block * 8, 8))
			sim_fail(c->w, "copies",
				 "volume %u chunk %llu block %u: device %llu: error %d", v,
				 (unsigned long long)chunk, block, (unsigned long long)device[i],
				 copy[i].status);
	}
	for (unsigned i = 1; i < n; i++)
		for (unsigned b = block; b < block + blocks && !c->w->failed; b++)
			check_block(k, v, chunk, b, &copy[0], &copy[i], device[0], device[i]);
}

/* Return: a hash of the in-sync replicas' stubs, and of which of them have an extent. */
static uint64_t seal_state(struct sim_cluster *c, uint64_t layer, uint64_t chunk, bool *ret_equal)
{
	uint64_t sum = 0, first = 0;
	struct ash_map_pool *pool;
	uint32_t pg;

	*ret_equal = true;
	if (ash_map_locate(c->map, layer, chunk, &pool, &pg))
		return 0;
	for (unsigned i = 0; i < pool->rows[pg].replicas; i++) {
		const struct ash_replica *r = &pool->rows[pg].replica[i];
		struct sim_sds *s = sim_sds_of_device(c, r->device, NULL);
		const struct sds_store *store = s ? sim_store(s, r->device) : NULL;
		struct sds_chunk_info info;
		struct sds_stub stub = {0};
		uint64_t hash;

		if (!store || r->state != ASH_REPLICA_IN_SYNC)
			continue;
		sds_store_stub(store, layer, chunk, &stub);
		hash = ash_hash64(&stub, sizeof(stub)) | 1;
		first = first ?: hash;
		*ret_equal &= hash == first;
		sum = sum * 31 + hash +
		      (sds_store_lookup(store, layer, chunk, &info) && !info.no_extent);
	}
	return sum;
}

/* Jobs run at rest too. A difference is excused only by one that then changes the chunk. */
static void compare_sealed(struct checks *k, unsigned v, uint64_t layer, uint64_t chunk,
			   struct copy *copy)
{
	struct sim_world *w = k->c->w;
	bool equal = true, later;

	for (unsigned i = 0; i < JOBS_MAX; i++) {
		uint64_t before = seal_state(k->c, layer, chunk, &equal),
			 until = w->now + JOB_WITHIN;

		k->tentative = true;
		k->differs = false;
		compare_chunk(k, v, layer, chunk, copy, 0, ASH_CHUNK_BLOCKS);
		k->tentative = false;
		if (w->failed || (equal && !k->differs))
			return;
		while (seal_state(k->c, layer, chunk, &later) == before && w->now < until)
			if (!sim_step(w))
				return;
		if (w->now >= until)
			break;
	}
	if (!equal)
		sim_fail(w, "copies", "layer %llu chunk %llu: the replicas' stubs differ",
			 (unsigned long long)layer, (unsigned long long)chunk);
	compare_chunk(k, v, layer, chunk, copy, 0, ASH_CHUNK_BLOCKS);
}

static void compare_layer(struct checks *k, unsigned v, uint64_t layer, struct copy *copy)
{
	for (uint64_t n = 0; n < k->c->shape.volume_bytes[v] >> 20 && !k->c->w->failed; n++)
		if (k->c->shape.sealing)
			compare_sealed(k, v, layer, n, copy);
		else
			compare_chunk(k, v, layer, n, copy, 0, ASH_CHUNK_BLOCKS);
}

static void compare_vtree(struct checks *k, unsigned v, struct copy *copy)
{
	const struct ash_map *map = k->c->map;
	const struct ash_map_volume *vol = ash_map_volume_by_node(map, k->c->volume_node[v]);
	uint64_t vtree = vol ? vol->vtree : 0, id = 0;
	const struct ash_map_layer *layer;

	if (vol && !ash_map_layer(map, vol->layer))
		compare_layer(k, v, vol->node, copy);
	while ((layer = ash_map_next_layer(map, id))) {
		id = layer->id;
		if (layer->vtree == vtree)
			compare_layer(k, v, id, copy);
	}
}

void checks_compare_copies(struct checks *k)
{
	struct sim_cluster *c = k->c;
	struct copy *copy = calloc(ASH_ROW_REPLICAS_MAX, sizeof(*copy));

	for (unsigned i = 0; i < ASH_ROW_REPLICAS_MAX; i++)
		copy[i].data = aligned_alloc(4096, ASH_CHUNK_BYTES);
	for (unsigned v = 0; v < c->shape.volumes; v++)
		compare_vtree(k, v, copy);
	for (unsigned i = 0; i < ASH_ROW_REPLICAS_MAX; i++)
		free(copy[i].data);
	free(copy);
}

/* ------------------------------------------------------------ the rest */

size_t checks_buffers_out(const struct checks *k)
{
	size_t n = 0;

	for (unsigned i = 0; i < k->c->shape.sdss; i++)
		n += k->c->sds[i].p ? ash_bufs_in_use(k->c->sds[i].p->port.bufs) : 0;
	for (unsigned i = 0; i < sim_sdcs(k->c); i++)
		n += k->c->sdc[i].p ? ash_bufs_in_use(k->c->sdc[i].p->port.bufs) : 0;
	return n;
}

/* A latent disk error can fail a device at any time. Return: NULL if it does not open again. */
static const struct sds_store *await_store(struct sim_sds *s, uint64_t device)
{
	struct sim_world *w = s->c->w;
	uint64_t until = w->now + REOPEN_WITHIN;

	while (!sim_store(s, device) && w->now < until && sim_step(w))
		continue;
	return sim_store(s, device);
}

static void check_store(struct checks *k, uint64_t device, const struct sds_store *store)
{
	struct sds_chunk_info info[64];
	uint64_t cursor = 0;

	if (!store) {
		sim_fail(k->c->w, "liveness", "device %llu stays closed",
			 (unsigned long long)device);
		return;
	}
	do {
		unsigned n = sds_store_scan(store, cursor, info, 64, &cursor);

		for (unsigned i = 0; i < n; i++)
			if (!ash_map_volume_by_node(k->c->map, sds_twin_layer(info[i].node)) &&
			    !ash_map_layer(k->c->map, sds_twin_layer(info[i].node)))
				sim_fail(k->c->w, "leftovers",
					 "device %llu holds chunk %llu of node %llu, which was "
					 "deleted",
					 (unsigned long long)device,
					 (unsigned long long)info[i].chunk,
					 (unsigned long long)info[i].node);
	} while (cursor && !k->c->w->failed);
}

void checks_leftovers(struct checks *k)
{
	for (unsigned i = 0; i < k->c->shape.sdss; i++)
		for (unsigned d = 0; d < k->c->shape.disks; d++) {
			uint64_t device = k->c->sds[i].device[d];

			if (device)
				check_store(k, device, await_store(&k->c->sds[i], device));
		}
}

void checks_maps(struct checks *k)
{
	struct sim_cluster *c = k->c;
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	Pb__Map *full, *ours;

	sim_cluster_follow(c);
	if (!st || !sim_mdm_compare(c->mdm))
		return;
	full = mdm_map_for(st, MDM_FOR_ADMIN, 0, 0);
	ours = full;
	for (size_t i = 0; i < ours->n_rows; i++) {
		const Pb__Row *r = full->rows[i];
		const struct ash_map_pool *pool = ash_map_pool(c->map, r->pool);

		if (!pool || r->pg >= pool->pg_count || pool->rows[r->pg].gen != r->gen)
			sim_fail(c->w, "mdm", "pg %u: deltas and the full map differ", r->pg);
	}
	pb__map__free_unpacked(full, NULL);
}

struct load *checks_load(const struct checks *k)
{
	return k->load;
}

struct checks *checks_new(struct sim_cluster *c, struct load *load)
{
	struct checks *k = calloc(1, sizeof(*k));

	if (!k)
		abort();
	k->c = c;
	k->load = load;
	k->pg = calloc(SIM_GROUPS_MAX, sizeof(*k->pg));
	k->servers = calloc(SIM_GROUPS_MAX, sizeof(*k->servers));
	SIM_EACH_GROUP(c, g) {
		check_fault_units(k, g, sim_row(c, g));
		track_row(k, g, sim_row(c, g), NULL);
	}
	c->row_watch[0] = (struct sim_row_watch){on_row, on_regrouped, k};
	k->protection = protection_new(c);
	k->flushes = flushes_new(c);
	k->look.fn = on_look;
	sim_in(c->w, &k->look, LOOK_EVERY);
	return k;
}

void checks_free(struct checks *k)
{
	sim_cancel(k->c->w, &k->look);
	k->c->row_watch[0] = (struct sim_row_watch){0};
	protection_free(k->protection);
	flushes_free(k->flushes);
	free(k->pg);
	step_locks_done(&k->step_locks);
	free(k->servers);
	free(k);
}
