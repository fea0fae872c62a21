// SPDX-License-Identifier: MIT
#include "mdm/core/control/activation.h"

#include <stdio.h>
#include <sys/param.h>

#include "common/base/plural.h"
#include "common/base/switches.h"
#include "common/map/replicas.h"
#include "mdm/core/control/rollback.h"
#include "mdm/core/state/outage_set.h"
#include "mdm/core/state/reasons.h"

#define WAIT_MS 5000	    /* for the rest of a last in-sync set, once one of it is up */
#define COLD_WAIT_MS 300000 /* at most; a long grace period must not prolong an outage */

/* When the first member came back. The records lag behind the map by up to a tick. */
static uint64_t first_return_ns(const struct mdm_service *svc, const struct mdm_row *row,
				uint64_t now)
{
	uint64_t first = now;

	for (unsigned i = 0; i < row->last_count; i++) {
		const struct svc_dev *d = ash_htab_get(&svc->devs, row->last[i]);

		if (d && d->usable)
			first = MIN(first, d->usable_since_ns);
	}
	return first;
}

static uint64_t grace_ns(const struct mdm_service *svc, const Pb__Device *dev)
{
	return mdm_pool(svc->st, dev->pool)->rebuild_grace_ms * SVC_MS;
}

/* In maintenance an SDS may stay away for long, but this PG's clients have waited since @since. */
static uint64_t lost_ns(const struct mdm_service *svc, const Pb__Device *dev, uint64_t since,
			uint64_t now)
{
	const struct svc_dev *d = ash_htab_get(&svc->devs, dev->id);

	if (dev->state == PB__DEVICE_STATE__DEVICE_FAILED)
		return 0;
	if (mdm_is_away(svc->st, dev->id))
		return since + grace_ns(svc, dev);
	return (d && d->gone_ns ? d->gone_ns : now) + grace_ns(svc, dev);
}

/*
 * Whether @best needs the missing @dev for a redo, and that may merely be slower to start: its
 * server may be booting too, or its SDS is opening it.
 */
static bool awaits_redo(const struct mdm_service *svc, const struct mdm_row *row,
			struct mdm_candidate best, const Pb__Device *dev)
{
	if (!best.alone || !best.crash || !mdm_outage_awaits(row, dev->id) ||
	    dev->state == PB__DEVICE_STATE__DEVICE_FAILED || !ASH_RULE(CRASH_WAIT))
		return false;
	return best.crash == MDM_CRASH_POWER || rollback_is_opening(svc, dev);
}

/* Below a write minimum, a lone replica could only serve reads, and those would prevent the redo.
 */
static uint64_t redo_wait_ns(const struct mdm_service *svc, const Pb__Device *dev)
{
	if (ash_pool_write_minimum(mdm_pool(svc->st, dev->pool)) > 1)
		return COLD_WAIT_MS * SVC_MS;
	return grace_ns(svc, dev);
}

/*
 * A replica that has lost its volatile cache may lack unflushed writes, and a missing member may
 * have them. That one is awaited until it counts as lost, as is one that may be a cold witness.
 * For a redo the grace period counts from the first return, since the power may have been off for
 * longer.
 */
uint64_t activation_due_ns(const struct mdm_service *svc, const struct mdm_row *row, uint64_t now)
{
	struct mdm_candidate best = mdm_outage_candidate(svc->st, row);
	struct mdm_outage_set set = mdm_outage_set(svc->st, row);
	uint64_t since = first_return_ns(svc, row, now), due = 0;

	for (unsigned i = 0; i < set.count; i++) {
		const Pb__Device *dev = mdm_device(svc->st, set.device[i]);

		if (dev && mdm_device_usable(svc->st, dev))
			continue;
		due = MAX(due, since + WAIT_MS * SVC_MS);
		if (dev && best.past >= MDM_PAST_MIXED)
			due = MAX(due, lost_ns(svc, dev, since, now));
		if (dev && awaits_redo(svc, row, best, dev))
			due = MAX(due, since + redo_wait_ns(svc, dev));
	}
	return best.salvaged ? due : MIN(due, since + COLD_WAIT_MS * SVC_MS);
}

/* Scripts search for "current copy" in @detail; see reasons.h. */
static void add_unavailable(Pb__QueryReply *q, const Pb__PoolStatus *s, const char *detail)
{
	mdm_reason_add(q, MDM_FAILED, "PG_UNAVAILABLE", "pool", s->name,
		       "%s \"%s\": %u PGs unavailable (%s)", mdm_pool_noun(s->name), s->name,
		       s->failed_pgs, detail);
}

static void tell_unavailable(Pb__QueryReply *q, const Pb__PoolStatus *s)
{
	char detail[96] = "no current copy available";

	if (s->delayed_pgs == s->failed_pgs)
		snprintf(detail, sizeof(detail), "a current copy is up, but not activated yet");
	else if (s->delayed_pgs)
		snprintf(detail, sizeof(detail), "no current copy available for %u of them",
			 s->failed_pgs - s->delayed_pgs);
	add_unavailable(q, s, detail);
	if (s->delayed_pgs == s->failed_pgs)
		mdm_reason_explain(q, ASH_CAUSE_ACTIVATION_DELAYED);
}

void activation_tell(struct mdm_service *svc, const Pb__Pool *pool, Pb__QueryReply *q,
		     Pb__PoolStatus *s)
{
	const struct mdm_rows *rows = mdm_rows(svc->st, pool->id);
	uint64_t now = svc_now(svc), last = now;
	const Pb__Device *awaited = NULL;
	char command[MDM_ACTIVATE_COMMAND_BYTES];
	bool several = false;

	if (mdm_dissenter(svc->st, pool->domain)) {
		add_unavailable(q, s, "the current copy is unknown until SDS_DISSENTS is settled");
		return;
	}
	for (const struct mdm_row *row = rows->row; row < rows->row + rows->pg_count; row++) {
		const Pb__Device *missing;

		if (!mdm_outage_is_delayed(svc->st, row))
			continue;
		s->delayed_pgs++;
		last = MAX(last, activation_due_ns(svc, row, now));
		missing = mdm_outage_missing(svc->st, row);
		several |= missing && awaited && missing != awaited;
		awaited = awaited ?: missing;
	}
	if (svc_serves(svc))
		s->activation_in_s = (uint32_t)howmany(last - now, 1000 * SVC_MS);
	tell_unavailable(q, s);
	if (!awaited)
		return;
	mdm_activate_command(svc->st, mdm_pool(svc->st, awaited->pool), command);
	mdm_reason_add_pool(q, MDM_WARNING, "ACTIVATION_DELAYED", s,
			    "%u PG%s delayed for device \"%s\"%s, which may have recent writes "
			    "that the replicas that are up lack; to continue now, run %s",
			    ASH_PLURAL(s->delayed_pgs), awaited->name, several ? " and others" : "",
			    command);
}
