/* SPDX-License-Identifier: MIT */
/*
 * The serial number that a vhost-user guest reads. A volume gets one when a guest may first see it,
 * and keeps it through renames. The MDM never chooses one that another volume has, because a guest
 * with both disks could not tell them apart.
 */
#ifndef ASHLAR_MDM_CORE_APPLY_SERIALS_H
#define ASHLAR_MDM_CORE_APPLY_SERIALS_H

#include "mdm/core/apply/apply.h"

/* For a number that an administrator or a peer has chosen. Also checks the feature. */
struct ash_error mdm_serial_check(const struct mdm_state *st, const char *serial);
/* Does nothing if @vol has one. */
void mdm_serial_assign(struct mdm_state *st, Pb__Volume *vol);
/* For @vol, which is about to be undeleted: a volume that has got its number since keeps it. */
void mdm_serial_yield(const struct mdm_state *st, Pb__Volume *vol);
/* When the feature is enabled: records the numbers that earlier releases derived from the names. */
void mdm_serials_enable(struct mdm_state *st);

#endif
