// SPDX-License-Identifier: MIT
/*
 * A holder finds out which of its shards are dead. It passes over the device's shards, and asks the
 * primaries about those that are not known to be live: after opening, a put or a hint, after a new
 * generation of the chunk's PG (whose old primary may have owed a hint), and once per scrub period.
 *
 * Each question tags its shards in the store. A put or a hint removes the tag, and an answer counts
 * only for shards that still have it.
 *
 * A shard is freed by its second dead verdict. Until the labels of its PG's replicas cover the
 * change of the stub, a crash and a lost journal block can bring back the stub that names it.
 */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "sds/core/shard/shard_int.h"

#define BATCH_SHARDS 128u
#define FREES_MAX 32u	    /* in flight */
#define LOOK_ENTRIES 4096u  /* per turn */
#define PAUSE_NS (500 * MS) /* between passes, at least */
#define PAUSE_PER_SHARD_NS 4000u
#define BACKOFF_MAX 4u /* doublings of the pause while primaries are unsure */
#define DAMAGE_AGAIN_NS (30 * SEC)

enum note { NOTE_UNKNOWN, NOTE_LIVE, NOTE_DEAD };
enum batch_state { BATCH_FILLING, BATCH_FULL, BATCH_ASKED, BATCH_ANSWERED, BATCH_FAILED };

/* The question to one reactor. */
struct batch {
	struct ash_list link;
	struct shard_checker *checker;
	uint64_t device; /* one of that reactor's */
	enum batch_state state;
	uint16_t tag;
	unsigned count, at; /* verdicts before @at have been applied */
	struct ash_wire_shard entry[BATCH_SHARDS];
	uint8_t verdict[BATCH_SHARDS];
};

struct shard_free {
	struct sds_shard_op op;
	struct shard_checker *checker;
	struct sds_dev *dev; /* NULL: not in use */
};

struct shard_checker {
	struct shard_disk *disk;
	bool due, all_due; /* for the next pass */
	bool unsure;	   /* the last pass has left some undecided */
	unsigned backoff;
	uint64_t ended_ns, all_ns, scrub_run;
	uint64_t confirm_ns;  /* the last pass has left shards for a second verdict then; or 0 */
	uint64_t checked_gen; /* rows up to it were known when the last pass began */
	/* The pass. */
	bool running, scanning, all;
	uint64_t cursor, since_gen;
	uint16_t tag;
	struct ash_list batches;
	struct ash_htab by_reactor;
	unsigned freeing;
	struct shard_free frees[FREES_MAX];
};

struct shard_checker *checker_new(struct shard_disk *disk)
{
	struct shard_checker *c = ash_xcalloc(1, sizeof(*c));

	c->disk = disk;
	c->due = true;
	c->all_ns = sds_now(disk->sh->s);
	ash_list_init(&c->batches);
	return c;
}

static void free_batches(struct shard_checker *c)
{
	ash_list_each_safe(l, &c->batches)
		free(ash_container_of(l, struct batch, link));
	ash_list_init(&c->batches);
	ash_htab_done(&c->by_reactor);
}

void checker_free(struct shard_checker *c)
{
	free_batches(c);
	free(c);
}

bool checker_is_idle(const struct shard_checker *c)
{
	return !c->running;
}

void checker_due(struct shard_checker *c)
{
	c->due = true;
}

void checker_hint(struct shard_checker *c, const struct sds_shard_key *key)
{
	struct sds_store *store = disk_dev(c->disk)->store;

	if (!key) {
		c->all_due = true;
		return;
	}
	/* An answer that is on its way may still call the shard live. */
	sds_store_shard_doubt(store, key, 0);
	c->due |= sds_store_shard_note(store, key, NOTE_UNKNOWN);
}

/* ------------------------------------------------------------ questions and answers */

static struct sds_shard_key key_of(const struct ash_wire_shard *entry)
{
	return (struct sds_shard_key){ash_get64(entry->layer), ash_get64(entry->chunk),
				      ash_get64(entry->seal), entry->position};
}

static void answered(const struct transfer_order *order, enum transfer_result result)
{
	struct batch *b = order->owner;

	b->state = result == TRANSFER_OK ? BATCH_ANSWERED : BATCH_FAILED;
	b->checker->unsure |= result != TRANSFER_OK;
	disks_wake(b->checker->disk->sh);
}

static void ask(struct batch *b)
{
	struct sds_shards *sh = b->checker->disk->sh;
	struct transfer_order order = {.op = ASH_OP_SHARD_CHECK,
				       .device = b->device,
				       .span = {0, b->count * (uint32_t)sizeof(b->entry[0])},
				       .to = b->verdict,
				       .done = answered,
				       .owner = b};

	if (!shard_mem_get(&order.payload, &sh->check_budget, order.span.end, NULL))
		return;
	memcpy(order.payload.base, b->entry, order.span.end);
	b->state = BATCH_ASKED;
	transfer_start(sh, &order);
}

static void freed(struct sds_shard_op *op, int err)
{
	struct shard_free *f = op->owner;

	f->checker->unsure |= err && err != -ENOENT;
	f->checker->freeing--;
	dev_op_ended(f->dev);
	f->dev = NULL;
	disks_wake(f->checker->disk->sh);
}

static void free_shard(struct shard_checker *c, struct sds_dev *dev,
		       const struct sds_shard_key *key, uint16_t tag)
{
	struct shard_free *f = c->frees;

	while (f->dev)
		f++;
	f->checker = c;
	f->dev = dev;
	f->op = (struct sds_shard_op){.kind = SDS_SHARD_FREE,
				      .doubt = ASH_RULE(DOUBT) ? tag : 0,
				      .key = *key,
				      .buf_index = -1,
				      .done = freed,
				      .owner = f};
	c->freeing++;
	dev->ops++;
	sds_store_shard_submit(dev->store, &f->op);
}

static void apply_verdicts(struct batch *b, struct sds_dev *dev)
{
	struct shard_checker *c = b->checker;

	for (; b->at < b->count && c->freeing < FREES_MAX; b->at++) {
		const struct sds_shard_key key = key_of(&b->entry[b->at]);
		uint8_t verdict = b->verdict[b->at], note = NOTE_UNKNOWN;
		struct sds_shard_info info;

		if (!sds_store_shard_lookup(dev->store, &key, &info))
			continue;
		if (verdict == ASH_SHARD_DEAD && info.note == NOTE_DEAD) {
			free_shard(c, dev, &key, b->tag);
			continue;
		}
		if (verdict == ASH_SHARD_DEAD) {
			note = NOTE_DEAD;
			c->confirm_ns = sds_now(dev->s) + SHARD_CONFIRM_NS;
		} else if (verdict == ASH_SHARD_LIVE) {
			note = NOTE_LIVE;
		} else {
			c->unsure = true;
		}
		if (info.doubt == b->tag)
			sds_store_shard_note(dev->store, &key, note);
	}
	if (b->at < b->count)
		return;
	b->state = BATCH_FILLING;
	b->count = b->at = 0;
}

void check_receive(struct sds *s, const struct shard_asker *asker, const struct ash_msg *msg)
{
	uint8_t verdict[ASH_AUX_MAX_BYTES / sizeof(struct ash_wire_shard)];
	uint32_t count = msg->data_bytes / sizeof(struct ash_wire_shard);
	bool valid = count && msg->data_bytes % sizeof(struct ash_wire_shard) == 0;

	for (uint32_t i = 0; valid && i < count; i++) {
		struct ash_wire_shard entry;
		struct shard_claim claim;

		memcpy(&entry, msg->data + i * sizeof(entry), sizeof(entry));
		claim = (struct shard_claim){.layer = ash_get64(entry.layer),
					     .chunk = ash_get64(entry.chunk),
					     .seal = ash_get64(entry.seal),
					     .gen = ash_get64(entry.gen),
					     .holder = ash_get32(entry.holder),
					     .position = entry.position,
					     .damaged = entry.damaged};
		valid = !sds_is_twin(claim.layer) && claim.chunk <= UINT32_MAX && claim.holder &&
			claim.holder <= ASH_DEVICE_NUMBER_MAX && claim.position < SDS_STUB_SHARDS &&
			entry.damaged <= 1 && !entry.reserved[0] && !entry.reserved[1];
		verdict[i] = valid && s->shard_events && !s->stopping
				     ? (uint8_t)s->shard_events->judge(s, &claim)
				     : ASH_SHARD_UNSURE;
	}
	shard_answer(s, asker, &msg->h, valid ? ASH_ST_OK : ASH_ST_INVALID, 0, verdict,
		     valid ? count : 0);
}

/* ------------------------------------------------------------ a pass */

static struct batch *batch_for(struct shard_checker *c, const struct ash_map_device *primary)
{
	uint64_t reactor = primary->sds * (REACTOR_MASK + 1) + primary->reactor;
	struct batch *b = ash_htab_get(&c->by_reactor, reactor);

	if (b)
		return b;
	b = ash_xcalloc(1, sizeof(*b));
	b->checker = c;
	b->device = primary->id;
	ash_list_push_back(&c->batches, &b->link);
	if (ash_htab_put(&c->by_reactor, reactor, b))
		abort(); /* one per peer and pass */
	return b;
}

static void add(struct batch *b, struct sds_dev *dev, const struct sds_shard_info *info)
{
	const struct ash_map_device *own = ash_map_device(dev->s->map, dev->id);
	struct shard_checker *c = b->checker;

	if (!b->count)
		b->tag = c->tag = (uint16_t)(c->tag % UINT16_MAX + 1);
	if (!sds_store_shard_doubt(dev->store, &info->key, b->tag)) {
		c->unsure = true; /* it is being put again */
		return;
	}
	b->entry[b->count++] = (struct ash_wire_shard){.layer = ash_put64(info->key.layer),
						       .chunk = ash_put64(info->key.chunk),
						       .seal = ash_put64(info->key.seal),
						       .gen = ash_put64(info->gen),
						       .holder = ash_put32(own->number),
						       .position = info->key.position,
						       .damaged = info->damaged};
	if (b->count == BATCH_SHARDS)
		b->state = BATCH_FULL;
}

/* Return: false if the shard has to wait for its primary's batch. */
static bool visit(struct shard_checker *c, struct sds_dev *dev, const struct sds_shard_info *info)
{
	const struct sds *s = dev->s;
	bool live = info->note == NOTE_LIVE && !info->damaged && !c->all;
	const struct ash_map_device *primary = NULL;
	const struct ash_row *row;
	struct ash_map_pool *pool;
	struct batch *b;
	uint32_t pg;

	if (dev_has_revived(dev, info->key.layer)) {
		if (c->freeing == FREES_MAX)
			return false;
		free_shard(c, dev, &info->key, 0);
		return true;
	}
	/* The shards of a deleted layer are left to its tombstone. */
	if ((live && c->since_gen == c->checked_gen) ||
	    ash_map_locate(s->map, info->key.layer, info->key.chunk, &pool, &pg))
		return true;
	row = &pool->rows[pg];
	if (live && row->gen <= c->since_gen)
		return true;
	if (info->note == NOTE_LIVE)
		sds_store_shard_note(dev->store, &info->key, NOTE_UNKNOWN);
	if (row->gen && row->primary != ASH_NO_PRIMARY)
		primary = ash_map_device(s->map, row->replica[row->primary].device);
	b = primary && holder_is_up(s, primary) ? batch_for(c, primary) : NULL;
	if (!b || b->state == BATCH_FAILED)
		c->unsure = true;
	else if (b->state == BATCH_FILLING)
		add(b, dev, info);
	else
		return false;
	return true;
}

static void scan(struct shard_checker *c, struct sds_dev *dev)
{
	unsigned look = LOOK_ENTRIES;
	struct sds_shard_info info;

	for (;;) {
		uint64_t cursor = c->cursor;
		bool found = sds_store_shard_next(dev->store, &cursor, &look, &info);

		if (found && !visit(c, dev, &info))
			return;
		c->cursor = cursor;
		c->scanning = cursor != 0;
		if (!found || !cursor)
			return;
	}
}

/* Return: some batch is not finished. Without @dev, only those in flight are waited for. */
static bool serve_batches(struct shard_checker *c, struct sds_dev *dev)
{
	bool busy = false;

	ash_list_each(l, &c->batches) {
		struct batch *b = ash_container_of(l, struct batch, link);

		if (dev && b->state == BATCH_ANSWERED)
			apply_verdicts(b, dev);
		if (dev && (b->state == BATCH_FULL ||
			    (b->state == BATCH_FILLING && b->count && !c->scanning)))
			ask(b);
		busy |= dev ? b->count && b->state != BATCH_FAILED : b->state == BATCH_ASKED;
	}
	return busy;
}

static struct sds_dev *usable_dev(const struct shard_checker *c)
{
	struct sds_dev *dev = disk_dev(c->disk);

	return dev && dev_admitted(dev) && dev_answers(dev) && !dev->s->stopping ? dev : NULL;
}

void checker_run(struct shard_checker *c)
{
	struct sds_dev *dev = c->running ? usable_dev(c) : NULL;

	if (!c->running)
		return;
	if (!dev) {
		c->scanning = false;
		c->all_due = true;
	}
	if (c->scanning) {
		serve_batches(c, dev);
		scan(c, dev);
	}
	if (serve_batches(c, dev) || c->scanning || c->freeing)
		return;
	free_batches(c);
	c->running = false;
	c->ended_ns = sds_now(c->disk->sh->s);
	c->backoff = c->unsure ? MIN(c->backoff + 1, BACKOFF_MAX) : 0;
}

static bool pass_is_due(struct shard_checker *c, const struct sds_dev *dev, uint64_t now)
{
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);
	uint64_t paused_ns = now - MIN(now, c->ended_ns);
	struct sds_seal_stats stats;

	if (pool && (pool->scrub.run != c->scrub_run || now >= c->all_ns + pool->scrub.period_ns)) {
		c->scrub_run = pool->scrub.run;
		c->all_ns = now;
		c->all_due = true;
	}
	sds_store_seal_stats(dev->store, &stats);
	if (paused_ns < MAX(PAUSE_NS, stats.shards * PAUSE_PER_SHARD_NS))
		return false;
	if (c->confirm_ns)
		return now >= c->confirm_ns;
	return c->due || c->all_due || ash_map_place_version(dev->s->map) != c->checked_gen ||
	       (c->unsure && paused_ns >= PAUSE_NS << c->backoff) ||
	       (stats.damaged && paused_ns >= DAMAGE_AGAIN_NS);
}

void checker_tick(struct shard_checker *c, uint64_t now)
{
	const struct sds_dev *dev = c->running ? NULL : usable_dev(c);

	if (dev && pass_is_due(c, dev, now)) {
		c->running = c->scanning = true;
		c->all = c->all_due;
		c->due = c->all_due = c->unsure = false;
		c->cursor = c->confirm_ns = 0;
		c->since_gen = c->checked_gen;
		c->checked_gen = ash_map_place_version(dev->s->map);
	}
	checker_run(c);
}
