// SPDX-License-Identifier: MIT
/*
 * JSON Schemas of attribute tables. Defaults are in "x-default": a generated client would send a
 * "default" with every patch.
 */
#include "gateway/v1/v1.h"

#define NAME_PATTERN "^[A-Za-z0-9][A-Za-z0-9._-]*$"
#define USER_PATTERN "^[A-Za-z0-9][A-Za-z0-9._-]*(@[A-Za-z0-9._-]*)?$"
#define ID_PATTERN "^[1-9][0-9]{0,19}$"

static json_t *choices_of(const char *choices)
{
	json_t *list = json_array();
	const char *choice;
	size_t length;

	for (uint64_t i = 0; (choice = ash_choice_at(choices, i, &length)); i++)
		if (length)
			json_array_append_new(list, json_stringn(choice, length));
	return list;
}

/* Output has no upper bounds, because a later release may raise them. */
static json_t *number_schema(const struct ash_attr *attr, enum v1_view view)
{
	json_t *schema = json_pack("{s:s, s:s, s:I}", "type", "integer", "format", "int64",
				   "minimum", (json_int_t)(view == V1_INPUT ? attr->min : 0));

	if (view == V1_INPUT)
		gw_set_number(schema, "maximum", ash_attr_max(attr));
	if (view == V1_INPUT && ash_attr_step(attr) > 1)
		gw_set_number(schema, "multipleOf", ash_attr_step(attr));
	if (attr->flags & ASH_ATTR_POWER_OF_TWO)
		gw_set_bool(schema, "x-power-of-two", true);
	return schema;
}

static json_t *text_schema(const struct ash_attr *attr, enum v1_view view)
{
	json_t *schema = json_pack("{s:s}", "type", "string");

	if (view == V1_OUTPUT)
		return schema;
	if (attr->min)
		gw_set_number(schema, "minLength", attr->min);
	gw_set_number(schema, "maxLength", ash_attr_max(attr));
	if (attr->type == ASH_ATTR_NAME)
		gw_set_text(schema, "pattern",
			    attr->flags & ASH_ATTR_USER_NAME ? USER_PATTERN : NAME_PATTERN);
	return schema;
}

static void allow_null(json_t *schema)
{
	gw_set(schema, "type", json_pack("[O, s]", json_object_get(schema, "type"), "null"));
	json_array_append_new(json_object_get(schema, "enum"), json_null());
}

static json_t *labels_schema(bool removable)
{
	json_t *value = json_pack("{s:s}", "type", "string");

	if (removable)
		allow_null(value);
	return json_pack("{s:s, s:o}", "type", "object", "additionalProperties", value);
}

/* NOLINTBEGIN(misc-no-recursion): as deep as the tables */
static json_t *value_schema(const struct ash_attr *attr, enum v1_view view, enum ash_attr_use use)
{
	switch (attr->type) {
	case ASH_ATTR_BOOL:
		return json_pack("{s:s}", "type", "boolean");
	case ASH_ATTR_NUMBER:
		return number_schema(attr, view);
	case ASH_ATTR_REAL:
		return json_pack("{s:s}", "type", "number");
	case ASH_ATTR_CHOICE:
		return json_pack("{s:s, s:o}", "type", "string", "enum", choices_of(attr->choices));
	case ASH_ATTR_ID:
		return json_pack("{s:s, s:s, s:s*}", "type", "string", "pattern", ID_PATTERN,
				 "x-refers-to", attr->refers);
	case ASH_ATTR_UUID:
		return json_pack("{s:s, s:s}", "type", "string", "format", "uuid");
	case ASH_ATTR_LABELS:
		return labels_schema(view == V1_INPUT && use == ASH_FOR_PATCH);
	case ASH_ATTR_OBJECT:
		if (attr->refers)
			return v1_schema_reference(attr->refers);
		return v1_object_schema(attr->members, view, ASH_FOR_ACTION);
	default:
		return text_schema(attr, view);
	}
}

static void annotate(json_t *schema, const struct ash_attr *attr)
{
	char names[ASH_GATE_NAMES_BYTES];

	if (attr->help)
		gw_set_text(schema, "description", attr->help);
	if (attr->label)
		gw_set_text(schema, "x-label", attr->label);
	if (attr->unit)
		gw_set_text(schema, "x-unit", ash_attr_unit_name(attr->unit));
	if (attr->has_default)
		gw_set(schema, "x-default", ash_attr_default(attr));
	if (attr->feature)
		gw_set_text(schema, "x-feature", ash_gate_names(attr->feature, names));
	if (attr->only_with)
		gw_set(schema, "x-only-with", choices_of(attr->only_with));
	if (attr->option)
		gw_set_text(schema, "x-cli-option", attr->option);
}

json_t *v1_attr_schema(const struct ash_attr *attr, enum v1_view view, enum ash_attr_use use)
{
	json_t *schema = value_schema(attr, view, use);

	if (attr->flags & ASH_ATTR_LIST) {
		schema = json_pack("{s:s, s:o}", "type", "array", "items", schema);
		if (view == V1_INPUT)
			gw_set_number(schema, "maxItems", ash_attr_max_items(attr));
		if (view == V1_INPUT && attr->flags & ASH_ATTR_REQUIRED)
			gw_set_number(schema, "minItems", 1);
	}
	if (view == V1_OUTPUT ? ash_attr_may_be_null(attr) : attr->flags & ASH_ATTR_NULLABLE)
		allow_null(schema);
	if (attr->flags & ASH_ATTR_WRITE_ONLY)
		gw_set_bool(schema, "writeOnly", true);
	annotate(schema, attr);
	return schema;
}

json_t *v1_object_schema(const struct ash_attr *attrs, enum v1_view view, enum ash_attr_use use)
{
	json_t *properties = json_object(), *required = json_array(), *schema;

	for (const struct ash_attr *attr = attrs; attr && attr->name; attr++) {
		if (view == V1_OUTPUT
			    ? attr->flags & ASH_ATTR_WRITE_ONLY || !ash_attr_is_for(attr, ASH_API)
			    : !ash_attr_accepts(attr, use))
			continue;
		gw_set(properties, attr->name, v1_attr_schema(attr, view, use));
		if (view == V1_OUTPUT ||
		    (attr->flags & ASH_ATTR_REQUIRED && use != ASH_FOR_PATCH && !attr->only_with))
			json_array_append_new(required, json_string(attr->name));
	}
	schema = json_pack("{s:s, s:o, s:o}", "type", "object", "properties", properties,
			   "required", required);
	if (view == V1_INPUT)
		gw_set_bool(schema, "additionalProperties", false);
	return schema;
}
/* NOLINTEND(misc-no-recursion) */
