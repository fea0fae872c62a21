/* SPDX-License-Identifier: MIT */
/* The leader's part of the cache commands: members of struct mdm_command. */
#ifndef ASHLAR_MDM_CORE_REQUEST_ADMIN_CACHE_H
#define ASHLAR_MDM_CORE_REQUEST_ADMIN_CACHE_H

#include "mdm/core/request/admin.h"

struct ash_error admin_cache_add_resolve(struct mdm_service *svc, const Pb__Admin *r,
					 Pb__Command *cmd);
/* While a device of the SDS is open and its media type has not been reported yet. */
bool admin_cache_add_must_wait(const struct svc_call *call);
struct ash_error admin_cache_set_resolve(struct mdm_service *svc, const Pb__Admin *r,
					 Pb__Command *cmd);
struct ash_error admin_cache_remove_resolve(struct mdm_service *svc, const Pb__Admin *r,
					    Pb__Command *cmd);
/* A command that names a cache by its path waits until the SDS has confirmed its paths. */
bool admin_cache_set_must_wait(const struct svc_call *call);
bool admin_cache_remove_must_wait(const struct svc_call *call);

#endif
