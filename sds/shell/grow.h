/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_SDS_SHELL_GROW_H
#define ASHLAR_SDS_SHELL_GROW_H

#include "common/base/err.h"

/*
 * Extends a closed device to the size of its disk. Blocking. Nothing within the old size changes
 * before the labels, so an interrupted run can be repeated. On success the message has the result.
 */
struct ash_error sds_grow(const char *path);

#endif
