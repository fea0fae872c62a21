/* SPDX-License-Identifier: MIT */
/* The replicas of an unavailable PG that went down in the same outage. */
#ifndef ASHLAR_MDM_CORE_STATE_OUTAGE_SET_H
#define ASHLAR_MDM_CORE_STATE_OUTAGE_SET_H

#include "mdm/core/state/state.h"

struct mdm_outage_set {
	unsigned count;
	uint64_t device[ASH_ROW_REPLICAS_MAX];
};

/*
 * The last in-sync replicas. If that is one disk without a volatile cache, and it crashed before it
 * had recorded the checksums of earlier writes, also the volatile replicas that left just before.
 */
struct mdm_outage_set mdm_outage_set(const struct mdm_state *st, const struct mdm_row *row);

/* Whether the PG is unavailable, and @device is in its last in-sync set. */
static inline bool mdm_outage_awaits(const struct mdm_row *row, uint64_t device)
{
	for (unsigned i = 0; !row->primary && i < row->last_count; i++)
		if (row->last[i] == device)
			return true;
	return false;
}

/* What has become of a replica's device since the outage. The least is best. */
enum mdm_past {
	MDM_PAST_STAYED,
	MDM_PAST_RESTARTED,
	MDM_PAST_MIXED, /* it has no volatile cache, but another replica of the outage has */
	MDM_PAST_COLD,
};

/* A crash hides the loss of the journal's last block. Only another replica can redo its changes. */
enum mdm_crash {
	MDM_CRASH_NONE,
	MDM_CRASH_PROCESS,
	MDM_CRASH_POWER, /* of its server, or its disk was away */
};

/* What has happened to @dev since it held @r. */
enum mdm_crash mdm_replica_crash(const Pb__Device *dev, const struct mdm_replica *r);

struct mdm_candidate {
	uint64_t device; /* 0: no member of the last in-sync set is up */
	enum mdm_past past;
	bool salvaged; /* so it may lack flushed writes, as do all other members that are up */
	enum mdm_crash crash;
	bool alone; /* no other member is up that has all flushed writes */
};

/* The replica from which an unavailable PG would continue. Of equals it is the old primary. */
struct mdm_candidate mdm_outage_candidate(const struct mdm_state *st, const struct mdm_row *row);
/* Whether the PG is unavailable only because its activation is delayed. */
bool mdm_outage_is_delayed(const struct mdm_state *st, const struct mdm_row *row);
/* A device of the outage set that is not up, or NULL. */
const Pb__Device *mdm_outage_missing(const struct mdm_state *st, const struct mdm_row *row);

/*
 * The stale replica on @device, if the PG is unavailable and no other stale one is as new. An
 * accepted loss would activate it. Otherwise NULL.
 */
const struct mdm_replica *mdm_outage_fallback(const struct mdm_row *row, uint64_t device);

#endif
