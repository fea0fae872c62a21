/* SPDX-License-Identifier: MIT */
/* The host's io_uring policy, and what to change when it refuses a ring. Blocking; any thread. */
#ifndef ASHLAR_COMMON_IO_HOST_URING_H
#define ASHLAR_COMMON_IO_HOST_URING_H

#include "common/base/err.h"

/* Values of kernel.io_uring_disabled. */
enum ash_uring_policy {
	ASH_URING_ALLOWED,
	ASH_URING_GROUP_ONLY, /* kernel.io_uring_group, and CAP_SYS_ADMIN */
	ASH_URING_DISABLED,
};

/* ASH_URING_ALLOWED on kernels without the sysctl. */
enum ash_uring_policy ash_uring_policy(void);
/* kernel.io_uring_group; -1 if there is none. */
long ash_uring_group(void);
/* @err: -errno of the ring's setup. The message has the form "CAUSE; REMEDY". */
struct ash_error ash_uring_explain(int err);

#endif
