// SPDX-License-Identifier: MIT
/* Maps the paths under /api/types and /api/instances to objects and actions. */
#include <microhttpd.h>
#include <string.h>

#include "common/base/clean.h"
#include "gateway/scaleio/scaleio_int.h"

static bool unknown_url(struct gw_request *r)
{
	return gw_fail(r, 404, GW_E_SYNTAX, "Unknown URL");
}

static bool unsupported(struct gw_request *r, const char *type)
{
	const char *advice = "";

	if (!strcmp(type, "Host") || !strcmp(type, "ScsiInitiator"))
		advice = "; hosts get access to a volume with `ashlar target publish`";
	else if (!strcmp(type, "Sdt"))
		advice = "; see `ashlar target add-node --help` and `ashlar target publish --help`";
	return gw_fail(r, 500, GW_E_UNSUPPORTED, "Ashlar does not support this operation on %s%s",
		       type, advice);
}

static bool is_get(const struct gw_request *r)
{
	return !strcmp(r->method, "GET");
}

static bool require_method(struct gw_request *r, const char *method)
{
	return !strcmp(r->method, method) ||
	       gw_fail(r, 405, GW_E_SYNTAX, "Method not allowed; use %s", method);
}

static bool run(struct gw_request *r, const struct api_type *type, const struct gw_object *o,
		const struct api_action *action)
{
	struct api_call c = {.r = r, .type = type, .action = action, .object = o};
	bool ok;

	if (!require_method(r, "POST"))
		return false;
	r->audit = !gw_after(action->name, "query");
	if (r->audit && !r->user.has_ticket && !api_already_set(&c))
		return false;
	c.args = api_validate(r, action->params, r->body);
	c.result = json_object();
	ok = c.args && action->run(&c);
	if (ok && c.result)
		gw_send(r, json_incref(c.result));
	json_decref(c.result);
	json_decref(c.args);
	return ok;
}

static bool run_named(struct gw_request *r, const struct api_type *type, const struct gw_object *o,
		      const char *name)
{
	const char *why;

	for (const struct api_action *a = o ? type->actions : NULL; a && a->name; a++)
		if (!strcmp(a->name, name))
			return run(r, type, o, a);
	for (const struct api_action *a = api_type_actions; a->name; a++)
		if (!strcmp(a->name, name))
			return run(r, type, o, a);
	why = json_string_value(json_object_get(json_object_get(api_catalog, "refusals"), name));
	if (why)
		return gw_fail(r, 500, GW_E_UNSUPPORTED, "Ashlar does not support %s: %s", name,
			       why);
	return gw_fail(r, 404, GW_E_SYNTAX, "Unknown action %.60s", name);
}

/* SpSds: the pairs of a pool and an SDS that contributes devices to it. */
static bool send_pool_members(struct gw_request *r, uint64_t owner)
{
	struct ash_htab seen = {0};
	json_t *list = json_array();

	GW_EACH(r->view, GW_KIND(DEVICE), o) {
		const Pb__Device *d = o->pb;
		uint64_t id = d->pool << 32 ^ d->sds;

		if (!gw_view_belongs(r->view, GW_KIND(DEVICE), o, owner) || ash_htab_get(&seen, id))
			continue;
		if (ash_htab_put(&seen, id, o))
			abort();
		json_array_append_new(list, json_pack("{s:o, s:o, s:o}", "id", gw_json_id(id),
						      "sdsId", gw_json_id(d->sds), "storagePoolId",
						      gw_json_id(d->pool)));
	}
	ash_htab_done(&seen);
	return gw_send(r, list);
}

static bool is_related(struct gw_request *r, const char *relationship, const struct api_type *type,
		       const struct gw_object *o, uint64_t owner)
{
	if (!strcmp(relationship, "SourceVolume"))
		return ((const Pb__Volume *)o->pb)->source_policy == owner;
	if (!strcmp(relationship, "AutoSnapshotVolume"))
		return ((const Pb__Volume *)o->pb)->policy == owner;
	if (type->belongs && owner != gw_view_system(r->view)->id)
		return type->belongs(r, o, owner);
	return gw_view_belongs(r->view, type->kind, o, owner);
}

static bool send_list(struct gw_request *r, const char *type_name, uint64_t owner)
{
	const struct api_type *type = api_type_named(type_name);
	const struct gw_table *all = type ? api_table(r, type) : NULL;
	size_t sent = 0;

	if (!strcmp(type_name, "SpSds"))
		return send_pool_members(r, owner);
	if (!type)
		return gw_send(r, json_array());
	if (!all)
		return false;
	fputc('[', r->out);
	GW_EACH_IN(all, o) {
		if (!is_related(r, type_name, type, o, owner))
			continue;
		fputs(sent++ ? "," : "", r->out);
		gw_send(r, api_object_json(r, type, o));
	}
	fputc(']', r->out);
	return true;
}

/* "getByName::NAME", "getByName::DOMAIN_ID,NAME" for a pool, or "getByIp::IP". */
static bool send_id(struct gw_request *r, const struct api_type *type, char *key)
{
	const struct gw_object *o, *domain = NULL;
	char *name = strstr(key, "::");

	if (!name)
		return unknown_url(r);
	name += 2;
	/* Clients encode once or twice. */
	for (int i = 0; i < 2; i++) {
		size_t length = MHD_http_unescape(name);

		if (length != strlen(name))
			return gw_fail(r, 400, GW_E_SYNTAX, "The name contains a NUL character");
	}
	if (type == &api_pool && strchr(name, ',')) {
		domain = api_by_id(r, &api_domain, strsep(&name, ","));
		if (!domain)
			return false;
	}
	if (gw_after(key, "getByName::"))
		o = api_by_name(r, type, name, domain ? domain->id : 0);
	else if (gw_after(key, "getByIp::") && type == &api_sdc)
		o = api_sdc_by_ip(r, name);
	else
		return unknown_url(r);
	if (!o && r->status == 500)
		gw_fail(r, 500, GW_E_NOT_FOUND, "Not found");
	return o && gw_send(r, gw_json_id(o->id));
}

/* @rest follows "/api/types/TYPE/". */
static bool serve_type(struct gw_request *r, const char *name, char *rest)
{
	const struct api_type *type = api_type_named(name);

	if (!rest || strcmp(strsep(&rest, "/"), "instances"))
		return unknown_url(r);
	if (rest ? type == &api_sdc && !strcmp(rest, "action/queryAllApprovedSdc") : is_get(r))
		return send_list(r, name, gw_view_system(r->view)->id);
	if (!type || (!rest && !type->create.run))
		return unsupported(r, name);
	if (!rest)
		return run(r, type, NULL, &type->create);
	if (gw_after(rest, "action/"))
		return run_named(r, type, NULL, gw_after(rest, "action/"));
	return require_method(r, "GET") && send_id(r, type, rest);
}

static bool send_relationship(struct gw_request *r, const struct api_type *type,
			      const struct gw_object *o, const char *name)
{
	if (!strcmp(name, "Statistics")) {
		json_t *values = api_statistics(r, type, o, NULL);

		return values && gw_send(r, values);
	}
	for (const char *const *child = type->children; child && *child; child++)
		if (!strcmp(*child, name))
			return send_list(r, name, o->id);
	return unknown_url(r);
}

/* @rest follows "/api/instances/TYPE::ID/". */
static bool serve_instance(struct gw_request *r, const char *name, const char *id, const char *rest)
{
	const struct api_type *type = api_type_named(name);
	const struct gw_object *o;

	if (!type)
		return unsupported(r, name);
	o = type == &api_system && !id ? gw_view_system(r->view) : api_by_id(r, type, id);
	if (!o)
		return false;
	if (!rest)
		return require_method(r, "GET") && gw_send(r, api_object_json(r, type, o));
	if (gw_after(rest, "relationships/"))
		return require_method(r, "GET") &&
		       send_relationship(r, type, o, gw_after(rest, "relationships/"));
	if (gw_after(rest, "action/"))
		return run_named(r, type, o, gw_after(rest, "action/"));
	return strcmp(rest, "queryMdmCluster") ? unknown_url(r) : run_named(r, type, o, rest);
}

static bool serve_path(struct gw_request *r, char *rest)
{
	char *root = strsep(&rest, "/"), *name = strsep(&rest, "/"), *id;

	if (!name || strstr(name, "%00"))
		return unknown_url(r);
	MHD_http_unescape(name);
	id = strstr(name, "::");
	if (id) {
		*id = '\0';
		id += 2;
	}
	if (!api_type_named(name) && !api_catalog_lists("listOnlyTypes", name))
		return unknown_url(r);
	if (!strcmp(root, "types") && !id)
		return gw_load_cluster(r) && serve_type(r, name, rest);
	if (!strcmp(root, "instances"))
		return gw_load_cluster(r) && serve_instance(r, name, id, rest);
	return unknown_url(r);
}

bool gw_serve_objects(struct gw_request *r)
{
	char *path = ash_xstrdup(gw_after(r->path, "/api/"));
	size_t length = strlen(path);
	bool ok;

	if (length && path[length - 1] == '/')
		path[length - 1] = '\0';
	ok = serve_path(r, path);
	free(path);
	for (unsigned i = 0; i < GW_DERIVED; i++)
		gw_table_done(&r->derived[i]);
	return ok;
}
