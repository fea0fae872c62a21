// SPDX-License-Identifier: MIT
#include <stdlib.h>

#include "mdm/core/control/clock.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/reasons.h"

#define OP(name) PB__CLOCK_OP__CLOCK_##name
#define RECORD_MS 60000 /* well below the tolerance, so that a quick restart is no jump */
#define OUTAGE_MAX_MS (30 * 86400000ll)
#define WITNESS_WAIT_MS 10000 /* for the SDSs to register before skew is recorded */

void ctl_clock_note_peer(struct mdm_session *s, uint64_t unix_ms)
{
	s->has_clock = unix_ms != 0;
	s->clock_origin_ms = unix_ms - svc_real_now(s->svc).ns / SVC_MS;
}

static uint32_t count_agreeing_sdss(struct mdm_service *svc)
{
	uint64_t origin_ms = svc->port->unix_ms(svc->port) - svc_real_now(svc).ns / SVC_MS;
	struct ash_htab agreeing = {0};
	uint32_t count;

	ash_list_each(it, &svc->sessions) {
		struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		if (s->has_clock && mdm_sds(svc->st, s->sds) &&
		    mdm_clocks_agree((int64_t)(s->clock_origin_ms - origin_ms)) &&
		    ash_htab_put(&agreeing, s->sds, s))
			abort();
	}
	count = (uint32_t)agreeing.count;
	ash_htab_done(&agreeing);
	return count;
}

bool ctl_clock_is_plausible(struct mdm_service *svc)
{
	uint64_t origin_ms = svc->port->unix_ms(svc->port) - svc_real_now(svc).ns / SVC_MS;
	int votes = 0;

	ash_list_each(it, &svc->sessions) {
		const struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		if (s->has_clock && s->role == SVC_SDS)
			votes += mdm_clocks_agree((int64_t)(s->clock_origin_ms - origin_ms)) ? 1
											     : -1;
	}
	return votes >= 0;
}

static void on_applied(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	svc->clock.next_ns = svc_now(svc) + SVC_BACKOFF_MS * SVC_MS;
}

/* False if there is nothing to propose. */
static bool choose_op(struct mdm_service *svc, uint64_t now, Pb__CmdClock *c)
{
	const Pb__Clock *recorded = mdm_clock(svc->st);
	const struct svc_clock *own = &svc->clock;

	if (own->step_ms) {
		c->op = OP(RESUME);
		c->offset_ms = own->step_ms;
		return true;
	}
	c->op = c->skewed_since ? OP(SKEWED) : OP(AGREES);
	if (!own->continuous && c->offset_ms > 0 && c->offset_ms <= OUTAGE_MAX_MS) {
		if (2 * (size_t)count_agreeing_sdss(svc) >
		    svc->st->table[PB__KIND__KIND_SDS].count) {
			c->op = OP(RESUME);
			return true;
		}
		if (now < own->skewed_ns + WITNESS_WAIT_MS * SVC_MS)
			return false;
	}
	return !c->skewed_since != !recorded->skewed_since ||
	       svc_unix_ms(svc) >= recorded->unix_ms + RECORD_MS;
}

static void ctl_clock(struct mdm_service *svc, uint64_t now)
{
	Pb__CmdClock c = PB__CMD_CLOCK__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	if (!mdm_gate_enabled(svc->st, ASH_GATE_CLUSTER_TIME))
		return;
	svc_clock_describe(svc, &c);
	if (proposer_in_flight(svc, PROPOSER_CLOCK) || now < svc->clock.next_ns ||
	    !choose_op(svc, now, &c))
		return;
	cmd.c_case = PB__COMMAND__C_CLOCK;
	cmd.clock = &c;
	proposer_submit(svc, PROPOSER_CLOCK, &cmd, on_applied, NULL);
}

struct ash_error ctl_clock_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd)
{
	Pb__CmdClock *c = cmd->clock;
	int64_t offset_ms = (int64_t)(svc->port->unix_ms(svc->port) - c->caller_unix_ms);
	char text[ASH_QUANTITY_TEXT];

	c->op = OP(ACCEPT);
	svc_clock_describe(svc, c);
	if (!c->offset_ms || !c->caller_unix_ms || mdm_clocks_agree(offset_ms))
		return ash_error_ok();
	return ash_error_make(
		ASH_E_STATE,
		"the clock of MDM \"%s\" is %s %s this host's; correct the wrong one, "
		"or accept the MDM's with --force",
		mdm_name(svc->st, PB__KIND__KIND_MDM, svc->own_id),
		mdm_clock_offset_text(offset_ms, text), offset_ms < 0 ? "behind" : "ahead of");
}

/* Sets @q->clock, and warns about skew. */
static void ctl_clock_health(struct mdm_service *svc, Pb__QueryReply *q)
{
	const char *name = mdm_name(svc->st, PB__KIND__KIND_MDM, svc->own_id);
	Pb__ClockStatus status = PB__CLOCK_STATUS__INIT;
	char text[ASH_QUANTITY_TEXT];

	if (!mdm_gate_enabled(svc->st, ASH_GATE_CLUSTER_TIME))
		return;
	status.unix_ms = svc_unix_ms(svc);
	status.offset_ms = (int64_t)(svc->port->unix_ms(svc->port) - status.unix_ms);
	status.skewed = !mdm_clocks_agree(status.offset_ms);
	status.sds_count = (uint32_t)svc->st->table[PB__KIND__KIND_SDS].count;
	status.sds_agreeing = count_agreeing_sdss(svc);
	q->clock = ash_pb_clone(&status);
	if (status.skewed && svc_serves(svc))
		mdm_reason_add(q, MDM_WARNING, "CLOCK_SKEW", "mdm", name,
			       "the clock of MDM \"%s\" is %s %s cluster time and is ignored; "
			       "correct it, or if it is right run `ashlar clock accept`",
			       name, mdm_clock_offset_text(status.offset_ms, text),
			       status.offset_ms < 0 ? "behind" : "ahead of");
}

const struct controller clock_controller = {
	.tick = ctl_clock,
	.report = ctl_clock_health,
};
