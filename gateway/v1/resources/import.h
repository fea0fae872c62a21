/* SPDX-License-Identifier: MIT */
/* The actions of volumes that import an uploaded image. */
#ifndef ASHLAR_GATEWAY_V1_RESOURCES_IMPORT_H
#define ASHLAR_GATEWAY_V1_RESOURCES_IMPORT_H

#include "gateway/v1/v1.h"

extern const struct ash_attr v1_import_params[], v1_upload_params[], v1_upload_result[];

bool v1_begin_import(struct v1_call *c);
bool v1_upload_part(struct v1_call *c);

#endif
