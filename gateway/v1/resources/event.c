// SPDX-License-Identifier: MIT
#include <string.h>

#include <inttypes.h>
#include <string.h>

#include "common/map/older_messages.h"
#include "gateway/v1/resources/storage.h"

bool v1_load_events(struct v1_call *c)
{
	ash_pb_free(c->reply);
	c->reply = v1_query(c, "/query.what=events /query.limit=100000");
	return c->reply;
}

bool v1_find_refusal(struct v1_call *c, const char *code, uint64_t id, struct v1_progress *p)
{
	if (!v1_load_events(c))
		return false;
	for (size_t i = 0; i < c->reply->query->n_events; i++) {
		const Pb__Event *e = c->reply->query->events[i];

		if (!strcmp(e->code, code) && ash_event_subject(e) == id)
			v1_set_state(p, V1_FAILED, "%s", e->message);
	}
	return true;
}

bool v1_fail_if_refused(struct v1_call *c, const struct v1_resource *resource, const char *code)
{
	struct v1_progress p = {0};

	if (c->r->idempotency.replayed || gw_table_find(v1_objects(c, resource), c->created))
		return true;
	return v1_find_refusal(c, code, c->created, &p) &&
	       (p.state != V1_FAILED || v1_fail(c, V1_INVALID, "path", "%s", p.detail));
}

static bool load(struct v1_call *c, struct gw_table *table)
{
	if (!v1_load_events(c))
		return false;
	for (size_t i = 0; i < c->reply->query->n_events; i++)
		v1_insert(table, c->reply->query->events[i]->seq, c->reply->query->events[i]);
	return true;
}

static bool has_text(const struct v1_call *c, const char *name, const char *text)
{
	return !v1_given(c, name) || !strcmp(v1_text(c, name), text);
}

static bool is_wanted(const struct v1_call *c, const Pb__Event *e)
{
	return e->unix_ms >= v1_number(c, "since_unix_ms") &&
	       (int)e->severity >= ash_choice_index(ASH_SEVERITIES, v1_text(c, "min_severity")) &&
	       has_text(c, "code", e->code) && has_text(c, "object", e->object);
}

/* As in the list of all events. */
static json_t *show(struct v1_call *c, Pb__Event *e)
{
	return v1_describe(c, &v1_event, &(struct gw_object){.id = e->seq, .pb = e});
}

static bool read_latest(struct v1_call *c)
{
	uint64_t limit = v1_given(c, "limit") ? v1_number(c, "limit") : V1_PAGE_DEFAULT;
	json_t *items;

	if (!v1_load_events(c))
		return false;
	items = json_array();
	for (size_t i = c->reply->query->n_events; i-- && json_array_size(items) < limit;)
		if (is_wanted(c, c->reply->query->events[i]))
			json_array_append_new(items, show(c, c->reply->query->events[i]));
	gw_set(c->result, "items", items);
	return true;
}

/* clang-format off */
static const struct v1_action actions[] = {
	{"latest", "Get the newest events",
	 ASH_ATTRS({"limit", ASH_ATTR_NUMBER, "Most items", .min = 1, .max = V1_PAGE_MAX,
		    ASH_DEFAULT(V1_PAGE_DEFAULT)},
		   {"since_unix_ms", ASH_ATTR_NUMBER, "Only from this time on", ASH_UNIT_UNIX_MS},
		   {"min_severity", ASH_ATTR_CHOICE, "Only of this severity or worse",
		    .choices = ASH_SEVERITIES},
		   {"code", ASH_ATTR_TEXT, "Only with this code", .max = 255},
		   {"object", ASH_ATTR_TEXT, "Only about this KIND:NAME", .max = 255}),
	 .collection = true, .reads = true, .run = read_latest,
	 .result = ASH_ATTRS({"items", ASH_ATTR_OBJECT, "The newest first", .flags = ASH_ATTR_LIST,
			      .members = ash_event_item}), .id = "getLatestEvents"},
	{0},
};
/* clang-format on */

const struct v1_resource v1_event = {V1_VIEW(ash_event_view), .load = load, .actions = actions};
