/* SPDX-License-Identifier: MIT */
/*
 * NVMe over TCP and RDMA. Each publication is a subsystem with one namespace. Every node offers
 * controllers for it; ANA reports the namespace as optimized on the owner and as inaccessible
 * elsewhere. Every portal also serves the discovery subsystem.
 */
#ifndef ASHLAR_SDT_CORE_NVME_NVME_H
#define ASHLAR_SDT_CORE_NVME_NVME_H

#include "common/port/verbs.h"
#include "sdt/core/node/conn.h"

extern const struct sdt_protocol sdt_nvme;

/* Answers a connection request to an RDMA portal, and takes over @qp. */
void sdt_nvme_rdma_accept(struct sdt_node *node, const struct sdt_conn_address *address,
			  struct ash_qp *qp, const struct ash_qp_request *request);

#endif
