// SPDX-License-Identifier: MIT
/* The listeners of RDMA portals. */
#include "common/io/reactor.h"
#include "sdt/core/nvme/nvme.h"
#include "sdt/shell/daemon.h"

static void on_request(struct ash_rdma_service *service, struct ash_qp *qp,
		       const struct ash_endpoint *peer, const struct ash_qp_request *request)
{
	struct sdt_portal *portal = ash_container_of(service, struct sdt_portal, rdma);
	char peer_host[SDT_HOST_BYTES];
	const struct sdt_conn_address address = {portal->index, portal->host, peer_host,
						 (uint16_t)portal->pb.port, ASH_PORTAL_RDMA};

	sdt_host_text(peer, peer_host);
	sdt_nvme_rdma_accept(&portal->daemon->node, &address, qp, request);
	/* A connection that this one has displaced returns its memory before the next request. */
	sdt_node_flush(&portal->daemon->node, &sdt_sockets);
}

void sdt_rdma_start(struct sdt_daemon *d)
{
	for (struct sdt_portal *p = d->portals; p < d->portals + d->portal_count; p++) {
		if (p->kind != ASH_PORTAL_RDMA)
			continue;
		p->rdma.on_request = on_request;
		ash_rdma_service_start(ash_reactor_rdma(d->client.reactor), &p->rdma, &p->local);
	}
}

Pb__Portal *sdt_portal_report(struct sdt_portal *portal)
{
	const char *problem =
		portal->kind == ASH_PORTAL_RDMA ? ash_rdma_service_problem(&portal->rdma) : NULL;

	portal->pb.problem = (char *)(problem ? problem : protobuf_c_empty_string);
	return &portal->pb;
}
