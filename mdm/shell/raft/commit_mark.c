// SPDX-License-Identifier: MIT
/*
 * The commit mark: the index of a committed entry that this member's log is known to hold.
 *
 * libraft takes any checksum error in an open segment for a torn write, and truncates the log
 * there. A torn write never reaches a durable entry, so a log that ends before the mark is damaged.
 * The mark is only a lower bound: it is written late, and ignored if it is invalid. A sole voter
 * has no other member to restore an entry from, so its entries commit only once the mark covers
 * them.
 */
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/crc.h"
#include "common/base/log.h"
#include "mdm/shell/raft/raft_int.h"

struct mark_record {
	uint64_t index, crc; /* little-endian */
};

static struct mark_record encode(raft_index index)
{
	struct mark_record record = {.index = htole64(index)};

	record.crc = htole64(ash_crc32c(&record.index, sizeof(record.index)));
	return record;
}

void raft_mark_load(struct raft_commit_mark *mark, const char *dir)
{
	struct mark_record found, valid;

	snprintf(mark->path, sizeof(mark->path), "%s/committed", dir);
	ash_auto_close int fd = open(mark->path, O_RDONLY | O_CLOEXEC);

	if (fd < 0 || read(fd, &found, sizeof(found)) != sizeof(found))
		return;
	valid = encode(le64toh(found.index));
	if (found.crc == valid.crc)
		mark->index = le64toh(found.index);
}

/* On a worker thread, so that a slow disk does not delay heartbeats. */
static void write_mark(uv_work_t *work)
{
	struct raft_commit_mark *mark = ash_container_of(work, struct raft_commit_mark, work);
	ash_auto_close int fd = open(mark->path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	struct mark_record record = encode(mark->index);

	mark->error = fd < 0 || write(fd, &record, sizeof(record)) < 0 || fdatasync(fd) ? errno : 0;
}

static void mark_written(uv_work_t *work, int status)
{
	struct raft_commit_mark *mark = ash_container_of(work, struct raft_commit_mark, work);

	if (mark->error && mark->error != mark->logged_error)
		ash_log(ASH_LOG_WARN, "event=commit_mark_failed path=%s error=\"%s\"", mark->path,
			strerror(mark->error));
	mark->logged_error = mark->error;
	mark->written = mark->index;
	mark->writing = false;
	raft_report_appends(ash_container_of(mark, struct mdm_raft, mark));
}

static void start_write(struct mdm_raft *r, raft_index index)
{
	struct raft_commit_mark *mark = &r->mark;

	mark->index = index;
	mark->next_ms = uv_now(&r->uv) + RAFT_TICK_MS;
	mark->writing = uv_queue_work(&r->uv, &mark->work, write_mark, mark_written) == 0;
}

bool raft_mark_cover(struct mdm_raft *r, raft_index index, raft_index stored)
{
	if (!r->mark.writing && r->mark.index < index)
		start_write(r, stored);
	return index <= r->mark.written || !r->mark.writing;
}

void raft_mark_advance(struct mdm_raft *r)
{
	raft_index index = MIN(raft_commit_index(&r->raft), r->raft.last_stored);
	struct raft_commit_mark *mark = &r->mark;

	if (r->dead || mark->writing || index <= mark->index || uv_now(&r->uv) < mark->next_ms)
		return;
	start_write(r, index);
}
