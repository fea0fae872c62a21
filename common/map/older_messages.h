/* SPDX-License-Identifier: MIT */
/* Facts that releases up to 0.6.0 state only in a text. common/base/cause.c has their causes. */
#ifndef ASHLAR_COMMON_MAP_OLDER_MESSAGES_H
#define ASHLAR_COMMON_MAP_OLDER_MESSAGES_H

#include <stdbool.h>

#include "proto/mgmt/admin.pb-c.h"

/* The id of the object that a DEVICE_NOT_ADDED or CACHE_NOT_ADDED is about. */
uint64_t ash_event_subject(const Pb__Event *e);
/* Whether an event from before the feature "verification" records an accepted data loss. */
bool ash_event_tells_of_loss(const Pb__Event *e);
/* Whether reason @index of @status is about @pool, and not about a namesake in another domain. */
bool ash_reason_is_about(const Pb__QueryReply *status, size_t index, const Pb__PoolStatus *pool);
/* The reason that says that PGs of @pool are not placed, as a warning of @pool; or NULL. */
const char *ash_unplaced_warning(const Pb__QueryReply *status, const Pb__PoolStatus *pool);
/* Whether the problem of @s is that the daemon of @role cannot be set up. */
bool ash_setup_has_failed(const Pb__AgentStatus *s, Pb__AgentRole role);

#endif
