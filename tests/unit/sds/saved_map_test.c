// SPDX-License-Identifier: MIT
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/io/host/file.h"
#include "common/map/map_file.h"
#include "sds/shell/saved_map.h"

#define VOLUMES 10

static struct ash_reactor *reactor;
static struct sds_saved_map *saved;
static char dir[] = "/tmp/ashlar-saved-map-XXXXXX", path[128];
static uint64_t version;
static uint8_t uuid[16] = {1};

/* Each version changes one volume and takes 4 KiB. */
static void add_versions(unsigned count)
{
	char name[4096] = "";
	Pb__Volume volume = PB__VOLUME__INIT, *volumes[] = {&volume};
	Pb__System system = PB__SYSTEM__INIT;
	Pb__Map map = PB__MAP__INIT;

	volume.name = memset(name, 'v', sizeof(name) - 1);
	system.uuid = (ProtobufCBinaryData){sizeof(uuid), uuid};
	map.system = &system;
	map.volumes = volumes;
	map.n_volumes = 1;
	while (count--) {
		map.base_version = version++;
		map.version = volume.version = version;
		volume.id = 1 + version % VOLUMES;
		sds_saved_map_add(saved, &map);
	}
}

static void stop(void *arg)
{
	ash_reactor_stop(reactor);
}

static void drain(void)
{
	sds_saved_map_drain(saved, stop, NULL);
	ash_reactor_run(reactor);
}

static void expect_file(uint64_t expected)
{
	struct ash_map_file file;
	Pb__Map *map;
	size_t used;

	assert_int_equal(ash_file_read(path, 2u << 20, &file.data, &file.bytes), 0);
	map = ash_map_file_replay(&file, &used);
	assert_non_null(map);
	assert_int_equal(used, file.bytes);
	assert_int_equal(map->version, expected);
	assert_int_equal(map->n_volumes, VOLUMES);
	for (uint64_t v = expected - VOLUMES + 1; v <= expected; v++)
		assert_int_equal(map->volumes[v % VOLUMES]->version, v);
	pb__map__free_unpacked(map, NULL);
	free(file.data);
}

static void survives_compaction_write_errors_and_an_older_map(void **state)
{
	Pb__SdsRegister reg = PB__SDS_REGISTER__INIT;
	struct ash_error err;

	reactor = ash_reactor_new(&(struct ash_reactor_opts){.buffer_bytes = 4u << 20}, &err);
	assert_non_null(reactor);
	snprintf(path, sizeof(path), "%s/map", mkdtemp(dir));
	saved = sds_saved_map_new(reactor, dir);
	for (int round = 0; round < 8; round++) {
		add_versions(100);
		drain();
		expect_file(version);
	}
	assert_int_equal(unlink(path) || rmdir(dir), 0);
	add_versions(10);
	drain();
	assert_int_equal(mkdir(dir, 0700), 0);
	drain();
	sds_saved_map_free(saved);

	saved = sds_saved_map_new(reactor, dir);
	version = 0;
	add_versions(1000);
	sds_saved_map_report(saved, &reg);
	assert_int_equal(reg.saved_version, 810);
	expect_file(810);

	uuid[0] = 2;
	version = 0;
	add_versions(20);
	drain();
	expect_file(20);
	assert_int_equal(unlink(path), 0);
	snprintf(path, sizeof(path), "%s/map.01000000-0000-0000-0000-000000000000", dir);
	expect_file(810);
	sds_saved_map_free(saved);
	ash_reactor_free(reactor);
	assert_int_equal(unlink(path) || rmdir(dir), 0);
}

static void deltas_follow_a_large_map(void **state)
{
	const size_t bytes = (size_t)130 << 20;
	char large_dir[] = "/tmp/ashlar-saved-map-XXXXXX";
	Pb__System system = PB__SYSTEM__INIT;
	Pb__Map whole = PB__MAP__INIT, *read;
	struct ash_error err;

	reactor = ash_reactor_new(&(struct ash_reactor_opts){.buffer_bytes = 4u << 20}, &err);
	assert_non_null(reactor);
	snprintf(path, sizeof(path), "%s/map", mkdtemp(large_dir));
	saved = sds_saved_map_new(reactor, large_dir);
	system.uuid = (ProtobufCBinaryData){sizeof(uuid), uuid};
	system.name = memset(calloc(1, bytes + 1), 'n', bytes);
	whole.system = &system;
	whole.version = version = 1;
	sds_saved_map_add(saved, &whole);
	free(system.name);
	add_versions(2);
	drain();
	sds_saved_map_free(saved);
	ash_reactor_free(reactor);

	read = sds_saved_map_read(large_dir);
	assert_int_equal(unlink(path) || rmdir(large_dir), 0);
	assert_non_null(read);
	assert_int_equal(read->version, version);
	pb__map__free_unpacked(read, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(survives_compaction_write_errors_and_an_older_map),
		cmocka_unit_test(deltas_follow_a_large_map),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
