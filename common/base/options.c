// SPDX-License-Identifier: MIT
#include "common/base/options.h"

#include <getopt.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"

#define FIRST_ROW 256 /* getopt_long() returns this plus the row's index */
#define HELP_COLUMN 26
#define HELP_WIDTH 100

static size_t count_rows(const struct ash_program *program)
{
	size_t count = 0;

	while (program->options[count].name)
		count++;
	return count;
}

/* ---------------------------------------------------------------- reading */

static struct option *getopt_table(const struct ash_program *program)
{
	size_t count = count_rows(program);
	struct option *table = ash_xcalloc(count + 4, sizeof(*table));

	for (size_t i = 0; i < count; i++)
		table[i] = (struct option){program->options[i].name,
					   program->options[i].argument != NULL, NULL,
					   FIRST_ROW + (int)i};
	table[count] = (struct option){"conf", required_argument, NULL, 'c'};
	table[count + 1] = (struct option){"help", no_argument, NULL, 'h'};
	table[count + 2] = (struct option){"version", no_argument, NULL, 'V'};
	return table;
}

static struct ash_error set_flag(struct ash_conf *conf, const struct ash_option *o)
{
	if (o->kind == ASH_OPTION_ACTION && ash_conf_is_flag(conf, o->name))
		return ash_error_make(ASH_E_USAGE, "give --%s only once", o->name);
	ash_conf_set_flag(conf, o->name, o->argument ? optarg : "yes");
	return ash_error_ok();
}

/* @result: what getopt_long() returned. @word: the last argument that it finished. */
static struct ash_error bad_flag(int result, const char *word)
{
	if (result == ':')
		return ash_error_make(ASH_E_USAGE, "%.80s needs a value", word);
	if (optopt >= FIRST_ROW || optopt == 'h' || optopt == 'V')
		return ash_error_make(ASH_E_USAGE, "%.80s: the option takes no value", word);
	if (optopt)
		return ash_error_make(ASH_E_USAGE, "-%c is not an option", optopt);
	return ash_error_make(ASH_E_USAGE, "%.80s is not an option", word);
}

static bool only_informs(const struct ash_conf *conf)
{
	return ash_conf_is_flag(conf, "help") || ash_conf_is_flag(conf, "version");
}

static struct ash_error read_flags(const struct ash_program *program, int argc, char **argv,
				   struct ash_conf *conf)
{
	ash_auto_free struct option *table = getopt_table(program);
	struct ash_error err = ash_error_ok();
	int result;

	optind = 0; /* resets getopt, so that a process can read several command lines */
	opterr = 0;
	while ((result = getopt_long(argc, argv, ":hV", table, NULL)) != -1) {
		if (result >= FIRST_ROW)
			err = set_flag(conf, &program->options[result - FIRST_ROW]);
		else if (result == 'c')
			ash_conf_set_flag(conf, "conf", optarg);
		else if (result == 'h' || result == 'V')
			ash_conf_set_flag(conf, result == 'h' ? "help" : "version", "yes");
		else if (!program->ignores_unknown)
			err = bad_flag(result, argv[optind - 1]);
		if (ash_failed(&err) || only_informs(conf))
			return err;
	}
	if (optind >= argc || program->ignores_unknown)
		return err;
	if (!program->ignores_arguments)
		return ash_error_make(ASH_E_USAGE, "unexpected argument \"%.80s\"", argv[optind]);
	ash_log(ASH_LOG_WARN, "event=argument_ignored argument=\"%.80s\"", argv[optind]);
	return err;
}

static struct ash_error read_file(const struct ash_program *program, const char *path,
				  struct ash_conf *conf)
{
	size_t count = count_rows(program), known_count = 0, list_count = 0;
	ash_auto_free const char **known = ash_xcalloc(count + 1, sizeof(*known));
	ash_auto_free const char **lists = ash_xcalloc(count + 1, sizeof(*lists));
	struct ash_error err;

	for (const struct ash_option *o = program->options; o->name; o++) {
		if (o->kind == ASH_OPTION_SETTING || o->kind == ASH_OPTION_LIST)
			known[known_count++] = o->name;
		if (o->kind == ASH_OPTION_LIST)
			lists[list_count++] = o->name;
	}
	conf->lists = lists;
	err = ash_conf_load(conf, path, known);
	conf->lists = NULL;
	return err;
}

struct ash_error ash_options_read(const struct ash_program *program, int argc, char **argv,
				  struct ash_conf *conf)
{
	struct ash_error err = read_flags(program, argc, argv, conf);

	if (ash_failed(&err) || only_informs(conf))
		return err;
	if (!ash_conf_is_flag(conf, "conf") && program->default_conf &&
	    !access(program->default_conf, R_OK))
		ash_conf_set_flag(conf, "conf", program->default_conf);
	if (ash_conf_is_flag(conf, "conf"))
		err = read_file(program, ash_conf_get(conf, "conf", NULL), conf);
	for (const struct ash_option *o = program->options; o->name; o++)
		if (o->fallback && !ash_conf_nth(conf, o->name, 0))
			ash_conf_add(conf, o->name, o->fallback);
	return err;
}

/* ---------------------------------------------------------------- help */

/* Continues the line at @column and wraps between words. Return: the column after @text. */
static int print_words(int column, const char *text)
{
	while (*text) {
		int length = (int)strcspn(text, " ");

		if (column + 1 + length > HELP_WIDTH) {
			putchar('\n');
			column = 0;
		}
		column += printf("%*s%.*s", column < HELP_COLUMN ? HELP_COLUMN - column : 1, "",
				 length, text);
		text += length + (text[length] == ' ');
	}
	return column;
}

static void print_option(const struct ash_option *o)
{
	int column = printf("  --%s %s", o->name, o->argument ? o->argument : "");
	char text[160];

	column = print_words(column, o->help);
	if (o->fallback) {
		snprintf(text, sizeof(text), "(default %s)", o->fallback);
		print_words(column, text);
	}
	putchar('\n');
}

static void print_help(const struct ash_program *program)
{
	printf("%s\n", program->usage);
	for (const struct ash_option *o = program->options; o->name; o++)
		print_option(o);
	print_option(&(struct ash_option){
		"conf", "FILE",
		.help = "file of 'key = value' lines, keyed by option name; options override it",
		.fallback = program->default_conf});
	puts("  -h, --help, -V, --version");
	if (program->notes)
		printf("\n%s", program->notes);
}

bool ash_options_inform(const struct ash_program *program, const struct ash_conf *conf)
{
	if (ash_conf_is_flag(conf, "help"))
		print_help(program);
	else if (ash_conf_is_flag(conf, "version"))
		printf("%s %s\n", program->name, ASHLAR_VERSION);
	return only_informs(conf);
}
