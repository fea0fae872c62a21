// SPDX-License-Identifier: MIT
/* The input of a call, from its body or its query. */
#include <string.h>

#include "common/base/size.h"
#include "gateway/v1/v1.h"

static json_t *typed(const struct ash_attr *attr, json_t *value)
{
	const char *text = json_string_value(value);
	uint64_t number;

	if (json_is_array(value)) /* a repeated parameter, which the checks then refuse */
		return json_array();
	if (!attr || !text)
		return json_incref(value);
	if (attr->type == ASH_ATTR_BOOL && ash_choice_index("false|true", text) >= 0)
		return json_boolean(*text == 't');
	if (attr->type == ASH_ATTR_NUMBER && !ash_u64_parse(text, 0, INT64_MAX, &number))
		return json_integer((json_int_t)number);
	return json_incref(value);
}

json_t *v1_typed_query(const struct v1_call *c, const struct ash_attr *attrs)
{
	json_t *args = json_object(), *value;
	const char *name;

	json_object_foreach(c->r->query, name, value)
		json_object_set_new(args, name, typed(ash_attr_find(attrs, name), value));
	return args;
}

/* Where the objects cannot be loaded, the MDM decides. */
static bool exists(void *call, const char *table, uint64_t id)
{
	struct v1_call *c = call;

	if (c->is_repeat) /* they did exist */
		return true;
	for (const struct v1_resource *const *resource = v1_resources; *resource; resource++)
		if (!strcmp((*resource)->table->name, table) && !(*resource)->load)
			return gw_view_find(c->r->view, (*resource)->kind, id);
	return true;
}

const struct ash_attr *v1_input_of(const struct v1_resource *resource,
				   const struct v1_action *action, enum ash_attr_use *ret_use)
{
	if (action == resource->patch)
		*ret_use = ASH_FOR_PATCH;
	else if (action == resource->create && !action->params)
		*ret_use = ASH_FOR_CREATE;
	else
		*ret_use = ASH_FOR_ACTION;
	return *ret_use == ASH_FOR_ACTION ? action->params : resource->table->attrs;
}

bool v1_check_input(struct v1_call *c, const struct ash_attr *attrs, enum ash_attr_use use)
{
	struct ash_attr_context context = {v1_gate(c), exists, c};
	struct ash_attr_refusal refusal;

	return ash_attrs_check(attrs, use, c->args, &context, &refusal) ||
	       v1_fail_input(c, &refusal);
}

bool v1_require_feature(struct v1_call *c, uint64_t feature, const char *field)
{
	uint64_t missing = ash_gate_lacking(v1_gate(c), feature);
	char names[ASH_GATE_NAMES_BYTES];

	return !missing || v1_fail(c, V1_UNSUPPORTED, field,
				   "%s needs the feature \"%s\"; update every MDM and SDS, then "
				   "run `ashlar system upgrade`",
				   field ?: "This", ash_gate_names(missing, names));
}

bool v1_given(const struct v1_call *c, const char *name)
{
	return json_object_get(c->args, name);
}

uint64_t v1_number(const struct v1_call *c, const char *name)
{
	return (uint64_t)json_integer_value(json_object_get(c->args, name));
}

uint64_t v1_id(const struct v1_call *c, const char *name)
{
	return ash_id_parse(v1_text(c, name));
}

bool v1_flag(const struct v1_call *c, const char *name)
{
	return json_is_true(json_object_get(c->args, name));
}

const char *v1_text(const struct v1_call *c, const char *name)
{
	const char *text = json_string_value(json_object_get(c->args, name));

	return text ? text : "";
}
