// SPDX-License-Identifier: MIT
/* From argv to the verb. */
#include <string.h>

#include "cli/core/destroy.h"
#include "cli/core/resolve.h"
#include "cli/core/terminal.h"
#include "common/base/clean.h"

#define SUGGESTION_TEXT 100

static int usage(const struct ash_error *err)
{
	fprintf(stderr, "ashlar: %s\n", err->message);
	return ash_code_exit(err->code);
}

static const struct cli_verb *find_noun(const char *noun)
{
	for (size_t i = 0; cli_nouns[i]; i++)
		if (!strcmp(cli_nouns[i]->noun, noun))
			return cli_nouns[i];
	return NULL;
}

static bool are_synonyms(const char *a, const char *b)
{
	static const char *const synonyms[] = {"list|ls", "remove|delete|rm", "create|add",
					       "show|info"};

	for (size_t i = 0; i < sizeof(synonyms) / sizeof(synonyms[0]); i++)
		if (cli_word_index(synonyms[i], a, strlen(a)) >= 0)
			return cli_word_index(synonyms[i], b, strlen(b)) >= 0;
	return false;
}

static const struct cli_verb *find_verb(const struct cli_verb *verbs, const char *verb)
{
	for (const struct cli_verb *v = verbs; v->noun; v++)
		if (!strcmp(v->verb, verb))
			return v;
	for (const struct cli_verb *v = verbs; v->noun; v++)
		if (are_synonyms(v->verb, verb))
			return v;
	return NULL;
}

const struct cli_verb *cli_find_command(const char *noun, const char *verb)
{
	const struct cli_verb *verbs = find_noun(noun);

	return verbs && *verbs->verb ? find_verb(verbs, verb) : verbs;
}

static const char *suggestion(const char *noun, const char *verb, char text[SUGGESTION_TEXT])
{
	char command[64];

	*text = '\0';
	if (cli_guess(noun, verb, command, sizeof(command)))
		snprintf(text, SUGGESTION_TEXT, "you may mean `ashlar %s`; ", command);
	return text;
}

static struct ash_error no_verb(const struct cli_verb *verbs, const char *verb)
{
	char list[300] = "", meant[SUGGESTION_TEXT];
	size_t at = 0;

	for (const struct cli_verb *v = verbs; v->noun && at < sizeof(list); v++)
		at += (size_t)snprintf(list + at, sizeof(list) - at, "%s%s", at ? ", " : "",
				       v->verb);
	return ash_error_make(ASH_E_USAGE, "unknown command \"ashlar %s %.60s\"; %sverbs of %s: %s",
			      verbs->noun, verb, suggestion(verbs->noun, verb, meant), verbs->noun,
			      list);
}

/* @words: at least one. */
static struct ash_error no_noun(int count, char **words)
{
	char meant[SUGGESTION_TEXT];

	return ash_error_make(ASH_E_USAGE, "unknown command \"ashlar %.100s\"; %ssee `ashlar help`",
			      words[0], suggestion(words[0], count > 1 ? words[1] : NULL, meant));
}

static int help(int argc, char **argv, FILE *out)
{
	const struct cli_verb *verbs = argc > 0 ? find_noun(argv[0]) : NULL, *verb;
	struct ash_error err;

	if (argc < 1) {
		cli_help_all(out);
		return 0;
	}
	if (!strcmp(argv[0], "--all")) {
		cli_help_commands(out);
		return 0;
	}
	if (!strcmp(argv[0], "--markdown")) {
		cli_help_markdown(out);
		return 0;
	}
	if (!verbs) {
		err = no_noun(argc, argv);
		return usage(&err);
	}
	verb = find_verb(verbs, argc > 1 ? argv[1] : "");
	if (verb) {
		cli_help_verb(out, verb);
	} else if (argc > 1) {
		err = no_verb(verbs, argv[1]);
		return usage(&err);
	} else {
		cli_help_noun(out, verbs);
	}
	return 0;
}

static int version(int argc, char **argv, FILE *out)
{
	bool json = argc > 0 && !strcmp(argv[0], "--json");
	struct ash_error err;

	if (argc > (json ? 1 : 0)) {
		err = ash_error_make(ASH_E_USAGE, "version: unknown option %.100s",
				     argv[json ? 1 : 0]);
		return usage(&err);
	}
	fprintf(out, json ? "{\"version\": \"%s\"}\n" : "ashlar %s\n", ASHLAR_VERSION);
	return 0;
}

/* "ashlar --json status" means "ashlar status --json": how many words stand before the object. */
static int leading(int argc, char **argv)
{
	int n = 0;

	while (n < argc && (!strcmp(argv[n], "--json") || !strcmp(argv[n], "--fresh") ||
			    !strncmp(argv[n], "--mdm", 5) || !strncmp(argv[n], "--timeout", 9)))
		n += !strcmp(argv[n], "--mdm") || !strcmp(argv[n], "--timeout") ? 2 : 1;
	return n < argc ? n : argc;
}

static int run_resolved(const struct cli_args *a)
{
	for (const struct cli_opt *o = a->verb->opts; o && o->name; o++)
		if (o->goal && cli_given(a, o->name))
			return cli_run_and_wait(a, o->goal);
	return a->verb->run(a);
}

static int run_parsed(struct cli_args *a)
{
	struct ash_error err = a->fresh ? cli_roll_call(a) : ash_error_ok();
	const struct cli_args *outer;
	int code;

	if (!ash_failed(&err))
		err = cli_resolve(a);
	if (err.code == ASH_E_USAGE)
		return usage(&err);
	if (!ash_failed(&err))
		err = cli_check_expected(a);
	if (!ash_failed(&err))
		err = cli_imply(a);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	outer = cli_questions_about(a);
	code = cli_run_destructive(a, run_resolved);
	cli_questions_about(outer);
	return code;
}

static int run_verb(const struct cli_verb *verb, int argc, char **argv, FILE *out)
{
	struct cli_args args = {.out = out};
	struct ash_error err = cli_parse(verb, argc, argv, &args);
	uint64_t roll_call = 0;
	int code = 0;

	args.roll_call = args.fresh ? &roll_call : NULL;
	if (ash_failed(&err))
		code = usage(&err);
	else if (args.help)
		cli_help_verb(out, verb);
	else
		code = run_parsed(&args);
	cli_args_done(&args);
	return code;
}

static int is_help(const char *word)
{
	return !strcmp(word, "--help") || !strcmp(word, "-h") || !strcmp(word, "help");
}

static int run_noun(const struct cli_verb *verbs, int before, int argc, char **argv, FILE *out)
{
	const struct cli_verb *verb = find_verb(verbs, "");
	ash_auto_free char **rest = ash_xcalloc((size_t)argc + 2, sizeof(*rest));
	struct ash_error err;
	int used = before + 1, n = 1;

	/* "security token VERB" is another spelling of "token VERB". */
	if (used < argc && !strcmp(verbs->noun, "security") && !strcmp(argv[used], "token"))
		verbs = find_noun(argv[used++]);
	if (!verb) {
		if (used >= argc || is_help(argv[used])) {
			cli_help_noun(used >= argc ? stderr : out, verbs);
			return used >= argc ? 2 : 0;
		}
		verb = find_verb(verbs, argv[used]);
		if (!verb) {
			err = no_verb(verbs, argv[used]);
			return usage(&err);
		}
		used++;
	}
	rest[0] = argv[before];
	for (int i = 0; i < before; i++)
		rest[n++] = argv[i];
	for (int i = used; i < argc; i++)
		rest[n++] = argv[i];
	rest[n] = NULL;
	return run_verb(verb, n, rest, out);
}

int cli_run(int argc, char **argv, FILE *out)
{
	int before = leading(--argc, ++argv);
	const struct cli_verb *verbs;
	struct ash_error err;

	if (before >= argc) {
		cli_help_all(stderr);
		return 2;
	}
	if (is_help(argv[before]))
		return help(argc - before - 1, argv + before + 1, out);
	if (!strcmp(argv[before], "version") || !strcmp(argv[before], "--version") ||
	    !strcmp(argv[before], "-V"))
		return version(argc - before - 1, argv + before + 1, out);
	verbs = find_noun(argv[before]);
	if (!verbs) {
		err = no_noun(argc - before, argv + before);
		return usage(&err);
	}
	return run_noun(verbs, before, argc, argv, out);
}
