// SPDX-License-Identifier: MIT
#include "sds/shell/encrypted.h"

#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#define STACK_MAX 16 /* devices on top of each other */

static bool attribute_begins(const char *dir, const char *name, const char *prefix)
{
	char path[PATH_MAX], text[32] = "";
	FILE *file;
	bool read;

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	file = fopen(path, "re");
	if (!file)
		return false;
	read = fgets(text, sizeof(text), file) != NULL;
	fclose(file);
	return read && !strncmp(text, prefix, strlen(prefix));
}

/* NOLINTNEXTLINE(misc-no-recursion): @depth limits it */
static bool is_encrypted(const char *dir, unsigned depth)
{
	char path[PATH_MAX];
	glob_t below;
	bool all;

	/* CRYPT-VERITY and CRYPT-INTEGRITY do not encrypt. */
	if (attribute_begins(dir, "dm/uuid", "CRYPT-LUKS") ||
	    attribute_begins(dir, "dm/uuid", "CRYPT-PLAIN"))
		return true;
	if (depth == STACK_MAX)
		return false;
	if (attribute_begins(dir, "partition", "")) {
		snprintf(path, sizeof(path), "%s/..", dir);
		return is_encrypted(path, depth + 1);
	}
	snprintf(path, sizeof(path), "%s/slaves/*", dir);
	all = glob(path, GLOB_NOSORT, NULL, &below) == 0;
	for (size_t i = 0; all && i < below.gl_pathc; i++)
		all = is_encrypted(below.gl_pathv[i], depth + 1);
	globfree(&below);
	return all;
}

bool sds_sysfs_is_encrypted(const char *sysfs_dir)
{
	return is_encrypted(sysfs_dir, 0);
}

bool sds_is_encrypted(void *shell, const char *path)
{
	struct stat st;
	char dir[64];
	dev_t dev;

	if (stat(path, &st))
		return false;
	dev = S_ISBLK(st.st_mode) ? st.st_rdev : st.st_dev;
	snprintf(dir, sizeof(dir), "/sys/dev/block/%u:%u", major(dev), minor(dev));
	return sds_sysfs_is_encrypted(dir);
}
