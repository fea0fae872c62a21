// SPDX-License-Identifier: MIT
/* The syntax of configuration files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/conf.h"

static const char *const known[] = {"state-dir", "devices", "also", "sds", "mdm", "run", NULL};
static const char *const lists[] = {"devices", "also", NULL};

/* Compares the entries as "key<value>...", or the error message. */
static void check_as(bool commands, const char *text, const char *expected)
{
	struct ash_conf conf = {.lists = lists, .nested = "also", .commands = commands};
	struct ash_error err = ash_conf_parse(&conf, text, "f", known);
	char got[512] = "";

	for (size_t i = 0; i < conf.count; i++)
		snprintf(got + strlen(got), sizeof(got) - strlen(got), "%s<%s>", conf.entry[i].key,
			 conf.entry[i].value);
	ash_conf_done(&conf);
	assert_string_equal(ash_failed(&err) ? err.message : got, expected);
}

static void check(const char *text, const char *expected)
{
	check_as(false, text, expected);
}

static void test_indentation(void **state)
{
	check("devices = /d/*\n  sds = 1\n\tmdm: a:1", "devices</d/*>sds<1>mdm<a:1>");
	check("devices=/d/*\n  sds=1", "devices</d/*>sds<1>");
	check("devices =\n /a\n\n # spare\n /pci-0:1f.2 # b", "devices</a>devices</pci-0:1f.2>");
	check("mdm =\n  host:6611", "mdm<host:6611>");
	check("also = sds=1\n  sds=2\n  sds = 3", "also<sds=1>also<sds=2>sds<3>");
	check("devices = /a\n  sdss = 1", "f: line 2: unknown key \"sdss\"; see --help");
	check("devices = /a\n  sds 1", "f: line 2: expected key = value, found \"sds 1\"");
	check("mdm = a\n b", "f: line 2: expected key = value; to continue mdm, end the "
			     "previous line with a backslash");
}

static void test_quotes_and_comments(void **state)
{
	check("sds = \"6\" # six\r\nmdm = 'a ; b' ; c\r", "sds<6>mdm<a ; b>");
	check("State_Dir = /a#b;c/it's # d", "state-dir</a#b;c/it's>");
	check("[a] # b\nsds = ; none", "sds<>");
	check("sds = \"6", "f: line 1: sds: missing closing quote");
	check("devices = 'a' 'b'",
	      "f: line 1: devices: text after the closing quote; write one value per line");
	check("[a] sds = 6", "f: line 1: expected [section] alone on the line");
}

static void test_continuation(void **state)
{
	check("mdm = a,\\\n  b,\\\r\n  c\nsds = 1", "mdm<a,b,c>sds<1>");
	check("# a \\\nsds = 1 # b \\\nmdm = c", "sds<1>mdm<c>");
	check("mdm = a\\\nb\nsds = \\\n", "f: line 3: sds: nothing follows the backslash");
}

static void test_commands(void **state)
{
	check_as(true, "run = \"/a b/c\" 'd ; e # f'; g # h", "run<\"/a b/c\" 'd ; e # f'; g>");
	check_as(true, "run = find -exec a \\; -print", "run<find -exec a \\; -print>");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_indentation),
		cmocka_unit_test(test_quotes_and_comments),
		cmocka_unit_test(test_continuation),
		cmocka_unit_test(test_commands),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
