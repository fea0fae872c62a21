/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_SDT_CORE_SCSI_SCSI_INT_H
#define ASHLAR_SDT_CORE_SCSI_SCSI_INT_H

#include <sys/param.h>

#include "sdt/core/scsi/bytes.h"
#include "sdt/core/scsi/scsi.h"

#define SCSI_REPLY_BYTES 4096u
#define SCSI_WRITE_SAME_MAX_SECTORS 32768u
#define SCSI_UNMAP_MAX_SECTORS (SDT_DEALLOCATE_BYTES / SDT_SECTOR_BYTES)
#define SCSI_UNMAP_MAX_RANGES 256u
#define SCSI_THRESHOLD_EXPONENT 11 /* space is counted in chunks */
#define SCSI_THRESHOLD_PAGE 0x1c
#define SCSI_THRESHOLD_SUBPAGE 0x02
#define SCSI_THRESHOLD_PAGE_BYTES 32

/* Sense key, additional sense code and qualifier. */
enum scsi_sense {
	SENSE_NONE = 0,
	SENSE_OFFLINE = 0x020412,
	SENSE_WRITE_ERROR = 0x030c00,
	SENSE_READ_ERROR = 0x031100,
	SENSE_INTERNAL_FAILURE = 0x044400,
	SENSE_INVALID_INFORMATION_UNIT = 0x050e03,
	SENSE_PARAMETER_LIST_LENGTH = 0x051a00,
	SENSE_INVALID_OPCODE = 0x052000,
	SENSE_LBA_OUT_OF_RANGE = 0x052100,
	SENSE_INVALID_FIELD_IN_CDB = 0x052400,
	SENSE_LUN_NOT_SUPPORTED = 0x052500,
	SENSE_INVALID_PARAMETER = 0x052600,
	SENSE_INVALID_RELEASE = 0x052604,
	SENSE_SAVING_NOT_SUPPORTED = 0x053900,
	SENSE_INVALID_MESSAGE = 0x054900,
	SENSE_NO_REGISTRATION_RESOURCES = 0x055504,
	SENSE_SOFT_THRESHOLD = 0x063807,
	SENSE_LUNS_CHANGED = 0x063f0e,
	SENSE_WRITE_PROTECTED = 0x072700,
	SENSE_SPACE_ALLOCATION_FAILED = 0x072707,
	SENSE_PROTOCOL_CRC_ERROR = 0x0b4705,
	SENSE_MISCOMPARE = 0x0e1d00,
};

enum {
	SCSI_HAS_ACTION = 1,  /* usage[1] holds the service action */
	SCSI_ALWAYS = 2,      /* runs for any LUN and despite unit attentions and reservations */
	SCSI_OWN_ACCESS = 4,  /* the logical unit checks reservations */
	SCSI_READ_ACCESS = 8, /* without these three: SDT_ACCESS_STATUS */
	SCSI_WRITE_ACCESS = 16,
};

/**
 * struct scsi_command
 * @usage: the opcode, the service action, and the CDB bits that are evaluated.
 * @length_at, length_bytes: the CDB's allocation length, if it returns parameter data. The buffer
 *	then has SCSI_REPLY_BYTES, unless @prepare asks for more, and is zeroed.
 * @prepare: checks the CDB and sets the sizes. May be NULL.
 * @execute: ends with scsi_end(), scsi_reply() or scsi_submit().
 */
struct scsi_command {
	uint8_t usage[16];
	uint8_t flags, length_at, length_bytes;
	enum scsi_sense (*prepare)(struct scsi_task *task);
	void (*execute)(struct scsi_task *task);
};

static inline unsigned scsi_cdb_bytes(uint8_t opcode)
{
	return opcode < 0x20 ? 6 : opcode < 0x80 ? 10 : opcode < 0xa0 ? 16 : 12;
}

/* Only commands with SCSI_ALWAYS are executed without it. */
static inline bool scsi_has_volume(const struct scsi_task *task)
{
	return task->nexus && task->nexus->present;
}

static inline struct sdt_lu *scsi_lu(const struct scsi_task *task)
{
	return task->nexus->nexus.lu;
}

static inline const Pb__Publication *scsi_publication(const struct scsi_task *task)
{
	return task->nexus->unit->pub;
}

static inline uint64_t scsi_sectors(const struct scsi_task *task)
{
	return scsi_lu(task)->data->size_bytes / SDT_SECTOR_BYTES;
}

static inline struct scsi_task *scsi_task_of(struct sdt_cmd *cmd)
{
	return ash_container_of(cmd, struct scsi_task, cmd);
}

/* task.c */
void scsi_end(struct scsi_task *task, enum scsi_sense sense);
/* Ends the task with INVALID FIELD IN CDB, pointing at @byte. */
void scsi_end_invalid(struct scsi_task *task, uint8_t byte);
/* Returns the first @bytes of the buffer, or as many as the initiator allows. */
void scsi_reply(struct scsi_task *task, size_t bytes);
/* These set the outcome, and leave the call of @task->done to the caller. */
void scsi_set_sense(struct scsi_task *task, unsigned sense);
void scsi_set_status(struct scsi_task *task, int status);
/* Ends the task with a status of the logical unit. */
void scsi_complete(struct sdt_cmd *cmd, int status);
void scsi_submit(struct scsi_task *task, enum sdt_op op,
		 void (*done)(struct sdt_cmd *cmd, int status));
/* For commands that need exactly @bytes of Data-Out. */
enum scsi_sense scsi_expect(struct scsi_task *task, uint32_t bytes);
void scsi_request_sense(struct scsi_task *task);

/* commands.c. NULL: *@ret_sense says why. */
const struct scsi_command *scsi_command_find(const uint8_t *cdb, enum scsi_sense *ret_sense);

/* block.c */
enum scsi_sense scsi_prepare_read(struct scsi_task *task);
enum scsi_sense scsi_prepare_write(struct scsi_task *task);
enum scsi_sense scsi_prepare_verify(struct scsi_task *task);
enum scsi_sense scsi_prepare_range(struct scsi_task *task);
enum scsi_sense scsi_prepare_write_same(struct scsi_task *task);
enum scsi_sense scsi_prepare_compare_and_write(struct scsi_task *task);
enum scsi_sense scsi_prepare_unmap(struct scsi_task *task);
enum scsi_sense scsi_prepare_read_capacity10(struct scsi_task *task);
void scsi_read(struct scsi_task *task);
void scsi_write(struct scsi_task *task);
void scsi_verify(struct scsi_task *task);
void scsi_synchronize(struct scsi_task *task);
void scsi_write_same(struct scsi_task *task);
void scsi_compare_and_write(struct scsi_task *task);
void scsi_unmap(struct scsi_task *task);
void scsi_get_lba_status(struct scsi_task *task);
void scsi_read_capacity10(struct scsi_task *task);
void scsi_read_capacity16(struct scsi_task *task);

/* copy.c */
enum scsi_sense scsi_prepare_copy(struct scsi_task *task);
void scsi_copy(struct scsi_task *task);
void scsi_copy_status(struct scsi_task *task);
void scsi_copy_parameters(struct scsi_task *task);
/* Fills the Third-party Copy VPD page. Return: its size. */
size_t scsi_copy_page(const Pb__Publication *pub, uint8_t *page);

/* thresholds.c */
/* For a command that may allocate space: the unit attention, if one is due. */
enum scsi_sense scsi_space_attention(struct scsi_task *task);
void scsi_threshold_page(const struct scsi_task *task, uint8_t page[SCSI_THRESHOLD_PAGE_BYTES]);
void scsi_log_sense(struct scsi_task *task);

/* inquiry.c */
/* Whether @designator, with its header, is the logical unit's NAA identifier. */
bool scsi_designates(const Pb__Publication *pub, const uint8_t *designator);
void scsi_inquiry(struct scsi_task *task);

/* session.c */
/* The initiator has read the standard INQUIRY data, as it does when it sets up a device. */
void scsi_nexus_identified(struct scsi_nexus *nexus);
enum scsi_sense scsi_prepare_report_luns(struct scsi_task *task);
void scsi_report_luns(struct scsi_task *task);

/* mode.c */
void scsi_mode_sense(struct scsi_task *task);
enum scsi_sense scsi_prepare_mode_select(struct scsi_task *task);
void scsi_mode_select(struct scsi_task *task);

/* reserve.c */
enum scsi_sense scsi_prepare_reserve_in(struct scsi_task *task);
enum scsi_sense scsi_prepare_reserve_out(struct scsi_task *task);
void scsi_reserve_in(struct scsi_task *task);
void scsi_reserve_out(struct scsi_task *task);
void scsi_reserve(struct scsi_task *task);
void scsi_release(struct scsi_task *task);

#endif
