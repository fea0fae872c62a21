// SPDX-License-Identifier: MIT
/*
 * Parses command lines against the CLI's tables without running them. Each input line has "whole"
 * or "part", then the words after `ashlar`, separated by tabs. Each output line is the error, or
 * empty. A part may lack required options and values. A word with ANY_VALUE is any valid value.
 */
#include <stdlib.h>
#include <string.h>

#include "cli/core/cli.h"

#define WORDS_MAX 100

/* Makes the option that @message is about accept any text. False if there is none. */
static bool loosen(struct cli_opt *opts, const char *message)
{
	for (struct cli_opt *o = opts; o->name && strstr(message, "ANY_VALUE"); o++)
		if (o->type != CLI_TEXT &&
		    cli_word_index(o->name, message + 2, strcspn(message + 2, " :")) >= 0) {
			*o = (struct cli_opt){.name = o->name,
					      .alias = o->alias,
					      .type = CLI_TEXT,
					      .bare = o->bare,
					      .many = o->many};
			return true;
		}
	return false;
}

static struct ash_error parse(const struct cli_verb *verb, bool whole, int argc, char **argv)
{
	struct cli_opt opts[CLI_OPTS_MAX + 1] = {0};
	struct cli_verb copy = *verb;
	struct ash_error err;

	for (size_t i = 0; verb->opts && verb->opts[i].name; i++) {
		opts[i] = verb->opts[i];
		opts[i].required &= whole;
	}
	copy.opts = opts;
	do {
		struct cli_args args = {0};

		err = cli_parse(&copy, argc, argv, &args);
		cli_args_done(&args);
	} while (ash_failed(&err) && loosen(opts, err.message));
	return !whole && strstr(err.message, " needs a value") ? ash_error_ok() : err;
}

static bool is_noun(const char *word)
{
	for (size_t i = 0; cli_nouns[i]; i++)
		if (!strcmp(cli_nouns[i]->noun, word))
			return true;
	return false;
}

static struct ash_error check(char *line)
{
	bool whole = !strcmp(strsep(&line, "\t"), "whole");
	const struct cli_verb *verb;
	char *words[WORDS_MAX] = {0};
	int count = 0, skip;

	while (line && count < WORDS_MAX - 1)
		words[count++] = strsep(&line, "\t");
	if (!count || !is_noun(words[0]))
		return ash_error_make(ASH_E_USAGE, "no such object");
	verb = cli_find_command(words[0], count > 1 ? words[1] : "");
	if (!verb && (count > 1 ? !strcmp(words[1], "--help") : !whole))
		return ash_error_ok();
	if (!verb)
		return ash_error_make(ASH_E_USAGE, "no such verb");
	skip = *verb->verb != '\0';
	return parse(verb, whole, count - skip, words + skip);
}

int main(void)
{
	char line[4096];

	while (fgets(line, sizeof(line), stdin)) {
		struct ash_error err;

		line[strcspn(line, "\n")] = '\0';
		err = check(line);
		printf("%.*s\n", (int)strcspn(err.message, "\n"), err.message);
	}
	return 0;
}
