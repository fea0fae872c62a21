// SPDX-License-Identifier: MIT
/* One JSON value for programs, a table of the same for people. */
#include <poll.h>
#include <string.h>

#include "cli/core/cli.h"
#include "common/base/clean.h"
#include "common/base/real_name.h"
#include "common/base/size.h"
#include "common/base/uuid.h"

#define CELL 1024

json_t *cli_json_text(const char *text)
{
	return ash_json_text(text ? text : "");
}

json_t *cli_json_number(uint64_t number)
{
	return ash_json_number(number);
}

json_t *cli_json_known(bool known, uint64_t number)
{
	return known ? cli_json_number(number) : json_null();
}

json_t *cli_json_uuid(const ProtobufCBinaryData *uuid)
{
	char text[ASH_UUID_TEXT];

	if (uuid->len != 16)
		return json_string("");
	return json_string(ash_uuid_format(uuid->data, text));
}

/* ---------------------------------------------------------------- cells */

/* Text of others must not steer the terminal. Some take 0x80 to 0x9f for commands as well; in UTF-8
 * these come after 0xc2. */
static char clean(char before, char c)
{
	unsigned char u = (unsigned char)c;
	bool c1 = (unsigned char)before == 0xc2 && u >= 0x80 && u < 0xa0;

	return u < 0x20 || u == 0x7f || c1 ? '?' : c;
}

static void copy_clean(char *buf, size_t room, const char *text)
{
	char before = 0, next;

	snprintf(buf, room, "%s", text && *text ? text : "-");
	for (char *c = ash_names_display(buf); *c; c++, before = next) {
		next = *c;
		*c = clean(before, next);
	}
}

void cli_line(FILE *out, const char *before, const char *text)
{
	ash_auto_free char *shown = ash_names_display(ash_xstrdup(text));

	fputs(before, out);
	for (size_t i = 0; shown[i]; i++)
		fputc(clean(i ? shown[i - 1] : 0, shown[i]), out);
	fputc('\n', out);
}

/* "a.b" is b of the object a. */
static const json_t *value_of(const json_t *row, const char *key)
{
	const char *dot = strchr(key, '.');

	return dot ? json_object_get(json_object_getn(row, key, (size_t)(dot - key)), dot + 1)
		   : json_object_get(row, key);
}

/* The two largest units say enough. */
static void copy_seconds(char *buf, size_t room, double s)
{
	unsigned long long whole = (unsigned long long)(s + 0.5);

	if (s < 100)
		snprintf(buf, room, "%.1f s", s);
	else if (s < 3600)
		snprintf(buf, room, "%llu min %llu s", whole / 60, whole % 60);
	else if (s < 100 * 3600)
		snprintf(buf, room, "%llu h %llu min", whole / 3600, whole / 60 % 60);
	else
		snprintf(buf, room, "%llu d %llu h", whole / 86400, whole / 3600 % 24);
}

static void copy_pairs(char *buf, size_t room, const json_t *pairs)
{
	const json_t *value;
	const char *key;
	size_t at = 0;

	copy_clean(buf, room, NULL);
	json_object_foreach((json_t *)pairs, key, value)
	{
		if (at < room)
			at += (size_t)snprintf(buf + at, room - at, "%s%s=%s", at ? "," : "", key,
					       json_string_value(value));
	}
	if (at >= room)
		memcpy(buf + room - sizeof("..."), "...", sizeof("..."));
}

static void cell(const json_t *row, const struct cli_col *col, char *buf, size_t room)
{
	const json_t *value = value_of(row, col->key);
	const json_t *item;
	size_t i, at = 0;

	if (!value || json_is_null(value)) {
		copy_clean(buf, room, NULL);
	} else if (col->type == CLI_COL_SIZE) {
		ash_size_format((uint64_t)json_integer_value(value), buf, room);
	} else if (col->type == CLI_COL_NUMBER) {
		snprintf(buf, room, "%lld", (long long)json_integer_value(value));
	} else if (col->type == CLI_COL_DECIMAL) {
		snprintf(buf, room, "%.1f", json_number_value(value));
	} else if (col->type == CLI_COL_SECONDS) {
		copy_seconds(buf, room, json_number_value(value));
	} else if (col->type == CLI_COL_FLAG) {
		snprintf(buf, room, "%s", json_is_true(value) ? "yes" : "no");
	} else if (col->type == CLI_COL_PAIRS) {
		copy_pairs(buf, room, value);
	} else if (col->type == CLI_COL_LIST) {
		copy_clean(buf, room, NULL);
		json_array_foreach(value, i, item)
		{
			char one[CELL];

			copy_clean(one, sizeof(one), json_string_value(item));
			if (at < room)
				at += (size_t)snprintf(buf + at, room - at, "%s%s", i ? "," : "",
						       one);
		}
	} else {
		copy_clean(buf, room, json_string_value(value));
	}
}

/* Columns, not bytes: the trailing bytes of UTF-8 take no room. */
static size_t width(const char *text)
{
	size_t n = 0;

	for (; *text; text++)
		n += ((unsigned char)*text & 0xc0) != 0x80;
	return n;
}

static void put(FILE *out, const char *text, size_t room, bool right, bool last)
{
	int pad = (int)(room - width(text));

	if (right)
		fprintf(out, "%*s%s", pad, "", text);
	else
		fprintf(out, "%s%*s", text, last ? 0 : pad, "");
	fputs(last ? "\n" : "  ", out);
}

static bool is_right(const struct cli_col *col)
{
	return col->type != CLI_COL_TEXT && col->type != CLI_COL_FLAG && col->type != CLI_COL_LIST;
}

/* Only what a tenant owns has this member, so that other clusters' output has no such column. */
static bool adds_tenant(const json_t *object, const struct cli_col *cols)
{
	if (!json_is_string(json_object_get(object, "tenant")))
		return false;
	while (cols->title && strcmp(cols->key, "tenant") != 0)
		cols++;
	return !cols->title;
}

void cli_table(FILE *out, const json_t *rows, const struct cli_col *cols)
{
	struct cli_col all[CLI_OPTS_MAX + 1] = {0};
	size_t widths[CLI_OPTS_MAX], n = 0, i;
	const json_t *row;
	char text[CELL];

	for (; cols[n].title; n++)
		all[n] = cols[n];
	for (i = 0; i < json_array_size(rows); i++)
		if (adds_tenant(json_array_get(rows, i), cols))
			all[n] = (struct cli_col){"TENANT", "tenant", CLI_COL_TEXT};
	cols = all;
	for (n = 0; cols[n].title; n++)
		widths[n] = width(cols[n].title);
	json_array_foreach(rows, i, row) for (size_t c = 0; c < n; c++)
	{
		cell(row, &cols[c], text, sizeof(text));
		if (width(text) > widths[c])
			widths[c] = width(text);
	}
	for (size_t c = 0; c < n; c++)
		put(out, cols[c].title, widths[c], is_right(&cols[c]), c + 1 == n);
	json_array_foreach(rows, i, row) for (size_t c = 0; c < n; c++)
	{
		cell(row, &cols[c], text, sizeof(text));
		put(out, text, widths[c], is_right(&cols[c]), c + 1 == n);
	}
}

void cli_fields(FILE *out, const json_t *object, const struct cli_col *cols)
{
	size_t widest = 0;
	char text[CELL];

	for (const struct cli_col *c = cols; c->title; c++)
		if (width(c->title) > widest)
			widest = width(c->title);
	for (const struct cli_col *c = cols; c->title; c++) {
		cell(object, c, text, sizeof(text));
		put(out, c->title, widest, false, false);
		fprintf(out, "%s\n", text);
	}
	if (adds_tenant(object, cols)) {
		put(out, "Tenant", widest, false, false);
		cli_line(out, "", json_string_value(json_object_get(object, "tenant")));
	}
}

/* ---------------------------------------------------------------- whole answers */

/* "| head" and "| grep -q" end when they have seen enough. */
static bool reader_left(FILE *out)
{
	struct pollfd p = {.fd = fileno(out), .events = POLLOUT};

	return p.fd >= 0 && poll(&p, 1, 0) == 1 && p.revents & (POLLERR | POLLHUP);
}

int cli_written(const struct cli_args *a)
{
	if ((!fflush(a->out) && !ferror(a->out)) || reader_left(a->out))
		return 0;
	fprintf(stderr, "ashlar: the output could not be written\n");
	return 4;
}

int cli_show_json(const struct cli_args *a, json_t *value)
{
	json_dumpf(value, a->out, JSON_INDENT(2) | JSON_PRESERVE_ORDER | JSON_REAL_PRECISION(9));
	fputc('\n', a->out);
	json_decref(value);
	return cli_written(a);
}

json_t *cli_add_display_name(json_t *object)
{
	const char *name = json_string_value(json_object_get(object, "name"));

	if (name && json_object_get(object, "id"))
		json_object_set_new(object, "display_name",
				    cli_json_text(ash_name_display(name).text));
	return object;
}

int cli_show_list(const struct cli_args *a, const char *key, json_t *rows,
		  const struct cli_col *cols)
{
	for (size_t i = 0; a->json && i < json_array_size(rows); i++)
		cli_add_display_name(json_array_get(rows, i));
	if (a->json)
		return cli_show_json(a, json_pack("{s:o}", key, rows));
	cli_table(a->out, rows, cols);
	json_decref(rows);
	return cli_written(a);
}

int cli_show_object(const struct cli_args *a, json_t *object, const struct cli_col *cols)
{
	if (a->json)
		return cli_show_json(a, cli_add_display_name(object));
	cli_fields(a->out, object, cols);
	json_decref(object);
	return cli_written(a);
}

json_t *cli_json_error(const struct ash_error *err)
{
	return json_pack("{s:s, s:o}", "code", ash_code_name(err->code), "message",
			 cli_json_text(err->message));
}

int cli_fail(const struct cli_args *a, const struct ash_error *err)
{
	cli_line(stderr, "ashlar: ", err->message);
	if (a->json)
		cli_show_json(a, json_pack("{s:o}", "error", cli_json_error(err)));
	return ash_code_exit(err->code);
}
