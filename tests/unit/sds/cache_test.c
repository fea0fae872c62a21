// SPDX-License-Identifier: MIT
/* The disk cache, with operations sent to it beside an idle store. Power cuts: store_crash.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "common/base/crc.h"
#include "sds/core/cache/cache_int.h"
#include "tests/unit/base/pause.h"
#include "tests/unit/rule_switch.h"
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

static void a_pause_of_the_process_does_not_stop_a_read_cache(void **state)
{
	struct io hit;

	begin(SDS_DCACHE_READ, true);
	assert_int_equal(io(ASH_DISK_WRITE, 5, 1), 0);
	assert_int_equal(io(ASH_DISK_READ, 5, 1), 0);
	pulse(1);
	r.w.second_hangs = true;
	io_start(&hit, ASH_DISK_READ, 5, 1);
	pause_turn(&r.w.port.clock, &r.w.now_ns, 60 * SECOND);
	pulse(10);
	assert_true(!hit.done);
	r.w.second_hangs = false;
	assert_int_equal(io_end(&hit), 0);
	assert_int_equal(stats().error, 0);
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
	assert_int_equal(rig_open(&r), -EBADMSG);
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
	assert_int_equal(rig_open(&r), -EBADMSG);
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

/* Every third block, so that they form no stream. Return: the hits. */
static uint64_t read_spread(unsigned count)
{
	uint64_t before = stats().read_hits;

	for (unsigned i = 0; i < count; i++)
		assert_int_equal(io(ASH_DISK_READ, 3 * i, 1), 0);
	pulse(1);
	return stats().read_hits - before;
}

static void begin_warm(enum sds_dcache_mode mode, unsigned lines)
{
	begin(mode, true);
	r.keeps = r.resumes = true;
	for (unsigned i = 0; i < lines; i++)
		assert_int_equal(io(ASH_DISK_WRITE, 3 * i, 1), 0);
	pulse(50);
	read_spread(lines);
}

static void reboot(enum sds_dcache_mode mode)
{
	assert_int_equal(rig_close(&r), 0);
	rig_cut(&r);
	assert_int_equal(rig_open(&r), 0);
	sds_dcache_set_mode(r.dcache, mode);
}

static void clean_lines_survive_a_reboot_but_no_crash(void **state)
{
	for (enum sds_dcache_mode mode = SDS_DCACHE_READ; mode <= SDS_DCACHE_WRITE_BACK; mode++) {
		begin_warm(mode, 400);
		for (unsigned i = 0; i < 2; i++) {
			reboot(mode);
			assert_int_equal(stats().warm, SDS_WARM_KEPT);
			assert_int_equal(stats().kept_bytes, r.saved.clean_bytes);
			assert_int_equal(stats().dropped_bytes, 0);
			assert_int_equal(read_spread(400), 400);
		}
		rig_kill(&r);
		assert_int_equal(rig_open(&r), 0);
		assert_int_equal(stats().warm, SDS_WARM_NO_LIST);
		assert_int_equal(read_spread(400), 0);
		check_all();
		rig_done(&r);
	}
}

static int refuse_writes(void *arg, const struct ash_disk_op *op)
{
	return op->kind == ASH_DISK_WRITE && op->offset >= (uint64_t)FIRST * ASH_BLOCK_BYTES
		       ? -ENOSPC
		       : 0;
}

static void lines_that_were_dirty_at_a_crash_are_kept_later(void **state)
{
	begin_warm(SDS_DCACHE_WRITE_BACK, 0);
	simdisk_set_fault(r.disk, refuse_writes, NULL);
	for (unsigned i = 0; i < 50; i++)
		assert_int_equal(io(ASH_DISK_WRITE, 3 * i, 1), 0);
	rig_cut(&r);
	simdisk_set_fault(r.disk, NULL, NULL);
	assert_int_equal(rig_open(&r), 0);
	assert_true(stats().dirty_bytes >= 50 * ASH_BLOCK_BYTES);
	set_mode(SDS_DCACHE_WRITE_BACK);
	pulse(50);
	assert_int_equal(stats().dirty_bytes, 0);
	reboot(SDS_DCACHE_WRITE_BACK);
	assert_int_equal(read_spread(50), 50);
	rig_done(&r);
}

static void a_full_cache_loses_only_the_place_of_its_list(void **state)
{
	begin_warm(SDS_DCACHE_READ, 650);
	assert_int_equal(stats().used_bytes, stats().bytes);
	reboot(SDS_DCACHE_READ);
	assert_int_equal(stats().dropped_bytes, 2 * ASH_BLOCK_BYTES);
	assert_int_equal(stats().kept_bytes, r.saved.listed_bytes);
	mixed_load(10);
	rig_done(&r);
}

static void a_disk_that_was_used_without_its_cache_starts_cold(void **state)
{
	begin_warm(SDS_DCACHE_READ, 100);
	r.resumes = false;
	reboot(SDS_DCACHE_READ);
	assert_int_equal(io(ASH_DISK_WRITE, 3, 1), 0);
	r.resumes = true;
	reboot(SDS_DCACHE_READ);
	assert_int_equal(stats().warm, SDS_WARM_OUTDATED);
	assert_int_equal(stats().dropped_bytes, r.saved.clean_bytes);
	assert_int_equal(read_spread(100), 0);

	r.resumes = false;
	reboot(SDS_DCACHE_READ);
	assert_int_equal(rig_attach_cache(&r), 0);
	set_mode(SDS_DCACHE_READ);
	assert_int_equal(stats().warm, SDS_WARM_LATE);
	assert_int_equal(read_spread(100), 0);
	rig_done(&r);
}

/* More of them than would fail the SSD, and with it the device. */
static void damaged_kept_lines_are_only_dropped(void **state)
{
	begin_warm(SDS_DCACHE_WRITE_BACK, 100);
	assert_int_equal(stats().dirty_bytes, 0);
	assert_int_equal(rig_close(&r), 0);
	for (uint64_t block = 3; block < 3 + 100; block++)
		simdisk_rot(r.ssd, block * ASH_BLOCK_BYTES, 0);
	assert_int_equal(rig_open(&r), 0);
	sds_dcache_set_mode(r.dcache, SDS_DCACHE_WRITE_BACK);
	read_spread(100);
	assert_true(stats().dropped_bytes > 90 * ASH_BLOCK_BYTES);
	assert_true(!stats().errors && !r.store->failed);
	read_spread(100);
	assert_int_equal(read_spread(100), 100);
	rig_done(&r);
}

static void a_hung_ssd_delays_a_stop_and_a_start_by_seconds(void **state)
{
	uint64_t start_ns;

	begin_warm(SDS_DCACHE_READ, 100);
	r.w.second_hangs = true;
	start_ns = r.w.now_ns;
	assert_int_equal(rig_close(&r), 0);
	assert_int_equal(r.saved.error, -ETIMEDOUT);
	assert_true(r.w.now_ns < start_ns + 4 * SECOND);
	rig_cut(&r);
	rig_open_begin(&r, 100);
	pulse(200);
	assert_true(r.flag);
	assert_int_equal(r.result, -ETIMEDOUT);
	check_all();
	rig_done(&r);
}

static struct {
	const struct ash_disk_ops *real;
	struct ash_disk_ops ops;
	struct ash_disk *disk;
	uint64_t offset;
	struct ash_disk_op *op;
} held;

static void submit_or_hold(struct ash_disk *disk, struct ash_disk_op *op)
{
	if (disk == held.disk && op->kind == ASH_DISK_WRITE && op->offset == held.offset)
		held.op = op;
	else
		held.real->submit(disk, op);
}

/* Writes of @block never reach @disk. */
static void hold(struct simdisk *disk, uint64_t block)
{
	held.disk = simdisk_handle(disk);
	held.real = held.real ? held.real : held.disk->ops;
	held.ops = *held.real;
	held.ops.submit = submit_or_hold;
	held.disk->ops = &held.ops;
	held.offset = block * ASH_BLOCK_BYTES;
	held.op = NULL;
}

/* The last line is clean, but the table on the SSD still lists it when the power goes. */
static void the_list_waits_for_the_last_write_back(void **state)
{
	struct ash_disk_op *write_back;

	begin_warm(SDS_DCACHE_WRITE_BACK, 10);
	hold(r.disk, FIRST + 500);
	r.dcache->tier->lines.hand = r.dcache->tier->lines.count - 1;
	assert_int_equal(io(ASH_DISK_WRITE, 500, 1), 0);
	pulse(20);
	write_back = held.op;
	assert_non_null(write_back);
	rig_close_begin(&r);
	while (!sds_store_label(r.store)->clean)
		rig_close_step(&r);
	hold(r.ssd, 2);
	simdisk_poke(r.disk, write_back->offset, write_back->iov->iov_base);
	write_back->done(write_back, 0);
	assert_non_null(held.op);
	for (unsigned i = 0; i < 50; i++)
		rig_close_step(&r);
	rig_cut(&r);
	held.disk = NULL;
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(io(ASH_DISK_READ, 500, 1), 0);
	rig_done(&r);
}

/* Each transfer of the list, which is at the end of the SSD, takes the time at @arg. */
static int crawl(void *arg, const struct ash_disk_op *op)
{
	if (op->offset > simdisk_handle(r.ssd)->bytes / 100 * 99)
		r.w.port.turn_ns = r.w.now_ns += *(uint64_t *)arg;
	return 0;
}

/* Without I/O, which would need the memory of the whole SSD. */
static void fill_index(struct dc_lines *l)
{
	for (uint32_t slot = 0; slot < l->count; slot++) {
		dc_line_reserve_at(l, slot, FIRST + slot);
		dc_line_set(l, slot, DC_CLEAN);
		l->line[slot].crc_known = 1;
	}
}

/* A list of 8 MB stands for a larger one on a faster SSD. Return: the share that was kept. */
static double restart_slowly(uint64_t write_ns, uint64_t read_ns)
{
	uint64_t start_ns;
	double kept;

	rig_init(&r, 7, 4ULL << 30, true);
	r.ssd = simdisk_new_second(&r.w, 3ULL << 30, true);
	r.keeps = r.resumes = true;
	assert_int_equal(rig_format(&r, &(struct sds_format_params){.extents = 50}), 0);
	assert_int_equal(rig_open(&r), 0);
	set_mode(SDS_DCACHE_READ);
	for (uint32_t slot = 0; slot < r.dcache->tier->lines.high; slot++)
		dc_line_set(&r.dcache->tier->lines, slot, DC_FREE);
	fill_index(&r.dcache->tier->lines);
	simdisk_set_fault(r.ssd, crawl, &write_ns);
	start_ns = r.w.now_ns;
	assert_int_equal(rig_close(&r), 0);
	assert_true(!r.saved.error && r.w.now_ns < start_ns + 8 * SECOND);
	simdisk_set_fault(r.ssd, crawl, &read_ns);
	start_ns = r.w.now_ns;
	assert_int_equal(rig_open(&r), 0);
	assert_true(r.w.now_ns < start_ns + 15 * SECOND);
	assert_int_equal(stats().kept_bytes + stats().dropped_bytes, r.saved.clean_bytes);
	kept = (double)stats().kept_bytes / (double)r.saved.clean_bytes;
	rig_done(&r);
	return kept;
}

static void a_list_that_takes_too_long_is_cut_short(void **state)
{
	double all = restart_slowly(0, 0), saved = restart_slowly(SECOND / 8, 0);
	double loaded = restart_slowly(0, SECOND / 4);

	assert_true(all > 0.99);
	assert_true(saved > 0.5 && saved < 0.9);
	assert_true(loaded > 0.5 && loaded < 0.9);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(contents_are_current_in_every_mode),
		cmocka_unit_test(an_idle_disk_drains_and_hits_stay_off_it),
		cmocka_unit_test(a_corrupt_read_cache_costs_nothing),
		cmocka_unit_test(a_pause_of_the_process_does_not_stop_a_read_cache),
		cmocka_unit_test(a_hung_read_cache_is_abandoned),
		cmocka_unit_test(a_lost_write_back_cache_fails_the_store),
		cmocka_unit_test(an_older_image_of_either_disk_is_refused),
		cmocka_unit_test(a_block_that_cannot_be_drained_stays_cached),
		cmocka_unit_test(a_lost_volatile_cache_reaches_the_label),
		cmocka_unit_test(clean_lines_survive_a_reboot_but_no_crash),
		cmocka_unit_test(lines_that_were_dirty_at_a_crash_are_kept_later),
		cmocka_unit_test(a_full_cache_loses_only_the_place_of_its_list),
		cmocka_unit_test(a_disk_that_was_used_without_its_cache_starts_cold),
		cmocka_unit_test(damaged_kept_lines_are_only_dropped),
		cmocka_unit_test(a_hung_ssd_delays_a_stop_and_a_start_by_seconds),
		cmocka_unit_test(the_list_waits_for_the_last_write_back),
		cmocka_unit_test(a_list_that_takes_too_long_is_cut_short),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
