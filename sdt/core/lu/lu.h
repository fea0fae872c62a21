/* SPDX-License-Identifier: MIT */
/*
 * A logical unit: a volume as SCSI and NVMe both see it, on the node that owns it.
 *
 * - Every change is durable when it completes. A cache flush on the next owner could not cover this
 *   owner's writes, so protocols report that there is no volatile write cache.
 * - Compare-and-write excludes every overlapping command. So does a change that was aborted, or
 *   whose nexus ended, while it was in flight: a retry cannot be overtaken by the original.
 * - Reservations are stored in a companion volume before they take effect. A reservation command
 *   completes only after the I/O that it excludes has drained.
 * - A deposed owner never answers from stale reservations: reports and conflicts are confirmed by
 *   reading the companion volume, which fails once this node is fenced.
 *
 * Context: one reactor. The caller owns all structures. Only reservation commands and copies
 * allocate.
 */
#ifndef ASHLAR_SDT_CORE_LU_LU_H
#define ASHLAR_SDT_CORE_LU_LU_H

#include "common/base/list.h"
#include "common/port/port.h"
#include "sdc/export/export.h"
#include "sdt/core/lu/hosts.h"
#include "sdt/core/lu/reservations.h"
#include "sdt/core/lu/store.h"

#define SDT_SECTOR_BYTES 512u
/* The companion volume's size. It starts as zeros and is opened read-write. */
#define SDT_STORE_BYTES (1u << 20)
/* The longest compare-and-write to advertise: a longer write could be torn by a takeover. */
#define SDT_ATOMIC_BYTES SDT_SECTOR_BYTES
/* The longest deallocation to advertise. A longer one runs in such steps, so it can be aborted. */
#define SDT_DEALLOCATE_BYTES (512u << 20)

struct sdt_copy;
struct sdt_lu;
struct sdt_nexus;

enum sdt_op {
	SDT_READ,
	SDT_WRITE,
	SDT_FLUSH,	       /* has nothing to write, but is subject to reservations */
	SDT_DEALLOCATE,	       /* @ranges, which then read as zeros */
	SDT_WRITE_ZEROES,      /* deallocates too, unless @no_unmap */
	SDT_WRITE_SAME,	       /* repeats the first sector of @data */
	SDT_COMPARE,	       /* reads into @scratch; compares with @expected unless it is NULL */
	SDT_COMPARE_AND_WRITE, /* the same, then writes @data */
	SDT_ALLOCATION,	       /* fills @extents, for up to 1 GiB of the range */
	SDT_PR_IN,	       /* lu->pr is current during @done */
	SDT_PR_OUT,	       /* @pr */
	SDT_COPY,	       /* @segments, in order; holes stay holes */
	SDT_COPY_ANCHOR,       /* private */
};

struct sdt_range {
	uint64_t offset, bytes;
};

/* The nexuses are active at submission, and may be of other units. The ranges may overlap. */
struct sdt_segment {
	struct sdt_nexus *from, *to;
	uint64_t from_offset, to_offset, bytes;
};

/**
 * struct sdt_cmd - one command. It and its memory are held until @done.
 * @offset, bytes: multiples of 512. An empty range succeeds if it lies within the volume.
 * @data: @bytes long. For SDT_WRITE_SAME it is @data_bytes long, a multiple of 512, and the core
 *        fills it with copies of its first sector; 64 KiB or more is efficient.
 * @done: called once, never before sdt_cmd_submit() returns. May submit, end the nexus and free
 *        the command. @status is 0, an error of sdt_pr_apply(), or:
 *        -EBADE     reservation conflict
 *        -EILSEQ    miscompare, first at byte @mismatch of the range
 *        -ERANGE    beyond the end of the volume
 *        -EINVAL    not sector-aligned
 *        -EROFS, -ENOSPC, -EIO
 *        -ENODATA   a copy could not read its source
 *        -ENOLINK   a copy was aborted through another of its nexuses, or lost that unit
 *        -ECANCELED aborted, or its nexus ended; it may have been executed
 *        -ESHUTDOWN this node was fenced: send no status and close the connection
 */
struct sdt_cmd {
	uint8_t op; /* enum sdt_op */
	bool no_unmap;
	uint64_t offset, bytes;
	uint8_t *data;
	uint32_t data_bytes;
	const uint8_t *expected;
	uint8_t *scratch;
	const struct sdt_range *ranges;
	unsigned range_count;
	const struct sdt_segment *segments;
	unsigned segment_count;
	struct sdt_pr_request pr;
	void (*done)(struct sdt_cmd *cmd, int status);

	/* Results, valid during @done. */
	uint64_t mismatch;
	const struct sdc_extent *extents;
	unsigned extent_count;
	unsigned segments_done;
	unsigned failed_segment; /* above @segments_done if the copy was refused as a whole */
	uint64_t copied_bytes;

	/* Private; needs no initialisation. */
	struct sdt_nexus *nexus;
	struct ash_list link;	    /* in lu->commands */
	struct ash_list queue_link; /* in the queue that it waits in */
	uint64_t sequence;
	uint64_t progress; /* bytes issued, of the command or of ranges[range_at] */
	unsigned range_at;
	uint32_t losses; /* the export's when it started */
	uint64_t lock_start, lock_end;
	uint8_t stage;
	bool exclusive, aborted;
	bool urgent; /* goes ahead of the I/O that waits for a QoS limit */
	int status;
	struct sdc_request req;
	struct sdt_copy *copy;
};

/* None of these is called after the nexus has ended. Each may end its own nexus, but no other. */
struct sdt_nexus_ops {
	/* The unit is no longer served here, and the nexus has been ended. */
	void (*lost)(struct sdt_nexus *nexus);
	/* lu->data->size_bytes or lu->data->read_only changed. */
	void (*changed)(struct sdt_nexus *nexus);
	/*
	 * Another initiator changed the reservations. @aborted: by PREEMPT AND ABORT. The core has
	 * then aborted the submitted commands, and the protocol drops those that still await data.
	 */
	void (*notice)(struct sdt_nexus *nexus, enum sdt_pr_notice notice, bool aborted);
};

/*
 * An iSCSI session or an NVMe controller. Read-only for protocols. It stays allocated until it has
 * ended and @in_flight is 0; @in_flight is decremented before a command's @done is called.
 */
struct sdt_nexus {
	struct sdt_lu *lu;
	const struct sdt_nexus_ops *ops;
	struct ash_list link; /* in lu->nexuses */
	char initiator[SDT_INITIATOR_BYTES];
	uint32_t in_flight;
	bool active;
	bool may_read, may_write; /* under the persistent reservation */
};

/* Waits for commands; see sdt_lu_drain(). */
struct sdt_drain {
	void (*done)(struct sdt_drain *drain);
	bool aborted_only; /* other commands do not count */

	struct ash_list link;
	const struct sdt_nexus *nexus;
	uint64_t before;
};

struct sdt_lu_events {
	/*
	 * The result of sdt_lu_start(): 0, an I/O error, -ENOMEM, or -EBADMSG if the reservations
	 * are damaged or have a newer format. After an error, stop the unit.
	 */
	void (*started)(struct sdt_lu *lu, int status);
	/* A served unit lost one of its exports and has ended every nexus. Stop it. May be NULL. */
	void (*lost)(struct sdt_lu *lu);
	/* Nothing is in flight. The exports may be closed, and the unit freed or started again. */
	void (*stopped)(struct sdt_lu *lu);
};

/* Completed commands since sdt_lu_init(). */
struct sdt_lu_stats {
	uint64_t reads, writes, read_bytes, write_bytes, deallocations;
	uint64_t compare_and_writes, miscompares, conflicts, reservation_changes, aborts, errors;
};

enum sdt_lu_state { SDT_LU_STOPPED, SDT_LU_STARTING, SDT_LU_SERVING, SDT_LU_LOST, SDT_LU_STOPPING };

struct sdt_lu {
	/* Read-only for protocols and the daemon. */
	enum sdt_lu_state state;
	struct sdc_export *data; /* size_bytes and read_only */
	struct sdt_pr_state pr;
	struct ash_list nexuses;
	struct sdt_lu_stats stats;
	const struct sdt_nexus *reserved_by; /* RESERVE(6) */

	/* Private. */
	struct ash_port *port;
	const struct sdt_lu_events *events;
	struct sdc_session session;
	struct sdt_store store;
	struct sdt_pr_state saving;
	struct sdt_hosts hosts;
	struct ash_list commands;  /* all, in submission order */
	struct ash_list blocked;   /* by a range lock */
	struct ash_list reserving; /* need the companion volume; the first is active */
	struct ash_list finished;  /* completed from @task */
	struct ash_list drains;
	struct ash_list copies; /* wait for their turn */
	unsigned copies_running;
	uint64_t sequence;
	uint32_t exclusive_count;
	struct ash_task task;
	bool task_posted;
	bool report_started, report_lost;
	int start_status;
};

/* For the daemon. Every event comes from a later turn, in which it may call any of these. */

void sdt_lu_init(struct sdt_lu *lu, struct ash_port *port, const struct sdt_lu_events *events);
/*
 * Loads the reservations. Both exports must be served, and the previous owner must already be
 * fenced from both.
 */
void sdt_lu_start(struct sdt_lu *lu, struct sdc_export *data, struct sdc_export *companion);
/* In any state but stopped. Ends every nexus, calling its lost(), and waits for I/O in flight. */
void sdt_lu_stop(struct sdt_lu *lu);

static inline bool sdt_lu_serving(const struct sdt_lu *lu)
{
	return lu->state == SDT_LU_SERVING;
}

/* For protocols. */

/*
 * @lu must be serving. Registrations belong to @initiator, whichever node or portal it uses, so all
 * portals must form one SCSI target port. A nexus may begin again once it has nothing in flight.
 */
void sdt_nexus_begin(struct sdt_nexus *nexus, struct sdt_lu *lu, const char *initiator,
		     const struct sdt_nexus_ops *ops);
/* Aborts its commands and releases its RESERVE(6). Accepts an ended or zeroed nexus. */
void sdt_nexus_end(struct sdt_nexus *nexus);
/* For commands that the protocol answers itself, or before it fetches a write's data. */
bool sdt_nexus_allows(const struct sdt_nexus *nexus, enum sdt_access access);
/* RESERVE(6) and RELEASE(6), which end with the nexus. Return: 0 or -EBADE. */
int sdt_nexus_reserve(struct sdt_nexus *nexus);
int sdt_nexus_release(struct sdt_nexus *nexus);

/* @nexus must be active. Checks the range, write protection and reservations. */
void sdt_cmd_submit(struct sdt_nexus *nexus, struct sdt_cmd *cmd);
/* A submitted command completes with -ECANCELED, once the I/O that has left the node has ended. */
void sdt_cmd_abort(struct sdt_cmd *cmd);
void sdt_nexus_abort(struct sdt_nexus *nexus);
/* Aborts the commands of every nexus and releases RESERVE(6). Persistent reservations stay. */
void sdt_lu_reset(struct sdt_lu *lu);
/*
 * Calls @drain->done, from a later turn, when every command submitted so far through @nexus (NULL:
 * through any) has completed. It cannot be cancelled, and precedes the stopped event.
 */
void sdt_lu_drain(struct sdt_lu *lu, const struct sdt_nexus *nexus, struct sdt_drain *drain);

#endif
