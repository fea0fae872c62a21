// SPDX-License-Identifier: MIT
/* Disks that an SDS must not format or open, and what it tells the MDM of them. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/crc.h"
#include "common/base/err.h"
#include "sds/core/cache/cache.h"
#include "sds/core/device/unrecognized.h"
#include "sds/core/sds.h"
#include "tests/unit/sds/refusals/server.h"

static const uint64_t label_offsets[] = {SDS_LABEL_A_OFFSET, SDS_LABEL_B_OFFSET};

static void start_over(void)
{
	server_teardown(NULL);
	server_setup(NULL);
}

static uint64_t writes(void)
{
	return simdisk_counts(server.disk)->writes;
}

static bool is_open(void)
{
	return sds_device_store(server.s, DEVICE_ID);
}

static const Pb__DeviceFailed *failure(void)
{
	assert_non_null(server.failed);
	assert_false(is_open());
	assert_true(server.failed->device_failed->reason[0]);
	/* These would tell an operator nothing. */
	assert_string_not_equal(server.failed->device_failed->reason, strerror(EBADMSG));
	assert_string_not_equal(server.failed->device_failed->reason, strerror(EEXIST));
	assert_string_not_equal(server.failed->device_failed->reason, strerror(EOVERFLOW));
	return server.failed->device_failed;
}

static struct sds_label_full label_of(const Pb__Device *device)
{
	struct sds_label_full full = {
		.seq = 1, .label = {.device = device->id, .disk_bytes = SDS_DEVICE_MIN_BYTES}};

	memcpy(full.label.system, server.system.uuid.data, sizeof(full.label.system));
	memcpy(full.label.device_uuid, device->uuid.data, sizeof(full.label.device_uuid));
	assert_int_equal(sds_geo_compute(SDS_DEVICE_MIN_BYTES, NULL, &full.geo), 0);
	full.label.extents = full.geo.extents;
	return full;
}

static void put_label(unsigned copy, struct sds_label_full label)
{
	uint8_t block[ASH_BLOCK_BYTES];

	sds_label_encode(&label, block);
	simdisk_poke(server.disk, label_offsets[copy], block);
}

static void put_labels(struct sds_label_full label)
{
	put_label(0, label);
	put_label(1, label);
}

/* ------------------------------------------------------------ adding */

static void of_another_device(void)
{
	put_labels(label_of(&server.rival));
}

static void of_another_system(void)
{
	struct sds_label_full label = label_of(&server.rival);

	label.label.system[0]++;
	put_labels(label);
}

static void of_a_later_release(void)
{
	struct sds_label_full label = label_of(&server.rival);

	label.label.incompat = 1ULL << 63;
	put_labels(label);
}

static void with_damaged_labels(void)
{
	of_another_device();
	for (unsigned i = 0; i < 2; i++)
		simdisk_rot(server.disk, label_offsets[i], 1000);
}

static void with_unreadable_labels(void)
{
	for (unsigned i = 0; i < 2; i++)
		simdisk_medium_error(server.disk, label_offsets[i]);
}

static void too_small(void)
{
	simdisk_handle(server.disk)->bytes -= ASH_BLOCK_BYTES;
}

static void missing(void)
{
	server.open_result = -ENOENT;
}

static void not_erasable(void)
{
	server.clear_result = -EIO;
}

static void unencrypted(void)
{
	server.pool.require_encryption = true;
}

static void added_meanwhile(void)
{
	server.while_clearing = of_another_device;
}

static void an_order_overwrites_only_what_it_may(void **state)
{
	static const struct {
		void (*disk)(void);
		bool force_suffices;
	} cases[] = {
		{of_another_system, true},
		{of_a_later_release, true},
		{with_damaged_labels, true},
		{of_another_device, false},
		{with_unreadable_labels, false},
		{too_small, false},
		{missing, false},
		{not_erasable, false},
		{unencrypted, false},
		{added_meanwhile, false},
	};

	for (size_t i = 0; i < 2 * sizeof(cases) / sizeof(cases[0]); i++) {
		start_over();
		cases[i / 2].disk();
		server.device.force = i % 2;
		server_start();
		server_run(1000);
		if (server.device.force && cases[i / 2].force_suffices) {
			assert_true(is_open());
		} else {
			assert_int_equal(failure()->incarnation, 0);
			assert_int_equal(writes(), 0);
		}
	}
}

static int rival_formats(void *arg, const struct ash_disk_op *op)
{
	if (op->kind == ASH_DISK_FLUSH)
		of_another_device();
	return 0;
}

static void a_format_gives_way_to_a_later_one(void **state)
{
	uint8_t block[ASH_BLOCK_BYTES];
	struct sds_label_full label;

	simdisk_set_fault(server.disk, rival_formats, NULL);
	server_start();
	server_run(1000);
	failure();
	simdisk_peek(server.disk, SDS_LABEL_A_OFFSET, block);
	assert_int_equal(sds_label_decode(block, &label), 0);
	assert_int_equal(label.label.device, RIVAL_ID);
}

/* ------------------------------------------------------------ opening */

static void add_and_kill(void)
{
	server_add_device();
	server_kill();
}

static void in_another_system(void)
{
	server.system.uuid = server.peer.uuid;
}

static void moved(void)
{
	server.device.sds = PEER_ID;
}

static void replaced(void)
{
	server.device.uuid = server.peer.uuid;
}

static void evicted(void)
{
	server.device.out = (char *)"it is slow";
}

static void rolled_back(void)
{
	server.device.incarnation++;
}

static void of_another_opening(void)
{
	server.nonce[0]++;
}

static void refused_by_the_mdm(void)
{
	server.check_code = ASH_E_DENIED;
}

static void with_two_owners(void)
{
	struct sds_label_full label = label_of(&server.rival);

	for (unsigned i = 0; i < 2; i++) {
		label.label.device_uuid[1]++;
		put_label(i, label);
	}
}

static void a_disk_that_is_not_the_devices_own_is_not_written(void **state)
{
	static void (*const cases[])(void) = {
		in_another_system, moved,	replaced,	    evicted,
		rolled_back,	   unencrypted, of_another_opening, refused_by_the_mdm,
		with_two_owners,   NULL};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		uint64_t before;

		start_over();
		add_and_kill();
		if (cases[i])
			cases[i]();
		before = writes();
		server_restart();
		server_run(1000);
		assert_int_equal(is_open(), !cases[i]);
		assert_int_equal(writes() > before, !cases[i]);
	}
}

/* The opening would overwrite the evidence of a rollback. */
static void a_disk_is_not_opened_before_the_mdm_has_checked_it(void **state)
{
	uint64_t before;

	add_and_kill();
	before = writes();
	server.check_result = -ETIMEDOUT;
	server_restart();
	server_run(1000);
	assert_in_range(server.checks, 2, 6);
	server.check_result = 0;
	server.check_code = ASH_E_UNREACHABLE;
	server_run(1000);
	assert_int_equal(writes(), before);
	server.check_code = 0;
	server_run(1000);
	assert_true(is_open());
}

/* The MDM compares this id to tell whether a volatile cache has kept its power. */
static void a_replugged_disk_opens_as_if_its_host_had_booted(void **state)
{
	uint8_t before[16];

	server_add_device();
	memcpy(before, sds_store_label(sds_device_store(server.s, DEVICE_ID))->boot_id,
	       sizeof(before));
	for (unsigned replugged = 0; replugged < 2; replugged++) {
		const struct sds_label *label;

		server_kill();
		simdisk_handle(server.disk)->appearance += replugged;
		server_restart();
		server_run(1000);
		assert_true(is_open());
		label = sds_store_label(sds_device_store(server.s, DEVICE_ID));
		assert_int_equal(memcmp(label->boot_id, before, sizeof(before)) != 0, replugged);
	}
}

static void a_reopened_device_outwaits_the_leases_of_its_last_opening(void **state)
{
	uint64_t killed_ns;

	add_and_kill();
	killed_ns = server.w.now_ns;
	server_restart();
	server_run(500);
	assert_true(is_open());
	assert_true(dev_by_id(server.s, DEVICE_ID)->serve_ns >=
		    killed_ns + server.system.lease_ms * 1500000ULL);
}

static void a_disk_that_has_shrunk_is_not_called_damaged(void **state)
{
	add_and_kill();
	simdisk_handle(server.disk)->bytes /= 2;
	server_restart();
	server_run(1000);
	assert_int_equal(failure()->cause, ash_cause_stated(ASH_CAUSE_OTHER));
}

static int fail_kind(void *kind, const struct ash_disk_op *op)
{
	return op->kind == *(const unsigned *)kind ? -EIO : 0;
}

/* That cause has the operator accept a loss of data, and then makes the SDS salvage the disk. */
static void a_disk_that_refuses_writes_or_flushes_is_not_called_damaged(void **state)
{
	for (unsigned i = 0; i < 4; i++) {
		unsigned kind = i % 2 ? ASH_DISK_FLUSH : ASH_DISK_WRITE;

		start_over();
		add_and_kill();
		server.device.rollback_accepted = i / 2;
		simdisk_set_fault(server.disk, fail_kind, &kind);
		server_restart();
		server_run(1000);
		assert_int_equal(failure()->cause, ash_cause_stated(ASH_CAUSE_OTHER));
		server_kill();
		server_restart();
		server_run(1000);
		assert_true(is_open());
		assert_false(dev_by_id(server.s, DEVICE_ID)->salvaged);
	}
}

/* Return: the shell is to give the disk new labels, as that of the missing device. */
static bool is_relabelled(const char *path, struct sds_traces traces)
{
	struct sds_relabel order;

	sds_owners_add(&traces.owners, server.device.uuid.data, server.device.incarnation, 1);
	return dev_disk_unrecognized(server.s, path, &traces, &order);
}

static void a_disk_that_may_only_contain_the_device_or_its_cache_is_not_relabelled(void **state)
{
	struct sds_traces with_table = {0};

	add_and_kill();
	server.device.rollback_accepted = true;
	server_start();
	server_run(1000);
	sds_owners_add(&with_table.tables, server.device.uuid.data, server.device.incarnation, 1);
	assert_true(is_relabelled(DISK_PATH, (struct sds_traces){0}));
	assert_true(is_relabelled("/dev/b", with_table));
	assert_false(is_relabelled("/dev/b", (struct sds_traces){0}));
	with_table.first_label_valid = true;
	assert_false(is_relabelled("/dev/b", with_table));
}

/* ------------------------------------------------------------ caches */

static void order_cache(Pb__CacheMode mode)
{
	server.cache.mode = mode;
	server.cache.order = server.version + 1;
	server.device.cache = &server.cache;
	server_publish();
	server_run(2000);
}

static const Pb__MediaReport *cache_report(void)
{
	assert_int_equal(server.heartbeat->heartbeat->n_devices, 1);
	return server.heartbeat->heartbeat->devices[0]->media;
}

static void bind_cache(void)
{
	server_add_device();
	order_cache(PB__CACHE_MODE__CACHE_WRITE_BACK);
	assert_true(cache_report()->bound);
}

static void a_share_that_does_not_open_is_reported_and_not_asked_for_again(void **state)
{
	server_add_device();
	server.share_hangs = true;
	order_cache(PB__CACHE_MODE__CACHE_READ);
	assert_int_equal(cache_report()->state, PB__CACHE_STATE__CACHE_PENDING);
	server_run(30000);
	assert_int_equal(cache_report()->state, PB__CACHE_STATE__CACHE_FAILED);
	server.share_hangs = false;
	server_run(2000);
	assert_int_equal(cache_report()->state, PB__CACHE_STATE__CACHE_ACTIVE);
}

static void expect_lost_cache(enum ash_cause cause)
{
	uint64_t before = writes();

	server_restart();
	server_run(30000);
	assert_true(failure()->cache_lost);
	assert_int_equal(failure()->cause, ash_cause_stated(cause));
	assert_int_equal(writes(), before);
}

static void a_device_does_not_wait_forever_for_its_share_to_open(void **state)
{
	bind_cache();
	server_kill();
	server.share_hangs = true;
	expect_lost_cache(ASH_CAUSE_CACHE_LOST);
}

static void a_device_does_not_wait_forever_for_a_hung_ssd(void **state)
{
	bind_cache();
	server_kill();
	server.w.second_hangs = true;
	expect_lost_cache(ASH_CAUSE_CACHE_LOST);
}

static void a_device_does_not_open_with_a_share_of_another_binding(void **state)
{
	uint8_t header[ASH_BLOCK_BYTES];

	bind_cache();
	simdisk_peek(server.ssd, 0, header);
	order_cache(PB__CACHE_MODE__CACHE_READ);
	order_cache(PB__CACHE_MODE__CACHE_WRITE_BACK);
	server_kill();
	simdisk_poke(server.ssd, 0, header);
	expect_lost_cache(ASH_CAUSE_CACHE_DAMAGED);
}

static void written(struct sds_store_op *op, int status)
{
	assert_int_equal(status, 0);
}

static int refuse_data(void *error, const struct ash_disk_op *op)
{
	return op->kind == ASH_DISK_WRITE && *(const char *)op->iov[0].iov_base == 'd'
		       ? *(const int *)error
		       : 0;
}

static void a_cache_that_cannot_drain_stays_bound_and_says_why(void **state)
{
	_Alignas(ASH_BLOCK_BYTES) static uint8_t data[ASH_BLOCK_BYTES];
	int errors[] = {-ENOSPC, -EIO, 0};

	memset(data, 'd', sizeof(data));
	for (unsigned i = 0; i < 3; i++) {
		uint32_t crc = ash_crc32c(data, sizeof(data));
		struct sds_store_op op = {.kind = SDS_STORE_WRITE,
					  .node = 1,
					  .blocks = 1,
					  .data = data,
					  .crc = &crc,
					  .buf_index = -1,
					  .done = written};
		uint8_t line[ASH_BLOCK_BYTES];

		start_over();
		bind_cache();
		simdisk_set_fault(server.disk, refuse_data, errors[i] ? &errors[i] : errors);
		sds_store_submit(sds_device_store(server.s, DEVICE_ID), &op);
		server_run(100);
		for (uint64_t at = 0; !errors[i] && at < simdisk_handle(server.ssd)->bytes;
		     at += sizeof(line)) {
			simdisk_peek(server.ssd, at, line);
			if (!memcmp(line, data, sizeof(line)))
				simdisk_medium_error(server.ssd, at);
		}
		order_cache(PB__CACHE_MODE__CACHE_OFF);
		assert_int_equal(cache_report()->state, PB__CACHE_STATE__CACHE_DRAINING);
		assert_true(cache_report()->bound && cache_report()->error[0]);
	}
}

static void a_device_does_not_open_with_a_share_without_a_header(void **state)
{
	bind_cache();
	server_kill();
	simdisk_rot(server.ssd, 0, 3);
	expect_lost_cache(ASH_CAUSE_CACHE_DAMAGED);
}

static bool out_of_memory;

// NOLINTBEGIN(bugprone-reserved-identifier): the linker's names
void *__real_aligned_alloc(size_t alignment, size_t bytes);
void *__wrap_aligned_alloc(size_t alignment, size_t bytes);

void *__wrap_aligned_alloc(size_t alignment, size_t bytes)
{
	return out_of_memory ? NULL : __real_aligned_alloc(alignment, bytes);
}
// NOLINTEND(bugprone-reserved-identifier)

static void a_cache_that_lacks_memory_is_reported_and_tried_again(void **state)
{
	server_add_device();
	out_of_memory = true;
	order_cache(PB__CACHE_MODE__CACHE_READ);
	out_of_memory = false;
	assert_int_equal(cache_report()->state, PB__CACHE_STATE__CACHE_FAILED);
	server_run(120000);
	assert_int_equal(cache_report()->state, PB__CACHE_STATE__CACHE_ACTIVE);
}

/* The journal would tell the next open about this one. */
static int write_only_first_label(void *arg, const struct ash_disk_op *op)
{
	return op->kind == ASH_DISK_WRITE && op->offset != SDS_LABEL_A_OFFSET ? -ENODEV : 0;
}

static int lose_first_label_after_probe(void *arg, const struct ash_disk_op *op)
{
	unsigned *reads = arg;

	if (op->kind != ASH_DISK_READ || op->offset > SDS_LABEL_A_OFFSET)
		return 0;
	return ++*reads > 1 ? -EIO : 0;
}

static void an_open_exceeds_the_incarnation_that_the_probe_has_found(void **state)
{
	uint8_t block[ASH_BLOCK_BYTES];
	struct sds_label_full first;
	unsigned reads = 0;
	uint64_t probed;

	server_add_device();
	server_kill();
	simdisk_set_fault(server.disk, write_only_first_label, NULL);
	server_restart();
	server_run(200);
	server_kill();
	simdisk_peek(server.disk, SDS_LABEL_A_OFFSET, block);
	assert_int_equal(sds_label_decode(block, &first), 0);
	probed = first.label.incarnation;
	assert_int_equal(probed, 2);
	simdisk_set_fault(server.disk, lose_first_label_after_probe, &reads);
	server_restart();
	server_run(200);
	assert_true(reads > 1 && is_open());
	assert_int_equal(sds_store_label(sds_device_store(server.s, DEVICE_ID))->incarnation,
			 probed + 1);
	simdisk_set_fault(server.disk, NULL, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SERVER_TEST(an_order_overwrites_only_what_it_may),
		SERVER_TEST(a_format_gives_way_to_a_later_one),
		SERVER_TEST(an_open_exceeds_the_incarnation_that_the_probe_has_found),
		SERVER_TEST(a_disk_that_is_not_the_devices_own_is_not_written),
		SERVER_TEST(a_disk_is_not_opened_before_the_mdm_has_checked_it),
		SERVER_TEST(a_replugged_disk_opens_as_if_its_host_had_booted),
		SERVER_TEST(a_reopened_device_outwaits_the_leases_of_its_last_opening),
		SERVER_TEST(a_disk_that_has_shrunk_is_not_called_damaged),
		SERVER_TEST(a_disk_that_refuses_writes_or_flushes_is_not_called_damaged),
		SERVER_TEST(a_disk_that_may_only_contain_the_device_or_its_cache_is_not_relabelled),
		SERVER_TEST(a_share_that_does_not_open_is_reported_and_not_asked_for_again),
		SERVER_TEST(a_device_does_not_wait_forever_for_its_share_to_open),
		SERVER_TEST(a_device_does_not_wait_forever_for_a_hung_ssd),
		SERVER_TEST(a_device_does_not_open_with_a_share_of_another_binding),
		SERVER_TEST(a_cache_that_cannot_drain_stays_bound_and_says_why),
		SERVER_TEST(a_device_does_not_open_with_a_share_without_a_header),
		SERVER_TEST(a_cache_that_lacks_memory_is_reported_and_tried_again),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
