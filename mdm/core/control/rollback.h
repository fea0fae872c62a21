/* SPDX-License-Identifier: MIT */
/*
 * Applies the test of descent (common/map/descent.h) to the disks that SDSs find.
 *
 * A device rewrites its label within a second of any change, and heartbeats report the label's
 * sequence number once it is durable. A disk that later shows a lower number is an older image.
 * The leader keeps the numbers in memory; with ASH_GATE_ROLLBACK_DETECTION it also replicates them.
 * A single MDM can be reverted together with a disk, so it also leaves the numbers with the SDSs.
 */
#ifndef ASHLAR_MDM_CORE_ROLLBACK_H
#define ASHLAR_MDM_CORE_ROLLBACK_H

#include "common/map/descent.h"
#include "mdm/core/control/control.h"

/* The test alone. @seq: the last sequence number that @dev has reported; 0 compares only opens. */
enum ash_descent rollback_descent(const Pb__Device *dev, uint64_t seq,
				  const Pb__FoundDevice *found);

void rollback_heard(struct mdm_service *svc, const Pb__Device *dev, const Pb__DeviceStats *stats);
/* Takes the numbers that a registering SDS has kept, and fails devices that they prove older. */
void rollback_witnessed(struct mdm_service *svc, const Pb__SdsRegister *r);
/* Replicates the numbers that come with the joins of @batch. Call it before proposing @batch. */
void rollback_before_joins(struct mdm_service *svc, const Pb__CmdPgBatch *batch);

/*
 * ASH_E_DENIED, and an event, if the disk that the SDS of @s has found fails the test of descent.
 * ASH_E_STALE if the report is overtaken, or has to be repeated.
 */
struct ash_error rollback_check(struct mdm_session *s, const Pb__FoundDevice *found);
/* Whether this leader has let the running SDS open @dev, and has yet to hear the outcome. */
bool rollback_is_opening(const struct mdm_service *svc, const Pb__Device *dev);
/* Accepting gives up other replicas, so it needs a refused image that can then be opened. */
struct ash_error rollback_check_accept(const struct mdm_service *svc, const Pb__Device *dev);
/* Refuses while accepting @dev would discard a replica that went down with it and may be intact. */
struct ash_error rollback_check_discarded(struct mdm_service *svc, const Pb__Device *dev);

enum rollback_rank {
	ROLLBACK_UNDECIDED,
	ROLLBACK_DISPLACES, /* the applicant has a current disk, and the SDS no device up */
	ROLLBACK_OUTDATED,  /* it has only older images, and the SDS has a device up */
};

/* Compares the disks of the applicant @r with those of the process that is registered as @sds. */
enum rollback_rank rollback_rank(struct mdm_service *svc, const Pb__Sds *sds,
				 const Pb__SdsRegister *r);

/* Whether @r lists a disk of @sds, and all such disks pass the test of descent. */
bool rollback_disks_descend(struct mdm_service *svc, const Pb__Sds *sds, const Pb__SdsRegister *r);
bool rollback_has_device_up(const struct mdm_state *st, const Pb__Sds *sds);

/* Raises an event if @sds has registered at another address than @before, as a clone would. */
void rollback_note_address(struct mdm_service *svc, const Pb__Sds *sds, const char *before);
/* Adds a health reason and returns true while @dev is down because its disk was refused. */
bool rollback_add_reason(const struct mdm_service *svc, const Pb__Device *dev, Pb__QueryReply *q);

#endif
