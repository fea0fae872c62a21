/* SPDX-License-Identifier: MIT */
/*
 * NVMe over TCP. Each publication is a subsystem with one namespace. Every node offers controllers
 * for it; ANA reports the namespace as optimized on the owner and as inaccessible elsewhere. Every
 * portal also serves the discovery subsystem.
 */
#ifndef ASHLAR_SDT_CORE_NVME_NVME_H
#define ASHLAR_SDT_CORE_NVME_NVME_H

#include "sdt/core/node/conn.h"

extern const struct sdt_protocol sdt_nvme;

#endif
