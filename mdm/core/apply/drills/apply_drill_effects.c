// SPDX-License-Identifier: MIT
/* What a drill, or the loss of a whole fault set or site, means for other commands. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "mdm/core/apply/drills/drills.h"
#include "mdm/core/state/gate.h"

static bool touches(const struct mdm_state *st, const Pb__Drill *d, int kind, uint64_t id)
{
	if (kind == PB__KIND__KIND_SDS && mdm_drill_hits_sds(d, id))
		return true;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_belongs(st, dev, kind, id) && mdm_drill_hits(d, dev))
			return true;
	return false;
}

/* The object that @cmd would give up or move. Return: its kind, or KIND_NONE. */
static int object_of(const Pb__Command *cmd, uint64_t *ret_id)
{
	switch (cmd->c_case) {
	case PB__COMMAND__C_REMOVE:
		*ret_id = cmd->remove->id;
		return (int)cmd->remove->kind;
	case PB__COMMAND__C_LEAVE:
		*ret_id = cmd->leave->id;
		return cmd->leave->stay ? PB__KIND__KIND_NONE : (int)cmd->leave->kind;
	case PB__COMMAND__C_SDS_REINSTALL:
		*ret_id = cmd->sds_reinstall->sds;
		return PB__KIND__KIND_SDS;
	case PB__COMMAND__C_SDS_FAULT_SET:
		*ret_id = cmd->sds_fault_set->sds;
		return PB__KIND__KIND_SDS;
	case PB__COMMAND__C_CACHE_REMOVE:
		*ret_id = cmd->cache_remove->sds;
		return cmd->cache_remove->force ? PB__KIND__KIND_SDS : PB__KIND__KIND_NONE;
	case PB__COMMAND__C_DEVICE_MOVE:
		*ret_id = cmd->device_move->device;
		return PB__KIND__KIND_DEVICE;
	default:
		return PB__KIND__KIND_NONE;
	}
}

struct ash_error mdm_check_drill_use(const struct mdm_state *st, const Pb__Command *cmd)
{
	const Pb__Drill *d = mdm_drill_running(st);
	uint64_t id = 0;
	int kind = d && d->spec->builtin ? object_of(cmd, &id) : PB__KIND__KIND_NONE;

	if (!kind || d->state > MDM_DRILL_STATE(RECOVERING) || !touches(st, d, kind, id))
		return ash_error_ok();
	return ash_error_make(ASH_E_IN_USE,
			      "%s \"%s\" is part of drill %" PRIu64
			      ", started by %s; wait for its end, or run `ashlar drill abort`",
			      mdm_kind_info(kind)->noun, mdm_name(st, kind, id), d->id,
			      d->started_by);
}

void mdm_drill_mark_events(struct mdm_state *st, uint64_t first_seq)
{
	const Pb__Drill *d = mdm_drill_running(st);
	char text[600];

	for (size_t i = st->events_count; d && i-- > 0 && st->events[i]->seq >= first_seq;) {
		Pb__Event *e = st->events[i];

		if (!mdm_drill_causes(st, d, e->code, e->object))
			continue;
		snprintf(text, sizeof(text), "%s (drill %" PRIu64 ")", e->message, d->id);
		mdm_set_string(&e->message, text);
		e->drill = d->id;
	}
}

/* Whether an SDS before number @at has told of the same fault set or site. */
static bool is_told(const struct mdm_state *st, Pb__Sds *const *sdss, size_t at, const char *site)
{
	for (size_t i = 0; i < at; i++)
		if (site ? !strcmp(mdm_site_of_unit(st, mdm_unit_of_sds(sdss[i])), site)
			 : sdss[i]->fault_set == sdss[at]->fault_set)
			return true;
	return false;
}

void mdm_tell_units_down(struct mdm_state *st, Pb__Sds *const *sdss, size_t count)
{
	char object[128];

	for (size_t i = 0; i < count && mdm_gate_enabled(st, ASH_GATE_DRILLS); i++) {
		const Pb__FaultSet *set = mdm_fault_set(st, sdss[i]->fault_set);
		unsigned at_site = set ? mdm_site_down(st, set->site) : 0;

		if (!set || is_told(st, sdss, i, at_site ? set->site : NULL))
			continue;
		if (at_site) {
			mdm_event(st, PB__SEVERITY__SEV_ERROR, "SITE_DOWN", 0, "",
				  "site \"%s\" is down: all its %u SDSs have failed", set->site,
				  at_site);
			snprintf(object, sizeof(object), "site:%s", set->site);
			mdm_set_string(&st->events[st->events_count - 1]->object, object);
		} else if (mdm_fault_set_down(st, set)) {
			mdm_event(st, PB__SEVERITY__SEV_ERROR, "FAULT_SET_DOWN",
				  PB__KIND__KIND_FAULT_SET, set->name,
				  "fault set \"%s\" is down: all its %u SDSs have failed",
				  set->name, mdm_fault_set_down(st, set));
		}
	}
}
