// SPDX-License-Identifier: MIT
/* The OpenAPI document, generated from the tables. */
#include <ctype.h>
#include <string.h>

#include "common/attr/destructive.h"
#include "gateway/shared/tenants.h"
#include "gateway/v1/v1.h"

#define TEXT_BYTES 160

struct document {
	json_t *paths, *schemas, *tags;
};

/* Where an operation goes, and the words of its operationId unless it has an @id. */
struct place {
	const char *tag, *method, *verb, *noun, *summary;
	char path[TEXT_BYTES];
	const char *id;
};

static const struct ash_attr id_attr = {"id", ASH_ATTR_ID, "Stable and never reused"};

/* What every response to a change may have. */
static const struct ash_attr outcome[] = {
	{"note", ASH_ATTR_TEXT, "In the response to a change: a remark for the administrator"},
	{"operation_id", ASH_ATTR_TEXT, "In the response to a change: the work that it started"},
	{0},
};

/* "fault-set" and "create" give FaultSetCreate. */
static const char *camel(char text[TEXT_BYTES], const char *noun, const char *verb,
			 const char *suffix)
{
	char words[TEXT_BYTES], *at = text;

	snprintf(words, sizeof(words), "-%s-%s-%s", noun, verb, suffix);
	for (const char *c = words; *c; c++)
		if (*c != '-')
			*at++ = (char)(c[-1] == '-' ? toupper(*c) : *c);
	*at = '\0';
	return text;
}

static json_t *ref_to(const char *name)
{
	return json_pack("{s:s+}", "$ref", "#/components/schemas/", name);
}

json_t *v1_schema_reference(const char *table)
{
	char name[TEXT_BYTES];

	return ref_to(camel(name, table, "", ""));
}

/* Takes over @schema, and returns a reference to it. */
static json_t *named(struct document *d, const char *name, json_t *schema)
{
	gw_set(d->schemas, name, schema);
	return ref_to(name);
}

static json_t *content_of(const char *type, json_t *schema)
{
	return json_pack("{s:{s:o}}", type, "schema", schema);
}

static void add_parameter(json_t *operation, const char *in, const struct ash_attr *attr)
{
	struct ash_attr plain = *attr;

	plain.flags &= ~(unsigned)ASH_ATTR_NULLABLE;
	json_array_append_new(
		json_object_get(operation, "parameters"),
		json_pack("{s:s, s:s, s:b, s:s, s:o}", "name", attr->name, "in", in, "required",
			  attr->flags & ASH_ATTR_REQUIRED && !attr->only_with, "description",
			  attr->help, "schema", v1_attr_schema(&plain, V1_INPUT, ASH_FOR_ACTION)));
}

static void add_query(json_t *operation, const struct ash_attr *attrs)
{
	for (const struct ash_attr *attr = attrs; attr && attr->name; attr++)
		add_parameter(operation, "query", attr);
}

static void add_destruction(json_t *operation, const char *id)
{
	const struct ash_destructive *row = ash_destructive_operation(id);

	if (!row)
		return;
	gw_set(operation, "x-destroys", json_string(row->loses));
	if (row->undo)
		gw_set(operation, "x-undo", json_string(row->undo));
}

static json_t *add_operation(struct document *d, const struct place *p, const char *status,
			     json_t *schema)
{
	static const struct ash_attr id = {"id", ASH_ATTR_TEXT, "The object's id",
					   .flags = ASH_ATTR_REQUIRED, .max = 80};
	json_t *operation;
	char name[TEXT_BYTES];

	camel(name, p->verb, p->noun, "");
	*name = (char)tolower(*name);
	operation = json_pack("{s:s, s:[s], s:s, s:[], s:{s:{s:s, s:o}, s:{s:s}, s:{s:s}}}",
			      "operationId", p->id ?: name, "tags", p->tag, "summary", p->summary,
			      "parameters", "responses", status, "description", "Success",
			      "content", content_of("application/json", schema), "4XX", "$ref",
			      "#/components/responses/Problem", "5XX", "$ref",
			      "#/components/responses/Problem");
	add_destruction(operation, p->id ?: name);
	gw_set(operation, "x-roles", v1_roles(p->method, p->path));
	gw_set_bool(operation, "x-tenants", gw_tenant_may_request(p->method, p->path));
	if (strstr(p->path, "{id}"))
		add_parameter(operation, "path", &id);
	if (!json_object_get(d->paths, p->path))
		gw_set(d->paths, p->path, json_object());
	gw_set(json_object_get(d->paths, p->path), p->method, operation);
	return operation;
}

/* For a response that is one object. */
static void add_headers(json_t *operation, const char *status)
{
	json_t *headers = json_pack("{s:{s:s, s:{s:s}}}", "ETag", "description",
				    "The object's etag", "schema", "type", "string");

	if (!strcmp(status, "201"))
		gw_set(headers, "Location",
		       json_pack("{s:s, s:{s:s}}", "description", "The path of the new object",
				 "schema", "type", "string"));
	gw_set(json_object_get(json_object_get(operation, "responses"), status), "headers",
	       headers);
}

static void add_members(json_t *schema, const struct ash_attr *attrs, bool required)
{
	json_auto_t *more = v1_object_schema(attrs, V1_OUTPUT, ASH_FOR_ACTION);

	json_object_update(json_object_get(schema, "properties"),
			   json_object_get(more, "properties"));
	if (required)
		json_array_extend(json_object_get(schema, "required"),
				  json_object_get(more, "required"));
}

/* Whether it is the response to some change. */
static bool is_returned(const struct v1_resource *resource)
{
	for (const struct v1_resource *const *other = v1_resources; *other; other++)
		for (const struct v1_action *a = (*other)->actions; a && a->name; a++)
			if (a->returns == resource)
				return true;
	return resource->create || resource->patch;
}

static json_t *resource_schema(const struct v1_resource *resource)
{
	json_t *schema =
		v1_object_schema(ASH_ATTRS(id_attr, v1_etag_attr), V1_OUTPUT, ASH_FOR_ACTION);

	add_members(schema, resource->table->attrs, true);
	if (is_returned(resource))
		add_members(schema, outcome, false);
	gw_set_text(schema, "description", resource->table->help);
	return schema;
}

static json_t *page_of(struct document *d, const char *noun, bool has_gaps)
{
	static const struct ash_attr note = {"note", ASH_ATTR_TEXT,
					     "Present if the list is incomplete, and says why"};
	static const struct ash_attr next = {"next", ASH_ATTR_ID,
					     "Pass it as \"after\"; null in the last page",
					     .flags = ASH_ATTR_NULLABLE};
	char name[TEXT_BYTES];
	json_t *schema = json_pack(
		"{s:s, s:{s:{s:s, s:o}, s:o}, s:[s, s]}", "type", "object", "properties", "items",
		"type", "array", "items", ref_to(camel(name, noun, "", "")), "next",
		v1_attr_schema(&next, V1_OUTPUT, ASH_FOR_ACTION), "required", "items", "next");

	if (has_gaps)
		gw_set(json_object_get(schema, "properties"), "note",
		       v1_attr_schema(&note, V1_OUTPUT, ASH_FOR_ACTION));
	return named(d, camel(name, noun, "page", ""), schema);
}

static json_t *response_of(struct document *d, const struct place *p,
			   const struct v1_action *action, const struct v1_resource *shown)
{
	char name[TEXT_BYTES];
	json_t *schema;

	if (!action->result)
		return ref_to(shown ? camel(name, shown->table->name, "", "") : "Outcome");
	schema = shown ? resource_schema(shown) : v1_object_schema(NULL, V1_OUTPUT, ASH_FOR_ACTION);
	add_members(schema, action->result, true);
	if (!action->reads)
		add_members(schema, outcome, false);
	return named(d, camel(name, p->noun, p->verb, "result"), schema);
}

static void add_action(struct document *d, struct place *p, const struct v1_resource *resource,
		       const struct v1_action *action)
{
	bool create = action == resource->create, patch = action == resource->patch;
	const struct v1_resource *shown = create || patch ? resource : action->returns;
	char name[TEXT_BYTES], features[ASH_GATE_NAMES_BYTES];
	enum ash_attr_use use;
	const struct ash_attr *attrs = v1_input_of(resource, action, &use);
	const char *status = shown && !patch ? "201" : "200";
	json_t *operation, *body;

	p->summary = action->help;
	p->id = action->id;
	operation = add_operation(d, p, status, response_of(d, p, action, shown));
	if (shown)
		add_headers(operation, status);
	if (action->feature)
		gw_set_text(operation, "x-feature", ash_gate_names(action->feature, features));
	if (v1_takes_key(action))
		add_parameter(operation, "header", &v1_key_header);
	if (v1_takes_key(action) && !create && (resource->singleton || !action->collection))
		add_parameter(operation, "header", &v1_match_header);
	if (action->anonymous)
		gw_set(operation, "security", json_array());
	if (action->reads || action == resource->remove)
		return add_query(operation, action->params);
	if (!attrs)
		return;
	body = v1_object_schema(attrs, V1_INPUT, use);
	body = named(d, camel(name, p->noun, p->verb, "request"), body);
	gw_set(operation, "requestBody",
	       json_pack("{s:b, s:o}", "required", true, "content",
			 content_of("application/json", body)));
}

static struct place place_of(const struct v1_resource *resource, const char *method,
			     const char *verb, bool has_subject)
{
	const struct ash_attr_table *t = resource->table;
	const char *collection = resource->singleton ? t->name : t->plural;
	struct place p = {collection, method, verb, t->name};

	snprintf(p.path, sizeof(p.path), V1_PREFIX "%s%s", collection,
		 has_subject && !resource->singleton ? "/{id}" : "");
	return p;
}

static void add_list(struct document *d, const struct v1_resource *resource)
{
	struct place p = place_of(resource, "get", "list", false);
	json_t *operation;

	p.noun = resource->table->plural;
	p.summary = "List them, in the order of their ids";
	operation =
		add_operation(d, &p, "200", page_of(d, resource->table->name, resource->has_gaps));
	add_query(operation, v1_page_params);
	add_query(operation, v1_fresh_params);
	for (const struct ash_attr *attr = resource->table->attrs; attr->name; attr++) {
		struct ash_attr filter = {attr->name,
					  attr->type,
					  "Only those with this value",
					  .flags = attr->flags & ASH_ATTR_USER_NAME,
					  .choices = attr->choices,
					  .refers = attr->refers};

		if (attr->type == ASH_ATTR_LABELS)
			filter = (struct ash_attr){
				attr->name, ASH_ATTR_TEXT,
				"Only those with all these labels: KEY or KEY=VALUE, separated by commas"};
		if (ash_attr_is_filter(attr))
			add_parameter(operation, "query", &filter);
	}
}

static void add_standard(struct document *d, const struct v1_resource *resource,
			 const struct v1_action *action, const char *method, const char *verb)
{
	struct place p = place_of(resource, method, verb, action != resource->create);

	if (action)
		add_action(d, &p, resource, action);
}

static void add_resource(struct document *d, const struct v1_resource *resource)
{
	struct place p = place_of(resource, "get", "get", true);
	char name[TEXT_BYTES];
	json_t *schema, *get;

	json_array_append_new(d->tags, json_pack("{s:s, s:s}", "name", p.tag, "description",
						 resource->table->help));
	if (!resource->singleton)
		add_list(d, resource);
	add_standard(d, resource, resource->create, "post", "create");
	p.summary = resource->singleton ? "Get it" : "Get one";
	schema = named(d, camel(name, p.noun, "", ""), resource_schema(resource));
	get = add_operation(d, &p, "200", schema);
	add_headers(get, "200");
	add_query(get, v1_fresh_params);
	add_standard(d, resource, resource->patch, "patch", "update");
	add_standard(d, resource, resource->remove, "delete", "delete");
	for (const struct v1_action *a = resource->actions; a && a->name; a++) {
		p = place_of(resource, a->reads ? "get" : "post", a->name, !a->collection);
		snprintf(p.path + strlen(p.path), sizeof(p.path) - strlen(p.path), "%s/%s",
			 a->reads ? "" : "/actions", a->name);
		if (a->collection && !resource->singleton)
			p.noun = resource->table->plural;
		add_action(d, &p, resource, a);
	}
}

static void add_operations(struct document *d)
{
	struct place list = {
		"operations",	       "get", "list", "operations", "List the work in progress",
		V1_PREFIX "operations"};
	struct place get = {"operations",
			    "get",
			    "get",
			    "operation",
			    "Get one, also after its end",
			    V1_PREFIX "operations/{id}"};
	json_t *schema = v1_object_schema(v1_operation_attrs, V1_OUTPUT, ASH_FOR_ACTION);

	json_array_append_new(d->tags, json_pack("{s:s, s:s}", "name", list.tag, "description",
						 "Long work, with its progress"));
	add_query(add_operation(d, &list, "200", page_of(d, "operation", false)),
		  v1_operation_params);
	add_operation(d, &get, "200", named(d, "Operation", schema));
}

static struct ash_error verify_action(const struct v1_action *action)
{
	struct ash_error err;

	if (!action)
		return ash_error_ok();
	if (!action->help || (!action->request && !action->run))
		return ash_error_make(ASH_E_INTERNAL, "an action lacks its help or its request");
	/* "cancel-removal" and "sds" would give cancelRemovalSds. */
	if (action->name && !action->id && (action->reads || strchr(action->name, '-')))
		return ash_error_make(ASH_E_INTERNAL, "%s needs an operationId", action->name);
	err = ash_attrs_verify(action->params, NULL, NULL);
	return err.code || !action->request ? err : v1_verify_template(action->request);
}

static struct ash_error verify(const struct v1_resource *resource)
{
	const struct v1_action *standard[] = {resource->create, resource->patch, resource->remove};
	const struct ash_attr_table *t = resource->table;
	struct ash_error err = ash_attrs_verify(t->attrs, t->stored_type, t->reported_type);

	if (!err.code)
		err = ash_settings_verify(resource->view ? resource->view->settings ?: t : t);
	if (!err.code)
		err = v1_verify_subject(resource);
	for (size_t i = 0; i < sizeof(standard) / sizeof(standard[0]) && !err.code; i++)
		err = verify_action(standard[i]);
	for (const struct v1_action *a = resource->actions; a && a->name && !err.code; a++)
		err = verify_action(a);
	if (err.code)
		ash_error_wrap(&err, "%s: ", t->name);
	return err;
}

json_t *v1_openapi(struct ash_error *ret_err)
{
	struct document d;
	json_t *plain;

	for (const struct v1_resource *const *resource = v1_resources; *resource; resource++) {
		*ret_err = verify(*resource);
		if (ash_failed(ret_err))
			return NULL;
	}
	d = (struct document){json_object(), json_object(), json_array()};
	for (const struct v1_resource *const *resource = v1_resources; *resource; resource++)
		add_resource(&d, *resource);
	add_operations(&d);
	plain = v1_object_schema(NULL, V1_OUTPUT, ASH_FOR_ACTION);
	add_members(plain, outcome, false);
	gw_set(d.schemas, "Outcome", plain);
	return json_pack(
		"{s:s, s:{s:s, s:s}, s:[{s:[]}], s:o, s:o,"
		" s:{s:o, s:{s:{s:s, s:o}}, s:{s:{s:s, s:s}}}}",
		"openapi", "3.1.0", "info", "title", "Ashlar", "version", ASHLAR_VERSION,
		"security", "bearer", "tags", d.tags, "paths", d.paths, "components", "schemas",
		d.schemas, "responses", "Problem", "description", "A refusal or failure", "content",
		content_of("application/problem+json", named(&d, "Problem", v1_problem_schema())),
		"securitySchemes", "bearer", "type", "http", "scheme", "bearer");
}

bool v1_serve_openapi(struct gw_request *r)
{
	struct ash_error err;
	json_t *document = v1_openapi(&err);

	return document ? gw_send(r, document) : gw_fail_mdm(r, &err);
}
