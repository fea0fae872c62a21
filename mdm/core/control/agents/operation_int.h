/* SPDX-License-Identifier: MIT */
/* Shared by the plans and the steps of operations. */
#ifndef ASHLAR_MDM_CORE_CONTROL_OPERATION_INT_H
#define ASHLAR_MDM_CORE_CONTROL_OPERATION_INT_H

#include "mdm/core/control/agents/agents.h"
#include "mdm/core/control/agents/operations.h"
#include "mdm/core/control/agents/servers.h"

#define VERDICT(what, ...)                                                                         \
	((struct step_verdict){.action = STEP_##what,                                              \
			       .why = ash_error_make(ASH_E_STATE, __VA_ARGS__)})
#define FINISHED ((struct step_verdict){.action = STEP_FINISH})

/**
 * struct step_context
 * @sds, @agent: those that the step names, or NULL.
 * @issued: its command has been applied.
 * @obeyed: its agent has carried out this leader's order.
 */
struct step_context {
	struct mdm_service *svc;
	const struct mdm_state *st;
	const Pb__Operation *op;
	const Pb__OperationStep *step;
	const Pb__Sds *sds;
	const Pb__Agent *agent;
	bool issued, obeyed;
};

/**
 * struct exchange - a server replacement that is being planned.
 * @new: in a removal, the server that takes over the MDM, or NULL.
 * @model: the first SDS of @old. @old_mdm: its MDM. Either may be NULL.
 * @heir: the SDS of @new, if @model exists. @added: its object, if it has one.
 * @new_node: the target node of @new, or the client that is to become it; or NULL.
 */
struct exchange {
	struct mdm_service *svc;
	const struct mdm_state *st;
	Pb__CmdOperation *c;
	const Pb__Server *old, *new;
	const Pb__Sds *model, *added;
	const Pb__MdmMember *old_mdm;
	const Pb__Daemon *heir, *new_node;
};

#define OLD_STEP(x, kind, object, ...)                                                             \
	({                                                                                         \
		Pb__OperationStep *step_ =                                                         \
			plan_step((x)->c->plan, ASH_STEP(kind), object, __VA_ARGS__);              \
		step_->server = (x)->old->id;                                                      \
		step_;                                                                             \
	})

/* operation_plan.c */
Pb__Operation *plan_begin(Pb__CmdOperation *c, Pb__ProcedureKind kind);
Pb__OperationStep *plan_step(Pb__Operation *op, Pb__StepKind kind, uint64_t object, const char *fmt,
			     ...) __attribute__((format(printf, 4, 5)));
/* Makes the new server's SDS the subject of @step. */
void plan_on_heir(const struct exchange *x, Pb__OperationStep *step);
const char *plan_heir_name(const struct exchange *x);
bool plan_moves_disk(const Pb__CmdOperation *c, uint64_t device);
void plan_claim(Pb__Operation *op, uint64_t id);
/* The accepted agent of @server, or NULL. */
const Pb__Agent *plan_agent_of(const struct exchange *x, const Pb__Server *server);
/* Sets @x->old_mdm. */
struct ash_error plan_find_mdm(struct exchange *x);
bool plan_can_start_mdm(const struct exchange *x, const Pb__Agent *agent);
/* Moves the old server's MDM, if it has one, to the new server. */
struct ash_error plan_mdm(const struct exchange *x);
/* Of five members, the one that leaves with the old MDM: two managers and a tie-breaker remain. */
const Pb__MdmMember *plan_partner_of(const struct exchange *x);
void plan_mdm_pair_removal(const struct exchange *x, const Pb__MdmMember *partner);
Pb__OperationStep *plan_sds_removal(const struct exchange *x, const Pb__Sds *sds);
void plan_target_node_removal(const struct exchange *x, const Pb__Daemon *d);
void plan_revocation(const struct exchange *x, const Pb__Daemon *d);
void plan_role_revocations(const struct exchange *x);
/* Only if the old server is, or is not, @running. */
void plan_agent_removal(const struct exchange *x, bool running);

/* maintenance.c */
struct step_verdict maintenance_begin_hold(const struct step_context *x);
struct step_verdict maintenance_end_hold(const struct step_context *x);
struct step_verdict maintenance_hand_over(const struct step_context *x);
struct step_verdict maintenance_confirm_stop(const struct step_context *x);
struct step_verdict maintenance_await_daemons(const struct step_context *x);
struct step_verdict maintenance_resume_target_node(const struct step_context *x);

/* inherit_plan.c, in the order of the calls. The check resolves the request's names. */
struct ash_error inherit_check(struct exchange *x);
void inherit_plan_before_disks(const struct exchange *x);
/* Adds their SSDs to the planned moves of disks. */
struct ash_error inherit_plan_moves(const struct exchange *x);
void inherit_plan_new_node(const struct exchange *x);
/* Host groups that list @old get the new node before its drain, and lose @old after it. */
void inherit_plan_groups(const struct exchange *x, const Pb__Daemon *old, bool drained);
void inherit_plan_during_drain(const struct exchange *x);
void inherit_plan_after_drain(const struct exchange *x);

/* inherit_step.c */
/* The cache of @sds on that SSD, or NULL. @sds may be NULL. */
const Pb__Cache *inherit_cache_at(const Pb__Sds *sds, const ProtobufCBinaryData *uuid);
struct step_verdict inherit_advise(const struct step_context *x);
struct step_verdict inherit_sds_address(const struct step_context *x);
struct step_verdict inherit_primary_role(const struct step_context *x);
struct step_verdict inherit_mdm_address(const struct step_context *x);
struct step_verdict inherit_cache(const struct step_context *x);
struct step_verdict inherit_ram_cache(const struct step_context *x);
struct step_verdict inherit_target_node(const struct step_context *x);
struct step_verdict inherit_group_node(const struct step_context *x);

/* operation_step.c */
struct step_verdict step_request(Pb__Request__RCase r_case, void *body);
struct step_verdict step_command(Pb__Command__CCase c_case, void *body);
/* Of the pools that the step's SDS serves; without one, of all. */
struct step_verdict step_await_rebuild(const struct step_context *x);

/* rolling_plan.c */
bool agent_runs_on(const struct mdm_state *st, const Pb__Agent *agent, const Pb__Server *server);
uint32_t rolling_devices_up(const struct mdm_state *st, uint64_t sds);
/* The first SDS, MDM or target node of @server that is down, or NULL. */
const Pb__Daemon *rolling_daemon_down(const Pb__Server *server);
const char *rolling_daemon_noun(const Pb__Daemon *d);

/* rolling_step.c */
/* For a step whose server has no active agent. */
struct step_verdict rolling_without_agent(const struct step_context *x);
struct step_verdict rolling_install(const struct step_context *x);
struct step_verdict rolling_hold(const struct step_context *x);
struct step_verdict rolling_enter_maintenance(const struct step_context *x);
struct step_verdict rolling_restart(const struct step_context *x);
struct step_verdict rolling_await_health(const struct step_context *x);
struct step_verdict rolling_release(const struct step_context *x);

#endif
