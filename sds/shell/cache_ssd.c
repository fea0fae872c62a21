// SPDX-License-Identifier: MIT
#include "sds/shell/cache_ssd.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/base/uuid.h"
#include "sds/core/store/store_format.h"
#include "sds/shell/holders.h"
#include "sds/shell/lost_layout.h"
#include "sds/shell/open_disk.h"
#include "sds/shell/other_paths.h"

#define BACKUP_LABEL_OFFSET (SDS_SSD_MARGIN_BYTES / 2)

/* The shares are written with O_DIRECT, so the page cache may be out of date. */
static bool read_block(int fd, uint64_t offset, uint8_t block[ASH_BLOCK_BYTES])
{
	posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	return pread(fd, block, ASH_BLOCK_BYTES, (off_t)offset) == ASH_BLOCK_BYTES;
}

static int write_block(int fd, uint64_t offset, const uint8_t block[ASH_BLOCK_BYTES])
{
	ssize_t n = pwrite(fd, block, ASH_BLOCK_BYTES, (off_t)offset);

	if (n < 0)
		return -errno;
	return n == ASH_BLOCK_BYTES ? 0 : -EIO;
}

static int label_at(int fd, uint64_t offset, struct sds_ssd_label *ret_label)
{
	uint8_t block[ASH_BLOCK_BYTES];

	return read_block(fd, offset, block) ? sds_ssd_label_decode(block, ret_label) : -EIO;
}

/* A first block with other contents means that the SSD was wiped or reused: no backup counts. */
int sds_ssd_read_label(int fd, struct sds_ssd_label *ret_label)
{
	int err = label_at(fd, 0, ret_label);

	if ((err == -EIO || err == -EBADMSG) && !label_at(fd, BACKUP_LABEL_OFFSET, ret_label))
		return 0;
	return err;
}

static uint64_t share_bytes_of(uint64_t ssd_bytes, uint32_t shares)
{
	return (ssd_bytes - 2 * SDS_SSD_MARGIN_BYTES) / shares / ASH_CHUNK_BYTES * ASH_CHUNK_BYTES;
}

static bool is_table_block(int fd, uint64_t share_offset, uint32_t index, uint64_t binding)
{
	struct sds_sector_version versions[SDS_SHARE_TABLE_SECTORS];
	uint64_t lines[SDS_SHARE_TABLE_LINES];
	uint8_t block[ASH_BLOCK_BYTES];

	return read_block(fd, share_offset + (1ULL + index) * ASH_BLOCK_BYTES, block) &&
	       !sds_share_table_decode(binding, index, block, lines, versions);
}

/* Like the header, it proves both the binding and the size of the share. */
static bool has_table_end(int fd, const struct sds_ssd_label *label, uint32_t share,
			  uint64_t binding)
{
	uint32_t blocks = sds_share_table_blocks(sds_share_lines(label->share_bytes));
	uint64_t offset = sds_ssd_share_offset(label, share);

	return blocks && is_table_block(fd, offset, blocks - 1, binding) &&
	       !is_table_block(fd, offset, blocks, binding);
}

static bool has_header(int fd, const struct sds_ssd_label *label, uint32_t share, uint64_t binding)
{
	uint8_t block[ASH_BLOCK_BYTES];
	struct sds_share_header header;

	return read_block(fd, sds_ssd_share_offset(label, share), block) &&
	       !sds_share_header_decode(block, &header) && header.binding == binding &&
	       header.lines == sds_share_lines(label->share_bytes);
}

bool sds_ssd_recover_label(int fd, uint32_t share, uint64_t binding, struct sds_ssd_label *label)
{
	off_t bytes = lseek(fd, 0, SEEK_END);
	struct sds_ssd_label first, backup;
	int err = label_at(fd, 0, &first);

	if (err && err != -ENODATA)
		return false;
	if (!label_at(fd, BACKUP_LABEL_OFFSET, &backup)) {
		label->shares = backup.shares;
		label->share_bytes = backup.share_bytes;
		/* Before 0.5.0, formatting for another cache left the backup in place. */
		return ash_uuid_equal(backup.uuid, label->uuid) &&
		       (err || has_header(fd, label, share, binding));
	}
	if (!err || share >= label->shares || bytes < (off_t)(2 * SDS_SSD_MARGIN_BYTES))
		return false;
	label->share_bytes = share_bytes_of((uint64_t)bytes, label->shares);
	return has_header(fd, label, share, binding) || has_table_end(fd, label, share, binding);
}

/* Return: 1 if it was written, 0 if it was intact, or -errno. */
static int mend_block(int fd, uint64_t offset, const uint8_t wanted[ASH_BLOCK_BYTES])
{
	uint8_t found[ASH_BLOCK_BYTES];
	int err;

	if (read_block(fd, offset, found) && !memcmp(found, wanted, sizeof(found)))
		return 0;
	err = write_block(fd, offset, wanted);
	if (err)
		return err;
	return fsync(fd) ? -errno : 1;
}

void sds_ssd_mend_label(const char *path, int fd, const struct sds_ssd_label *label)
{
	const uint64_t offsets[] = {BACKUP_LABEL_OFFSET, 0};
	uint8_t block[ASH_BLOCK_BYTES];

	sds_ssd_label_encode(label, block);
	for (size_t i = 0; i < sizeof(offsets) / sizeof(offsets[0]); i++) {
		int result = mend_block(fd, offsets[i], block);

		if (result < 0)
			ash_log(ASH_LOG_WARN,
				"event=cache_label_not_written path=%s offset=%llu why=\"%s\"",
				path, (unsigned long long)offsets[i], strerror(-result));
		else if (result && !offsets[i])
			ash_log(ASH_LOG_WARN, "event=cache_label_repaired path=%s", path);
	}
}

int sds_ssd_read_header(int fd, const uint8_t uuid[16], uint32_t share,
			struct sds_share_header *ret_header)
{
	uint8_t block[ASH_BLOCK_BYTES];
	struct sds_ssd_label label;

	if (sds_ssd_read_label(fd, &label) || !ash_uuid_equal(label.uuid, uuid) ||
	    share >= label.shares)
		return -ENODEV;
	if (!read_block(fd, sds_ssd_share_offset(&label, share), block) ||
	    sds_share_header_decode(block, ret_header))
		return -EBADMSG;
	return 0;
}

bool sds_ssd_is_bound(int fd)
{
	uint8_t block[ASH_BLOCK_BYTES];
	struct sds_share_header header;
	struct sds_ssd_label label;

	if (sds_ssd_read_label(fd, &label))
		return false;
	for (uint32_t i = 0; i < label.shares; i++)
		if (read_block(fd, sds_ssd_share_offset(&label, i), block) &&
		    !sds_share_header_decode(block, &header) && header.binding)
			return true;
	return false;
}

static bool has_device_label(int fd, uint64_t offset)
{
	uint8_t block[ASH_BLOCK_BYTES];
	struct sds_label_full label;

	return read_block(fd, offset, block) && sds_label_decode(block, &label) != -ENODATA;
}

/* A former cache may hold copies of table blocks. */
static bool has_device_table(int fd)
{
	struct sds_ssd_label label;

	return label_at(fd, 0, &label) && label_at(fd, BACKUP_LABEL_OFFSET, &label) &&
	       sds_table_of_another_format(fd, &(struct sds_owners){0});
}

static const char *why_precious(int fd)
{
	if (has_device_label(fd, SDS_LABEL_A_OFFSET) || has_device_label(fd, SDS_LABEL_B_OFFSET) ||
	    has_device_table(fd))
		return "it is or was an Ashlar device";
	return sds_ssd_is_bound(fd) ? "it is a write-back cache that a device may still need"
				    : NULL;
}

/*
 * The first header also replaces a device's second label. The label comes last, when the backup of
 * a former cache is gone.
 */
static int write_shares(int fd, const struct sds_ssd_label *label)
{
	uint8_t block[ASH_BLOCK_BYTES] = {0};
	int err = write_block(fd, BACKUP_LABEL_OFFSET, block);

	for (uint32_t i = 0; i < label->shares && !err; i++)
		err = write_block(fd, sds_ssd_share_offset(label, i), block);
	if (!err && fsync(fd))
		err = -errno;
	sds_ssd_label_encode(label, block);
	if (!err)
		err = write_block(fd, 0, block);
	return err || !fsync(fd) ? err : -errno;
}
/* NOLINTNEXTLINE(misc-redundant-expression): two formats must agree */
_Static_assert(SDS_SSD_MARGIN_BYTES == SDS_LABEL_B_OFFSET, "see write_shares()");

/* In a sparse file, a full file system would fail the devices of a write-back cache. */
static int reserve(int fd, off_t bytes)
{
	struct stat st;

	if (fstat(fd, &st) || !S_ISREG(st.st_mode) || !fallocate(fd, 0, 0, bytes))
		return 0;
	return errno == EOPNOTSUPP ? 0 : -errno;
}

int sds_ssd_format(const char *path, int fd, bool force, struct sds_ssd_label *label, char *message,
		   size_t room)
{
	uint64_t least = 2 * SDS_SSD_MARGIN_BYTES + label->shares * SDS_SHARE_MIN_BYTES;
	const char *precious = force ? NULL : why_precious(fd);
	off_t bytes = lseek(fd, 0, SEEK_END);
	int err;

	if (bytes < 0 || (uint64_t)bytes < least || !label->shares ||
	    label->shares > SDS_SHARES_MAX) {
		snprintf(message, room, "%s: it is too small; a cache of %u shares needs %llu MiB",
			 path, label->shares, (unsigned long long)(least >> 20));
		return -EOVERFLOW;
	}
	if (precious) {
		snprintf(message, room, "%s: %s; to overwrite it, add it with --force", path,
			 precious);
		return -EEXIST;
	}
	err = force ? sds_check_other_paths(path, fd, message, room)
		    : sds_check_no_holder(path, fd, message, room);
	if (!err)
		err = sds_take_over(path, fd, force, message, room);
	if (err)
		return err;
	label->share_bytes = share_bytes_of((uint64_t)bytes, label->shares);
	err = reserve(fd, bytes);
	if (!err)
		err = write_shares(fd, label);
	if (err)
		snprintf(message, room, "%s: it cannot be formatted: %s", path, strerror(-err));
	return err;
}
