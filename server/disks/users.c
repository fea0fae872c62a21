// SPDX-License-Identifier: MIT
/* Who uses a disk, as far as that shows without opening it. */
#include <dirent.h>
#include <fcntl.h>
#include <glob.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "common/base/clean.h"
#include "server/disks/disks_int.h"

/* Calls @each for the directories of the matches of SYSFS/PATTERN. */
static void each_match(struct found_disk *d, const char *pattern,
		       void (*each)(struct found_disk *d, char *path))
{
	char path[PATH_MAX + 32];
	glob_t found;

	snprintf(path, sizeof(path), "%s/%s", d->sysfs, pattern);
	if (glob(path, GLOB_BRACE, NULL, &found))
		return;
	for (size_t i = 0; i < found.gl_pathc; i++)
		each(d, found.gl_pathv[i]);
	globfree(&found);
}

/* @path: the attribute "dev" of the disk or of a partition. */
static void check_mounts(struct found_disk *d, char *path)
{
	char number[32], mounted[32], point[100];
	ash_auto_free char *line = NULL;
	FILE *f = fopen("/proc/self/mountinfo", "re");
	size_t room = 0;

	if (!f)
		return;
	disk_attribute("", path, number, sizeof(number));
	while (getline(&line, &room, f) > 0)
		if (sscanf(line, "%*s %*s %31s %*s %99s", mounted, point) == 2 &&
		    !strcmp(mounted, number))
			disk_refuse(d, "mounted", "mounted at %s", point);
	fclose(f);
}

static void note_holder(struct found_disk *d, char *path)
{
	char name[64], uuid[16];

	disk_attribute(path, "dm/name", name, sizeof(name));
	disk_attribute(path, "dm/uuid", uuid, sizeof(uuid));
	if (!strncmp(uuid, "CRYPT-", 6))
		disk_refuse(d, "luks", "encrypted, and open as %s", name);
	else if (!strncmp(uuid, "LVM-", 4))
		disk_refuse(d, "lvm", "holds the logical volume %s", name);
	else
		disk_refuse(d, "held", "part of %s", *name ? name : basename(path));
}

static void note_partition(struct found_disk *d, char *path)
{
	disk_refuse(d, "partitions", "has the partition %s", basename(dirname(path)));
}

/* A loop device is no holder, and its descriptor belongs to no process. */
static void check_loop_devices(struct found_disk *disks, size_t count)
{
	char pattern[PATH_MAX], backing[PATH_MAX];
	struct stat st;
	glob_t found;

	snprintf(pattern, sizeof(pattern), "%s/sys/block/loop*", disks->tree);
	if (glob(pattern, 0, NULL, &found))
		return;
	for (size_t i = 0; i < found.gl_pathc; i++) {
		disk_attribute(found.gl_pathv[i], "loop/backing_file", backing, sizeof(backing));
		if (!*disks->tree && strncmp(backing, "/dev/", 5) != 0)
			continue;
		for (size_t k = 0; k < count; k++)
			if (!stat(backing, &st) && disk_is(&disks[k], &st))
				disk_refuse(&disks[k], "held", "backs %s",
					    basename(found.gl_pathv[i]));
	}
	globfree(&found);
}

/* AT_STATX_DONT_SYNC: a file on a dead NFS server must not block. */
static bool identify(int dir, const char *name, struct stat *ret_st)
{
	struct statx x;

	if (statx(dir, name, AT_STATX_DONT_SYNC, STATX_TYPE | STATX_INO, &x))
		return false;
	*ret_st = (struct stat){.st_mode = x.stx_mode,
				.st_ino = x.stx_ino,
				.st_dev = makedev(x.stx_dev_major, x.stx_dev_minor),
				.st_rdev = makedev(x.stx_rdev_major, x.stx_rdev_minor)};
	return true;
}

static void check_process(struct found_disk *disks, size_t count, const char *pid)
{
	char process[32], path[40], name[20];
	const struct dirent *e;
	struct stat st;
	DIR *fds;

	snprintf(process, sizeof(process), "/proc/%.20s", pid);
	snprintf(path, sizeof(path), "%s/fd", process);
	fds = opendir(path);
	if (!fds)
		return;
	while ((e = readdir(fds))) {
		if (!identify(dirfd(fds), e->d_name, &st) ||
		    !(S_ISBLK(st.st_mode) || (*disks->tree && S_ISREG(st.st_mode))))
			continue;
		for (size_t i = 0; i < count; i++)
			if (disk_is(&disks[i], &st))
				snprintf(disks[i].opener, sizeof(disks[i].opener),
					 "%s (process %.12s)",
					 disk_attribute(process, "comm", name, sizeof(name)), pid);
	}
	closedir(fds);
}

static void check_processes(struct found_disk *disks, size_t count)
{
	DIR *proc = opendir("/proc");
	const struct dirent *e;

	for (size_t i = 0; !proc && i < count; i++)
		disk_refuse(&disks[i], "unreadable", "/proc cannot be read");
	if (!proc)
		return;
	while ((e = readdir(proc)))
		if (*e->d_name >= '1' && *e->d_name <= '9')
			check_process(disks, count, e->d_name);
	closedir(proc);
}

void disks_find_users(struct found_disk *disks, size_t count)
{
	if (!count)
		return;
	for (size_t i = 0; i < count; i++) {
		each_match(&disks[i], "{,[a-z]*[0-9]/}dev", check_mounts);
		each_match(&disks[i], "{,[a-z]*[0-9]/}holders/*", note_holder);
		each_match(&disks[i], "*/partition", note_partition);
	}
	check_loop_devices(disks, count);
	check_processes(disks, count);
}
