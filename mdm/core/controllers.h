/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_MDM_CORE_CONTROLLERS_H
#define ASHLAR_MDM_CORE_CONTROLLERS_H

#include "mdm/core/leader/controller.h"

/* Ends with NULL. */
extern const struct controller *const mdm_controllers[];

#endif
