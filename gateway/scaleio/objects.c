// SPDX-License-Identifier: MIT
/* Lookup and representation of objects of any type. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/scaleio/scaleio_int.h"
#include "gateway/shared/tenants.h"

#define PROPERTIES_MAX 1000
#define VALUES_MAX 500000
#define EXTRA_IDS_MAX 1000 /* repeated or unknown ones */

__asm__(".pushsection .rodata\n"
	".globl api_catalog_text\n.hidden api_catalog_text\n"
	"api_catalog_text: .incbin \"" GW_CATALOG_PATH "\"\n"
	".byte 0\n"
	".popsection");
extern const char api_catalog_text[] __attribute__((visibility("hidden")));

json_t *api_catalog;

const struct api_type *const api_types[] = {&api_system,
					    &api_domain,
					    &api_fault_set,
					    &api_pool,
					    &api_sds,
					    &api_device,
					    &api_sdc,
					    &api_volume,
					    &api_vtree,
					    &api_snapshot_policy,
					    &api_user,
					    &api_rfcache,
					    &api_peer,
					    &api_replication_group,
					    &api_replication_pair,

					    NULL};

void gw_api_init(void)
{
	api_catalog = json_loads(api_catalog_text, JSON_REJECT_DUPLICATES, NULL);
	assert(api_catalog);
}

bool api_catalog_lists(const char *list, const char *name)
{
	json_t *entries = json_object_get(api_catalog, list), *entry;
	size_t i;

	json_array_foreach(entries, i, entry)
		if (!strcmp(json_string_value(entry), name))
			return true;
	return false;
}

const struct api_type *api_type_named(const char *name)
{
	const char *alias =
		json_string_value(json_object_get(json_object_get(api_catalog, "aliases"), name));

	for (const struct api_type *const *type = api_types; *type; type++)
		if (!strcmp((*type)->name, alias ? alias : name))
			return *type;
	return NULL;
}

bool api_fail_not_found(struct gw_request *r, const struct api_type *type)
{
	return gw_fail(r, 500, type->not_found, "Could not find the %s", type->noun);
}

const struct gw_table *api_table(struct gw_request *r, const struct api_type *type)
{
	return type->table ? type->table(r) : &r->view->table[type->kind];
}

bool api_parse_id(struct gw_request *r, const char *text, uint64_t *ret_id)
{
	if (!text || !*text || strlen(text) > 16 || text[strspn(text, "0123456789abcdefABCDEF")])
		return gw_fail(r, 400, GW_E_SYNTAX,
			       "id (%.40s) must be a hexadecimal number (unsigned long)",
			       text ? text : "");
	*ret_id = strtoull(text, NULL, 16);
	return true;
}

const struct gw_object *api_by_id(struct gw_request *r, const struct api_type *type, const char *id)
{
	const struct gw_table *all = api_table(r, type);
	const struct gw_object *o;
	uint64_t number = 0;

	if (!all || !api_parse_id(r, id, &number))
		return NULL;
	o = gw_table_find(all, number);
	if (!o)
		api_fail_not_found(r, type);
	return o;
}

const struct gw_object *api_by_name(struct gw_request *r, const struct api_type *type,
				    const char *name, uint64_t owner)
{
	const struct gw_object *found = NULL;
	const struct gw_table *all = api_table(r, type);
	struct ash_name stored;

	if (!all)
		return NULL;
	if (gw_name_is_valid(name))
		stored = ash_name_encode(name);
	/* A derived name, such as that of a scheduled snapshot, can be longer. */
	if (gw_name_is_valid(name) || ash_name_from_display(name, &stored))
		name = stored.text;
	GW_EACH_IN(all, o) {
		if (strcmp(o->name, name) ||
		    (owner && !gw_view_belongs(r->view, type->kind, o, owner)))
			continue;
		if (found) {
			gw_fail(r, 400, GW_E_SYNTAX,
				"The name exists in several protection domains; it matches the IDs "
				"%016" PRIx64 " and %016" PRIx64,
				found->id, o->id);
			return NULL;
		}
		found = o;
	}
	if (!found)
		api_fail_not_found(r, type);
	return found;
}

bool api_has_feature(const struct gw_request *r, uint64_t gate_bit)
{
	return ((const Pb__System *)gw_view_system(r->view)->pb)->features & gate_bit;
}

bool api_reload(struct gw_request *r)
{
	struct ash_error err;
	struct gw_view *view = gw_tenant_view(r, gw_cache_view(&r->gw->cache, &err), &err);

	if (!view)
		return false;
	gw_view_unref(r->view);
	r->view = view;
	return true;
}

size_t api_count(const struct gw_view *view, Pb__Kind kind, uint64_t owner)
{
	size_t count = 0;

	GW_EACH(view, kind, o)
		count += gw_view_belongs(view, kind, o, owner);
	return count;
}

static void add_link(json_t *links, json_t *rel, json_t *href)
{
	json_array_append_new(links, json_pack("{s:o, s:o}", "rel", rel, "href", href));
}

static void add_child_link(json_t *links, const char *type, const char *id, const char *child)
{
	add_link(links, json_sprintf("/api/%s/relationship/%s", type, child),
		 json_sprintf("/api/instances/%s::%s/relationships/%s", type, id, child));
}

static json_t *links_json(const struct api_type *type, const json_t *json)
{
	const char *key, *id = json_string_value(json_object_get(json, "id"));
	json_t *parents = json_object_get(api_catalog, "parents"), *parent_type,
	       *links = json_array();

	add_link(links, json_string("self"), json_sprintf("/api/instances/%s::%s", type->name, id));
	add_child_link(links, type->name, id, "Statistics");
	for (const char *const *child = type->children; child && *child; child++)
		add_child_link(links, type->name, id, *child);
	json_object_foreach(parents, key, parent_type) {
		const char *parent = json_string_value(json_object_get(json, key));

		if (parent)
			add_link(links, json_sprintf("/api/parent/relationship/%s", key),
				 json_sprintf("/api/instances/%s::%s",
					      json_string_value(parent_type), parent));
	}
	return links;
}

json_t *api_object_json(struct gw_request *r, const struct api_type *type,
			const struct gw_object *o)
{
	json_t *json = json_object();

	gw_set_id(json, "id", o->id);
	gw_set(json, "name", gw_json_name(o->name));
	json_object_update(json,
			   json_object_get(json_object_get(api_catalog, "constants"), type->name));
	api_describe_settings(type, o->pb, json);
	type->describe(r, o->pb, json);
	gw_set(json, "links", links_json(type, json));
	return json;
}

static bool replace_result(struct api_call *c, json_t *result)
{
	json_decref(c->result);
	c->result = result;
	return !c->r->error;
}

static bool query_id(struct api_call *c)
{
	const struct gw_object *o, *domain = NULL;

	if (api_has(c, "protectionDomainName")) {
		domain = api_by_name(c->r, &api_domain, api_text(c, "protectionDomainName"), 0);
		if (!domain)
			return false;
	}
	if (api_has(c, "name"))
		o = api_by_name(c->r, c->type, api_text(c, "name"), domain ? domain->id : 0);
	else if (api_has(c, "ip") && c->type == &api_sdc)
		o = api_sdc_by_ip(c->r, api_text(c, "ip"));
	else
		return gw_fail(c->r, 400, GW_E_SYNTAX, "Missing parameter name");
	return o && replace_result(c, gw_json_id(o->id));
}

/* This and the next stream their results, which can be large. */
static bool query_selected(struct api_call *c)
{
	json_t *ids = json_object_get(c->args, "ids"), *id;
	const struct gw_table *all = api_table(c->r, c->type);
	size_t i;

	if (!all)
		return false;
	if (json_array_size(ids) > all->count + EXTRA_IDS_MAX)
		return gw_fail(c->r, 400, GW_E_SYNTAX, "Too many ids");
	fputc('[', c->r->out);
	json_array_foreach(ids, i, id) {
		const struct gw_object *o = api_by_id(c->r, c->type, json_string_value(id));

		if (!o)
			return false;
		fputs(i ? "," : "", c->r->out);
		gw_send(c->r, api_object_json(c->r, c->type, o));
	}
	fputc(']', c->r->out);
	return replace_result(c, NULL);
}

static bool query_statistics(struct api_call *c)
{
	json_t *ids = json_object_get(c->args, "ids"),
	       *names = json_object_get(c->args, "properties");
	const struct gw_table *all = api_table(c->r, c->type);
	size_t count;

	if (!all)
		return false;
	count = ids ? json_array_size(ids) : all->count;
	if (c->object || c->type == &api_system)
		return replace_result(c, api_statistics(c->r, c->type,
							c->object ? c->object : all->objects[0],
							names));
	if (count > all->count + 1 || json_array_size(names) > PROPERTIES_MAX ||
	    count * json_array_size(names) > VALUES_MAX)
		return gw_fail(c->r, 400, GW_E_SYNTAX, "Too many ids or properties");
	fputc('{', c->r->out);
	for (size_t i = 0; i < count; i++) {
		const struct gw_object *o =
			ids ? api_by_id(c->r, c->type, json_string_value(json_array_get(ids, i)))
			    : all->objects[i];
		json_t *values = o ? api_statistics(c->r, c->type, o, names) : NULL;

		if (!values)
			return false;
		fprintf(c->r->out, "%s\"%016llx\":", i ? "," : "", (unsigned long long)o->id);
		gw_send(c->r, values);
	}
	fputc('}', c->r->out);
	return replace_result(c, NULL);
}

const struct api_action api_type_actions[] = {
	{"queryIdByKey", query_id,
	 API_PARAMS({"name", .type = API_TEXT}, {"protectionDomainName", .type = API_TEXT},
		    {"ip", .type = API_TEXT})},
	{"queryBySelectedIds", query_selected, API_PARAMS({"ids", API_LIST, .required = true})},
	{"querySelectedStatistics", query_statistics,
	 API_PARAMS({"ids", .type = API_LIST}, {"properties", API_LIST, .required = true})},
	{0},
};
