/* SPDX-License-Identifier: MIT */
/*
 * Causes: what a program may conclude from a failure, error, event or health reason. The text
 * beside a cause is only for people. See docs/internals/causes.md.
 */
#ifndef ASHLAR_COMMON_BASE_CAUSE_H
#define ASHLAR_COMMON_BASE_CAUSE_H

#include <stdint.h>

/* Sent and stored: never renumber them. Treat an unknown one as ASH_CAUSE_OTHER. */
enum ash_cause {
	ASH_CAUSE_UNSTATED = 0, /* by an older release, or before the feature "causes" */
	ASH_CAUSE_OTHER = 1,

	/* Failures of devices and caches */
	ASH_CAUSE_METADATA_DAMAGED = 2, /* the disk opens only after `device accept-rollback` */
	ASH_CAUSE_CACHE_LOST = 3,	/* the device lacks its write-back cache */
	ASH_CAUSE_CACHE_DAMAGED = 4,	/* the same, until that cache is abandoned */
	ASH_CAUSE_DISK_IN_DOUBT = 5,	/* another disk may be at its path; also a health reason */

	/* Errors */
	ASH_CAUSE_REVOKED = 6,	      /* the caller's credentials */
	ASH_CAUSE_UNTRUSTED_MDM = 7,  /* the caller's CAs do not certify the MDM */
	ASH_CAUSE_VOLUME_MAPPED = 8,  /* so it cannot be deleted or reverted */
	ASH_CAUSE_SNAPSHOT_LIMIT = 9, /* of layers or volumes in a vtree */
	ASH_CAUSE_COUNT_LIMIT = 10,   /* another fixed maximum, which reveals no capacity */
	ASH_CAUSE_GUARANTEE_BUDGET = 11,
	ASH_CAUSE_TARGET_FULL = 12, /* the pool of a replication target */
	ASH_CAUSE_FORBIDDEN = 13,   /* to the caller's role or tenant */

	/* Notes on a change that has been committed */
	ASH_CAUSE_FENCE_PENDING = 14, /* some SDSs have yet to confirm it */
	ASH_CAUSE_SDS_NOT_UP = 15,    /* so the new device is not formatted yet */

	/* Events, and the abort of a drill */
	ASH_CAUSE_SDS_STARTED = 16, /* which has ended a cluster shutdown */
	ASH_CAUSE_REAL_FAILURE = 17,

	/* Health reasons */
	ASH_CAUSE_REINSTALLED = 18,	  /* the server of an SDS that is down seems to be */
	ASH_CAUSE_LACKS_SPACE = 19,	  /* for all of a rebuild */
	ASH_CAUSE_REVERTED_WITH_MDM = 20, /* the rollback can only be accepted */
	ASH_CAUSE_OLDER_IMAGE = 21,	  /* start the original, or accept the rollback */
	ASH_CAUSE_OLDER_OPENING = 22,	  /* start the original; the image cannot be accepted */
	ASH_CAUSE_ACTIVATION_DELAYED =
		23, /* each unavailable PG has a current replica that is up */

	/* More errors */
	ASH_CAUSE_MIGRATING = 24, /* only a migration is in the command's way */
	ASH_CAUSE_PURGING = 25,	  /* a purge is making room for the command, so repeat it */
};

enum ash_message_kind {
	ASH_MESSAGE_FAILURE,
	ASH_MESSAGE_ERROR,
	ASH_MESSAGE_NOTE,
	ASH_MESSAGE_EVENT,
	ASH_MESSAGE_ABORT,
	ASH_MESSAGE_REASON,
};

/* @stated, or without one the cause that an older release meant by @text. Never UNSTATED. */
enum ash_cause ash_cause_of(enum ash_message_kind kind, uint32_t stated, const char *text);

/* What this release sends. */
static inline uint32_t ash_cause_stated(enum ash_cause cause)
{
	return cause ? cause : ASH_CAUSE_OTHER;
}

#ifdef ASHLAR_TEST_SWITCHES
/* With ASHLAR_REWORD in the environment, changes every word of @text but for names and paths. */
void ash_reword(char *text);
#else
static inline void ash_reword(char *text)
{
}
#endif

#endif
