// SPDX-License-Identifier: MIT
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "common/shared/chunk_pg.h"
#include "sds/core/device/device.h"
#include "sds/core/store/store_usage.h"

#define BOOKS_MAX 511U

struct account {
	struct ash_usage usage;
	uint32_t entries;
	enum account_role role;
};

/* Everything from the map that an entry's counters depend on. */
union tag {
	struct {
		uint32_t pg : 16, book : 9, data_shards : 4, thick : 1, exempt : 1, filed : 1;
	};
	uint32_t value;
};

/* ------------------------------------------------------------ books */

const struct account_book *accounts_of(const struct sds_dev *dev, uint64_t table)
{
	static const struct account_book none;

	for (uint32_t i = 0; i < dev->accounts.books; i++)
		if (dev->accounts.book[i].table == table)
			return &dev->accounts.book[i];
	return &none;
}

static struct account_book *open_book(struct dev_accounts *all, uint64_t table)
{
	struct account_book *unused = NULL;

	for (uint32_t i = 0; i < all->books; i++) {
		if (all->book[i].table == table)
			return &all->book[i];
		if (!unused && !all->book[i].by_pg.count)
			unused = &all->book[i];
	}
	if (!unused) {
		all->book = ash_xrealloc(all->book, (all->books + 1) * sizeof(*all->book));
		unused = &all->book[all->books++];
		*unused = (struct account_book){0};
	}
	unused->table = table;
	return unused;
}

static struct account *open_account(struct account_book *book, uint32_t pg)
{
	struct account *a = ash_htab_get(&book->by_pg, pg + 1);

	if (a)
		return a;
	a = ash_xcalloc(1, sizeof(*a));
	if (ash_htab_put(&book->by_pg, pg + 1, a))
		abort();
	book->pgs[ACCOUNT_STRAY]++;
	return a;
}

static void close_if_unused(struct account_book *book, uint32_t pg, struct account *a)
{
	if (a->entries || a->role != ACCOUNT_STRAY)
		return;
	ASH_ASSERT_SLOW(!memcmp(&a->usage, &(struct ash_usage){0}, sizeof(a->usage)));
	ash_htab_remove(&book->by_pg, pg + 1);
	book->pgs[ACCOUNT_STRAY]--;
	free(a);
}

void accounts_set_role(struct sds_dev *dev, uint64_t table, uint32_t pg, enum account_role role)
{
	struct account_book *book = open_book(&dev->accounts, table);
	struct account *a = open_account(book, pg);

	ash_usage_add(&book->sum[a->role], &a->usage, -1);
	book->pgs[a->role]--;
	a->role = role;
	ash_usage_add(&book->sum[role], &a->usage, 1);
	book->pgs[role]++;
	dev->accounts.reported_version = 0;
	close_if_unused(book, pg, a);
}

struct ash_usage accounts_sum(const struct sds_dev *dev, enum account_role role)
{
	struct ash_usage sum = {0};

	for (uint32_t i = 0; i < dev->accounts.books; i++)
		ash_usage_add(&sum, &dev->accounts.book[i].sum[role], 1);
	return sum;
}

void accounts_free(struct sds_dev *dev)
{
	struct account *a;

	for (uint32_t i = 0; i < dev->accounts.books; i++) {
		for (size_t at = 0; (a = ash_htab_next(&dev->accounts.book[i].by_pg, &at, NULL));)
			free(a);
		ash_htab_done(&dev->accounts.book[i].by_pg);
	}
	free(dev->accounts.book);
	dev->accounts = (struct dev_accounts){0};
}

/* ------------------------------------------------------------ entries */

static bool is_exempt(const struct ash_map *map, uint64_t node)
{
	const struct ash_map_layer *layer = ash_map_layer(map, node);
	const struct ash_map_volume *vol = layer ? NULL : ash_map_volume_by_node(map, node);

	return layer ? layer->thick || layer->no_seal : vol && (!vol->thin || vol->no_seal);
}

static unsigned data_shards_of(const struct ash_map_pool *table)
{
	return table->vtree ? 0 : table->sealing.data_shards;
}

static uint32_t file_entry(void *arg, const struct sds_entry_use *use)
{
	struct sds_dev *dev = arg;
	const struct sds *s = dev->s;
	const struct account_book *book;
	struct ash_map_pool *table;
	uint32_t pg;

	if (ash_map_locate(s->map, use->layer, use->chunk, &table, &pg))
		return 0;
	book = open_book(&dev->accounts, table->id);
	if (book - dev->accounts.book > BOOKS_MAX)
		return 0;
	return (union tag){.pg = pg,
			   .book = (uint32_t)(book - dev->accounts.book),
			   .data_shards = data_shards_of(table),
			   .thick = !use->stub && ash_htab_get(&s->thick_heads, use->layer),
			   .exempt = use->stub && is_exempt(s->map, use->layer),
			   .filed = true}
		.value;
}

static void count_stub(struct ash_usage *u, const struct sds_stub *stub, unsigned data_shards)
{
	uint32_t stream = sds_stub_stream_bytes(stub), blocks = howmany(stream, ASH_BLOCK_BYTES);
	uint64_t k = MAX(stub->k, sds_stub_data_shards(stream, data_shards)), raw;

	u->n[ASH_USAGE_STUBS] = 1;
	u->n[ASH_USAGE_STREAM] = blocks;
	for (unsigned i = 0; i < ASH_CHUNK_BLOCKS / 64; i++)
		u->n[ASH_USAGE_VISIBLE] += (uint64_t)__builtin_popcountll(stub->visible[i]);
	if (!data_shards || !stub->k)
		return;
	raw = (uint64_t)(stub->k + stub->m) * howmany(blocks, stub->k);
	u->n[ASH_USAGE_SHARDS] = MIN(raw, (k + stub->m) * howmany(blocks, k));
	u->n[ASH_USAGE_NARROW] = raw - u->n[ASH_USAGE_SHARDS];
}

static void count_entry(void *arg, uint32_t value, const struct sds_entry_use *use, int sign)
{
	struct dev_accounts *all = &((struct sds_dev *)arg)->accounts;
	const union tag tag = {.value = value};
	struct account_book *book = &all->book[tag.book];
	struct account *a = open_account(book, tag.pg);
	uint64_t weight = (uint64_t)sign * (use->stub ? 1 : use->blocks);
	struct ash_usage u = {0};

	if (!use->stub)
		u.n[tag.thick ? ASH_USAGE_THICK : ASH_USAGE_THIN] = use->blocks;
	else if (tag.exempt)
		u.n[ASH_USAGE_EXEMPT] = 1;
	else
		count_stub(&u, use->stub, tag.data_shards);
	assert(sign > 0 || a->entries);
	a->entries += (uint32_t)sign;
	ash_usage_add(&a->usage, &u, sign);
	ash_usage_add(&book->sum[a->role], &u, sign);
	all->weight += weight;
	all->reported_version = 0;
	all->thick_checksum += tag.thick ? weight * ash_mix64(use->layer) : 0;
	all->exempt_checksum += tag.exempt ? weight * ash_mix64(use->layer) : 0;
	close_if_unused(book, tag.pg, a);
}

void accounts_open(struct sds_dev *dev)
{
	static const struct sds_bookkeeper keeper = {file_entry, count_entry};

	sds_store_set_bookkeeper(dev->store, &keeper, dev);
}

/* ------------------------------------------------------------ the walk */

static uint64_t layout_of(const struct sds_dev *dev)
{
	const struct ash_map_pool *table = NULL;
	uint64_t hash = 1;

	while ((table = ash_map_next_pool(dev->s->map, table ? table->id : 0)))
		if (ash_map_pool_spans(table, dev->label.pool))
			hash = ash_mix64(ash_mix64(hash + table->id) + table->pg_count) +
			       data_shards_of(table);
	return hash;
}

bool accounts_layout_has_changed(const struct sds_dev *dev)
{
	return dev->accounts.layout != layout_of(dev);
}

struct exempt_sum {
	const struct ash_map *map;
	uint64_t checksum;
};

static void add_exempt(void *arg, uint64_t layer, uint64_t stubs, uint64_t blocks)
{
	struct exempt_sum *sum = arg;

	sum->checksum += is_exempt(sum->map, layer) ? stubs * ash_mix64(layer) : 0;
}

static bool kinds_agree(const struct sds_dev *dev)
{
	struct exempt_sum exempt = {.map = dev->s->map};
	uint64_t thick = 0, layer;

	for (size_t at = 0; ash_htab_next(&dev->s->thick_heads, &at, &layer);)
		thick += sds_store_blocks_of(dev->store, layer) * ash_mix64(layer);
	sds_store_stub_use(dev->store, add_exempt, &exempt);
	return thick == dev->accounts.thick_checksum &&
	       exempt.checksum == dev->accounts.exempt_checksum;
}

static void start_walk(struct sds_dev *dev)
{
	dev->accounts.walking = true;
	dev->accounts.cursor = 0;
	dev->accounts.walk_version = dev->s->space_version;
}

void accounts_review(struct sds_dev *dev)
{
	struct dev_accounts *all = &dev->accounts;
	uint64_t version = dev->s->space_version;

	assert(all->weight <= sds_store_weight(dev->store));
	if (accounts_layout_has_changed(dev)) {
		all->layout = layout_of(dev);
		all->version = 0;
		start_walk(dev);
	}
	if (!all->version || all->version == version)
		return;
	if (kinds_agree(dev))
		all->version = version;
	/* The new map may also know the layers of unfiled entries. */
	if (!all->walking &&
	    (all->version != version || all->weight < sds_store_weight(dev->store)))
		start_walk(dev);
}

void accounts_walk(struct sds_dev *dev, unsigned *look)
{
	struct dev_accounts *all = &dev->accounts;

	if (!all->walking || !sds_store_refile(dev->store, &all->cursor, look))
		return;
	all->walking = false;
	all->version = MAX(all->version, all->walk_version);
	accounts_review(dev);
}

/* ------------------------------------------------------------ reports */

static Pb__TableUsage *report_book(const struct account_book *book, uint32_t pg_count)
{
	size_t width = ASH_USAGE_COUNTERS, pgs = book->pgs[ACCOUNT_IN_SYNC];
	Pb__TableUsage *t = ash_xcalloc(1, sizeof(*t));
	const struct account *a;
	uint64_t key;

	while (width && !book->sum[ACCOUNT_IN_SYNC].n[width - 1])
		width--;
	pb__table_usage__init(t);
	t->table = book->table;
	t->pg_count = pg_count;
	t->pgs = ash_xcalloc(pgs, sizeof(*t->pgs));
	t->counters = ash_xcalloc(pgs * width + 1, sizeof(*t->counters));
	for (size_t at = 0; (a = ash_htab_next(&book->by_pg, &at, &key));) {
		if (a->role != ACCOUNT_IN_SYNC)
			continue;
		t->pgs[t->n_pgs++] = (uint32_t)(key - 1);
		memcpy(t->counters + t->n_counters, a->usage.n, width * sizeof(*t->counters));
		t->n_counters += width;
	}
	return t;
}

void accounts_report(struct sds_dev *dev, Pb__UsageReport *report, bool always)
{
	struct dev_accounts *all = &dev->accounts;

	report->version = all->version;
	if (!always && all->reported_version == all->version)
		return;
	all->reported_version = all->version;
	report->tables = (Pb__TableUsage **)ash_xcalloc(all->books + 1, sizeof(Pb__TableUsage *));
	for (uint32_t i = 0; i < all->books && all->version; i++) {
		const struct ash_map_pool *table = ash_map_pool(dev->s->map, all->book[i].table);

		if (table && all->book[i].pgs[ACCOUNT_IN_SYNC])
			report->tables[report->n_tables++] =
				report_book(&all->book[i], table->pg_count);
	}
}
