// SPDX-License-Identifier: MIT
/* Erases a disk's signatures and metadata, so that it counts as blank. It is no secure erase. */
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/wait.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/host/blank.h"
#include "common/map/agents/disks.h"
#include "sds/core/store/store_format.h"
#include "sds/shell/erase.h"
#include "server/disks/disks_int.h"

/* It parses the partition table, which root must not. */
static int erase_backups(int fd)
{
	pid_t child = fork();
	int status;

	if (!child)
		_exit(disk_confine(fd) ? -sds_erase_backups(STDIN_FILENO) : EPERM);
	if (child < 0 || waitpid(child, &status, 0) != child)
		return -errno;
	return WIFEXITED(status) ? -WEXITSTATUS(status) : -EIO;
}

/* An SDS recognizes a former device by its journal and extent table too. */
static uint64_t metadata_bytes(const struct found_disk *d)
{
	struct sds_geo geo;

	return sds_geo_compute(d->bytes, NULL, &geo)
		       ? 0
		       : geo.table_offset + geo.extents * SDS_ENTRY_BYTES;
}

/* The kernel refuses that while a partition is open. */
static bool reread_partitions(const struct found_disk *d, int fd)
{
	return !S_ISBLK(d->st.st_mode) || !ioctl(fd, BLKRRPART) || errno != EBUSY;
}

struct ash_error disk_wipe(const struct found_disk *d)
{
	ash_auto_close int fd = -1;
	struct stat st;
	int rv;

	if (*d->opener)
		return ash_error_make(ASH_E_IN_USE, "disk %.32s is open in %s", d->name, d->opener);
	if (d->reason && !ash_disk_reason_is_data(d->reason))
		return ash_error_make(ASH_E_IN_USE, "disk %.32s cannot be wiped: %s", d->name,
				      d->detail);
	fd = open(d->node, O_RDWR | O_CLOEXEC | (S_ISBLK(d->st.st_mode) ? O_EXCL : 0));
	if (fd < 0 || fstat(fd, &st) || !reread_partitions(d, fd))
		return ash_error_make(ASH_E_IN_USE, "disk %.32s cannot be claimed: %s", d->name,
				      strerror(errno));
	if (!disk_is(d, &st))
		return ash_error_make(ASH_E_STALE, "disk %.32s has changed", d->name);
	flock(fd, LOCK_EX); /* waits for a probe by udev, and holds off further ones */
	ash_log(ASH_LOG_NOTICE, "event=wiping disk=%s serial=\"%s\"", d->name, d->serial);
	rv = erase_backups(fd) ?: ash_blank_make(fd, metadata_bytes(d));
	if (rv)
		return ash_error_make(ASH_E_STATE, "cannot wipe disk %.32s: %s", d->name,
				      strerror(-rv));
	reread_partitions(d, fd);
	return ash_error_ok();
}
