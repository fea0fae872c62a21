// SPDX-License-Identifier: MIT
/* Task management. A response waits for the aborted I/O that has already left the node. */
#include <stdlib.h>

#include "common/base/clean.h"
#include "sdt/core/iscsi/iscsi_int.h"

#define PENDING_MAX (ISCSI_WINDOW + 16)

enum function {
	ABORT_TASK = 1,
	ABORT_TASK_SET = 2,
	CLEAR_TASK_SET = 4,
	LOGICAL_UNIT_RESET = 5,
	TARGET_WARM_RESET = 6,
	TARGET_COLD_RESET = 7,
	TASK_REASSIGN = 8,
};

enum response {
	COMPLETE = 0,
	NO_SUCH_TASK = 1,
	NO_SUCH_LUN = 2,
	REASSIGN_NOT_SUPPORTED = 4,
	NOT_SUPPORTED = 5,
	REJECTED = 255,
};

struct management {
	struct sdt_drain drain;
	struct iscsi_conn *conn;
	enum function function;
	uint8_t response[ISCSI_HEADER_BYTES];
};

static void on_drained(struct sdt_drain *drain)
{
	struct management *m = ash_container_of(drain, struct management, drain);
	struct iscsi_conn *c = m->conn;

	if (sdt_conn_is_open(&c->conn))
		iscsi_send(c, m->response, NULL, 0);
	if (m->function == TARGET_COLD_RESET)
		ash_list_each(l, &c->conn.unit->conns)
			sdt_conn_finish(ash_container_of(l, struct sdt_conn, unit_link));
	free(m);
	c->managements--;
	iscsi_settle(c);
}

static void clear_others(struct iscsi_conn *c, bool reset)
{
	ash_list_each(l, &c->conn.unit->conns) {
		struct iscsi_conn *other =
			iscsi_of(ash_container_of(l, struct sdt_conn, unit_link));

		if (!other->scsi.nexus.active)
			continue;
		iscsi_tasks_doom(other);
		sdt_nexus_abort(&other->scsi.nexus);
		if (reset)
			scsi_attention_raise(&other->scsi, SCSI_UA_RESET);
	}
	if (reset)
		sdt_lu_reset(c->scsi.nexus.lu);
}

static enum response perform(struct iscsi_conn *c, enum function function)
{
	uint32_t tag = be_get32(c->header + AT_REFERENCED_TAG);

	if (c->managements >= PENDING_MAX)
		return REJECTED;
	if (function <= LOGICAL_UNIT_RESET && be_get(c->header + AT_LUN, 8))
		return NO_SUCH_LUN;
	switch (function) {
	case ABORT_TASK:
		return tag != ISCSI_NO_TAG && iscsi_tasks_abort(c, tag) ? COMPLETE : NO_SUCH_TASK;
	case ABORT_TASK_SET:
	case CLEAR_TASK_SET:
	case LOGICAL_UNIT_RESET:
	case TARGET_WARM_RESET:
	case TARGET_COLD_RESET:
		iscsi_tasks_abort(c, ISCSI_NO_TAG);
		if (function != ABORT_TASK_SET)
			clear_others(c, function != CLEAR_TASK_SET);
		return COMPLETE;
	case TASK_REASSIGN:
		return REASSIGN_NOT_SUPPORTED;
	default:
		return NOT_SUPPORTED;
	}
}

void iscsi_management(struct iscsi_conn *c)
{
	struct management *m = ash_xcalloc(1, sizeof(*m));

	m->conn = c;
	m->function = c->header[1] & 0x7f;
	m->drain.done = on_drained;
	m->drain.aborted_only = true;
	iscsi_reply_header(c, m->response, ISCSI_MANAGEMENT_RESPONSE);
	m->response[2] = perform(c, m->function);
	if (m->response[2] != COMPLETE) {
		iscsi_send(c, m->response, NULL, 0);
		free(m);
		return;
	}
	c->managements++;
	sdt_lu_drain(c->scsi.nexus.lu, m->function <= ABORT_TASK_SET ? &c->scsi.nexus : NULL,
		     &m->drain);
}
