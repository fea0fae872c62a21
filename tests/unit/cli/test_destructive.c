// SPDX-License-Identifier: MIT
/* The table of what commands destroy covers every command, and names only what exists. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "cli/core/destroy.h"

static bool has_row(const struct cli_verb *v)
{
	for (const struct ash_destructive *row = ash_destructive_table; row->loses; row++)
		if (cli_row_is_for(row, v))
			return true;
	return false;
}

static void every_command_has_a_row_or_is_harmless(void **state)
{
	unsigned missing = 0;

	for (size_t i = 0; cli_nouns[i]; i++)
		for (const struct cli_verb *v = cli_nouns[i]; v->noun; v++) {
			if (has_row(v) || ash_is_harmless(v->noun, v->verb))
				continue;
			missing++;
			print_error(
				"\"ashlar %s %s\" is missing from common/attr/destructive.c. If it destroys, "
				"overwrites or cuts off anything, files included, add a row to "
				"ash_destructive_table. Otherwise add its verb to harmless[] there.\n",
				v->noun, v->verb);
		}
	assert_int_equal(missing, 0);
}

static const struct cli_verb *verb_of(const struct ash_destructive *row)
{
	for (size_t i = 0; cli_nouns[i]; i++)
		for (const struct cli_verb *v = cli_nouns[i]; v->noun; v++)
			if (cli_row_is_for(row, v))
				return v;
	fail_msg("there is no command \"%s\"", row->command);
	return NULL;
}

/* @names: separated by '|', and ended by '}' or the end of the text. */
static void check_options(const struct ash_destructive *row, const char *names)
{
	const struct cli_args a = {.verb = verb_of(row)};

	while (names && *names && *names != '}') {
		size_t length = strcspn(names, "|}");
		char name[40];

		snprintf(name, sizeof(name), "%.*s", (int)length, names);
		if (!cli_has(&a, name))
			fail_msg("\"%s\" has no option --%s", row->command, name);
		names += length + (names[length] == '|');
	}
}

static void rows_name_existing_options_and_can_apply(void **state)
{
	for (const struct ash_destructive *row = ash_destructive_table; row->loses; row++) {
		if (!row->command)
			continue;
		check_options(row, row->with);
		check_options(row, row->subject);
		for (const char *at = row->undo_command; at && (at = strchr(at, '{')); at++)
			check_options(row, at + 1);
		assert_true(row->kind != ASH_DESTROYS_FILE || row->subject);
		for (const struct ash_destructive *r = ash_destructive_table; r < row; r++)
			if (!r->with && cli_row_is_for(r, verb_of(row)))
				fail_msg("an earlier row always applies to \"%s\"", row->command);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_command_has_a_row_or_is_harmless),
		cmocka_unit_test(rows_name_existing_options_and_can_apply),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
