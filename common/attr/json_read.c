// SPDX-License-Identifier: MIT
/* Shows protobuf messages as an attribute table describes them. */
#include <inttypes.h>
#include <string.h>

#include "common/attr/json.h"
#include "common/base/clean.h"
#include "common/base/uuid.h"

json_t *ash_json_id(uint64_t id)
{
	return id ? json_sprintf("%" PRIu64, id) : json_null();
}

json_t *ash_json_text(const char *text)
{
	json_t *value = json_string(text);
	char *ascii;

	if (value)
		return value;
	ascii = ash_xstrdup(text);
	for (char *c = ascii; *c; c++)
		if (*c & 0x80)
			*c = '?';
	value = json_string(ascii);
	free(ascii);
	return value;
}

/* @number is in the attribute's unit. */
static json_t *show_number(const struct ash_attr *attr, uint64_t number)
{
	const char *choice;
	size_t length;

	switch (attr->type) {
	case ASH_ATTR_BOOL:
		return json_boolean(number);
	case ASH_ATTR_ID:
		return ash_json_id(number);
	case ASH_ATTR_CHOICE:
		choice = ash_choice_at(attr->choices, number, &length);
		return choice && length ? json_stringn(choice, length) : json_null();
	default:
		if (!number && attr->flags & ASH_ATTR_NULLABLE)
			return json_null();
		return json_integer(number > INT64_MAX ? INT64_MAX : (json_int_t)number);
	}
}

static json_t *default_object(const struct ash_attr *attr)
{
	const struct ash_attr *choice = ash_attr_first_choice(attr->members);
	json_t *object = json_pack("{s:o}", choice->name, show_number(choice, attr->fallback));

	for (const struct ash_attr *m = attr->members; m->name; m++)
		if (m != choice)
			json_object_set_new(
				object, m->name,
				m->has_default && ash_attr_applies(attr->members, m, object)
					? show_number(m, m->fallback)
					: json_null());
	return object;
}

json_t *ash_attr_default(const struct ash_attr *attr)
{
	if (attr->has_default && attr->type == ASH_ATTR_OBJECT)
		return default_object(attr);
	return attr->has_default ? show_number(attr, attr->fallback) : json_null();
}

static json_t *read_number(const struct ash_attr *attr, struct ash_field field, size_t index,
			   bool negated)
{
	uint64_t number = ash_field_number(field, index);
	bool toggle = attr->type == ASH_ATTR_BOOL && field.type->type == PROTOBUF_C_TYPE_ENUM;

	if (!number && (ash_attr_zero_is_default(attr) || (toggle && attr->has_default)))
		return ash_attr_default(attr);
	if (attr->type == ASH_ATTR_BOOL)
		return json_boolean((toggle ? number == PB__TOGGLE__TOGGLE_ON : number != 0) !=
				    negated);
	return show_number(attr, attr->scale ? number * attr->scale : number);
}

static json_t *read_labels(struct ash_field field)
{
	json_t *labels = json_object();

	for (size_t i = 0; i < ash_field_count(field); i++) {
		const Pb__VolumeLabel *label = *(void **)ash_field_at(field, i);

		json_object_set_new(labels, label->key, ash_json_text(label->value));
	}
	return labels;
}

/* NOLINTBEGIN(misc-no-recursion): as deep as the tables */
static json_t *read_value(const struct ash_attr *attr, struct ash_field field, size_t index,
			  bool negated)
{
	const void *at = ash_field_at(field, index);
	const ProtobufCBinaryData *bytes = at;
	char uuid[ASH_UUID_TEXT];

	switch (field.type->type) {
	case PROTOBUF_C_TYPE_MESSAGE:
		return ash_attrs_read(attr->members, *(void *const *)at, NULL);
	case PROTOBUF_C_TYPE_STRING:
		if (!**(char *const *)at && attr->flags & ASH_ATTR_NULLABLE)
			return json_null();
		return ash_json_text(*(char *const *)at);
	case PROTOBUF_C_TYPE_BYTES:
		return bytes->len == 16 ? json_string(ash_uuid_format(bytes->data, uuid))
					: json_null();
	default:
		return read_number(attr, field, index, negated);
	}
}

json_t *ash_attr_read(const struct ash_attr *attr, const void *stored, const void *reported)
{
	const char *path = attr->stored ? attr->stored : attr->reported;
	const void *root = attr->stored ? stored : reported;
	struct ash_field field;
	json_t *list;

	if (!path || !root)
		return json_null();
	field = ash_field_find(root, path);
	if (attr->type == ASH_ATTR_LABELS)
		return read_labels(field);
	if (!(attr->flags & ASH_ATTR_LIST))
		return ash_field_count(field) ? read_value(attr, field, 0, *path == '!')
					      : ash_attr_default(attr);
	list = json_array();
	for (size_t i = 0; i < ash_field_count(field); i++)
		json_array_append_new(list, read_value(attr, field, i, false));
	return list;
}

json_t *ash_attrs_read(const struct ash_attr *attrs, const void *stored, const void *reported)
{
	json_t *values = json_object();

	for (const struct ash_attr *attr = attrs; attr->name; attr++)
		if (!(attr->flags & ASH_ATTR_WRITE_ONLY))
			json_object_set_new_nocheck(values, attr->name,
						    ash_attr_applies(attrs, attr, values)
							    ? ash_attr_read(attr, stored, reported)
							    : json_null());
	return values;
}
/* NOLINTEND(misc-no-recursion) */
