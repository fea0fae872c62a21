// SPDX-License-Identifier: MIT
/* Finds the resource, the object and the action that a path denotes. */
#include <string.h>

#include "common/base/clean.h"
#include "gateway/v1/resources/tenants/tenant.h"
#include "gateway/v1/v1.h"

/* COLLECTION[/ID][/actions][/NAME]. Absent parts are NULL. */
struct target {
	const char *collection, *id, *name;
	bool changes;
};

static bool unknown_path(struct v1_call *c)
{
	return v1_fail(c, V1_NOT_FOUND, NULL, "Unknown path; see " V1_PREFIX "reference");
}

static bool is_method(const struct v1_call *c, const char *method)
{
	return !strcmp(c->r->method, method);
}

static bool wrong_method(struct v1_call *c)
{
	return v1_fail(c, V1_METHOD_NOT_ALLOWED, NULL, "This path does not take %.10s",
		       c->r->method);
}

static const struct v1_resource *find_resource(const char *name)
{
	for (const struct v1_resource *const *resource = v1_resources; *resource; resource++)
		if (!strcmp(name, (*resource)->singleton ? (*resource)->table->name
							 : (*resource)->table->plural))
			return *resource;
	return NULL;
}

static const struct v1_action *find_action(const struct v1_resource *resource,
					   const struct target *t)
{
	for (const struct v1_action *a = resource->actions; a && a->name; a++)
		if (!strcmp(a->name, t->name) && a->reads != t->changes &&
		    (resource->singleton || a->collection == !t->id))
			return a;
	return NULL;
}

/* @rest follows the collection, and is cut into its parts. */
static bool parse_target(const struct v1_resource *resource, char *rest, struct target *t)
{
	const char *part = strsep(&rest, "/");

	if (part && !resource->singleton && strcmp(part, "actions") != 0) {
		struct target whole = {.name = part};

		if (rest || !find_action(resource, &whole)) {
			t->id = part;
			part = strsep(&rest, "/");
		}
	}
	t->changes = part && rest && !strcmp(part, "actions");
	t->name = t->changes ? strsep(&rest, "/") : part;
	return !rest;
}

static bool find_object(struct v1_call *c, const char *id)
{
	const struct gw_table *table = v1_objects(c, c->resource);

	if (!table)
		return false;
	c->object = id ? gw_table_find(table, ash_id_parse(id)) : table->objects[0];
	return c->object || v1_fail(c, V1_NOT_FOUND, NULL, "There is no %s with the id %.40s",
				    c->resource->table->name, id ? id : "");
}

static bool refuse_query(struct v1_call *c)
{
	const char *name = json_object_iter_key(json_object_iter(c->r->query));

	return !name || v1_fail(c, V1_INVALID, name, "%.60s is not a query parameter here", name);
}

static bool read_input(struct v1_call *c)
{
	const struct v1_action *action = c->action;
	const struct v1_resource *resource = c->resource;
	const char *member = json_object_iter_key(json_object_iter(c->r->body));
	enum ash_attr_use use;
	const struct ash_attr *attrs = v1_input_of(resource, action, &use);

	if (action->reads || action == resource->remove) {
		c->args = v1_typed_query(c, action->params);
		if (member)
			return v1_fail(c, V1_INVALID, member, "%.60s belongs in the query", member);
		return v1_check_input(c, action->params, ASH_FOR_ACTION);
	}
	c->args = json_incref(c->r->body);
	return refuse_query(c) && v1_check_input(c, attrs, use);
}

/* The MDM does not know a gateway-local user, so the gateway enforces that user's role. */
static bool check_role(struct v1_call *c)
{
	const struct gw_user *user = &c->r->user;

	return c->action->reads || c->action->personal || user->has_ticket ||
	       user->role != ASH_USER_MONITOR ||
	       v1_fail(c, V1_FORBIDDEN, NULL, "Permission denied: the Monitor role is read-only");
}

static const struct v1_action *action_of_method(const struct v1_call *c, bool has_subject)
{
	if (!has_subject)
		return is_method(c, "POST") ? c->resource->create : NULL;
	if (is_method(c, "PATCH"))
		return c->resource->patch;
	return is_method(c, "DELETE") ? c->resource->remove : NULL;
}

/* The input of a repeat may refer to objects that have been deleted since the first attempt. */
static bool accept_input(struct v1_call *c)
{
	if (read_input(c))
		return true;
	if (c->is_repeat || !v1_recall(c, NULL))
		return false;
	json_decref(c->args);
	return read_input(c);
}

static bool serve_action(struct v1_call *c, const struct target *t, bool has_subject)
{
	if (!check_role(c) || !v1_read_key(c))
		return false;
	if (has_subject && !find_object(c, t->id))
		return v1_recall(c, NULL) && accept_input(c) && v1_answer(c, ash_id_parse(t->id));
	if (!v1_require_feature(c, c->action->feature, NULL) || !accept_input(c))
		return false;
	/* The first attempt of a repeat has changed the ETag. */
	if (!c->is_repeat && !v1_check_match(c) && !v1_recall(c, NULL))
		return false;
	/* Hooks expect the objects in the input to exist, and only these two can have steps left.
	 */
	if (c->is_repeat && !c->action->run && c->action != c->resource->patch)
		return v1_answer(c, c->object ? c->object->id : 0);
	return v1_perform(c);
}

static bool serve_target(struct v1_call *c, const struct target *t)
{
	bool has_subject = t->id || c->resource->singleton;

	if (!t->name && is_method(c, "GET")) {
		if (c->resource == &v1_tenant && !gw_load_current_sample(c->r))
			return false;
		if (!has_subject)
			return v1_list(c);
		/* Clients admit clones by a pool's provisioned_bytes, which follows from the map.
		 */
		if (c->resource == &v1_pool && !gw_load_current_sample(c->r))
			return false;
		return refuse_query(c) && find_object(c, t->id) && v1_check_match(c) &&
		       v1_send_object(c, c->resource, c->object);
	}
	c->action = t->name ? find_action(c->resource, t) : action_of_method(c, has_subject);
	if (!c->action)
		return t->name ? unknown_path(c) : wrong_method(c);
	if (t->name && !is_method(c, c->action->reads ? "GET" : "POST"))
		return wrong_method(c);
	c->r->audit = !c->action->reads;
	return serve_action(c, t, has_subject);
}

static bool serve_path(struct v1_call *c, char *path)
{
	struct target t = {.collection = strsep(&path, "/")};

	if (!strcmp(t.collection, "operations")) {
		if (!is_method(c, "GET"))
			return wrong_method(c);
		return (!path || refuse_query(c)) && gw_load_cluster(c->r) &&
		       v1_serve_operations(c, path);
	}
	c->resource = find_resource(t.collection);
	if (!c->resource || !parse_target(c->resource, path, &t))
		return unknown_path(c);
	c->r->routine_sample = c->resource->keeps_sample;
	if (!t.name && is_method(c, "GET"))
		return v1_load_fresh(c) && serve_target(c, &t);
	return (v1_load_last_state(c->r) || gw_load_cluster(c->r)) && serve_target(c, &t);
}

bool v1_serve(struct gw_request *r)
{
	ash_auto_free char *path = ash_xstrdup(r->path + strlen(V1_PREFIX));
	struct v1_call c = {.r = r, .result = json_object()};
	bool ok = serve_path(&c, path);

	v1_unload(&c);
	ash_pb_free(c.reply);
	ash_pb_free(c.terms);
	json_decref(c.args);
	json_decref(c.result);
	return ok;
}
