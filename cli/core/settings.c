// SPDX-License-Identifier: MIT
#include "cli/core/settings.h"

#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "cli/core/resolve.h"
#include "common/base/clean.h"
#include "common/base/pb.h"
#include "common/base/size.h"

#define NONE "none" /* an empty list, or no name */

static const struct cli_settings *all_settings;

static bool leads_into_command(const struct cli_settings *s, const struct ash_attr *attr)
{
	const char *path = s->use == ASH_FOR_PATCH ? attr->patch : attr->input;

	if (!path && s->use == ASH_FOR_CREATE && attr->flags & ASH_ATTR_BY_CODE)
		return true;
	return !s->command || (path && ash_path_starts_at(path, s->command));
}

static const struct cli_opt *find(const struct cli_opt *opts, const char *name)
{
	while (opts->name && strcmp(opts->name, name) != 0)
		opts++;
	return opts->name ? opts : NULL;
}

static bool has_option(const struct cli_settings *s, const struct ash_attr *attr)
{
	return attr->option && leads_into_command(s, attr);
}

const struct cli_opt *cli_settings_option(const struct cli_opt *opts, const struct ash_attr *attr)
{
	for (const struct cli_opt *o = opts; o->name; o++)
		if (o->attr && !strcmp(o->attr, attr->name))
			return o;
	return attr->option ? find(opts, attr->option) : NULL;
}

/* NULL unless the row concerns the verb. */
static const struct cli_opt *option_in(const struct cli_settings *s, const struct ash_attr *attr)
{
	return leads_into_command(s, attr) ? cli_settings_option(s->opts, attr) : NULL;
}

const struct cli_settings *cli_settings_of(const struct cli_verb *verb)
{
	const struct cli_settings *s = all_settings;

	while (s && s->opts != verb->opts)
		s = s->next;
	return s;
}

/* ---------------------------------------------------------------- units */

static const char *arg_of_time(unsigned unit)
{
	if (unit == ASH_UNIT_S)
		return "SECONDS";
	if (unit == ASH_UNIT_MS)
		return "MS";
	return unit == ASH_UNIT_US ? "US" : NULL;
}

/* 0 unless @arg is a unit of time. */
static uint64_t microseconds(const char *arg)
{
	static const uint64_t us[] = {1, 1000, 1000000, 86400 * 1000000ull};
	int index = arg ? cli_word_index("US|MS|SECONDS|DAYS", arg, strlen(arg)) : -1;

	return index < 0 ? 0 : us[index];
}

/* The attribute's units in one of the option's. */
static uint64_t factor(const struct ash_attr *attr, const struct cli_opt *o)
{
	uint64_t of_row = microseconds(arg_of_time(attr->unit)), of_option = microseconds(o->arg);

	return of_row && of_option > of_row ? of_option / of_row : 1;
}

static const char *format(const struct ash_attr *attr, uint64_t value, char buf[ASH_QUANTITY_TEXT])
{
	uint64_t us = value * microseconds(arg_of_time(attr->unit));
	char size[24];
	size_t length;

	if (attr->type != ASH_ATTR_NUMBER) {
		const char *choice =
			ash_choice_at(attr->choices ? attr->choices : CLI_SWITCH, value, &length);

		snprintf(buf, ASH_QUANTITY_TEXT, "%.*s", choice ? (int)length : 0,
			 choice ? choice : "");
	} else if (us && us % 1000000 == 0) {
		ash_duration_format(us / 1000000, buf);
	} else if (us) {
		ash_quantity_format(value, (enum ash_unit)attr->unit, buf);
	} else if (attr->unit == ASH_UNIT_BYTES || attr->unit == ASH_UNIT_BYTES_PER_S) {
		length = strcspn(ash_size_format(value, size, sizeof(size)), " ");
		snprintf(buf, ASH_QUANTITY_TEXT, "%.*s%s%s", (int)length, size, size + length + 1,
			 attr->unit == ASH_UNIT_BYTES ? "" : "/s");
	} else {
		snprintf(buf, ASH_QUANTITY_TEXT, "%" PRIu64 "%s", value,
			 attr->unit == ASH_UNIT_PERCENT ? "%" : "");
	}
	return buf;
}

const char *cli_settings_default(const struct ash_attr *attr, char buf[ASH_QUANTITY_TEXT])
{
	return format(attr->members ? ash_attr_first_choice(attr->members) : attr, attr->fallback,
		      buf);
}

/* ---------------------------------------------------------------- options */

static struct cli_opt option_of_number(const struct ash_attr *attr)
{
	if (attr->unit == ASH_UNIT_BYTES)
		return (struct cli_opt){.type = CLI_SIZE, .arg = "SIZE"};
	if (attr->unit == ASH_UNIT_BYTES_PER_S)
		return (struct cli_opt){.type = CLI_RATE, .arg = "RATE"};
	if (attr->unit == ASH_UNIT_PERCENT)
		return (struct cli_opt){.type = CLI_PERCENT, .arg = "PERCENT"};
	return (struct cli_opt){.type = CLI_NUMBER, .arg = arg_of_time(attr->unit) ?: "N"};
}

static struct cli_opt option_of(const struct ash_attr *attr)
{
	bool list = attr->flags & ASH_ATTR_LIST;

	if (attr->type == ASH_ATTR_ID)
		return (struct cli_opt){
			.type = CLI_NAME, .arg = "NAME", .many = list, .adapted = true};
	if (list)
		return (struct cli_opt){.type = CLI_TEXT, .arg = "NAME,NAME"};
	switch (attr->type) {
	case ASH_ATTR_NUMBER:
		return option_of_number(attr);
	case ASH_ATTR_BOOL:
		return (struct cli_opt){.type = CLI_CHOICE, .choices = CLI_SWITCH};
	case ASH_ATTR_CHOICE:
		return (struct cli_opt){.type = CLI_CHOICE, .choices = attr->choices};
	case ASH_ATTR_NAME:
		return (struct cli_opt){.type = CLI_NAME, .arg = "NAME"};
	case ASH_ATTR_UUID:
		return (struct cli_opt){.type = CLI_GUID, .arg = "GUID"};
	case ASH_ATTR_LABELS:
		return (struct cli_opt){
			.type = CLI_TEXT, .arg = "KEY=VALUE", .many = true, .adapted = true};
	default:
		return (struct cli_opt){.type = CLI_TEXT, .arg = "TEXT"};
	}
}

static void adjust(struct cli_opt *o, const struct cli_opt *own)
{
	if (own->type != CLI_TEXT) {
		o->type = own->type;
		o->choices = own->choices;
	}
	o->arg = own->arg ? own->arg : o->arg;
	o->alias = own->alias;
	o->period = own->period;
	o->min = own->min;
	o->name = own->name;
	o->attr = own->attr;
	o->required |= own->required;
	o->many |= own->many;
	o->adapted |= own->adapted;
	o->bare = own->bare;
	o->relative = own->relative;
	o->or_auto = own->or_auto;
	o->valued = own->valued;
	o->verbatim = own->verbatim;
}

__attribute__((format(printf, 2, 3))) static void append(char *help, const char *fmt, ...)
{
	size_t used = strlen(help);
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(help + used, CLI_HELP_BYTES - used, fmt, ap);
	va_end(ap);
}

static bool takes_none(const struct ash_attr *attr, const struct cli_opt *o)
{
	if (o->adapted || o->verbatim)
		return false;
	return attr->flags & ASH_ATTR_LIST ||
	       (attr->type == ASH_ATTR_NAME && attr->flags & ASH_ATTR_NULLABLE);
}

/* A limit that only reflects the width of a field is not worth stating. */
static bool states_range(const struct ash_attr *attr, const struct cli_opt *o)
{
	return attr->max && o->max &&
	       (o->type == CLI_PERCENT || (o->type == CLI_NUMBER && o->max < INT32_MAX));
}

static bool zero_is_none(const struct ash_attr *attr, const struct cli_opt *o)
{
	return attr->type == ASH_ATTR_NUMBER && attr->flags & ASH_ATTR_NULLABLE && !o->min;
}

static void write_help(const struct cli_settings *s, const struct ash_attr *attr,
		       const struct cli_opt *o, char *help)
{
	char low[ASH_QUANTITY_TEXT], high[ASH_QUANTITY_TEXT];
	bool range = states_range(attr, o), fallback = attr->has_default && o->type != CLI_FLAG &&
						       !(s->use == ASH_FOR_PATCH && attr->input);
	const char *more = strstr(attr->help, ". ");

	range &= !zero_is_none(attr, o);
	fallback &= !(s->use == ASH_FOR_PATCH && o->or_auto); /* such a setting begins as auto */
	append(help, "%.*s%s", more ? (int)(more - attr->help) : CLI_HELP_BYTES, attr->help,
	       takes_none(attr, o) ? ", or " NONE : "");
	if (!isupper((unsigned char)help[1]))
		help[0] = (char)tolower((unsigned char)help[0]);
	if (zero_is_none(attr, o))
		append(help, ", at least %s; 0 for none", format(attr, attr->min, low));
	if (o->type == CLI_SIZE && attr->step)
		append(help, " (a multiple of %s%s)", format(attr, attr->step, low),
		       o->relative ? "; +SIZE adds to it" : "");
	if (attr->type == ASH_ATTR_NAME && attr->max)
		append(help, " (up to %" PRIu64 " characters)", attr->max);
	if (range)
		append(help, " (%s to %s", format(attr, o->min * factor(attr, o), low),
		       format(attr, o->max * factor(attr, o), high));
	if (fallback)
		append(help, "%s%s %s", range ? "; " : " (",
		       s->use == ASH_FOR_PATCH ? "initially" : "default",
		       format(attr, attr->fallback, low));
	for (const struct ash_attr *other = attr + 1; fallback && other->name; other++)
		if (other->only_with && other->has_default && has_option(s, other) &&
		    !strcmp(other->option, attr->option))
			append(help, ", with %s %s", other->only_with,
			       format(other, other->fallback, low));
	if (range || fallback)
		append(help, ")");
}

/* Leaves out the empty choices, which only skip an index. Returns @buf. */
static const char *usable_choices(const char *choices, char buf[CLI_CHOICES_BYTES])
{
	size_t used = 0;

	assert(strlen(choices) < CLI_CHOICES_BYTES);
	for (const char *c = choices; *c; c++)
		if (*c != '|' || (used && c[1] && c[1] != '|'))
			buf[used++] = *c;
	buf[used] = '\0';
	return buf;
}

static void add_option(struct cli_settings *s, size_t at, const struct ash_attr *attr,
		       const struct cli_opt *own)
{
	struct cli_opt *o = &s->opts[at];

	assert(at < CLI_OPTS_MAX);
	*o = option_of(attr);
	o->name = attr->option;
	o->required =
		attr->flags & ASH_ATTR_REQUIRED && s->use != ASH_FOR_PATCH && !attr->only_with;
	if (own)
		adjust(o, own);
	if (o->choices)
		o->choices = usable_choices(o->choices, s->choices[at]);
	if (attr->type == ASH_ATTR_NUMBER && o->type != CLI_TEXT && !s->lenient) {
		/* An adapter turns 0 into the request's value for none. */
		if (!o->min && !(o->adapted && attr->flags & ASH_ATTR_NULLABLE))
			o->min = (attr->min + factor(attr, o) - 1) / factor(attr, o);
		o->max = ash_attr_max(attr) / factor(attr, o);
	}
	write_help(s, attr, o, s->help[at]);
	o->help = s->help[at];
}

void cli_settings_init(struct cli_settings *s, const struct ash_attr *attrs, enum ash_attr_use use,
		       const char *command, const struct cli_opt *own)
{
	const struct cli_opt *next = own;
	size_t count = 0;

	s->attrs = attrs;
	s->use = use;
	s->command = command;
	s->next = all_settings;
	all_settings = s;
	for (; next->name && next->help; next++)
		s->opts[count++] = *next;
	for (const struct ash_attr *attr = attrs; attr->name; attr++) {
		const struct cli_opt *o = cli_settings_option(own, attr);

		if (has_option(s, attr) && (o ? !o->help : !s->listed_only) &&
		    !cli_settings_option(s->opts, attr))
			add_option(s, count++, attr, o);
	}
	for (; next->name; next++)
		if (next->help) {
			assert(count < CLI_OPTS_MAX);
			s->opts[count++] = *next;
		}
}

void cli_settings_extend(struct cli_settings *s, const struct cli_settings *base,
			 const struct ash_attr *attrs)
{
	s->base = base;
	cli_settings_init(s, attrs, base->use, base->command, base->opts);
}

/* ---------------------------------------------------------------- values */

static json_t *read_list(const char *text)
{
	ash_auto_free char *copy = ash_xstrdup(text);
	char *rest = strcmp(text, NONE) != 0 ? copy : NULL, *item;
	json_t *list = json_array();

	while ((item = strsep(&rest, ",")))
		json_array_append_new(list, cli_json_text(item));
	return list;
}

static json_t *read_value(const struct ash_attr *attr, const struct cli_opt *o,
			  const struct cli_value *v)
{
	const char *choice;
	size_t length = 0;

	if (attr->flags & ASH_ATTR_LIST)
		return read_list(v->text);
	switch (attr->type) {
	case ASH_ATTR_BOOL:
		return json_boolean(o->type == CLI_FLAG || v->number);
	case ASH_ATTR_NUMBER:
		return cli_json_number(v->number * factor(attr, o));
	case ASH_ATTR_CHOICE:
		choice = ash_choice_at(o->choices, v->number, &length);
		return json_stringn(choice, length);
	default:
		/* A path need not be UTF-8. */
		return takes_none(attr, o) && !strcmp(v->text, NONE) ? json_null()
								     : json_string_nocheck(v->text);
	}
}

/* The parser has checked counts and durations. The MDM checks sizes, and percentages above 0. */
static struct ash_error check_range(const struct cli_args *a, const struct ash_attr *attr,
				    const struct cli_opt *o)
{
	uint64_t value = cli_number(a, o->name);
	char low[ASH_QUANTITY_TEXT], high[ASH_QUANTITY_TEXT];

	value -= value % ash_attr_step(attr);
	if ((o->type != CLI_RATE && (o->type != CLI_PERCENT || value)) ||
	    (value >= o->min && value <= ash_attr_max(attr)))
		return ash_error_ok();
	return ash_error_make(ASH_E_USAGE, "--%s %.100s is out of range: %s to %s", o->name,
			      cli_text(a, o->name), format(attr, o->min, low),
			      format(attr, ash_attr_max(attr), high));
}

/* Several rows can share an option, each for other choices. */
static bool option_applies(const struct cli_settings *s, const struct cli_opt *o,
			   const json_t *values)
{
	for (const struct ash_attr *attr = s->attrs; attr->name; attr++)
		if (option_in(s, attr) == o && ash_attr_applies(s->attrs, attr, values))
			return true;
	return false;
}

static struct ash_error read_id(const struct cli_args *a, const struct ash_attr *attr, bool clears,
				json_t *values)
{
	uint64_t id = 0;
	struct ash_error err = clears ? ash_error_ok() : cli_resolve_ids(a, attr->option, &id);

	json_object_set_new(values, attr->name, ash_json_id(id));
	return err;
}

static struct ash_error read_row(const struct cli_args *a, const struct cli_settings *s,
				 const struct ash_attr *attr, json_t *values)
{
	const char *selector = ash_attr_first_choice(s->attrs)->option;
	const struct cli_opt *o = option_in(s, attr);
	bool given = cli_given(a, o->name);

	if (given && !option_applies(s, o, values))
		return ash_error_make(ASH_E_USAGE, "--%s does not apply to --%s %s", o->name,
				      selector, cli_text(a, selector));
	if (!ash_attr_applies(s->attrs, attr, values))
		return ash_error_ok();
	if (!given && attr->only_with && attr->flags & ASH_ATTR_REQUIRED)
		return ash_error_make(ASH_E_USAGE, "--%s %s needs --%s", selector,
				      cli_text(a, selector), o->name);
	if (!given)
		return ash_error_ok();
	if (!strcmp(attr->name, "tenant_id"))
		return read_id(a, attr, false, values);
	if (attr->refers && !strcmp(attr->refers, "class"))
		return read_id(a, attr,
			       s->use == ASH_FOR_PATCH && !strcmp(cli_text(a, o->name), NONE),
			       values);
	if (!o->adapted)
		json_object_set_new(values, attr->name, read_value(attr, o, cli_value(a, o->name)));
	return s->lenient ? ash_error_ok() : check_range(a, attr, o);
}

static struct ash_error read_rows(const struct cli_args *a, const struct cli_settings *s,
				  json_t *values)
{
	struct ash_error err = ash_error_ok();

	for (const struct ash_attr *attr = s->attrs; attr->name && !ash_failed(&err); attr++)
		if (option_in(s, attr))
			err = read_row(a, s, attr, values);
	if (ash_failed(&err))
		ash_error_wrap(&err, "%s %s: ", a->verb->noun, a->verb->verb);
	return err;
}

struct ash_error cli_settings_read(const struct cli_args *a, const struct cli_settings *s,
				   json_t *values)
{
	const char *noun = a->verb->noun, *verb = a->verb->verb;
	struct ash_error err = read_rows(a, s, values);

	if (!ash_failed(&err) && s->use == ASH_FOR_PATCH && !json_object_size(values))
		return ash_error_make(ASH_E_USAGE,
				      "%s %s: nothing to change; see `ashlar %s %s --help`", noun,
				      verb, noun, verb);
	return err;
}

bool cli_settings_given(const struct cli_args *a, const struct cli_settings *s)
{
	for (; s; s = s->base)
		for (const struct ash_attr *attr = s->attrs; attr->name; attr++)
			if (option_in(s, attr) && cli_given(a, option_in(s, attr)->name))
				return true;
	return false;
}

/* ---------------------------------------------------------------- requests */

static struct ash_error write_rows(const struct cli_settings *s, const json_t *values,
				   Pb__Request *req)
{
	struct ash_attr_refusal refusal;

	if (ash_attrs_write(s->attrs, s->use, values, s->command, req, &refusal))
		return ash_error_ok();
	ash_error_wrap(&refusal.error, "%s ", refusal.field);
	return refusal.error;
}

struct ash_error cli_settings_fill(const struct cli_args *a, void *body, Pb__Request **ret_owner)
{
	const struct cli_settings *s = cli_settings_of(a->verb);
	struct ash_error err = ash_error_ok();
	const ProtobufCMessage *filled;

	assert(s);
	*ret_owner = ash_message_new(&pb__request__descriptor);
	filled = ash_field_add_message(ash_field_make(*ret_owner, s->command));
	assert(filled->descriptor == ((ProtobufCMessage *)body)->descriptor);
	for (; s && !ash_failed(&err); s = s->base) {
		json_auto_t *values = json_object();

		err = read_rows(a, s, values);
		if (!ash_failed(&err))
			err = write_rows(s, values, *ret_owner);
	}
	memcpy(body, filled, filled->descriptor->sizeof_message);
	return err;
}

void cli_request_free(Pb__Request **req)
{
	ash_pb_free(*req);
}

static int send_request(const struct cli_args *a, Pb__Request *req, const char *text)
{
	struct ash_error err;
	Pb__Reply *reply = cli_admin(a, *req->admin, &err);
	int code = reply ? cli_show_change(a, reply, text) : cli_fail(a, &err);

	ash_pb_free(reply);
	return code;
}

int cli_settings_send(const struct cli_args *a, const struct cli_settings *s, const Pb__Map *map,
		      const void *stored, const json_t *values, const char *text)
{
	json_auto_t *complete = ash_attrs_complete(s->attrs, values, stored);
	Pb__Request *req = ash_message_new(&pb__request__descriptor);
	void *body = ash_field_add_message(ash_field_make(req, s->command));
	struct ash_error err = write_rows(s, complete, req);
	int code;

	if (stored)
		ash_field_add_number(ash_field_make(body, a->verb->object->option),
				     ash_field_number(ash_field_find(stored, "id"), 0));
	if (!ash_failed(&err) && s->complete)
		err = s->complete(body);
	if (!ash_failed(&err)) {
		uint64_t features = map && map->system ? map->system->features : 0;

		ash_attrs_mark_defaults(s->attrs, s->use, complete, features, req);
		ash_attrs_mark_copies(s->attrs, values, features, req);
		code = send_request(a, req, text);
	} else {
		code = cli_fail(a, &err);
	}
	ash_pb_free(req);
	return code;
}

/* ---------------------------------------------------------------- output */

static bool is_shown(const struct ash_attr *attr)
{
	return attr->stored && attr->type != ASH_ATTR_ID && !(attr->flags & ASH_ATTR_WRITE_ONLY);
}

static bool has_field(const struct cli_col *cols, const char *name)
{
	while (cols->title && !ash_path_starts_at(cols->key, name))
		cols++;
	return cols->title;
}

static enum cli_col_type field_type(const struct ash_attr *attr)
{
	if (attr->flags & ASH_ATTR_LIST)
		return CLI_COL_LIST;
	if (attr->unit == ASH_UNIT_BYTES || attr->unit == ASH_UNIT_BYTES_PER_S)
		return CLI_COL_SIZE;
	if (attr->type == ASH_ATTR_BOOL)
		return CLI_COL_FLAG;
	return attr->type == ASH_ATTR_NUMBER ? CLI_COL_NUMBER : CLI_COL_TEXT;
}

void cli_settings_fields_init(struct cli_settings_fields *f, const struct ash_attr *attrs,
			      const struct cli_col *own, const char *hidden)
{
	static const char *const units[ASH_UNIT_UNIX_MS + 1] = {[ASH_UNIT_BYTES_PER_S] = " (per s)",
								[ASH_UNIT_PERCENT] = " (%)",
								[ASH_UNIT_S] = " (s)",
								[ASH_UNIT_MS] = " (ms)",
								[ASH_UNIT_US] = " (us)"};
	size_t count = 0;

	for (; own[count].title; count++)
		f->cols[count] = own[count];
	for (const struct ash_attr *attr = attrs; attr->name; attr++) {
		if (!is_shown(attr) || has_field(own, attr->name) ||
		    cli_word_index(hidden, attr->name, strlen(attr->name)) >= 0)
			continue;
		assert(count < CLI_FIELDS_MAX);
		snprintf(f->title[count], sizeof(f->title[count]), "%s%s",
			 attr->label ? attr->label : attr->name, units[attr->unit] ?: "");
		f->cols[count] = (struct cli_col){f->title[count], attr->name, field_type(attr)};
		count++;
	}
}
