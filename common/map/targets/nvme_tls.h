/* SPDX-License-Identifier: MIT */
/* The kinds of portals, and the hosts of a target that need those with TLS. */
#ifndef ASHLAR_COMMON_MAP_NVME_TLS_H
#define ASHLAR_COMMON_MAP_NVME_TLS_H

#include <stdbool.h>
#include <string.h>

#include "proto/mgmt/target.pb-c.h"

#define ASH_NVME_TLS_PORT 4421
#define ASH_NVME_RDMA_PORT 4420
/* The PSK interchange format: this prefix, "0H:", a key and its CRC-32 in Base64, and ":". */
#define ASH_TLS_KEY_PREFIX "NVMeTLSkey-1:"
#define ASH_TLS_KEY_TEXT_BYTES 65 /* for 256 bits, without a NUL */

/* For the host of an NVMe subsystem. Query replies have no secrets; see Initiator.tls. */
static inline bool ash_host_has_tls_key(const Pb__Initiator *host)
{
	return host->secret.len >= strlen(ASH_TLS_KEY_PREFIX) &&
	       memcmp(host->secret.data, ASH_TLS_KEY_PREFIX, strlen(ASH_TLS_KEY_PREFIX)) == 0;
}

/* A CHAP secret is arbitrary, so it may look like a TLS key. */
static inline bool ash_host_uses_tls(Pb__TargetProtocol protocol, const Pb__Initiator *host)
{
	return protocol == PB__TARGET_PROTOCOL__TARGET_NVME_TCP && ash_host_has_tls_key(host);
}

/* Hosts with a TLS key use only the second kind, and other hosts the rest. */
enum ash_portal_kind { ASH_PORTAL_PLAIN, ASH_PORTAL_TLS, ASH_PORTAL_RDMA, ASH_PORTAL_KINDS };

struct ash_portals {
	Pb__Portal *const *list;
	size_t count;
};

static inline struct ash_portals ash_node_portals(const Pb__TargetNode *node,
						  enum ash_portal_kind kind)
{
	if (kind == ASH_PORTAL_RDMA)
		return (struct ash_portals){node->rdma_portals, node->n_rdma_portals};
	if (kind == ASH_PORTAL_TLS)
		return (struct ash_portals){node->tls_portals, node->n_tls_portals};
	return (struct ash_portals){node->portals, node->n_portals};
}

static inline bool ash_portal_listens(const Pb__Portal *portal)
{
	return !*portal->problem;
}

/* Whether some host of @target connects with @tls, or without. */
bool ash_target_has_hosts(const Pb__Publication *target, bool tls);
/* Whether @target has hosts, all with a TLS key. It may come from a query reply. */
bool ash_target_requires_tls(const Pb__Publication *target);
/* Whether @node listens at such a portal. @group, or NULL, restricts the portals. */
bool ash_node_has_portal(const Pb__TargetNode *node, Pb__TargetProtocol protocol,
			 const Pb__HostGroup *group, enum ash_portal_kind kind);
/* Whether each host of @target finds its kind of portal. @group, or NULL, restricts the portals. */
bool ash_node_has_portals(const Pb__TargetNode *node, const Pb__Publication *target,
			  const Pb__HostGroup *group);

#endif
