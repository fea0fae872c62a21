/* SPDX-License-Identifier: MIT */
/*
 * Each device grants priority up to a volume's whole minimum, so a faulty client could multiply it.
 * The leader adds up what was granted, and suspends the priority of an overdrawn volume until its
 * average is back at the minimum. Not replicated.
 */
#ifndef ASHLAR_MDM_CORE_LEADER_OVERDRAFT_H
#define ASHLAR_MDM_CORE_LEADER_OVERDRAFT_H

#include "common/base/htab.h"
#include "mdm/core/leader/hooks.h"
#include "proto/mgmt/session.pb-c.h"

struct mdm_service;

#endif
