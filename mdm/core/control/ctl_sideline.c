// SPDX-License-Identifier: MIT
/* When a sideline begins, is tried and ends. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/switches.h"
#include "mdm/core/control/control.h"
#include "mdm/core/control/sideline.h"
#include "mdm/core/control/slow_devices.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/reasons.h"

#define SECOND (1000 * SVC_MS)
#define SLOW_MS 9500u	 /* five looks */
#define RELAPSE_MS 3500u /* two, during a trial */
#define RATING_LAG_S 15u /* until an SDS's rating has forgotten a fault */
#define TRIAL_S 16u	 /* after its last resync; an SDS is rated only every 5 s */
#define TRIAL_MAX_S 300u /* however much is being built on it */
#define PROBATION_S 600u
#define HASTEN_EVERY_S 600u

/* How long a device has been in its stage, by this leader's clock. */
struct stage_timer {
	uint64_t version; /* Sideline.since_version; 0 = it has no record */
	uint64_t seen_ns;
	uint64_t earlier_ns; /* that the stage had lasted by then */
	uint64_t busy_ns;    /* when it was last slow, or building */
	uint64_t retry_ns;   /* brings the trial forward; 0 = no */
};

struct svc_sideline {
	struct ash_htab timers;
	uint64_t rated_ns; /* of the ratings that were last looked at */
	bool due;
};

CONTROLLER_STATE(sideline, svc_sideline)

/* What is to happen to a device. */
struct step {
	bool wanted;
	Pb__SidelineStage stage;
	bool by_server;
	const char *reason;
};

static void free_values(struct ash_htab *table)
{
	void *value;

	for (size_t at = 0; (value = ash_htab_next(table, &at, NULL));)
		free(value);
	ash_htab_done(table);
}

static void sideline_forget(struct mdm_service *svc)
{
	free_values(&sideline_of(svc)->timers);
}

/* ---------------------------------------------------------------- time */

static uint64_t stored_age_s(struct mdm_service *svc, const Pb__Sideline *s)
{
	uint64_t unix_s = svc_unix_ms(svc) / 1000;

	return MIN(unix_s - MIN(unix_s, s->since_unix_s), MDM_SIDELINE_RETRY_MAX_S);
}

/* The wall clock is read once per stage and leader: a wrong one can only shorten the stage, or
 * restart it. NULL if the device has had no record under this leader. */
static struct stage_timer *timer_of(struct mdm_service *svc, const Pb__Device *dev, uint64_t now)
{
	struct svc_sideline *ctx = sideline_of(svc);
	struct stage_timer *t = ash_htab_get(&ctx->timers, dev->id);
	uint64_t version = dev->sideline ? dev->sideline->since_version : 0;

	if (!t && !version)
		return NULL;
	if (!t) {
		t = ash_xcalloc(1, sizeof(*t));
		if (ash_htab_put(&ctx->timers, dev->id, t))
			abort();
	}
	if (t->version == version)
		return t;
	*t = (struct stage_timer){.version = version, .seen_ns = now, .busy_ns = now};
	if (version)
		t->earlier_ns = stored_age_s(svc, dev->sideline) * SECOND;
	slow_device_restart(slow_device_of(svc, dev->id));
	return t;
}

static uint64_t age_s(const struct stage_timer *t, uint64_t now)
{
	return (now - t->seen_ns + t->earlier_ns) / SECOND;
}

void sideline_retry_soon(struct mdm_service *svc, const Pb__Device *dev)
{
	uint64_t now = svc_now(svc);

	if (mdm_sideline_stage(dev) == MDM_SIDELINE(ACTIVE))
		timer_of(svc, dev, now)->retry_ns = now + RATING_LAG_S * SECOND;
}

/* ---------------------------------------------------------------- decisions */

static bool is_enabled(const Pb__Pool *pool)
{
	return pool->sideline != PB__SIDELINE_MODE__SIDELINE_OFF && slow_devices_limit(pool);
}

/* One that is slow now and then is caught during an episode. */
static bool has_been_slow(const struct slow_device *slow, uint32_t ms, uint64_t now)
{
	return slow_device_lasts(slow, ms, now) ||
	       (slow_device_lasts(slow, 1, now) && slow_device_recurs(slow, now));
}

static struct step step_to(const Pb__Device *dev, Pb__SidelineStage stage, const char *reason)
{
	return (struct step){true, stage, dev->sideline->by_server, reason};
}

static struct step verdict(struct mdm_service *svc, const Pb__Device *dev,
			   const struct slow_device *slow)
{
	bool blocked = !mdm_device_usable(svc->st, dev) || ctl_verdicts_deferred(svc) ||
		       (ASH_RULE(SIDELINE_ONE_UNIT) && mdm_sideline_rival(svc->st, dev));

	return (struct step){!blocked, MDM_SIDELINE(ACTIVE), slow->verdict.cause == SLOW_SERVER,
			     ""};
}

/* A device that still has some load, like any slow SDS, can fail its trial without one. */
static struct step when_active(struct mdm_service *svc, const Pb__Device *dev,
			       const struct stage_timer *t, uint64_t now)
{
	const struct slow_device *slow = slow_device_of(svc, dev->id);
	bool due = age_s(t, now) >= dev->sideline->retry_s || (t->retry_ns && now >= t->retry_ns);

	if (!due || dev->leaving || !mdm_device_usable(svc->st, dev))
		return (struct step){0};
	if (has_been_slow(slow, RELAPSE_MS, now))
		return verdict(svc, dev, slow);
	return step_to(dev, MDM_SIDELINE(TRIAL), "");
}

static struct step when_on_trial(struct mdm_service *svc, const Pb__Device *dev,
				 struct stage_timer *t, uint64_t now)
{
	const struct slow_device *slow = slow_device_of(svc, dev->id);

	if (has_been_slow(slow, RELAPSE_MS, now))
		return verdict(svc, dev, slow);
	if (svc_dev(svc, dev->id)->groups[ASH_REPLICA_BUILDING])
		t->busy_ns = now;
	t->busy_ns = MAX(t->busy_ns, slow->verdict_ns);
	if (now - t->busy_ns < TRIAL_S * SECOND && now - t->seen_ns < TRIAL_MAX_S * SECOND)
		return (struct step){0};
	return step_to(dev, MDM_SIDELINE(PROBATION), "");
}

/* Why the device's record no longer applies; NULL if it does. */
static const char *why_void(struct mdm_service *svc, const Pb__Device *dev, uint64_t now)
{
	const Pb__Pool *pool = mdm_pool(svc->st, dev->pool);
	const struct svc_dev *d = svc_dev(svc, dev->id);

	if (!is_enabled(pool))
		return "sidelining was turned off";
	if (dev->sideline->by_cache && !dev->cache)
		return "its cache was removed";
	if (dev->state == PB__DEVICE_STATE__DEVICE_FAILED ||
	    (d->gone_ns && now >= d->gone_ns + pool->rebuild_grace_ms * SVC_MS &&
	     !mdm_is_away(svc->st, dev->id)))
		return "it is out of service";
	return NULL;
}

static struct step step_of(struct mdm_service *svc, const Pb__Device *dev, uint64_t now)
{
	struct stage_timer *t = timer_of(svc, dev, now);
	const struct slow_device *slow = slow_device_find(svc, dev->id);
	const char *why = dev->sideline ? why_void(svc, dev, now) : NULL;

	if (why)
		return step_to(dev, MDM_SIDELINE(NONE), why);
	if (mdm_sideline_stage(dev) == MDM_SIDELINE(ACTIVE))
		return when_active(svc, dev, t, now);
	if (mdm_sideline_stage(dev) == MDM_SIDELINE(TRIAL))
		return when_on_trial(svc, dev, t, now);
	if (has_been_slow(slow, SLOW_MS, now) && is_enabled(mdm_pool(svc->st, dev->pool)))
		return verdict(svc, dev, slow);
	if (dev->sideline && age_s(t, now) >= PROBATION_S)
		return step_to(dev, MDM_SIDELINE(NONE), "");
	return (struct step){0};
}

/*
 * A slow device waits for the sideline of another fault unit, which may have recovered long before
 * its trial. It brings that trial forward, but rarely: the other may still be the slower one.
 */
static void hasten_rivals(struct mdm_service *svc, const Pb__Device *dev, uint64_t now)
{
	struct slow_device *slow = slow_device_find(svc, dev->id);

	if (!slow || !has_been_slow(slow, SLOW_MS, now) || now < slow->hasten_ns ||
	    !mdm_sideline_rival(svc->st, dev))
		return;
	slow->hasten_ns = now + HASTEN_EVERY_S * SECOND;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, other)
		if (other->pool == dev->pool && mdm_sideline_stage(other) == MDM_SIDELINE(ACTIVE))
			timer_of(svc, other, now)->retry_ns = now;
}

/* ---------------------------------------------------------------- proposals */

static void on_stepped(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	sideline_of(svc)->due |= !result && !ash_failed(&res->err);
}

/* The devices of a slow SDS take their steps together, so that there is one event. */
static void propose(struct mdm_service *svc, const Pb__Device *first, struct step step,
		    uint64_t now)
{
	const struct slow_device *slow = slow_device_of(svc, first->id);
	Pb__CmdSideline c = PB__CMD_SIDELINE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	c.devices = ash_xcalloc(svc->st->table[PB__KIND__KIND_DEVICE].count, sizeof(*c.devices));
	c.devices[c.n_devices++] = first->id;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		struct step other;

		if (!step.by_server || dev->sds != first->sds || dev->id <= first->id)
			continue;
		other = step_of(svc, dev, now);
		if (other.wanted && other.by_server && other.stage == step.stage)
			c.devices[c.n_devices++] = dev->id;
	}
	c.stage = step.stage;
	c.as_of = svc->st->version;
	c.reason = (char *)step.reason;
	if (step.stage == MDM_SIDELINE(ACTIVE)) {
		c.by_server = step.by_server;
		c.by_cache = slow->verdict.cause == SLOW_CACHE;
		c.times = slow->verdict.times;
		c.latency_us = slow->verdict.latency_us;
		/* Otherwise the time is part of the delay that has just ended. */
		c.slow_s = mdm_sideline_stage(first) == step.stage ? 0 : slow->slow_ms / 1000;
	}
	cmd.c_case = PB__COMMAND__C_SIDELINE;
	cmd.sideline = &c;
	proposer_submit(svc, PROPOSER_SIDELINE, &cmd, on_stepped, NULL);
	free(c.devices);
}

static void ctl_sideline(struct mdm_service *svc, uint64_t now)
{
	struct svc_sideline *ctx;

	if (!mdm_gate_enabled(svc->st, ASH_GATE_LOCALITY))
		return;
	ctx = sideline_of(svc);
	if (ctx->rated_ns != slow_devices_rated_ns(svc)) {
		ctx->rated_ns = slow_devices_rated_ns(svc);
		MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
			hasten_rivals(svc, dev, now);
		ctx->due = true;
	}
	if (!ctx->due || proposer_in_flight(svc, PROPOSER_SIDELINE))
		return;
	ctx->due = false;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		struct step step = step_of(svc, dev, now);

		if (step.wanted) {
			propose(svc, dev, step, now);
			return;
		}
	}
}

/* ---------------------------------------------------------------- status */

static void describe_next(struct mdm_service *svc, const Pb__Device *dev, char *text, size_t room)
{
	const Pb__Sideline *s = dev->sideline;
	uint64_t now = svc_now(svc), age;

	age = svc_serves(svc) ? age_s(timer_of(svc, dev, now), now) : stored_age_s(svc, s);
	if (s->stage == MDM_SIDELINE(TRIAL))
		snprintf(text, room, "a trial is running");
	else if (dev->leaving)
		snprintf(text, room, "it is being removed");
	else
		snprintf(text, room, "next trial in %u s",
			 s->retry_s - (uint32_t)MIN(age, s->retry_s));
}

static bool is_first_of_server(const struct mdm_state *st, const Pb__Device *dev)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, other)
		if (other->sds == dev->sds && mdm_is_sidelined(other) && other->sideline->by_server)
			return other == dev;
	return false;
}

void sideline_tell(struct mdm_service *svc, Pb__QueryReply *q)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const char *sds;
		char next[40];

		if (!mdm_is_sidelined(dev) || dev->state == PB__DEVICE_STATE__DEVICE_FAILED)
			continue;
		sds = mdm_name(svc->st, PB__KIND__KIND_SDS, dev->sds);
		describe_next(svc, dev, next, sizeof(next));
		if (dev->sideline->by_cache && dev->cache)
			mdm_reason_add(
				q, MDM_WARNING, "CACHE_SIDELINED", "device", dev->name,
				"device \"%s\" of SDS \"%s\" is sidelined (its cache SSD is %u "
				"times slower than its peers; %s): run `ashlar cache remove "
				"--sds %s --id %" PRIu64 " --wait`, then replace the SSD",
				dev->name, sds, dev->sideline->times, next, sds, dev->cache->id);
		else if (!dev->sideline->by_server)
			mdm_reason_add(q, MDM_WARNING, "DEVICE_SIDELINED", "device", dev->name,
				       "device \"%s\" of SDS \"%s\" is sidelined (%u times slower "
				       "than its peers; %s): replace it, or repair it and run "
				       "`ashlar device readmit %s`",
				       dev->name, sds, dev->sideline->times, next, dev->name);
		else if (is_first_of_server(svc->st, dev))
			mdm_reason_add(q, MDM_WARNING, "SDS_SIDELINED", "sds", sds,
				       "SDS \"%s\" is sidelined (%u times slower than its peers; "
				       "%s): check its CPU load and network, then run `ashlar "
				       "device readmit %s` to return all its devices",
				       sds, dev->sideline->times, next, dev->name);
	}
}

const struct controller sideline_controller = {
	.state_bytes = sizeof(struct svc_sideline),
	.release = sideline_forget,
	.tick = ctl_sideline,
};
