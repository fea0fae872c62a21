// SPDX-License-Identifier: MIT
/* The leader's checks of commands on targets, and the wait until the nodes have followed them. */
#include <string.h>
#include <strings.h>

#include "mdm/core/request/admin.h"
#include "mdm/core/request/targets/svc_targets.h"
#include "mdm/core/state/gate.h"

#define FOLLOW_MS 8000

/* ---------------------------------------------------------------- checks */

struct ash_error admin_publish_resolve(struct mdm_service *svc, const Pb__Admin *r,
				       Pb__Command *cmd)
{
	const Pb__CmdPublish *c = cmd->publish;

	if (!c->host_group && !c->has_lun && !c->lun && !c->reuse_lun)
		return ash_error_ok();
	return mdm_gate_require(svc->st, ASH_GATE_HOST_GROUPS, "a host group");
}

static struct ash_error check_supports(struct mdm_service *svc, const Pb__TargetNode *node,
				       uint64_t feature, bool *ret_wait)
{
	const struct svc_target_node *record = targets_record(svc, node);
	char name[ASH_GATE_NAMES_BYTES];

	if (!node->up || record->features & feature)
		return ash_error_ok();
	*ret_wait = !record->report; /* this leader has yet to hear it */
	return ash_error_make(ASH_E_STATE,
			      "target node \"%s\" does not support the feature %s; "
			      "upgrade ashlar-sdt there%s",
			      mdm_name(svc->st, PB__KIND__KIND_SDC, node->sdc),
			      ash_gate_names(feature, name),
			      feature == ASH_GATE_TARGET_OPTIONS ? ", or omit the option" : "");
}

static struct ash_error check_all_support(struct mdm_service *svc, uint64_t feature, bool *ret_wait)
{
	const Pb__Targets *t = mdm_targets(svc->st);
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < t->n_nodes && !ash_failed(&err); i++)
		err = check_supports(svc, t->nodes[i], feature, ret_wait);
	return err;
}

struct ash_error admin_publish_check(const struct svc_call *call, bool *ret_wait)
{
	const Pb__CmdPublish *c = call->cmd->publish;

	if (c->physical_block_bytes != 4096 && c->naa != 3 &&
	    !svc_has_target_user(c->initiators, c->n_initiators))
		return ash_error_ok();
	return check_all_support(call->svc, ASH_GATE_TARGET_OPTIONS, ret_wait);
}

struct ash_error admin_host_group_check(const struct svc_call *call, bool *ret_wait)
{
	if (call->cmd->host_group->op != PB__HOST_GROUP_OP__HOST_GROUP_CREATE)
		return ash_error_ok();
	return check_all_support(call->svc, ASH_GATE_HOST_GROUPS, ret_wait);
}

/* @port is "IQN,i,0xISID" or an NVMe host identifier. */
static bool port_matches(const char *port, const char *initiator)
{
	size_t bytes = strlen(initiator);

	return !strncasecmp(port, initiator, bytes) &&
	       (!port[bytes] || !strncmp(port + bytes, ",i,", 3));
}

static bool is_registered(const Pb__ReservationState *state, const char *initiator)
{
	for (size_t i = 0; i < state->n_registrations; i++)
		if (port_matches(state->registrations[i]->initiator, initiator))
			return true;
	return port_matches(state->reserved_by, initiator);
}

struct ash_error admin_publication_check(const struct svc_call *call, bool *ret_wait)
{
	const Pb__CmdPublication *c = call->cmd->publication;
	const Pb__Publication *pub = mdm_publication(call->svc->st, c->volume);
	const char *name = mdm_name(call->svc->st, PB__KIND__KIND_VOLUME, c->volume);
	const Pb__ReservationState *state;
	const Pb__TargetNode *owner;
	struct ash_error err = ash_error_ok();

	if (c->op != PB__PUBLICATION_OP__PUBLICATION_CLEAR_RESERVATIONS)
		return err;
	owner = mdm_target_node(call->svc->st, pub->owner);
	if (owner)
		err = check_supports(call->svc, owner, ASH_GATE_HOST_GROUPS, ret_wait);
	if (ash_failed(&err))
		return err;
	state = targets_reservations(call->svc, pub);
	if (!state) {
		*ret_wait = true;
		return ash_error_make(ASH_E_STATE,
				      "no target node serves volume \"%s\", so its reservations "
				      "cannot be cleared; see `ashlar status`",
				      name);
	}
	if (*c->initiator && !is_registered(state, c->initiator))
		return ash_error_for("initiator", ASH_E_NOT_FOUND,
				     "%s is not registered on volume \"%s\"; see `ashlar target "
				     "reservations %s`",
				     c->initiator, name, name);
	return err;
}

/* ---------------------------------------------------------------- following the nodes */

static bool is_settled(struct mdm_service *svc, const Pb__Publication *pub)
{
	MDM_EACH_UNIT(svc->st, pub, unit) {
		const Pb__UnitReport *report = targets_unit_report(svc, unit);

		if (!unit->suspended && !(report && report->served))
			return false;
	}
	return !pub->next_owner;
}

/* @pub is NULL once the volume @id is unpublished. */
static bool is_fenced(const struct mdm_state *st, const Pb__Publication *pub, uint64_t id)
{
	if (!pub)
		return mdm_volume_is_fenced(st, id);
	MDM_EACH_UNIT(st, pub, unit)
		if (!mdm_volume_is_fenced(st, unit->volume))
			return false;
	return true;
}

static bool nodes_have_view(struct mdm_service *svc)
{
	const Pb__Targets *view = svc_targets_view(svc);

	for (size_t i = 0; i < view->n_nodes; i++) {
		const Pb__TargetHeartbeat *report = targets_record(svc, view->nodes[i])->report;

		if (view->nodes[i]->up && (!report || report->have_version != view->version))
			return false;
	}
	return true;
}

static bool is_drained(struct mdm_service *svc, uint64_t sdc)
{
	MDM_EACH_TARGET(svc->st, pub)
		if (pub->owner == sdc || pub->next_owner == sdc)
			return false;
	return true;
}

static const char *pending_clear(struct mdm_service *svc, const Pb__Publication *pub)
{
	if (pub && pub->clear)
		return "the volume's owner has not cleared them yet, but still may; see `ashlar status`";
	if (!pub || !pub->cleared)
		return "the volume was closed or moved meanwhile; check its reservations, and try again";
	return "";
}

/* The reply's note: what has yet to happen, or "". */
static const char *pending(struct svc_call *call)
{
	const Pb__Publication *pub = mdm_target_or_unit(call->svc->st, call->result_id);
	const Pb__Command *cmd = call->cmd;
	int op = cmd->c_case == PB__COMMAND__C_PUBLICATION ? (int)cmd->publication->op : -1;
	bool withdraws = cmd->c_case == PB__COMMAND__C_UNPUBLISH ||
			 (cmd->c_case == PB__COMMAND__C_HOST_GROUP &&
			  cmd->host_group->op == PB__HOST_GROUP_OP__HOST_GROUP_REMOVE_HOSTS);

	if (op == PB__PUBLICATION_OP__PUBLICATION_CLEAR_RESERVATIONS)
		return pending_clear(call->svc, pub);
	if (cmd->c_case == PB__COMMAND__C_TARGET_NODE &&
	    cmd->target_node->op == PB__TARGET_NODE_OP__NODE_DRAIN &&
	    !is_drained(call->svc, call->result_id))
		return "the node still owns volumes; see `ashlar target list` and `ashlar status`";
	if (pub && pub->revoked && pub->owner)
		return pub->reservations
			       ? "the volume's owner has not withdrawn the access yet; see `ashlar status`"
			       : "the group's owner has not withdrawn the access yet; see `ashlar status`";
	if ((withdraws || op == PB__PUBLICATION_OP__PUBLICATION_SUSPEND) &&
	    !is_fenced(call->svc->st, pub, call->result_id))
		return "not every SDS has fenced the target node yet; see `ashlar status`";
	if (!withdraws && pub && !is_settled(call->svc, pub))
		return pub->reservations ? "the volume is not served yet; see `ashlar status`"
					 : "not every volume is served yet; see `ashlar status`";
	if (cmd->c_case == PB__COMMAND__C_TARGET_MOVE && pub && cmd->target_move->sdc &&
	    pub->owner != cmd->target_move->sdc)
		return "the move was cancelled because the node is stopping or down, or the pool "
		       "is unavailable";
	return nodes_have_view(call->svc) ? ""
					  : "not every target node has confirmed the change yet";
}

static void poll_nodes(struct svc_call *call)
{
	if (!*pending(call))
		svc_admin_answer(call, "");
}

static void nodes_are_late(struct svc_call *call)
{
	svc_admin_answer(call, pending(call));
}

void admin_target_applied(struct svc_call *call)
{
	call->deadline_ns = svc_now(call->svc) + FOLLOW_MS * SVC_MS;
	call->poll = poll_nodes;
	call->give_up = nodes_are_late;
}
