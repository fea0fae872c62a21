/* SPDX-License-Identifier: MIT */
/*
 * Tags: hashes of an object's settings, for ETags and pb.Precondition.
 *
 * Every MDM member computes them when it applies a command, so the function is part of the log's
 * meaning and must never change. A field that is unknown, absent or zero contributes nothing. A
 * release that adds a gated field therefore agrees with an older one.
 */
#ifndef ASHLAR_COMMON_ATTR_TAG_H
#define ASHLAR_COMMON_ATTR_TAG_H

#include "common/attr/field.h"

/*
 * A path passes through every element of a repeated message. One that ends in a message covers all
 * its fields except those of type bytes, which may hold secrets. Paths may come from any client.
 */
uint64_t ash_tag(const void *message, char *const *paths, size_t count);

#endif
