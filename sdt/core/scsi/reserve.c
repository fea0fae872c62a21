// SPDX-License-Identifier: MIT
/* The encoding of reservation commands. The logical unit implements their rules. */
#include <ctype.h>
#include <errno.h>

#include "sdt/core/scsi/scsi_int.h"

#define PARAMETER_BYTES 24u
#define PARAMETER_MAX_BYTES 8192u
#define STATUS_BYTES 24u
#define ISCSI_PORT_ID 0x45 /* TransportID format 1: name and ISID */

enum { READ_KEYS, READ_RESERVATION, REPORT_CAPABILITIES, READ_FULL_STATUS };
enum { APTPL = 0x01, UNREGISTER = 0x02, ALL_TARGET_PORTS = 0x04, SPECIFY_INITIATORS = 0x08 };

/* ---------------------------------------------------------------- RESERVE and RELEASE */

static bool is_third_party(const struct scsi_task *task)
{
	return scsi_cdb_bytes(task->cdb[0]) == 10 && task->cdb[1] & 0x12;
}

void scsi_reserve(struct scsi_task *task)
{
	scsi_complete(&task->cmd,
		      is_third_party(task) ? -EDOM : sdt_nexus_reserve(&task->nexus->nexus));
}

void scsi_release(struct scsi_task *task)
{
	scsi_complete(&task->cmd,
		      is_third_party(task) ? -EDOM : sdt_nexus_release(&task->nexus->nexus));
}

/* ---------------------------------------------------------------- PERSISTENT RESERVE IN */

static unsigned action_of(const struct scsi_task *task)
{
	return task->cdb[1] & 0x1f;
}

enum scsi_sense scsi_prepare_reserve_in(struct scsi_task *task)
{
	if (action_of(task) == READ_FULL_STATUS)
		task->buffer_bytes =
			8 + SDT_PR_MAX_REGISTRANTS * (STATUS_BYTES + 4 + SDT_INITIATOR_BYTES);
	return SENSE_NONE;
}

static size_t put_status(const struct sdt_pr_state *pr, const struct sdt_registrant *r, uint8_t *at)
{
	size_t length = strlen(r->initiator), padded = MAX((length + 4) & ~3ul, 20);

	be_put(at, 8, r->key);
	at[12] = (uint8_t)(r->all_target_ports << 1 | r->holder);
	at[13] = r->holder ? pr->type : 0;
	at[19] = SCSI_PORT_GROUP;
	be_put(at + 20, 4, 4 + padded);
	at[STATUS_BYTES] = ISCSI_PORT_ID;
	be_put(at + STATUS_BYTES + 2, 2, padded);
	memcpy(at + STATUS_BYTES + 4, r->initiator, length);
	return STATUS_BYTES + 4 + padded;
}

static size_t put_report(const struct sdt_pr_state *pr, unsigned action, uint8_t *data)
{
	const struct sdt_registrant *holder = sdt_pr_holder(pr);
	size_t bytes = 8;

	if (action == REPORT_CAPABILITIES) {
		data[1] = 8;
		data[2] = 0x05;		     /* ATP_C, PTPL_C */
		data[3] = 0x80 | pr->aptpl;  /* TMV */
		be_put(data + 4, 2, 0xea01); /* all six types */
		return bytes;
	}
	for (unsigned i = 0; action == READ_KEYS && i < pr->count; i++, bytes += 8)
		be_put(data + bytes, 8, pr->registrants[i].key);
	for (unsigned i = 0; action == READ_FULL_STATUS && i < pr->count; i++)
		bytes += put_status(pr, &pr->registrants[i], data + bytes);
	if (action == READ_RESERVATION && holder) {
		be_put(data + 8, 8, sdt_pr_all_registrants(pr->type) ? 0 : holder->key);
		data[21] = pr->type;
		bytes += 16;
	}
	be_put(data, 4, pr->generation);
	be_put(data + 4, 4, bytes - 8);
	return bytes;
}

static void on_reserve_in(struct sdt_cmd *cmd, int status)
{
	struct scsi_task *task = scsi_task_of(cmd);

	if (status)
		scsi_complete(cmd, status);
	else
		scsi_reply(task, put_report(&scsi_lu(task)->pr, action_of(task), task->buffer));
}

void scsi_reserve_in(struct scsi_task *task)
{
	scsi_submit(task, SDT_PR_IN, on_reserve_in);
}

/* ---------------------------------------------------------------- PERSISTENT RESERVE OUT */

enum scsi_sense scsi_prepare_reserve_out(struct scsi_task *task)
{
	uint32_t bytes = be_get32(task->cdb + 5);

	if (bytes < PARAMETER_BYTES || bytes > PARAMETER_MAX_BYTES)
		return SENSE_PARAMETER_LIST_LENGTH;
	return scsi_expect(task, bytes);
}

static enum scsi_sense read_move(struct scsi_task *task, struct sdt_pr_request *req)
{
	uint8_t *data = task->buffer, *id = data + PARAMETER_BYTES;
	size_t bytes = be_get(data + 20, 4), length;
	char *name;

	if (bytes > task->receive_bytes - PARAMETER_BYTES)
		return SENSE_PARAMETER_LIST_LENGTH;
	if (bytes < 24 || id[0] != ISCSI_PORT_ID || be_get(data + 18, 2) != SCSI_PORT_GROUP)
		return SENSE_INVALID_PARAMETER;
	name = (char *)id + 4;
	length = strnlen(name, bytes - 4);
	if (length == bytes - 4 || length >= SDT_INITIATOR_BYTES)
		return SENSE_INVALID_PARAMETER;
	for (size_t i = 0; i < length; i++)
		name[i] = (char)tolower((unsigned char)name[i]);
	req->move_to = name;
	req->unregister = data[17] & UNREGISTER;
	req->set_aptpl = true;
	req->aptpl = data[17] & APTPL;
	return strstr(name, ",i,0x") ? SENSE_NONE : SENSE_INVALID_PARAMETER;
}

static enum scsi_sense read_request(struct scsi_task *task, struct sdt_pr_request *req)
{
	const uint8_t *data = task->buffer;
	unsigned action = action_of(task);

	/* With the scope, so that any scope but the logical unit makes the type invalid. */
	*req = (struct sdt_pr_request){.action = (uint8_t)action,
				       .type = task->cdb[2],
				       .key = be_get(data, 8),
				       .action_key = be_get(data + 8, 8)};
	if (action == SDT_PR_REGISTER_AND_MOVE)
		return read_move(task, req);
	if (data[20] & SPECIFY_INITIATORS)
		return SENSE_INVALID_PARAMETER;
	req->set_aptpl = action == SDT_PR_REGISTER || action == SDT_PR_REGISTER_AND_IGNORE;
	req->aptpl = data[20] & APTPL;
	req->all_target_ports = data[20] & ALL_TARGET_PORTS;
	return task->receive_bytes == PARAMETER_BYTES ? SENSE_NONE : SENSE_PARAMETER_LIST_LENGTH;
}

void scsi_reserve_out(struct scsi_task *task)
{
	enum scsi_sense sense = read_request(task, &task->cmd.pr);

	if (sense)
		scsi_end(task, sense);
	else
		scsi_submit(task, SDT_PR_OUT, scsi_complete);
}
