// SPDX-License-Identifier: MIT
/* The listeners of RDMA portals. */
#include <ifaddrs.h>
#include <net/if.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/io/host/sock.h"
#include "common/io/reactor.h"
#include "common/io/reactor/aside.h"
#include "sdt/core/nvme/nvme.h"
#include "sdt/shell/daemon.h"

#define SURVEY_MS 1000

/* A listener is not told when it loses its link or its address. Asking the kernel may block. */
struct survey {
	struct ash_aside aside;
	struct sdt_daemon *daemon;
	unsigned count;
	struct {
		unsigned portal;
		uint8_t ip[16];
		const char *problem;
	} links[SDT_PORTALS_MAX];
};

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

static const char *link_problem(const struct ifaddrs *interfaces, const uint8_t ip[16])
{
	const char *problem = ASH_RDMA_NO_ADAPTER;

	for (const struct ifaddrs *a = interfaces; a; a = a->ifa_next) {
		int family = a->ifa_addr ? a->ifa_addr->sa_family : AF_UNSPEC;
		struct ash_endpoint address;

		if (family != AF_INET && family != AF_INET6)
			continue;
		ash_sock_endpoint((const void *)a->ifa_addr, &address);
		if (memcmp(address.ip, ip, sizeof(address.ip)) != 0)
			continue;
		if (a->ifa_flags & IFF_RUNNING)
			return NULL;
		problem = "its interface has no link";
	}
	return problem;
}

static void do_survey(struct ash_aside *aside)
{
	struct survey *s = ash_container_of(aside, struct survey, aside);
	struct ifaddrs *interfaces;

	if (getifaddrs(&interfaces)) {
		s->count = 0;
		return;
	}
	for (unsigned i = 0; i < s->count; i++)
		s->links[i].problem = link_problem(interfaces, s->links[i].ip);
	freeifaddrs(interfaces);
}

static void drop_survey(struct ash_aside *aside)
{
	free(ash_container_of(aside, struct survey, aside));
}

static void on_survey_done(struct ash_aside *aside)
{
	struct survey *s = ash_container_of(aside, struct survey, aside);

	for (unsigned i = 0; i < s->count; i++)
		s->daemon->portals[s->links[i].portal].link_problem = s->links[i].problem;
	s->daemon->survey_running = false;
	free(s);
}

void sdt_rdma_tick(struct sdt_daemon *d)
{
	uint64_t now = sdt_now_ms(&d->node);
	struct survey *s;

	if (d->survey_running || d->closing || now < d->survey_due_ms)
		return;
	d->survey_due_ms = now + SURVEY_MS;
	s = ash_xcalloc(1, sizeof(*s));
	s->aside =
		(struct ash_aside){.work = do_survey, .done = on_survey_done, .drop = drop_survey};
	s->daemon = d;
	for (unsigned i = 0; i < d->portal_count; i++) {
		if (d->portals[i].kind != ASH_PORTAL_RDMA)
			continue;
		s->links[s->count].portal = i;
		memcpy(s->links[s->count++].ip, d->portals[i].local.ip, sizeof(s->links->ip));
	}
	d->survey_running = s->count && !ash_aside_start(d->client.reactor, &s->aside);
	if (!d->survey_running)
		free(s);
}

Pb__Portal *sdt_portal_report(struct sdt_portal *portal)
{
	const char *problem = portal->link_problem;

	if (!problem && portal->kind == ASH_PORTAL_RDMA)
		problem = ash_rdma_service_problem(&portal->rdma);
	portal->pb.problem = (char *)(problem ? problem : protobuf_c_empty_string);
	return &portal->pb;
}
