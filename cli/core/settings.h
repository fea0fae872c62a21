/* SPDX-License-Identifier: MIT */
/* Options, requests and output that come from an attribute table. See docs/internals/api.md. */
#ifndef ASHLAR_CLI_CORE_SETTINGS_H
#define ASHLAR_CLI_CORE_SETTINGS_H

#include "cli/core/cli.h"
#include "common/attr/json.h"
#include "common/attr/settings.h"

#define CLI_FIELDS_MAX 96
#define CLI_HELP_BYTES 200

/**
 * struct cli_settings - the options of one verb. A constructor fills it with cli_settings_init().
 * @command: the verb has the options of the rows that lead into it; NULL for all rows.
 * @lenient: set it beforehand to leave all ranges to the MDM, and to let 0 stand for null.
 * @opts: for struct cli_verb.
 */
struct cli_settings {
	const struct ash_attr *attrs;
	enum ash_attr_use use;
	const char *command;
	bool lenient;
	struct cli_opt opts[CLI_OPTS_MAX + 1];
	char help[CLI_OPTS_MAX][CLI_HELP_BYTES];
};

/*
 * The entries of @own that have a help text come first, and replace a row's option of that name.
 * The others adjust a row's option: its alias, type, minimum, period, or unit of time in @arg.
 */
void cli_settings_init(struct cli_settings *s, const struct ash_attr *attrs, enum ash_attr_use use,
		       const char *command, const struct cli_opt *own);

/*
 * Adds the given options to @values, as attributes. The verb itself adds a number whose option it
 * has declared as text. A change without any value is a usage error.
 */
struct ash_error cli_settings_read(const struct cli_args *a, const struct cli_settings *s,
				   json_t *values);

/*
 * Sends the command of @s with @values, and says @text. Returns the exit code. With @map, the MDM
 * chooses the defaults if it can. @stored is the verb's object; if NULL, the options name it.
 */
int cli_settings_send(const struct cli_args *a, const struct cli_settings *s, const Pb__Map *map,
		      const void *stored, const json_t *values, const char *text);

/* Adds the attributes of @stored that @row lacks, except references and figures. */
void cli_settings_show(json_t *row, const struct ash_attr *attrs, const void *stored);

struct cli_settings_fields {
	struct cli_col cols[CLI_FIELDS_MAX + 1];
	char title[CLI_FIELDS_MAX][64];
};

/* @own, followed by the settings that neither it nor @hidden ("a|b", or NULL) names. */
void cli_settings_fields_init(struct cli_settings_fields *f, const struct ash_attr *attrs,
			      const struct cli_col *own, const char *hidden);

#endif
