/* SPDX-License-Identifier: MIT */
/* Drills and their schedules. */
#ifndef ASHLAR_GATEWAY_V1_RESOURCES_DRILL_H
#define ASHLAR_GATEWAY_V1_RESOURCES_DRILL_H

#include "common/attr/tables/drill.h"
#include "gateway/v1/resources/storage.h"

extern const struct v1_resource v1_drill, v1_drill_schedule;
extern const struct v1_operation v1_drill_run;

/* The stored drills and schedules, in c->reply; none without the feature. NULL on errors. */
const Pb__Drills *v1_load_drills(struct v1_call *c);

#endif
