/* SPDX-License-Identifier: MIT */
/* The ScaleIO object API under /api/types and /api/instances. */
#ifndef ASHLAR_GATEWAY_SCALEIO_SCALEIO_H
#define ASHLAR_GATEWAY_SCALEIO_SCALEIO_H

#include "gateway/request.h"

/* Call once, before serving. */
void gw_api_init(void);

bool gw_serve_objects(struct gw_request *r);
bool gw_serve_configuration(struct gw_request *r);
bool gw_serve_openapi(struct gw_request *r);

/* With the members that set*IoPriorityPolicy takes. */
json_t *gw_policy_json(const Pb__Policy *policy);
/* mappedSdcInfo; null without mappings. */
json_t *gw_mappings_json(struct gw_request *r, const Pb__Volume *volume);
/* "N/A" if unknown. */
json_t *gw_sdc_ip(struct gw_request *r, uint64_t sdc);
json_t *gw_sdc_guid(const Pb__Sdc *sdc);
/* Entering maintenance, and not yet safe to stop. */
bool gw_sds_is_draining(struct gw_request *r, const Pb__Sds *sds);

#endif
