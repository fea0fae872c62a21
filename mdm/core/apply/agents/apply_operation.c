// SPDX-License-Identifier: MIT
/* The records of operations. The leader plans and runs their steps; see docs/internals/servers.md.
 */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/clean.h"
#include "mdm/core/apply/agents/servers.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/apply/targets/targets.h"
#include "mdm/core/state/targets/targets.h"

#define OP MDM_OPERATION_OP
#define STATE ASH_PROCEDURE_STATE
#define SEVERITY(name) PB__SEVERITY__SEV_##name

static void tell(struct mdm_state *st, Pb__Severity severity, const char *code,
		 const Pb__Operation *op, const char *what, const char *detail)
{
	char object[40], title[ASH_OPERATION_TITLE];

	mdm_event(st, severity, code, 0, "", "operation %" PRIu64 " (%s) %s%s", op->id,
		  ash_operation_title(op, title), what, detail);
	snprintf(object, sizeof(object), "operation:%" PRIu64, op->id);
	mdm_set_string(&st->events[st->events_count - 1]->object, object);
}

/* On resuming, a server whose daemons have not all been restarted is held and prepared again. */
static void rewind_turn(Pb__Operation *op)
{
	size_t at = ash_operation_steps_done(op);
	const char *agent = op->steps[at]->agent;

	if (op->steps[at]->kind == ASH_STEP(END_MAINTENANCE) ||
	    op->steps[at]->kind > ASH_STEP(RESTART))
		return;
	for (size_t i = 0; i <= at; i++) {
		Pb__OperationStep *step = op->steps[i];

		if (step->kind == ASH_STEP(INSTALL) || strcmp(step->agent, agent) != 0)
			continue;
		step->state = ASH_STEP_STATE(PENDING);
		step->result = step->ended_unix_ms = 0;
	}
}

static void end_maintenance(struct mdm_state *st, uint64_t id)
{
	const Pb__Sds *sds = mdm_sds(st, id);
	Pb__CmdMaintain c = PB__CMD_MAINTAIN__INIT;

	if (sds && mdm_sds_is_away(sds)) {
		c.kind = PB__KIND__KIND_SDS;
		c.id = sds->id;
		mdm_verb_maintain.apply(st, &c, &(struct mdm_result){0});
	}
}

/* An entry that fails or is cancelled takes back what its own commands have done. */
static void undo_entry(struct mdm_state *st, const Pb__Operation *op)
{
	for (size_t i = op->n_steps; i-- > 0;) {
		const Pb__OperationStep *step = op->steps[i];
		Pb__CmdTargetNode resume = PB__CMD_TARGET_NODE__INIT;

		resume.op = PB__TARGET_NODE_OP__NODE_RESUME;
		resume.sdc = step->result;
		if (!step->result)
			continue;
		if (step->kind == ASH_STEP(ENTER_MAINTENANCE))
			end_maintenance(st, step->result);
		else if (step->kind == ASH_STEP(DRAIN_TARGET_NODE) &&
			 mdm_target_node(st, resume.sdc))
			mdm_verb_target_node.apply(st, &resume, &(struct mdm_result){0});
		else if (step->kind == ASH_STEP(BEGIN_HOLD) && mdm_maintenance_hold(st, op))
			mdm_hold_end(st, mdm_maintenance_hold(st, op),
				     "ended because its operation has stopped");
	}
}

/* A restart that stops must not keep the cluster from repairing itself. */
static void give_server_back(struct mdm_state *st, Pb__Operation *op)
{
	Pb__Hold *hold = mdm_operation_hold(st, op);

	end_maintenance(st, mdm_operation_maintains(op, ash_operation_step(op)));
	if (hold)
		mdm_hold_end(st, hold, "ended because its operation has stopped");
	if (!ash_operation_has_ended(op))
		rewind_turn(op);
}

static bool leaves_work(const Pb__Operation *op)
{
	for (size_t i = 0; i < op->n_steps; i++)
		if (op->steps[i]->state == ASH_STEP_STATE(MANUAL))
			return true;
	return false;
}

static void set_state(struct mdm_state *st, Pb__Operation *op, Pb__ProcedureState state,
		      const char *reason, int code)
{
	op->state = state;
	op->error_code = code;
	op->ended_unix_ms = ash_operation_has_ended(op) ? st->unix_ms : 0;
	mdm_set_string(&op->reason, reason);
	if (state == STATE(SUCCEEDED))
		tell(st, SEVERITY(INFO), "OPERATION_SUCCEEDED", op, "has succeeded",
		     leaves_work(op) ? ", but leaves steps to the administrator" : "");
	else if (state == STATE(FAILED))
		tell(st, SEVERITY(WARNING), "OPERATION_FAILED", op, "has failed: ", reason);
	else if (state == STATE(CANCELLED))
		tell(st, SEVERITY(INFO), "OPERATION_CANCELLED", op, "was cancelled: ", reason);
	else if (state == STATE(PAUSED))
		tell(st, code ? SEVERITY(WARNING) : SEVERITY(INFO), "OPERATION_PAUSED", op,
		     "is paused: ", reason);
	if (state != STATE(RUNNING) && ash_operation_is_rolling(op) && ash_operation_step(op))
		give_server_back(st, op);
	if (state > STATE(SUCCEEDED) && op->kind == ASH_PROCEDURE(MAINTENANCE_ENTRY))
		undo_entry(st, op);
}

/* ---------------------------------------------------------------- start */

static bool is_of_one_server(const Pb__Operation *op)
{
	return op->kind != ASH_PROCEDURE(DEVICE_REPLACEMENT) && !ash_operation_is_rolling(op);
}

static const char *activity_of(const Pb__Operation *op)
{
	switch (op->kind) {
	case ASH_PROCEDURE(MAINTENANCE_ENTRY):
		return "beginning the maintenance of";
	case ASH_PROCEDURE(MAINTENANCE_EXIT):
		return "ending the maintenance of";
	case ASH_PROCEDURE(SERVER_REMOVAL):
		return "removing";
	default:
		return "replacing";
	}
}

struct ash_error mdm_check_no_overlap(const struct mdm_state *st, const Pb__Operation *plan)
{
	MDM_EACH_UNFINISHED(st, op) {
		bool overlaps = op->subject && op->subject == plan->subject &&
				is_of_one_server(op) == is_of_one_server(plan);

		for (size_t i = 0; i < plan->n_claims; i++)
			overlaps |= mdm_operation_claiming(st, plan->claims[i]) == op;
		if (overlaps)
			return ash_error_make(
				ASH_E_IN_USE,
				"operation %" PRIu64 " is already %s \"%s\"; "
				"wait for it, or run `ashlar operation cancel %" PRIu64 "`",
				op->id, activity_of(op), op->subject_name, op->id);
	}
	return ash_error_ok();
}

static struct ash_error check_start(const struct mdm_state *st, const Pb__Operation *plan)
{
	size_t unfinished = 0;
	struct ash_error err;

	if (!plan || !plan->n_steps || plan->n_steps > MDM_OPERATION_STEPS_MAX)
		return ash_error_make(ASH_E_INVALID, "an operation has 1 to %d steps",
				      MDM_OPERATION_STEPS_MAX);
	if (ash_operation_is_rolling(plan) && mdm_operation_rolling(st))
		return mdm_check_no_rolling(st);
	err = mdm_check_no_overlap(st, plan);
	if (ash_failed(&err))
		return err;
	MDM_EACH_UNFINISHED(st, op)
		unfinished++;
	if (unfinished >= MDM_OPERATIONS_UNFINISHED_MAX)
		return ash_error_make(ASH_E_STATE,
				      "%zu operations are unfinished, which is the limit; see "
				      "`ashlar operation list`",
				      unfinished);
	return ash_error_ok();
}

static void forget_oldest(Pb__Operations *all)
{
	size_t ended = 0;

	for (size_t i = all->n_operations; i-- > 0;)
		if (ash_operation_has_ended(all->operations[i]) && ++ended > MDM_OPERATIONS_KEPT)
			MDM_LIST_DROP(all, operations, all->operations[i]);
}

static uint64_t start(struct mdm_state *st, const Pb__CmdOperation *c)
{
	Pb__Operation *op;

	if (!st->secrets->operations)
		st->secrets->operations = ash_pb_clone(mdm_operations(st));
	forget_oldest(st->secrets->operations);
	op = MDM_LIST_ADD(st->secrets->operations, operations, c->plan);
	op->id = ++st->secrets->operations->last_id;
	op->state = STATE(RUNNING);
	op->started_unix_ms = st->unix_ms;
	mdm_set_string(&op->started_by, c->actor);
	tell(st, SEVERITY(INFO), "OPERATION_STARTED", op, "was started by ", c->actor);
	return op->id;
}

/* ---------------------------------------------------------------- steps */

static Pb__OperationStep *current_step(const struct mdm_state *st, uint64_t id, uint32_t index)
{
	const Pb__Operation *op = mdm_operation(st, id);

	if (!op || op->state != STATE(RUNNING) || ash_operation_steps_done(op) != index)
		return NULL;
	return ash_operation_step(op);
}

static struct ash_error moved_on(uint64_t id)
{
	return ash_error_make(ASH_E_STALE, "operation %" PRIu64 " is no longer at that step", id);
}

struct ash_error mdm_check_step(const struct mdm_state *st, const Pb__StepClaim *claim)
{
	const Pb__OperationStep *step = current_step(st, claim->operation, claim->step);

	if (!step || step->state != ASH_STEP_STATE(PENDING))
		return moved_on(claim->operation);
	return ash_error_ok();
}

static void skip_drain(Pb__Operation *op, uint64_t object)
{
	for (size_t i = 0; i < op->n_steps; i++) {
		if (op->steps[i]->kind != ASH_STEP(AWAIT_REMOVAL) || op->steps[i]->object != object)
			continue;
		op->steps[i]->state = ASH_STEP_STATE(SKIPPED);
		mdm_set_string(&op->steps[i]->note, "it was removed at once");
	}
}

/* The step's name is the site of the old MDM. */
static void pass_site_on(struct mdm_state *st, const Pb__OperationStep *step)
{
	const Pb__MdmMember *m = mdm_find_name(st, PB__KIND__KIND_MDM, step->mdm->name, 0, NULL);
	Pb__CmdSite c = PB__CMD_SITE__INIT;

	c.kind = PB__KIND__KIND_MDM;
	c.id = m ? m->id : 0;
	c.site = step->name;
	if (!mdm_verb_site.check(st, &c).code)
		mdm_verb_site.apply(st, &c, &(struct mdm_result){0});
}

/* The exit resumes only these, and not a node that an administrator had drained. */
static void note_drain(Pb__Hold *hold, uint64_t node)
{
	for (size_t i = 0; i < hold->n_drained; i++)
		if (hold->drained[i] == node)
			return;
	hold->drained = ash_xrealloc(hold->drained, (hold->n_drained + 1) * sizeof(*hold->drained));
	hold->drained[hold->n_drained++] = node;
}

void mdm_step_issued(struct mdm_state *st, const Pb__StepClaim *claim, uint64_t result)
{
	Pb__Operation *op = mdm_operation(st, claim->operation);
	Pb__OperationStep *step = op->steps[claim->step];

	step->state = ASH_STEP_STATE(ISSUED);
	step->result = result;
	if (step->mdm && *step->name)
		pass_site_on(st, step);
	if (op->kind == ASH_PROCEDURE(MAINTENANCE_ENTRY) &&
	    step->kind == ASH_STEP(DRAIN_TARGET_NODE) && mdm_maintenance_hold(st, op))
		note_drain(mdm_maintenance_hold(st, op), step->object);
	if ((step->kind == ASH_STEP(REMOVE_DEVICE) && !mdm_device(st, step->object)) ||
	    (step->kind == ASH_STEP(REMOVE_SDS) && !mdm_sds(st, step->object)))
		skip_drain(op, step->object);
}

static void advance(struct mdm_state *st, Pb__Operation *op, const Pb__CmdOperation *c)
{
	Pb__OperationStep *step = ash_operation_step(op);
	Pb__Hold *hold;

	step->state = c->manual	   ? ASH_STEP_STATE(MANUAL)
		      : *c->reason ? ASH_STEP_STATE(SKIPPED)
				   : ASH_STEP_STATE(DONE);
	step->ended_unix_ms = st->unix_ms;
	mdm_set_string(&step->note, c->reason);
	if (ash_operation_step(op))
		return;
	set_state(st, op, STATE(SUCCEEDED), "", 0);
	hold = mdm_hold(st, op->subject) ?: mdm_maintenance_hold(st, op);
	if (ash_operation_retires_server(op) && hold)
		mdm_hold_end(st, hold,
			     op->kind == ASH_PROCEDURE(SERVER_REMOVAL)
				     ? "ended because the server was removed"
				     : "ended because the server was replaced");
}

/* Whether the command that started @op is simply repeated, since nothing remains to be finished. */
static bool fails_if_refused(const Pb__Operation *op)
{
	return op->kind == ASH_PROCEDURE(DEVICE_REPLACEMENT) ||
	       op->kind == ASH_PROCEDURE(MAINTENANCE_ENTRY) ||
	       (op->kind == ASH_PROCEDURE(SERVER_REMOVAL) &&
		ash_operation_step(op)->kind == ASH_STEP(REMOVE_SDS));
}

/* An operation that does not fail waits, and tries the step again on resume. */
static void refuse_step(struct mdm_state *st, Pb__Operation *op, struct ash_error err)
{
	Pb__OperationStep *step = ash_operation_step(op);

	mdm_operation_explain(op, step, &err);
	set_state(st, op, fails_if_refused(op) ? STATE(FAILED) : STATE(PAUSED), err.message,
		  err.code);
	step->state = ASH_STEP_STATE(PENDING);
	step->result = 0;
}

static bool is_formatting(const Pb__OperationStep *step, const Pb__Device *dev)
{
	return dev && dev->state == PB__DEVICE_STATE__DEVICE_ADDING &&
	       step->kind == ASH_STEP(ADD_DEVICE) && step->result == dev->id;
}

void mdm_operations_disk_refused(struct mdm_state *st, const Pb__Device *dev, const char *reason)
{
	MDM_EACH_UNFINISHED(st, op)
		if (ash_operation_step(op) && is_formatting(ash_operation_step(op), dev))
			refuse_step(st, op,
				    ash_error_make(ASH_E_STATE,
						   "device \"%s\" (%s of SDS \"%s\") failed: %s",
						   dev->name, dev->path,
						   mdm_name(st, PB__KIND__KIND_SDS, dev->sds),
						   reason));
}

/* ---------------------------------------------------------------- cancellation */

/* Stops what the step has begun and the cluster would finish by itself. */
static void stop_step(struct mdm_state *st, const Pb__OperationStep *step)
{
	Pb__Device *dev = mdm_device(st, step->result);

	if (is_formatting(step, dev))
		mdm_apply_remove_device(st, dev);
	else if (step->kind == ASH_STEP(REMOVE_SDS) && mdm_sds(st, step->result))
		mdm_apply_leave(st, PB__KIND__KIND_SDS, step->result, false);
	else if (step->kind == ASH_STEP(REMOVE_DEVICE) && dev && !mdm_sds(st, dev->sds)->leaving)
		mdm_apply_leave(st, PB__KIND__KIND_DEVICE, step->result, false);
}

static void cancel(struct mdm_state *st, Pb__Operation *op, const char *reason)
{
	set_state(st, op, STATE(CANCELLED), reason, 0);
	for (size_t i = 0; i < op->n_steps; i++)
		stop_step(st, op->steps[i]);
}

void mdm_operations_recover(struct mdm_state *st)
{
	MDM_EACH_UNFINISHED(st, op)
		set_state(st, op, STATE(CANCELLED), "the MDM was recovered or restored", 0);
}

/* ---------------------------------------------------------------- the command */

static struct ash_error check_control(const struct mdm_state *st, uint64_t id)
{
	const Pb__Operation *op = mdm_operation(st, id);

	if (!op)
		return ash_error_make(
			ASH_E_NOT_FOUND,
			"there is no operation %" PRIu64 "; see `ashlar operation list`", id);
	if (ash_operation_has_ended(op))
		return ash_error_make(ASH_E_STATE,
				      "operation %" PRIu64
				      " has ended; see `ashlar operation show %" PRIu64 "`",
				      id, id);
	return ash_error_ok();
}

static struct ash_error check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdOperation *c = body;

	switch (c->op) {
	case OP(REPLACE_DEVICE):
	case OP(REPLACE_SERVER):
	case OP(RESTART):
	case OP(UPGRADE):
	case OP(ENTER_MAINTENANCE):
	case OP(EXIT_MAINTENANCE):
	case OP(REMOVE_SERVER):
		return check_start(st, c->plan);
	case OP(PAUSE):
	case OP(RESUME):
	case OP(CANCEL):
		return check_control(st, c->operation);
	case OP(ADVANCE):
	case OP(HALT):
		return current_step(st, c->operation, c->step) ? ash_error_ok()
							       : moved_on(c->operation);
	default:
		return ash_error_make(ASH_E_INVALID, "unknown change %d of an operation",
				      (int)c->op);
	}
}

static void apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdOperation *c = body;
	Pb__Operation *op = mdm_operation(st, c->operation);
	char requested[200];

	snprintf(requested, sizeof(requested), "requested by %s", c->actor);
	res->id = c->operation;
	if (c->op <= OP(REPLACE_SERVER) || c->op >= OP(RESTART)) {
		res->id = start(st, c);
	} else if (c->op == OP(PAUSE) && op->state == STATE(RUNNING)) {
		set_state(st, op, STATE(PAUSED), requested, 0);
	} else if (c->op == OP(RESUME) && op->state == STATE(PAUSED)) {
		set_state(st, op, STATE(RUNNING), "", 0);
		tell(st, SEVERITY(INFO), "OPERATION_RESUMED", op, "was resumed by ", c->actor);
	} else if (c->op == OP(CANCEL)) {
		cancel(st, op, requested);
	} else if (c->op == OP(ADVANCE)) {
		advance(st, op, c);
	} else if (c->op == OP(HALT) && c->state == STATE(CANCELLED)) {
		cancel(st, op, c->reason);
	} else if (c->op == OP(HALT)) {
		refuse_step(st, op, ash_error_make(c->error_code, "%s", c->reason));
	}
}

const struct mdm_verb mdm_verb_operation = {check, apply};
