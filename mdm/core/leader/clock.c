// SPDX-License-Identifier: MIT
#include <sys/param.h>

#include "mdm/core/leader/leader.h"
#include "mdm/core/state/gate.h"

#define TOLERANCE_US (MDM_CLOCK_TOLERANCE_MS * 1000)
#define SLEW_DIVISOR 100
#define SILENT_STEP_US 2000000

static uint64_t shifted_ms(const struct mdm_service *svc, int64_t base_us)
{
	return (uint64_t)(base_us / 1000) + (uint64_t)mdm_clock(svc->st)->shift_ms;
}

static int64_t wall_offset_ms(struct mdm_service *svc)
{
	return (int64_t)(svc->port->unix_ms(svc->port) - shifted_ms(svc, svc->clock.base_us));
}

static void anchor(struct mdm_service *svc, uint64_t unix_ms, int64_t shift_ms)
{
	struct svc_clock *c = &svc->clock;

	c->base_us = (int64_t)((unix_ms - (uint64_t)shift_ms) * 1000);
	c->base = svc_real_now(svc);
	c->known = true;
	c->skewed_since = 0;
	c->continuous |= mdm_clocks_agree(wall_offset_ms(svc));
}

void svc_clock_load(struct mdm_service *svc)
{
	const Pb__Clock *recorded = mdm_clock(svc->st);

	if (recorded->unix_ms)
		anchor(svc, recorded->unix_ms, recorded->shift_ms);
}

void svc_clock_applied(struct mdm_service *svc, const Pb__Command *cmd)
{
	if (cmd->c_case == PB__COMMAND__C_CLOCK && mdm_clock_is_step(svc->st, cmd->clock))
		svc->clock.spent_us =
			MIN(svc->clock.spent_us + cmd->clock->offset_ms * 1000, TOLERANCE_US);
	if (cmd->unix_ms && (!svc->leader || !svc->clock.known) &&
	    mdm_gate_enabled(svc->st, ASH_GATE_CLUSTER_TIME))
		anchor(svc, cmd->unix_ms, cmd->clock_shift_ms);
}

static bool has_protections(const struct mdm_state *st)
{
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->secure_until_unix_s)
			return true;
	return st->table[PB__KIND__KIND_DELETED_VOLUME].count != 0;
}

static void steer(struct mdm_service *svc, int64_t elapsed_us)
{
	struct svc_clock *c = &svc->clock;
	int64_t offset_us = c->offset_ms * 1000, slew_us = elapsed_us / SLEW_DIVISOR, step_us;

	c->spent_us -= MIN(c->spent_us, slew_us);
	step_us = offset_us > 0 ? MIN(offset_us, TOLERANCE_US - c->spent_us)
				: MAX(offset_us, -slew_us);
	if (step_us > SILENT_STEP_US && mdm_gate_enabled(svc->st, ASH_GATE_CLOCK_STEPS) &&
	    has_protections(svc->st)) {
		c->step_ms = step_us / 1000;
		return;
	}
	c->spent_us += MAX(step_us, 0);
	c->base_us += step_us;
}

static void advance(struct mdm_service *svc, int64_t elapsed_us)
{
	struct svc_clock *c = &svc->clock;

	c->base = ash_real_add(c->base, (uint64_t)elapsed_us * 1000);
	/* A pause, a lost quorum or a faulty clock source: no more trustworthy than a restart. */
	if (elapsed_us > TOLERANCE_US) {
		elapsed_us = 0;
		c->continuous = false;
	}
	c->base_us += elapsed_us;
	c->offset_ms = wall_offset_ms(svc);
	c->step_ms = 0;
	if (mdm_clocks_agree(c->offset_ms)) {
		c->continuous = true;
		c->skewed_since = 0;
		steer(svc, elapsed_us);
	} else if (!c->skewed_since) {
		c->skewed_since = svc->st->version + 1;
		c->skewed_at = c->base;
		c->skewed_ns = svc_now(svc);
	}
}

uint64_t svc_unix_ms(struct mdm_service *svc)
{
	struct svc_clock *c = &svc->clock;
	struct ash_real_time now;
	int64_t elapsed_us;

	if (!mdm_gate_enabled(svc->st, ASH_GATE_CLUSTER_TIME))
		return svc->port->unix_ms(svc->port);
	if (!c->known)
		anchor(svc, svc->port->unix_ms(svc->port), mdm_clock(svc->st)->shift_ms);
	now = svc_real_now(svc);
	if (ash_real_before(now, c->base))
		c->base = now;
	elapsed_us = (int64_t)(ash_real_elapsed_ns(c->base, now) / 1000);
	if (!svc->leader)
		return shifted_ms(svc, c->base_us + elapsed_us);
	advance(svc, elapsed_us);
	return shifted_ms(svc, c->base_us);
}

void svc_clock_describe(struct mdm_service *svc, Pb__CmdClock *c)
{
	svc_unix_ms(svc);
	c->skewed_since = svc->clock.skewed_since;
	c->offset_ms = c->skewed_since ? svc->clock.offset_ms : 0;
	c->shift_ms = mdm_clock(svc->st)->shift_ms;
}
