// SPDX-License-Identifier: MIT
#include "sds/shell/grow.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/base/clean.h"
#include "common/base/uuid.h"
#include "sds/core/store/store_format.h"
#include "sds/shell/open_disk.h"

#define LOCK_WAIT_MS 2000U
#define LOCK_RETRY_MS 50U

static _Alignas(ASH_BLOCK_BYTES) uint8_t buffer[ASH_CHUNK_BYTES];

static int result_of(ssize_t done, size_t bytes)
{
	if (done < 0)
		return -errno;
	return (size_t)done == bytes ? 0 : -EIO;
}

static int read_label(int fd, uint64_t offset, struct sds_label_full *ret_label)
{
	int err = result_of(pread(fd, buffer, ASH_BLOCK_BYTES, (off_t)offset), ASH_BLOCK_BYTES);

	return err ? err : sds_label_decode(buffer, ret_label);
}

/* As in an open, an unreadable block was not discarded. */
static bool has_marker(int fd, const struct sds_geo *geo)
{
	return pread(fd, buffer, ASH_BLOCK_BYTES, (off_t)sds_geo_marker_offset(geo)) < 0 ||
	       sds_is_marker(buffer);
}

/* Durable on return, and ordered after all earlier writes. */
static int write_label(int fd, uint64_t offset, const struct sds_label_full *label)
{
	int err;

	if (fsync(fd))
		return -errno;
	sds_label_encode(label, buffer);
	err = result_of(pwrite(fd, buffer, ASH_BLOCK_BYTES, (off_t)offset), ASH_BLOCK_BYTES);
	return err || !fsync(fd) ? err : -errno;
}

/* Copies a region, and pads it with zeros to its new length. */
static int copy_region(int fd, uint64_t from, uint64_t old_blocks, uint64_t to, uint64_t new_blocks)
{
	uint64_t old_bytes = old_blocks * ASH_BLOCK_BYTES, new_bytes = new_blocks * ASH_BLOCK_BYTES;
	int err = 0;

	for (uint64_t at = 0; at < new_bytes && !err;) {
		uint64_t left = (at < old_bytes ? old_bytes : new_bytes) - at;
		size_t bytes = left < sizeof(buffer) ? left : sizeof(buffer);

		if (at < old_bytes)
			err = result_of(pread(fd, buffer, bytes, (off_t)(from + at)), bytes);
		else
			memset(buffer, 0, bytes);
		if (!err)
			err = result_of(pwrite(fd, buffer, bytes, (off_t)(to + at)), bytes);
		at += bytes;
	}
	return err;
}

static int relocate(int fd, struct sds_label_full *label, const struct sds_geo *to,
		    uint64_t disk_bytes)
{
	const struct sds_geo *from = &label->geo;
	int err = copy_region(fd, from->table_offset, from->table_blocks, to->table_offset,
			      to->table_blocks);

	if (!err)
		err = copy_region(fd, from->csum_offset, from->extents, to->csum_offset,
				  to->extents);
	label->geo = *to;
	label->has_marker = false;
	label->label.disk_bytes = disk_bytes;
	label->label.incompat |= SDS_INCOMPAT_GROWN;
	if (!err)
		err = write_label(fd, SDS_LABEL_A_OFFSET, label);
	return err ? err : write_label(fd, SDS_LABEL_B_OFFSET, label);
}

/* The sequence number stays, or growing could hide a rollback. The first label wins a tie. */
static struct ash_error grow(int fd)
{
	struct sds_label_full label, second;
	off_t bytes = lseek(fd, 0, SEEK_END);
	struct sds_geo geo;
	uint64_t before;
	int err;

	posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	if (bytes < 0 || read_label(fd, SDS_LABEL_A_OFFSET, &label) ||
	    read_label(fd, SDS_LABEL_B_OFFSET, &second) || label.seq != second.seq ||
	    !ash_uuid_equal(label.label.device_uuid, second.label.device_uuid) ||
	    !label.label.clean)
		return ash_error_make(
			ASH_E_STATE,
			"the device was not closed cleanly, or a label is damaged; start ashlar-sds, wait until the device is up, and stop it again");
	if (label.label.cache.binding)
		return ash_error_make(
			ASH_E_STATE,
			"its write-back cache may hold newer metadata; start ashlar-sds, switch the cache to read mode with `ashlar cache set`, and stop it again");
	if (label.has_marker && !has_marker(fd, &label.geo))
		return ash_error_make(
			ASH_E_STATE,
			"its metadata may be damaged; start ashlar-sds, wait until the device is up, and stop it again");
	before = label.geo.extents;
	if ((uint64_t)bytes == label.label.disk_bytes)
		return ash_error_make(
			ASH_OK, "the device already fills its disk, with %" PRIu64 " MiB for data",
			before);
	if (sds_geo_grow(&label.geo, label.label.disk_bytes, (uint64_t)bytes, &geo))
		return ash_error_make(
			ASH_E_CAPACITY,
			"the disk has %" PRIu64 " MiB; enlarge it to at least %" PRIu64 " MiB",
			(uint64_t)bytes >> 20, (label.label.disk_bytes >> 20) * 201 / 200 + 8);
	err = relocate(fd, &label, &geo, (uint64_t)bytes);
	if (err)
		return ash_error_make(ASH_E_STATE, "%s; the data is unchanged", strerror(-err));
	return ash_error_make(ASH_OK, "grown from %" PRIu64 " to %" PRIu64 " MiB for data", before,
			      geo.extents);
}

/* The I/O that a killed SDS had in flight keeps the disk locked until it completes. */
static int lock(const char *path, int *ret_fd, char *message, size_t room)
{
	for (unsigned waited_ms = 0;; waited_ms += LOCK_RETRY_MS) {
		int rv = sds_lock_ours(path, false, ret_fd, message, room);

		if (rv != -EBUSY || waited_ms >= LOCK_WAIT_MS)
			return rv;
		nanosleep(&(struct timespec){.tv_nsec = LOCK_RETRY_MS * 1000000L}, NULL);
	}
}

struct ash_error sds_grow(const char *path)
{
	ash_auto_close int fd = -1;
	struct ash_error err;
	char why[400] = "";
	int rv = lock(path, &fd, why, sizeof(why));

	if (rv == -EBUSY)
		return ash_error_make(
			ASH_E_IN_USE,
			"%s is in use; put its SDS into maintenance and stop it first", path);
	if (rv)
		return ash_error_make(ASH_E_STATE, "%s", why);
	err = grow(fd);
	ash_error_wrap(&err, "%s: ", path);
	return err;
}
