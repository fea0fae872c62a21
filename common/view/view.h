/* SPDX-License-Identifier: MIT */
/*
 * Views: the one description of what the CLI, the native API and the gauges show of a resource.
 * A view is a table of rows (common/attr/attr.h). See docs/internals/api.md.
 */
#ifndef ASHLAR_COMMON_VIEW_VIEW_H
#define ASHLAR_COMMON_VIEW_VIEW_H

#include "common/attr/json.h"
#include "common/view/facts.h"

/**
 * struct ash_subject - what a getter is asked about.
 * @object: the resource's message.
 * @stored: @object, or the nested message that the row describes.
 * @reported: the object's status, or NULL.
 */
struct ash_subject {
	struct ash_facts *facts;
	enum ash_audience audience;
	const void *object, *stored, *reported;
};

/**
 * struct ash_view
 * @fields: what it shows besides the settings.
 * @settings: the table of its writable attributes, or NULL.
 * @table: for the API. ASH_VIEW() fills it in; without @settings, give all but its attrs.
 * @list: its objects, if they are a list of a reply.
 * @id: the path of the number that the CLI shows as "id", or NULL.
 * @report: finds the message for the rows that are reported. May be NULL.
 * @metric: its gauges are named ashlar_METRIC_GAUGE. NULL without gauges.
 * @labels: of each sample, such as "pool=$name". $FIELD is that field as the CLI shows it.
 * @rows: set by ASH_VIEW() to the settings and the fields, for all audiences.
 */
struct ash_view {
	const struct ash_attr *fields;
	const struct ash_attr_table *settings;
	struct ash_attr_table table;
	struct ash_list_place list;
	const char *id;
	const void *(*report)(const struct ash_subject *s);
	const char *metric, *labels;
	const struct ash_attr *rows;
};

/* clang-format off */
/* Defines @name, which is constant once main() runs. */
#define ASH_VIEW(name, ...) \
	__attribute__((constructor)) static void name##_init(void) \
	{ \
		ash_view_init(&(name)); \
	} \
	struct ash_view name = {__VA_ARGS__}

/* Starts a row that adds the columns of views to a setting, or to an earlier row. */
#define ASH_AMEND(row) .name = (row), .flags = ASH_ATTR_AMENDS
/* Starts a row that only the CLI has. It replaces an earlier field of that name there. */
#define ASH_CLI_ONLY(key, kind) .name = (key), .type = ASH_ATTR_##kind, .only = ASH_CLI
#define ASH_GAUGE(name, help) .gauge = (name), .gauge_help = (help)
#define ASH_GAUGE_ONLY(gauge, help) \
	.name = (gauge), .type = ASH_ATTR_NUMBER, .only = ASH_METRICS, ASH_GAUGE(gauge, help)

/* These define a function of the subject s. In the expression, o is s->stored, of @type. */
#define ASH_FUNCTION(result, name, type, expression) \
	static result name(const struct ash_subject *s) \
	{ \
		__attribute__((unused)) const type *o = s->stored; \
		return expression; \
	} \
	static result name(const struct ash_subject *s)
#define ASH_GET(name, type, json) ASH_FUNCTION(json_t *, name, type, json)
#define ASH_GET_NUMBER(name, type, number) ASH_GET(name, type, ash_json_number(number))
#define ASH_GET_TEXT(name, type, text) ASH_GET(name, type, ash_json_text(text))
#define ASH_WHEN(name, type, condition) ASH_FUNCTION(bool, name, type, condition)
/* clang-format on */

void ash_view_init(struct ash_view *view);
/* Finds mistakes in the rows. */
struct ash_error ash_view_verify(const struct ash_view *view);

struct ash_subject ash_view_subject(const struct ash_view *view, struct ash_facts *facts,
				    enum ash_audience audience, const void *object);
/* The value of one row. Never NULL. */
json_t *ash_view_value(const struct ash_attr *row, const struct ash_subject *s);
/* False if the row's gauge has no sample for the subject. */
bool ash_view_gauge(const struct ash_attr *row, const struct ash_subject *s, uint64_t *ret_value);

/* Adds the fields to @json, and returns it. With @keys, only those that are members of that. */
json_t *ash_view_add(json_t *json, const struct ash_view *view, const struct ash_subject *s,
		     const json_t *keys);
/* A new object with all fields. */
json_t *ash_view_one(const struct ash_view *view, struct ash_facts *facts,
		     enum ash_audience audience, const void *object);
/* An array of all objects of view->list. */
json_t *ash_view_list(const struct ash_view *view, struct ash_facts *facts,
		      enum ash_audience audience);

/* For getters: an object of @rows that describes @message, and an array of such objects. */
json_t *ash_view_object(const struct ash_attr *rows, const struct ash_subject *s,
			const void *message);
json_t *ash_view_array(const struct ash_attr *rows, const struct ash_subject *s,
		       struct ash_objects messages);
/* The ids of messages whose first field is their id. */
json_t *ash_json_ids(struct ash_objects objects);
json_t *ash_json_number(uint64_t number);
/* Null for 0. */
json_t *ash_json_nonzero(uint64_t number);
/* Null for NULL and "". */
json_t *ash_json_nonempty(const char *text);
/* ISO 8601 in UTC; null for 0. */
json_t *ash_json_time(uint64_t unix_s);

#endif
