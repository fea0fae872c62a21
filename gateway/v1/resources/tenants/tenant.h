/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_GATEWAY_V1_RESOURCES_TENANT_H
#define ASHLAR_GATEWAY_V1_RESOURCES_TENANT_H

#include "gateway/v1/v1.h"

extern const struct v1_resource v1_tenant;

#endif
