// SPDX-License-Identifier: MIT
/* Checks input against an attribute table. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/attr/json.h"
#include "common/base/gate.h"
#include "common/base/size.h"
#include "common/base/user_name.h"
#include "common/base/uuid.h"

#define INVALID(...) ash_error_make(ASH_E_INVALID, __VA_ARGS__)

struct checker {
	enum ash_attr_use use;
	const struct ash_attr_context *context;
	struct ash_attr_refusal *refusal;
};

uint64_t ash_id_parse(const char *text)
{
	uint64_t id;

	if (!text || *text == '0' || text[strspn(text, "0123456789")])
		return 0;
	return ash_u64_parse(text, 1, UINT64_MAX, &id) ? 0 : id;
}

bool ash_attr_applies(const struct ash_attr *attrs, const struct ash_attr *attr,
		      const json_t *values)
{
	const char *choice;

	if (!attr->only_with)
		return true;
	attrs = ash_attr_first_choice(attrs);
	choice = attrs->name ? json_string_value(json_object_get(values, attrs->name)) : NULL;
	return !choice || ash_choice_index(attr->only_with, choice) >= 0;
}

static struct ash_error check_number(const struct ash_attr *attr, const json_t *value)
{
	if (!json_is_integer(value))
		return INVALID("must be an integer");
	/* A negative number becomes one above every limit. */
	return ash_attr_check_number(attr, (uint64_t)json_integer_value(value));
}

static struct ash_error check_id(const struct checker *c, const struct ash_attr *attr,
				 const char *text)
{
	uint64_t id = ash_id_parse(text);

	if (!id)
		return INVALID("must be an id, which is a string of digits");
	if (attr->refers && c->context->exists &&
	    !c->context->exists(c->context->arg, attr->refers, id))
		return ash_error_make(ASH_E_NOT_FOUND, "is %s, but there is no %s with that id",
				      text, attr->refers);
	return ash_error_ok();
}

static struct ash_error check_text(const struct ash_attr *attr, const char *text)
{
	if (!text)
		return INVALID("must be a string");
	if (attr->flags & ASH_ATTR_USER_NAME) {
		if (!ash_user_name_check(text).code)
			return ash_error_ok();
		return INVALID("must be 1 to %d characters of A-Z a-z 0-9 . _ - with at most "
			       "one @, and start with a letter or digit",
			       ASH_NAME_MAX);
	}
	if (attr->type == ASH_ATTR_NAME &&
	    (ash_name_check("", text).code || strlen(text) > ash_attr_max(attr)))
		return INVALID("must be 1 to %" PRIu64
			       " characters of A-Z a-z 0-9 . _ -, and start "
			       "with a letter or digit",
			       ash_attr_max(attr));
	if (strlen(text) < attr->min || strlen(text) > ash_attr_max(attr))
		return INVALID("must have %" PRIu64 " to %" PRIu64 " bytes", attr->min,
			       ash_attr_max(attr));
	return ash_error_ok();
}

static struct ash_error check_labels(const struct checker *c, const struct ash_attr *attr,
				     json_t *labels)
{
	const char *key;
	json_t *value;

	if (!json_is_object(labels) || json_object_size(labels) > ash_attr_max_items(attr))
		return INVALID("must be an object with at most %u members",
			       ash_attr_max_items(attr));
	json_object_foreach(
		labels, key,
		value) if (!json_is_string(value) &&
			   !(json_is_null(value) &&
			     c->use ==
				     ASH_FOR_PATCH)) return INVALID("must have strings as values");
	return ash_error_ok();
}

static struct ash_error check_leaf(const struct checker *c, const struct ash_attr *attr,
				   json_t *value)
{
	const char *text = json_string_value(value);
	uint8_t uuid[16];

	switch (attr->type) {
	case ASH_ATTR_BOOL:
		return json_is_boolean(value) ? ash_error_ok() : INVALID("must be true or false");
	case ASH_ATTR_NUMBER:
		return check_number(attr, value);
	case ASH_ATTR_TEXT:
	case ASH_ATTR_NAME:
		return check_text(attr, text);
	case ASH_ATTR_CHOICE:
		if (text && ash_choice_index(attr->choices, text) >= 0)
			return ash_error_ok();
		return INVALID("must be one of %s", attr->choices + strspn(attr->choices, "|"));
	case ASH_ATTR_ID:
		return check_id(c, attr, text);
	case ASH_ATTR_UUID:
		return text && !ash_uuid_parse(text, uuid) ? ash_error_ok()
							   : INVALID("must be a UUID");
	case ASH_ATTR_LABELS:
		return check_labels(c, attr, value);
	case ASH_ATTR_OBJECT:
		return INVALID("must be an object");
	default:
		return INVALID("cannot be set");
	}
}

/* Puts @name before the field that a deeper level has named. Returns false. */
static bool within(const struct checker *c, const char *name)
{
	char *field = c->refusal->field, inner[sizeof(c->refusal->field)];

	memcpy(inner, field, sizeof(inner));
	snprintf(field, sizeof(inner), "%.60s%s%.60s", name, *inner && *inner != '[' ? "." : "",
		 inner);
	return false;
}

static bool accept_if(const struct checker *c, struct ash_error verdict)
{
	c->refusal->error = verdict;
	return !ash_failed(&verdict);
}

/* NOLINTBEGIN(misc-no-recursion): as deep as the tables */
static bool check_members(const struct checker *c, const struct ash_attr *attrs, json_t *values);

static bool check_value(const struct checker *c, const struct ash_attr *attr, json_t *value)
{
	struct checker inner = {ASH_FOR_ACTION, c->context, c->refusal};

	if (attr->type == ASH_ATTR_OBJECT && json_is_object(value))
		return check_members(&inner, attr->members, value);
	return accept_if(c, check_leaf(c, attr, value));
}

static bool check_list(const struct checker *c, const struct ash_attr *attr, json_t *list)
{
	unsigned least = attr->flags & ASH_ATTR_REQUIRED ? 1 : 0;
	size_t count = json_array_size(list);
	char index[24];

	if (!json_is_array(list) || count < least || count > ash_attr_max_items(attr))
		return accept_if(c, INVALID("must be an array of %u to %u items", least,
					    ash_attr_max_items(attr)));
	for (size_t i = 0; i < count; i++) {
		if (check_value(c, attr, json_array_get(list, i)))
			continue;
		snprintf(index, sizeof(index), "[%zu]", i);
		return within(c, index);
	}
	return true;
}

static bool check_given(const struct checker *c, const struct ash_attr *attr, json_t *value)
{
	uint64_t missing = ash_gate_lacking(c->context->features, attr->feature);
	char names[ASH_GATE_NAMES_BYTES];

	if (!ash_attr_accepts(attr, c->use))
		return accept_if(c, INVALID("cannot be %s", c->use == ASH_FOR_PATCH
								    ? "changed"
								    : "given at creation"));
	if (missing)
		return accept_if(c, ash_error_make(ASH_E_UNSUPPORTED,
						   "needs the feature \"%s\"; update every MDM and "
						   "SDS, then run `ashlar system upgrade`",
						   ash_gate_names(missing, names)));
	if (json_is_null(value) && attr->flags & ASH_ATTR_NULLABLE)
		return true;
	return attr->flags & ASH_ATTR_LIST ? check_list(c, attr, value)
					   : check_value(c, attr, value);
}

static bool check_member(const struct checker *c, const struct ash_attr *attrs,
			 const struct ash_attr *attr, json_t *values)
{
	json_t *value = json_object_get(values, attr->name);

	if (!ash_attr_applies(attrs, attr, values))
		return !value || json_is_null(value) ||
		       accept_if(c, INVALID("applies only to %s", attr->only_with));
	/* An object that was read can be sent back, even before a member's feature is enabled. */
	if (attr->only_with && attr->flags & ASH_ATTR_NULLABLE && json_is_null(value))
		return true;
	if (value)
		return check_given(c, attr, value);
	return !(attr->flags & ASH_ATTR_REQUIRED) || c->use == ASH_FOR_PATCH ||
	       accept_if(c, INVALID("is required"));
}

static bool check_members(const struct checker *c, const struct ash_attr *attrs, json_t *values)
{
	const char *name;
	json_t *value;

	json_object_foreach(values, name, value) if (!ash_attr_find(attrs, name)) return accept_if(
		c, INVALID("is unknown")) ||
		within(c, name);
	for (const struct ash_attr *attr = attrs; attr && attr->name; attr++)
		if (!check_member(c, attrs, attr, values))
			return within(c, attr->name);
	return true;
}
/* NOLINTEND(misc-no-recursion) */

bool ash_attrs_check(const struct ash_attr *attrs, enum ash_attr_use use, json_t *values,
		     const struct ash_attr_context *context, struct ash_attr_refusal *ret_refusal)
{
	*ret_refusal->field = '\0';
	return check_members(&(struct checker){use, context, ret_refusal}, attrs, values);
}
