// SPDX-License-Identifier: MIT
#include "mdm/core/request/replication/group_orders.h"

#include "mdm/core/apply/replication/group_recovery.h"

struct ash_error group_orders_check(struct mdm_service *svc, const Pb__ReplicationGroup *g,
				    bool *ret_wait)
{
	const Pb__PeerReport *link = replication_peer_report(svc, g->peer);
	const char *peer = mdm_group_peer_name(svc->st, g);

	*ret_wait = !replication_is_known(svc);
	if (!link || !link->view)
		return ash_error_make(
			ASH_E_STATE,
			"peer \"%s\" must carry that out, and is not connected; see `ashlar peer list`",
			peer);
	if (!link->view->remote_control)
		return ash_error_make(
			ASH_E_STATE,
			"peer \"%s\" must carry that out, and has not granted remote control; send "
			"the request to that cluster, or see `ashlar peer set --help`",
			peer);
	if (!replication_active(svc)->verification || !link->view->verification)
		return ash_error_make(
			ASH_E_STATE,
			"peer \"%s\" must carry that out; send the request to that cluster, or "
			"upgrade both clusters and their ashlar-sdr to 0.4.0",
			peer);
	return ash_error_ok();
}

static void give_up(struct svc_call *call)
{
	struct ash_error err = ash_error_make(
		ASH_E_STATE, "the peer has not answered; the change may still take effect, check "
			     "the state before retrying");

	svc_call_error(call, &err);
}

void group_orders_hold(struct svc_call *call)
{
	call->poll = NULL;
	call->give_up = give_up;
	call->waited = 0;
}

static void add_order(Pb__SdrReply *reply, const Pb__ReplicationGroup *g,
		      const Pb__CmdReplication *c)
{
	Pb__PeerOrder *order = MDM_LIST_ADD(reply, orders, &(Pb__PeerOrder)PB__PEER_ORDER__INIT);

	order->id = c->request;
	order->uid = g->uid;
	order->op = c->op;
	order->rpo_s = c->rpo_s;
	for (size_t i = 0; i < c->n_members; i++) {
		const Pb__ReplicationMember *m =
			ASH_PB_FIND(g, members, volume, c->members[i]->volume);

		if (m)
			mdm_ids_append(&order->keys, &order->n_keys, m->key);
	}
}

/* The peer's code would describe this cluster's objects, or this administrator's rights. */
static void take_answer(struct svc_call *call, const Pb__PeerAnswer *answer)
{
	struct ash_error err = ash_error_make(ASH_E_STATE, "%s", answer->message);

	call->result_id = answer->result;
	if (answer->code)
		svc_call_error(call, &err);
	else
		svc_admin_answer(call, "");
}

void group_orders_exchange(struct mdm_service *svc, const Pb__SdrReport *report,
			   Pb__SdrReply *reply)
{
	ash_list_each_safe(it, &svc->calls) {
		struct svc_call *call = ash_container_of(it, struct svc_call, node);
		const Pb__CmdReplication *c;
		const Pb__ReplicationGroup *g;
		const Pb__PeerAnswer *answer;

		if (call->answered || call->give_up != give_up)
			continue;
		c = call->cmd->replication;
		g = mdm_group(svc->st, c->group);
		answer = ASH_PB_FIND(report, answers, id, c->request);
		if (answer)
			take_answer(call, answer);
		else if (g && !call->waited++)
			add_order(reply, g, c);
	}
}
