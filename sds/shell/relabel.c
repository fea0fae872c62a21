// SPDX-License-Identifier: MIT
#include "sds/shell/relabel.h"

#include <blkid/blkid.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/uuid.h"
#include "proto/mgmt/objects.pb-c.h"
#include "sds/shell/cache_ssd.h"
#include "sds/shell/disk_record.h"
#include "sds/shell/lost_layout.h"
#include "sds/shell/open_disk.h"

#define HOLDS ": it holds "
/* Of an extent table, on what may be the recorded hardware and on any other. */
#define OWN_SAMPLE_BYTES (16U << 20)
#define SAMPLE_BYTES (1U << 20)

static bool read_block(int fd, uint64_t offset, uint8_t block[ASH_BLOCK_BYTES])
{
	return pread(fd, block, ASH_BLOCK_BYTES, (off_t)offset) == ASH_BLOCK_BYTES;
}

static uint64_t size_of(int fd)
{
	off_t end = lseek(fd, 0, SEEK_END);

	return end < 0 ? 0 : (uint64_t)end;
}

/* ------------------------------------------------------------ traces */

static bool has_nested_table(int fd)
{
	blkid_probe probe = blkid_new_probe();
	bool nested = probe && !blkid_probe_set_device(probe, fd, 0, 0) &&
		      !blkid_probe_is_wholedisk(probe) &&
		      !blkid_probe_enable_superblocks(probe, 0) &&
		      !blkid_probe_enable_partitions(probe, 1) && !blkid_do_safeprobe(probe) &&
		      blkid_probe_has_value(probe, "PTTYPE");

	blkid_free_probe(probe);
	return nested;
}

/* Without the name of the file system: a client may have chosen it. */
static void name_signature(struct sds_traces *traces, const char *path, int fd, const char *message)
{
	const char *what = strstr(message + MIN(strlen(path), strlen(message)), HOLDS);

	what = what ? what + strlen(HOLDS) : "a foreign signature";
	snprintf(traces->signature, sizeof(traces->signature), "%.*s", (int)strcspn(what, ","),
		 what);
	traces->nested_table = has_nested_table(fd);
}

static int add_label(int fd, uint64_t offset, struct sds_traces *traces)
{
	struct sds_label_full found;
	int err = sds_label_at(fd, (off_t)offset, &found);

	if (err)
		return err;
	sds_owners_add(&traces->owners, found.label.device_uuid, found.label.incarnation, 0);
	traces->fills_disk |= found.label.disk_bytes == size_of(fd);
	return 0;
}

struct comparison {
	int fd;
	char medium[SDS_MEDIUM_BYTES];
	bool read_tables;
	struct sds_traces *traces;
};

static void compare_record(void *arg, const struct sds_disk_record *record)
{
	const struct sds_label *label = &record->label.label;
	const struct comparison *c = arg;
	bool fits = !strcmp(c->medium, record->medium) && size_of(c->fd) >= label->disk_bytes;
	struct sds_table_survey table;

	if (fits && c->medium[0])
		sds_owners_add(&c->traces->media, label->device_uuid, label->incarnation, 0);
	if (!c->read_tables)
		return;
	if (fits && !c->medium[0])
		sds_owners_add(&c->traces->anonymous, label->device_uuid, label->incarnation, 0);
	table = sds_table_sample(c->fd, &record->label, fits ? OWN_SAMPLE_BYTES : SAMPLE_BYTES);
	if (table.own && !table.foreign)
		sds_owners_add(
			&c->traces->tables, label->device_uuid,
			table.newest > record->label.journal_durable ? label->incarnation : 0, 0);
	else if (sds_owners_find(&c->traces->owners, label->device_uuid))
		sds_owners_add(&c->traces->journal_only, label->device_uuid, 0, 0);
}

static void compare_records(const char *state_dir, int fd, bool read_tables,
			    struct sds_traces *traces)
{
	struct comparison c = {.fd = fd, .read_tables = read_tables, .traces = traces};

	sds_medium_of(fd, c.medium);
	sds_disk_records_each(state_dir, compare_record, &c);
}

bool sds_is_recorded_medium(const char *state_dir, const char *path)
{
	ash_auto_close int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	struct sds_traces traces = {0};

	if (fd >= 0)
		compare_records(state_dir, fd, false, &traces);
	return traces.media.count != 0;
}

/* Return: both labels are lost. */
static bool read_traces(const char *state_dir, const char *path, int fd, const char *foreign,
			struct sds_traces *traces)
{
	uint64_t end = sds_journal_end_max(size_of(fd));
	int a = add_label(fd, SDS_LABEL_A_OFFSET, traces);
	int b = add_label(fd, SDS_LABEL_B_OFFSET, traces);
	uint8_t block[ASH_BLOCK_BYTES];
	char message[ASH_ERROR_TEXT];
	int err;

	traces->first_label_valid = !a;
	if (!sds_label_is_lost(a) || !sds_label_is_lost(b)) {
		if (!foreign) { /* it has got a label meanwhile */
			traces->owners.count = 0;
			return false;
		}
		name_signature(traces, path, fd, foreign);
		compare_records(state_dir, fd, false, traces);
		return false;
	}
	err = sds_check_unlabelled(path, fd, message, sizeof(message));
	if (err == -EEXIST)
		name_signature(traces, path, fd, message);
	else if (err)
		return false;
	for (uint64_t at = SDS_JOURNAL_OFFSET; at < end; at += ASH_BLOCK_BYTES)
		if (read_block(fd, at, block))
			sds_owners_add_journal(&traces->owners, block, sizeof(block));
	compare_records(state_dir, fd, true, traces);
	return true;
}

/* A cache holds copies of its devices' journal blocks, at any offset. */
static bool is_cache_ssd(int fd)
{
	struct sds_label_full device;
	struct sds_ssd_label cache;

	return !sds_ssd_read_label(fd, &cache) && sds_label_at(fd, SDS_LABEL_B_OFFSET, &device);
}

void sds_read_traces(const char *state_dir, const char *path, const char *foreign,
		     struct sds_traces *ret_traces)
{
	ash_auto_close int fd = open(path, O_RDONLY | O_CLOEXEC);

	*ret_traces = (struct sds_traces){0};
	if (fd >= 0 && !is_cache_ssd(fd))
		read_traces(state_dir, path, fd, foreign, ret_traces);
}

bool sds_has_unclaimed_table(int fd, const struct sds_traces *traces)
{
	struct sds_label_full label;

	if (!sds_label_is_lost(sds_label_at(fd, SDS_LABEL_A_OFFSET, &label)) ||
	    !sds_label_is_lost(sds_label_at(fd, SDS_LABEL_B_OFFSET, &label)) || is_cache_ssd(fd))
		return false;
	return !traces->tables.count && sds_table_of_another_format(fd, &traces->owners);
}

/* ------------------------------------------------------------ the cache */

/* The share's header has the binding too. Return: false if it is needed but unreadable. */
static bool link_cache(const struct ash_map_cache *cache, struct sds_label *label)
{
	ash_auto_close int fd = -1;
	struct sds_share_header header;

	if (!cache->order || cache->format)
		return true;
	fd = open(cache->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (fd < 0 || sds_ssd_read_header(fd, cache->uuid, cache->share, &header))
		return cache->mode != PB__CACHE_MODE__CACHE_WRITE_BACK;
	if (!header.binding || !ash_uuid_equal(header.device_uuid, label->device_uuid))
		return true;
	memcpy(label->cache.uuid, cache->uuid, 16);
	label->cache.share = cache->share;
	label->cache.binding = header.binding;
	label->cache.seq = header.seq;
	label->incompat |= SDS_INCOMPAT_CACHED;
	return true;
}

/* ------------------------------------------------------------ writing */

static int write_label(int fd, uint64_t offset, const struct sds_label_full *label)
{
	uint8_t block[ASH_BLOCK_BYTES];

	sds_label_encode(label, block);
	errno = EIO;
	if (pwrite(fd, block, sizeof(block), (off_t)offset) != sizeof(block) || fsync(fd))
		return -errno;
	return 0;
}

/* The disk was examined without a lock. */
static bool is_unchanged(const char *state_dir, const char *path, int fd,
			 const struct sds_relabel *order)
{
	struct sds_traces traces = {0};
	const struct sds_disk_owner *owner;

	posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	if (!read_traces(state_dir, path, fd, NULL, &traces) || traces.signature[0])
		return false;
	owner = sds_owners_find(&traces.owners, order->label.device_uuid);
	if (owner)
		return owner->seq == order->journal_seq;
	return !order->journal_seq && sds_owners_find(&traces.tables, order->label.device_uuid);
}

/*
 * Each growth adds extents, so a saved label with the same number has the current layout.
 * @ret_newest: the highest journal number of which there is a trace. Return: as sds_find_layout().
 */
static int find_layout(const char *state_dir, int fd, const struct sds_relabel *order,
		       struct sds_label_full *full, uint64_t *ret_newest)
{
	struct sds_disk_record record;
	const struct sds_label_full *saved = &record.label;
	uint64_t newest;

	if (!sds_disk_record_read(state_dir, order->label.device_uuid, &record) ||
	    saved->geo.extents != order->label.extents) {
		*ret_newest = order->journal_seq;
		return order->journal_seq ? sds_find_layout(fd, order->journal_seq, full)
					  : -EBADMSG;
	}
	if (size_of(fd) < saved->label.disk_bytes)
		return -EOVERFLOW;
	full->geo = saved->geo;
	full->label.disk_bytes = saved->label.disk_bytes;
	full->label.incompat |= saved->label.incompat & SDS_INCOMPAT_GROWN;
	newest = sds_table_newest(fd, saved);
	*ret_newest = MAX(newest, MAX(order->journal_seq, saved->journal_durable));
	return 0;
}

static int refuse(char *message, size_t room, int err, const char *why)
{
	snprintf(message, room, "%s", why);
	return err;
}

int sds_relabel(const char *state_dir, const char *path, const struct sds_relabel *order,
		char *message, size_t room)
{
	/* Above the number of any label that the device has written. */
	struct sds_label_full full = {.label = order->label,
				      .seq = (order->label.incarnation + 1) << 32};
	ash_auto_close int fd = -1;
	uint64_t newest = 0;
	int err = sds_lock_disk(path, &fd, message, room);

	if (err)
		return err;
	if (!is_unchanged(state_dir, path, fd, order))
		return refuse(message, room, -ESTALE, "the disk has changed since it was examined");
	err = find_layout(state_dir, fd, order, &full, &newest);
	if (err == -EOVERFLOW)
		return refuse(message, room, err,
			      "the disk is smaller than the device; restore its size");
	if (err)
		return refuse(message, room, err,
			      "the contents of the disk do not prove its layout, so it cannot be "
			      "salvaged; remove the device");
	if (!link_cache(&order->cache, &full.label)) {
		snprintf(
			message, room,
			"its write-back cache %s cannot be read; put it back, or switch it to read "
			"mode with `ashlar cache set` to salvage the disk without it",
			order->cache.path);
		return -ENODEV;
	}
	/* Whatever erased the labels may have taken the end of the journal, up to a whole lap. */
	full.journal_durable = newest + full.geo.journal_blocks;
	err = write_label(fd, SDS_LABEL_A_OFFSET, &full);
	if (!write_label(fd, SDS_LABEL_B_OFFSET, &full))
		err = 0;
	return err ? refuse(message, room, err, strerror(-err)) : 0;
}
