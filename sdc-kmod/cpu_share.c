// SPDX-License-Identifier: GPL-2.0-only
/*
 * Whether the scheduler holds the current task back. Such a task can lose the CPU for long at any
 * point where it may sleep, so it must not hold a lock that other volumes need.
 *
 * The scheduler's groups are opaque to modules. Their settings are read through the handlers of
 * the CPU controller's cgroup v1 files, which work for the groups of either hierarchy.
 */
#include "kmod_int.h"

#include <linux/cgroup.h>
#include <linux/sched.h>
#include <linux/string.h>

#ifdef CONFIG_CGROUP_SCHED

#define DEFAULT_SHARES 1024 /* cpu.weight 100; cpu.idle lowers them too */

static struct cftype *quota_file, *shares_file;

void ask_cpu_share_init(void)
{
	struct cftype *file;

	rcu_read_lock();
	file = task_css(current, cpu_cgrp_id)->ss->legacy_cftypes;
	rcu_read_unlock();
	for (; file && file->name[0]; file++) {
		if (!strcmp(file->name, "cfs_quota_us") && file->read_s64)
			quota_file = file;
		if (!strcmp(file->name, "shares") && file->read_u64)
			shares_file = file;
	}
}

/* Settings that cannot be read count as a restriction. */
static bool restricts(struct cgroup_subsys_state *css)
{
	if (!shares_file || shares_file->read_u64(css, shares_file) < DEFAULT_SHARES)
		return true;
	return quota_file ? quota_file->read_s64(css, quota_file) >= 0
			  : IS_ENABLED(CONFIG_CFS_BANDWIDTH);
}

static bool in_restricted_group(void)
{
	struct cgroup_subsys_state *css;
	bool restricted = false;

	rcu_read_lock();
	for (css = task_css(current, cpu_cgrp_id); css->parent && !restricted; css = css->parent)
		restricted = restricts(css);
	rcu_read_unlock();
	return restricted;
}

#else

void ask_cpu_share_init(void)
{
}

static bool in_restricted_group(void)
{
	return false;
}

#endif

bool ask_cpu_share_restricted(void)
{
	return current->policy == SCHED_IDLE || current->policy == SCHED_DEADLINE ||
	       task_nice(current) > 0 || in_restricted_group();
}
