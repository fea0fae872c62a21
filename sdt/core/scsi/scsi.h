/* SPDX-License-Identifier: MIT */
/*
 * A SCSI disk (SPC-4, SBC-3) at LUN 0, on top of a logical unit. A transport prepares each task,
 * which tells it what data to move, then executes it. It also orders the tasks.
 *
 * Context: one reactor.
 */
#ifndef ASHLAR_SDT_CORE_SCSI_SCSI_H
#define ASHLAR_SDT_CORE_SCSI_SCSI_H

#include "sdt/core/lu/lu.h"
#include "sdt/core/node/node.h"

#define SCSI_TRANSFER_MAX_BYTES (4u << 20)
#define SCSI_SENSE_BYTES 18
#define SCSI_PORT_GROUP 1 /* all portals of all nodes form one target port */

enum scsi_status {
	SCSI_GOOD = 0x00,
	SCSI_CHECK_CONDITION = 0x02,
	SCSI_RESERVATION_CONFLICT = 0x18,
	SCSI_TASK_ABORTED = 0x40,
};

/* Unit attentions, most urgent first. */
enum scsi_attention {
	SCSI_UA_POWER_ON,
	SCSI_UA_RESET,
	SCSI_UA_RESERVATIONS_PREEMPTED,
	SCSI_UA_RESERVATIONS_RELEASED,
	SCSI_UA_REGISTRATIONS_PREEMPTED,
	SCSI_UA_CAPACITY_CHANGED,
	SCSI_UA_MEDIUM_CHANGED,
};

/* An I_T nexus. */
struct scsi_nexus {
	struct sdt_nexus nexus;
	const struct sdt_unit *unit;
	unsigned attentions; /* a bit per enum scsi_attention */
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
 * @fenced: this node lost the volume. The transport closes the connection and sends no status.
 */
struct scsi_task {
	/* The transport sets these. */
	struct scsi_nexus *nexus;
	const uint8_t *cdb; /* 16 bytes */
	uint64_t lun;
	uint32_t offered_bytes;
	uint8_t *buffer;
	void (*done)(struct scsi_task *task);

	enum scsi_direction direction;
	uint32_t transfer_bytes, receive_bytes, buffer_bytes;
	uint8_t status;
	uint8_t sense[SCSI_SENSE_BYTES]; /* with SCSI_CHECK_CONDITION */
	bool fenced;

	const struct scsi_command *command;
	struct sdt_cmd cmd;
};

static inline void scsi_attention_raise(struct scsi_nexus *nexus, enum scsi_attention attention)
{
	nexus->attentions |= 1u << attention;
}

void scsi_attention_notice(struct scsi_nexus *nexus, enum sdt_pr_notice notice);

/* Both need an active nexus. False: the task has failed, with @status and without a transfer. */
bool scsi_task_prepare(struct scsi_task *task);
void scsi_task_execute(struct scsi_task *task);
/* Ends a prepared task with @status instead. */
void scsi_task_refuse(struct scsi_task *task, enum scsi_status status);
/* Instead of scsi_task_prepare(), for an unsupported task attribute. */
void scsi_task_refuse_attribute(struct scsi_task *task);
/* Ends a prepared task because part of its data was lost in transit. The initiator retries it. */
void scsi_task_lose_data(struct scsi_task *task);

#endif
