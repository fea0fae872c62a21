// SPDX-License-Identifier: MIT
/* What all objects can: be listed, be shown, be removed. */
#include <stdlib.h>
#include <string.h>

#include "cli/core/states.h"

const struct cli_opt cli_list_opts[] = {
	{CLI_NAMES_ONLY},
	{0},
};

/* ---------------------------------------------------------------- rows */

/* The array of @o's kind in the answer. */
static void *const *objects(const struct cli_object *o, const Pb__QueryReply *q, size_t *ret_count)
{
	const char *base = !strcmp(o->from, "map") ? (const char *)q->map : (const char *)q;

	*ret_count = *(const size_t *)(const void *)(base + o->count_at);
	return *(void *const *const *)(const void *)(base + o->list_at);
}

static bool lists_volumes(const struct cli_object *o)
{
	return !strcmp(o->from, "map") && o->list_at == offsetof(Pb__Map, volumes);
}

/* @states: of volumes; NULL for other objects. */
static json_t *make_rows(const struct cli_object *o, const Pb__QueryReply *q,
			 const struct cli_facts *facts, const struct ash_states *states)
{
	json_t *rows = json_array();
	size_t count;
	void *const *list = objects(o, q, &count);

	for (size_t i = 0; i < count; i++) {
		json_t *row = o->row(facts, list[i]);

		if (row && states)
			cli_add_volume_state(row, states, list[i]);
		json_array_append_new(rows, row);
	}
	return rows;
}

json_t *cli_rows(const struct cli_args *a, struct ash_error *ret_err)
{
	const struct cli_object *o = a->verb->object;
	Pb__Reply *reply = cli_query(a, o->from, ret_err);
	Pb__Reply *status = reply && o->with_status ? cli_query(a, "status", ret_err) : NULL;
	struct cli_facts facts = {.map = reply ? reply->query->map : NULL,
				  .status = status ? status->query : NULL};
	struct cli_states states = {0};
	json_t *rows = NULL;

	if (status && lists_volumes(o))
		*ret_err = cli_states_load(a, status->query, true, &states);
	cli_mappings_order(facts.map, o->kind == PB__KIND__KIND_SDC, &facts.mappings);
	if (reply && !ash_failed(ret_err))
		rows = make_rows(o, reply->query, &facts, states.index);
	cli_states_done(&states);
	free(facts.mappings.list);
	if (reply)
		pb__reply__free_unpacked(reply, NULL);
	if (status)
		pb__reply__free_unpacked(status, NULL);
	return rows;
}

/* ---------------------------------------------------------------- verbs */

static int show_names(const struct cli_args *a, json_t *rows)
{
	json_t *names = json_array();
	const json_t *row, *name;
	size_t i;

	json_array_foreach(rows, i, row) json_array_append(names, json_object_get(row, "name"));
	json_decref(rows);
	if (a->json)
		return cli_show_json(a, json_pack("{s:o}", a->verb->object->key, names));
	json_array_foreach(names, i, name) fprintf(a->out, "%s\n", json_string_value(name));
	json_decref(names);
	return cli_written(a);
}

int cli_list(const struct cli_args *a)
{
	struct ash_error err;
	json_t *rows = cli_rows(a, &err);

	return rows ? cli_list_rows(a, rows) : cli_fail(a, &err);
}

int cli_list_rows(const struct cli_args *a, json_t *rows)
{
	const struct cli_object *o = a->verb->object;
	struct ash_error err = cli_filter_rows(a, rows);

	if (ash_failed(&err)) {
		json_decref(rows);
		return cli_fail(a, &err);
	}
	if (cli_has(a, "names") && cli_given(a, "names"))
		return show_names(a, rows);
	return cli_show_list(a, o->key, rows, o->cols);
}

/* Of pools and fault sets each protection domain may have one of the name. */
static bool is_meant(const struct cli_args *a, const json_t *row)
{
	const char *domain =
		cli_has(a, "protection-domain") ? cli_text(a, "protection-domain") : "";
	const char *its = json_string_value(json_object_get(row, "protection_domain"));

	return !strcmp(json_string_value(json_object_get(row, "name")),
		       cli_text(a, a->verb->object->option)) &&
	       (!*domain || !its || !strcmp(its, domain));
}

static struct ash_error ambiguous(const struct cli_args *a, const char *name)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query(a, "map", &err);

	if (reply)
		err = cli_ambiguous(reply->query->map, a->verb->object->kind, name);
	pb__reply__free_unpacked(reply, NULL);
	return err;
}

int cli_show(const struct cli_args *a)
{
	const struct cli_object *o = a->verb->object;
	const char *name = cli_text(a, o->option);
	struct ash_error err;
	json_t *rows = cli_rows(a, &err), *row, *one = NULL;
	size_t i, found = 0;

	if (!rows)
		return cli_fail(a, &err);
	json_array_foreach(rows, i, row) if (is_meant(a, row) && !found++) one = json_incref(row);
	json_decref(rows);
	if (found == 1)
		return cli_show_object(a, one, o->field_cols);
	json_decref(one);
	if (found)
		err = ambiguous(a, name);
	else
		err = ash_error_make(ASH_E_NOT_FOUND, "there is no %s \"%s\"; see `ashlar %s list`",
				     o->noun, name, a->verb->noun);
	return cli_fail(a, &err);
}

/* One that holds data goes later, when its copies have moved away: then the answer has a note. */
static int remove_now(const struct cli_args *a, Pb__CmdRemove *c)
{
	const struct cli_object *o = a->verb->object;
	struct ash_error err;
	Pb__Reply *reply = cli_change(a, PB__COMMAND__C_REMOVE, c, &err);
	bool later = reply && reply->r_case == PB__REPLY__R_ADMIN && *reply->admin->note;
	const char *done = strcmp(a->verb->verb, "delete") ? "removed" : "deleted";
	char text[200];
	int code;

	if (!reply)
		return cli_fail(a, &err);
	snprintf(text, sizeof(text), "%s \"%s\" %s", o->noun, cli_text(a, o->option),
		 later ? "is being removed" : done);
	code = cli_show_change(a, reply, text);
	pb__reply__free_unpacked(reply, NULL);
	return code;
}

int cli_remove(const struct cli_args *a)
{
	const struct cli_object *o = a->verb->object;
	Pb__CmdRemove c = PB__CMD_REMOVE__INIT;

	if (cli_has(a, "cancel") && cli_given(a, "cancel")) {
		Pb__CmdLeave stay = PB__CMD_LEAVE__INIT;

		stay.kind = o->kind;
		stay.stay = true;
		return cli_command(a, PB__COMMAND__C_LEAVE, &stay,
				   "%s \"%s\" is no longer being removed", o->noun,
				   cli_text(a, o->option));
	}
	c.kind = o->kind;
	c.accept_loss = cli_has(a, "accept-data-loss") && cli_given(a, "accept-data-loss");
	c.force = c.accept_loss || (cli_has(a, "force") && cli_given(a, "force"));
	return remove_now(a, &c);
}

int cli_rename(const struct cli_args *a)
{
	const struct cli_object *o = a->verb->object;
	Pb__CmdRename c = PB__CMD_RENAME__INIT;

	c.name = cli_text(a, "name");
	if (!o)
		return cli_command(a, PB__COMMAND__C_RENAME, &c, "system renamed to \"%s\"",
				   c.name);
	c.kind = o->kind;
	return cli_command(a, PB__COMMAND__C_RENAME, &c, "%s \"%s\" renamed to \"%s\"", o->noun,
			   cli_text(a, o->option), c.name);
}
