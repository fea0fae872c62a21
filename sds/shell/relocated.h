/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_SDS_SHELL_RELOCATED_H
#define ASHLAR_SDS_SHELL_RELOCATED_H

#include "proto/mgmt/objects.pb-c.h"
#include "sds/shell/open_disk.h"

/*
 * Scans and remembers the paths of the devices of SDS @self that @map shows as not open, or as
 * relocated by `sds reinstall` or `device move`. Context: the reactor's thread.
 */
void sds_find_relocated(const struct sds_opener *opener, const Pb__Map *map, uint64_t self);

#endif
