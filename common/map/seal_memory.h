/* SPDX-License-Identifier: MIT */
/* The setting pb.Sealing.memory_bytes. */
#ifndef ASHLAR_COMMON_MAP_SEAL_MEMORY_H
#define ASHLAR_COMMON_MAP_SEAL_MEMORY_H

#include "common/map/sealing.h"

/*
 * Means the same as 0, which a request cannot set: the limit follows each server's memory. Earlier
 * releases accept it as a size, which is their own default, so it needs no feature.
 */
#define ASH_SEAL_MEMORY_AUTO (ASH_SEAL_MEMORY_DEFAULT_BYTES + 1)

#endif
