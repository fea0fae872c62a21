// SPDX-License-Identifier: MIT
#include "sds/shell/erase.h"

#include <blkid/blkid.h>
#include <errno.h>
#include <stdbool.h>
#include <string.h>
#include <unistd.h>

#include "sds/core/store/store_format.h"

#define KIB 1024ull
#define MIB (1ull << 20)
#define SUPER_BYTES 1024u
#define XFS_GROUPS_MAX 65536u
#define XFS_GROUPS_GUESSED 64u

/* A byte range that may have held a file system. @err is the first write error. */
struct region {
	int fd;
	uint64_t start, bytes;
	int err;
};

static uint32_t le32_at(const uint8_t *p)
{
	return p[0] | p[1] << 8 | p[2] << 16 | (uint32_t)p[3] << 24;
}

static uint32_t be32_at(const uint8_t *p)
{
	return __builtin_bswap32(le32_at(p));
}

static bool read_at(const struct region *r, uint64_t at, void *out, size_t bytes)
{
	return at < r->bytes && bytes <= r->bytes - at &&
	       pread(r->fd, out, bytes, (off_t)(r->start + at)) == (ssize_t)bytes;
}

/* Skips blocks that are zero already, so sparse files stay sparse, and unreadable ones. */
static void zero(struct region *r, uint64_t at, uint64_t bytes)
{
	static const uint8_t zeros[ASH_BLOCK_BYTES];
	uint8_t block[ASH_BLOCK_BYTES];

	for (uint64_t end = at + bytes; at < end && !r->err; at += sizeof(block)) {
		size_t n = end - at < sizeof(block) ? end - at : sizeof(block);
		ssize_t written;

		if (!read_at(r, at, block, n) || memcmp(block, zeros, n) == 0)
			continue;
		written = pwrite(r->fd, zeros, n, (off_t)(r->start + at));
		if (written != (ssize_t)n)
			r->err = written < 0 ? -errno : -EIO;
	}
}

static bool has_magic(const struct region *r, uint64_t at, const char *magic)
{
	char found[32];

	return read_at(r, at, found, strlen(magic)) && memcmp(found, magic, strlen(magic)) == 0;
}

static bool erase_super(struct region *r, uint64_t at, unsigned magic_at, const char *magic)
{
	if (!has_magic(r, at + magic_at, magic))
		return false;
	zero(r, at, SUPER_BYTES);
	return true;
}

/* Backups are in groups 3^n, 5^n and 7^n, in the last group (sparse_super2), or in every group. */
static void erase_ext_groups(struct region *r, uint64_t block_bytes, uint64_t group_blocks)
{
	static const char magic[] = "\x53\xef";
	uint64_t first = block_bytes == KIB ? KIB : 0, group_bytes = block_bytes * group_blocks;
	uint64_t last = (r->bytes - 1) / group_bytes;

	for (uint64_t g = 1; erase_super(r, first + g * group_bytes, 56, magic);)
		g++;
	for (uint64_t base = 3; base <= 7; base += 2)
		for (uint64_t g = base; g <= last; g *= base)
			erase_super(r, first + g * group_bytes, 56, magic);
	for (uint64_t g = last; g > 0 && g + 2 > last; g--)
		erase_super(r, first + g * group_bytes, 56, magic);
}

/* wipefs removes only the magic number, so the primary's geometry is used without it. */
static void erase_ext(struct region *r)
{
	uint8_t super[SUPER_BYTES];

	if (read_at(r, KIB, super, sizeof(super)) && le32_at(super + 24) <= 6 &&
	    le32_at(super + 32) >= 256)
		erase_ext_groups(r, KIB << le32_at(super + 24), le32_at(super + 32));
	for (uint64_t block = KIB; block <= 64 * KIB; block *= 2)
		erase_ext_groups(r, block, block <= 4 * KIB ? 8 * block : 65528);
}

/* Erases the secondary superblocks that the superblock at @at describes. */
static void erase_xfs_groups(struct region *r, uint64_t at)
{
	uint8_t super[SUPER_BYTES];
	uint64_t block_bytes, group_bytes;
	uint32_t groups;

	if (!read_at(r, at, super, sizeof(super)))
		return;
	block_bytes = be32_at(super + 4);
	group_bytes = block_bytes * be32_at(super + 84);
	groups = be32_at(super + 88);
	if (block_bytes > 64 * KIB || !group_bytes || groups > XFS_GROUPS_MAX)
		return;
	for (uint32_t g = 1; g < groups; g++)
		erase_super(r, g * group_bytes, 0, "XFSB");
}

/* Without a primary, try the sizes that mkfs.xfs chooses: equal parts, or just under 1 TiB. */
static void erase_xfs(struct region *r)
{
	uint64_t blocks = r->bytes / (4 * KIB);

	erase_xfs_groups(r, 0);
	for (unsigned parts = 1; parts <= XFS_GROUPS_GUESSED; parts++) {
		uint64_t group_blocks = parts == 1 ? (1u << 28) - 1 : (blocks + parts - 1) / parts;

		if (has_magic(r, group_blocks * 4 * KIB, "XFSB"))
			erase_xfs_groups(r, group_blocks * 4 * KIB);
	}
}

static void erase_backups(struct region *r)
{
	erase_ext(r);
	erase_xfs(r);
	erase_super(r, 64 * MIB, 64, "_BHRfS_M");
	erase_super(r, 256 * KIB * MIB, 64, "_BHRfS_M");
	for (uint64_t gib = 1; gib <= 1000; gib *= 10)
		erase_super(r, gib * KIB * MIB, 0, "bluestore block device");
}

static int erase_partition(int fd, uint64_t start, uint64_t bytes)
{
	struct region r = {.fd = fd, .start = start, .bytes = bytes};
	uint64_t margin = bytes < MIB ? bytes : MIB;

	erase_backups(&r);
	/* Formatting and sds_erase_margins() cover what precedes the journal. */
	if (start >= SDS_JOURNAL_OFFSET)
		zero(&r, 0, margin);
	if (start + bytes - margin >= SDS_JOURNAL_OFFSET)
		zero(&r, bytes - margin, margin);
	return r.err;
}

static int erase_partitions(int fd)
{
	blkid_probe probe = blkid_new_probe();
	blkid_partlist list = NULL;
	int err = 0;

	if (!probe)
		return -ENOMEM;
	if (blkid_probe_set_device(probe, fd, 0, 0) == 0)
		list = blkid_probe_get_partitions(probe);
	for (int i = 0; list && !err && i < blkid_partlist_numof_partitions(list); i++) {
		blkid_partition part = blkid_partlist_get_partition(list, i);

		if (blkid_partition_get_size(part) > 0 && !blkid_partition_is_extended(part))
			err = erase_partition(fd, (uint64_t)blkid_partition_get_start(part) * 512,
					      (uint64_t)blkid_partition_get_size(part) * 512);
	}
	blkid_free_probe(probe);
	return err;
}

static struct region whole_disk(int fd)
{
	off_t end = lseek(fd, 0, SEEK_END);

	return (struct region){.fd = fd, .bytes = end < 0 ? 0 : end, .err = end < 0 ? -errno : 0};
}

int sds_erase_backups(int fd)
{
	struct region r = whole_disk(fd);

	if (r.bytes <= MIB)
		return r.err;
	erase_backups(&r);
	/* A first partition or logical volume starts here, even if its table is gone. */
	r.start = MIB;
	r.bytes -= MIB;
	erase_backups(&r);
	return r.err ? r.err : erase_partitions(fd);
}

int sds_erase_margins(int fd)
{
	struct region r = whole_disk(fd);

	zero(&r, SDS_LABEL_A_OFFSET + ASH_BLOCK_BYTES, MIB - ASH_BLOCK_BYTES);
	zero(&r, SDS_LABEL_B_OFFSET + ASH_BLOCK_BYTES, MIB - ASH_BLOCK_BYTES);
	if (r.bytes >= SDS_JOURNAL_OFFSET + MIB)
		zero(&r, r.bytes - MIB, MIB);
	if (!r.err && fsync(fd))
		return -errno;
	return r.err;
}
