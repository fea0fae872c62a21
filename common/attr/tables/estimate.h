/* SPDX-License-Identifier: MIT */
/* pb.Estimate as the CLI and the API show it. */
#ifndef ASHLAR_COMMON_ATTR_TABLES_ESTIMATE_H
#define ASHLAR_COMMON_ATTR_TABLES_ESTIMATE_H

#include "common/attr/tables.h"

extern const struct ash_attr ash_estimate_attrs[];

#endif
