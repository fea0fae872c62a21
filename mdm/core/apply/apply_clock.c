// SPDX-License-Identifier: MIT
/* Records cluster time, and moves it together with the deadlines that are measured in it. */
#include "mdm/core/apply/hooks.h"
#include "mdm/core/state/clock.h"
#include "mdm/core/state/hooks.h"

#define OP(name) PB__CLOCK_OP__CLOCK_##name
#define UNIX_MAX_MS 253402300799000ll /* the end of the year 9999 */

static struct ash_error check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdClock *c = body;

	if ((unsigned)c->op > OP(RESUME) || c->offset_ms > UNIX_MAX_MS ||
	    c->offset_ms < -UNIX_MAX_MS)
		return ash_error_make(ASH_E_INVALID, "the leader's clock is out of range");
	if (c->shift_ms != mdm_clock(st)->shift_ms)
		return ash_error_make(ASH_E_STALE, "cluster time was changed concurrently; see "
						   "`ashlar clock show`");
	if (c->elapsed && c->offset_ms < 0)
		return ash_error_invalid(
			"elapsed", "the leader's clock is behind cluster time; omit --elapsed");
	return ash_error_ok();
}

/* The result is never 0, which means no deadline. */
static uint64_t moved(uint64_t deadline, int64_t offset)
{
	return offset < 0 && deadline <= (uint64_t)-offset ? 1 : deadline + (uint64_t)offset;
}

/* Keeps the remaining time of the protections that changed in map version @since or later. */
static void move_protections(struct mdm_state *st, int64_t offset_s, uint64_t since)
{
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		if (!vol->secure_until_unix_s || vol->version < since)
			continue;
		vol->secure_until_unix_s = moved(vol->secure_until_unix_s, offset_s);
		mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
	}
	MDM_EACH(st, PB__KIND__KIND_DELETED_VOLUME, Pb__Volume, vol) {
		if (vol->deleted_version < since)
			continue;
		vol->purge_unix_s = moved(vol->purge_unix_s, offset_s);
		mdm_touch(st, PB__KIND__KIND_DELETED_VOLUME, vol);
	}
}

/* A login's expiry is in its certificate, so going back in time would revive expired ones. */
static void limit_access(struct mdm_state *st, int64_t offset_ms)
{
	const Pb__Security *sec = mdm_security(st);
	const Pb__Access *access = mdm_access(st);

	for (size_t i = 0; i < access->n_users; i++)
		mdm_user_end_sessions(access->users[i]);
	for (size_t i = 0; i < access->n_api_keys; i++) {
		Pb__ApiKey *key = access->api_keys[i];

		if (key->expires_unix_s)
			key->expires_unix_s = moved(key->expires_unix_s, offset_ms / 1000 - 1);
	}
	for (size_t i = 0; i < sec->n_tokens; i++)
		sec->tokens[i]->expires_unix_ms = moved(sec->tokens[i]->expires_unix_ms, offset_ms);
}

static void shift(struct mdm_state *st, Pb__Clock *clock, int64_t offset_ms, uint64_t since)
{
	/* Rounded toward the later deadline. */
	move_protections(st, offset_ms / 1000 + (offset_ms > 0), since);
	st->unix_ms += (uint64_t)offset_ms;
	clock->shift_ms = (int64_t)((uint64_t)clock->shift_ms + (uint64_t)offset_ms);
}

static void jump(struct mdm_state *st, Pb__Clock *clock, const Pb__CmdClock *c)
{
	uint64_t since = clock->skewed_since && clock->skewed_since < c->skewed_since
				 ? clock->skewed_since
				 : c->skewed_since;
	char text[ASH_QUANTITY_TEXT];

	if (!c->elapsed)
		mdm_replication_move_times(st, c->offset_ms, c->op == OP(RESUME));
	if (c->offset_ms < 0)
		limit_access(st, c->offset_ms);
	shift(st, clock, c->offset_ms, c->elapsed ? since : 0);
	clock->skewed_since = 0;
	mdm_event(st, PB__SEVERITY__SEV_WARNING, "CLOCK_MOVED", 0, st->system->name,
		  "cluster time moved %s by %s %s; %s", c->offset_ms < 0 ? "back" : "forward",
		  mdm_clock_offset_text(c->offset_ms, text),
		  c->op == OP(RESUME) ? "after an outage" : "on request",
		  c->elapsed ? "this counts toward earlier protection periods"
			     : "secure snapshots and deleted volumes keep their remaining time");
}

static void note_skew(struct mdm_state *st, Pb__Clock *clock, const Pb__CmdClock *c)
{
	char text[ASH_QUANTITY_TEXT];

	if (c->op == OP(SKEWED) && !clock->skewed_since) {
		clock->skewed_since = c->skewed_since;
		mdm_event(
			st, PB__SEVERITY__SEV_WARNING, "CLOCK_SKEW", 0, st->system->name,
			"the MDM leader's clock is %s %s cluster time and is ignored; see `ashlar "
			"clock show`",
			mdm_clock_offset_text(c->offset_ms, text),
			c->offset_ms < 0 ? "behind" : "ahead of");
	} else if (c->op != OP(SKEWED) && clock->skewed_since) {
		clock->skewed_since = 0;
		mdm_event(st, PB__SEVERITY__SEV_INFO, "CLOCK_SKEW_ENDED", 0, st->system->name,
			  "the MDM leader's clock agrees with cluster time again");
	}
}

/* A policy whose last slot is in the future would take no snapshots until then. */
static void restart_schedules(struct mdm_state *st)
{
	uint64_t unix_s = st->unix_ms / 1000;

	MDM_EACH(st, PB__KIND__KIND_SNAPSHOT_POLICY, Pb__SnapshotPolicy, policy) {
		if (policy->slot_unix_s <= unix_s + MDM_CLOCK_TOLERANCE_S)
			continue;
		policy->slot_unix_s = unix_s;
		mdm_touch(st, PB__KIND__KIND_SNAPSHOT_POLICY, policy);
	}
}

static void apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdClock *c = body;

	if (!st->secrets->clock)
		st->secrets->clock = ash_pb_clone(mdm_clock(st));
	if (mdm_clock_is_step(st, c))
		shift(st, st->secrets->clock, c->offset_ms, 0);
	else if ((c->op == OP(ACCEPT) || c->op == OP(RESUME)) && c->offset_ms)
		jump(st, st->secrets->clock, c);
	else
		note_skew(st, st->secrets->clock, c);
	st->secrets->clock->unix_ms = st->unix_ms;
	restart_schedules(st);
	/* After a restore, cluster time lags behind the windows that the restore has closed. */
	if (!st->secrets->clock->skewed_since)
		mdm_drill_schedules_restart(st);
}

const struct mdm_verb mdm_verb_clock = {check, apply};
