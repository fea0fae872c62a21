// SPDX-License-Identifier: MIT
#include "common/io/host/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/capability.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"

static bool spare_from_oom(int score)
{
	ash_auto_close int fd = open("/proc/self/oom_score_adj", O_RDWR | O_CLOEXEC);
	char text[16] = "";
	int n;

	if (fd < 0 || read(fd, text, sizeof(text) - 1) <= 0)
		return false;
	if (strtol(text, NULL, 10) <= score)
		return true;
	n = snprintf(text, sizeof(text), "%d", score);
	return pwrite(fd, text, (size_t)n, 0) == n;
}

/*
 * All of the program now, and what it allocates later from its first use on: stacks and arenas are
 * mostly room that is never used. Under a limit it would be allocations that fail one day; then
 * rather nothing is locked.
 */
static bool lock_all(void)
{
	const struct rlimit none = {RLIM_INFINITY, RLIM_INFINITY};

	return !setrlimit(RLIMIT_MEMLOCK, &none) && !mlockall(MCL_CURRENT) &&
	       !mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT);
}

static void give_up_privilege(void)
{
	struct __user_cap_header_struct head = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct caps[_LINUX_CAPABILITY_U32S_3] = {0};
	const unsigned bit = CAP_TO_MASK(CAP_SYS_RESOURCE);

	if (geteuid() == 0 || syscall(SYS_capget, &head, caps))
		return;
	caps[CAP_TO_INDEX(CAP_SYS_RESOURCE)].effective &= ~bit;
	caps[CAP_TO_INDEX(CAP_SYS_RESOURCE)].permitted &= ~bit;
	caps[CAP_TO_INDEX(CAP_SYS_RESOURCE)].inheritable &= ~bit;
	syscall(SYS_capset, &head, caps);
}

/* @text is empty if the file cannot be read. */
static void read_text(const char *path, char *text, size_t room)
{
	ash_auto_close int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? 0 : read(fd, text, room - 1);

	text[n > 0 ? n : 0] = '\0';
}

uint64_t ash_memory_limit(void)
{
	uint64_t limit = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
	char groups[PATH_MAX], path[PATH_MAX + 32], value[32], *group;

	read_text("/proc/self/cgroup", groups, sizeof(groups));
	group = strstr(groups, "0::/");
	if (!group)
		return limit;
	group += strlen("0::");
	for (char *end = strchrnul(group, '\n'); end; end = strrchr(group, '/')) {
		uint64_t bytes;

		*end = '\0';
		snprintf(path, sizeof(path), "/sys/fs/cgroup%s/memory.max", group);
		read_text(path, value, sizeof(value));
		bytes = strtoull(value, NULL, 10); /* 0 for "max" */
		if (bytes && bytes < limit)
			limit = bytes;
	}
	return limit;
}

void ash_memory_secure(int oom_score)
{
	bool flusher = !prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0), spared = spare_from_oom(oom_score);
	bool locked = lock_all();

	give_up_privilege();
	if (flusher && spared && locked)
		return;
	ash_log(ASH_LOG_WARN,
		"event=memory_not_secured io_flusher=%d oom_score=%d locked=%d note=\"needs "
		"CAP_SYS_RESOURCE; a host that uses volumes of its own may hang when its memory is "
		"short\"",
		flusher, spared, locked);
}
