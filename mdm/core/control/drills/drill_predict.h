/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_MDM_CORE_CONTROL_DRILL_PREDICT_H
#define ASHLAR_MDM_CORE_CONTROL_DRILL_PREDICT_H

#include "common/map/loss.h"
#include "mdm/core/control/control.h"

/* FAILURE_NONE for a drill of an MDM. */
struct ash_loss drill_loss(const Pb__DrillSpec *spec);

typedef void drill_predicted_fn(struct mdm_service *svc, uint64_t drill,
				const Pb__DrillPrediction *prediction);

/*
 * Predicts the rebuild of @drill from the cluster and its load as they are now, so call it just
 * before the fault. Returns at once. @done runs later, also if this MDM no longer leads or the
 * drill has ended; it does not run if no prediction can be made.
 */
void drill_predict(struct mdm_service *svc, const Pb__Drill *drill, drill_predicted_fn *done);

#endif
