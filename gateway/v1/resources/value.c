// SPDX-License-Identifier: MIT
/* The CLI's notation for values, so that a form accepts the same text. */
#include "gateway/shared/values.h"
#include "gateway/v1/resources/inventory.h"

/* clang-format off */
const struct ash_attr v1_value_params[] = {
	{"kind", ASH_ATTR_CHOICE,
	 "What it is. ms, seconds and days are durations in that unit; protection is one in seconds "
	 "that needs a unit; a latency is in microseconds, but a bare number means milliseconds",
	 .flags = ASH_ATTR_REQUIRED, .choices = GW_VALUE_KINDS},
	{"text", ASH_ATTR_TEXT, "What was typed", .flags = ASH_ATTR_REQUIRED, .min = 1, .max = 255},
	{"port", ASH_ATTR_NUMBER, "For an address that has none", .min = 1, .max = UINT16_MAX},
	{0},
};

const struct ash_attr v1_value_result[] = {
	{"number", ASH_ATTR_NUMBER, "A quantity; a size above 1 MiB is rounded up to whole MiB",
	 .flags = ASH_ATTR_NULLABLE},
	{"text", ASH_ATTR_TEXT, "An address, GUID or time zone, in its normal form",
	 .flags = ASH_ATTR_NULLABLE},
	{"preview", ASH_ATTR_TEXT, "How it was understood, for people; may be empty"},
	{0},
};
/* clang-format on */

bool v1_parse_value(struct v1_call *c)
{
	json_auto_t *parsed = gw_parse_value(c->r, v1_text(c, "kind"), v1_text(c, "text"),
					     (uint16_t)v1_number(c, "port"));
	const char *error = json_string_value(json_object_get(parsed, "error"));
	json_t *value = json_object_get(parsed, "value");

	if (error)
		return v1_fail(c, V1_INVALID, "text", "%s", error);
	if (!parsed)
		return false;
	if (json_is_object(value))
		value = json_object_get(value, "zone");
	json_object_set(c->result, "number", json_is_integer(value) ? value : json_null());
	json_object_set(c->result, "text", json_is_string(value) ? value : json_null());
	json_object_set(c->result, "preview", json_object_get(parsed, "preview"));
	return true;
}
