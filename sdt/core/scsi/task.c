// SPDX-License-Identifier: MIT
/* What every command passes through: unit attentions, reservations, status and sense data. */
#include <errno.h>

#include "sdt/core/scsi/scsi_int.h"

#define CONTROL_NACA_LINK 0x05

/* ---------------------------------------------------------------- sense data */

static void format_sense(uint8_t *data, unsigned sense)
{
	memset(data, 0, SCSI_SENSE_BYTES);
	data[0] = 0x70;
	data[2] = (uint8_t)(sense >> 16);
	data[7] = SCSI_SENSE_BYTES - 8;
	be_put(data + 12, 2, sense);
}

void scsi_sense_luns_changed(uint8_t sense[SCSI_SENSE_BYTES])
{
	format_sense(sense, SENSE_LUNS_CHANGED);
}

void scsi_task_refuse(struct scsi_task *task, enum scsi_status status)
{
	task->status = status;
	task->direction = SCSI_NO_DATA;
	task->transfer_bytes = task->receive_bytes = task->buffer_bytes = 0;
}

void scsi_set_sense(struct scsi_task *task, unsigned sense)
{
	scsi_task_refuse(task, SCSI_CHECK_CONDITION);
	format_sense(task->sense, sense);
}

void scsi_task_refuse_attribute(struct scsi_task *task)
{
	scsi_set_sense(task, SENSE_INVALID_MESSAGE);
}

void scsi_task_lose_data(struct scsi_task *task)
{
	scsi_set_sense(task, SENSE_PROTOCOL_CRC_ERROR);
}

/* Takes the most urgent one. */
static unsigned take_attention(struct scsi_nexus *nexus)
{
	static const unsigned senses[] = {
		[SCSI_UA_POWER_ON] = 0x062900,
		[SCSI_UA_RESET] = 0x062903,
		[SCSI_UA_INQUIRY_CHANGED] = 0x063f03,
		[SCSI_UA_RESERVATIONS_PREEMPTED] = 0x062a03,
		[SCSI_UA_RESERVATIONS_RELEASED] = 0x062a04,
		[SCSI_UA_REGISTRATIONS_PREEMPTED] = 0x062a05,
		[SCSI_UA_CAPACITY_CHANGED] = 0x062a09,
		[SCSI_UA_MEDIUM_CHANGED] = 0x062800,
	};
	unsigned sense;

	if (!nexus->attentions) {
		sense = nexus->session->luns_changed ? SENSE_LUNS_CHANGED : SENSE_NONE;
		nexus->session->luns_changed = false;
		return sense;
	}
	sense = senses[__builtin_ctz(nexus->attentions)];
	nexus->attentions &= nexus->attentions - 1;
	return sense;
}

void scsi_attention_notice(struct scsi_nexus *nexus, enum sdt_pr_notice notice)
{
	if (notice == SDT_PR_REGISTRATION_PREEMPTED)
		scsi_attention_raise(nexus, SCSI_UA_REGISTRATIONS_PREEMPTED);
	else if (notice == SDT_PR_RESERVATION_RELEASED)
		scsi_attention_raise(nexus, SCSI_UA_RESERVATIONS_RELEASED);
	else if (notice == SDT_PR_RESERVATION_PREEMPTED)
		scsi_attention_raise(nexus, SCSI_UA_RESERVATIONS_PREEMPTED);
}

/* Why the LUN takes no commands, whichever node the initiator asks. */
static enum scsi_sense lasting_condition(const struct scsi_task *task)
{
	if (!scsi_has_volume(task))
		return SENSE_LUN_NOT_SUPPORTED;
	return task->nexus->suspended ? SENSE_OFFLINE : SENSE_NONE;
}

static unsigned take_condition(struct scsi_task *task)
{
	enum scsi_sense sense = lasting_condition(task);

	return sense ? sense : take_attention(task->nexus);
}

void scsi_request_sense(struct scsi_task *task)
{
	unsigned sense = take_condition(task);

	if (!(task->cdb[1] & 1)) {
		format_sense(task->buffer, sense);
		scsi_reply(task, SCSI_SENSE_BYTES);
		return;
	}
	task->buffer[0] = 0x72; /* descriptor format */
	be_put(task->buffer + 1, 3, sense);
	scsi_reply(task, 8);
}

/* ---------------------------------------------------------------- completion */

void scsi_end(struct scsi_task *task, enum scsi_sense sense)
{
	if (sense)
		scsi_set_sense(task, sense);
	task->done(task);
}

void scsi_end_invalid(struct scsi_task *task, uint8_t byte)
{
	scsi_set_sense(task, SENSE_INVALID_FIELD_IN_CDB);
	task->sense[15] = 0xc0; /* SKSV, in the CDB */
	task->sense[17] = byte;
	task->done(task);
}

void scsi_reply(struct scsi_task *task, size_t bytes)
{
	task->transfer_bytes = (uint32_t)MIN(task->transfer_bytes, bytes);
	task->done(task);
}

static enum scsi_sense sense_of(const struct sdt_cmd *cmd, int status)
{
	switch (status) {
	case -ERANGE:
		return SENSE_LBA_OUT_OF_RANGE;
	case -EROFS:
		return SENSE_WRITE_PROTECTED;
	case -ENOSPC:
		return SENSE_SPACE_ALLOCATION_FAILED;
	case -EILSEQ:
		return SENSE_MISCOMPARE;
	case -EDOM:
		return SENSE_INVALID_FIELD_IN_CDB;
	case -EINVAL:
		return SENSE_INVALID_PARAMETER;
	case -EPROTO:
		return SENSE_INVALID_RELEASE;
	case -EUSERS:
		return SENSE_NO_REGISTRATION_RESOURCES;
	case -EIO:
		return cmd->op == SDT_READ || cmd->op == SDT_COMPARE ? SENSE_READ_ERROR
								     : SENSE_WRITE_ERROR;
	default:
		return SENSE_INTERNAL_FAILURE;
	}
}

void scsi_set_status(struct scsi_task *task, int status)
{
	const struct sdt_cmd *cmd = &task->cmd;

	if (status == -EBADE)
		scsi_task_refuse(task, SCSI_RESERVATION_CONFLICT);
	else if (status == -ECANCELED)
		scsi_task_refuse(task, SCSI_TASK_ABORTED);
	else if (status)
		scsi_set_sense(task, sense_of(cmd, status));
	if (status == -EILSEQ) {
		task->sense[0] |= 0x80;
		be_put(task->sense + 3, 4, cmd->mismatch);
	}
	task->fenced = status == -ESHUTDOWN;
}

void scsi_complete(struct sdt_cmd *cmd, int status)
{
	struct scsi_task *task = scsi_task_of(cmd);

	scsi_set_status(task, status);
	task->done(task);
}

void scsi_submit(struct scsi_task *task, enum sdt_op op,
		 void (*done)(struct sdt_cmd *cmd, int status))
{
	task->cmd.op = op;
	task->cmd.done = done;
	sdt_cmd_submit(&task->nexus->nexus, &task->cmd);
}

/* ---------------------------------------------------------------- admission */

static bool needs_unit(const struct scsi_task *task)
{
	enum scsi_sense ignored;
	const struct scsi_command *command = scsi_command_find(task->cdb, &ignored);

	return !command || !(command->flags & SCSI_ALWAYS);
}

void scsi_task_begin(struct scsi_task *task, struct scsi_session *session, uint64_t lun)
{
	struct scsi_nexus *nexus = scsi_session_find(session, lun);

	task->session = session;
	task->nexus = nexus && nexus->present ? nexus : NULL;
	task->fenced = false;
	scsi_task_refuse(task, SCSI_GOOD);
	if (!task->nexus)
		return;
	nexus->tasks++;
	session->used_luns += !nexus->used;
	nexus->used = true;
}

void scsi_task_end(struct scsi_task *task)
{
	if (task->nexus)
		task->nexus->tasks--;
}

bool scsi_task_is_blocked(const struct scsi_task *task)
{
	const struct scsi_nexus *n = task->nexus;

	return !lasting_condition(task) &&
	       (!n->nexus.active || (n->unit->stalled && task->session->used_luns > 1)) &&
	       needs_unit(task);
}

bool scsi_task_is_stale(const struct scsi_task *task)
{
	return task->nexus && task->epoch != task->nexus->epoch && needs_unit(task);
}

/* Every initiator repeats a command after BUSY. These may get another result the second time. */
enum scsi_status scsi_task_busy_status(const struct scsi_task *task, bool started)
{
	enum { RESERVE_OUT = 0x5f, THIRD_PARTY_COPY = 0x83, COMPARE_AND_WRITE = 0x89 };
	uint8_t opcode = task->cdb[0];

	if (opcode == RESERVE_OUT || opcode == THIRD_PARTY_COPY || opcode == COMPARE_AND_WRITE)
		return started ? SCSI_TASK_ABORTED : SCSI_BUSY;
	return SCSI_BUSY;
}

void scsi_task_turn_away(struct scsi_task *task, bool started)
{
	if (lasting_condition(task))
		scsi_set_sense(task, lasting_condition(task));
	else
		scsi_task_refuse(task, scsi_task_busy_status(task, started));
}

/* ---------------------------------------------------------------- start */

enum scsi_sense scsi_expect(struct scsi_task *task, uint32_t bytes)
{
	task->direction = SCSI_DATA_OUT;
	task->transfer_bytes = task->receive_bytes = task->buffer_bytes = bytes;
	return task->offered_bytes == bytes ? SENSE_NONE : SENSE_INVALID_FIELD_IN_CDB;
}

static unsigned check(struct scsi_task *task)
{
	enum scsi_sense sense = SENSE_NONE;
	const struct scsi_command *command = scsi_command_find(task->cdb, &sense);

	if (!command || !(command->flags & SCSI_ALWAYS)) {
		unsigned condition = take_condition(task);

		if (condition)
			return condition;
	}
	if (!command)
		return sense;
	/* The initiator may mean the volume that had this LUN before. It may still probe it. */
	if (command->flags & (SCSI_OWN_ACCESS | SCSI_READ_ACCESS | SCSI_WRITE_ACCESS) &&
	    !(task->nexus && task->nexus->recognised))
		return SENSE_LUN_NOT_SUPPORTED;
	if (task->cdb[scsi_cdb_bytes(task->cdb[0]) - 1] & CONTROL_NACA_LINK)
		return SENSE_INVALID_FIELD_IN_CDB;
	task->command = command;
	if (command->length_bytes) {
		task->direction = SCSI_DATA_IN;
		task->transfer_bytes =
			(uint32_t)be_get(task->cdb + command->length_at, command->length_bytes);
		task->buffer_bytes = SCSI_REPLY_BYTES;
	}
	return command->prepare ? command->prepare(task) : SENSE_NONE;
}

bool scsi_task_prepare(struct scsi_task *task)
{
	unsigned sense;

	scsi_task_refuse(task, SCSI_GOOD);
	task->epoch = task->nexus ? task->nexus->epoch : 0;
	sense = check(task);
	if (sense == SENSE_INVALID_INFORMATION_UNIT) { /* keeps the sizes, for the residual */
		task->status = SCSI_CHECK_CONDITION;
		format_sense(task->sense, sense);
	} else if (sense) {
		scsi_set_sense(task, sense);
	}
	return !sense;
}

static bool conflicts(const struct scsi_task *task)
{
	unsigned flags = task->command->flags;
	enum sdt_access access = flags & SCSI_WRITE_ACCESS  ? SDT_ACCESS_WRITE
				 : flags & SCSI_READ_ACCESS ? SDT_ACCESS_READ
							    : SDT_ACCESS_STATUS;

	return !(flags & (SCSI_ALWAYS | SCSI_OWN_ACCESS)) &&
	       !sdt_nexus_allows(&task->nexus->nexus, access);
}

void scsi_task_execute(struct scsi_task *task)
{
	if (conflicts(task)) {
		scsi_complete(&task->cmd, -EBADE);
		return;
	}
	/* Buffers are shared between volumes. */
	if (task->command->length_bytes)
		memset(task->buffer, 0, task->buffer_bytes);
	task->command->execute(task);
}
