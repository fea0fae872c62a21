// SPDX-License-Identifier: MIT
/*
 * The copy manager of SPC-4: EXTENDED COPY (LID1) with block-to-block segments between volumes
 * that this node serves, and the commands that report on it.
 */
#include <errno.h>

#include "common/base/log.h"
#include "sdt/core/scsi/scsi_int.h"

#define HEADER_BYTES 16
#define DEVICE_BYTES 32 /* a CSCD descriptor */
#define SEGMENT_BYTES 28
#define DEVICES_MAX 8
#define SEGMENTS_MAX 8 /* 256 MiB, so that a command ends within the hosts' timeouts */
#define LIST_MAX_BYTES 512
#define SEGMENT_MAX_BYTES (UINT16_MAX * SDT_SECTOR_BYTES)
#define THIS_DEVICE 0xffff

enum { BLOCK_TO_BLOCK = 0x02, IDENTIFICATION = 0xe4 };
enum { HOLD_RESULTS, RESERVED_USAGE, DISCARD_RESULTS, NO_LIST_ID };
enum { IN_PROGRESS, SUCCEEDED, FAILED };

enum {
	SENSE_TOO_MANY_DEVICES = 0x052606,
	SENSE_UNSUPPORTED_DEVICE = 0x052607,
	SENSE_TOO_MANY_SEGMENTS = 0x052608,
	SENSE_UNSUPPORTED_SEGMENT = 0x052609,
	SENSE_INLINE_DATA_EXCEEDED = 0x05260b,
	SENSE_COPY_ABORTED = 0x0a0000,
	SENSE_UNREACHABLE_DEVICE = 0x0a0804,
	SENSE_DEVICE_FAILURE = 0x0a0d01,
	SENSE_DEVICE_NOT_REACHABLE = 0x0a0d02,
	SENSE_INCORRECT_DEVICE_TYPE = 0x0a0d03,
};

/* In the task's buffer. */
struct request {
	uint8_t list[HEADER_BYTES + LIST_MAX_BYTES];
	struct scsi_nexus *devices[DEVICES_MAX]; /* NULL unless a segment uses it */
	struct sdt_segment segments[SEGMENTS_MAX];
};

static struct request *request_of(const struct scsi_task *task)
{
	return (struct request *)task->buffer;
}

static unsigned list_id_usage(const struct request *r)
{
	return r->list[1] >> 3 & 3;
}

/* ---------------------------------------------------------------- finding the volumes */

static bool has_designator(const struct sdt_unit *unit, const uint8_t *designator)
{
	return unit && unit->pub && scsi_designates(unit->pub, designator);
}

/* Whether the credentials of @session would also be accepted by @target. */
static bool may_log_in(const struct scsi_session *session, const struct sdt_target *target)
{
	const Pb__Initiator *ours = sdt_target_initiator(session->target, session->host);
	const Pb__Initiator *theirs = sdt_target_initiator(target, session->host);

	if (!ours || !theirs || target->pub->protocol != session->target->pub->protocol)
		return false;
	return !theirs->secret.len ||
	       (ours->secret.len == theirs->secret.len && strcmp(ours->user, theirs->user) == 0 &&
		memcmp(ours->secret.data, theirs->secret.data, ours->secret.len) == 0);
}

static struct scsi_nexus *usable_lun(const struct scsi_session *session,
				     const struct sdt_unit *unit)
{
	struct scsi_nexus *n = session->luns[unit->number];

	return n && n->unit == unit && n->nexus.active && n->recognised && !unit->stalled &&
			       !unit->target->held && !unit->target->leaving
		       ? n
		       : NULL;
}

/* Registrations belong to a session, so one that may write is preferred. */
static struct scsi_nexus *lun_of_same_host(const struct scsi_session *session,
					   const struct sdt_unit *unit)
{
	struct scsi_nexus *found = NULL;

	ash_list_each(l, &unit->target->sessions) {
		const struct scsi_session *other = ash_container_of(l, struct scsi_session, link);
		struct scsi_nexus *n = usable_lun(other, unit);

		if (!n || !sdt_conn_is_open(other->conn) ||
		    strcmp(other->host, session->host) != 0 ||
		    strcmp(other->conn->peer_host, session->conn->peer_host) != 0)
			continue;
		if (!found || sdt_nexus_allows(&n->nexus, SDT_ACCESS_WRITE))
			found = n;
	}
	return found;
}

/* NULL if there is none, or the initiator may not use it; it must not learn which. */
static struct scsi_nexus *find_device(struct scsi_task *task, const uint8_t *designator)
{
	const struct scsi_session *session = task->session;
	struct sdt_node *node = session->target->node;

	if (has_designator(task->nexus->unit, designator))
		return task->nexus;
	ash_list_each(l, &node->units) {
		const struct sdt_unit *unit = ash_container_of(l, struct sdt_unit, link);

		if (!has_designator(unit, designator))
			continue;
		if (unit->target == session->target)
			return usable_lun(session, unit);
		if (!may_log_in(session, unit->target))
			return NULL;
		if (sdt_target_is_ours(unit->target))
			return lun_of_same_host(session, unit);
		sdt_conn_counters(session->conn)->copies_declined++;
		sdt_log(node, ASH_LOG_INFO,
			"event=sdt_copy_declined volume=%s why=\"another node owns it\"",
			unit->pub->volume_name);
		break;
	}
	return NULL;
}

static unsigned resolve(struct scsi_task *task, unsigned index, struct sdt_nexus **ret_nexus)
{
	struct request *r = request_of(task);
	const uint8_t *device;

	if (index == THIS_DEVICE) {
		*ret_nexus = &task->nexus->nexus;
		return SENSE_NONE;
	}
	if (index >= be_get(r->list + 2, 2) / DEVICE_BYTES)
		return SENSE_UNREACHABLE_DEVICE;
	device = r->list + HEADER_BYTES + (size_t)index * DEVICE_BYTES;
	if (device[1] & 0x1f || be_get(device + 29, 3) != SDT_SECTOR_BYTES)
		return SENSE_INCORRECT_DEVICE_TYPE;
	if (!r->devices[index])
		r->devices[index] = find_device(task, device + 4);
	if (!r->devices[index])
		return SENSE_DEVICE_NOT_REACHABLE;
	*ret_nexus = &r->devices[index]->nexus;
	return SENSE_NONE;
}

/* ---------------------------------------------------------------- the parameter list */

/* An address too large to express in bytes becomes one that is out of range. */
static uint64_t byte_offset(const uint8_t *field)
{
	return MIN(be_get(field, 8), UINT64_MAX / SDT_SECTOR_BYTES) * SDT_SECTOR_BYTES;
}

static unsigned check_devices(const uint8_t *at, size_t bytes)
{
	for (size_t i = 0; i < bytes; i += DEVICE_BYTES) {
		if (at[i] != IDENTIFICATION)
			return SENSE_UNSUPPORTED_DEVICE;
		if (bytes - i < DEVICE_BYTES)
			return SENSE_PARAMETER_LIST_LENGTH;
		if (at[i + 7] > 20)
			return SENSE_INVALID_PARAMETER;
	}
	return bytes / DEVICE_BYTES > DEVICES_MAX ? SENSE_TOO_MANY_DEVICES : SENSE_NONE;
}

static unsigned check_segments(const uint8_t *at, size_t bytes)
{
	for (size_t i = 0; i < bytes; i += SEGMENT_BYTES) {
		if (at[i] != BLOCK_TO_BLOCK)
			return SENSE_UNSUPPORTED_SEGMENT;
		if (bytes - i < SEGMENT_BYTES)
			return SENSE_PARAMETER_LIST_LENGTH;
		if (be_get(at + i + 2, 2) != SEGMENT_BYTES - 4)
			return SENSE_INVALID_PARAMETER;
	}
	return bytes / SEGMENT_BYTES > SEGMENTS_MAX ? SENSE_TOO_MANY_SEGMENTS : SENSE_NONE;
}

static unsigned parse(struct scsi_task *task)
{
	struct request *r = request_of(task);
	uint64_t device_bytes = be_get(r->list + 2, 2), segment_bytes = be_get(r->list + 8, 4);
	const uint8_t *at;
	unsigned sense;

	if (HEADER_BYTES + device_bytes + segment_bytes > task->receive_bytes)
		return SENSE_PARAMETER_LIST_LENGTH;
	if (be_get(r->list + 12, 4))
		return SENSE_INLINE_DATA_EXCEEDED;
	if (list_id_usage(r) == RESERVED_USAGE || (list_id_usage(r) == NO_LIST_ID && r->list[0]))
		return SENSE_INVALID_PARAMETER;
	at = r->list + HEADER_BYTES + device_bytes;
	sense = check_devices(r->list + HEADER_BYTES, device_bytes);
	if (!sense)
		sense = check_segments(at, segment_bytes);
	memset(r->devices, 0, sizeof(r->devices));
	task->cmd.segments = r->segments;
	task->cmd.segment_count = (unsigned)(segment_bytes / SEGMENT_BYTES);
	for (unsigned i = 0; !sense && i < task->cmd.segment_count; i++, at += SEGMENT_BYTES) {
		struct sdt_segment *s = &r->segments[i];

		task->cmd.failed_segment = i;
		s->bytes = be_get(at + 10, 2) * SDT_SECTOR_BYTES;
		s->from_offset = byte_offset(at + 12);
		s->to_offset = byte_offset(at + 20);
		sense = resolve(task, (unsigned)be_get(at + 4, 2), &s->from);
		if (!sense)
			sense = resolve(task, (unsigned)be_get(at + 6, 2), &s->to);
	}
	return sense;
}

/* ---------------------------------------------------------------- results */

static struct scsi_copy_result *find_result(struct scsi_nexus *nexus, uint8_t list_id)
{
	for (unsigned i = 0; i < SCSI_COPY_RESULTS; i++)
		if (nexus->copies[i].used && nexus->copies[i].list_id == list_id)
			return &nexus->copies[i];
	return NULL;
}

/* A list identifier may be in use twice: QEMU gives all its concurrent copies the same one. */
static void set_result(struct scsi_task *task, uint8_t state)
{
	const struct request *r = request_of(task);
	struct scsi_copy_result *result = find_result(task->nexus, r->list[0]);

	if (list_id_usage(r) == NO_LIST_ID)
		return;
	if (!result)
		result = &task->nexus->copies[task->nexus->next_copy++ % SCSI_COPY_RESULTS];
	*result = (struct scsi_copy_result){(uint32_t)task->cmd.copied_bytes,
					    (uint8_t)task->cmd.segments_done, r->list[0], state,
					    true};
}

void scsi_copy_status(struct scsi_task *task)
{
	const struct scsi_copy_result *result = find_result(task->nexus, task->cdb[2]);

	if (!result) {
		scsi_end_invalid(task, 2);
		return;
	}
	be_put(task->buffer, 4, 8);
	task->buffer[4] = result->state;
	be_put(task->buffer + 5, 2, result->segments);
	be_put(task->buffer + 8, 4, result->bytes);
	scsi_reply(task, 12);
}

/* ---------------------------------------------------------------- execution */

enum scsi_sense scsi_prepare_copy(struct scsi_task *task)
{
	uint32_t bytes = be_get32(task->cdb + 10);
	enum scsi_sense sense;

	if (bytes && (bytes < HEADER_BYTES || bytes > HEADER_BYTES + LIST_MAX_BYTES))
		return SENSE_PARAMETER_LIST_LENGTH;
	sense = scsi_expect(task, bytes);
	if (bytes)
		task->buffer_bytes = sizeof(struct request);
	return sense ? sense : scsi_space_attention(task);
}

/* Errors of the other volumes must not look like those of the one that got the command. */
static unsigned copy_sense(const struct scsi_task *task, int status)
{
	bool writes_here = true;

	for (unsigned i = 0; i < task->cmd.segment_count; i++)
		writes_here &= task->cmd.segments[i].to == task->cmd.nexus;
	switch (status) {
	case -ERANGE:
		return SENSE_COPY_ABORTED;
	case -ENOLINK:
		return SENSE_DEVICE_NOT_REACHABLE;
	case -ENODATA:
	case -EIO:
		return SENSE_DEVICE_FAILURE;
	case -EROFS:
	case -ENOSPC:
		return writes_here ? SENSE_NONE : SENSE_DEVICE_FAILURE;
	default:
		return SENSE_NONE;
	}
}

/*
 * As SPC-4 asks: the number of the segment in progress, and its residual if any of it was written.
 * A list that was refused as a whole is still at segment 0, lest the initiator take the earlier
 * ones for done; the segment pointer names the one at fault.
 */
static void describe_failure(struct scsi_task *task)
{
	enum { COPY_ABORTED = 0x0a, VALID = 0x80 };
	const struct sdt_cmd *cmd = &task->cmd;
	uint64_t written = cmd->copied_bytes;

	if (task->status != SCSI_CHECK_CONDITION)
		return;
	be_put(task->sense + 10, 2, cmd->segments_done);
	for (unsigned i = 0; i < cmd->segments_done; i++)
		written -= cmd->segments[i].bytes;
	if (written) {
		task->sense[0] |= VALID;
		be_put(task->sense + 3, 4,
		       (cmd->segments[cmd->segments_done].bytes - written) / SDT_SECTOR_BYTES);
	}
	if (task->sense[2] != COPY_ABORTED)
		return;
	task->sense[15] = VALID;
	be_put(task->sense + 16, 2,
	       HEADER_BYTES + be_get(request_of(task)->list + 2, 2) +
		       (uint64_t)cmd->failed_segment * SEGMENT_BYTES);
}

static void on_copied(struct sdt_cmd *cmd, int status)
{
	struct scsi_task *task = scsi_task_of(cmd);
	Pb__TargetCounters *counters = sdt_conn_counters(task->session->conn);
	const struct request *r = request_of(task);
	unsigned sense = copy_sense(task, status);

	counters->copies += !status;
	counters->copied_bytes += status ? 0 : cmd->copied_bytes;
	set_result(task, status ? FAILED : SUCCEEDED);
	for (unsigned i = 0; i < DEVICES_MAX; i++)
		if (r->devices[i])
			scsi_nexus_put(r->devices[i]);
	if (sense)
		scsi_set_sense(task, sense);
	else
		scsi_set_status(task, status);
	describe_failure(task);
	task->done(task);
}

void scsi_copy(struct scsi_task *task)
{
	const struct request *r = request_of(task);
	unsigned sense;

	if (!task->receive_bytes) {
		scsi_end(task, SENSE_NONE);
		return;
	}
	sense = parse(task);
	task->cmd.copied_bytes = task->cmd.segments_done = 0;
	set_result(task, sense ? FAILED : IN_PROGRESS);
	if (sense) {
		scsi_set_sense(task, sense);
		describe_failure(task);
		task->done(task);
		return;
	}
	for (unsigned i = 0; i < DEVICES_MAX; i++)
		if (r->devices[i])
			scsi_nexus_hold(r->devices[i]);
	scsi_submit(task, SDT_COPY, on_copied);
}

bool scsi_copy_is_stalled(const struct scsi_task *task)
{
	for (unsigned i = 0; task->command->execute == scsi_copy && i < DEVICES_MAX; i++) {
		const struct scsi_nexus *device = request_of(task)->devices[i];

		if (device && device != task->nexus && device->unit->stalled)
			return true;
	}
	return false;
}

/* ---------------------------------------------------------------- capabilities */

static void put_list_limits(uint8_t *at)
{
	be_put(at, 2, DEVICES_MAX);
	be_put(at + 2, 2, SEGMENTS_MAX);
	be_put(at + 4, 4, LIST_MAX_BYTES);
}

void scsi_copy_parameters(struct scsi_task *task)
{
	uint8_t *data = task->buffer;

	be_put(data, 4, 46 - 4);
	data[4] = 0x01; /* SNLID */
	put_list_limits(data + 8);
	be_put(data + 16, 4, SEGMENT_MAX_BYTES);
	be_put(data + 34, 2, SCSI_COPY_RESULTS);
	data[36] = SCSI_COPY_RESULTS;
	data[37] = 9; /* granularity: 512 bytes */
	data[43] = 2;
	data[44] = BLOCK_TO_BLOCK;
	data[45] = IDENTIFICATION;
	scsi_reply(task, 46);
}

/* Return: the end of a third-party copy descriptor with @bytes after its header. */
static uint8_t *put_descriptor(uint8_t *at, unsigned type, const uint8_t *data, size_t bytes)
{
	be_put(at, 2, type);
	be_put(at + 2, 2, bytes);
	memcpy(at + 4, data, bytes);
	return at + 4 + bytes;
}

size_t scsi_copy_page(const Pb__Publication *pub, uint8_t *page)
{
	static const uint8_t commands[8] = {7, 0x83, 1, 0x00, 0x84, 2, 0x00, 0x03};
	static const uint8_t descriptors[4] = {2, BLOCK_TO_BLOCK, IDENTIFICATION};
	static const uint8_t device_ids[4] = {0, 2, 0xff, 0xff};
	uint8_t parameters[28] = {0}, general[32] = {0}, *at = page + 4;

	put_list_limits(parameters + 4);
	be_put(general, 4, SCSI_COPY_RESULTS);
	be_put(general + 4, 4, SCSI_COPY_RESULTS);
	be_put(general + 8, 4, SEGMENT_MAX_BYTES);
	general[12] = 9;
	at = put_descriptor(at, 0x0001, commands, sizeof(commands));
	at = put_descriptor(at, 0x0004, parameters, sizeof(parameters));
	at = put_descriptor(at, 0x0008, descriptors, sizeof(descriptors));
	at = put_descriptor(at, 0x000c, device_ids, sizeof(device_ids));
	return (size_t)(put_descriptor(at, 0x8001, general, sizeof(general)) - page);
}
