// SPDX-License-Identifier: MIT
#include "gateway/native/map_text.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/hash.h"
#include "common/base/htab.h"
#include "common/shared/chunk_pg.h"
#include "gateway/native/pb_json.h"

#define CHUNK_SHIFT 20
#define PGS_MAX 65536u
/* A volume with this many times more chunks than PGs is taken to have some in every PG. */
#define SPREAD 4ull

struct section {
	const char *name;
	char *text, hash[17];
	size_t bytes;
};

struct gw_map_text {
	atomic_uint refs;
	uint64_t version;
	size_t count;
	struct section section[];
};

static bool is_internal(const char *name)
{
	static const char *const names[] = {"rows", "layers",  "tombstones",
					    "cuts", "removed", "events"};

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		if (!strcmp(name, names[i]))
			return true;
	return false;
}

static bool is_unavailable(const Pb__Row *row, const Pb__Pool *pool)
{
	return row->pool == pool->id && row->n_replicas && !row->primary && pool->had_volume &&
	       row->pg < PGS_MAX;
}

/* A migrating volume has a table of its own, which the map lists as a pool. */
static uint64_t placed_by(const Pb__Volume *volume)
{
	return volume->placement && volume->placement->table ? volume->placement->table
							     : volume->pool;
}

static bool is_blocked(const Pb__Volume *volume, const Pb__Pool *pool, const bool *unavailable)
{
	uint32_t shift = volume->placement ? volume->placement->pg_shift : pool->pg_shift;
	uint64_t chunks = volume->size >> CHUNK_SHIFT;

	if (chunks >= SPREAD * pool->pg_count)
		return true;
	for (uint64_t chunk = 0; chunk < chunks; chunk++)
		if (unavailable[ash_chunk_pg(volume->first_pg, chunk, shift, pool->pg_count) %
				PGS_MAX])
			return true;
	return false;
}

static void add_unavailable(const Pb__Map *map, const Pb__Pool *pool, json_t *volumes,
			    json_t *devices)
{
	ash_auto_free bool *unavailable = NULL;
	struct ash_htab needed = {0};

	for (size_t i = 0; i < map->n_rows; i++) {
		const Pb__Row *row = map->rows[i];

		if (!is_unavailable(row, pool))
			continue;
		if (!unavailable)
			unavailable = ash_xcalloc(PGS_MAX, sizeof(*unavailable));
		unavailable[row->pg] = true;
		for (size_t d = 0; d < row->n_last_in_sync; d++)
			if (!ash_htab_get(&needed, row->last_in_sync[d]) &&
			    !ash_htab_put(&needed, row->last_in_sync[d], devices))
				json_array_append_new(
					devices, json_integer((json_int_t)row->last_in_sync[d]));
	}
	ash_htab_done(&needed);
	for (size_t i = 0; unavailable && i < map->n_volumes; i++)
		if (placed_by(map->volumes[i]) == pool->id &&
		    is_blocked(map->volumes[i], pool, unavailable))
			json_array_append_new(volumes,
					      json_integer((json_int_t)map->volumes[i]->id));
}

static void write_unavailable(FILE *out, const Pb__Map *map)
{
	json_t *volumes = json_array(), *devices = json_array();
	json_auto_t *json = json_pack("{s:o, s:o}", "volumes", volumes, "devices", devices);

	for (size_t i = 0; i < map->n_pools; i++)
		add_unavailable(map, map->pools[i], volumes, devices);
	json_dumpf(json, out, JSON_COMPACT);
}

/* Without @field, the section "unavailable". */
static void add_section(struct gw_map_text *text, const Pb__Map *map,
			const ProtobufCFieldDescriptor *field)
{
	struct section *s = &text->section[text->count++];
	FILE *out = open_memstream(&s->text, &s->bytes);

	if (!out)
		abort();
	s->name = field ? field->name : "unavailable";
	if (field)
		gw_pb_write_field(out, map, field);
	else
		write_unavailable(out, map);
	if (fclose(out))
		abort();
	snprintf(s->hash, sizeof(s->hash), "%016" PRIx64, ash_hash64(s->text, s->bytes));
}

struct gw_map_text *gw_map_text_new(const Pb__Map *map)
{
	const ProtobufCMessageDescriptor *type = map->base.descriptor;
	struct gw_map_text *text =
		ash_xcalloc(1, sizeof(*text) + (type->n_fields + 1) * sizeof(struct section));
	ash_auto_free Pb__Pool **pools = (Pb__Pool **)ash_xcalloc(map->n_pools + 1, sizeof(*pools));
	Pb__Map shown = *map;

	shown.pools = pools;
	shown.n_pools = 0;
	for (size_t i = 0; i < map->n_pools; i++)
		if (!map->pools[i]->table)
			pools[shown.n_pools++] = map->pools[i];
	text->refs = 1;
	text->version = map->version;
	for (unsigned i = 0; i < type->n_fields; i++)
		if (!is_internal(type->fields[i].name))
			add_section(text, &shown, &type->fields[i]);
	add_section(text, map, NULL);
	return text;
}

struct gw_map_text *gw_map_text_ref(struct gw_map_text *text)
{
	if (text)
		text->refs++;
	return text;
}

void gw_map_text_unref(struct gw_map_text *text)
{
	if (!text || --text->refs)
		return;
	for (size_t i = 0; i < text->count; i++)
		free(text->section[i].text);
	free(text);
}

uint64_t gw_map_text_version(const struct gw_map_text *text)
{
	return text->version;
}

void gw_map_text_write(const struct gw_map_text *text, const json_t *have, FILE *out)
{
	size_t sent = 0;

	fputs("\"hashes\":{", out);
	for (size_t i = 0; i < text->count; i++)
		fprintf(out, "%s\"%s\":\"%s\"", i ? "," : "", text->section[i].name,
			text->section[i].hash);
	fputs("},\"map\":{", out);
	for (const struct section *s = text->section; s < text->section + text->count; s++) {
		const char *hash = json_string_value(json_object_get(have, s->name));

		if (hash && !strcmp(hash, s->hash))
			continue;
		fprintf(out, "%s\"%s\":", sent++ ? "," : "", s->name);
		fwrite(s->text, 1, s->bytes, out);
	}
	fputc('}', out);
}
