/* SPDX-License-Identifier: MIT */
/* What the MDM needs from a model of the cluster. simulate/ implements it, by running this core. */
#ifndef ASHLAR_MDM_CORE_PREDICTOR_H
#define ASHLAR_MDM_CORE_PREDICTOR_H

#include "common/base/err.h"
#include "proto/mgmt/admin.pb-c.h"
#include "proto/mgmt/predict.pb-c.h"

/*
 * Predicts that failure from @facts. Blocks the calling thread, at most until @cancel_fd is
 * readable. Free the result with ash_pb_free().
 */
struct ash_error mdm_predict_failure(const Pb__QueryReply *facts, Pb__FailureKind kind,
				     uint64_t target, int cancel_fd, Pb__Prediction **ret);

#endif
