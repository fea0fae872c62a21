// SPDX-License-Identifier: MIT
/* The two labels of a disk name different devices. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sds/core/store/probe.h"
#include "tests/unit/sds/store_rig.h"

static const uint64_t offsets[] = {SDS_LABEL_A_OFFSET, SDS_LABEL_B_OFFSET};
static const uint8_t systems[3][16] = {{1}, {2}, {3}};
static struct rig rig;
static struct sds_probed found;

static void on_result(void *arg, int result)
{
	rig.flag = true;
	rig.result = result;
}

static void on_open(void *arg, int result, struct sds_store *store)
{
	rig.store = store;
	on_result(arg, result);
}

static void on_probed(void *arg, const struct sds_probed *probed)
{
	found = *probed;
	on_result(arg, probed->result);
}

static int wait_for_result(void)
{
	assert_true(simworld_until(&rig.w, &rig.flag, RIG_STEPS));
	rig.flag = false;
	return rig.result;
}

static int probe(const uint8_t *system, bool identify)
{
	rig.flag = false;
	sds_probe(simdisk_handle(rig.disk), system, identify, on_probed, NULL);
	return wait_for_result();
}

/* Return: its label. The UUID starts with the device's ID. */
static struct sds_label_full format(unsigned system, uint8_t device)
{
	struct sds_label label = {.device = device, .device_uuid = {device}};
	uint8_t block[ASH_BLOCK_BYTES];
	struct sds_label_full full;

	memcpy(label.system, systems[system], 16);
	rig.flag = false;
	sds_store_format(&rig.w.port, simdisk_handle(rig.disk), &label, on_result, NULL);
	assert_int_equal(wait_for_result(), 0);
	simdisk_peek(rig.disk, offsets[0], block);
	assert_int_equal(sds_label_decode(block, &full), 0);
	return full;
}

/* With a number that would win between two labels of one device. */
static void plant(unsigned copy, struct sds_label_full label)
{
	uint8_t block[ASH_BLOCK_BYTES];

	label.seq = 1000;
	sds_label_encode(&label, block);
	simdisk_poke(rig.disk, offsets[copy], block);
}

static struct sds_label_full sibling_of(struct sds_label_full label, uint8_t device)
{
	label.label.device = label.label.device_uuid[0] = device;
	return label;
}

static void expect_winner(const uint8_t *system, uint64_t device)
{
	assert_int_equal(probe(system, false), 0);
	assert_true(found.contested);
	assert_false(found.label.copies_agree);
	assert_int_equal(found.label.device, device);
}

static int set_up(void **state)
{
	rig_init(&rig, 5, 300ULL << 20, false);
	return 0;
}

static int tear_down(void **state)
{
	rig_done(&rig);
	return 0;
}

static void a_sibling_is_not_in_the_journal(void **state)
{
	for (unsigned copy = 0; copy < 2; copy++) {
		plant(copy, sibling_of(format(0, 7), 9));
		expect_winner(NULL, 7);
	}
}

static void a_former_format_has_the_lower_id(void **state)
{
	struct sds_label_full former = format(0, 7);

	for (unsigned copy = 0; copy < 2; copy++) {
		format(0, 9);
		plant(copy, former);
		expect_winner(NULL, 9);
		assert_int_equal(found.journal.count, 2);
	}
}

static void between_systems_only_the_map_decides(void **state)
{
	struct sds_label_full former = format(1, 9);

	format(0, 7);
	plant(0, former);
	expect_winner(systems[0], 7);
	assert_int_equal(probe(NULL, false), -ENOTUNIQ);
	assert_int_equal(probe(systems[2], false), -ENOTUNIQ);
}

static void two_foreign_labels_both_lose(void **state)
{
	struct sds_label_full own = format(0, 7);

	plant(0, sibling_of(own, 8));
	plant(1, sibling_of(own, 9));
	assert_int_equal(probe(systems[0], false), -ENOTUNIQ);
}

static int refuse_large_reads(void *arg, const struct ash_disk_op *op)
{
	return op->kind == ASH_DISK_READ && op->bytes > ASH_BLOCK_BYTES ? -EIO : 0;
}

static void a_read_error_does_not_hide_the_journal(void **state)
{
	plant(1, sibling_of(format(0, 7), 9));
	simdisk_set_fault(rig.disk, refuse_large_reads, NULL);
	expect_winner(NULL, 7);
}

static void the_journal_identifies_a_disk_without_labels(void **state)
{
	static const uint8_t zeros[ASH_BLOCK_BYTES];
	struct sds_label_full own = format(0, 7);

	simdisk_poke(rig.disk, offsets[0], zeros);
	simdisk_poke(rig.disk, offsets[1], zeros);
	assert_int_equal(probe(NULL, true), -ENODATA);
	assert_non_null(sds_owners_find(&found.journal, own.label.device_uuid));
}

static int forbid_writes(void *arg, const struct ash_disk_op *op)
{
	assert_int_equal(op->kind, ASH_DISK_READ);
	return 0;
}

static void an_open_writes_only_once_it_knows_the_device(void **state)
{
	struct sds_label_full own = format(0, 7);

	plant(0, sibling_of(own, 9));
	simdisk_set_fault(rig.disk, forbid_writes, NULL);
	assert_int_equal(rig_open(&rig), -ENOTUNIQ);
	simdisk_set_fault(rig.disk, NULL, NULL);
	rig.flag = false;
	sds_store_expect(
		sds_store_open(&rig.w.port, simdisk_handle(rig.disk), systems[0], on_open, NULL),
		own.label.device_uuid);
	assert_int_equal(wait_for_result(), 0);
	assert_int_equal(rig_close(&rig), 0);
	assert_int_equal(probe(NULL, false), 0);
	assert_true(found.label.copies_agree);
	assert_int_equal(found.label.device, 7);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_sibling_is_not_in_the_journal),
		TEST(a_former_format_has_the_lower_id),
		TEST(between_systems_only_the_map_decides),
		TEST(two_foreign_labels_both_lose),
		TEST(a_read_error_does_not_hide_the_journal),
		TEST(the_journal_identifies_a_disk_without_labels),
		TEST(an_open_writes_only_once_it_knows_the_device),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
