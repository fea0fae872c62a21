// SPDX-License-Identifier: MIT
/* Generates the OpenAPI description from the route and type tables. */
#include <string.h>

#include "gateway/http/routes.h"
#include "gateway/scaleio/scaleio_int.h"

static json_t *enum_schema(const char *choices)
{
	json_t *values = json_array();

	while (*choices) {
		size_t length = strcspn(choices, "|");

		json_array_append_new(values, json_stringn(choices, length));
		choices += length + (choices[length] == '|');
	}
	return json_pack("{s:s, s:o}", "type", "string", "enum", values);
}

static json_t *object_schema(const struct api_param *params);

static json_t *param_schema(const struct api_param *p)
{
	if (p->only || p->choices)
		return enum_schema(p->only ? p->only : p->choices);
	switch (p->type) {
	case API_NAME:
		return json_pack("{s:s, s:i}", "type", "string", "maxLength", GW_NAME_MAX);
	case API_NUMBER:
		return json_pack("{s:s, s:i, s:I}", "type", "integer", "minimum", 0, "maximum",
				 (json_int_t)(p->max ? p->max : UINT32_MAX));
	case API_BOOL:
		return json_pack("{s:s}", "type", "boolean");
	case API_ID:
		return json_pack("{s:s, s:s+}", "type", "string", "description", p->of->name,
				 " id");
	case API_LIST:
		if (p->each || p->items)
			return json_pack("{s:s, s:o}", "type", "array", "items",
					 p->each ? param_schema(p->each) : object_schema(p->items));
		return json_pack("{s:s, s:{}}", "type", "array", "items");
	default:
		return json_pack("{s:s}", "type", "string");
	}
}

static json_t *object_schema(const struct api_param *params)
{
	json_t *properties = json_object();
	json_t *schema = json_pack("{s:s, s:o}", "type", "object", "properties", properties);
	json_auto_t *required = json_array();

	for (const struct api_param *p = params; p && p->key; p++) {
		if (p->implied)
			continue;
		gw_set(properties, p->key, param_schema(p));
		if (p->required)
			json_array_append_new(required, json_string(p->key));
	}
	if (json_array_size(required))
		json_object_set(schema, "required", required);
	return schema;
}

static void set_body(json_t *operation, const struct api_param *params)
{
	gw_set(operation, "requestBody",
	       json_pack("{s:{s:{s:o}}}", "content", "application/json", "schema",
			 object_schema(params)));
}

static json_t *add_operation(json_t *paths, const char *method, const char *path, const char *tag,
			     const char *summary)
{
	json_t *operation = json_pack("{s:[s], s:s, s:{s:{s:s}, s:{s:s}}}", "tags", tag, "summary",
				      summary, "responses", "2XX", "description", "Success",
				      "default", "$ref", "#/components/responses/Error");

	if (strstr(path, "{id}"))
		gw_set(operation, "parameters",
		       json_pack("[{s:s}]", "$ref", "#/components/parameters/id"));
	if (!json_object_get(paths, path))
		gw_set(paths, path, json_object());
	gw_set(json_object_get(paths, path), method, operation);
	return operation;
}

static void add_actions(json_t *paths, const char *base, const char *tag,
			const struct api_action *actions)
{
	char path[200];

	for (const struct api_action *a = actions; a && a->name; a++) {
		snprintf(path, sizeof(path), "%s/action/%s", base, a->name);
		set_body(add_operation(paths, "post", path, tag, a->name), a->params);
	}
}

static void add_relationship(json_t *paths, const char *base, const char *tag, const char *name)
{
	char path[200];

	snprintf(path, sizeof(path), "%s/relationships/%s", base, name);
	add_operation(paths, "get", path, tag, name);
}

static void add_type(json_t *paths, const struct api_type *type)
{
	char base[80];

	snprintf(base, sizeof(base), "/api/types/%s/instances", type->name);
	add_operation(paths, "get", base, type->name, "List");
	if (type->create.run)
		set_body(add_operation(paths, "post", base, type->name, "Create"),
			 type->create.params);
	add_actions(paths, base, type->name, api_type_actions);
	snprintf(base, sizeof(base), "/api/instances/%s::{id}", type->name);
	add_operation(paths, "get", base, type->name, "Get");
	add_actions(paths, base, type->name, type->actions);
	add_relationship(paths, base, type->name, "Statistics");
	for (const char *const *child = type->children; child && *child; child++)
		add_relationship(paths, base, type->name, *child);
}

static void add_route(json_t *paths, const struct gw_route *route)
{
	static const struct api_param login[] = {
		{"username", .required = true}, {"password", .required = true}, {0}};
	bool post = !strcmp(route->method, "POST");
	json_t *operation =
		add_operation(paths, post ? "post" : "get", route->path, "Gateway", route->summary);

	if (route->handle == gw_serve_set_password)
		set_body(operation, API_PARAMS({"oldPassword", .required = true},
					       {"newPassword", .required = true}));
	if (route->access != GW_PUBLIC || route->handle == gw_serve_login)
		return;
	gw_set(operation, "security", json_array());
	if (post)
		set_body(operation, login);
}

bool gw_serve_openapi(struct gw_request *r)
{
	json_t *document = json_deep_copy(json_object_get(api_catalog, "openapi"));
	json_t *paths = json_object();

	for (const struct gw_route *route = gw_routes; route->path; route++)
		add_route(paths, route);
	for (const struct api_type *const *type = api_types; *type; type++)
		add_type(paths, *type);
	gw_set_text(json_object_get(document, "info"), "version", ASHLAR_VERSION);
	gw_set(document, "paths", paths);
	return gw_send(r, document);
}
