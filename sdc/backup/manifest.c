// SPDX-License-Identifier: MIT
/* The JSON file that describes and commits a backup. */
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/real_name.h"
#include "sdc/backup/backup_int.h"

#define SIZE_MAX_BYTES (1ULL << 50)

static size_t read_some(void *buffer, size_t bytes, void *io)
{
	ssize_t got = ash_stream_io_fill(io, buffer, bytes);

	return got < 0 ? (size_t)-1 : (size_t)got;
}

static struct ash_error parse(void *arg, struct ash_stream_io *io)
{
	json_t **manifest = arg;

	*manifest = json_load_callback(read_some, io, 0, NULL);
	return *manifest ? ash_error_ok() : ash_error_make(ASH_E_INVALID, "it is not JSON");
}

json_t *ash_manifest_volume(const json_t *manifest, uint64_t volume)
{
	json_t *volumes = json_object_get(manifest, "volumes"), *entry;
	size_t i;

	ASH_JSON_EACH(volumes, i, entry) {
		uint64_t size = ash_number_at(entry, "size_bytes");

		if (ash_number_at(entry, "id") == volume && size && size <= SIZE_MAX_BYTES &&
		    size % ASH_STREAM_DATA_MAX == 0 &&
		    json_array_size(json_object_get(entry, "files")))
			return entry;
	}
	return NULL;
}

struct ash_error ash_manifest_read(struct ash_repository *r, const struct ash_backup *b,
				   json_t **ret_manifest)
{
	json_auto_t *manifest = NULL;
	struct ash_error err = ash_file_get(r, &b->manifest, NULL, NULL, parse, &manifest);
	bool valid = !strcmp(ash_text_at(manifest, "id"), b->id);

	if (ash_failed(&err))
		return err;
	for (size_t i = 0; i < b->count && valid; i++)
		valid = ash_manifest_volume(manifest, b->members[i].volume);
	if (!valid)
		return ash_error_make(ASH_E_INVALID, "the manifest of backup %s is malformed",
				      b->id);
	*ret_manifest = json_incref(manifest);
	return err;
}

json_t *ash_manifest_new_volume(const Pb__BackupSource *source)
{
	struct ash_name real = ash_name_decode(source->name);
	json_t *labels = json_object(), *entry;

	for (size_t i = 0; i < source->n_labels; i++)
		json_object_set_new(labels, source->labels[i]->key,
				    json_string(source->labels[i]->value));
	entry = json_pack("{s:I, s:s, s:I, s:I, s:b, s:b, s:s, s:o, s:b, s:[], s:[]}", "id",
			  (json_int_t)source->volume, "name", real.text, "size_bytes",
			  (json_int_t)source->size, "snapshot", (json_int_t)source->snapshot,
			  "thin", source->thin, "seal", !source->no_seal, "serial", source->serial,
			  "labels", labels, "incomplete", source->incomplete, "unreadable",
			  "files");
	if (source->vtree)
		json_object_update_new(
			entry, json_pack("{s:I, s:s, s:s}", "vtree", (json_int_t)source->vtree,
					 "tenant", source->tenant, "class", source->class_name));
	return entry;
}

void ash_manifest_set_definitions(json_t *manifest, const Pb__BackupDefinitions *definitions)
{
	size_t bytes = pb__backup_definitions__get_packed_size(definitions);
	ash_auto_free uint8_t *packed = ash_xcalloc(1, bytes + 1);
	ash_auto_free char *text = ash_xcalloc(2, bytes + 1);

	pb__backup_definitions__pack(definitions, packed);
	for (size_t i = 0; i < bytes; i++)
		snprintf(text + 2 * i, 3, "%02x", packed[i]);
	json_object_set_new(manifest, "definitions", json_string(text));
}

Pb__BackupDefinitions *ash_manifest_definitions(const json_t *manifest)
{
	const char *text = ash_text_at(manifest, "definitions");
	size_t bytes = strlen(text) / 2;
	ash_auto_free uint8_t *packed = ash_xcalloc(1, bytes + 1);

	for (size_t i = 0; i < bytes; i++)
		packed[i] =
			(uint8_t)strtoul((char[]){text[2 * i], text[2 * i + 1], '\0'}, NULL, 16);
	return bytes ? pb__backup_definitions__unpack(NULL, bytes, packed) : NULL;
}
