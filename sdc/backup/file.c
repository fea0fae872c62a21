// SPDX-License-Identifier: MIT
/*
 * Pipes one file into or out of restic, and sums it on the way. restic authenticates what it
 * stores, so the sum need only catch accidents outside it. It is that of POSIX cksum, which every
 * host has.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <isa-l/crc.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

#include "common/base/clean.h"
#include "common/base/list.h"
#include "sdc/backup/backup_int.h"
#include "sdc/transfer/stream_fd.h"

#define PIPE_BYTES (1 << 20)

struct summed {
	struct ash_stream_io io;
	struct ash_stream_fd pipe;
	struct ash_meter *meter;
	uint32_t crc;
	uint64_t bytes;
	bool closed; /* by restic, whose exit status then says why */
};

static ssize_t count(struct summed *s, const void *data, ssize_t moved)
{
	s->closed |= !moved || moved == -EPIPE;
	if (moved <= 0)
		return moved;
	s->bytes += (uint64_t)moved;
	if (s->meter)
		ash_meter_advance(s->meter,
				  &(struct ash_stream_extent){s->meter->progress.done_bytes,
							      (uint64_t)moved, data});
	s->crc = crc32_ieee(s->crc, data, (uint64_t)moved);
	return moved;
}

static ssize_t summed_read(struct ash_stream_io *io, void *buffer, size_t bytes)
{
	struct summed *s = ash_container_of(io, struct summed, io);

	return count(s, buffer, s->pipe.io.read(&s->pipe.io, buffer, bytes));
}

static ssize_t summed_write(struct ash_stream_io *io, const void *data, size_t bytes)
{
	struct summed *s = ash_container_of(io, struct summed, io);

	return count(s, data, s->pipe.io.write(&s->pipe.io, data, bytes));
}

static struct ash_file_sum sum_of(uint32_t crc, uint64_t bytes)
{
	struct ash_file_sum sum = {.bytes = bytes};

	for (uint64_t length = bytes; length; length >>= 8)
		crc = crc32_ieee(crc, &(uint8_t){(uint8_t)length}, 1);
	snprintf(sum.cksum, sizeof(sum.cksum), "%" PRIu32 " %" PRIu64, crc, bytes);
	return sum;
}

static struct ash_error compare_sum(const json_t *entry, const struct ash_file_sum *sum)
{
	if (sum->bytes == ash_number_at(entry, "bytes") &&
	    !strcmp(sum->cksum, ash_text_at(entry, "cksum")))
		return ash_error_ok();
	return ash_error_make(ASH_E_INVALID, "its checksum differs from the manifest's");
}

/* If @move fails while restic runs, kills that, so that it takes no part for the whole file. */
static struct ash_error transfer(struct ash_restic *p, int fd, struct ash_meter *meter,
				 ash_file_fn *move, void *arg, struct ash_file_sum *ret_sum)
{
	struct summed s = {.io = {summed_read, summed_write}, .meter = meter, .crc = UINT32_MAX};
	struct ash_error err;

	fcntl(fd, F_SETPIPE_SZ, PIPE_BYTES);
	ash_stream_fd_init(&s.pipe, fd, &p->env);
	err = move(arg, &s.io);
	*ret_sum = sum_of(s.crc, s.bytes);
	if (ash_failed(&err) && !s.closed)
		ash_restic_kill(p);
	return err;
}

/* A cancellation or restic's own error explains @err. */
static struct ash_error finish(struct ash_restic *p, const struct ash_error *err)
{
	struct ash_error cause =
		p->child.pid ? ash_restic_wait(p) : ash_io_status(p->repository->env, "", 0);

	if (ash_failed(&cause))
		return cause;
	return ash_failed(&p->stopped) && p->code ? p->stopped : *err;
}

static struct ash_error start_backup(struct ash_restic *p, struct ash_repository *r,
				     const json_t *options, int input)
{
	ash_auto_free const char **args = ash_restic_arguments(
		ASH_ARGS("backup", "--json", "--force", "--stdin", "--quiet=false", "--verbose=2"),
		options, 0, json_array_size(options));

	return ash_restic_start(p, r, args, input);
}

/* The first line of restic's output that has @text, or NULL. */
static json_t *message_with(const struct ash_restic *p, const char *text)
{
	const char *line = strstr(p->output, text);

	if (!line)
		return NULL;
	while (line > p->output && *line != '{')
		line--;
	return json_loads(line, JSON_DISABLE_EOF_CHECK, NULL);
}

static struct ash_error check_stored(const struct ash_restic *p, struct ash_file_receipt *receipt,
				     uint64_t *stored_bytes)
{
	json_auto_t *summary = message_with(p, "\"message_type\":\"summary\"");
	json_auto_t *file = message_with(p, "\"action\":\"new\"");

	receipt->reused = ash_number_at(file, "data_size") != receipt->sum.bytes;
	snprintf(receipt->snapshot, sizeof(receipt->snapshot), "%s",
		 ash_text_at(summary, "snapshot_id"));
	*stored_bytes += ash_number_at(summary, "data_added_packed");
	if (ash_number_at(summary, "total_bytes_processed") != receipt->sum.bytes ||
	    !*receipt->snapshot)
		return ash_error_make(ASH_E_STATE, "restic did not confirm the whole file");
	return ash_error_ok();
}

struct ash_error ash_file_put(struct ash_repository *r, const json_t *options, ash_file_fn *produce,
			      void *arg, struct ash_file_receipt *ret_receipt,
			      uint64_t *stored_bytes)
{
	ash_auto_restic struct ash_restic p = {0};
	struct ash_error err;
	int ends[2];

	if (pipe2(ends, O_CLOEXEC))
		return ash_error_make(ASH_E_STATE, "cannot create a pipe: %s", strerror(errno));
	err = start_backup(&p, r, options, ends[0]);
	close(ends[0]);
	if (!ash_failed(&err))
		err = transfer(&p, ends[1], NULL, produce, arg, &ret_receipt->sum);
	close(ends[1]);
	err = finish(&p, &err);
	return ash_failed(&err) ? err : check_stored(&p, ret_receipt, stored_bytes);
}

struct ash_error ash_file_put_json(struct ash_repository *r, const json_t *options,
				   const json_t *value, uint64_t *stored_bytes)
{
	ash_auto_close int fd = memfd_create("manifest", MFD_CLOEXEC);
	ash_auto_free char *text = json_dumps(value, JSON_INDENT(1));
	struct ash_file_receipt receipt = {0};
	ash_auto_restic struct ash_restic p = {0};
	struct ash_error err;

	if (!text || fd < 0 || pwrite(fd, text, strlen(text), 0) != (ssize_t)strlen(text))
		return ash_error_make(ASH_E_STATE, "cannot buffer the manifest: %s",
				      strerror(errno));
	receipt.sum.bytes = strlen(text);
	err = start_backup(&p, r, options, fd);
	err = finish(&p, &err);
	return ash_failed(&err) ? err : check_stored(&p, &receipt, stored_bytes);
}

struct ash_error ash_file_check_sum(const json_t *entry, uint32_t crc, uint64_t bytes)
{
	const struct ash_file_sum sum = sum_of(crc, bytes);

	return compare_sum(entry, &sum);
}

struct ash_error ash_file_get(struct ash_repository *r, const struct ash_backup_file *file,
			      const json_t *entry, struct ash_meter *meter, ash_file_fn *consume,
			      void *arg)
{
	ash_auto_restic struct ash_restic p = {0};
	char path[ASH_BACKUP_NAME_BYTES + 1];
	struct ash_file_sum sum = {0};
	struct ash_error err;

	snprintf(path, sizeof(path), "/%s", file->name);
	err = ash_restic_start(
		&p, r,
		ASH_ARGS("dump", "--no-lock", ash_repository_fresh_cache(r), file->snapshot, path),
		-1);
	if (!ash_failed(&err))
		err = transfer(&p, p.child.out, meter, consume, arg, &sum);
	err = finish(&p, &err);
	if (ash_restic_met_damage(&p))
		err.code = ASH_E_INVALID;
	if (!ash_failed(&err) && entry)
		err = compare_sum(entry, &sum);
	if (err.code == ASH_E_INVALID)
		ash_error_wrap(&err, "%s is damaged: ", file->name);
	return err;
}
