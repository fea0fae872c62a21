// SPDX-License-Identifier: MIT
#include "gateway/console_api/map_text.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/hash.h"
#include "common/base/pb.h"
#include "gateway/console_api/pb_json.h"

struct section {
	const char *name;
	char *text, hash[17];
	size_t bytes;
};

struct gw_map_text {
	atomic_uint refs;
	Pb__Reply *reply;
	pthread_mutex_t encoding; /* the sections are immutable once they exist */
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

static void add_section(struct gw_map_text *text, const Pb__Map *map,
			const ProtobufCFieldDescriptor *field)
{
	struct section *s = &text->section[text->count++];
	FILE *out = open_memstream(&s->text, &s->bytes);

	if (!out)
		abort();
	s->name = field->name;
	gw_pb_write_field(out, map, field);
	if (fclose(out))
		abort();
	snprintf(s->hash, sizeof(s->hash), "%016" PRIx64, ash_hash64(s->text, s->bytes));
}

static void encode(struct gw_map_text *text)
{
	const Pb__Map *map = gw_map_text_map(text);
	const ProtobufCMessageDescriptor *type = map->base.descriptor;
	ash_auto_free Pb__Pool **pools = (Pb__Pool **)ash_xcalloc(map->n_pools + 1, sizeof(*pools));
	Pb__Map shown = *map;

	shown.pools = pools;
	shown.n_pools = 0;
	for (size_t i = 0; i < map->n_pools; i++)
		if (!map->pools[i]->table)
			pools[shown.n_pools++] = map->pools[i];
	for (unsigned i = 0; i < type->n_fields; i++)
		if (!is_internal(type->fields[i].name))
			add_section(text, &shown, &type->fields[i]);
}

struct gw_map_text *gw_map_text_new(Pb__Reply *reply)
{
	struct gw_map_text *text = ash_xcalloc(1, sizeof(*text) + pb__map__descriptor.n_fields *
									  sizeof(struct section));

	text->refs = 1;
	text->reply = reply;
	pthread_mutex_init(&text->encoding, NULL);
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
	pthread_mutex_destroy(&text->encoding);
	ash_pb_free(text->reply);
	free(text);
}

uint64_t gw_map_text_version(const struct gw_map_text *text)
{
	return gw_map_text_map(text)->version;
}

const Pb__Map *gw_map_text_map(const struct gw_map_text *text)
{
	return text->reply->query->map;
}

void gw_map_text_write(struct gw_map_text *text, const json_t *have, FILE *out)
{
	size_t sent = 0;

	pthread_mutex_lock(&text->encoding);
	if (!text->count)
		encode(text);
	pthread_mutex_unlock(&text->encoding);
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
