// SPDX-License-Identifier: MIT
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "common/base/real_name.h"

#define SQL "b64.U1FMIERhdGEgMDE"

static void stored_forms_are_those_of_earlier_releases(void **state)
{
	static const char *const pairs[][2] = {
		{"SQL Data 01", SQL},	    {"db", "db"},	 {"a/b", "b64.YS9i"},
		{"b64.x", "b64.x"},	    {"ü", "b64.w7w"},	 {"b64.YS9i", "b64.YjY0LllTOWk"},
		{"b64.ZGI", "b64.ZGI"},	    {"~~~", "b64.fn5-"}, {"b64.w7x", "b64.w7x"},
		{"b64.YS9iA", "b64.YS9iA"},
	};

	for (size_t i = 0; i < sizeof(pairs) / sizeof(pairs[0]); i++) {
		assert_string_equal(ash_name_encode(pairs[i][0]).text, pairs[i][1]);
		assert_string_equal(ash_name_decode(pairs[i][1]).text, pairs[i][0]);
	}
}

static void every_valid_name_survives_its_encoding(void **state)
{
	static const char *const pieces[] = {"a",  " ", "b64.", "-",	"ü",
					     "日", "😀", "/",	"YS9i", "~"};
	uint64_t seed = 1;

	for (unsigned run = 0; run < 5000; run++) {
		char real[128] = "", *end = real;
		struct ash_name stored;

		for (unsigned n = 1 + run % 24; n; n--) {
			seed = seed * 6364136223846793005ull + 1442695040888963407ull;
			end = stpcpy(end, pieces[(seed >> 33) % 10]);
		}
		if (strlen(real) > ASH_REAL_NAME_MAX)
			continue;
		assert_true(ash_real_name_is_valid(real));
		stored = ash_name_encode(real);
		assert_int_equal(ash_name_check("", stored.text).code, 0);
		assert_string_equal(ash_name_decode(stored.text).text, real);
	}
}

static void malformed_text_is_refused(void **state)
{
	static const char *const bad[] = {"\xc3", "\xc0\xaf",	      "\xed\xa0\x80",	 "\x80",
					  "a\tb", "\xf4\x90\x80\x80", "\xf8\x88\x80\x80"};

	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		assert_false(ash_real_name_is_valid(bad[i]));
		assert_false(ash_text_is_printable(bad[i]));
	}
	assert_true(ash_text_is_printable("Zürich 日本"));
	assert_false(ash_text_is_printable("a\xc2\x9b"));
}

static void deceptive_names_keep_their_stored_form(void **state)
{
	static const char *const deceptive[] = {"db ",	     "id:7",	       " ",
						"\xc2\xa0x", "d\xe2\x80\x8bx", "a\xc2\x9b"};
	struct ash_name stored;

	for (size_t i = 0; i < sizeof(deceptive) / sizeof(deceptive[0]); i++) {
		stored = ash_name_encode(deceptive[i]);
		assert_string_equal(ash_name_display(stored.text).text, stored.text);
		assert_false(ash_name_from_display(deceptive[i], &stored));
	}
	assert_string_equal(ash_name_display(SQL).text, "SQL Data 01");
	assert_true(ash_name_from_display("SQL Data 01", &stored));
	assert_string_equal(stored.text, SQL);
	assert_true(ash_name_from_display(SQL, &stored));
	assert_string_equal(stored.text, SQL);
}

static void messages_show_real_names_and_commands_stay_valid(void **state)
{
	char text[] = "volume:" SQL " \"" SQL "\", x" SQL " b64.x; run `show " SQL
		      " b64.aXQncw` on b64.aXQncw.";

	assert_string_equal(ash_names_display(text),
			    "volume:SQL Data 01 \"SQL Data 01\", x" SQL
			    " b64.x; run `show 'SQL Data 01' b64.aXQncw` on it's.");
}

static void derived_names_start_from_the_real_name(void **state)
{
	char name[ASH_NAME_MAX + 1];

	assert_false(ash_name_derive("db", "daily", "-1", name));
	assert_true(ash_name_derive(SQL, "g5", "-2", name));
	assert_string_equal(ash_name_display(name).text, "SQL Data 01-g5-2");
	assert_true(ash_name_derive("db", SQL, "-2", name));
	assert_string_equal(ash_name_display(name).text, "db-SQL Data 01-2");
	assert_true(ash_name_derive(ash_name_encode("日本日本日本日本日本").text, NULL,
				    "-before-revert-1", name));
	assert_string_equal(ash_name_display(name).text, "日本日本日本日本日-before-revert-1");
	assert_false(
		ash_name_derive(SQL, NULL, "-0123456789012345678901234567890123456789012", name));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(stored_forms_are_those_of_earlier_releases),
		cmocka_unit_test(every_valid_name_survives_its_encoding),
		cmocka_unit_test(malformed_text_is_refused),
		cmocka_unit_test(deceptive_names_keep_their_stored_form),
		cmocka_unit_test(messages_show_real_names_and_commands_stay_valid),
		cmocka_unit_test(derived_names_start_from_the_real_name),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
