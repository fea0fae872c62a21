// SPDX-License-Identifier: MIT
/* The reference page: the OpenAPI document as HTML, without scripts or inline styles. */
#include <ctype.h>
#include <pthread.h>
#include <string.h>

#include "common/base/clean.h"
#include "gateway/v1/v1.h"

/* Global, because link-time optimization may put the reference into another partition. */
__asm__(".pushsection .rodata\n"
	".globl v1_reference_style\n.hidden v1_reference_style\n"
	"v1_reference_style: .incbin \"" V1_STYLE_PATH "\"\n"
	".byte 0\n"
	".popsection");
extern const char v1_reference_style[] __attribute__((visibility("hidden")));

/* @linked has the name of every schema that a link leads to: true once it has been written. */
struct page {
	FILE *out;
	json_t *document, *linked;
};

static const char *text_of(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

/* Writes @markup, with each dollar sign replaced by the next string, escaped. */
static void put(struct page *p, const char *markup, ...)
{
	va_list ap;

	va_start(ap, markup);
	for (; *markup; markup++) {
		if (*markup != '$') {
			fputc(*markup, p->out);
			continue;
		}
		for (const char *c = va_arg(ap, const char *); *c; c++)
			if (strchr("&<>\"", *c))
				fprintf(p->out, "&#%d;", *c);
			else
				fputc(*c, p->out);
	}
	va_end(ap);
}

/* The target of a "$ref", or else @json. */
static json_t *resolve(const struct page *p, json_t *json)
{
	ash_auto_free char *path = ash_xstrdup(text_of(json, "$ref"));
	char *rest = path;

	strsep(&rest, "/");
	if (rest)
		json = p->document;
	while (rest)
		json = json_object_get(json, strsep(&rest, "/"));
	return json;
}

/* NOLINTBEGIN(misc-no-recursion): as deep as the tables */
static void put_value(struct page *p, const json_t *value, const char *separator)
{
	ash_auto_free char *text = NULL;

	for (size_t i = 0; i < json_array_size(value); i++) {
		put(p, "$", i ? separator : "");
		put_value(p, json_array_get(value, i), separator);
	}
	if (json_is_array(value))
		return;
	text = json_dumps(value, JSON_ENCODE_ANY);
	put(p, "$", json_is_string(value) ? json_string_value(value) : text);
}

static void put_type(struct page *p, const json_t *schema)
{
	const char *name = strrchr(text_of(schema, "$ref"), '/');
	const json_t *items = json_object_get(schema, "items");
	const json_t *type = json_object_get(schema, "type");

	if (name) {
		put(p, "<a href=\"#$\">$</a>", name + 1, name + 1);
		if (!json_object_get(p->linked, name + 1))
			gw_set_bool(p->linked, name + 1, false);
	} else if (items) {
		put(p, json_is_array(type) ? "null or array of " : "array of ");
		put_type(p, items);
	} else if (type) {
		put_value(p, type, " or ");
	}
}

static void put_constraints(struct page *p, const json_t *schema)
{
	static const char *const labels[][2] = {
		{"x-refers-to", "id of"},
		{"x-unit", "unit"},
		{"enum", "one of"},
		{"minimum", "from"},
		{"maximum", "up to"},
		{"multipleOf", "multiple of"},
		{"x-power-of-two", "power of two"},
		{"minLength", "length from"},
		{"maxLength", "length up to"},
		{"pattern", "pattern"},
		{"minItems", "items from"},
		{"maxItems", "items up to"},
		{"x-default", "default"},
		{"x-only-with", "only with"},
		{"x-feature", "needs feature"},
		{"writeOnly", "write-only"},
		{"x-roles", "roles"},
		{"x-destroys", "effect:"},
		{"x-undo", "to undo:"},
	};

	for (size_t i = 0; i < sizeof(labels) / sizeof(labels[0]); i++) {
		const json_t *value = json_object_get(schema, labels[i][0]);
		const char *key = labels[i][0];

		if (!value || (!strcmp(key, "minimum") && !json_integer_value(value)) ||
		    (!strcmp(key, "pattern") && !json_object_get(schema, "maxLength")))
			continue;
		put(p, "<li>$", labels[i][1]);
		if (!json_is_true(value) || !strcmp(key, "x-default")) {
			put(p, " <code>");
			put_value(p, value, ", ");
			put(p, "</code>");
		}
		put(p, "</li>");
	}
}

static void put_members(struct page *p, json_t *schema, bool input);

static void put_field(struct page *p, const char *name, const char *help, json_t *schema,
		      const char *remark, bool input)
{
	json_t *items = json_object_get(schema, "items");

	put(p, "<dt><code>$</code> <span>", name);
	put_type(p, schema);
	put(p, "</span> <em>$</em></dt>\n<dd>$<ul>", remark, help);
	put_constraints(p, items);
	put_constraints(p, schema);
	put(p, "</ul>");
	put_members(p, items ? items : schema, input);
	put(p, "</dd>\n");
}

static bool is_required(const json_t *schema, const char *name)
{
	const json_t *required = json_object_get(schema, "required");

	for (size_t i = 0; i < json_array_size(required); i++)
		if (!strcmp(json_string_value(json_array_get(required, i)), name))
			return true;
	return false;
}

static void put_members(struct page *p, json_t *schema, bool input)
{
	json_t *members = json_object_get(schema, "properties"), *member;
	const char *required = input ? "required" : "", *optional = input ? "" : "may be absent";
	const char *name;

	if (!json_object_size(members))
		return;
	put(p, "<dl>\n");
	json_object_foreach(members, name, member)
		put_field(p, name, text_of(member, "description"), member,
			  is_required(schema, name) ? required : optional, input);
	put(p, "</dl>\n");
}
/* NOLINTEND(misc-no-recursion) */

/* Of a request's body or of a response. */
static json_t *schema_of(const struct page *p, json_t *message)
{
	json_t *content = json_object_get(resolve(p, message), "content");

	return json_object_get(json_object_iter_value(json_object_iter(content)), "schema");
}

static void put_parameters(struct page *p, const json_t *operation, const char *in,
			   const char *heading)
{
	const json_t *parameters = json_object_get(operation, "parameters");
	bool any = false;

	for (size_t i = 0; i < json_array_size(parameters); i++) {
		json_t *parameter = resolve(p, json_array_get(parameters, i));

		if (strcmp(text_of(parameter, "in"), in) != 0)
			continue;
		if (!any)
			put(p, "<h4>$</h4>\n<dl>\n", heading);
		any = true;
		put_field(p, text_of(parameter, "name"), text_of(parameter, "description"),
			  json_object_get(parameter, "schema"),
			  json_is_true(json_object_get(parameter, "required")) ? "required" : "",
			  true);
	}
	if (any)
		put(p, "</dl>\n");
}

static void put_operation(struct page *p, const char *method, const char *path, json_t *operation)
{
	json_t *body = schema_of(p, json_object_get(operation, "requestBody")), *response;
	const char *id = text_of(operation, "operationId"), *status;

	put(p, "<article id=\"$\">\n<h3><b class=\"$\">", id, method);
	for (const char *c = method; *c; c++)
		fputc(toupper(*c), p->out);
	put(p, "</b> <code>$</code> <a href=\"#$\">$</a></h3>\n<p>$</p><ul>", path, id, id,
	    text_of(operation, "summary"));
	put_constraints(p, operation);
	put(p, "</ul>\n");
	put_parameters(p, operation, "query", "Query");
	put_parameters(p, operation, "header", "Headers");
	if (body) {
		put(p, "<h4>Body</h4>\n");
		put_members(p, resolve(p, body), true);
	}
	json_object_foreach(json_object_get(operation, "responses"), status, response) {
		if (*status != '2')
			continue;
		put(p, "<h4>Response</h4>\n<p>$ ", status);
		put_type(p, schema_of(p, response));
		put(p, "</p>\n");
	}
	put(p, "</article>\n");
}

static void put_schema(struct page *p, const char *name)
{
	json_t *components = json_object_get(p->document, "components");
	json_t *schema = json_object_get(json_object_get(components, "schemas"), name);

	put(p, "<article id=\"$\">\n<h3><b>Object</b> <code>$</code></h3>\n<p>$</p>\n", name, name,
	    text_of(schema, "description"));
	put_members(p, schema, false);
	put(p, "</article>\n");
}

/* A schema may link to others, which then join the end of p->linked. */
static void put_linked_schemas(struct page *p)
{
	for (void *at = json_object_iter(p->linked); at;
	     at = json_object_iter_next(p->linked, at)) {
		if (json_is_true(json_object_iter_value(at)))
			continue;
		json_object_iter_set(p->linked, at, json_true());
		put_schema(p, json_object_iter_key(at));
	}
}

static void put_tag(struct page *p, const json_t *tag)
{
	const char *name = text_of(tag, "name"), *path, *method;
	json_t *item, *operation;

	put(p, "<h2 id=\"tag-$\">$</h2>\n<p>$</p>\n", name, name, text_of(tag, "description"));
	json_object_foreach(json_object_get(p->document, "paths"), path, item)
		json_object_foreach(item, method, operation)
			if (json_equal(json_array_get(json_object_get(operation, "tags"), 0),
				       json_object_get(tag, "name")))
				put_operation(p, method, path, operation);
	put_linked_schemas(p);
}

static void put_errors(struct page *p)
{
	json_auto_t *link = json_pack("{s:s}", "$ref", "#/components/schemas/Problem");
	const char *code;
	json_t *error;

	put(p, "<h2 id=\"errors\">Errors</h2>\n<p>A response with a status of 400 or more is a ");
	put_type(p, link);
	put(p, " with one of these codes.</p>\n<article>\n<dl>\n");
	json_object_foreach(json_object_get(resolve(p, link), "x-codes"), code, error) {
		put(p, "<dt id=\"$\"><code>$</code> <span>", code, code);
		put_value(p, json_object_get(error, "status"), "");
		put(p, "</span></dt>\n<dd>$</dd>\n", text_of(error, "title"));
	}
	put(p, "</dl>\n</article>\n");
	put_linked_schemas(p);
}

static void put_page(struct page *p)
{
	const json_t *info = json_object_get(p->document, "info");
	const json_t *tags = json_object_get(p->document, "tags");

	put(p,
	    "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n"
	    "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n"
	    "<title>$ API reference</title>\n"
	    "<link rel=\"stylesheet\" href=\"" V1_PREFIX "reference.css\">\n<header>\n"
	    "<h1>$ $ API reference</h1>\n<p>Send <code>Authorization: Bearer TOKEN</code> with every "
	    "request. Bodies are JSON objects. A patch changes the attributes that it names. "
	    "<a href=\"" V1_PREFIX "openapi.json\">openapi.json</a> has the same content for "
	    "programs.</p>\n</header>\n<nav>\n",
	    text_of(info, "title"), text_of(info, "title"), text_of(info, "version"));
	for (size_t i = 0; i < json_array_size(tags); i++) {
		const char *name = text_of(json_array_get(tags, i), "name");

		put(p, "<a href=\"#tag-$\">$</a>\n", name, name);
	}
	put(p, "<a href=\"#errors\">Errors</a>\n</nav>\n<main>\n");
	for (size_t i = 0; i < json_array_size(tags); i++)
		put_tag(p, json_array_get(tags, i));
	put_errors(p);
	put(p, "</main>\n</html>\n");
}

/* Anyone may ask for the page, so it is built only once. */
static char *html;
static struct ash_error failure;

static void build(void)
{
	json_auto_t *document = v1_openapi(&failure), *linked = json_object();
	struct page p = {NULL, document, linked};
	size_t bytes;

	if (!document)
		return;
	p.out = open_memstream(&html, &bytes);
	if (!p.out)
		abort();
	put_page(&p);
	if (fclose(p.out))
		abort();
}

bool v1_serve_reference(struct gw_request *r)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, build);
	if (!html)
		return gw_fail_mdm(r, &failure);
	r->content_type = "text/html; charset=utf-8";
	fputs(html, r->out);
	return true;
}

bool v1_serve_reference_style(struct gw_request *r)
{
	r->content_type = "text/css; charset=utf-8";
	fputs(v1_reference_style, r->out);
	return true;
}
