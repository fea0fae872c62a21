// SPDX-License-Identifier: MIT
/* The option table of the daemons. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/options.h"

static const struct ash_option options[] = {
	{"listen", "IP", .help = "address", .fallback = "127.0.0.1"},
	{"quiet", NULL, .help = "a switch"},
	{"devices", "GLOB", .help = "a list", .kind = ASH_OPTION_LIST},
	{"grow", "PATH", .help = "an action", .kind = ASH_OPTION_ACTION},
	{0},
};

static struct ash_program program;
static struct ash_conf conf;
static char path[64];
static int fd;

static int set_up(void **state)
{
	program = (struct ash_program){"daemon", "usage\n", NULL, .options = options};
	fd = memfd_create("conf", 0);
	snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
	return fd < 0;
}

static int tear_down(void **state)
{
	ash_conf_done(&conf);
	return close(fd);
}

static void write_conf(const char *text)
{
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
}

static struct ash_error read_words(char **argv)
{
	int argc = 0;

	while (argv[argc])
		argc++;
	ash_conf_done(&conf);
	return ash_options_read(&program, argc, argv, &conf);
}

#define READ(...) read_words((char *[]){"daemon", __VA_ARGS__, NULL})

static void assert_refused(struct ash_error err, const char *text)
{
	assert_int_equal(err.code, ASH_E_USAGE);
	if (!strstr(err.message, text))
		fail_msg("\"%s\" does not contain \"%s\"", err.message, text);
}

static void flags_override_the_file_and_the_file_the_defaults(void **state)
{
	write_conf("listen = 10.0.0.1\ndevices = /a\n  /b\n");
	assert_int_equal(READ("--quiet").code, ASH_OK);
	assert_string_equal(ash_conf_get(&conf, "listen", ""), "127.0.0.1");
	assert_string_equal(ash_conf_get(&conf, "quiet", ""), "yes");
	assert_int_equal(READ("--conf", path).code, ASH_OK);
	assert_string_equal(ash_conf_get(&conf, "listen", ""), "10.0.0.1");
	assert_string_equal(ash_conf_nth(&conf, "devices", 1), "/b");
	assert_int_equal(READ("--listen=10.0.0.2", "--conf", path, "--devices", "/c").code, ASH_OK);
	assert_string_equal(ash_conf_get(&conf, "listen", ""), "10.0.0.2");
	assert_null(ash_conf_nth(&conf, "devices", 1));
}

static void only_the_default_file_may_be_missing(void **state)
{
	write_conf("listen = 10.0.0.1\n");
	program.default_conf = path;
	assert_int_equal(READ("--quiet").code, ASH_OK);
	assert_string_equal(ash_conf_get(&conf, "listen", ""), "10.0.0.1");
	program.default_conf = "/nonexistent";
	assert_int_equal(READ("--quiet").code, ASH_OK);
	assert_refused(READ("--conf", "/nonexistent"), "cannot be read");
}

static void errors_name_the_argument(void **state)
{
	write_conf("grow = /dev/sda\n");
	assert_refused(READ("--conf", path), "unknown key \"grow\"");
	assert_refused(READ("--grow", "a", "--grow", "b"), "--grow only once");
	assert_refused(READ("--lisen", "a"), "--lisen is not an option");
	assert_refused(READ("-listen", "a"), "-l is not an option");
	assert_refused(READ("--listen"), "--listen needs a value");
	assert_refused(READ("--quiet=no"), "--quiet=no: the option takes no value");
	assert_refused(READ("word"), "unexpected argument \"word\"");
	assert_int_equal(READ("--help", "--conf", "/nonexistent").code, ASH_OK);
}

static void foreign_arguments_can_be_ignored(void **state)
{
	program.ignores_arguments = true;
	assert_int_equal(READ("word").code, ASH_OK);
	assert_refused(READ("--other"), "--other");
	program.ignores_unknown = true;
	assert_int_equal(READ("--other", "5", "--listen", "10.0.0.1").code, ASH_OK);
	assert_string_equal(ash_conf_get(&conf, "listen", ""), "10.0.0.1");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(flags_override_the_file_and_the_file_the_defaults),
		TEST(only_the_default_file_may_be_missing),
		TEST(errors_name_the_argument),
		TEST(foreign_arguments_can_be_ignored),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
