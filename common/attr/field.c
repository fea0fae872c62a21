// SPDX-License-Identifier: MIT
#include "common/attr/field.h"

#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "proto/mgmt/ashlar.pb-c.h"

#define PATH_BYTES 160

static void *member(const void *message, unsigned offset)
{
	return (char *)message + offset;
}

static bool is_repeated(const ProtobufCFieldDescriptor *type)
{
	return type->label == PROTOBUF_C_LABEL_REPEATED;
}

static size_t value_bytes(const ProtobufCFieldDescriptor *type)
{
	switch (type->type) {
	case PROTOBUF_C_TYPE_UINT64:
	case PROTOBUF_C_TYPE_FIXED64:
		return sizeof(uint64_t);
	case PROTOBUF_C_TYPE_STRING:
	case PROTOBUF_C_TYPE_MESSAGE:
		return sizeof(void *);
	case PROTOBUF_C_TYPE_BYTES:
		return sizeof(ProtobufCBinaryData);
	default:
		return sizeof(uint32_t);
	}
}

void *ash_message_new(const ProtobufCMessageDescriptor *type)
{
	void *message = ash_xcalloc(1, type->sizeof_message);

	protobuf_c_message_init(type, message);
	return message;
}

size_t ash_field_count(struct ash_field field)
{
	const ProtobufCFieldDescriptor *type = field.type;

	if (!field.message)
		return 0;
	if (is_repeated(type))
		return *(size_t *)member(field.message, type->quantifier_offset);
	if (type->flags & PROTOBUF_C_FIELD_FLAG_ONEOF &&
	    *(uint32_t *)member(field.message, type->quantifier_offset) != type->id)
		return 0;
	return type->type != PROTOBUF_C_TYPE_MESSAGE ||
	       *(void **)member(field.message, type->offset);
}

void *ash_field_at(struct ash_field field, size_t index)
{
	void *at = member(field.message, field.type->offset);

	return is_repeated(field.type) ? *(char **)at + index * value_bytes(field.type) : at;
}

void *ash_field_add(struct ash_field field)
{
	void *quantifier = member(field.message, field.type->quantifier_offset);
	void **values = member(field.message, field.type->offset);
	size_t *count = quantifier;

	if (field.type->flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
		*(uint32_t *)quantifier = field.type->id;
	if (!is_repeated(field.type))
		return values;
	*values = ash_xrealloc(*values, (*count + 1) * value_bytes(field.type));
	return memset(ash_field_at(field, (*count)++), 0, value_bytes(field.type));
}

void *ash_field_add_message(struct ash_field field)
{
	void **at = ash_field_add(field);

	if (!*at)
		*at = ash_message_new(field.type->descriptor);
	return *at;
}

void ash_field_add_text(struct ash_field field, const char *text)
{
	char **at = ash_field_add(field);

	if (*at != field.type->default_value)
		free(*at);
	*at = ash_xstrdup(text);
}

bool ash_field_add_number(struct ash_field field, uint64_t value)
{
	if (value_bytes(field.type) == sizeof(uint64_t))
		*(uint64_t *)ash_field_add(field) = value;
	else if (value <= UINT32_MAX)
		*(uint32_t *)ash_field_add(field) = (uint32_t)value;
	else
		return false;
	return true;
}

bool ash_field_is_number(const ProtobufCFieldDescriptor *type)
{
	return type->type == PROTOBUF_C_TYPE_UINT32 || type->type == PROTOBUF_C_TYPE_UINT64 ||
	       type->type == PROTOBUF_C_TYPE_FIXED32 || type->type == PROTOBUF_C_TYPE_FIXED64 ||
	       type->type == PROTOBUF_C_TYPE_BOOL || type->type == PROTOBUF_C_TYPE_ENUM;
}

uint64_t ash_field_number(struct ash_field field, size_t index)
{
	const void *at = ash_field_at(field, index);

	return value_bytes(field.type) == sizeof(uint64_t) ? *(const uint64_t *)at
							   : *(const uint32_t *)at;
}

/* The result has no type if @path is wrong. */
static struct ash_field walk(const ProtobufCMessageDescriptor *type, void *message,
			     const char *path, bool make)
{
	char names[PATH_BYTES], *rest = names;

	path += *path == '!';
	snprintf(names, sizeof(names), "%s%s",
		 type == &pb__request__descriptor && *path != '/' ? "admin.command." : "",
		 path + (*path == '/'));
	for (;;) {
		struct ash_field field = {message, protobuf_c_message_descriptor_get_field_by_name(
							   type, strsep(&rest, "."))};

		if (!rest || !field.type)
			return field;
		if (field.type->type != PROTOBUF_C_TYPE_MESSAGE)
			return (struct ash_field){0};
		if (ash_field_count(field))
			message = *(void **)ash_field_at(field, 0);
		else
			message = make && message ? ash_field_add_message(field) : NULL;
		type = field.type->descriptor;
	}
}

const ProtobufCFieldDescriptor *ash_field_type(const ProtobufCMessageDescriptor *root,
					       const char *path)
{
	return walk(root, NULL, path, false).type;
}

static struct ash_field walk_from(const void *root, const char *path, bool make)
{
	struct ash_field field =
		walk(((const ProtobufCMessage *)root)->descriptor, (void *)root, path, make);

	if (!field.type)
		abort();
	return field;
}

struct ash_field ash_field_find(const void *root, const char *path)
{
	return walk_from(root, path, false);
}

struct ash_field ash_field_make(void *root, const char *path)
{
	return walk_from(root, path, true);
}

struct ash_field ash_field_flag(struct ash_field field)
{
	const ProtobufCMessage *message = field.message;
	char name[PATH_BYTES];

	snprintf(name, sizeof(name), "has_%s", field.type->name);
	field.type = protobuf_c_message_descriptor_get_field_by_name(message->descriptor, name);
	return field;
}

bool ash_path_starts_at(const char *path, const char *command)
{
	size_t length;

	path += *path == '!';
	command += *command == '!';
	length = strcspn(command, ".= ");
	return strcspn(path, ".= ") == length && !memcmp(path, command, length);
}
