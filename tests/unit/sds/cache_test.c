// SPDX-License-Identifier: MIT
/* The disk cache, with operations sent to it beside an idle store. Power cuts: store_crash.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "common/base/crc.h"
#include "sds/core/cache/cache_format.h"
#include "tests/unit/sds/store_rig.h"

#define FIRST 8192U /* a block among the extents, which the store does not use */
#define BLOCKS 2048U
#define SSD_BLOCKS 600U
#define SECOND 1000000000ULL

struct io {
	struct ash_disk_op op;
	uint8_t *data;
	bool done;
	int result;
};

static struct rig r;
static uint32_t version[BLOCKS], last_version;

static struct sds_dcache_stats stats(void)
{
	struct sds_dcache_stats s;

	sds_dcache_stats(r.dcache, &s);
	return s;
}

/* So many pulses, 20 ms apart. */
static void pulse(unsigned count)
{
	while (count-- > 0) {
		r.w.port.turn_ns = r.w.now_ns += SECOND / 50;
		sds_dcache_pulse(r.dcache);
		while (r.w.tasks || simdisk_handle(r.disk)->inflight ||
		       (simdisk_handle(r.ssd)->inflight && !r.w.second_hangs))
			simworld_step(&r.w);
		ash_timers_run(&r.w.timers, r.w.now_ns);
	}
}

static void set_mode(enum sds_dcache_mode mode)
{
	sds_dcache_set_mode(r.dcache, mode);
	pulse(10);
	assert_int_equal(stats().mode, mode);
}

static void begin(enum sds_dcache_mode mode, bool write_back)
{
	memset(version, 0, sizeof(version));
	rig_init(&r, 7, 64 << 20, write_back);
	r.ssd = simdisk_new_second(&r.w, (uint64_t)SSD_BLOCKS * ASH_BLOCK_BYTES, true);
	assert_int_equal(rig_format(&r, &(struct sds_format_params){.extents = 50}), 0);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(mode ? rig_attach_cache(&r) : 0, 0);
	set_mode(mode);
}

static void io_done(struct ash_disk_op *op, int result)
{
	struct io *io = op->owner;

	io->done = true;
	io->result = result;
}

/* Every word of a block holds its version. */
static void io_start(struct io *io, unsigned kind, unsigned first, unsigned count)
{
	size_t bytes = (size_t)count * ASH_BLOCK_BYTES;

	*io = (struct io){.data = sds_aligned(bytes)};
	for (size_t i = 0; kind == ASH_DISK_WRITE && i < count; i++) {
		version[first + i] = ++last_version;
		for (size_t at = 0; at < ASH_BLOCK_BYTES; at += 4)
			memcpy(io->data + i * ASH_BLOCK_BYTES + at, &last_version, 4);
	}
	io->op = (struct ash_disk_op){.kind = (uint8_t)kind,
				      .iovcnt = 1,
				      .offset = (uint64_t)(FIRST + first) * ASH_BLOCK_BYTES,
				      .bytes = bytes,
				      .iov = &io->op.iov1,
				      .iov1 = {io->data, bytes},
				      .done = io_done,
				      .owner = io};
	ash_disk_submit(sds_dcache_disk(r.dcache), &io->op);
}

static int io_end(struct io *io)
{
	const uint32_t *want = &version[io->op.offset / ASH_BLOCK_BYTES - FIRST];

	assert_true(simworld_until(&r.w, &io->done, RIG_STEPS));
	for (size_t at = 0; !io->result && at < io->op.bytes; at += 512)
		assert_true(!memcmp(io->data + at, &want[at / ASH_BLOCK_BYTES], 4));
	free(io->data);
	return io->result;
}

static int io(unsigned kind, unsigned first, unsigned count)
{
	struct io one;

	io_start(&one, kind, first, count);
	return io_end(&one);
}

static void check_all(void)
{
	for (unsigned first = 0; first < BLOCKS; first += 256)
		assert_int_equal(io(ASH_DISK_READ, first, 256), 0);
}

static void check_disk_alone(void)
{
	uint8_t page[ASH_BLOCK_BYTES];

	for (unsigned i = 0; i < BLOCKS; i++) {
		simdisk_peek(r.disk, (uint64_t)(FIRST + i) * ASH_BLOCK_BYTES, page);
		assert_true(!memcmp(page, &version[i], 4));
	}
}

/* More at a time than the cache has requests, in separate ranges. */
static void mixed_load(unsigned rounds)
{
	static struct io ios[256];

	while (rounds-- > 0) {
		unsigned width = 8U << ash_prng_below(&r.w.rng, 5), count = BLOCKS / width;

		for (unsigned i = 0; i < count; i++) {
			unsigned at = (unsigned)ash_prng_below(&r.w.rng, width);

			io_start(&ios[i], 1 + (unsigned)ash_prng_below(&r.w.rng, 2), i * width + at,
				 1 + (unsigned)ash_prng_below(&r.w.rng, width - at));
		}
		for (unsigned i = 0; i < count; i++)
			assert_int_equal(io_end(&ios[i]), 0);
	}
}

static void contents_are_current_in_every_mode(void **state)
{
	begin(SDS_DCACHE_READ, true);
	mixed_load(20);
	check_disk_alone();
	set_mode(SDS_DCACHE_WRITE_BACK);
	mixed_load(20);
	assert_true(stats().dirty_bytes && stats().write_hits && stats().write_misses &&
		    stats().read_hits);
	rig_kill(&r);
	assert_int_equal(rig_open(&r), 0);
	assert_true(stats().dirty_bytes);
	check_all();
	sds_dcache_set_mode(r.dcache, SDS_DCACHE_OFF);
	mixed_load(5);
	set_mode(SDS_DCACHE_OFF);
	check_disk_alone();
	assert_int_equal(sds_store_label(r.store)->incompat & SDS_INCOMPAT_CACHED, 0);
	assert_int_equal(sds_dcache_attach_ram(r.dcache, 4 << 20), 0);
	set_mode(SDS_DCACHE_READ);
	mixed_load(20);
	assert_true(stats().read_hits);
	check_disk_alone();
	assert_int_equal(rig_close(&r), 0);
	rig_done(&r);
}

static void an_idle_disk_drains_and_hits_stay_off_it(void **state)
{
	uint64_t reads;

	begin(SDS_DCACHE_WRITE_BACK, true);
	for (unsigned i = 0; i < 20; i++)
		assert_int_equal(io(ASH_DISK_WRITE, i * 100, 2), 0);
	assert_int_equal(stats().write_hits, 20);
	pulse(5);
	assert_int_equal(stats().dirty_bytes, 0);
	check_disk_alone();
	reads = simdisk_counts(r.disk)->reads;
	assert_int_equal(io(ASH_DISK_READ, 300, 2), 0);
	assert_int_equal(simdisk_counts(r.disk)->reads, reads);
	assert_int_equal(stats().served.work, 21);
	rig_done(&r);
}

static void a_corrupt_read_cache_costs_nothing(void **state)
{
	begin(SDS_DCACHE_READ, true);
	assert_int_equal(io(ASH_DISK_WRITE, 5, 1), 0);
	assert_int_equal(io(ASH_DISK_READ, 5, 1), 0);
	pulse(1);
	for (uint64_t block = 0; block < SSD_BLOCKS; block++)
		simdisk_rot(r.ssd, block * ASH_BLOCK_BYTES, 0);
	assert_int_equal(io(ASH_DISK_READ, 5, 1), 0);
	assert_int_equal(stats().errors, 1);
	assert_true(!stats().error && !r.store->failed);
	rig_done(&r);
}

static void a_hung_read_cache_is_abandoned(void **state)
{
	struct io hit;

	begin(SDS_DCACHE_READ, true);
	assert_int_equal(io(ASH_DISK_WRITE, 5, 1), 0);
	assert_int_equal(io(ASH_DISK_READ, 5, 1), 0);
	pulse(1);
	r.w.second_hangs = true;
	io_start(&hit, ASH_DISK_READ, 5, 1);
	pulse(45);
	assert_true(!hit.done);
	pulse(10);
	assert_int_equal(io_end(&hit), 0);
	assert_int_equal(stats().error, -ETIMEDOUT);
	assert_int_equal(rig_close(&r), 0);
	r.w.second_hangs = false;
	while (simworld_step(&r.w))
		;
	assert_true(ash_list_empty(&r.retired));
	rig_done(&r);
}

static int fail_all(void *arg, const struct ash_disk_op *op)
{
	return -ENODEV;
}

static void a_lost_write_back_cache_fails_the_store(void **state)
{
	begin(SDS_DCACHE_WRITE_BACK, true);
	assert_int_equal(io(ASH_DISK_WRITE, 5, 1), 0);
	simdisk_set_fault(r.ssd, fail_all, NULL);
	assert_int_equal(io(ASH_DISK_READ, 0, 256), -ENODEV);
	assert_int_equal(io(ASH_DISK_READ, 5, 1), -ENODEV);
	assert_true(r.store->failed && stats().bound);
	rig_cut(&r);
	assert_int_equal(rig_open(&r), 0);
	check_all();
	rig_cut(&r);
	simdisk_clear(r.ssd);
	assert_int_equal(rig_open(&r), -ESTALE);
	rig_done(&r);
}

/* Exchanges the first @blocks of @disk with @image. */
static void swap_image(struct simdisk *disk, uint8_t *image, unsigned blocks, bool restore)
{
	uint8_t page[ASH_BLOCK_BYTES];

	for (size_t at = 0; at < (size_t)blocks * ASH_BLOCK_BYTES; at += ASH_BLOCK_BYTES) {
		simdisk_peek(disk, at, page);
		if (restore)
			simdisk_poke(disk, at, image + at);
		memcpy(image + at, page, sizeof(page));
	}
}

static void an_older_image_of_either_disk_is_refused(void **state)
{
	static uint8_t ssd[SSD_BLOCKS * ASH_BLOCK_BYTES], labels[512 * ASH_BLOCK_BYTES];

	begin(SDS_DCACHE_WRITE_BACK, true);
	swap_image(r.ssd, ssd, SSD_BLOCKS, false);
	swap_image(r.disk, labels, 512, false);
	for (unsigned i = 0; i < 30; i++) {
		assert_int_equal(io(ASH_DISK_WRITE, 5, 1), 0);
		pulse(50);
	}
	rig_cut(&r);
	swap_image(r.ssd, ssd, SSD_BLOCKS, true);
	assert_int_equal(rig_open(&r), -ESTALE);
	rig_cut(&r);
	swap_image(r.ssd, ssd, SSD_BLOCKS, true);
	swap_image(r.disk, labels, 512, true);
	assert_int_equal(rig_open(&r), -ESTALE);
	rig_cut(&r);
	swap_image(r.disk, labels, 512, true);
	assert_int_equal(rig_open(&r), 0);
	check_all();
	rig_cut(&r);
	simdisk_rot(r.ssd, ASH_BLOCK_BYTES, 77);
	assert_int_equal(rig_open(&r), -EBADMSG);
	rig_done(&r);
}

static int fail_block_5(void *arg, const struct ash_disk_op *op)
{
	bool forced_only = arg;

	return op->kind == ASH_DISK_WRITE && op->offset == (FIRST + 5ULL) * ASH_BLOCK_BYTES &&
			       (op->fua || !forced_only)
		       ? -EIO
		       : 0;
}

/* The cache drops a refused block that the store does not use. */
static void give_block_5_to_the_store(void)
{
	uint64_t block = FIRST + 5 - r.store->label.geo.data_offset / ASH_BLOCK_BYTES;

	memset(r.data, 1, ASH_BLOCK_BYTES);
	r.crc[0] = ash_crc32c(r.data, ASH_BLOCK_BYTES);
	for (unsigned chunk = 0; chunk <= block / ASH_CHUNK_BLOCKS; chunk++)
		assert_int_equal(rig_op(&r, SDS_STORE_WRITE, 1, chunk, block % ASH_CHUNK_BLOCKS, 1),
				 0);
	pulse(100);
}

static void a_block_that_cannot_be_drained_stays_cached(void **state)
{
	for (unsigned write_back = 0; write_back < 2; write_back++) {
		begin(SDS_DCACHE_WRITE_BACK, write_back);
		give_block_5_to_the_store();
		simdisk_set_fault(r.disk, fail_block_5, NULL);
		assert_int_equal(io(ASH_DISK_WRITE, 5, 1), 0);
		assert_int_equal(io(ASH_DISK_WRITE, 500, 1), 0);
		sds_dcache_set_mode(r.dcache, SDS_DCACHE_OFF);
		pulse(200);
		assert_true(stats().bound && !r.store->failed);
		assert_int_equal(stats().dirty_bytes, ASH_BLOCK_BYTES);
		assert_int_equal(stats().drain_error, -EIO);
		check_all();
		simdisk_set_fault(r.disk, NULL, NULL);
		pulse(100);
		assert_int_equal(stats().mode, SDS_DCACHE_OFF);
		check_disk_alone();
		rig_done(&r);
	}
}

static void a_lost_volatile_cache_reaches_the_label(void **state)
{
	begin(SDS_DCACHE_WRITE_BACK, true);
	simdisk_set_fault(r.disk, fail_block_5, &r);
	assert_int_equal(io(ASH_DISK_WRITE, 5, 1), 0);
	pulse(5);
	assert_true(r.store->failed && stats().disk_failed);
	rig_cut(&r);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(r.store->label.cache_losses, 1);
	check_all();
	rig_done(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(contents_are_current_in_every_mode),
		cmocka_unit_test(an_idle_disk_drains_and_hits_stay_off_it),
		cmocka_unit_test(a_corrupt_read_cache_costs_nothing),
		cmocka_unit_test(a_hung_read_cache_is_abandoned),
		cmocka_unit_test(a_lost_write_back_cache_fails_the_store),
		cmocka_unit_test(an_older_image_of_either_disk_is_refused),
		cmocka_unit_test(a_block_that_cannot_be_drained_stays_cached),
		cmocka_unit_test(a_lost_volatile_cache_reaches_the_label),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
