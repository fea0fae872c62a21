// SPDX-License-Identifier: MIT
#include "sds/shell/other_paths.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "common/base/clean.h"
#include "common/io/disk/identity.h"

#define BLOCK_BYTES 4096
#define HEAD_BYTES (128 << 10) /* has the superblock of every common file system */

/* Empty if it cannot be read. */
static const char *attribute(const char *dir, const char *name, char text[PATH_MAX])
{
	ash_auto_close int fd = -1;
	ssize_t n;

	snprintf(text, PATH_MAX, "%.4000s/%s", dir, name);
	fd = open(text, O_RDONLY | O_CLOEXEC);
	n = fd < 0 ? 0 : read(fd, text, PATH_MAX - 1);
	text[n < 0 ? 0 : n] = '\0';
	return text;
}

static bool agree(const char *a, const char *b, const char *name)
{
	char first[PATH_MAX], second[PATH_MAX];

	return !strcmp(attribute(a, name, first), attribute(b, name, second));
}

/* @own and @other: disks or partitions in sysfs. */
static bool has_same_identity(const char *own, const char *other)
{
	static const char *const names[] = {"size", "start", "wwid", "device/wwid",
					    "loop/backing_file"};
	struct ash_disk a = {0}, b = {0};
	char text[PATH_MAX];

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		if (!agree(own, other, names[i]))
			return false;
	ash_disk_read_identity(own, &a);
	ash_disk_read_identity(other, &b);
	return !strcmp(a.serial, b.serial) &&
	       (*a.serial || *attribute(own, "loop/backing_file", text));
}

static bool read_block(int fd, off_t at, char *block)
{
	return pread(fd, block, BLOCK_BYTES, at) == BLOCK_BYTES;
}

/*
 * Some enclosures give all their disks one identity, so the contents decide. A block that changes
 * during the comparison proves no difference. Two blank disks are equal, but not mounted.
 */
static bool may_share_data(const char *path, const char *node)
{
	static const char zeros[BLOCK_BYTES];
	ash_auto_close int own = open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
	ash_auto_close int other = open(node, O_RDONLY | O_DIRECT | O_CLOEXEC);
	_Alignas(BLOCK_BYTES) char before[BLOCK_BYTES], theirs[BLOCK_BYTES], after[BLOCK_BYTES];
	bool has_data = false;

	for (off_t at = 0; at < HEAD_BYTES; at += BLOCK_BYTES) {
		if (own < 0 || other < 0 || !read_block(own, at, before) ||
		    !read_block(other, at, theirs) || !read_block(own, at, after))
			return true;
		if (!memcmp(before, after, BLOCK_BYTES) && memcmp(before, theirs, BLOCK_BYTES) != 0)
			return false;
		has_data |= memcmp(after, zeros, BLOCK_BYTES) != 0;
	}
	return has_data;
}

static bool is_claimed(const char *node)
{
	ash_auto_close int fd = open(node, O_RDONLY | O_EXCL | O_CLOEXEC);

	return fd < 0 && errno == EBUSY;
}

int sds_check_other_paths(const char *path, int fd, char *message, size_t room)
{
	char own[48], node[NAME_MAX + 8];
	bool busy = false;
	struct stat st;
	glob_t all;

	if (fstat(fd, &st) || !S_ISBLK(st.st_mode) || glob("/sys/class/block/*", 0, NULL, &all))
		return 0;
	snprintf(own, sizeof(own), "/sys/dev/block/%u:%u", major(st.st_rdev), minor(st.st_rdev));
	for (size_t i = 0; !busy && i < all.gl_pathc; i++) {
		const char *other = all.gl_pathv[i];

		snprintf(node, sizeof(node), "/dev/%s", basename(other));
		busy = !agree(own, other, "dev") && has_same_identity(own, other) &&
		       may_share_data(path, node) && is_claimed(node);
	}
	globfree(&all);
	if (!busy)
		return 0;
	snprintf(
		message, room,
		"%s: the same disk is in use as %s (mounted, part of a RAID or LVM, or held by a process); free it first",
		path, node);
	return -EBUSY;
}
