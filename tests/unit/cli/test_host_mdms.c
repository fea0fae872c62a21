// SPDX-License-Identifier: MIT
/* Without $ASHLAR_MDM, the CLI finds the MDMs in the host's settings files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cli/core/host_mdms.h"

static void each_file_overrides_the_ones_before(void **state)
{
	static const char *const steps[][3] = {
		{"ashlar-mdm", "#ASHLAR_MDM_FLAGS=\"--listen 10.0.0.9\"\n", ""},
		{"ashlar-mdm", "ASHLAR_MDM_FLAGS=\"--name m --listen\"\n", ""},
		{"ashlar-mdm", "ASHLAR_MDM_FLAGS=\"--name m --listen 10.0.0.1 --raft 10.0.1.1\"\n",
		 "10.0.0.1"},
		{"ashlar-mdm", "ASHLAR_MDM_FLAGS=--name=m --listen=[fd00::1]:7000",
		 "[fd00::1]:7000"},
		{"ashlar-nbd", "ASHLAR_MDM=10.0.0.2\nASHLAR_MDM=\n", "[fd00::1]:7000"},
		{"ashlar-sds", "ASHLAR_MDM=old\n ASHLAR_MDM=a:1,b:2 \r\nASHLAR_MDM_X=c\n",
		 "a:1,b:2"},
		{"ashlar", "ASHLAR_MDM='c,d'\n", "c,d"},
	};
	char directory[] = "/tmp/ashlar-test-XXXXXX", path[64];
	size_t count = sizeof(steps) / sizeof(steps[0]);

	assert_non_null(mkdtemp(directory));
	assert_null(cli_host_mdms(directory));
	for (size_t i = 0; i < count; i++) {
		char *found;
		FILE *f;

		snprintf(path, sizeof(path), "%s/%s", directory, steps[i][0]);
		f = fopen(path, "w");
		assert_non_null(f);
		fputs(steps[i][1], f);
		fclose(f);
		found = cli_host_mdms(directory);
		assert_string_equal(found ? found : "", steps[i][2]);
		free(found);
	}
	for (size_t i = 0; i < count; i++) {
		snprintf(path, sizeof(path), "%s/%s", directory, steps[i][0]);
		unlink(path);
	}
	assert_int_equal(rmdir(directory), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(each_file_overrides_the_ones_before)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
