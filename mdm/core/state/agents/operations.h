/* SPDX-License-Identifier: MIT */
/* Look-ups in the replicated operations. Results are borrowed. See docs/internals/servers.md. */
#ifndef ASHLAR_MDM_CORE_STATE_OPERATIONS_H
#define ASHLAR_MDM_CORE_STATE_OPERATIONS_H

#include <inttypes.h>

#include "common/map/agents/operation.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/state.h"

#define MDM_OPERATION_OP(op) PB__OPERATION_OP__OPERATION_##op
#define MDM_OPERATIONS_UNFINISHED_MAX 64
#define MDM_OPERATIONS_KEPT 50 /* of those that have ended */
#define MDM_OPERATION_STEPS_MAX 4096
#define MDM_OPERATION_ACTOR "operation-%" PRIu64 /* the name under which its steps act */

/* The unfinished operation that has a step on that server, or NULL. */
const Pb__Operation *mdm_operation_on_server(const struct mdm_state *st, uint64_t server);
struct ash_error mdm_check_no_rolling(const struct mdm_state *st);
/* The hold that @op has taken, or NULL. */
Pb__Hold *mdm_operation_hold(const struct mdm_state *st, const Pb__Operation *op);
/* The hold for the maintenance of @op's server, or NULL. */
Pb__Hold *mdm_maintenance_hold(const struct mdm_state *st, const Pb__Operation *op);
/* The SDS that @op has put into maintenance on the server of @step, and not yet taken out; or 0. */
uint64_t mdm_operation_maintains(const Pb__Operation *op, const Pb__OperationStep *step);
/* Prefixes the refusal of @step with what it means for @op. */
void mdm_operation_explain(const Pb__Operation *op, const Pb__OperationStep *step,
			   struct ash_error *err);

/* NOLINTBEGIN(bugprone-macro-parentheses): the argument is a name that the loop declares */
#define MDM_EACH_UNFINISHED(st, it)                                                                \
	for (size_t it##_i = 0; it##_i < mdm_operations(st)->n_operations; it##_i++)               \
		for (Pb__Operation *it = mdm_operations(st)->operations[it##_i];                   \
		     it && !ash_operation_has_ended(it); it = NULL)
/* NOLINTEND(bugprone-macro-parentheses) */

#endif
