// SPDX-License-Identifier: MIT
/* Callers wait for a missing credentials file, but give up on an unreadable one. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/tls/credentials.h"

#define READS 20000

static void file_that_appears_meanwhile_is_not_unreadable(void **state)
{
	char source[] = "/tmp/ashlar-secret-XXXXXX", path[sizeof(source) + 8], text[16];
	unsigned unreadable = 0;
	pid_t writer;

	assert_int_equal(close(mkstemp(source)), 0);
	snprintf(path, sizeof(path), "%s.link", source);
	writer = fork();
	assert_true(writer >= 0);
	if (!writer) {
		while (!link(source, path))
			unlink(path);
		_exit(1);
	}
	for (unsigned i = 0; i < READS; i++) {
		struct ash_error err = ash_secret_file_read(path, text, sizeof(text));

		unreadable += ash_failed(&err) && err.code != ASH_E_NOT_FOUND;
	}
	kill(writer, SIGKILL);
	waitpid(writer, NULL, 0);
	unlink(path);
	unlink(source);
	assert_int_equal(unreadable, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(file_that_appears_meanwhile_is_not_unreadable),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
