// SPDX-License-Identifier: MIT
/* Stores checked input in the requests that an attribute table names. */
#include <stdio.h>
#include <string.h>

#include "common/attr/json.h"
#include "common/base/clean.h"
#include "common/base/gate.h"
#include "common/base/uuid.h"

static uint64_t number_of(const struct ash_attr *attr, const ProtobufCFieldDescriptor *type,
			  const json_t *value, bool negated)
{
	if (json_is_null(value))
		return attr->null_number;
	switch (attr->type) {
	case ASH_ATTR_BOOL:
		return (json_is_true(value) != negated) + (type->type == PROTOBUF_C_TYPE_ENUM);
	case ASH_ATTR_CHOICE:
		return (uint64_t)ash_choice_index(attr->choices, json_string_value(value));
	case ASH_ATTR_ID:
		return ash_id_parse(json_string_value(value));
	default:
		return (uint64_t)json_integer_value(value) / (attr->scale ? attr->scale : 1);
	}
}

static void write_labels(struct ash_field field, json_t *labels)
{
	const char *key;
	json_t *value;

	json_object_foreach(labels, key, value)
	{
		Pb__VolumeLabel *label;

		if (json_is_null(value)) {
			ash_field_add_text(ash_field_make(field.message, "remove"), key);
			continue;
		}
		label = ash_field_add_message(field);
		label->key = ash_xstrdup(key);
		label->value = ash_xstrdup(json_string_value(value));
	}
}

static void write_uuid(ProtobufCBinaryData *bytes, const char *text)
{
	*bytes = (ProtobufCBinaryData){16, ash_xcalloc(1, 16)};
	ash_uuid_parse(text, bytes->data);
}

static void mark_present(const struct ash_attr *attr, void *root, struct ash_field field)
{
	field = ash_field_flag(field);
	if (field.type)
		ash_field_add_number(field, true);
	/* A row's @present belongs to its patch, if it has one. */
	if (attr->present && ash_field_find(root, attr->present).message)
		ash_field_add_number(ash_field_make(root, attr->present), true);
}

/* NOLINTBEGIN(misc-no-recursion): as deep as the tables */
static bool write_attr(const struct ash_attr *attrs, const struct ash_attr *attr, const char *path,
		       const json_t *values, bool with_default, void *root);

static bool write_value(const struct ash_attr *attr, struct ash_field field, const json_t *value,
			bool negated)
{
	const char *text = json_string_value(value);
	void *message;

	switch (field.type->type) {
	case PROTOBUF_C_TYPE_MESSAGE:
		message = ash_field_add_message(field);
		for (const struct ash_attr *m = attr->members; m->name; m++)
			if (m->stored && !write_attr(attr->members, m, m->stored, value,
						     !json_is_null(value), message))
				return false;
		return true;
	case PROTOBUF_C_TYPE_STRING:
		ash_field_add_text(field, text ? text : "");
		return true;
	case PROTOBUF_C_TYPE_BYTES:
		if (text)
			write_uuid(ash_field_add(field), text);
		return true;
	default:
		return ash_field_add_number(field, number_of(attr, field.type, value, negated));
	}
}

static bool write_attr(const struct ash_attr *attrs, const struct ash_attr *attr, const char *path,
		       const json_t *values, bool with_default, void *root)
{
	json_auto_t *value = json_incref(json_object_get(values, attr->name));
	struct ash_field field;

	if (!value && with_default && attr->flags & ASH_ATTR_ALWAYS_SENT)
		value = ash_attr_default(attr);
	if (!value || !ash_attr_applies(attrs, attr, values))
		return true;
	field = ash_field_make(root, path);
	mark_present(attr, root, field);
	if (attr->type == ASH_ATTR_LABELS) {
		write_labels(field, value);
		return true;
	}
	if (!(attr->flags & ASH_ATTR_LIST))
		return write_value(attr, field, value, *path == '!');
	for (size_t i = 0; i < json_array_size(value); i++)
		if (!write_value(attr, field, json_array_get(value, i), false))
			return false;
	return true;
}
/* NOLINTEND(misc-no-recursion) */

bool ash_attrs_write(const struct ash_attr *attrs, enum ash_attr_use use, const json_t *values,
		     const char *command, Pb__Request *request,
		     struct ash_attr_refusal *ret_refusal)
{
	for (const struct ash_attr *attr = attrs; attr && attr->name; attr++) {
		const char *path = use == ASH_FOR_PATCH ? attr->patch : attr->input;

		if (!path || (command && !ash_path_starts_at(path, command)) ||
		    write_attr(attrs, attr, path, values, use != ASH_FOR_PATCH, request))
			continue;
		snprintf(ret_refusal->field, sizeof(ret_refusal->field), "%s", attr->name);
		ret_refusal->error = ash_error_make(ASH_E_INVALID, "is too large");
		return false;
	}
	return true;
}

static bool is_filled_in(const struct ash_attr *attrs, const struct ash_attr *attr,
			 const json_t *values)
{
	return attr->flags & ASH_ATTR_ALWAYS_SENT && !json_object_get(values, attr->name) &&
	       ash_attr_applies(attrs, attr, values);
}

static void mark_default(Pb__Request *request, const char *name, const char *member)
{
	char text[128];

	snprintf(text, sizeof(text), "%s%s%s", name, *member ? "." : "", member);
	ash_field_add_text(ash_field_make(request, "/admin.defaults"), text);
}

void ash_attrs_mark_defaults(const struct ash_attr *attrs, enum ash_attr_use use,
			     const json_t *values, uint64_t features, Pb__Request *request)
{
	if (!(features & ASH_GATE_ATTRIBUTES) || request->r_case != PB__REQUEST__R_ADMIN)
		return;
	for (const struct ash_attr *attr = attrs; attr && attr->name; attr++) {
		const json_t *object = json_object_get(values, attr->name);

		if (use != ASH_FOR_PATCH && is_filled_in(attrs, attr, values))
			mark_default(request, attr->name, "");
		for (const struct ash_attr *m = attr->members; m && m->name; m++)
			if (json_is_object(object) && is_filled_in(attr->members, m, object))
				mark_default(request, attr->name, m->name);
	}
}

static bool in_one_message(const char *path, const char *other)
{
	size_t length = (size_t)(strrchr(path, '.') - path) + 1;

	return !strncmp(path, other, length) && !strchr(other + length, '.');
}

json_t *ash_attrs_complete(const struct ash_attr *attrs, const json_t *values, const void *stored)
{
	json_t *complete = json_copy((json_t *)values);

	for (const struct ash_attr *given = attrs; stored && given->name; given++) {
		if (!(given->flags & ASH_ATTR_GROUPED) || !json_object_get(values, given->name))
			continue;
		for (const struct ash_attr *attr = attrs; attr->name; attr++)
			if (attr->flags & ASH_ATTR_GROUPED &&
			    !json_object_get(values, attr->name) &&
			    in_one_message(given->patch, attr->patch))
				json_object_set_new(complete, attr->name,
						    ash_attr_read(attr, stored, NULL));
	}
	return complete;
}

void ash_attrs_mark_copies(const struct ash_attr *attrs, const json_t *values, uint64_t features,
			   Pb__Request *request)
{
	if (!(features & ASH_GATE_ATTRIBUTES))
		return;
	for (const struct ash_attr *attr = attrs; attr && attr->name; attr++)
		if (attr->flags & ASH_ATTR_GROUPED && !json_object_get(values, attr->name) &&
		    ash_field_find(request, attr->patch).message)
			ash_field_add_text(
				ash_field_make(request->admin->command->domain_add, "unchanged"),
				attr->name);
}
