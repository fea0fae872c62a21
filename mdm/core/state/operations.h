/* SPDX-License-Identifier: MIT */
/* Look-ups in the replicated operations. Results are borrowed. See docs/internals/servers.md. */
#ifndef ASHLAR_MDM_CORE_STATE_OPERATIONS_H
#define ASHLAR_MDM_CORE_STATE_OPERATIONS_H

#include "common/map/operation.h"
#include "mdm/core/state/state.h"

#define MDM_OPERATION_OP(op) PB__OPERATION_OP__OPERATION_##op
#define MDM_OPERATIONS_UNFINISHED_MAX 64
#define MDM_OPERATIONS_KEPT 50 /* of those that have ended */
#define MDM_OPERATION_STEPS_MAX 512

/* Never NULL. */
const Pb__Operations *mdm_operations(const struct mdm_state *st);
Pb__Operation *mdm_operation(const struct mdm_state *st, uint64_t id);
/* The unfinished operation that works on that SDS or device, or NULL. */
const Pb__Operation *mdm_operation_claiming(const struct mdm_state *st, uint64_t id);
/* The unfinished operation that has a step on that server, or NULL. */
const Pb__Operation *mdm_operation_on_server(const struct mdm_state *st, uint64_t server);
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
