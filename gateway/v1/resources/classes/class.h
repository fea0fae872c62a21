/* SPDX-License-Identifier: MIT */
/* Service classes. */
#ifndef ASHLAR_GATEWAY_V1_RESOURCES_CLASS_H
#define ASHLAR_GATEWAY_V1_RESOURCES_CLASS_H

#include "gateway/v1/v1.h"

extern const struct v1_resource v1_class;

#endif
