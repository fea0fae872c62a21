/* SPDX-License-Identifier: MIT */
/* Server agents and their disks. */
#ifndef ASHLAR_GATEWAY_V1_RESOURCES_AGENT_H
#define ASHLAR_GATEWAY_V1_RESOURCES_AGENT_H

#include "gateway/v1/v1.h"

/* In Base64, a part and 256 names fit into a request's body. */
#define V1_RELEASE_PART_BYTES (168u << 10)
#define V1_RELEASE_NAMES_MAX 256

extern const struct v1_resource v1_agent, v1_disk;

/* release.c */
bool v1_upload_release(struct v1_call *c);

#endif
