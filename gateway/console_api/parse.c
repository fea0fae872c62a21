// SPDX-License-Identifier: MIT
#include "gateway/console_api/routes.h"
#include "gateway/shared/values.h"

/* Bad input is an ordinary result of a preview, not a failed request. */
bool gw_serve_parse(struct gw_request *r)
{
	const char *kind = json_string_value(json_object_get(r->body, "kind"));
	const char *text = json_string_value(json_object_get(r->body, "text"));
	json_int_t port = json_integer_value(json_object_get(r->body, "port"));
	json_t *result;

	if (!kind || !text)
		return gw_fail(r, 400, GW_E_SYNTAX, "Missing parameter kind or text");
	result = gw_parse_value(r, kind, text, (uint16_t)port);
	return result && gw_send(r, result);
}
