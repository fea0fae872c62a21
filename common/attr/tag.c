// SPDX-License-Identifier: MIT
#include "common/attr/tag.h"

#include <string.h>

#include "common/base/hash.h"
#include "common/shared/chunk_pg.h"

/* By name, not by number: the API reads some objects from a status message. */
static uint64_t named(const char *name, uint64_t value)
{
	return value ? ash_mix64(ash_hash64(name, strlen(name)) ^ value) : 0;
}

static uint64_t of_bytes(const void *data, size_t bytes)
{
	return bytes ? ash_hash64(data, bytes) | 1 : 0;
}

/* The rest of @path after the name of @type, or NULL if it begins with another. */
static const char *after(const char *path, const ProtobufCFieldDescriptor *type)
{
	size_t length = strlen(type->name);

	if (strncmp(path, type->name, length) != 0 || (path[length] && path[length] != '.'))
		return NULL;
	return path + length + (path[length] == '.');
}

/* NOLINTBEGIN(misc-no-recursion): as deep as the stored messages */
static uint64_t of_message(const ProtobufCMessage *message, const char *path);

static uint64_t of_value(struct ash_field field, size_t index, const char *rest)
{
	const void *at = ash_field_at(field, index);
	const ProtobufCBinaryData *bytes = at;

	if (field.type->type == PROTOBUF_C_TYPE_MESSAGE)
		return of_message(*(void *const *)at, rest);
	if (*rest)
		return 0;
	if (field.type->type == PROTOBUF_C_TYPE_STRING)
		return of_bytes(*(char *const *)at, strlen(*(char *const *)at));
	if (field.type->type == PROTOBUF_C_TYPE_BYTES)
		return of_bytes(bytes->data, bytes->len);
	return ash_field_is_number(field.type) ? ash_field_number(field, index) : 0;
}

static uint64_t of_field(struct ash_field field, const char *rest)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < ash_field_count(field); i++) {
		uint64_t value = of_value(field, i, rest);

		if (value)
			sum += ash_mix64(ash_mix64(value) + i);
	}
	return named(field.type->name, sum);
}

/* An empty @path stands for all fields. */
static uint64_t of_message(const ProtobufCMessage *message, const char *path)
{
	uint64_t sum = 0;

	for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *type = &message->descriptor->fields[i];
		const char *rest = *path ? after(path, type) : "";

		if (rest && (*path || type->type != PROTOBUF_C_TYPE_BYTES))
			sum += of_field((struct ash_field){(void *)message, type}, rest);
	}
	return sum;
}
/* NOLINTEND(misc-no-recursion) */

uint64_t ash_tag(const void *message, char *const *paths, size_t count)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < count; i++)
		sum += of_message(message, paths[i]);
	return sum;
}
