/* SPDX-License-Identifier: MIT */
/*
 * An administrator changes who the MDMs are. What cannot end well is refused before anything is
 * changed, and those who are to join are asked first. Then the list in the map is replaced as a
 * whole; that the log follows it is the work of whoever leads (members.h), so that a change goes on
 * although he who asked for it, or the leader, is gone.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "mdm/core/access/access.h"
#include "mdm/core/request/request.h"
#include "mdm/core/request/svc_terms.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/members.h"

/**
 * struct change
 * @set: the list to be. The last @joins of it are new; @asked of them have agreed.
 */
struct change {
	struct svc_call *call;
	Pb__CmdMdmSet *set;
	size_t joins, asked;
	bool only_ask;
};

static void end_change(struct change *c)
{
	ash_pb_free(c->set);
	free(c);
}

/* ---------------------------------------------------------------- the list to be */

static bool is_removed(const Pb__MdmChange *r, const char *name)
{
	for (size_t i = 0; i < r->n_remove; i++)
		if (!strcmp(r->remove[i], name))
			return true;
	return r->member && !strcmp(r->op, "remove") && !strcmp(r->member->name, name);
}

static struct ash_error check_removed(const struct mdm_state *st, const char *name)
{
	char all[400] = "";

	if (mdm_find_name(st, PB__KIND__KIND_MDM, name, 0, NULL))
		return ash_error_ok();
	MDM_EACH(st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		snprintf(all + strlen(all), sizeof(all) - strlen(all), "%s%s", *all ? ", " : "",
			 m->name);
	return ash_error_make(ASH_E_NOT_FOUND, "there is no MDM \"%s\"; there are %s", name, all);
}

static void put_new(struct change *c, const struct mdm_state *st, const Pb__MdmMember *m)
{
	Pb__MdmMember *copy = ash_pb_clone(m);

	/* An id is given by older programs only. Those below were used: who had one may still
	 * believe in it. Those far above would use up the numbers. */
	if (copy->id - st->next_id > UINT32_MAX)
		copy->id = st->next_id + c->joins;
	c->set->members[c->set->n_members++] = copy;
	c->joins++;
}

static struct ash_error make_list(struct change *c, const struct mdm_state *st,
				  const Pb__MdmChange *r)
{
	const struct mdm_table *t = &st->table[PB__KIND__KIND_MDM];
	struct ash_error err = ash_error_ok();

	c->set = ash_xcalloc(1, sizeof(*c->set));
	pb__cmd_mdm_set__init(c->set);
	c->set->members = ash_xcalloc(t->count + r->n_add + 1, sizeof(*c->set->members));
	c->set->before = ash_xcalloc(t->count + 1, sizeof(*c->set->before));
	MDM_EACH(st, PB__KIND__KIND_MDM, Pb__MdmMember, m) {
		c->set->before[c->set->n_before++] = m->id;
		if (!is_removed(r, m->name))
			c->set->members[c->set->n_members++] = ash_pb_clone(m);
	}
	for (size_t i = 0; i < r->n_remove && !ash_failed(&err); i++)
		err = check_removed(st, r->remove[i]);
	if (!ash_failed(&err) && r->member && !strcmp(r->op, "remove"))
		err = check_removed(st, r->member->name);
	if (r->member && !strcmp(r->op, "add"))
		put_new(c, st, r->member);
	for (size_t i = 0; i < r->n_add; i++)
		put_new(c, st, r->add[i]);
	return err;
}

/* ---------------------------------------------------------------- what speaks against it */

static struct ash_error check_some_left(const struct change *c, const struct mdm_state *st)
{
	char all[400] = "";

	if (c->set->n_members)
		return ash_error_ok();
	MDM_EACH(st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		snprintf(all + strlen(all), sizeof(all) - strlen(all), "%s\"%s\"", *all ? ", " : "",
			 m->name);
	return ash_error_invalid(
		"remove_ids",
		"no MDM would be left without %s: to replace it, first let another "
		"join (`ashlar mdm add`)",
		all);
}

static struct ash_error check_mode(const struct change *c, const struct mdm_state *st,
				   uint32_t mode)
{
	size_t have = st->table[PB__KIND__KIND_MDM].count, left = c->set->n_members;

	if (!mode || left == mode)
		return ash_error_ok();
	return ash_error_invalid(
		"mode",
		"%zu MDMs would be left, not %u: of %zu now, %zu would leave and %zu join; "
		"name those that %s",
		left, mode, have, have + c->joins - left, c->joins,
		left < mode ? "join with --add-mdm and --add-tb" : "leave with --remove");
}

/* More than half of those who are left have to be there, or nothing can be decided afterwards. */
static struct ash_error check_reachable(struct mdm_service *svc, const struct change *c)
{
	struct mdm_peer peer[MEMBERS_PEERS_MAX];
	size_t peers = svc->port->peers(svc->port, peer, MEMBERS_PEERS_MAX);
	size_t old = c->set->n_members - c->joins, there = c->joins, held = 0;
	const Pb__Hold *hold = NULL;
	char away[300] = "";

	for (size_t i = 0; i < old; i++) {
		const Pb__MdmMember *m = c->set->members[i];
		bool recent = m->id == svc->own_id;

		for (size_t k = 0; k < peers; k++)
			recent |= peer[k].id == m->id && peer[k].recent;
		there += recent;
		if (recent && mdm_hold_covering(svc->st, MDM_DAEMON(MDM), m->id)) {
			hold = mdm_hold_covering(svc->st, MDM_DAEMON(MDM), m->id);
			held++;
		}
		if (!recent)
			snprintf(away + strlen(away), sizeof(away) - strlen(away), "%s\"%s\"",
				 *away ? ", " : "", m->name);
	}
	if (there > c->set->n_members / 2)
		return there - held > c->set->n_members / 2 ? ash_error_ok()
							    : mdm_hold_refusal(hold);
	return ash_error_make(
		ASH_E_STATE,
		"of the %zu remaining MDMs only %zu are reachable, which is no quorum: "
		"start %s, or remove those instead",
		c->set->n_members, there, away);
}

static struct ash_error check_change(struct mdm_service *svc, const struct change *c, uint32_t mode)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	struct ash_error err = check_some_left(c, svc->st);

	cmd.c_case = PB__COMMAND__C_MDM_SET;
	cmd.mdm_set = c->set;
	for (size_t i = c->set->n_members - c->joins; i < c->set->n_members; i++)
		if (c->set->members[i]->n_extra_client_addresses ||
		    c->set->members[i]->n_extra_raft_addresses)
			return ash_error_make(
				ASH_E_INVALID,
				"an MDM joins with one address; add more with `ashlar mdm add-address`");
	if (!ash_failed(&err))
		err = mdm_check(svc->st, &cmd);
	if (!ash_failed(&err))
		err = check_mode(c, svc->st, mode);
	if (!ash_failed(&err))
		err = check_reachable(svc, c);
	return err;
}

/* ---------------------------------------------------------------- asking, doing */

static void propose_change(struct change *c)
{
	struct ash_error ok = ash_error_ok();
	Pb__Command cmd = PB__COMMAND__INIT;

	cmd.c_case = PB__COMMAND__C_MDM_SET;
	cmd.mdm_set = c->set;
	if (c->only_ask)
		svc_call_error(c->call, &ok); /* code 0 is an answer too */
	else
		svc_call_propose(c->call, &cmd, svc_call_done);
	end_change(c);
}

static void ask_next(struct change *c);

static void on_asked(void *arg, const struct ash_error *err)
{
	/* Unless the joiner names other input, the address is not that of an MDM that can join. */
	struct ash_error refusal = *err->field ? *err : ash_error_in("client_address", *err);
	struct change *c = arg;

	if (!svc_call_back(c->call)) {
		end_change(c);
	} else if (ash_failed(err)) {
		svc_call_error(c->call, &refusal);
		end_change(c);
	} else {
		c->asked++;
		ask_next(c);
	}
}

static void ask_next(struct change *c)
{
	struct mdm_port *port = c->call->svc->port;
	size_t i = c->set->n_members - c->joins + c->asked;

	if (c->asked == c->joins) {
		propose_change(c);
		return;
	}
	c->call->flying++;
	port->greet(port, c->set->members[i], true, on_asked, c);
}

static void change_members(struct mdm_session *s, uint64_t id, const Pb__MdmChange *r)
{
	struct mdm_service *svc = s->svc;
	struct change *c = ash_xcalloc(1, sizeof(*c));
	struct ash_error err = make_list(c, svc->st, r);

	if (!ash_failed(&err))
		err = check_change(svc, c, r->mode);
	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		end_change(c);
		return;
	}
	c->only_ask = r->only_ask;
	c->call = svc_call_new(s, id);
	svc_terms_pin_mdm_names(c->call);
	c->call->deadline_ns = svc_now(svc) + 3 * SVC_ADMIN_MS * SVC_MS;
	c->call->give_up = svc_give_up;
	ask_next(c);
}

static void rename_member(struct mdm_session *s, uint64_t id, const char *from, const char *to)
{
	const Pb__MdmChange unchanged = PB__MDM_CHANGE__INIT;
	const struct mdm_state *st = s->svc->st;
	struct ash_error err = check_removed(st, from);
	struct change *c;

	if (!ash_failed(&err))
		err = mdm_gate_require(st, ASH_GATE_RELOCATION, "renaming an MDM");
	if (!ash_failed(&err) && strcmp(from, to))
		err = mdm_check_name(st, PB__KIND__KIND_MDM, to, 0, 0);
	if (!ash_failed(&err) && strcmp(from, to) && mdm_credential_named(st, ASH_ID_MDM, to))
		err = ash_error_for("name", ASH_E_EXISTS,
				    "another MDM has enrolled as \"%s\"; choose another name", to);
	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		return;
	}
	c = ash_xcalloc(1, sizeof(*c));
	make_list(c, st, &unchanged);
	for (size_t i = 0; i < c->set->n_members; i++)
		if (!strcmp(c->set->members[i]->name, from))
			mdm_set_string(&c->set->members[i]->name, to);
	c->call = svc_call_new(s, id);
	svc_terms_pin_mdm_names(c->call);
	c->call->deadline_ns = svc_now(s->svc) + SVC_ADMIN_MS * SVC_MS;
	c->call->give_up = svc_give_up;
	propose_change(c);
}

/* ---------------------------------------------------------------- leadership */

static void on_transfer(void *arg, const struct ash_error *err)
{
	struct svc_call *call = arg;

	if (svc_call_back(call))
		svc_call_error(call, err);
}

static void on_transfer_timeout(struct svc_call *call)
{
	svc_give_up(call);
}

static void start_transfer(struct svc_call *call)
{
	call->give_up = on_transfer_timeout; /* identifies the call */
	call->svc->port->transfer(call->svc->port, call->result_id, on_transfer, call);
}

/* A client closes its session at the first redirect, and would miss a later answer. */
void svc_end_transfers(struct mdm_service *svc, const struct mdm_session *s)
{
	const struct ash_error ok = ash_error_ok();

	ash_list_each_safe(it, &svc->calls) {
		struct svc_call *call = ash_container_of(it, struct svc_call, node);

		if (!call->answered && call->give_up == on_transfer_timeout &&
		    (!s || call->session == s))
			svc_call_error(call, &ok);
	}
}

static void on_audited(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	struct svc_call *call = arg;

	if (!svc_call_passed(call, result, res))
		return;
	call->flying++;
	start_transfer(call);
}

static void transfer(struct mdm_session *s, uint64_t id, const Pb__MdmChange *r)
{
	struct mdm_service *svc = s->svc;
	const char *name = r->member ? r->member->name : "";
	const Pb__MdmMember *to =
		*name ? mdm_find_name(svc->st, PB__KIND__KIND_MDM, name, 0, NULL) : NULL;
	struct ash_error err = *name ? check_removed(svc->st, name) : ash_error_ok();
	struct svc_call *call;

	if (to && to->role == PB__MDM_ROLE__MDM_TIE_BREAKER)
		err = ash_error_make(
			ASH_E_INVALID,
			"\"%s\" is a tie-breaker and cannot be leader; see `ashlar mdm list`",
			name);
	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		return;
	}
	call = svc_call_new(s, id);
	call->deadline_ns = svc_now(svc) + 3 * SVC_ADMIN_MS * SVC_MS;
	call->give_up = svc_give_up;
	call->flying++;
	call->result_id = to ? to->id : 0;
	/* The record must commit first: the log takes no entries during a transfer. */
	if (!audit_note(svc, &call->principal, "mdm_change.transfer", name, on_audited, call))
		start_transfer(call);
}

/* The system went on without us; we lead only because a majority of what there was has come back.
 */
static void hear_outdated(struct mdm_session *s, uint64_t id, const Pb__MdmChange *r)
{
	struct mdm_service *svc = s->svc;

	if (mdm_bytes_equal(&r->system, &svc->st->system->uuid) &&
	    r->mode > svc->st->system->dr_epoch)
		svc_outdated(svc, "a quorum recovery excluded this MDM");
	svc_reply_ok(s, id);
}

void svc_mdm_change(struct mdm_session *s, uint64_t id, const Pb__MdmChange *r)
{
	struct ash_error err;

	if (!strcmp(r->op, "outdated") && s->svc->st->system)
		return hear_outdated(s, id, r);
	if (!s->svc->port->peers)
		err = ash_error_make(ASH_E_UNSUPPORTED,
				     "the members of this MDM cluster are fixed");
	else if (!strcmp(r->op, "add") || !strcmp(r->op, "remove") || !strcmp(r->op, "switch"))
		return change_members(s, id, r);
	else if (r->member && (!strcmp(r->op, "add-address") || !strcmp(r->op, "remove-address")))
		return svc_mdm_address(s, id, r->member, !strcmp(r->op, "remove-address"));
	else if (r->member && r->n_remove == 1 && !strcmp(r->op, "rename"))
		return rename_member(s, id, r->remove[0], r->member->name);
	else if (!strcmp(r->op, "transfer"))
		return transfer(s, id, r);
	else
		err = ash_error_make(ASH_E_UNSUPPORTED,
				     "the MDM cluster does not know the change \"%s\"; it knows "
				     "add, remove, switch and transfer",
				     r->op);
	svc_reply_error(s, id, &err);
}
