// SPDX-License-Identifier: MIT
/* What a device has of a group is found without a look at everything that it has. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/prng.h"
#include "sds/core/layers_int.h"
#include "tests/unit/sds/table.h"

#define POOL 5
#define VOLUMES 4 /* the last one in another pool */
#define EXTENTS 20000u

struct world {
	struct sds s;
	struct sds_layers layers;
	struct sds_dev dev;
	struct sds_pool pool;
	struct ash_port port;
};

static uint64_t fixed_clock(struct ash_port *port)
{
	return 0;
}

static uint64_t node_of(unsigned volume)
{
	return 60 + volume;
}

static void fill_map(struct ash_map *map, uint32_t pgs, uint32_t shift)
{
	Pb__Map pb = PB__MAP__INIT;
	Pb__Pool pool[2] = {PB__POOL__INIT, PB__POOL__INIT}, *pools[2] = {&pool[0], &pool[1]};
	Pb__Volume vol[VOLUMES], *vols[VOLUMES];

	for (unsigned i = 0; i < 2; i++) {
		pool[i].id = POOL + i;
		pool[i].pg_count = pgs;
		pool[i].pg_shift = shift;
		pool[i].version = 1;
	}
	for (unsigned i = 0; i < VOLUMES; i++) {
		pb__volume__init(&vol[i]);
		vol[i].id = 40 + i;
		vol[i].node = node_of(i);
		vol[i].pool = i + 1 < VOLUMES ? POOL : POOL + 1;
		vol[i].first_pg = 77 * i;
		vol[i].version = 1;
		vols[i] = &vol[i];
	}
	pb.version = 1;
	pb.pools = pools;
	pb.n_pools = 2;
	pb.volumes = vols;
	pb.n_volumes = VOLUMES;
	assert_int_equal(ash_map_apply(map, &pb, NULL), 0);
}

static struct world *begin(uint32_t pgs, uint32_t shift)
{
	struct world *w = calloc(1, sizeof(*w));

	w->s.map = ash_map_new();
	sds_wire(&w->s, &w->layers);
	w->port.now_ns = fixed_clock;
	w->s.port = &w->port;
	fill_map(w->s.map, pgs, shift);
	w->pool =
		(struct sds_pool){.id = POOL, .pgs = pgs, .pg = calloc(pgs, sizeof(struct sds_pg))};
	for (uint32_t i = 0; i < pgs; i++)
		w->pool.pg[i] =
			(struct sds_pg){.s = &w->s, .pool = &w->pool, .pg = i, .built = &w->dev};
	assert_int_equal(ash_htab_put(&w->s.pool_by_id, POOL, &w->pool), 0);
	w->dev.store = table_new(EXTENTS);
	return w;
}

static void end(struct world *w)
{
	table_free(w->dev.store);
	ash_htab_done(&w->s.pool_by_id);
	ash_map_free(w->s.map);
	free(w->pool.pg);
	free(w);
}

/* In small slices, as if each were a turn. Return: how many chunks; *looks: entries examined. */
static unsigned list(const struct sds_pg *pg, uint64_t *looks)
{
	struct sds_group_pos pos = {0};
	struct sds_chunk_info info;
	unsigned n = 0;

	do {
		unsigned look = 7;

		while (sync_next(pg, pg->built->store, &pos, &look, &info)) {
			assert_ptr_equal(pg_of(pg->s, info.node, info.chunk), pg);
			n++;
		}
		*looks += 7 - look;
	} while (pos.build);
	return n;
}

static void each_group_is_listed_in_full(void **state)
{
	static const struct {
		uint32_t pgs, shift; /* as created, and after the groups were doubled twice */
	} pools[] = {{64, 6}, {256, 6}};

	for (unsigned p = 0; p < 2; p++) {
		struct world *w = begin(pools[p].pgs, pools[p].shift);
		unsigned used = 0, found = 0;
		uint64_t looks = 0;
		struct ash_prng rng;

		ash_prng_seed(&rng, 3);
		for (unsigned i = 0; i < EXTENTS / 2; i++) {
			unsigned v = (unsigned)ash_prng_below(&rng, VOLUMES);

			if (table_put(w->dev.store, node_of(v), ash_prng_below(&rng, EXTENTS / 4)))
				used += v + 1 < VOLUMES;
		}
		for (uint32_t i = 0; i < w->pool.pgs; i++)
			found += list(&w->pool.pg[i], &looks);
		assert_int_equal(found, used);
		/* All groups together: once through the table, not once per group. */
		assert_in_range(looks, used, 2 * EXTENTS);
		end(w);
	}
}

static void a_listing_costs_what_its_pg_holds(void **state)
{
	struct world *w = begin(64, 6);
	const uint64_t far = 100ull << 20; /* at 100 TiB */
	struct sds_pg *pg = pg_of(&w->s, node_of(0), far);
	uint64_t looks = 0;

	for (uint64_t chunk = 0; chunk < 6400; chunk++)
		table_put(w->dev.store, node_of(1), chunk);
	assert_int_equal(list(pg, &looks), 100);
	table_put(w->dev.store, node_of(0), far);
	looks = 0;
	assert_int_equal(list(pg, &looks), 101);
	assert_int_equal(looks, 102); /* the new chunk is also filed */
	end(w);
}

static void a_node_is_listed_once_the_map_has_it(void **state)
{
	Pb__Volume vol = PB__VOLUME__INIT, *vols = &vol;
	struct world *w = begin(1, 0);
	Pb__Map pb = PB__MAP__INIT;
	uint64_t looks = 0;

	table_put(w->dev.store, node_of(VOLUMES), 5);
	assert_int_equal(list(w->pool.pg, &looks), 0);
	vol.id = 99;
	vol.node = node_of(VOLUMES);
	vol.pool = POOL;
	pb.base_version = 1;
	pb.version = vol.version = 2;
	pb.volumes = &vols;
	pb.n_volumes = 1;
	assert_int_equal(ash_map_apply(w->s.map, &pb, NULL), 0);
	assert_int_equal(list(w->pool.pg, &looks), 1);
	end(w);
}

/* Between the slices, chunks trade their entries. The index is dropped and built again on the way.
 */
static void no_chunk_is_missed_when_it_moves(void **state)
{
	enum { CHUNKS = 600 };
	struct world *w = begin(4, 2);
	struct sds_store *store = w->dev.store;
	struct ash_prng rng;

	ash_prng_seed(&rng, 5);
	for (uint64_t chunk = 0; chunk < CHUNKS; chunk++)
		table_put(store, node_of(0), chunk);
	for (unsigned round = 0; round < 400; round++) {
		const struct sds_pg *pg = &w->pool.pg[round % 4];
		struct sds_group_pos pos = {0};
		bool seen[CHUNKS] = {0};

		do {
			uint64_t a = ash_prng_below(&rng, CHUNKS), b = (a + 1 + round) % CHUNKS;
			struct sds_chunk_info info;
			unsigned look = 40;

			while (sync_next(pg, store, &pos, &look, &info))
				seen[info.chunk] = true;
			table_drop(store, node_of(0), a);
			table_drop(store, node_of(0), b);
			table_put(store, node_of(0), a);
			table_put(store, node_of(0), b);
		} while (pos.build);
		for (uint64_t chunk = 0; chunk < CHUNKS; chunk++)
			assert_int_equal(seen[chunk], pg_of(&w->s, node_of(0), chunk) == pg);
	}
	end(w);
}

static void a_chunk_that_is_listed_twice_is_compared_once(void **state)
{
	const struct sds_chunk_info settled = {.node = 1, .chunk = 2, .stamp = 3, .clean = ~0U};
	struct sync_list mine = {0}, theirs = {0}, set = {0};

	for (unsigned changed = 0; changed < 2; changed++) {
		struct sds_chunk_info again = settled;

		again.unsettled = changed;
		sync_list_add(&mine, &settled);
		sync_list_add(&mine, &settled);
		sync_list_add(&theirs, &settled);
		sync_list_add(&theirs, &again);
		sync_set(&mine, &theirs, 9, &set);
		assert_int_equal(set.count, changed);
	}
	sync_list_done(&mine);
	sync_list_done(&theirs);
	sync_list_done(&set);
}

/* ------------------------------------------------------------ what the target answers */

static struct ash_msg answer;

static struct ash_msg *alloc_answer(struct ash_net *net)
{
	memset(&answer, 0, sizeof(answer));
	return &answer;
}

static void send_answer(struct ash_conn *conn, struct ash_msg *msg)
{
}

static void ask(struct world *w, uint8_t op, uint64_t cursor)
{
	static const struct ash_net_ops ops = {.msg_alloc = alloc_answer, .send = send_answer};
	struct ash_net net = {.ops = &ops};
	struct ash_conn conn = {.net = &net};
	struct sds_sender primary = {.id = 7, .session = 8};
	struct sds_session ses = {
		.s = &w->s, .conn = &conn, .sender = &primary, .features = ASH_FEATURE_SUSPECT};
	struct ash_msg msg = {.h = {.op = op, .node = POOL, .gen = 5, .offset = cursor}};

	w->port.net = &net;
	sync_message(&ses, &msg);
}

/* Reads all pages. Between them the chunk that came last on the first one goes, if @change.
 * *ret_marked: how many chunks may be damaged. Return: how many there are. */
static unsigned read_inventory(struct world *w, bool change, unsigned *ret_pages,
			       unsigned *ret_marked)
{
	static uint8_t seen[EXTENTS];
	uint64_t cursor = 0;
	unsigned n = 0;

	memset(seen, 0, sizeof(seen));
	*ret_pages = *ret_marked = 0;
	do {
		struct ash_wire_inv wire;
		struct ash_inv e;

		ask(w, ASH_OP_INVENTORY, cursor);
		assert_int_equal(answer.h.status, ASH_ST_OK);
		for (uint32_t at = 0; at < answer.data_bytes; at += sizeof(wire), n++) {
			memcpy(&wire, answer.data + at, sizeof(wire));
			assert_int_equal(ash_inv_decode(&wire, &e), 0);
			assert_int_equal(seen[e.chunk]++, 0);
			*ret_marked += e.flags == ASH_INV_SUSPECT;
		}
		if (change && !*ret_pages)
			table_drop(w->dev.store, e.node, e.chunk);
		ash_buf_put(answer.buf);
		++*ret_pages;
		assert_true(!(answer.h.flags & ASH_F_MORE) || answer.h.offset > cursor);
		cursor = answer.h.offset;
	} while (answer.h.flags & ASH_F_MORE);
	return n;
}

static struct world *begin_chunks(unsigned n)
{
	struct world *w = begin(1, 0);

	w->port.bufs = ash_bufs_new(1 << 20);
	for (uint64_t c = 0; c < n; c++)
		table_put(w->dev.store, node_of(1), c);
	w->pool.pg[0].row = (struct ash_row){.gen = 5, .replicas = 2, .primary = 0};
	w->pool.pg[0].row.replica[0].sds = 7;
	op_init(&w->s);
	return w;
}

static void end_chunks(struct world *w)
{
	ash_bufs_free(w->port.bufs);
	op_free_all(&w->s);
	end(w);
}

static void an_inventory_has_pages(void **state)
{
	struct world *w = begin_chunks(5000);
	unsigned pages, marked;

	ask(w, ASH_OP_INVENTORY, 0);
	assert_int_equal(answer.h.status, ASH_ST_RETRY); /* no session */
	ask(w, ASH_OP_SYNC_BEGIN, 0);
	assert_int_equal(answer.h.status, ASH_ST_OK);
	assert_int_equal(read_inventory(w, false, &pages, &marked), 5000); /* builds the index */
	assert_int_equal(read_inventory(w, true, &pages, &marked), 5000);
	assert_int_equal(pages, 3);
	assert_int_equal(read_inventory(w, false, &pages, &marked), 4999);
	/* A page that is not the next one would leave out what is between. */
	ask(w, ASH_OP_INVENTORY, 1);
	assert_int_equal(answer.h.status, ASH_ST_RETRY);
	end_chunks(w);
}

/* Bad places of a disk are seldom alone. Where a returning copy was compared only in what had been
 * changed, each scrub found one more of them, and took the copy out for it. */
static void what_refused_a_write_is_suspect_in_full(void **state)
{
	struct world *w = begin_chunks(100);
	struct sds_pg *pg = &w->pool.pg[0];
	unsigned pages, marked;

	w->dev.id = 3;
	w->dev.label.incarnation = 4;
	ask(w, ASH_OP_SYNC_BEGIN, 0);
	assert_int_equal(read_inventory(w, false, &pages, &marked), 100);
	assert_int_equal(marked, 0);
	pg_distrust(pg, &w->dev);
	assert_int_equal(read_inventory(w, false, &pages, &marked), 100);
	assert_int_equal(marked, 100);
	/* A disk that was pulled out fails writes, too. */
	w->dev.label.incarnation++;
	assert_int_equal(read_inventory(w, false, &pages, &marked), 100);
	assert_int_equal(marked, 0);
	end_chunks(w);
}

/* Of a large device that is as good as empty, too. */
static void a_scan_has_steps(void **state)
{
	struct sds_store *store = table_new(EXTENTS);
	struct sds_chunk_info info[2];
	uint64_t cursor = 0;
	unsigned steps = 0, n = 0;

	table_put(store, 1, 1);
	do {
		n += sds_store_scan(store, cursor, info, 2, &cursor);
		steps++;
	} while (cursor);
	assert_int_equal(n, 1);
	assert_in_range(steps, 4, 10);
	table_free(store);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_group_is_listed_in_full),
		cmocka_unit_test(a_listing_costs_what_its_pg_holds),
		cmocka_unit_test(a_node_is_listed_once_the_map_has_it),
		cmocka_unit_test(no_chunk_is_missed_when_it_moves),
		cmocka_unit_test(a_chunk_that_is_listed_twice_is_compared_once),
		cmocka_unit_test(an_inventory_has_pages),
		cmocka_unit_test(what_refused_a_write_is_suspect_in_full),
		cmocka_unit_test(a_scan_has_steps),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
