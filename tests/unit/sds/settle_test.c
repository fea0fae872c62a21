// SPDX-License-Identifier: MIT
/* Who is left alone stamps what it has marked: all of it, and never too much in one turn. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "sds/core/layers_int.h"
#include "tests/unit/sds/one_volume_map.h"
#include "tests/unit/sds/table.h"

#define POOL 5
#define NODE 6
#define PGS 4
#define CHUNKS 100000u
#define TURN_MAX 40000u

struct rig {
	struct sds s;
	struct sds_layers layers;
	struct ash_port port;
	struct sds_dev dev;
	struct sds_pool pool;
	struct sds_pg pg[PGS];
};

static struct rig *begin(void)
{
	struct rig *r = calloc(1, sizeof(*r));

	r->s.map = ash_map_new();
	map_one_volume(r->s.map, POOL, PGS, 2, NODE);
	sds_wire(&r->s, &r->layers);
	r->s.port = &r->port;
	ash_list_init(&r->s.devs);
	ash_list_init(&r->s.local_pgs);
	r->dev = (struct sds_dev){.s = &r->s, .state = DEV_OPEN, .store = table_new(CHUNKS)};
	ash_list_init(&r->dev.stamping);
	ash_list_push_back(&r->s.devs, &r->dev.link);
	r->pool = (struct sds_pool){.id = POOL, .pgs = PGS, .pg = r->pg};
	assert_int_equal(ash_htab_put(&r->s.pool_by_id, POOL, &r->pool), 0);
	for (unsigned i = 0; i < PGS; i++) {
		r->pg[i] =
			(struct sds_pg){.s = &r->s, .pg = i, .dev = &r->dev, .role = ROLE_PRIMARY};
		ash_list_push_back(&r->s.local_pgs, &r->pg[i].local);
	}
	for (uint64_t c = 0; c < CHUNKS; c++) {
		table_put(r->dev.store, NODE, c);
		if (c % 16 < 12)
			table_mark(r->dev.store, NODE, c);
	}
	return r;
}

static void end(struct rig *r)
{
	settle_free(&r->dev);
	table_free(r->dev.store);
	ash_htab_done(&r->s.pool_by_id);
	ash_map_free(r->s.map);
	free(r);
}

static void left_alone(struct rig *r, unsigned pg, uint64_t gen)
{
	r->pg[pg].row.gen = gen;
	r->pg[pg].stamp_due = r->s.stamp_due = true;
}

/* Return: chunks with a stamp. */
static unsigned turn(struct rig *r)
{
	struct sds_chunk_info info;
	unsigned n = 0;

	r->s.ticked = true;
	settle_turn(&r->s);
	table_turn(r->dev.store);
	for (uint64_t c = 0; c < CHUNKS; c++)
		n += sds_store_lookup(r->dev.store, NODE, c, &info) && info.stamp;
	return n;
}

static void all_that_is_marked_is_stamped(void **state)
{
	struct rig *r = begin();
	struct sds_chunk_info info;
	unsigned before = 0, turns = 0;

	left_alone(r, 0, 9);
	left_alone(r, 1, 9);
	do {
		unsigned n = turn(r);

		assert_in_range(n - before, 0, TURN_MAX);
		before = n;
		if (!turns++) {
			left_alone(r, 1, 12); /* another copy had joined, and left */
			left_alone(r, 2, 12);
		}
		assert_in_range(turns, 1, 20);
	} while (!ash_list_empty(&r->dev.stamping));
	assert_in_range(turns, 3, 20);
	for (uint64_t c = 0; c < CHUNKS; c++) {
		const struct sds_pg *pg = pg_of(&r->s, NODE, c);

		assert_true(sds_store_lookup(r->dev.store, NODE, c, &info));
		if (!info.unsettled || pg->pg == 3)
			assert_int_equal(info.stamp, 0);
		else
			assert_int_equal(info.stamp, pg->pg == 0 ? 9 : 12);
	}
	assert_int_equal(r->dev.ops, 0);
	end(r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(all_that_is_marked_is_stamped),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
