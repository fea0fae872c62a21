/* SPDX-License-Identifier: MIT */
/* Server agents and their disks. */
#ifndef ASHLAR_GATEWAY_V1_RESOURCES_AGENT_H
#define ASHLAR_GATEWAY_V1_RESOURCES_AGENT_H

#include "gateway/v1/v1.h"

extern const struct v1_resource v1_agent, v1_disk;

#endif
