// SPDX-License-Identifier: MIT
/* What a process keeps for itself: whole or not at all, made once, never replaced when damaged. */
#include <dirent.h>
#include <errno.h>
#include <ftw.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/uuid.h"
#include "common/io/host/state_file.h"

#define PROCESSES 8
#define ROUNDS 20

static char top[64];

static const char *in_top(const char *name)
{
	static char path[4][256];
	static unsigned turn;
	char *p = path[turn++ % 4];

	snprintf(p, sizeof(path[0]), "%s/%s", top, name);
	return p;
}

static struct ash_state_dir dir_of(const char *name)
{
	return (struct ash_state_dir){.path = in_top(name), .flag = "--some-dir"};
}

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *ftw)
{
	return remove(path);
}

static int set_up(void **state)
{
	snprintf(top, sizeof(top),
		 "/tmp/ashlar-state-XX"
		 "XX"
		 "XX");
	return mkdtemp(top) ? 0 : -1;
}

static int tear_down(void **state)
{
	return nftw(top, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static void put(const char *path, const char *text)
{
	FILE *f = fopen(path, "w");

	assert_non_null(f);
	fputs(text, f);
	assert_int_equal(fclose(f), 0);
}

static void expect_ok(struct ash_error err)
{
	assert_string_equal(ash_failed(&err) ? err.message : "", "");
}

static void expect(struct ash_error err, int code, const char *says)
{
	assert_int_equal(err.code, code);
	if (!strstr(err.message, says))
		fail_msg("\"%s\" does not say \"%s\"", err.message, says);
}

static void a_uuid_is_made_once_and_stays(void **state)
{
	struct ash_state_dir d = dir_of("a/b/c");
	uint8_t first[16], again[16], other[16];

	expect_ok(ash_state_uuid(&d, "uuid", "", first));
	assert_false(ash_uuid_is_zero(first));
	expect_ok(ash_state_uuid(&d, "uuid", "", again));
	assert_memory_equal(first, again, 16);
	expect_ok(ash_state_uuid(&d, "other", "", other));
	assert_memory_not_equal(first, other, 16);
}

static void a_damaged_uuid_is_never_replaced(void **state)
{
	const char *const texts[] = {"", "nonsense\n", "00000000-0000-0000-0000-000000000000\n"};
	struct ash_state_dir d = dir_of("d");
	uint8_t uuid[16] = {1};

	expect_ok(ash_state_open(&d));
	for (size_t i = 0; i < 3; i++) {
		char now[64];
		struct ash_error err;

		put(in_top("d/uuid"), texts[i]);
		err = ash_state_uuid(&d, "uuid", "do this", uuid);
		expect(err, ASH_E_STATE, "d/uuid");
		expect(err, ASH_E_STATE, "do this");
		expect_ok(ash_state_read(&d, "uuid", now, sizeof(now)));
		assert_string_equal(now, texts[i]);
		assert_int_equal(uuid[0], 1);
	}
}

/* One of @PROCESSES: waits until all are there, then asks. */
static int ask(const struct ash_state_dir *d, int start, int answer)
{
	uint8_t uuid[16];
	struct ash_error err;
	char c;

	if (read(start, &c, 1) != 0)
		return 1;
	err = ash_state_uuid(d, "uuid", "", uuid);
	if (ash_failed(&err) || write(answer, uuid, 16) != 16)
		return 1;
	return 0;
}

static void all_get_the_same_uuid(const char *name)
{
	struct ash_state_dir d = dir_of(name);
	int start[2], answer[2], status;
	uint8_t first[16], other[16];

	assert_int_equal(pipe(start) | pipe(answer), 0);
	for (int i = 0; i < PROCESSES; i++) {
		pid_t pid = fork();

		assert_true(pid >= 0);
		if (pid == 0) {
			close(start[1]);
			_exit(ask(&d, start[0], answer[1]));
		}
	}
	close(start[0]);
	close(start[1]); /* now */
	for (int i = 0; i < PROCESSES; i++) {
		assert_true(wait(&status) > 0);
		assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 0);
	}
	assert_int_equal(read(answer[0], first, 16), 16);
	for (int i = 1; i < PROCESSES; i++) {
		assert_int_equal(read(answer[0], other, 16), 16);
		assert_memory_equal(first, other, 16);
	}
	close(answer[0]);
	close(answer[1]);
}

static void processes_that_make_it_together_agree(void **state)
{
	char name[16];

	for (int i = 0; i < ROUNDS; i++) {
		snprintf(name, sizeof(name), "r%d", i);
		all_get_the_same_uuid(name);
	}
}

static unsigned files_in(const char *path)
{
	DIR *d = opendir(path);
	unsigned n = 0;

	assert_non_null(d);
	for (const struct dirent *e; (e = readdir(d));)
		n += e->d_name[0] != '.';
	closedir(d);
	return n;
}

static void a_file_is_replaced_as_a_whole(void **state)
{
	struct ash_state_dir d = dir_of("w");
	char text[32];

	expect_ok(ash_state_open(&d));
	expect(ash_state_read(&d, "f", text, sizeof(text)), ASH_E_NOT_FOUND, "w/f");
	expect_ok(ash_state_write(&d, "f", "one"));
	expect_ok(ash_state_write(&d, "f", "number two"));
	expect_ok(ash_state_read(&d, "f", text, sizeof(text)));
	assert_string_equal(text, "number two");
	expect_ok(ash_state_read(&d, "f", text, 4));
	assert_string_equal(text, "num");
	assert_int_equal(files_in(in_top("w")), 1);
}

/* A limit on the size of files stands in for a full file system. */
static void a_write_that_fails_keeps_the_old_file(void **state)
{
	struct ash_state_dir d = dir_of("w");
	struct rlimit old, none;
	char text[32];

	expect_ok(ash_state_open(&d));
	expect_ok(ash_state_write(&d, "f", "old"));
	signal(SIGXFSZ, SIG_IGN);
	getrlimit(RLIMIT_FSIZE, &old);
	none = old;
	none.rlim_cur = 0;
	setrlimit(RLIMIT_FSIZE, &none);
	expect(ash_state_write(&d, "f", "new"), ASH_E_STATE, "w/f");
	setrlimit(RLIMIT_FSIZE, &old);
	assert_int_equal(files_in(in_top("w")), 1);
	expect_ok(ash_state_read(&d, "f", text, sizeof(text)));
	assert_string_equal(text, "old");
}

static void modes_are_those_asked_for(void **state)
{
	struct ash_state_dir d = dir_of("m/n");
	struct stat st;
	mode_t old = umask(0);

	d.mode = 0750;
	expect_ok(ash_state_open(&d));
	expect_ok(ash_state_write(&d, "f", "x"));
	umask(old);
	assert_int_equal(stat(in_top("m"), &st), 0);
	assert_int_equal(st.st_mode & 0777, 0750);
	assert_int_equal(stat(in_top("m/n/f"), &st), 0);
	assert_int_equal(st.st_mode & 0777, 0640);
}

static void messages_name_the_path_and_the_flag(void **state)
{
	struct ash_state_dir d = dir_of("file/state"), long_one, none = dir_of("x");
	char name[ASH_STATE_PATH_BYTES + 10];
	uint8_t uuid[16];
	int fd;

	put(in_top("file"), "x");
	expect(ash_state_open(&d), ASH_E_STATE, "file/state");
	expect(ash_state_open(&d), ASH_E_STATE, "--some-dir");
	expect(ash_state_uuid(&d, "uuid", "", uuid), ASH_E_STATE, "file/state");
	expect(ash_state_lock(&d, "lock", 0, &fd), ASH_E_STATE, "--some-dir");
	none.path = "";
	expect(ash_state_open(&none), ASH_E_STATE, "--some-dir");
	/* Never cut to another path that happens to be short enough. */
	memset(name, 'n', sizeof(name));
	memcpy(name, top, strlen(top));
	name[strlen(top)] = '/';
	name[sizeof(name) - 1] = '\0';
	long_one = (struct ash_state_dir){.path = name, .flag = "--some-dir"};
	expect(ash_state_open(&long_one), ASH_E_STATE, "File name too long");
	expect(ash_state_write(&long_one, "f", "x"), ASH_E_STATE, "File name too long");
}

static void a_lock_is_held_once_and_names_its_holder(void **state)
{
	struct ash_state_dir d = dir_of("run");
	struct ash_error err;
	char text[32] = "", pid[48];
	int a = -1, b = -1;

	expect_ok(ash_state_lock(&d, "p.pid", 0, &a));
	expect_ok(ash_state_read(&d, "p.pid", text, sizeof(text)));
	assert_int_equal(strtol(text, NULL, 10), getpid());
	err = ash_state_lock(&d, "p.pid", 0, &b);
	expect(err, ASH_E_IN_USE, "--some-dir");
	snprintf(pid, sizeof(pid), "process %ld", (long)getpid());
	expect(err, ASH_E_IN_USE, pid);
	close(a);
	expect_ok(ash_state_lock(&d, "p.pid", 0, &b));
	close(b);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_uuid_is_made_once_and_stays),
		TEST(a_damaged_uuid_is_never_replaced),
		TEST(processes_that_make_it_together_agree),
		TEST(a_file_is_replaced_as_a_whole),
		TEST(a_write_that_fails_keeps_the_old_file),
		TEST(modes_are_those_asked_for),
		TEST(messages_name_the_path_and_the_flag),
		TEST(a_lock_is_held_once_and_names_its_holder),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
