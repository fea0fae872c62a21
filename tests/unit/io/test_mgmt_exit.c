// SPDX-License-Identifier: MIT
/* The management client's detached threads may still run while the process exits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/tls/cert.h"

#define GENERATED 42

static ssize_t generate_key(void *cookie, const char *data, size_t bytes)
{
	struct ash_key_pair pair;

	ash_cert_generate(NULL, &pair);
	_exit(GENERATED);
}

/* exit() flushes streams last, after the destructors of all libraries. */
static void cryptography_outlives_destructors(void **state)
{
	pid_t child = fork();
	int status;

	assert_true(child >= 0);
	if (!child) {
		fputc('x', fopencookie(NULL, "w", (cookie_io_functions_t){.write = generate_key}));
		exit(0);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_true(WIFEXITED(status));
	assert_int_equal(WEXITSTATUS(status), GENERATED);
}

static void libashlar_outlives_dlclose(void **state)
{
	void *library = dlopen(LIBASHLAR, RTLD_NOW);

	assert_non_null(library);
	assert_int_equal(dlclose(library), 0);
	assert_non_null(dlopen(LIBASHLAR, RTLD_NOW | RTLD_NOLOAD));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(cryptography_outlives_destructors),
		cmocka_unit_test(libashlar_outlives_dlclose),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
