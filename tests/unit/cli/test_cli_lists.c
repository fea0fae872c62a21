// SPDX-License-Identifier: MIT
/* Lists of a large system: each row finds what belongs to it. The argument is the number of
 * volumes, for test_list_growth.py. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "cli/core/cli.h"
#include "common/base/clean.h"

#define CLIENTS 100u

static unsigned volumes = 30000; /* a multiple of CLIENTS */

/* In no order: numbers of volumes go round by steps that have no factor in common with their count.
 */
static uint64_t shuffled(size_t i)
{
	return i * 7919 % volumes;
}

static void fill_map(Pb__Map *map)
{
	Pb__Volume *volume = ash_xcalloc(volumes, sizeof(*volume));
	Pb__Sdc *sdc = ash_xcalloc(CLIENTS, sizeof(*sdc));
	Pb__Mapping *mapping = ash_xcalloc(volumes, sizeof(*mapping));
	static Pb__Limits limits = PB__LIMITS__INIT;

	limits.iops = 500;
	pb__map__init(map);
	map->volumes = ash_xcalloc(volumes, sizeof(*map->volumes));
	map->mappings = ash_xcalloc(volumes, sizeof(*map->mappings));
	map->sdcs = ash_xcalloc(CLIENTS, sizeof(*map->sdcs));
	for (size_t i = 0; i < volumes; i++) {
		uint64_t n = shuffled(i);

		pb__volume__init(map->volumes[map->n_volumes++] = &volume[i]);
		volume[i].id = 1000 + n;
		volume[i].size = 1ull << 40;
		volume[i].name = malloc(16);
		snprintf(volume[i].name, 16, "v%llu", (unsigned long long)n);
		pb__mapping__init(map->mappings[map->n_mappings++] = &mapping[i]);
		mapping[i].id = 500000 + i;
		mapping[i].volume = 1000 + n;
		mapping[i].sdc = 1 + n % CLIENTS;
		mapping[i].limits = n == 77 ? &limits : NULL;
	}
	for (size_t i = 0; i < CLIENTS; i++) {
		pb__sdc__init(map->sdcs[map->n_sdcs++] = &sdc[i]);
		sdc[i].id = CLIENTS - i;
		sdc[i].name = malloc(16);
		snprintf(sdc[i].name, 16, "c%llu", (unsigned long long)sdc[i].id);
	}
}

static void drop_map(Pb__Map *map)
{
	for (size_t i = 0; i < volumes; i++)
		free(map->volumes[i]->name);
	for (size_t i = 0; i < CLIENTS; i++)
		free(map->sdcs[i]->name);
	free(map->volumes[0]);
	free(map->mappings[0]);
	free(map->sdcs[0]);
	free(map->volumes);
	free(map->mappings);
	free(map->sdcs);
}

static void fill_status(Pb__QueryReply *q)
{
	Pb__VolumeUse *use = ash_xcalloc(volumes, sizeof(*use));

	q->volumes = ash_xcalloc(volumes, sizeof(*q->volumes));
	for (size_t i = 0; i < volumes; i++) {
		pb__volume_use__init(q->volumes[q->n_volumes++] = &use[i]);
		use[i].volume = 1000 + shuffled(i);
		use[i].allocated = shuffled(i) << 20;
	}
}

static Pb__Reply *call(const struct ash_mgmt_opts *opts, Pb__Request *req, bool any,
		       uint32_t timeout_ms, struct ash_error *ret_err)
{
	bool map = !strcmp(req->query->what, "map");
	Pb__Reply reply = PB__REPLY__INIT, *copy;
	Pb__QueryReply q = PB__QUERY_REPLY__INIT;
	ash_auto_free uint8_t *bytes = NULL;
	Pb__Map m;
	size_t n;

	if (map)
		fill_map(q.map = &m);
	else
		fill_status(&q);
	reply.r_case = PB__REPLY__R_QUERY;
	reply.query = &q;
	n = pb__reply__get_packed_size(&reply);
	bytes = malloc(n);
	pb__reply__pack(&reply, bytes);
	copy = pb__reply__unpack(NULL, n, bytes);
	if (map) {
		drop_map(&m);
	} else {
		free(q.volumes[0]);
		free(q.volumes);
	}
	return copy;
}

static json_t *list(const char *noun, const char *key)
{
	char *argv[] = {(char *)"ashlar", (char *)noun, (char *)"list", (char *)"--json", NULL};
	size_t size = 0;
	char *text = NULL;
	FILE *out = open_memstream(&text, &size);
	json_t *all, *rows;

	cli_call = call;
	assert_int_equal(cli_run(4, argv, out), 0);
	fclose(out);
	all = json_loads(text, 0, NULL);
	free(text);
	rows = json_incref(json_object_get(all, key));
	json_decref(all);
	return rows;
}

static const char *text_in(const json_t *row, const char *key, size_t i)
{
	return json_string_value(json_array_get(json_object_get(row, key), i));
}

static void test_volumes(void **state)
{
	json_t *rows = list("volume", "volumes");

	assert_int_equal(json_array_size(rows), volumes);
	for (size_t i = 0; i < volumes; i++) {
		const json_t *row = json_array_get(rows, i);
		char name[16], sdc[16];

		snprintf(name, sizeof(name), "v%zu", i);
		snprintf(sdc, sizeof(sdc), "c%zu", 1 + i % CLIENTS);
		assert_string_equal(json_string_value(json_object_get(row, "name")), name);
		assert_int_equal(json_integer_value(json_object_get(row, "allocated_bytes")),
				 (json_int_t)i << 20);
		assert_int_equal(json_array_size(json_object_get(row, "mapped_to")), 1);
		assert_string_equal(text_in(row, "mapped_to", 0), sdc);
		assert_int_equal(json_array_size(json_object_get(row, "limits")), i == 77);
	}
	json_decref(rows);
}

static void test_clients(void **state)
{
	json_t *rows = list("sdc", "sdcs");

	assert_int_equal(json_array_size(rows), CLIENTS);
	for (size_t i = 0; i < CLIENTS; i++) {
		const json_t *row = json_array_get(rows, i);

		assert_int_equal(json_array_size(json_object_get(row, "volumes")),
				 volumes / CLIENTS);
		assert_int_equal((strtoull(text_in(row, "volumes", 0) + 1, NULL, 10)) % CLIENTS, i);
		assert_int_equal(json_array_size(json_object_get(row, "limits")), i == 77);
	}
	assert_string_equal(text_in(json_array_get(rows, 77), "limits", 0), "v77: 500 IOPS");
	json_decref(rows);
}

static void test_mappings(void **state)
{
	json_t *rows = list("mapping", "mappings");

	assert_int_equal(json_array_size(rows), volumes);
	json_decref(rows);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_volumes),
		cmocka_unit_test(test_clients),
		cmocka_unit_test(test_mappings),
	};

	if (argc > 1)
		volumes = (unsigned)strtoul(argv[1], NULL, 10);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
