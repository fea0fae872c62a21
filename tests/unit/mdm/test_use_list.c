// SPDX-License-Identifier: MIT
/* The packed list of a device's extents by node. */
#include "cmd.h"
#include "common/shared/chunk_pg.h"
#include "mdm/core/leader/use_list.h"

#define ENTRIES 10000

static Pb__NodeUse use[ENTRIES], *uses[ENTRIES];

/* Return: the packed size. */
static size_t round_trip(size_t count)
{
	struct use_list list = {0};
	struct use_reader reader;
	uint64_t sum = 0;
	size_t bytes;

	for (size_t i = 0; i < count; i++)
		uses[i] = &use[i];
	use_list_set(&list, uses, count);
	reader = use_list_read(&list);
	for (size_t i = 0; i < count; i++) {
		assert_true(use_list_next(&reader));
		assert_int_equal(reader.node, use[i].node);
		assert_int_equal(reader.extents, use[i].extents);
		sum += use[i].extents;
	}
	assert_false(use_list_next(&reader));
	assert_int_equal(list.extents, sum);
	bytes = list.bytes;
	use_list_set(&list, NULL, 0);
	assert_null(list.packed);
	return bytes;
}

static void any_values_survive(void **state)
{
	static const uint64_t edge[] = {0, UINT64_MAX, 1, 1ull << 63, 127, 128, INT64_MAX, 0};

	for (size_t i = 0; i < ENTRIES; i++) {
		use[i].node = i < 8 ? edge[i] : ash_mix64(i) >> i % 64;
		use[i].extents = i < 8 ? edge[7 - i] : ash_mix64(~i) >> i % 61;
	}
	round_trip(ENTRIES);
	assert_int_equal(round_trip(0), 0);
}

/* A full 24 TB disk, with layers in no order. Their ids date from a recovery. */
static void an_entry_takes_five_bytes(void **state)
{
	for (size_t i = 0; i < ENTRIES; i++) {
		use[i].node = (1ull << 40) + ash_mix64(i) % 1000000;
		use[i].extents = ash_mix64(~i) % 4600;
	}
	assert_in_range(round_trip(ENTRIES), ENTRIES, 5 * ENTRIES);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(any_values_survive),
		cmocka_unit_test(an_entry_takes_five_bytes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
