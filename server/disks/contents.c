// SPDX-License-Identifier: MIT
/* What is on a disk that nothing else has ruled out. */
#include <blkid/blkid.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/io/host/blank.h"
#include "sds/core/cache/cache_format.h"
#include "sds/core/store/store_format.h"
#include "server/disks/disks_int.h"

static void unreadable(struct found_disk *d, int err)
{
	disk_refuse(d, "unreadable", "cannot be read: %s", strerror(err));
}

static void check_label(struct found_disk *d, int fd, off_t offset)
{
	uint8_t block[ASH_BLOCK_BYTES];
	struct sds_label_full full;
	struct sds_ssd_label cache;
	ssize_t n = pread(fd, block, sizeof(block), offset);
	int rv;

	if (n != sizeof(block)) {
		unreadable(d, n < 0 ? errno : EIO);
		return;
	}
	rv = sds_label_decode(block, &full);
	if (!rv && !d->labelled) {
		d->labelled = true;
		memcpy(d->device_uuid, full.label.device_uuid, 16);
		memcpy(d->system_uuid, full.label.system, 16);
	}
	if (rv != -ENODATA)
		disk_refuse(d, "ashlar", "has %s Ashlar label",
			    rv == -EBADMSG ? "a damaged" : "an");
	if (sds_ssd_label_decode(block, &cache) != -ENODATA)
		disk_refuse(d, "ashlar", "is an Ashlar cache");
}

static void name_signature(struct found_disk *d, blkid_probe pr)
{
	const char *type;

	if (blkid_probe_lookup_value(pr, "TYPE", &type, NULL) == 0) {
		if (!strcmp(type, "crypto_LUKS"))
			disk_refuse(d, "luks", "encrypted with LUKS");
		else if (!strcmp(type, "LVM2_member"))
			disk_refuse(d, "lvm", "LVM physical volume");
		disk_refuse(d, "signature", "holds %s", type);
	} else if (blkid_probe_lookup_value(pr, "PTTYPE", &type, NULL) == 0) {
		disk_refuse(d, "partitions", "has a partition table of type %s", type);
	}
	disk_refuse(d, "signature", "holds several signatures");
}

static void check_signatures(struct found_disk *d, int fd)
{
	blkid_probe pr = blkid_new_probe();
	int rv = -1;

	if (pr && !blkid_probe_set_device(pr, fd, 0, 0)) {
		blkid_probe_enable_superblocks(pr, 1);
		blkid_probe_set_superblocks_flags(pr, BLKID_SUBLKS_TYPE);
		blkid_probe_enable_partitions(pr, 1);
		rv = blkid_do_safeprobe(pr); /* 1: none; 0: one; -2: several */
	}
	if (rv == -1)
		unreadable(d, EIO);
	else if (rv != 1)
		name_signature(d, pr);
	blkid_free_probe(pr);
}

static void check_blank(struct found_disk *d, int fd)
{
	uint64_t offset;
	int rv = ash_blank_check(fd, &offset);

	if (rv == -EEXIST)
		disk_refuse(d, "not-blank", "has unrecognized data at byte %llu",
			    (unsigned long long)offset);
	else if (rv)
		unreadable(d, -rv);
}

/* Finds users in the kernel, such as a SCSI target. The claim would block others, so it is brief.
 */
static void check_unclaimed(struct found_disk *d)
{
	ash_auto_close int fd =
		S_ISBLK(d->st.st_mode) ? open(d->node, O_RDONLY | O_EXCL | O_CLOEXEC) : -2;

	if (fd == -1)
		disk_refuse(d, "held", "cannot be claimed: %s", strerror(errno));
}

void disk_read_contents(struct found_disk *d)
{
	ash_auto_close int fd = open(d->node, O_RDONLY | O_NONBLOCK | O_CLOEXEC);

	if (fd < 0) {
		unreadable(d, errno);
		return;
	}
	/* Cached pages may predate what another process wrote with direct I/O. */
	posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	check_label(d, fd, SDS_LABEL_A_OFFSET);
	check_label(d, fd, SDS_LABEL_B_OFFSET);
	if (!d->reason)
		check_signatures(d, fd);
	if (*d->opener)
		disk_refuse(d, "open", "open in %s", d->opener);
	if (!d->reason)
		check_blank(d, fd);
	if (!d->reason)
		check_unclaimed(d);
}
