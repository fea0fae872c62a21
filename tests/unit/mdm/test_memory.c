/* SPDX-License-Identifier: MIT */
/*
 * A member without memory may not take a command or a snapshot for damaged: all others apply it,
 * and from then on their state is another one.
 */
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd.h"
#include "proto/mgmt/commands.pb-c.h"

#define LARGE (64u << 20) /* more than is at hand without asking the kernel */

/* Does the process end over it? */
static bool ends_without_memory(const ProtobufCMessageDescriptor *type, const uint8_t *data,
				size_t bytes)
{
	struct rlimit none = {0, 0};
	struct ash_error err;
	int status;
	pid_t pid;

	fflush(NULL);
	pid = fork();
	assert_true(pid >= 0);
	if (pid == 0) {
		setrlimit(RLIMIT_CORE, &none);
		if (setrlimit(RLIMIT_AS, &none))
			_exit(0);
		if (type)
			mdm_pb_unpack(type, data, bytes);
		else
			mdm_restore(data, bytes, &err);
		_exit(0);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	return status != 0;
}

static void what_is_committed_is_not_skipped(void **state)
{
	COMMAND(cmd, b, DomainAdd, DOMAIN_ADD, CMD_DOMAIN_ADD, domain_add);
	Pb__Map map = PB__MAP__INIT;
	Pb__System system = PB__SYSTEM__INIT;
	char *name = malloc(LARGE + 1);
	uint8_t *data = malloc(LARGE + 1000);
	size_t bytes;

	memset(name, 'x', LARGE);
	name[LARGE] = 0;
	b.name = name;
	bytes = pb__command__pack(&cmd, data);
	assert_true(ends_without_memory(&pb__command__descriptor, data, bytes));
	system.name = name;
	map.system = &system;
	bytes = pb__map__pack(&map, data);
	assert_true(ends_without_memory(NULL, data, bytes));
	/* What is damaged is told as before. */
	assert_null(mdm_pb_unpack(&pb__map__descriptor, data, bytes - 1));
	free(data);
	free(name);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(what_is_committed_is_not_skipped),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
