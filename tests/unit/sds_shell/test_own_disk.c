// SPDX-License-Identifier: MIT
/* A disk with labels of ours is taken back, however sick it is and whatever clients wrote, unless
 * it was put to another use. */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "sds/core/store/store_format.h"
#include "sds/shell/open_disk.h"

#define MIB (1l << 20)
#define PROMISE (3087 * 512) /* so far before the end these say what the disk is */

static char path[64];
static int disk;
static off_t bytes;
static off_t worn = -1; /* this place of it cannot be read */

/* ------------------------------------------------------------ reads, of the library too */

static bool is_worn(int fd, size_t count, off_t at)
{
	char name[64], link[64] = "";

	snprintf(name, sizeof(name), "/proc/self/fd/%d", fd);
	return worn >= at && worn < at + (off_t)count &&
	       readlink(name, link, sizeof(link) - 1) > 0 && strcmp(link, path) == 0;
}

ssize_t pread(int fd, void *buf, size_t count, off_t at)
{
	if (is_worn(fd, count, at)) {
		errno = EIO;
		return -1;
	}
	return syscall(SYS_pread64, fd, buf, count, at);
}

ssize_t read(int fd, void *buf, size_t count)
{
	if (worn >= 0 && is_worn(fd, count, lseek(fd, 0, SEEK_CUR))) {
		errno = EIO;
		return -1;
	}
	return syscall(SYS_read, fd, buf, count);
}

/* ------------------------------------------------------------ the disk */

static void put(off_t at, const void *data, size_t size)
{
	assert_int_equal(pwrite(disk, data, size, at), size);
}

/* With data of clients as near to its end as that may be. */
static void choose_size(struct sds_geo *ret_geo)
{
	bytes = 256 * MIB;
	do {
		bytes += ASH_BLOCK_BYTES;
		assert_int_equal(sds_geo_compute((uint64_t)bytes, NULL, ret_geo), 0);
	} while (ret_geo->data_offset + ret_geo->extents * ASH_CHUNK_BYTES <=
		 (uint64_t)bytes - PROMISE + 512);
}

static int set_up(void **state)
{
	struct sds_label_full label = {.seq = 1};
	uint8_t block[ASH_BLOCK_BYTES];

	snprintf(path, sizeof(path), "/tmp/ashlar-own-disk-XXXXXX");
	disk = mkstemp(path);
	worn = -1;
	choose_size(&label.geo);
	label.label.disk_bytes = (uint64_t)bytes;
	assert_int_equal(ftruncate(disk, bytes), 0);
	sds_label_encode(&label, block);
	put(SDS_LABEL_A_OFFSET, block, sizeof(block));
	put(SDS_LABEL_B_OFFSET, block, sizeof(block));
	return 0;
}

static int tear_down(void **state)
{
	close(disk);
	return unlink(path);
}

static int lock_ours(const char *says)
{
	char why[256] = "";
	int fd = -1, rv = sds_lock_ours(path, false, &fd, why, sizeof(why));

	if (rv == 0)
		close(fd);
	if (!strstr(why, says))
		fail_msg("\"%s\" does not say \"%s\"", why, says);
	return rv;
}

/* The boot sector's table with one entry, which leaves the first label alone. */
static void partition(void)
{
	const uint8_t table[66] = {[4] = 0x83, [9] = 8, [14] = 8, [64] = 0x55, [65] = 0xaa};

	put(446, table, sizeof(table));
}

/* ------------------------------------------------------------ tests */

static void a_place_that_cannot_be_read_does_not_keep_it_out(void **state)
{
	const off_t places[] = {0,
				65536,
				SDS_LABEL_B_OFFSET,
				SDS_JOURNAL_OFFSET,
				bytes - 1536 * 1024,
				bytes - 65536,
				bytes - ASH_BLOCK_BYTES};

	for (size_t i = 0; i < sizeof(places) / sizeof(places[0]); i++) {
		worn = places[i];
		assert_int_equal(lock_ours(""), 0);
	}
	worn = SDS_LABEL_B_OFFSET;
	partition();
	assert_int_equal(lock_ours("partition table"), -EEXIST);
}

/* Here a RAID controller's name, which is all that such disks are known by. */
static void what_clients_write_does_not_keep_it_out(void **state)
{
	static const char name[] = "Promise Technology, Inc.";

	put(bytes - PROMISE, name, sizeof(name));
	assert_int_equal(lock_ours(""), 0);
	assert_int_equal(ftruncate(disk, bytes + 2 * MIB), 0);
	put(bytes + 2 * MIB - PROMISE, name, sizeof(name));
	assert_int_equal(lock_ours("promise"), -EEXIST);
}

/* The superblock of btrfs lies between our labels, and was not always wiped. */
static void what_was_there_before_does_not_keep_it_out(void **state)
{
	static const char magic[] = "_BHRfS_M", nothing[ASH_BLOCK_BYTES];

	put(65536 + 64, magic, sizeof(magic) - 1);
	assert_int_equal(lock_ours(""), 0);
	worn = 0;
	assert_int_equal(lock_ours(""), 0);
	worn = -1;
	put(0, nothing, sizeof(nothing)); /* as mkfs does */
	assert_int_equal(lock_ours("btrfs"), -EEXIST);
}

/* The boot sector's table is not the only thing that leaves both labels alone. */
static void what_was_put_there_since_keeps_it_out(void **state)
{
	const struct {
		uint32_t magic, major;
		uint8_t rest[136];
		uint64_t sector;
		uint8_t more[3944];
	} array = {.magic = 0xa92b4efc, .major = 1, .sector = (uint64_t)(bytes / 512 - 16) & ~7ull};
	const uint64_t pool = 0x00bab10c; /* one of ZFS's many */

	put((off_t)array.sector * 512, &array, sizeof(array));
	assert_int_equal(lock_ours("raid"), -EEXIST);
	assert_int_equal(ftruncate(disk, bytes - MIB / 4), 0);
	assert_int_equal(ftruncate(disk, bytes), 0);
	assert_int_equal(lock_ours(""), 0);
	for (off_t at = 128 * 1024; at < 256 * 1024; at += 1024)
		put(at, &pool, sizeof(pool));
	assert_int_equal(lock_ours("zfs"), -EEXIST);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_place_that_cannot_be_read_does_not_keep_it_out),
		TEST(what_clients_write_does_not_keep_it_out),
		TEST(what_was_there_before_does_not_keep_it_out),
		TEST(what_was_put_there_since_keeps_it_out),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
