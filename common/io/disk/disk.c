// SPDX-License-Identifier: MIT
/* Opening disks: locks, sizes, caches. */
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/disk/disk_int.h"
#include "common/io/disk/identity.h"

#define RETRY_MS 10u
#define ATTRIBUTE_BYTES 32

static int refuse(struct ash_error *ret_err, int code, int err, const char *path, const char *why)
{
	*ret_err = ash_error_make(code, "device %s: %s", path, why);
	return err;
}

static void pause_ms(uint32_t ms)
{
	struct timespec t = {.tv_sec = ms / 1000, .tv_nsec = (long)(ms % 1000) * 1000000};

	nanosleep(&t, NULL);
}

/* Some file systems know no O_DIRECT: the page cache is used then, which costs memory and copies
 * but changes nothing in what is durable when. */
static int open_file(const char *path, int flags, bool *ret_buffered)
{
	int fd = open(path, flags | O_RDWR | O_CLOEXEC | O_DIRECT);

	*ret_buffered = false;
	if (fd >= 0 || errno != EINVAL)
		return fd >= 0 ? fd : -errno;
	*ret_buffered = true;
	fd = open(path, flags | O_RDWR | O_CLOEXEC);
	return fd >= 0 ? fd : -errno;
}

/* The descriptor that does the I/O holds the lock. A holder that was just killed may take a moment
 * until the kernel has let go of it. */
static int open_locked(const char *path, bool block, uint32_t wait_ms, int *ret_fd,
		       bool *ret_buffered)
{
	for (uint32_t waited = 0;; waited += RETRY_MS) {
		int fd = open_file(path, block ? O_EXCL : 0, ret_buffered);
		int err = fd < 0 ? fd : 0;

		if (fd >= 0 && !block && flock(fd, LOCK_EX | LOCK_NB)) {
			err = errno == EWOULDBLOCK ? -EBUSY : -errno;
			close(fd);
		}
		if (err == 0) {
			*ret_fd = fd;
			return 0;
		}
		if (err != -EBUSY || waited >= wait_ms)
			return err;
		pause_ms(RETRY_MS);
	}
}

/* A partition's queue is its disk's. */
static void queue_attribute(dev_t dev, const char *name, char word[ATTRIBUTE_BYTES])
{
	static const char *const places[] = {"queue", "../queue"};
	char path[128];

	word[0] = '\0';
	for (size_t i = 0; i < 2; i++) {
		FILE *f;

		snprintf(path, sizeof(path), "/sys/dev/block/%u:%u/%s/%s", major(dev), minor(dev),
			 places[i], name);
		f = fopen(path, "re");
		if (!f)
			continue;
		if (!fgets(word, ATTRIBUTE_BYTES, f))
			word[0] = '\0';
		fclose(f);
		break;
	}
}

static bool queue_has(dev_t dev, const char *name)
{
	char word[ATTRIBUTE_BYTES];

	queue_attribute(dev, name, word);
	return strtoull(word, NULL, 10) != 0;
}

/* Virtual disks claim to rotate whatever is below them; unlike hard disks, most accept discards. */
static void detect_medium(struct disk *k, const struct stat *st)
{
	dev_t dev = S_ISBLK(st->st_mode) ? st->st_rdev : st->st_dev;
	bool discards = queue_has(dev, "discard_max_bytes");
	char sysfs_dir[64];

	snprintf(sysfs_dir, sizeof(sysfs_dir), "/sys/dev/block/%u:%u", major(dev), minor(dev));
	ash_disk_read_identity(sysfs_dir, &k->d);
	k->block = S_ISBLK(st->st_mode);
	k->d.rotational = queue_has(dev, "rotational") && !discards;
	/* A preallocated file keeps its reservation. */
	k->d.discards = k->block ? discards : st->st_blocks * 512 < st->st_size;
	k->d.punch_locks = !k->block;
}

enum disk_cache disk_cache_of(dev_t dev)
{
	char word[ATTRIBUTE_BYTES];

	queue_attribute(dev, "write_cache", word);
	if (!strncmp(word, "write through", 13))
		return DISK_CACHE_SAFE;
	return strncmp(word, "write back", 10) ? DISK_CACHE_UNKNOWN : DISK_CACHE_VOLATILE;
}

static int block_geometry(int fd, uint64_t *ret_bytes, const char *path, struct ash_error *ret_err)
{
	int sector = 512, read_only = 0;

	if (ioctl(fd, BLKGETSIZE64, ret_bytes))
		return refuse(ret_err, ASH_E_STATE, -errno, path, strerror(errno));
	if (ioctl(fd, BLKSSZGET, &sector) == 0 && sector > (int)ASH_BLOCK_BYTES)
		return refuse(ret_err, ASH_E_UNSUPPORTED, -EINVAL, path,
			      "its sectors are larger than 4096 bytes");
	if (ioctl(fd, BLKROGET, &read_only) == 0 && read_only)
		return refuse(
			ret_err, ASH_E_STATE, -EROFS, path,
			"it is read-only; make it writable (blockdev --setrw), or choose another");
	return 0;
}

/* 0 if the kernel is too old to tell. */
static uint64_t appearance_of(int fd)
{
	uint64_t seq = 0;

	return ioctl(fd, BLKGETDISKSEQ, &seq) ? 0 : seq;
}

static int check_kind(const char *path, struct stat *st, struct ash_error *ret_err)
{
	if (stat(path, st))
		return refuse(ret_err, errno == ENOENT ? ASH_E_NOT_FOUND : ASH_E_STATE, -errno,
			      path, strerror(errno));
	if (!S_ISBLK(st->st_mode) && !S_ISREG(st->st_mode))
		return refuse(ret_err, ASH_E_INVALID, -ENOTBLK, path,
			      "it is neither a block device nor a file");
	return 0;
}

static int lock_failed(const char *path, int err, uint32_t wait_ms, struct ash_error *ret_err)
{
	char why[160];

	if (err != -EBUSY)
		return refuse(ret_err, ASH_E_STATE, err, path, strerror(-err));
	snprintf(why, sizeof(why),
		 "in use by another process or mounted (waited %u ms); stop that, or choose "
		 "another device",
		 wait_ms);
	return refuse(ret_err, ASH_E_IN_USE, -EBUSY, path, why);
}

static bool in_memory(int fd)
{
	struct statfs fs;

	return fstatfs(fd, &fs) == 0 && (fs.f_type == TMPFS_MAGIC || fs.f_type == RAMFS_MAGIC);
}

static struct disk *disk_new(struct ash_disks *disks, const char *path, int fd, bool plain)
{
	struct disk *k = ash_xcalloc(1, sizeof(*k));

	k->d.ops = &disk_ops;
	k->set = disks;
	k->fd = fd;
	k->plain = plain;
	k->path = ash_xstrdup(path);
	k->serial = ++disks->serial;
	ash_list_init(&k->closing_link);
	ash_list_push_back(&disks->open, &k->link);
	return k;
}

/* Takes over @fd. */
static int adopt(struct ash_disks *disks, const char *path, int fd, bool buffered, int write_back,
		 struct ash_disk **ret_disk, struct ash_error *ret_err)
{
	struct stat st;
	uint64_t bytes;
	struct disk *k;
	bool plain;
	int err = 0;

	/* What was opened counts, should the name have changed hands meanwhile. */
	if (fstat(fd, &st))
		err = refuse(ret_err, ASH_E_STATE, -errno, path, strerror(errno));
	else if (S_ISBLK(st.st_mode))
		err = block_geometry(fd, &bytes, path, ret_err);
	else
		bytes = (uint64_t)st.st_size;
	if (!err && (bytes & ~(uint64_t)(ASH_BLOCK_BYTES - 1)) == 0)
		err = refuse(ret_err, ASH_E_INVALID, -EINVAL, path,
			     "it is smaller than one block; extend the file to the intended "
			     "device size");
	if (err) {
		close(fd);
		return err;
	}
	plain = S_ISREG(st.st_mode) && in_memory(fd);
	if (buffered || plain)
		ash_log(ASH_LOG_NOTICE, "event=disk_buffered path=%s why=\"%s\"", path,
			plain ? "its file system is in memory; nothing there survives a power loss"
			      : "its file system does not support O_DIRECT");
	k = disk_new(disks, path, fd, plain);
	k->d.bytes = bytes & ~(uint64_t)(ASH_BLOCK_BYTES - 1);
	if (write_back >= 0)
		k->d.write_back = write_back != 0;
	else
		k->d.write_back =
			!S_ISBLK(st.st_mode) || disk_cache_of(st.st_rdev) != DISK_CACHE_SAFE;
	k->cache_watched = write_back < 0 && !k->d.write_back;
	k->d.appearance = S_ISBLK(st.st_mode) ? appearance_of(fd) : 0;
	detect_medium(k, &st);
	*ret_disk = &k->d;
	return 0;
}

int ash_disks_open(struct ash_disks *disks, const char *path, uint32_t lock_wait_ms, int write_back,
		   struct ash_disk **ret_disk, struct ash_error *ret_err)
{
	struct stat st;
	bool buffered;
	int fd, err;

	err = check_kind(path, &st, ret_err);
	if (err)
		return err;
	err = open_locked(path, S_ISBLK(st.st_mode), lock_wait_ms, &fd, &buffered);
	if (err)
		return lock_failed(path, err, lock_wait_ms, ret_err);
	return adopt(disks, path, fd, buffered, write_back, ret_disk, ret_err);
}

int ash_disks_open_range(struct ash_disks *disks, const char *path,
			 const struct ash_disk_range *range, struct ash_disk **ret_disk,
			 struct ash_error *ret_err)
{
	off_t end = lseek(range->fd, 0, SEEK_END);
	char same[32];
	bool buffered;
	int fd, err;

	if (end < 0 || (uint64_t)end < range->offset + range->bytes)
		return refuse(ret_err, ASH_E_STATE, -ENODEV, path,
			      "it is smaller than when it was formatted");
	snprintf(same, sizeof(same), "/proc/self/fd/%d", range->fd);
	fd = open_file(same, 0, &buffered);
	if (fd < 0)
		return refuse(ret_err, ASH_E_STATE, fd, path, strerror(-fd));
	err = adopt(disks, path, fd, buffered, -1, ret_disk, ret_err);
	if (err)
		return err;
	disk_of(*ret_disk)->range = *range;
	disk_of(*ret_disk)->whole_bytes = (uint64_t)end;
	(*ret_disk)->bytes = range->bytes;
	(*ret_disk)->discards = false;
	return 0;
}

bool ash_disks_is_open(const struct ash_disks *disks, const char *path)
{
	ash_list_each(l, &disks->open)
		if (!strcmp(ash_container_of(l, struct disk, link)->path, path))
			return true;
	return false;
}

int ash_disk_fd(struct ash_disk *disk)
{
	return disk_of(disk)->fd;
}
