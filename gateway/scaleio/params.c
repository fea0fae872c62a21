// SPDX-License-Identifier: MIT
/* Clients send numbers and booleans as strings too, and null or "" for absent values. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/scaleio/scaleio_int.h"

static int choice_index(const char *choices, const char *text)
{
	for (int i = 0; *choices; i++) {
		size_t length = strcspn(choices, "|");

		if (strlen(text) == length && !strncasecmp(choices, text, length))
			return i;
		choices += length + (choices[length] == '|');
	}
	return -1;
}

static json_t *parse_choice(struct gw_request *r, const char *key, const char *choices,
			    const char *text)
{
	int index = choice_index(choices, text);

	if (index >= 0)
		return json_integer(index);
	gw_fail(r, 400, GW_E_SYNTAX, "%s must be one of %s", key, choices);
	return NULL;
}

static json_t *parse_number(struct gw_request *r, const struct api_param *p, const char *text)
{
	uint64_t max = p->max ? p->max : UINT32_MAX, value;
	char *end;

	value = strtoull(text, &end, 10);
	/* Python clients format computed sizes as "8388608.0". */
	if (*text >= '0' && *text <= '9' && (!*end || !strcmp(end, ".0")) && value <= max)
		return json_integer((json_int_t)value);
	gw_fail(r, 400, GW_E_SYNTAX, "%s must be an integer from 0 to %" PRIu64, p->key, max);
	return NULL;
}

static json_t *parse_name(struct gw_request *r, const char *text)
{
	if (gw_name_is_printable(text))
		return json_string(ash_name_encode(text).text);
	if (strlen(text) > GW_NAME_MAX)
		gw_fail(r, 500, GW_E_LONG_NAME, "The name is longer than %d bytes", GW_NAME_MAX);
	else
		gw_fail(r, 500, GW_E_INVALID_NAME, "The name contains a control character");
	return NULL;
}

static json_t *parse_scalar(struct gw_request *r, const struct api_param *p, const char *text)
{
	const struct gw_object *o;

	if (p->only && choice_index(p->only, text) < 0) {
		gw_fail(r, 500, GW_E_UNSUPPORTED, "Ashlar supports only %s = %s%s%s", p->key,
			p->only, p->why ? ": " : "", p->why ? p->why : "");
		return NULL;
	}
	switch (p->type) {
	case API_NAME:
		return parse_name(r, text);
	case API_NUMBER:
		return parse_number(r, p, text);
	case API_BOOL:
		return parse_choice(r, p->key, "false|true", text);
	case API_CHOICE:
		return parse_choice(r, p->key, p->choices, text);
	case API_ID:
		o = api_by_id(r, p->of, text);
		return o ? json_integer((json_int_t)o->id) : NULL;
	default:
		return json_string(text);
	}
}

static json_t *parse(struct gw_request *r, const struct api_param *p, json_t *value);

static json_t *parse_list(struct gw_request *r, const struct api_param *p, const json_t *values)
{
	json_auto_t *list = json_array();
	json_t *value;
	size_t i;

	json_array_foreach(values, i, value)
		if (json_array_append_new(list, p->each ? parse(r, p->each, value)
							: api_validate(r, p->items, value)))
			return NULL;
	return json_incref(list);
}

static json_t *parse(struct gw_request *r, const struct api_param *p, json_t *value)
{
	char literal[64] = "";

	if (json_is_object(value) || json_is_array(value) != (p->type == API_LIST)) {
		gw_fail(r, 400, GW_E_SYNTAX, "%s must be a %s", p->key,
			p->type == API_LIST ? "list" : "single value");
		return NULL;
	}
	if (p->type == API_LIST)
		return p->each || p->items ? parse_list(r, p, value) : json_incref(value);
	if (json_is_string(value))
		return parse_scalar(r, p, json_string_value(value));
	json_dumpb(value, literal, sizeof(literal) - 1, JSON_ENCODE_ANY);
	return parse_scalar(r, p, literal);
}

json_t *api_validate(struct gw_request *r, const struct api_param *params, const json_t *body)
{
	json_auto_t *args = json_object();

	for (const struct api_param *p = params; p && p->key; p++) {
		json_auto_t *implied = json_string(p->implied);
		json_t *value = implied ? implied : json_object_get(body, p->key);
		bool absent = !value || json_is_null(value) ||
			      (json_is_string(value) && !json_string_length(value));

		if (absent && p->required) {
			gw_fail(r, 400, GW_E_SYNTAX, "Missing parameter %s", p->key);
			return NULL;
		}
		if (!absent && json_object_set_new(args, p->key, parse(r, p, value)))
			return NULL;
	}
	return json_incref(args);
}

bool api_has(const struct api_call *c, const char *key)
{
	return json_object_get(c->args, key);
}

char *api_text(const struct api_call *c, const char *key)
{
	const char *text = json_string_value(json_object_get(c->args, key));

	return (char *)(text ? text : "");
}

uint64_t api_number(const struct api_call *c, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(c->args, key));
}

Pb__Toggle api_toggle(const struct api_call *c, const char *key)
{
	if (!api_has(c, key))
		return PB__TOGGLE__TOGGLE_KEEP;
	return api_number(c, key) ? PB__TOGGLE__TOGGLE_ON : PB__TOGGLE__TOGGLE_OFF;
}

struct api_call api_item(const struct api_call *c, const char *key, size_t index)
{
	return (struct api_call){.r = c->r,
				 .args = json_array_get(json_object_get(c->args, key), index)};
}
