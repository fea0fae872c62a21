// SPDX-License-Identifier: MIT
/* Each case is a process of its own: what it does to itself cannot be undone. */
#include <linux/capability.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/io/host/memory.h"

#define MIB (1u << 20)
#define NOBODY 65534
#define MEMALLOC_NOIO 0x80000 /* the kernel's PF_MEMALLOC_NOIO */

/* A number of /proc/self/status. */
static long status_of(const char *name, int base)
{
	FILE *f = fopen("/proc/self/status", "r");
	char line[256];
	long n = -1;

	while (f && fgets(line, sizeof(line), f))
		if (!strncmp(line, name, strlen(name)))
			n = strtol(line + strlen(name), NULL, base);
	if (f)
		fclose(f);
	return n;
}

/* Root in a container mostly may not. */
static bool may_all(void)
{
	const struct rlimit none = {RLIM_INFINITY, RLIM_INFINITY};

	if (setrlimit(RLIMIT_MEMLOCK, &none))
		return false;
	return prctl(PR_GET_IO_FLUSHER, 0, 0, 0, 0) >= 0;
}

static long oom_score(void)
{
	FILE *f = fopen("/proc/self/oom_score_adj", "r");
	long n = 0;

	if (!f || fscanf(f, "%ld", &n) != 1)
		n = -2000;
	if (f)
		fclose(f);
	return n;
}

/* Return: the exit status of what @child returned; a signal counts as 255. */
static int in_a_process(int (*child)(void))
{
	pid_t pid = fork();
	int status = 0;

	assert_true(pid >= 0);
	if (!pid)
		_exit(child());
	assert_int_equal(waitpid(pid, &status, 0), pid);
	return WIFEXITED(status) ? WEXITSTATUS(status) : 255;
}

/* Asking with prctl() takes the privilege that is gone by then; the kernel's flags of a thread do
 * not. */
static void *is_flusher(void *arg)
{
	FILE *f = fopen("/proc/thread-self/stat", "r");
	unsigned long flags = 0;

	*(bool *)arg = f && fscanf(f, "%*d (%*[^)]) %*c %*d %*d %*d %*d %*d %lu", &flags) == 1 &&
		       flags & MEMALLOC_NOIO;
	if (f)
		fclose(f);
	return NULL;
}

/* Return: 0; else what is not as it was promised. */
static int look(void)
{
	bool inherited = false;
	pthread_t thread;
	char *later;
	long before;

	if (oom_score() != ASH_OOM_DAEMON)
		return 1;
	if (pthread_create(&thread, NULL, is_flusher, &inherited) || pthread_join(thread, NULL) ||
	    !inherited)
		return 2;
	before = status_of("VmLck:", 10);
	later = malloc(64 * MIB);
	if (!later || before <= 0)
		return 3;
	memset(later, 1, 64 * MIB);
	if (status_of("VmLck:", 10) < before + 64 * 1024)
		return 4;
	free(later);
	return 0;
}

static int as_root(void)
{
	ash_memory_secure(ASH_OOM_DAEMON);
	return look();
}

/* Another account with that one capability, which is gone afterwards. */
static int as_a_unit(void)
{
	struct __user_cap_header_struct head = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct caps[_LINUX_CAPABILITY_U32S_3] = {0};

	caps[0].effective = caps[0].permitted = CAP_TO_MASK(CAP_SYS_RESOURCE);
	if (prctl(PR_SET_KEEPCAPS, 1, 0, 0, 0) || setuid(NOBODY) ||
	    syscall(SYS_capset, &head, caps) || prctl(PR_SET_DUMPABLE, 1, 0, 0, 0))
		return 10;
	ash_memory_secure(ASH_OOM_DAEMON);
	return status_of("CapPrm:", 16) ? 11 : look();
}

/* It must not lock what it then may not have. */
static int as_nobody(void)
{
	const struct rlimit little = {8 * MIB, 8 * MIB};
	char *later;

	if (setrlimit(RLIMIT_MEMLOCK, &little) || (!geteuid() && setuid(NOBODY)))
		return 1;
	ash_memory_secure(ASH_OOM_DAEMON);
	later = malloc(64 * MIB);
	if (!later)
		return 2;
	memset(later, 1, 64 * MIB);
	free(later);
	return status_of("VmLck:", 10) == 0 ? 0 : 3;
}

static void test_it_has_all_that_was_promised(void **state)
{
	assert_true(may_all());
	assert_int_equal(in_a_process(as_root), 0);
	assert_int_equal(in_a_process(as_a_unit), 0);
}

static void test_who_is_not_allowed_to_goes_on(void **state)
{
	assert_int_equal(in_a_process(as_nobody), 0);
}

#define TEST(name) cmocka_unit_test(test_##name)

/* Even root can lack CAP_SYS_RESOURCE in a container, so tests/vm runs "privileged" in a guest. */
int main(int argc, char **argv)
{
	const struct CMUnitTest privileged[] = {
		TEST(it_has_all_that_was_promised),
	};
	const struct CMUnitTest tests[] = {
		TEST(who_is_not_allowed_to_goes_on),
	};

	if (argc > 1 && !strcmp(argv[1], "privileged"))
		return cmocka_run_group_tests(privileged, NULL, NULL);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
