// SPDX-License-Identifier: MIT
/* The ARP check for IPoIB, against copies of the files that Linux has in /sys and /proc. */
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "common/io/host/ipoib.h"

#define NET "sys/class/net"
#define CONF "proc/sys/net/ipv4/conf"
#define PARTITION(key) "00:ff:ff:ff:ff:12:40:1b:" key ":00:00:00:00:00:00:ff:ff:ff:ff"
#define UP "0x1003"
#define DOWN "0x1002"
#define BOND_SLAVE "0x1803"

static char root[] = "/tmp/ashlar-ipoib-XXXXXX";

static void put(const char *folder, const char *name, const char *file, const char *text)
{
	char path[256];
	FILE *f;

	snprintf(path, sizeof(path), "%s/%s/%s/%s", root, folder, name, file);
	for (char *slash = path + strlen(root); (slash = strchr(slash + 1, '/')); *slash = '/') {
		*slash = '\0';
		(void)mkdir(path, 0700);
	}
	f = fopen(path, "we");
	assert_non_null(f);
	fprintf(f, "%s\n", text);
	fclose(f);
}

static void interface(const char *name, const char *type, const char *flags, const char *broadcast)
{
	put(NET, name, "type", type);
	put(NET, name, "flags", flags);
	put(NET, name, "broadcast", broadcast);
}

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *ftw)
{
	return remove(path);
}

static void test_only_ports_of_one_partition_need_the_settings(void **state)
{
	assert_non_null(mkdtemp(root));
	assert_int_equal(ash_ipoib_check(root), 0);
	interface("eth0", "1", UP, "ff:ff:ff:ff:ff:ff");
	interface("eth1", "1", UP, "ff:ff:ff:ff:ff:ff");
	interface("ib0", "32", UP, PARTITION("ff:ff"));
	interface("ib0.8001", "32", UP, PARTITION("80:01"));
	interface("ib1", "32", DOWN, PARTITION("ff:ff"));
	interface("ib2", "32", BOND_SLAVE, PARTITION("ff:ff"));
	assert_int_equal(ash_ipoib_check(root), 0);

	put(NET, "ib1", "flags", UP);
	assert_int_equal(ash_ipoib_check(root), 2);
	put(CONF, "all", "arp_ignore", "1");
	assert_int_equal(ash_ipoib_check(root), 2);
	put(CONF, "ib0", "arp_announce", "2");
	assert_int_equal(ash_ipoib_check(root), 1);
	put(CONF, "all", "arp_announce", "2");
	assert_int_equal(ash_ipoib_check(root), 0);
	assert_int_equal(nftw(root, remove_one, 8, FTW_DEPTH | FTW_PHYS), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_only_ports_of_one_partition_need_the_settings),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
