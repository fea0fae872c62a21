// SPDX-License-Identifier: MIT
#include "mdm/core/leader/classes/overdraft.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/shared/guarantee.h"
#include "mdm/core/leader/leader.h"

/* Reports cover different intervals, and may describe the time before a minimum was lowered. */
#define LEAD_NS (30 * ASH_LIMIT_SECOND_NS)
/* A client's clock may run fast, and each piece of a split request is rounded up. */
#define EXCESS_PERCENT 5U

struct account {
	struct ash_allowance granted;
	uint64_t min_iops, since_ns;
	bool listed;
};

static bool is_overdrawn(struct account *a, const Pb__Volume *vol, uint64_t now)
{
	if (a->min_iops != vol->min_iops) {
		a->min_iops = vol->min_iops;
		a->since_ns = now;
		ash_bucket_set(&a->granted.used,
			       howmany(vol->min_iops * (100 + EXCESS_PERCENT), 100));
	}
	return ash_allowance_lead(&a->granted, now) > LEAD_NS;
}

static void count(struct mdm_service *svc, const Pb__Volume *vol, uint64_t units, uint64_t now)
{
	struct overdrafts *o = &svc->iostat.overdrafts;
	struct account *a = ash_htab_get(&o->accounts, vol->id);

	if (!a) {
		a = ash_xcalloc(1, sizeof(*a));
		if (ash_htab_put(&o->accounts, vol->id, a))
			abort();
	}
	if (is_overdrawn(a, vol, now) && !a->listed) {
		a->listed = true;
		o->overdrawn = ash_xrealloc(o->overdrawn, (o->count + 1) * sizeof(*o->overdrawn));
		o->overdrawn[o->count++] = vol->id;
		svc_trace(svc, ASH_LOG_WARN, "event=minimum_overdrawn volume=%s", vol->name);
	}
	if (now >= a->since_ns + LEAD_NS)
		ash_bucket_fill(&a->granted.used, MIN(units, UINT32_MAX));
}

void overdrafts_heartbeat(struct mdm_service *svc, const Pb__IoReport *report,
			  Pb__HeartbeatReply *reply)
{
	struct overdrafts *o = &svc->iostat.overdrafts;
	const struct mdm_state *st = svc->st;
	uint64_t now = svc_now(svc);

	for (size_t i = 0; report && i < report->n_counters; i++) {
		const Pb__IoCounter *c = report->counters[i];
		const Pb__Mapping *m = c->guaranteed_ops ? mdm_mapping(st, c->id) : NULL;
		const Pb__Volume *vol = m ? mdm_volume(st, m->volume) : NULL;

		if (vol)
			count(svc, vol, c->guaranteed_ops, now);
	}
	for (size_t i = o->count; i--;) {
		const Pb__Volume *vol = mdm_volume(st, o->overdrawn[i]);
		struct account *a = ash_htab_get(&o->accounts, o->overdrawn[i]);

		if (a)
			a->listed = vol && is_overdrawn(a, vol, now);
		if (!a || !a->listed)
			o->overdrawn[i] = o->overdrawn[--o->count];
	}
	reply->overdrawn_volumes = o->overdrawn;
	reply->n_overdrawn_volumes = o->count;
}

void overdrafts_remove(struct overdrafts *o, uint64_t id)
{
	free(ash_htab_remove(&o->accounts, id));
}

void overdrafts_done(struct overdrafts *o)
{
	struct account *a;

	for (size_t cursor = 0; (a = ash_htab_next(&o->accounts, &cursor, NULL));)
		free(a);
	ash_htab_done(&o->accounts);
	free(o->overdrawn);
}
