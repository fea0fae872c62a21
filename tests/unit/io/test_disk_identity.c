// SPDX-License-Identifier: MIT
/* Model and serial number from the sysfs layouts of NVMe, virtio and SCSI disks. */
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/io/disk/identity.h"

#define PUT(name, text) put(name, text, sizeof(text) - 1)

static char dir[64];

static void put(const char *name, const char *data, size_t bytes)
{
	FILE *file = fopen(name, "we");

	assert_non_null(file);
	assert_int_equal(fwrite(data, 1, bytes, file), bytes);
	fclose(file);
}

static int set_up(void **state)
{
	snprintf(dir, sizeof(dir), "/tmp/ashlar-sysfs-XXXXXX");
	return !mkdtemp(dir) || chdir(dir) || mkdir("device", 0700) || mkdir("part1", 0700);
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *at)
{
	return remove(path);
}

static int tear_down(void **state)
{
	return chdir("/") || nftw(dir, remove_one, 4, FTW_DEPTH | FTW_PHYS);
}

static void expect(const char *sysfs_dir, const char *model, const char *serial)
{
	struct ash_disk disk = {.model = "stale", .serial = "stale"};

	ash_disk_read_identity(sysfs_dir, &disk);
	assert_string_equal(disk.model, model);
	assert_string_equal(disk.serial, serial);
}

static void test_nvme_and_its_partition(void **state)
{
	PUT("device/model", "ACME  NV-3840      \n");
	PUT("device/serial", "  S64HNE0T1\n");
	PUT("part1/partition", "1\n");
	expect(".", "ACME NV-3840", "S64HNE0T1");
	expect("part1", "ACME NV-3840", "S64HNE0T1");
}

static void test_scsi(void **state)
{
	PUT("device/wwid", "naa.5000c500a1b2c3d4\n");
	expect(".", "", "naa.5000c500a1b2c3d4");
	PUT("device/vpd_pg80", "\x00\x80\x00\x24    ZA1B2C3D\0\0");
	expect(".", "", "ZA1B2C3D");
}

static void test_virtio_and_hostile_text(void **state)
{
	char longer[200];

	expect(".", "", "");
	PUT("serial", "vol\x1b[2J\xff-1");
	expect(".", "", "vol [2J -1");
	memset(longer, 'x', sizeof(longer));
	put("serial", longer, sizeof(longer));
	longer[ASH_DISK_IDENTITY_BYTES - 1] = '\0';
	expect(".", "", longer);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_nvme_and_its_partition, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_scsi, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_virtio_and_hostile_text, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
