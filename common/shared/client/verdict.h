/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/* What a reply's status means for its request, shared by libashlar and the kernel module. Pure. */
#ifndef ASHLAR_COMMON_SHARED_CLIENT_VERDICT_H
#define ASHLAR_COMMON_SHARED_CLIENT_VERDICT_H

#ifdef __KERNEL__
#include <linux/errno.h>
#else
#include <errno.h>
#endif

#include "common/shared/wire_codec.h"

enum ash_verdict {
	ASH_VERDICT_SUCCESS,   /* read data still has to pass its checksums */
	ASH_VERDICT_STALE,     /* apply the row in the payload, then ash_retry_after_stale() */
	ASH_VERDICT_BACK_OFF,  /* retry after ash_retry_delay_ms() */
	ASH_VERDICT_NO_ROUTE,  /* back off and change the relay; mark set: raise the path number */
	ASH_VERDICT_FENCED,    /* the library closes the volume; the module asks its agent */
	ASH_VERDICT_CHECKSUM,  /* see ash_retry_after_mismatch() */
	ASH_VERDICT_FAILURE,   /* final: ash_status_errno() */
	ASH_VERDICT_VIOLATION, /* close the connection */
};

/* A decision is one of these, or a final result: 0 or -errno. */
enum { ASH_RETRY_NOW = 1, ASH_RETRY_LATER = 2 };

/* The application may be changing its buffer: after this many mismatches, use a private copy. */
#define ASH_MISMATCHES_BOUNCE 2
#define ASH_MISMATCHES_MAX 8

static inline enum ash_verdict ash_verdict_of(const struct ash_hdr *reply)
{
	switch (reply->status) {
	case ASH_ST_OK:
		return ASH_VERDICT_SUCCESS;
	case ASH_ST_STALE:
		return ASH_VERDICT_STALE;
	case ASH_ST_BEHIND:
	case ASH_ST_RETRY:
		return ASH_VERDICT_BACK_OFF;
	case ASH_ST_NO_ROUTE:
		return ASH_VERDICT_NO_ROUTE;
	case ASH_ST_NOT_MAPPED:
	case ASH_ST_FENCED:
		return ASH_VERDICT_FENCED;
	case ASH_ST_BADSUM:
		return reply->op == ASH_OP_WRITE ? ASH_VERDICT_CHECKSUM : ASH_VERDICT_BACK_OFF;
	case ASH_ST_NOSPACE:
	case ASH_ST_MEDIUM:
	case ASH_ST_INVALID:
	case ASH_ST_READ_ONLY:
		return ASH_VERDICT_FAILURE;
	default:
		return ASH_VERDICT_VIOLATION;
	}
}

/*
 * A READ_ONLY reply carries the SDS's map version. If that is older than the map in which the
 * client sees a writable mapping, the SDS has yet to learn of the change, and the request is
 * retried.
 */
static inline bool ash_read_only_is_stale(const struct ash_hdr *reply, bool writable,
					  uint64_t map_version)
{
	return reply->status == ASH_ST_READ_ONLY && writable && reply->mark &&
	       reply->mark < map_version;
}

/* @mismatches: checksum errors of this request, including the latest. */
static inline int ash_retry_after_mismatch(unsigned int mismatches)
{
	if (mismatches >= ASH_MISMATCHES_MAX)
		return -EIO;
	return mismatches == 1 ? ASH_RETRY_NOW : ASH_RETRY_LATER;
}

/* Without a newer row, an immediate retry would loop. A FLUSH belongs to no single row. */
static inline int ash_retry_after_stale(uint8_t op, uint64_t sent_gen, uint64_t known_gen)
{
	return op != ASH_OP_FLUSH && known_gen > sent_gen ? ASH_RETRY_NOW : ASH_RETRY_LATER;
}

/* Exponential backoff after @tries earlier delays. Add jitter. */
static inline uint32_t ash_retry_delay_ms(unsigned int tries)
{
	return tries < 8 ? 1U << tries : 250;
}

#endif
