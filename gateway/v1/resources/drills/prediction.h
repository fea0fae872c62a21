/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_GATEWAY_V1_RESOURCES_PREDICTION_H
#define ASHLAR_GATEWAY_V1_RESOURCES_PREDICTION_H

#include "gateway/v1/v1.h"

extern const struct v1_resource v1_failure_scenario;
extern const struct ash_attr v1_prediction_params[], v1_prediction_result[];

/* The action of a pool. */
bool v1_predict_rebuild(struct v1_call *c);

#endif
