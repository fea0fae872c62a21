/* SPDX-License-Identifier: MIT */
/*
 * SCSI disks (SPC-4, SBC-3) on top of a target's logical units. A transport begins each task and
 * prepares it, which tells it what data to move, then executes it. It also orders the tasks.
 *
 * Context: one reactor.
 */
#ifndef ASHLAR_SDT_CORE_SCSI_SCSI_H
#define ASHLAR_SDT_CORE_SCSI_SCSI_H

#include "sdt/core/lu/lu.h"
#include "sdt/core/node/conn.h"

#define SCSI_TRANSFER_MAX_BYTES (4u << 20)
#define SCSI_SENSE_BYTES 18
#define SCSI_PORT_GROUP 1 /* all portals of all nodes form one target port */

enum scsi_status {
	SCSI_GOOD = 0x00,
	SCSI_CHECK_CONDITION = 0x02,
	SCSI_BUSY = 0x08,
	SCSI_RESERVATION_CONFLICT = 0x18,
	SCSI_TASK_SET_FULL = 0x28,
	SCSI_TASK_ABORTED = 0x40,
};

/* Unit attentions, most urgent first. */
enum scsi_attention {
	SCSI_UA_POWER_ON,
	SCSI_UA_RESET,
	SCSI_UA_INQUIRY_CHANGED,
	SCSI_UA_RESERVATIONS_PREEMPTED,
	SCSI_UA_RESERVATIONS_RELEASED,
	SCSI_UA_REGISTRATIONS_PREEMPTED,
	SCSI_UA_CAPACITY_CHANGED,
	SCSI_UA_MEDIUM_CHANGED,
};

struct scsi_session;

/* Of a recent EXTENDED COPY, for RECEIVE COPY STATUS. */
#define SCSI_COPY_RESULTS 4
struct scsi_copy_result {
	uint32_t bytes;
	uint8_t segments, list_id, state;
	bool used;
};

/**
 * struct scsi_nexus - an I_T_L nexus. It belongs to a LUN of its session, and is freed with that.
 * @nexus: active while this node serves @unit.
 * @unit: NULL, or with a NULL @pub, while the LUN has no volume.
 * @epoch: changes whenever @nexus ends.
 * @replaced: the LUN had another volume in this session.
 * @identified: the initiator has sent a standard INQUIRY for @unit.
 * @recognised: the initiator cannot mistake @unit for an earlier volume; valid while active.
 * @watching: from @trust_ms on, the host's later sessions with a random ISID are recognised too.
 * @tasks: begun and not ended. Until they have ended, the LUN gets no other volume.
 * @buffer_bytes, barriers, depth: for the transport.
 * @space_level: the PoolSpace.level of which the initiator was told, at @space_told_ms.
 */
struct scsi_nexus {
	struct sdt_nexus nexus;
	struct sdt_unit *unit;
	struct scsi_session *session;
	unsigned attentions; /* a bit per enum scsi_attention */

	unsigned lun, holds, tasks, barriers, depth;
	uint32_t epoch;
	uint64_t buffer_bytes;
	uint64_t volume, contents; /* as the initiator knows them */
	bool present, suspended, used, replaced, identified, recognised, watching;
	uint64_t trust_ms;
	uint8_t space_level, next_copy;
	uint64_t space_told_ms;
	struct scsi_copy_result copies[SCSI_COPY_RESULTS];
};

struct scsi_session_ops {
	/* This node stopped serving the LUN. */
	void (*lost)(struct scsi_nexus *nexus);
	/* Another initiator aborted the LUN's commands: those that await data must not run. */
	void (*preempted)(struct scsi_nexus *nexus);
	/* The last hold has ended. */
	void (*released)(struct scsi_session *session);
};

/**
 * struct scsi_session - an I_T nexus.
 * @host, port: the initiator's name, alone and with its ISID; in lower case.
 * @luns: as many as the target has slots; NULL where there never was a volume.
 * @luns_changed: a unit attention, which any one LUN reports.
 * @lun_changes: counts them.
 * @used_luns: how many have had commands. With one, waiting for it holds up nothing else.
 * @unsettled: a LUN waits for commands or for a time; call scsi_session_update() again.
 */
struct scsi_session {
	struct sdt_conn *conn;
	struct sdt_target *target;
	const struct scsi_session_ops *ops;
	struct ash_list link; /* in target->sessions, while active */
	char host[SDT_NAME_MAX + 1], port[SDT_INITIATOR_BYTES];
	struct scsi_nexus **luns;
	unsigned lun_changes, used_luns, holds;
	bool active, luns_changed, unsettled, random_isid;
};

enum scsi_direction { SCSI_NO_DATA, SCSI_DATA_IN, SCSI_DATA_OUT };

struct scsi_command;

/**
 * struct scsi_task - one command.
 * @offered_bytes: how much data the initiator is prepared to send.
 * @done: called once, possibly before scsi_task_execute() returns.
 * @transfer_bytes: what the CDB asks to transfer; after @done, the Data-In bytes in @buffer.
 * @receive_bytes: the Data-Out bytes to put in @buffer before executing.
 * @buffer_bytes: the size of @buffer that the transport must provide; may be 0.
 * @fenced: this node lost the volume. @status must not be sent.
 */
struct scsi_task {
	/* The transport sets these. */
	const uint8_t *cdb; /* 16 bytes */
	uint32_t offered_bytes;
	uint8_t *buffer;
	void (*done)(struct scsi_task *task);

	struct scsi_session *session;
	struct scsi_nexus *nexus; /* NULL if the LUN had no volume when the task began */
	enum scsi_direction direction;
	uint32_t transfer_bytes, receive_bytes, buffer_bytes;
	uint8_t status;
	uint8_t sense[SCSI_SENSE_BYTES]; /* with SCSI_CHECK_CONDITION */
	bool fenced;

	const struct scsi_command *command;
	uint32_t epoch; /* of @nexus, when the task was prepared */
	struct sdt_cmd cmd;
};

static inline void scsi_attention_raise(struct scsi_nexus *nexus, enum scsi_attention attention)
{
	nexus->attentions |= 1u << attention;
}

void scsi_attention_notice(struct scsi_nexus *nexus, enum sdt_pr_notice notice);

/* ---------------------------------------------------------------- sessions */

/* @conn is bound to a target. An older session of the same initiator port ends, and is closed. */
void scsi_session_begin(struct scsi_session *session, struct sdt_conn *conn, uint64_t isid,
			const struct scsi_session_ops *ops);
/* Follows the target's units: all of them, or the one at @lun. */
void scsi_session_update(struct scsi_session *session);
void scsi_session_update_lun(struct scsi_session *session, unsigned lun);
/* Aborts its commands. Accepts an ended or zeroed session. */
void scsi_session_end(struct scsi_session *session);
/* Once it has ended, and has neither tasks nor holds. */
void scsi_session_free(struct scsi_session *session);
/* @lun: as in SAM. NULL unless it has a volume, or tasks for one that was removed. */
struct scsi_nexus *scsi_session_find(const struct scsi_session *session, uint64_t lun);
/* The LUNs that have a volume, in order. @previous: NULL for the first. */
struct scsi_nexus *scsi_session_next(const struct scsi_session *session,
				     const struct scsi_nexus *previous);
/* The sense data that tells an initiator to send REPORT LUNS. */
void scsi_sense_luns_changed(uint8_t sense[SCSI_SENSE_BYTES]);

/* For another LUN's command: keeps @nexus allocated, and from beginning again once it has ended. */
void scsi_nexus_hold(struct scsi_nexus *nexus);
void scsi_nexus_put(struct scsi_nexus *nexus);

/* ---------------------------------------------------------------- tasks */

/* Needs @task->cdb. */
void scsi_task_begin(struct scsi_task *task, struct scsi_session *session, uint64_t lun);
void scsi_task_end(struct scsi_task *task);
/* Its logical unit cannot take it now, but probably soon. It must not be prepared or executed. */
bool scsi_task_is_blocked(const struct scsi_task *task);
/* Its logical unit was lost after it was prepared. It must not be executed. */
bool scsi_task_is_stale(const struct scsi_task *task);
/* Ends a blocked or stale task with the reason. @started: it may have had an effect. */
void scsi_task_turn_away(struct scsi_task *task, bool started);
/* The status with which that asks the initiator to try again. */
enum scsi_status scsi_task_busy_status(const struct scsi_task *task, bool started);
/* It is executing a copy, and waits for another logical unit that makes no progress. */
bool scsi_copy_is_stalled(const struct scsi_task *task);
/* False: the task has failed, with @status and without a transfer. */
bool scsi_task_prepare(struct scsi_task *task);
void scsi_task_execute(struct scsi_task *task);
/* Ends a prepared task with @status instead. */
void scsi_task_refuse(struct scsi_task *task, enum scsi_status status);
/* Instead of scsi_task_prepare(), for an unsupported task attribute. */
void scsi_task_refuse_attribute(struct scsi_task *task);
/* Ends a prepared task because part of its data was lost in transit. The initiator retries it. */
void scsi_task_lose_data(struct scsi_task *task);

#endif
