/* SPDX-License-Identifier: MIT */
/* The rules of `device replace`, for the MDM and for the CLI of a cluster without operations. */
#ifndef ASHLAR_COMMON_MAP_REPLACEMENT_H
#define ASHLAR_COMMON_MAP_REPLACEMENT_H

#include "common/base/err.h"
#include "proto/mgmt/objects.pb-c.h"

/* Whether the disk at @path may replace @old. At its own path, @old goes first and undrained. */
struct ash_error ash_replacement_check(const Pb__Device *old, const char *path);
/* False for a generated name, such as sds1-d2, which says nothing about the disk's place. */
bool ash_replacement_keeps_name(const Pb__Device *old, const char *sds_name);

#endif
