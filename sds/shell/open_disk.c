// SPDX-License-Identifier: MIT
#include "sds/shell/open_disk.h"

#include <blkid/blkid.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/io/disk/disks.h"
#include "common/io/host/blank.h"
#include "common/io/reactor/aside.h"
#include "sds/core/store/probe.h"
#include "sds/shell/cache_ssd.h"
#include "sds/shell/erase.h"
#include "sds/shell/holders.h"
#include "sds/shell/identity.h"
#include "sds/shell/other_paths.h"
#include "sds/shell/relabel.h"
#include "sds/shell/scan.h"

#define STABLE_NAMES "/dev/disk/by-id"
#define TAIL_BYTES (4 << 20) /* whatever says at the end of a disk what it is says it there */

/* All that the thread needs is in here: it may outlive the opener. */
struct opening {
	struct ash_aside aside;
	struct sds_opener *opener;
	char *path, *state_dir, *link;
	bool force, blank, unclaimed;
	int result, remembered, fd;
	struct sds_traces traces;
	char message[ASH_ERROR_TEXT];
	void (*done)(void *arg, int result, struct ash_disk *disk, const char *message);
	void *arg;
};

static int say(char *message, size_t room, const char *path, int err, const char *why)
{
	snprintf(message, room, "%s: %s", path, why);
	return err;
}

/* ------------------------------------------------------------ foreign data */

static const char *why_not_open(int err)
{
	switch (err) {
	case EBUSY:
		return "it is in use (mounted, part of a RAID or LVM, or held by another process); free "
		       "it first";
	case EACCES:
		return "ashlar-sds may not write to it; grant its user access (group "
		       "`disk`) and check that the disk is not read-only";
	case EROFS:
		return "its file system is read-only; remount it read-write";
	default:
		return strerror(err);
	}
}

/* Looked at before opening: opening a pipe or a terminal may wait or do things. */
static int check_kind(const char *path, bool *ret_block, char *message, size_t room)
{
	struct stat st;

	if (stat(path, &st))
		return say(message, room, path, -errno, strerror(errno));
	*ret_block = S_ISBLK(st.st_mode);
	if (!*ret_block && !S_ISREG(st.st_mode))
		return say(message, room, path, -ENOTBLK,
			   "it is neither a block device nor a file");
	return 0;
}

int sds_lock_disk(const char *path, int *ret_fd, char *message, size_t room)
{
	bool block;
	int fd, rv = check_kind(path, &block, message, room);

	if (rv)
		return rv;
	fd = open(path, O_RDWR | O_CLOEXEC | (block ? O_EXCL : 0));
	if (fd >= 0 && !block && flock(fd, LOCK_EX | LOCK_NB)) {
		int err = errno == EWOULDBLOCK ? EBUSY : errno;

		close(fd);
		fd = -1;
		errno = err;
	}
	if (fd < 0)
		return say(message, room, path, -errno, why_not_open(errno));
	*ret_fd = fd;
	return 0;
}

/* Every signature, one after the other. A disk may carry several of a kind, ZFS hundreds: after
 * each the library looks for the same kind again, by itself. */
static int wipe(blkid_probe pr, int fd)
{
	int rv;

	blkid_reset_probe(pr);
	for (unsigned i = 0; (rv = blkid_do_probe(pr)) == 0; i++)
		if (i == 4096 || blkid_do_wipe(pr, 0))
			return errno ? -errno : -EIO;
	if (rv < 0 || fsync(fd))
		return errno ? -errno : -EIO;
	return 0;
}

static int refuse_foreign(blkid_probe pr, const char *path, char *message, size_t room)
{
	const char *type = NULL, *label = NULL, *table = NULL;

	if (blkid_probe_lookup_value(pr, "TYPE", &type, NULL))
		type = NULL;
	if (blkid_probe_lookup_value(pr, "PTTYPE", &table, NULL))
		table = NULL;
	if (blkid_probe_lookup_value(pr, "LABEL", &label, NULL))
		label = NULL;
	snprintf(message, room, "%s: it holds %s%s%s%s%s", path, type ? type : "",
		 table ? (type ? " and a partition table of type " : "a partition table of type ")
		       : (type ? "" : "multiple signatures"),
		 table ? table : "", label ? ", named " : "", label ? label : "");
	return -EEXIST;
}

/*
 * A superblock with a bad checksum may belong to repairable data, so it protects a new disk. On a
 * device it may be a remnant that an earlier release did not wipe, and must not block the open.
 */
enum examination { FIND_INTACT, FIND_ALL, WIPE_ALL };

/* @ignored: names of what does not matter; may be NULL. @fd: open for writing to wipe. */
static int examine_data(const char *path, int fd, char **ignored, enum examination mode,
			char *message, size_t room)
{
	blkid_probe pr = blkid_new_probe();
	char block[4096];
	int rv;

	/* The library takes what it cannot read for data that contradicts itself. */
	if (pread(fd, block, sizeof(block), 0) < 0) {
		rv = say(message, room, path, -errno, "it cannot be read; replace the disk");
		goto out;
	}
	errno = 0;
	if (!pr || blkid_probe_set_device(pr, fd, 0, 0)) {
		rv = say(message, room, path, errno ? -errno : -EIO, "it cannot be examined");
		goto out;
	}
	blkid_probe_enable_superblocks(pr, 1);
	blkid_probe_set_superblocks_flags(
		pr, BLKID_SUBLKS_TYPE | BLKID_SUBLKS_LABEL | BLKID_SUBLKS_MAGIC |
			    (mode == FIND_INTACT ? 0 : BLKID_SUBLKS_BADCSUM));
	blkid_probe_enable_partitions(pr, 1);
	blkid_probe_set_partitions_flags(pr, BLKID_PARTS_MAGIC);
	if (ignored)
		blkid_probe_filter_superblocks_type(pr, BLKID_FLTR_NOTIN, ignored);
	/* 1: nothing; 0: one; -2: several that contradict one another. */
	rv = blkid_do_safeprobe(pr);
	if (rv == 1)
		rv = 0;
	else if (rv == -1)
		rv = say(message, room, path, errno ? -errno : -EIO, "it cannot be read");
	else if (mode != WIPE_ALL)
		rv = refuse_foreign(pr, path, message, room);
	else if ((rv = wipe(pr, fd)))
		say(message, room, path, rv, "its signatures cannot be wiped");
	else
		ash_log(ASH_LOG_NOTICE, "event=foreign_data_wiped path=%s", path);
out:
	blkid_free_probe(pr);
	return rv;
}

bool sds_may_be_foreign(const char *path, int fd)
{
	char message[ASH_ERROR_TEXT];

	return examine_data(path, fd, NULL, FIND_ALL, message, sizeof(message)) != 0;
}

int sds_label_at(int fd, off_t offset, struct sds_label_full *ret_label)
{
	uint8_t block[ASH_BLOCK_BYTES];
	ssize_t n = pread(fd, block, sizeof(block), offset);

	if (n < 0)
		return -EIO;
	return n == sizeof(block) ? sds_label_decode(block, ret_label) : -ENODATA;
}

/* False for a former device, whose contents were erased when it was first added. */
static bool needs_erasing(int fd, bool force)
{
	struct sds_label_full label;
	struct sds_geo geo;
	off_t end = lseek(fd, 0, SEEK_END);

	return end > 0 && !sds_geo_compute((uint64_t)end, NULL, &geo) &&
	       sds_label_at(fd, SDS_LABEL_A_OFFSET, &label) == -ENODATA &&
	       (force || sds_label_at(fd, SDS_LABEL_B_OFFSET, &label) == -ENODATA);
}

static void advise_force(int fd, char *message, size_t room)
{
	struct sds_label_full label;
	bool ours = !sds_label_at(fd, SDS_LABEL_A_OFFSET, &label) ||
		    !sds_label_at(fd, SDS_LABEL_B_OFFSET, &label);
	size_t used = strlen(message);

	snprintf(message + used, room - used, "%s to overwrite it, add the device with --force",
		 ours ? ", and an Ashlar label. If `ashlar status` names the disk, follow its "
			"advice. Otherwise,"
		      : ";");
}

int sds_take_over(const char *path, int fd, bool force, char *message, size_t room)
{
	static const char failed[] = "its former contents cannot be erased";
	int rv = examine_data(path, fd, NULL, FIND_ALL, message, room);
	bool foreign = rv == -EEXIST && force, erase;

	if (rv == -EEXIST && !force)
		advise_force(fd, message, room);
	if (rv && !foreign)
		return rv;
	erase = needs_erasing(fd, foreign);
	rv = erase ? sds_erase_backups(fd) : 0;
	if (rv)
		return say(message, room, path, rv, failed);
	rv = foreign ? examine_data(path, fd, NULL, WIPE_ALL, message, room) : 0;
	if (rv || !erase)
		return rv;
	rv = sds_erase_margins(fd);
	return rv ? say(message, room, path, rv, failed) : 0;
}

static int check_free(const char *path, int fd, bool force, char *message, size_t room)
{
	int rv = examine_data(path, fd, NULL, FIND_ALL, message, room);

	if (force)
		return rv && rv != -EEXIST ? rv : sds_check_other_paths(path, fd, message, room);
	if (rv == -EEXIST)
		advise_force(fd, message, room);
	return rv ? rv : sds_check_no_holder(path, fd, message, room);
}

int sds_foreign_check(const char *path, bool force, int *ret_fd, char *message, size_t room)
{
	int fd = -1, rv = sds_lock_disk(path, &fd, message, room);

	if (rv)
		return rv;
	if (!force && sds_ssd_is_bound(fd))
		rv = say(message, room, path, -EEXIST,
			 "it is a write-back cache that a device may still need; to overwrite it, "
			 "add it with --force");
	else
		rv = check_free(path, fd, force, message, room);
	if (rv)
		close(fd);
	else
		*ret_fd = fd;
	return rv;
}

/* A label is left to the core: it may be from an attempt that was interrupted. */
static int check_blank(const char *path, int fd, char *message, size_t room)
{
	struct sds_label_full label;
	uint64_t offset;
	int rv = 0;

	if (sds_label_at(fd, SDS_LABEL_A_OFFSET, &label) &&
	    sds_label_at(fd, SDS_LABEL_B_OFFSET, &label))
		rv = ash_blank_check(fd, &offset);
	if (rv)
		say(message, room, path, rv,
		    rv == -EEXIST ? "it is no longer blank" : strerror(-rv));
	return rv;
}

/* ------------------------------------------------------------ our own */

/* What cannot be read stays empty there. */
static int copy_to(int copy, int fd, off_t at, off_t end)
{
	uint8_t piece[65536];
	ssize_t n;

	for (; at < end; at += (off_t)sizeof(piece)) {
		size_t size = end - at < (off_t)sizeof(piece) ? (size_t)(end - at) : sizeof(piece);

		n = pread(fd, piece, size, at);
		if (n > 0 && pwrite(copy, piece, (size_t)n, at) != n)
			return errno ? -errno : -EIO;
	}
	return 0;
}

/*
 * Something else may have been put on it since, which has left our labels alone, or one of them:
 * opening it would write over that. It begins before the second label. Or this may be one half of a
 * mirror that is not running, which says so behind the end that we know: opening it would change
 * that half only.
 *
 * Only a copy of these places is looked at. What clients write may look like anything, and a disk
 * with a place that it cannot read is still ours: the library would give up there.
 *
 * @ignored: see examine_data(). @known: where our part of the disk ends.
 */
static int examine_ours(const char *path, int fd, char **ignored, off_t known, char *message,
			size_t room)
{
	off_t end = lseek(fd, 0, SEEK_END), tail = end - TAIL_BYTES;
	int copy = memfd_create("ashlar-disk", MFD_CLOEXEC), rv = 0;

	if (copy < 0 || end < 0 || ftruncate(copy, end))
		rv = -errno;
	if (!rv)
		rv = copy_to(copy, fd, 0, SDS_LABEL_B_OFFSET);
	if (!rv)
		rv = copy_to(copy, fd, tail > known ? tail : known, end);
	if (rv)
		say(message, room, path, rv, "there is no memory to examine it");
	else
		rv = examine_data(path, copy, ignored, FIND_INTACT, message, room);
	if (copy >= 0)
		close(copy);
	return rv;
}

/* Behind it are some hundred KiB in which arrays say what the disk is. */
static off_t end_of_data(const struct sds_geo *geo)
{
	return (off_t)(geo->data_offset + geo->extents * ASH_CHUNK_BYTES);
}

static int check_ours(const char *path, int fd, char *message, size_t room)
{
	static char *before[] = {(char *)"btrfs", (char *)"crypto_LUKS", NULL};
	struct sds_label_full first, second;
	int a = sds_label_at(fd, SDS_LABEL_A_OFFSET, &first);
	int b = sds_label_at(fd, SDS_LABEL_B_OFFSET, &second);
	/* One of the two may be another device's. */
	off_t known = MAX(a ? 0 : end_of_data(&first.geo), b ? 0 : end_of_data(&second.geo));

	if (a == -ENODATA && b == -ENODATA)
		return say(message, room, path, -ENODATA, "it has no label");
	if (sds_label_is_lost(a) && sds_label_is_lost(b))
		return say(message, room, path, -EBADMSG, "its labels are damaged");
	/* These take the first block, too, and one that cannot be read was not written since. What
	 * is found behind it was there before the disk was ours. */
	return examine_ours(path, fd, !a || a == -EIO ? before : NULL, known ? known : INT64_MAX,
			    message, room);
}

int sds_check_unlabelled(const char *path, int fd, char *message, size_t room)
{
	return examine_ours(path, fd, NULL, lseek(fd, 0, SEEK_END) - ASH_CHUNK_BYTES, message,
			    room);
}

static int look_at_disk(const char *path, char *message, size_t room)
{
	bool block;
	int fd, rv = check_kind(path, &block, message, room);

	if (rv)
		return rv;
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return say(message, room, path, -errno, strerror(errno));
	rv = check_ours(path, fd, message, room);
	close(fd);
	return rv;
}

int sds_lock_ours(const char *path, bool was_held, int *ret_fd, char *message, size_t room)
{
	int fd = -1, rv = was_held ? 0 : look_at_disk(path, message, room);

	if (!rv)
		rv = sds_lock_disk(path, &fd, message, room);
	if (rv)
		return rv;
	/* Somebody may have used it since. */
	rv = check_ours(path, fd, message, room);
	if (rv)
		close(fd);
	else
		*ret_fd = fd;
	return rv;
}

/* ------------------------------------------------------------ files */

/*
 * Takes the room of journal, table and checksums from the file system now: one that is full would
 * else fail the device, not only new writes. Not for a file that could never be filled: it is meant
 * to be cheap.
 */
static void reserve(const char *path, int fd)
{
	struct statvfs fs;
	struct sds_geo geo;
	struct stat st;
	uint64_t room;
	int err = 0;

	if (fstat(fd, &st) || !S_ISREG(st.st_mode) || fstatvfs(fd, &fs) ||
	    sds_geo_compute((uint64_t)st.st_size, NULL, &geo))
		return;
	room = (uint64_t)fs.f_bavail * fs.f_frsize;
	if (geo.data_offset > room / SDS_RESERVE_SHARE)
		err = ENOSPC;
	else if (fallocate(fd, 0, 0, (off_t)geo.data_offset))
		err = errno;
	if (err)
		ash_log(ASH_LOG_NOTICE,
			"event=metadata_not_reserved path=%s bytes=%llu why=\"%s\" note=\"the device "
			"fails if its file system is full\"",
			path, (unsigned long long)geo.data_offset, strerror(err));
}

/* ------------------------------------------------------------ the thread and its end */

static void examine(struct ash_aside *a)
{
	struct opening *o = ash_container_of(a, struct opening, aside);

	o->result = sds_foreign_check(o->path, o->force, &o->fd, o->message, sizeof(o->message));
	if (!o->result && o->blank)
		o->result = check_blank(o->path, o->fd, o->message, sizeof(o->message));
	/* Here, because it syncs: the reactor has leases to renew. A path that cannot be opened in
	 * the end does no harm on the list, a disk is taken only by its label. */
	if (!o->result) {
		if (!o->force) {
			sds_read_traces(o->state_dir, o->path, NULL, &o->traces);
			o->unclaimed = sds_has_unclaimed_table(o->fd, &o->traces);
		}
		reserve(o->path, o->fd);
		o->remembered = sds_paths_add(o->state_dir, o->path);
		if (!o->remembered)
			o->remembered =
				sds_paths_add_link(o->state_dir, o->path, STABLE_NAMES, &o->link);
	}
}

static void unlock(struct opening *o)
{
	if (o->fd >= 0)
		close(o->fd);
	o->fd = -1;
}

static void drop(struct ash_aside *a)
{
	struct opening *o = ash_container_of(a, struct opening, aside);

	unlock(o);
	free(o->path);
	free(o->state_dir);
	free(o->link);
	free(o);
}

/* The core reads only the journal, which may be lost with the labels. */
static int check_owner(struct opening *o)
{
	const struct sds_opener *opener = o->opener;
	const char *owner =
		opener->missing_owner ? opener->missing_owner(opener, &o->traces) : NULL;

	if (!owner && o->unclaimed)
		return say(
			o->message, sizeof(o->message), o->path, -EEXIST,
			"it has lost its labels, but still holds an Ashlar extent table and may "
			"have the last replica of some data. If `ashlar status` names the disk, "
			"follow its advice. Otherwise, to overwrite it, add the device with --force");
	if (!owner)
		return 0;
	snprintf(o->message, sizeof(o->message),
		 "the disk is another device of this system; first remove the one that `ashlar "
		 "device list` shows at %s and that is not up",
		 owner);
	return -EEXIST;
}

static void examined(struct ash_aside *a)
{
	struct opening *o = ash_container_of(a, struct opening, aside);
	struct ash_error err = {0};
	struct ash_disk *disk = NULL;
	int rv = o->result ? o->result : check_owner(o);

	o->opener->running--;
	unlock(o); /* the reactor takes the same lock in this very turn */
	if (!rv) {
		rv = ash_reactor_disk_open(o->opener->r, o->path, 0, -1, &disk, &err);
		if (rv)
			snprintf(o->message, sizeof(o->message), "%s", err.message);
	}
	if (!rv && o->remembered)
		ash_log(ASH_LOG_WARN,
			"event=path_not_remembered path=%s state_dir=%s why=\"%s\" note=\"name it with "
			"--devices, or it is not found after a restart\"",
			o->path, o->state_dir, strerror(-o->remembered));
	if (!rv) {
		sds_scan_add(o->opener->scan, o->path);
		if (o->link)
			sds_scan_add(o->opener->scan, o->link);
	}
	o->done(o->arg, rv, rv ? NULL : disk, rv ? o->message : NULL);
	drop(a);
}

static void not_examined(struct ash_task *task)
{
	examined(&ash_container_of(task, struct opening, aside.task)->aside);
}

static void start_opening(void *shell, const char *path, bool force, bool blank,
			  void (*done)(void *arg, int result, struct ash_disk *disk,
				       const char *message),
			  void *arg)
{
	struct sds_opener *opener = shell;
	struct ash_port *port = ash_reactor_port(opener->r);
	struct opening *o = ash_xcalloc(1, sizeof(*o));
	int rv;

	o->aside = (struct ash_aside){.work = examine, .done = examined, .drop = drop};
	o->opener = opener;
	o->path = ash_xstrdup(path);
	o->state_dir = ash_xstrdup(opener->state_dir);
	o->force = force;
	o->blank = blank;
	o->fd = -1;
	o->done = done;
	o->arg = arg;
	opener->running++;
	rv = ash_aside_start(opener->r, &o->aside);
	if (rv) {
		o->result = say(o->message, sizeof(o->message), path, rv,
				"no thread to examine it could be started");
		o->aside.task.fn = not_examined;
		port->post(port, &o->aside.task);
	}
}

void sds_open_disk(void *shell, const char *path, bool force,
		   void (*done)(void *arg, int result, struct ash_disk *disk, const char *message),
		   void *arg)
{
	start_opening(shell, path, force, false, done, arg);
}

void sds_open_blank_disk(void *shell, const char *path,
			 void (*done)(void *arg, int result, struct ash_disk *disk,
				      const char *message),
			 void *arg)
{
	start_opening(shell, path, false, true, done, arg);
}

/* ------------------------------------------------------------ clearing */

struct clearing {
	struct ash_aside aside;
	struct sds_opener *opener;
	char *path;
	bool force;
	int result, held; /* a duplicate of the reactor's descriptor, with its lock */
	char message[ASH_ERROR_TEXT];
	void (*done)(void *arg, int result, const char *message);
	void *arg;
};

/* The reactor's descriptor has O_DIRECT, and the path may name another disk by now. */
static void clear(struct ash_aside *a)
{
	struct clearing *c = ash_container_of(a, struct clearing, aside);
	ash_auto_close int fd = -1;
	char self[40];

	snprintf(self, sizeof(self), "/proc/self/fd/%d", c->held);
	fd = open(self, O_RDWR | O_CLOEXEC);
	if (fd < 0) {
		c->result =
			say(c->message, sizeof(c->message), c->path, -errno, why_not_open(errno));
		return;
	}
	c->result = sds_take_over(c->path, fd, c->force, c->message, sizeof(c->message));
	posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
}

static void drop_clearing(struct ash_aside *a)
{
	struct clearing *c = ash_container_of(a, struct clearing, aside);

	if (c->held >= 0)
		close(c->held);
	free(c->path);
	free(c);
}

static void cleared(struct ash_aside *a)
{
	struct clearing *c = ash_container_of(a, struct clearing, aside);

	c->opener->running--;
	c->done(c->arg, c->result, c->message);
	drop_clearing(a);
}

void sds_clear_disk(void *shell, struct ash_disk *disk, const char *path, bool force,
		    void (*done)(void *arg, int result, const char *message), void *arg)
{
	struct clearing *c = ash_xcalloc(1, sizeof(*c));
	int rv;

	c->aside = (struct ash_aside){.work = clear, .done = cleared, .drop = drop_clearing};
	c->opener = shell;
	c->path = ash_xstrdup(path);
	c->force = force;
	c->done = done;
	c->arg = arg;
	c->opener->running++;
	c->held = fcntl(ash_disk_fd(disk), F_DUPFD_CLOEXEC, 0);
	rv = c->held < 0 ? -errno : ash_aside_start(c->opener->r, &c->aside);
	if (rv) {
		c->result = say(c->message, sizeof(c->message), path, rv, strerror(-rv));
		cleared(&c->aside);
	}
}
