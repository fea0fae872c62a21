// SPDX-License-Identifier: MIT
/* What is on a disk that nothing else has ruled out. */
#include <blkid/blkid.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "common/base/clean.h"
#include "common/io/host/blank.h"
#include "sds/core/cache/cache_format.h"
#include "sds/core/store/store_format.h"
#include "server/disks/disks_int.h"

#define NOBODY 65534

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
	rv = sds_ssd_label_decode(block, &cache);
	if (!rv && !d->is_cache) {
		d->is_cache = true;
		memcpy(d->cache_uuid, cache.uuid, 16);
	}
	if (rv != -ENODATA)
		disk_refuse(d, "ashlar", "is an Ashlar cache");
}

/* @found: as blkid_do_safeprobe() returns it. */
struct signature {
	int found;
	char type[32], table[32];
};

enum { PROBE_FAILED = -1, PROBE_NONE = 1 };

static bool drop_privileges(void)
{
	return !prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) &&
	       (geteuid() || (!setgroups(0, NULL) && !setresgid(NOBODY, NOBODY, NOBODY) &&
			      !setresuid(NOBODY, NOBODY, NOBODY)));
}

bool disk_confine(int fd)
{
	return dup2(fd, STDIN_FILENO) >= 0 && !close_range(STDIN_FILENO + 1, ~0U, 0) &&
	       drop_privileges();
}

/* In a child. */
static void probe(int fd, struct signature *ret_signature)
{
	blkid_probe pr = NULL;
	const char *value;
	int found;

	if (disk_confine(fd))
		pr = blkid_new_probe();
	if (!pr || blkid_probe_set_device(pr, STDIN_FILENO, 0, 0))
		return;
	blkid_probe_enable_superblocks(pr, 1);
	blkid_probe_set_superblocks_flags(pr, BLKID_SUBLKS_TYPE | BLKID_SUBLKS_BADCSUM);
	blkid_probe_enable_partitions(pr, 1);
	found = blkid_do_safeprobe(pr);
	if (!blkid_probe_lookup_value(pr, "TYPE", &value, NULL))
		snprintf(ret_signature->type, sizeof(ret_signature->type), "%s", value);
	if (!blkid_probe_lookup_value(pr, "PTTYPE", &value, NULL))
		snprintf(ret_signature->table, sizeof(ret_signature->table), "%s", value);
	ret_signature->found = found;
}

/* A guest or a previous owner may have written the disk, so root does not parse it. */
static struct signature find_signature(int fd)
{
	struct signature s = {.found = PROBE_FAILED};
	struct signature *shared =
		mmap(NULL, sizeof(s), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	pid_t child;

	if (shared == MAP_FAILED)
		return s;
	*shared = s;
	child = fork();
	if (!child) {
		probe(fd, shared);
		_exit(0);
	}
	if (child > 0 && waitpid(child, NULL, 0) == child)
		s = *shared;
	munmap(shared, sizeof(s));
	s.type[sizeof(s.type) - 1] = s.table[sizeof(s.table) - 1] = '\0';
	return s;
}

static void check_signatures(struct found_disk *d, int fd)
{
	struct signature s = find_signature(fd);

	if (s.found == PROBE_NONE)
		return;
	if (s.found == PROBE_FAILED)
		unreadable(d, EIO);
	else if (!strcmp(s.type, "crypto_LUKS"))
		disk_refuse(d, "luks", "encrypted with LUKS");
	else if (!strcmp(s.type, "LVM2_member"))
		disk_refuse(d, "lvm", "LVM physical volume");
	else if (*s.type)
		disk_refuse(d, "signature", "holds %s", s.type);
	else if (*s.table)
		disk_refuse(d, "partitions", "has a partition table of type %s", s.table);
	else
		disk_refuse(d, "signature", "holds several signatures");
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
