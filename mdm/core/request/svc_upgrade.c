// SPDX-License-Identifier: MIT
/*
 * `ashlar system upgrade`, and the admission of sessions by feature.
 *
 * What a process supports cannot be replicated while older MDMs are members. The leader takes it
 * from the HELLO of each live session and asks the other MDMs when the command arrives.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/map/older_messages.h"
#include "common/map/upgrade.h"
#include "mdm/core/access/access.h"
#include "mdm/core/request/request.h"
#include "mdm/core/state/gate.h"

/* One request. @queried: the MDMs at the start of report->components that were asked so far. */
struct upgrade {
	struct svc_call *call;
	Pb__UpgradeReply *report;
	size_t queried;
	uint64_t members_version;
	bool dry_run, force;
};

struct ash_error svc_admit(const struct mdm_session *s, const Pb__Request *req)
{
	const Pb__Hello *hello = req->r_case == PB__REQUEST__R_HELLO ? req->hello : NULL;
	bool sds = hello ? !strcmp(hello->role, "sds") : s->role == SVC_SDS;
	bool sdc = hello ? !strcmp(hello->role, "sdc") : s->role == SVC_SDC;

	if (!sds && !sdc)
		return ash_error_ok();
	return mdm_gate_admit(s->svc->st, sds ? ASH_GATE_SDS : ASH_GATE_SDC,
			      hello ? hello->name : s->name,
			      hello ? ASH_GATE_OF(hello) : ASH_GATE_OF(s));
}

static Pb__Component *add_component(Pb__UpgradeReply *report, Pb__Kind kind, const void *object)
{
	Pb__Component *c = ash_xcalloc(1, sizeof(*c));

	pb__component__init(c);
	c->kind = kind;
	c->id = mdm_obj_id(object);
	mdm_set_string(&c->name, mdm_obj_name((int)kind, object));
	report->components = mdm_list_grow(report->components, report->n_components);
	report->components[report->n_components++] = c;
	return c;
}

/* An SDC may run several processes; it supports what all of them do. */
static void read_sessions(const struct mdm_service *svc, Pb__Component *c)
{
	ash_list_each(it, &svc->sessions) {
		const struct mdm_session *s = ash_container_of(it, struct mdm_session, node);
		const Pb__Sds *sds = s->sds == c->id ? mdm_sds(svc->st, c->id) : NULL;
		bool current = sds && sds->up && svc_is_process_of(s, sds);

		if (!current && s->sdc != c->id)
			continue;
		c->features = c->connected ? c->features & s->features : s->features;
		c->level = c->connected && c->level < s->level ? c->level : s->level;
		c->connected = true;
	}
}

static enum ash_gate_role role_of(const Pb__Component *c)
{
	if (c->kind == PB__KIND__KIND_MDM)
		return ASH_GATE_MDM;
	return c->kind == PB__KIND__KIND_SDS ? ASH_GATE_SDS : ASH_GATE_SDC;
}

/* Return: whether any component blocks the upgrade. */
static bool find_blockers(struct upgrade *u)
{
	struct ash_gate_list pending = ash_upgrade_pending(u->report);
	bool blocked = false;

	for (size_t i = 0; i < u->report->n_components; i++) {
		Pb__Component *c = u->report->components[i];
		enum ash_gate_role role = role_of(c);
		bool skipped = u->force && !c->connected && role != ASH_GATE_MDM;
		struct ash_gate_set relevant =
			c->connected ? ash_gate_relevant(role) : ASH_GATE_NONE;

		c->missing = relevant.bits & ~c->features;
		c->relevant_level = relevant.level;
		c->blocks = !skipped &&
			    !ash_gate_covers(ASH_GATE_OF(c), ash_gate_required(role, pending));
		blocked |= c->blocks;
	}
	return blocked;
}

static void upgrade_free(struct upgrade *u)
{
	ash_pb_free(u->report);
	free(u);
}

static void answer(struct upgrade *u)
{
	Pb__Reply reply = PB__REPLY__INIT;

	reply.r_case = PB__REPLY__R_UPGRADE;
	reply.upgrade = u->report;
	svc_call_reply(u->call, &reply);
	upgrade_free(u);
}

static void on_applied(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	struct upgrade *u = arg;

	if (!svc_call_passed(u->call, result, res)) {
		upgrade_free(u);
		return;
	}
	u->report->added = mdm_gate_features(svc->st) & ~u->report->enabled;
	u->report->enabled = mdm_gate_features(svc->st);
	u->report->level = mdm_gate(svc->st).level;
	answer(u);
}

/* Every change of the member list stamps all members. */
static uint64_t members_version(const struct mdm_state *st)
{
	const struct mdm_table *t = &st->table[PB__KIND__KIND_MDM];

	return t->count ? ((const Pb__MdmMember *)t->obj[0])->version : 0;
}

static uint64_t *list_sdcs_with(const Pb__UpgradeReply *report, uint64_t feature, size_t *count)
{
	uint64_t *sdcs = ash_xcalloc(report->n_components + 1, sizeof(*sdcs));

	for (size_t i = 0; i < report->n_components; i++) {
		const Pb__Component *c = report->components[i];

		if (c->kind == PB__KIND__KIND_SDC && (c->features & feature))
			sdcs[(*count)++] = c->id;
	}
	return sdcs;
}

/* The leader decides, because members of different releases have recorded different events. */
static bool has_unflagged_loss(const struct mdm_state *st)
{
	for (size_t i = 0; i < st->events_count && !mdm_gate_enabled(st, ASH_GATE_VERIFICATION);
	     i++)
		if (ash_event_tells_of_loss(st->events[i]))
			return true;
	return false;
}

static void decide(struct upgrade *u)
{
	struct mdm_service *svc = u->call->svc;
	Pb__CmdUpgrade body = PB__CMD_UPGRADE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		read_sessions(svc, add_component(u->report, PB__KIND__KIND_SDS, sds));
	MDM_EACH(svc->st, PB__KIND__KIND_SDC, Pb__Sdc, sdc)
		read_sessions(svc, add_component(u->report, PB__KIND__KIND_SDC, sdc));
	u->report->supported = ASH_GATE_SUPPORTED;
	u->report->enabled = mdm_gate_features(svc->st);
	u->report->supported_level = ASH_GATE_SUPPORTED_LEVEL;
	u->report->level = u->report->previous_level = mdm_gate(svc->st).level;
	if (find_blockers(u) || u->dry_run || ash_gate_covers(mdm_gate(svc->st), ASH_GATE_BUILD)) {
		answer(u);
		return;
	}
	if (ctl_members_left(svc) || members_version(svc->st) != u->members_version) {
		struct ash_error err = ash_error_make(
			ASH_E_STATE, "an MDM membership change is in progress; retry when "
				     "`ashlar status` no longer reports it");

		svc_call_error(u->call, &err);
		upgrade_free(u);
		return;
	}
	body.features = ASH_GATE_SUPPORTED;
	body.level = ASH_GATE_SUPPORTED_LEVEL;
	body.after_loss = has_unflagged_loss(svc->st);
	body.reactor_sdcs = list_sdcs_with(u->report, ASH_GATE_REACTORS, &body.n_reactor_sdcs);
	body.layout_sdcs = list_sdcs_with(u->report, ASH_GATE_LAYOUT, &body.n_layout_sdcs);
	cmd.c_case = PB__COMMAND__C_UPGRADE;
	cmd.upgrade = &body;
	u->call->flying++;
	audit_propose(svc, &u->call->principal, &cmd, on_applied, u);
	free(body.reactor_sdcs);
	free(body.layout_sdcs);
}

static void query_next_mdm(struct upgrade *u);

static void on_queried(void *arg, const struct ash_error *err)
{
	struct upgrade *u = arg;

	if (!svc_call_back(u->call)) {
		upgrade_free(u);
		return;
	}
	u->report->components[u->queried++]->connected = !ash_failed(err);
	query_next_mdm(u);
}

static void query_next_mdm(struct upgrade *u)
{
	struct mdm_service *svc = u->call->svc;

	for (; u->queried < u->report->n_components; u->queried++) {
		Pb__Component *c = u->report->components[u->queried];
		const Pb__MdmMember *m = mdm_find(svc->st, PB__KIND__KIND_MDM, c->id);

		if (c->id == svc->own_id || !svc->port->member_features) {
			c->connected = true;
			c->features = ASH_GATE_SUPPORTED;
			c->level = ASH_GATE_SUPPORTED_LEVEL;
		} else if (m) {
			u->call->flying++;
			svc->port->member_features(svc->port, m, c, on_queried, u);
			return;
		}
	}
	decide(u);
}

void svc_upgrade(struct mdm_session *s, uint64_t id, const Pb__Upgrade *r)
{
	struct mdm_service *svc = s->svc;
	struct upgrade *u = ash_xcalloc(1, sizeof(*u));

	u->report = ash_xcalloc(1, sizeof(*u->report));
	pb__upgrade_reply__init(u->report);
	MDM_EACH(svc->st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		add_component(u->report, PB__KIND__KIND_MDM, m);
	u->members_version = members_version(svc->st);
	u->dry_run = r->dry_run;
	u->force = r->force;
	u->call = svc_call_new(s, id);
	u->call->deadline_ns = svc_now(svc) + SVC_MS * SVC_ADMIN_MS * 2;
	u->call->give_up = svc_give_up;
	query_next_mdm(u);
}
