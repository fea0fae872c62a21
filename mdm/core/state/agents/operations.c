// SPDX-License-Identifier: MIT
#include "mdm/core/state/agents/operations.h"

#include "mdm/core/state/agents/servers.h"

const Pb__Operations *mdm_operations(const struct mdm_state *st)
{
	static const Pb__Operations none = PB__OPERATIONS__INIT;

	return st->secrets->operations ?: &none;
}

Pb__Operation *mdm_operation(const struct mdm_state *st, uint64_t id)
{
	const Pb__Operations *all = mdm_operations(st);

	for (size_t i = 0; i < all->n_operations; i++)
		if (all->operations[i]->id == id)
			return all->operations[i];
	return NULL;
}

const Pb__Operation *mdm_operation_claiming(const struct mdm_state *st, uint64_t id)
{
	MDM_EACH_UNFINISHED(st, op)
		for (size_t i = 0; i < op->n_claims; i++)
			if (op->claims[i] == id)
				return op;
	return NULL;
}

const Pb__Operation *mdm_operation_on_server(const struct mdm_state *st, uint64_t server)
{
	MDM_EACH_UNFINISHED(st, op)
		for (size_t i = 0; i < op->n_steps; i++)
			if (op->steps[i]->server == server)
				return op;
	return NULL;
}

const Pb__Operation *mdm_operation_rolling(const struct mdm_state *st)
{
	MDM_EACH_UNFINISHED(st, op)
		if (ash_operation_is_rolling(op))
			return op;
	return NULL;
}

struct ash_error mdm_check_no_rolling(const struct mdm_state *st)
{
	const Pb__Operation *op = mdm_operation_rolling(st);
	char title[ASH_OPERATION_TITLE];

	if (!op)
		return ash_error_ok();
	return ash_error_make(ASH_E_IN_USE,
			      "operation %" PRIu64
			      " (%s) is unfinished; wait for it, or run `ashlar "
			      "operation cancel %" PRIu64 "`",
			      op->id, ash_operation_title(op, title), op->id);
}

Pb__Hold *mdm_operation_hold(const struct mdm_state *st, const Pb__Operation *op)
{
	const Pb__ServerRecords *all = mdm_server_records(st);
	char actor[40];

	snprintf(actor, sizeof(actor), "mdm:" MDM_OPERATION_ACTOR, op->id);
	for (size_t i = 0; i < all->n_holds; i++)
		if (!strcmp(all->holds[i]->held_by, actor))
			return all->holds[i];
	return NULL;
}

/* A server's id changes when it is reinstalled, or its daemons begin to report their machine. */
Pb__Hold *mdm_maintenance_hold(const struct mdm_state *st, const Pb__Operation *op)
{
	const Pb__ServerRecords *all = mdm_server_records(st);

	for (size_t i = 0; i < all->n_holds; i++)
		if (all->holds[i]->maintenance &&
		    (all->holds[i]->server == op->subject ||
		     !strcmp(all->holds[i]->server_name, op->subject_name)))
			return all->holds[i];
	return NULL;
}

uint64_t mdm_operation_maintains(const Pb__Operation *op, const Pb__OperationStep *step)
{
	uint64_t sds = 0;

	for (size_t i = 0; i < op->n_steps; i++) {
		const Pb__OperationStep *s = op->steps[i];

		if (s->state == ASH_STEP_STATE(PENDING) || strcmp(s->agent, step->agent) != 0)
			continue;
		if (s->kind == ASH_STEP(ENTER_MAINTENANCE))
			sds = s->result;
		else if (s->kind == ASH_STEP(END_MAINTENANCE))
			sds = 0;
	}
	return sds;
}

/* Scripts know these texts from the releases in which the CLI took the steps itself. */
static void explain_device_step(const Pb__Operation *op, const Pb__OperationStep *step,
				struct ash_error *err)
{
	bool removed_first = op->steps[0]->kind == ASH_STEP(REMOVE_DEVICE);

	if (step->kind == ASH_STEP(ADD_DEVICE))
		ash_error_wrap(
			err,
			removed_first ? "device \"%s\" was removed, but the new disk is not in use "
					"(see `ashlar device add --help`): "
				      : "device \"%s\" stays, since the new disk is not in use: ",
			op->subject_name);
	else if (step->kind == ASH_STEP(RENAME_DEVICE))
		ash_error_wrap(err, "the new disk is in use, but did not get the name \"%s\": ",
			       op->subject_name);
	else if (!removed_first)
		ash_error_wrap(err, "the new disk is in use, but device \"%s\" was not removed: ",
			       op->subject_name);
}

void mdm_operation_explain(const Pb__Operation *op, const Pb__OperationStep *step,
			   struct ash_error *err)
{
	if (op->kind == ASH_PROCEDURE(DEVICE_REPLACEMENT))
		explain_device_step(op, step, err);
	else if (step->kind != ASH_STEP(BEGIN_HOLD) && step->kind != ASH_STEP(CONFIRM_STOP))
		ash_error_wrap(err, "cannot %s: ", step->text);
}
