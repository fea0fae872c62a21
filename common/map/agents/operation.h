/* SPDX-License-Identifier: MIT */
/* What the MDM, the CLI and the gateway all derive from a pb.Operation. */
#ifndef ASHLAR_COMMON_MAP_OPERATION_H
#define ASHLAR_COMMON_MAP_OPERATION_H

#include <stdbool.h>
#include <stdio.h>

#include "proto/mgmt/operation.pb-c.h"

#define ASH_PROCEDURE(kind) PB__PROCEDURE_KIND__PROCEDURE_##kind
#define ASH_PROCEDURE_STATE(state) PB__PROCEDURE_STATE__PROCEDURE_##state
#define ASH_STEP(kind) PB__STEP_KIND__STEP_##kind
#define ASH_STEP_STATE(state) PB__STEP_STATE__STEP_##state

static inline bool ash_operation_has_ended(const Pb__Operation *op)
{
	return op->state > ASH_PROCEDURE_STATE(PAUSED);
}

static inline bool ash_operation_is_rolling(const Pb__Operation *op)
{
	return op->kind == ASH_PROCEDURE(RESTART) || op->kind == ASH_PROCEDURE(UPGRADE);
}

/* It may admit an MDM. */
static inline bool ash_operation_retires_server(const Pb__Operation *op)
{
	return op->kind == ASH_PROCEDURE(SERVER_REPLACEMENT) ||
	       op->kind == ASH_PROCEDURE(SERVER_REMOVAL);
}

#define ASH_OPERATION_TITLE 140

/* Such as: replace device "sds1-d1". Returns @text. */
static inline char *ash_operation_title(const Pb__Operation *op, char text[ASH_OPERATION_TITLE])
{
	if (ash_operation_is_rolling(op))
		snprintf(text, ASH_OPERATION_TITLE, "%s %.100s",
			 op->kind == ASH_PROCEDURE(RESTART) ? "restart" : "upgrade",
			 op->subject_name);
	else if (op->kind == ASH_PROCEDURE(MAINTENANCE_ENTRY))
		snprintf(text, ASH_OPERATION_TITLE, "put server \"%.100s\" into maintenance",
			 op->subject_name);
	else if (op->kind == ASH_PROCEDURE(MAINTENANCE_EXIT))
		snprintf(text, ASH_OPERATION_TITLE, "take server \"%.100s\" out of maintenance",
			 op->subject_name);
	else if (op->kind == ASH_PROCEDURE(SERVER_REMOVAL))
		snprintf(text, ASH_OPERATION_TITLE, "remove server \"%.100s\"", op->subject_name);
	else
		snprintf(text, ASH_OPERATION_TITLE, "replace %s \"%.100s\"",
			 op->kind == ASH_PROCEDURE(DEVICE_REPLACEMENT) ? "device" : "server",
			 op->subject_name);
	return text;
}

/* The steps that are done or skipped, which is also the index of the current one. */
static inline size_t ash_operation_steps_done(const Pb__Operation *op)
{
	size_t done = 0;

	while (done < op->n_steps && op->steps[done]->state >= ASH_STEP_STATE(DONE))
		done++;
	return done;
}

/* NULL after the last. */
static inline Pb__OperationStep *ash_operation_step(const Pb__Operation *op)
{
	size_t done = ash_operation_steps_done(op);

	return done < op->n_steps ? op->steps[done] : NULL;
}

/* The id of the last device that @op has added, or 0. */
static inline uint64_t ash_operation_new_device(const Pb__Operation *op)
{
	for (size_t i = op->n_steps; i-- > 0;)
		if (op->steps[i]->kind == ASH_STEP(ADD_DEVICE) && op->steps[i]->result)
			return op->steps[i]->result;
	return 0;
}

#endif
