// SPDX-License-Identifier: MIT
/*
 * Without privileges, /proc shows only the processes of the same user. A lease also reveals the
 * others, but only for a file that this user owns. Record locks, which QEMU takes, are visible to
 * all.
 */
#include "sds/shell/holders.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clean.h"

/* udev, blkid and the scans of other SDSs close a disk within moments. */
#define LOOKS 30U
#define PAUSE_NS 100000000L
#define WHO_BYTES 64

/* Never waits for a remote file system. */
static bool identify(int dir, const char *name, struct statx *ret_st)
{
	return !statx(dir, name, AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE | STATX_INO,
		      ret_st);
}

static bool is_same_disk(const struct statx *a, const struct statx *b)
{
	if (S_ISBLK(a->stx_mode))
		return S_ISBLK(b->stx_mode) && a->stx_rdev_major == b->stx_rdev_major &&
		       a->stx_rdev_minor == b->stx_rdev_minor;
	return a->stx_ino == b->stx_ino && a->stx_dev_major == b->stx_dev_major &&
	       a->stx_dev_minor == b->stx_dev_minor;
}

static unsigned count_descriptors(long pid, const struct statx *disk)
{
	const struct dirent *entry;
	unsigned count = 0;
	char path[48];
	struct statx st;
	DIR *dir;

	snprintf(path, sizeof(path), "/proc/%ld/fd", pid);
	dir = opendir(path);
	if (!dir)
		return 0;
	while ((entry = readdir(dir)))
		count += identify(dirfd(dir), entry->d_name, &st) && is_same_disk(disk, &st);
	closedir(dir);
	return count;
}

static void name_process(long pid, char ret_who[WHO_BYTES])
{
	char path[48], name[16] = "";
	ash_auto_close int fd = -1;

	snprintf(path, sizeof(path), "/proc/%ld/comm", pid);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0 || read(fd, name, sizeof(name) - 1) < 0)
		name[0] = '\0';
	for (char *c = name; *c; c++)
		if (*c < ' ' || *c > '~' || *c == '"')
			*c = '\0';
	snprintf(ret_who, WHO_BYTES, "process %ld (%s)", pid, name);
}

static bool find_process(const struct statx *disk, char ret_who[WHO_BYTES])
{
	DIR *proc = opendir("/proc");
	const struct dirent *entry;
	bool found = false;

	if (!proc)
		return false;
	while (!found && (entry = readdir(proc))) {
		long pid = strtol(entry->d_name, NULL, 10);

		found = pid > 0 && pid != getpid() && count_descriptors(pid, disk);
		if (found)
			name_process(pid, ret_who);
	}
	closedir(proc);
	return found;
}

/* An open during the lease sends a signal. The default, SIGIO, would end this process. */
static bool is_lease_refused(int fd)
{
	if (fcntl(fd, F_SETSIG, SIGURG))
		return false;
	if (fcntl(fd, F_SETLEASE, F_WRLCK))
		return errno == EAGAIN;
	fcntl(fd, F_SETLEASE, F_UNLCK);
	return false;
}

static bool has_record_lock(int fd)
{
	struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};

	return !fcntl(fd, F_OFD_GETLK, &lock) && lock.l_type != F_UNLCK;
}

/* NFS refuses leases without a delegation, and turns the caller's flock() into a record lock. */
static bool is_local(int fd)
{
	struct statfs fs;

	return !fstatfs(fd, &fs) && fs.f_type != NFS_SUPER_MAGIC && fs.f_type != SMB2_SUPER_MAGIC &&
	       fs.f_type != CIFS_SUPER_MAGIC;
}

static bool find_holder(int fd, char ret_who[WHO_BYTES])
{
	struct statx disk;

	if (!identify(fd, "", &disk))
		return false;
	if (find_process(&disk, ret_who))
		return true;
	snprintf(ret_who, WHO_BYTES, "another process or a loop device");
	if (S_ISBLK(disk.stx_mode))
		return has_record_lock(fd);
	return is_local(fd) && (has_record_lock(fd) ||
				(is_lease_refused(fd) && count_descriptors(getpid(), &disk) <= 1));
}

int sds_check_no_holder(const char *path, int fd, char *message, size_t room)
{
	char who[WHO_BYTES];

	for (unsigned look = 1; find_holder(fd, who); look++) {
		if (look == LOOKS) {
			snprintf(message, room,
				 "%s: %s has it open; stop that, or add it with --force to "
				 "overwrite it",
				 path, who);
			return -EEXIST;
		}
		nanosleep(&(struct timespec){.tv_nsec = PAUSE_NS}, NULL);
	}
	return 0;
}
