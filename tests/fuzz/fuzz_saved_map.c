// SPDX-License-Identifier: MIT
/*
 * The map that an SDS saves. The input is replayed as it is, and again with correct checksums.
 * Whatever replays must survive compaction unchanged, and a torn append must leave it intact.
 */
#include <string.h>

#include "common/base/clean.h"
#include "common/map/map_file.h"
#include "proto/wire/types.h"
#include "sds/shell/reactor_plan.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/mapcheck.h"
#include "tests/fuzz/pbmutate.h"

#define HEADER_BYTES 12
#define LENGTH_OFFSET 4

static const ProtobufCMessageDescriptor *split(const uint8_t *header, size_t left,
					       size_t *ret_bytes)
{
	ash_le32 length;

	memcpy(&length, header + LENGTH_OFFSET, sizeof(length));
	*ret_bytes = ash_get32(length) < left ? ash_get32(length) : left;
	return &pb__map__descriptor;
}

static void join(uint8_t *header, size_t bytes)
{
	const ash_le32 length = ash_put32((uint32_t)bytes);

	memcpy(header + LENGTH_OFFSET, &length, sizeof(length));
}

const struct fuzz_format fuzz_format = {.header = HEADER_BYTES, .split = split, .join = join};

/* Compaction. The result is empty if nothing replays. */
static struct ash_map_file compacted(const struct ash_map_file *file, size_t *ret_used)
{
	struct ash_map_file result = {0};
	Pb__Map *map = ash_map_file_replay(file, ret_used);

	if (map)
		ash_map_file_add(&result, map);
	pb__map__free_unpacked(map, NULL);
	return result;
}

static void expect_replay(const struct ash_map_file *file, size_t intact_bytes,
			  const struct ash_map_file *expected)
{
	size_t used = 0;
	struct ash_map_file found = compacted(file, &used);

	FUZZ_CHECK(used == intact_bytes && found.bytes == expected->bytes);
	FUZZ_CHECK(found.data && !memcmp(found.data, expected->data, found.bytes));
	free(found.data);
}

static void check_lookups(const Pb__Map *map)
{
	for (size_t i = 0; i < map->n_volumes; i++)
		FUZZ_CHECK(ash_map_pb_find(map, PB__KIND__KIND_VOLUME, map->volumes[i]->id));
	for (size_t i = 0; i < map->n_sdss; i++) {
		const struct ash_endpoint address = {.port = 7072};
		const Pb__Sds *sds = map->sdss[i];

		FUZZ_CHECK(ash_map_pb_find(map, PB__KIND__KIND_SDS, sds->id));
		if (sds->uuid.len == 16) {
			unsigned reactors =
				sds_reactor_plan(map, sds->uuid.data, &address, 4).reactors;

			FUZZ_CHECK(reactors >= 1 && reactors <= 4);
		}
	}
}

static void check(const struct ash_map_file *file)
{
	struct ash_map_file compact = {0}, torn = {0};
	size_t used = 0;
	Pb__Map *map = ash_map_file_replay(file, &used);

	if (!map)
		return;
	FUZZ_CHECK(used > HEADER_BYTES && used <= file->bytes);
	FUZZ_CHECK(!map->base_version && map->system && map->system->uuid.len == 16);
	check_lookups(map);
	ash_map_file_add(&compact, map);
	if (fuzz_pb_repacks(&map->base))
		expect_replay(&compact, compact.bytes, &compact);

	ash_map_file_append(&torn, file->data, used);
	ash_map_file_append(&torn, compact.data, compact.bytes - 1);
	expect_replay(&torn, used, &compact);
	free(torn.data);
	free(compact.data);
	pb__map__free_unpacked(map, NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct ash_map_file raw = {0}, sealed = {0};

	ash_map_file_append(&raw, data, size);
	check(&raw);
	for (size_t at = 0, bytes; size - at >= HEADER_BYTES; at += HEADER_BYTES + bytes) {
		split(data + at, size - at - HEADER_BYTES, &bytes);
		ash_map_file_add_packed(&sealed, data + at + HEADER_BYTES, bytes);
	}
	check(&sealed);
	free(raw.data);
	free(sealed.data);
	return 0;
}
