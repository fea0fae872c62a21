// SPDX-License-Identifier: MIT
/* Data whose only current copy is gone for good: older copies serve again, if somebody says so. */
#include "cmd.h"
#include "proto/mgmt/objects.pb-c.h"
#include "proto/mgmt/placement.pb-c.h"

/* Of the groups on the first two devices the first went on alone, and then failed as well; the
 * second is back. Return: one of them. */
static uint32_t begin(struct cluster *c)
{
	uint32_t pg = 0;

	make_cluster(c, 3, 1024);
	assert_int_equal(add_volume(c, "v", c->pool, 8 << 20, true), 0);
	while (mdm_row_find(row_of(c, pg), c->dev[0]) < 0 ||
	       mdm_row_find(row_of(c, pg), c->dev[1]) < 0)
		pg++;
	assert_int_equal(fail_device(c, c->dev[1], 1), 0);
	assert_int_equal(fail_device(c, c->dev[0], 1), 0);
	assert_int_equal(open_device(c, c->dev[1], 2, 2, 1ull << 30), 0);
	assert_int_equal(row_of(c, pg)->primary, 0);
	return pg;
}

static void an_older_copy_serves(void **state)
{
	for (unsigned whole = 0; whole < 2; whole++) {
		struct cluster c;
		uint32_t pg = begin(&c);

		assert_int_equal(remove_object(&c, PB__KIND__KIND_DEVICE, c.dev[0], true),
				 ASH_E_IN_USE);
		assert_false(change_pg(&c, PB__PG_ACTION__PG_ACTIVATE, pg, c.dev[1]));
		if (whole)
			assert_int_equal(give_up(&c, PB__KIND__KIND_SDS, c.sds[0]), 0);
		else
			assert_int_equal(give_up(&c, PB__KIND__KIND_DEVICE, c.dev[0]), 0);
		check_state(c.st);
		assert_true(change_pg(&c, PB__PG_ACTION__PG_ACTIVATE, pg, c.dev[1]));
		assert_int_equal(row_of(&c, pg)->primary, 1);
		assert_int_equal(row_of(&c, pg)->replicas, 1);
		check_state(c.st);
		free_cluster(&c);
	}
}

/* They would go on with pages of before and after. */
static void not_under_clients(void **state)
{
	struct cluster c;
	uint64_t vol, sdc;

	begin(&c);
	vol = mdm_obj_id(c.st->table[PB__KIND__KIND_VOLUME].obj[0]);
	assert_int_equal(add_sdc(&c, "sdc1", 7), 0);
	sdc = c.res.id;
	assert_int_equal(map_volume(&c, vol, sdc, false), 0);
	assert_int_equal(give_up(&c, PB__KIND__KIND_DEVICE, c.dev[0]), ASH_E_IN_USE);
	assert_int_equal(unmap_volume(&c, vol, sdc, false), 0);
	assert_int_equal(give_up(&c, PB__KIND__KIND_DEVICE, c.dev[0]), 0);
	free_cluster(&c);
}

static void not_without_an_older_copy(void **state)
{
	struct cluster c;
	uint32_t pg = begin(&c);

	assert_int_equal(give_up(&c, PB__KIND__KIND_DEVICE, c.dev[2]), ASH_E_STATE); /* it is up */
	assert_int_equal(fail_device(&c, c.dev[1], 2), 0);
	assert_int_equal(give_up(&c, PB__KIND__KIND_DEVICE, c.dev[0]), ASH_E_STATE);
	assert_int_equal(row_of(&c, pg)->replicas, 2);
	free_cluster(&c);
}

/* Its other disk has an older copy, which goes as well. */
static void not_by_what_goes_with_its_server(void **state)
{
	struct cluster c;
	uint64_t other;
	uint32_t pg = 0;

	make_cluster(&c, 3, 1024);
	assert_int_equal(add_volume(&c, "v", c.pool, 8 << 20, true), 0);
	while (row_of(&c, pg)->replica[0].device != c.dev[0])
		pg++;
	other = add_device(&c, c.sds[0], c.pool, 500);
	assert_int_equal(open_device(&c, other, 1, 9, 1ull << 30), 0);
	assert_int_equal(fail_device(&c, c.dev[0], 1), 0);
	assert_int_equal(open_device(&c, c.dev[0], 2, 2, 1ull << 30), 0);
	assert_true(change_pg(&c, PB__PG_ACTION__PG_REPLACE, pg, other));
	assert_true(change_pg(&c, PB__PG_ACTION__PG_JOIN, pg, other));
	assert_int_equal(fail_device(&c, c.dev[1], 1), 0);
	assert_int_equal(fail_device(&c, other, 1), 0);
	assert_int_equal(row_of(&c, pg)->last[0], other);
	assert_int_equal(give_up(&c, PB__KIND__KIND_SDS, c.sds[0]), ASH_E_STATE);
	check_state(c.st);
	/* The newest of the older ones is away: it is not passed over silently. */
	assert_int_equal(give_up(&c, PB__KIND__KIND_DEVICE, other), ASH_E_STATE);
	assert_int_equal(open_device(&c, c.dev[1], 2, 3, 1ull << 30), 0);
	assert_int_equal(give_up(&c, PB__KIND__KIND_DEVICE, other), 0);
	assert_true(change_pg(&c, PB__PG_ACTION__PG_ACTIVATE, pg, c.dev[1]));
	check_state(c.st);
	free_cluster(&c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_older_copy_serves),
		cmocka_unit_test(not_under_clients),
		cmocka_unit_test(not_without_an_older_copy),
		cmocka_unit_test(not_by_what_goes_with_its_server),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
