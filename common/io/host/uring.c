// SPDX-License-Identifier: MIT
#include "common/io/host/uring.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clean.h"

static long read_sysctl(const char *path, long absent)
{
	ash_auto_close int fd = open(path, O_RDONLY | O_CLOEXEC);
	char text[24] = "";

	return fd >= 0 && read(fd, text, sizeof(text) - 1) > 0 ? strtol(text, NULL, 10) : absent;
}

enum ash_uring_policy ash_uring_policy(void)
{
	return read_sysctl("/proc/sys/kernel/io_uring_disabled", ASH_URING_ALLOWED);
}

long ash_uring_group(void)
{
	return read_sysctl("/proc/sys/kernel/io_uring_group", -1);
}

static struct ash_error explain_forbidden(void)
{
	enum ash_uring_policy policy = ash_uring_policy();

	if (policy == ASH_URING_ALLOWED)
		return ash_error_make(
			ASH_E_STATE,
			"io_uring is forbidden, but not by kernel.io_uring_disabled; allow "
			"io_uring_setup, io_uring_enter and io_uring_register in the container's "
			"seccomp profile or the unit's SystemCallFilter=");
	return ash_error_make(ASH_E_STATE,
			      "io_uring is forbidden by kernel.io_uring_disabled=%u; as root, run "
			      "`sysctl kernel.io_uring_disabled=0` and add that setting to "
			      "/etc/sysctl.d/90-ashlar.conf%s",
			      (unsigned)policy,
			      policy == ASH_URING_GROUP_ONLY
				      ? ", or set kernel.io_uring_group to the daemons' group ID"
				      : "");
}

struct ash_error ash_uring_explain(int err)
{
	switch (err) {
	case -EPERM:
		return explain_forbidden();
	case -EACCES:
		return ash_error_make(ASH_E_STATE,
				      "a security module denies io_uring; allow it in the SELinux "
				      "or AppArmor policy, whose audit log shows the denial");
	case -ENOSYS:
		return ash_error_make(
			ASH_E_UNSUPPORTED,
			"this kernel has no io_uring, or seccomp hides it; Linux 5.19 "
			"or newer with CONFIG_IO_URING is needed, and the seccomp "
			"profile must allow io_uring_setup");
	case -EINVAL:
		return ash_error_make(ASH_E_UNSUPPORTED,
				      "this kernel's io_uring is too old; Linux 5.19 or newer is "
				      "needed (on Ubuntu 22.04, linux-generic-hwe-22.04)");
	case -ENOMEM:
		return ash_error_make(ASH_E_CAPACITY,
				      "no memory for io_uring; raise the limit of locked memory "
				      "(ulimit -l, or LimitMEMLOCK= of the unit)");
	default:
		return ash_error_make(ASH_E_INTERNAL, "cannot set up io_uring: %s", strerror(-err));
	}
}
