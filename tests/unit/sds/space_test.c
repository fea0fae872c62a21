// SPDX-License-Identifier: MIT
/* How often a reactor recomputes what its devices withhold from thin volumes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/clean.h"
#include "tests/unit/sds/side.h"

static void add_thick_volumes(struct side *x, size_t count)
{
	Pb__Volume *volumes = ash_xcalloc(count, sizeof(*volumes));
	Pb__Map pb = PB__MAP__INIT;

	pb.volumes = ash_xcalloc(count, sizeof(*pb.volumes));
	pb.n_volumes = count;
	pb.version = 1;
	for (size_t i = 0; i < count; i++) {
		pb__volume__init(&volumes[i]);
		volumes[i].id = volumes[i].node = 100 + i;
		volumes[i].pool = POOL;
		volumes[i].size = ASH_CHUNK_BYTES;
		volumes[i].version = 1;
		pb.volumes[i] = &volumes[i];
	}
	assert_int_equal(ash_map_apply(x->s.map, &pb, NULL), 0);
	free(pb.volumes);
	free(volumes);
}

/* During a rebuild the map changes all the time. */
static unsigned looks_in_ten_seconds(size_t volumes)
{
	struct side *x = side_new(0);
	unsigned looks = 0;

	add_thick_volumes(x, volumes);
	for (uint64_t now = SEC; now < 11 * SEC; now += 50 * MS) {
		x->s.space_version = 0;
		space_tick(&x->s, now);
		looks += x->s.space_version != 0;
	}
	side_free(x);
	return looks;
}

static void a_small_system_follows_changes_at_once(void **state)
{
	assert_int_equal(looks_in_ten_seconds(100), 100);
}

/* No I/O is served while the reactor goes through the volumes. */
static void a_large_system_looks_once_a_second(void **state)
{
	assert_int_equal(looks_in_ten_seconds(30000), 10);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_small_system_follows_changes_at_once),
		cmocka_unit_test(a_large_system_looks_once_a_second),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
