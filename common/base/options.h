/* SPDX-License-Identifier: MIT */
/*
 * The option table of a daemon. One row defines a flag, its configuration key, its default and its
 * help. Every daemon also gets --conf, --help and --version. Used at start, from one thread.
 */
#ifndef ASHLAR_COMMON_BASE_OPTIONS_H
#define ASHLAR_COMMON_BASE_OPTIONS_H

#include "common/base/conf.h"

enum ash_option_kind {
	ASH_OPTION_SETTING, /* a flag and a key; the last value counts */
	ASH_OPTION_LIST,    /* the same, with several values; see ash_conf_nth() */
	ASH_OPTION_FLAG,    /* command line only */
	ASH_OPTION_ACTION,  /* command line only, and only once */
};

/**
 * struct ash_option
 * @argument: name of the value in the help; NULL for a switch, which ash_conf_switch() reads.
 * @help: one paragraph, wrapped when printed.
 * @fallback: the value if neither flag nor file sets one, or NULL.
 */
struct ash_option {
	const char *name, *argument, *help, *fallback;
	enum ash_option_kind kind;
};

/**
 * struct ash_program
 * @usage, @notes: printed before and after the options; @notes may be NULL.
 * @options: ends with a row without a name.
 * @default_conf: read if it exists and --conf is not given; may be NULL.
 * @ignores_arguments: warn about positional arguments instead of refusing them.
 * @ignores_unknown: skip unknown flags and positional arguments, which are another program's.
 */
struct ash_program {
	const char *name, *usage, *notes;
	const struct ash_option *options;
	const char *default_conf;
	bool ignores_arguments, ignores_unknown;
};

/**
 * ash_options_read() - fill the empty @conf from the command line, the file and the defaults.
 *
 * Flags override the file. The key "conf" names the file that was read. Reading stops at --help or
 * --version, so call ash_options_inform() next. Call ash_conf_done() also after an error.
 * Return: ok or ASH_E_USAGE.
 */
struct ash_error ash_options_read(const struct ash_program *program, int argc, char **argv,
				  struct ash_conf *conf);
/* Prints the help or the version if @conf asks for it. Return: true if so; exit with 0. */
bool ash_options_inform(const struct ash_program *program, const struct ash_conf *conf);

#endif
