// SPDX-License-Identifier: MIT
/*
 * The census finds what deleting all snapshots would free, and what sealing would free after that.
 * It lists the layers that volumes read, and then goes through one device's table after the other,
 * a slice per tick. It runs only after a change, and only if there are layers or sealed pools.
 *
 * A run is a chain of layers that would merge into one if all snapshots were deleted.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/shared/chunk_pg.h"
#include "sds/core/seal/seal_int.h"
#include "sds/core/seal/survey.h"

/* The work of one tick, in table entries; other steps cost more. */
#define SLICE 16384
#define LOOKUP_COST 4
#define CHUNK_COST 16
#define VOLUME_COST 8

#define PAUSE_NS SEC
#define REST 4 /* times as long as the census took */

/* A layer that some volume or clone reads. The others hold only snapshots and deleted data. */
struct live_layer {
	uint64_t id;
	struct live_layer *parent, *child, *sibling;
	bool is_head; /* a volume reads it directly */
};

/* The sizes of compressed stubs, and of the same without compression. */
struct gain {
	uint64_t stream_bytes, plain_bytes;
};

struct tally {
	Pb__SpaceReport pb;
	struct gain gain;
};

struct census_device {
	uint64_t incarnation;
	struct tally *last;
	bool news;
};

struct census {
	bool running, listed;
	uint64_t state; /* a hash of what the last census has seen */
	uint64_t begun_ns, ended_ns, next_ns;
	uint64_t counted_ns;	 /* when the last complete one began */
	uint64_t version;	 /* of the map when it began */
	uint64_t volume;	 /* the last that was listed */
	struct ash_htab layers;	 /* struct live_layer */
	struct ash_htab devices; /* struct census_device */
	long budget;
	/* The device that is being counted. */
	uint64_t device, incarnation, cursor;
	struct tally *tally;
	struct gain gain; /* of its last census */
};

/* What one chunk takes in a run. Mirrors count once. */
struct run_use {
	uint64_t mirror_bytes, live_bytes;
	uint64_t live[SURVEY_WORDS]; /* the overlays' blocks that volumes read */
	bool has_stub;
};

/* ------------------------------------------------------------ layers */

static void add_head(struct census *c, const struct ash_map_layer *layer)
{
	struct live_layer *child = NULL;

	for (; layer; layer = layer->parent) {
		struct live_layer *known = ash_htab_get(&c->layers, layer->id);
		struct live_layer *l = known ? known : ash_xcalloc(1, sizeof(*l));

		l->id = layer->id;
		l->is_head |= !child;
		if (child) {
			child->parent = l;
			child->sibling = l->child;
			l->child = child;
		}
		if (known)
			return;
		if (ash_htab_put(&c->layers, l->id, l))
			abort();
		c->budget -= VOLUME_COST;
		child = l;
	}
}

static void list_layers(struct census *c, const struct ash_map *map)
{
	for (; c->budget > 0 && !c->listed; c->budget -= VOLUME_COST) {
		const struct ash_map_volume *vol = ash_map_next_volume(map, c->volume);

		c->listed = !vol;
		c->volume = vol ? vol->id : 0;
		if (!vol || vol->snapshot)
			continue;
		add_head(c, ash_map_layer(map, vol->layer));
		add_head(c, ash_map_layer(map, vol->next_layer));
	}
}

static void forget_layers(struct census *c)
{
	struct live_layer *l;

	for (size_t at = 0; (l = ash_htab_next(&c->layers, &at, NULL));)
		free(l);
	ash_htab_done(&c->layers);
}

static bool ends_run(const struct live_layer *l)
{
	return l->is_head || !l->child || l->child->sibling;
}

static void remove_present(struct census *c, const struct sds_dev *dev, uint64_t node,
			   uint64_t chunk, uint64_t *blocks)
{
	uint64_t present[SURVEY_WORDS];

	c->budget -= LOOKUP_COST;
	if (sds_store_present(dev->store, node, chunk, present))
		for (unsigned w = 0; w < SURVEY_WORDS; w++)
			blocks[w] &= ~present[w];
}

/* The blocks of the run that ends at @top which no volume can read, because clones hide them. */
static void keep_unread(struct census *c, const struct sds_dev *dev, const struct live_layer *top,
			uint64_t chunk, uint64_t *blocks)
{
	if (top->is_head) {
		memset(blocks, 0, SURVEY_WORDS * sizeof(*blocks));
		return;
	}
	for (const struct live_layer *l = top->child; l && survey_count(blocks); l = l->sibling) {
		uint64_t shown[SURVEY_WORDS], unread[SURVEY_WORDS];
		const struct live_layer *end = l;

		memcpy(shown, blocks, sizeof(shown));
		for (;; end = end->child) {
			remove_present(c, dev, end->id, chunk, shown);
			remove_present(c, dev, sds_twin(end->id), chunk, shown);
			if (ends_run(end) || !survey_count(shown))
				break;
		}
		memcpy(unread, shown, sizeof(unread));
		keep_unread(c, dev, end, chunk, unread);
		for (unsigned w = 0; w < SURVEY_WORDS; w++)
			blocks[w] &= ~shown[w] | unread[w];
	}
}

/* ------------------------------------------------------------ one chunk */

static Pb__SpaceUse *use_of(struct tally *t, uint64_t pool)
{
	Pb__SpaceUse *use;

	for (size_t i = 0; i < t->pb.n_pools; i++)
		if (t->pb.pools[i]->pool == pool)
			return t->pb.pools[i];
	use = ash_xcalloc(1, sizeof(*use));
	pb__space_use__init(use);
	use->pool = pool;
	t->pb.pools = ash_xrealloc(t->pb.pools, (t->pb.n_pools + 1) * sizeof(Pb__SpaceUse *));
	return t->pb.pools[t->pb.n_pools++] = use;
}

/* @hidden: what newer layers hide. A missing shard counts where it will be rebuilt. */
static void count_stub(struct census *c, const struct sds_dev *dev, const struct survey_chunk *part,
		       const uint64_t *hidden, const struct ash_sealing *sealing)
{
	const struct sds_stub *stub = &part->stub;
	uint64_t bytes = shard_bytes(stub), old[SURVEY_WORDS], stale[SURVEY_WORDS];
	unsigned blocks = survey_count(stub->visible);
	uint64_t snapshot_bytes, stale_bytes;

	for (unsigned w = 0; w < SURVEY_WORDS; w++) {
		old[w] = stub->visible[w] & hidden[w];
		stale[w] = stub->visible[w] & ~hidden[w] & part->present[w];
	}
	snapshot_bytes = bytes * survey_count(old) / blocks;
	stale_bytes = sealing->data_shards ? bytes * survey_count(stale) / blocks : 0;
	for (unsigned i = 0; i < stub->k + stub->m; i++) {
		const struct ash_map_device *d =
			ash_map_device_by_number(dev->s->map, stub->device[i]);
		Pb__SpaceUse *use = use_of(c->tally, d ? d->pool : sealing->shard_pool);

		use->named_shard_bytes += bytes;
		use->snapshot_bytes += snapshot_bytes;
		use->sealable_bytes += stale_bytes;
	}
	if (stub->codec &&
	    blocks == ASH_CHUNK_BLOCKS) { /* so its frames have no discarded blocks */
		c->tally->gain.stream_bytes += sds_stub_stream_bytes(stub);
		c->tally->gain.plain_bytes += survey_plain_stream(stub->visible);
	}
}

/* Adds one layer, from the newest of the run on, and adds its blocks to @hidden. */
static void count_layer(struct census *c, const struct sds_dev *dev, uint64_t layer, uint64_t chunk,
			const struct ash_sealing *sealing, uint64_t *hidden, struct run_use *run)
{
	uint64_t live[SURVEY_WORDS];
	struct survey_chunk part;
	unsigned blocks;

	c->budget -= LOOKUP_COST;
	if (!survey_look(dev, layer, chunk, &part))
		return;
	c->budget -= CHUNK_COST;
	if (part.stub.seal)
		count_stub(c, dev, &part, hidden, sealing);
	for (unsigned w = 0; w < SURVEY_WORDS; w++) {
		/* An extent without data, such as a thick volume's, is not a snapshot's. */
		live[w] = (survey_count(part.data) ? part.data[w] : UINT64_MAX) & ~hidden[w];
		run->live[w] |= live[w] & part.data[w];
		run->has_stub |= (part.stub.visible[w] & ~hidden[w]) != 0;
		hidden[w] |= part.present[w] | part.stub.visible[w];
	}
	blocks = survey_count(live);
	run->mirror_bytes += part.overlay_bytes;
	if (blocks && part.overlay_bytes == ASH_CHUNK_BYTES)
		run->live_bytes = ASH_CHUNK_BYTES;
	else if (blocks && part.overlay_bytes)
		run->live_bytes +=
			part.overlay_bytes * blocks / MAX(survey_count(part.data), blocks);
	run->live_bytes = MIN(run->live_bytes, ASH_CHUNK_BYTES);
}

/* What the overlays' blocks will add to the shards. They are taken to compress like sealed ones. */
static uint64_t sealed_cost(const struct census *c, const struct run_use *run,
			    const struct ash_sealing *sealing)
{
	uint64_t stream = survey_plain_stream(run->live);

	if (sealing->cold)
		return 0;
	if (run->has_stub) /* they join its frames */
		stream = (uint64_t)survey_count(run->live) * ASH_BLOCK_BYTES;
	if (sealing->compression && c->gain.plain_bytes)
		stream = (uint64_t)((double)stream * (double)c->gain.stream_bytes /
				    (double)c->gain.plain_bytes);
	if (run->has_stub)
		return stream * (sealing->data_shards + sealing->parity_shards) /
		       sealing->data_shards;
	return seal_coded_bytes((uint32_t)stream, sealing);
}

static bool was_declined(const struct census *c, struct sds_dev *dev,
			 const struct sds_chunk_info *info)
{
	return dev->seal && !sds_is_twin(info->node) && !info->no_extent &&
	       seal_age_of(dev, (uint32_t)c->cursor - 1, dev->s->port->turn_ns).verdict ==
		       SEAL_DECLINED;
}

static void count_mirrors(struct census *c, struct sds_dev *dev, const struct sds_chunk_info *info,
			  const struct run_use *run, const struct ash_sealing *sealing)
{
	const struct ash_map_pool *pool = ash_map_pool(dev->s->map, dev->label.pool);
	Pb__SpaceUse *use = use_of(c->tally, pool->id);
	uint64_t live_bytes = run->live_bytes * pool->replicas, cost;

	use->snapshot_bytes += (run->mirror_bytes - run->live_bytes) * pool->replicas;
	if (!sealing->data_shards || !run->live_bytes || was_declined(c, dev, info))
		return;
	/* A few cells above a stub wait for more of them, or for pressure. */
	if (!run->has_stub &&
	    !survey_is_worth_sealing(sealing, (uint32_t)run->live_bytes, survey_count(run->live)))
		return;
	cost = sealed_cost(c, run, sealing);
	use->sealable_bytes += live_bytes - MIN(live_bytes, cost);
}

/* The oldest layer of a run that has the chunk counts the whole run. */
static bool has_older_part(struct census *c, const struct sds_dev *dev, const struct live_layer *l,
			   uint64_t chunk)
{
	for (l = l->parent; l && !ends_run(l); l = l->parent) {
		c->budget -= 2 * LOOKUP_COST;
		if (survey_has(dev, l->id, chunk))
			return true;
	}
	return false;
}

static void visit(struct census *c, struct sds_dev *dev, const struct sds_chunk_info *info)
{
	uint64_t id = sds_twin_layer(info->node), chunk = info->chunk, hidden[SURVEY_WORDS];
	const struct ash_map_layer *layer = ash_map_layer(dev->s->map, id);
	const struct live_layer *oldest = ash_htab_get(&c->layers, id), *top;
	struct live_layer alone = {.id = id};
	struct run_use run = {0};
	struct ash_seal_goal goal;

	c->budget -= LOOKUP_COST;
	if (!survey_led_pg(dev, id, chunk) || ash_map_seal_goal(dev->s->map, id, &goal) ||
	    (!layer && !goal.sealing.in_use && !sds_is_twin(info->node)) ||
	    !survey_represents(dev, info))
		return;
	if (!oldest) {
		alone.is_head = !layer || layer->version > c->version;
		oldest = &alone;
	}
	if (has_older_part(c, dev, oldest, chunk))
		return;
	for (top = oldest; !ends_run(top);)
		top = top->child;
	memset(hidden, 0xff, sizeof(hidden));
	keep_unread(c, dev, top, chunk, hidden);
	for (; top != oldest->parent; top = top->parent)
		count_layer(c, dev, top->id, chunk, &goal.sealing, hidden, &run);
	count_mirrors(c, dev, info, &run, &goal.sealing);
}

/* ------------------------------------------------------------ devices */

static void tally_free(struct tally *t)
{
	for (size_t i = 0; t && i < t->pb.n_pools; i++)
		free(t->pb.pools[i]);
	if (t)
		free(t->pb.pools);
	free(t);
}

static struct census_device *record_of(const struct census *c, const struct sds_dev *dev)
{
	struct census_device *d = ash_htab_get(&c->devices, dev->id);

	return d && d->incarnation == dev->label.incarnation ? d : NULL;
}

/* Return: false after the last one. */
static bool begin_next_device(struct sds *s, struct census *c)
{
	const struct census_device *known;
	const struct sds_dev *next = NULL;

	ash_list_each(l, &s->devs) {
		const struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->state == DEV_OPEN && dev->id > c->device && (!next || dev->id < next->id))
			next = dev;
	}
	if (!next)
		return false;
	known = record_of(c, next);
	c->gain = known ? known->last->gain : (struct gain){0};
	c->device = next->id;
	c->incarnation = next->label.incarnation;
	c->cursor = 0;
	c->tally = ash_xcalloc(1, sizeof(*c->tally));
	pb__space_report__init(&c->tally->pb);
	return true;
}

static void publish(struct census *c, const struct sds_dev *dev, const struct ash_map_pool *pool)
{
	struct census_device *d = ash_htab_get(&c->devices, dev->id);

	if (!d) {
		d = ash_xcalloc(1, sizeof(*d));
		if (ash_htab_put(&c->devices, dev->id, d))
			abort();
	}
	c->tally->pb.pgs = survey_led_pgs(dev);
	c->tally->pb.pg_count = pool->pg_count;
	if (memcmp(&c->gain, &c->tally->gain, sizeof(c->gain)) != 0)
		c->state = 0; /* it has used an old ratio */
	tally_free(d->last);
	*d = (struct census_device){dev->label.incarnation, c->tally, true};
	c->tally = NULL;
}

static void count_device(struct sds *s, struct census *c)
{
	struct sds_dev *dev = dev_by_id(s, c->device);
	const struct ash_map_pool *pool = dev ? ash_map_pool(s->map, dev->label.pool) : NULL;

	if (!pool || dev->label.incarnation != c->incarnation) {
		tally_free(c->tally);
		c->tally = NULL;
		return;
	}
	do {
		unsigned look = (unsigned)c->budget;
		struct sds_chunk_info info;
		bool found = sds_store_next(dev->store, &c->cursor, &look, &info);

		c->budget = look;
		if (found)
			visit(c, dev, &info);
	} while (c->cursor && c->budget > 0);
	if (!c->cursor)
		publish(c, dev, pool);
}

/* ------------------------------------------------------------ schedule */

static bool is_needed(const struct sds *s)
{
	const struct ash_map_pool *pool = NULL;

	while ((pool = ash_map_next_pool(s->map, pool ? pool->id : 0)))
		if (pool->sealing.in_use)
			return true;
	return ash_map_next_layer(s->map, 0);
}

static uint64_t hash_state(const struct sds *s)
{
	uint64_t hash = ash_mix64(ash_mix64(ash_map_version(s->map)) + s->rows_seen);

	ash_list_each(l, &s->devs) {
		const struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);
		struct sds_store_stats st;

		if (dev->state != DEV_OPEN)
			continue;
		sds_store_stats(dev->store, &st);
		hash = ash_mix64(ash_mix64(hash + dev->label.incarnation) + dev->leads);
		hash = ash_mix64(ash_mix64(hash + st.used + (st.cells << 32)) + st.journal_blocks);
		hash = ash_mix64(hash + (dev->seal ? dev->seal->pass.due : 0));
	}
	return hash | 1;
}

static void begin(struct sds *s, struct census *c, uint64_t now)
{
	uint64_t state = hash_state(s);

	c->next_ns = now + PAUSE_NS;
	if (state == c->state)
		return;
	c->state = state;
	c->running = true;
	c->listed = false;
	c->begun_ns = now;
	c->version = ash_map_version(s->map);
	c->volume = c->device = 0;
}

static void advance(struct sds *s, struct census *c, uint64_t now)
{
	c->budget = SLICE;
	list_layers(c, s->map);
	while (c->budget > 0) {
		if (!c->tally && !begin_next_device(s, c)) {
			forget_layers(c);
			c->running = false;
			c->counted_ns = c->begun_ns;
			c->ended_ns = now;
			c->next_ns = now + PAUSE_NS + REST * (now - c->begun_ns);
			return;
		}
		count_device(s, c);
	}
}

void census_tick(struct sds *s, uint64_t now)
{
	struct census *c = s->seal->census;

	if (s->stopping || !s->self || (c && !c->running && now < c->next_ns))
		return;
	if (!is_needed(s)) {
		census_free(s);
		return;
	}
	if (!c)
		c = s->seal->census = ash_xcalloc(1, sizeof(*c));
	if (!c->running)
		begin(s, c, now);
	if (c->running)
		advance(s, c, now);
}

bool census_recount(struct sds *s, uint64_t since_ns)
{
	struct census *c = s->seal->census;

	if (!c)
		return !is_needed(s);
	if (c->counted_ns > since_ns)
		return true;
	if (!c->running) {
		c->state = 0; /* the hash misses writes that are not journaled yet */
		c->next_ns = MIN(c->next_ns, c->ended_ns + (c->ended_ns - c->begun_ns));
	}
	return false;
}

bool census_rests(const struct sds *s)
{
	return !s->seal->census || !s->seal->census->running;
}

Pb__SpaceReport *census_report(struct sds_dev *dev, bool slow)
{
	const struct census *c = dev->s->seal->census;
	struct census_device *d = c ? record_of(c, dev) : NULL;

	if (!d || !(d->news || slow))
		return NULL;
	d->news = false;
	return &d->last->pb;
}

void census_free(struct sds *s)
{
	struct census *c = s->seal->census;
	struct census_device *d;

	if (!c)
		return;
	for (size_t at = 0; (d = ash_htab_next(&c->devices, &at, NULL));) {
		tally_free(d->last);
		free(d);
	}
	ash_htab_done(&c->devices);
	forget_layers(c);
	tally_free(c->tally);
	free(c);
	s->seal->census = NULL;
}
