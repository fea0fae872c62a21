/* SPDX-License-Identifier: MIT */
/* Options, requests and output that come from an attribute table. See docs/internals/api.md. */
#ifndef ASHLAR_CLI_CORE_SETTINGS_H
#define ASHLAR_CLI_CORE_SETTINGS_H

#include "cli/core/cli.h"
#include "common/attr/json.h"
#include "common/attr/settings.h"

#define CLI_FIELDS_MAX 112
#define CLI_HELP_BYTES 200
#define CLI_CHOICES_BYTES 128

/**
 * struct cli_settings - the options of one verb. A constructor fills it with cli_settings_init().
 * @command: the verb has the options of the rows that lead into it, and at creation of those that
 *	code sends; NULL for all rows.
 * @lenient: set it beforehand to leave all ranges to the MDM, and to let 0 stand for null.
 * @listed_only: set it beforehand if other verbs have the options that @own does not mention.
 * @complete: optional; adds to the command what no row has, in cli_settings_send().
 * @base: set by cli_settings_extend().
 * @opts: for struct cli_verb.
 */
struct cli_settings {
	const struct ash_attr *attrs;
	enum ash_attr_use use;
	const char *command;
	bool lenient, listed_only;
	struct ash_error (*complete)(void *body);
	const struct cli_settings *base, *next;
	struct cli_opt opts[CLI_OPTS_MAX + 1];
	char help[CLI_OPTS_MAX][CLI_HELP_BYTES];
	char choices[CLI_OPTS_MAX][CLI_CHOICES_BYTES];
};

/*
 * An entry of @own with a help text is an option by itself, and replaces a row's option of that
 * name. The others adjust a row's option: its name (with @attr), alias, type, minimum, period, or
 * unit of time in @arg, and the flags. The rows' options take the place of the first such entry.
 */
void cli_settings_init(struct cli_settings *s, const struct ash_attr *attrs, enum ash_attr_use use,
		       const char *command, const struct cli_opt *own);
/* The options of @base, followed by those that another table has for the same command. */
void cli_settings_extend(struct cli_settings *s, const struct cli_settings *base,
			 const struct ash_attr *attrs);

/* Defines @name and its constructor. Further arguments initialize its members. */
#define CLI_SETTINGS(name, table, use, command, own, ...)                                          \
	static struct cli_settings name;                                                           \
	__attribute__((constructor)) static void name##_init(void)                                 \
	{                                                                                          \
		cli_settings_init(&(name), (table).attrs, use, command, own);                      \
	}                                                                                          \
	static struct cli_settings name = {.attrs = NULL, __VA_ARGS__}

/* The default as in a help text, such as "10%". Returns @buf. */
const char *cli_settings_default(const struct ash_attr *attr, char buf[ASH_QUANTITY_TEXT]);

/* NULL if the verb's options do not come from a table. */
const struct cli_settings *cli_settings_of(const struct cli_verb *verb);
/* The option among @opts that stands for @attr, or NULL. */
const struct cli_opt *cli_settings_option(const struct cli_opt *opts, const struct ash_attr *attr);
/* Whether the option of any row is given. */
bool cli_settings_given(const struct cli_args *a, const struct cli_settings *s);

/*
 * Overwrites @body, the message of the verb's command, with the given options, except adapted ones.
 * It then points into *ret_owner, which must start as NULL and is set after an error too.
 */
struct ash_error cli_settings_fill(const struct cli_args *a, void *body, Pb__Request **ret_owner);
void cli_request_free(Pb__Request **req);
#define cli_auto_request __attribute__((cleanup(cli_request_free)))

/*
 * Adds the given options to @values, as attributes, except adapted ones. A change without any value
 * is a usage error.
 */
struct ash_error cli_settings_read(const struct cli_args *a, const struct cli_settings *s,
				   json_t *values);

/*
 * Sends the command of @s with @values, and says @text. Returns the exit code. With @map, the MDM
 * chooses the defaults if it can. @stored is the verb's object; if NULL, the options name it.
 */
int cli_settings_send(const struct cli_args *a, const struct cli_settings *s, const Pb__Map *map,
		      const void *stored, const json_t *values, const char *text);

struct cli_settings_fields {
	struct cli_col cols[CLI_FIELDS_MAX + 1];
	char title[CLI_FIELDS_MAX][64];
};

/* @own, followed by the settings that neither it nor @hidden ("a|b", or NULL) names. */
void cli_settings_fields_init(struct cli_settings_fields *f, const struct ash_attr *attrs,
			      const struct cli_col *own, const char *hidden);

#endif
