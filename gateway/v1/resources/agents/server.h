/* SPDX-License-Identifier: MIT */
/* Servers, and the operations that the MDM runs. */
#ifndef ASHLAR_GATEWAY_V1_RESOURCES_SERVER_H
#define ASHLAR_GATEWAY_V1_RESOURCES_SERVER_H

#include "gateway/v1/v1.h"

extern const struct v1_resource v1_server, v1_cluster_operation;
extern const struct v1_operation v1_cluster_operation_run;

/* A `finish` hook for an action that returns a new cluster operation. */
bool v1_name_cluster_operation(struct v1_call *c);

#endif
