// SPDX-License-Identifier: MIT
/* Log pages, including the discovery log. */
#include "sdt/core/nvme/logs.h"

#include <stdio.h>
#include <sys/param.h>

#include "common/base/hash.h"
#include "sdt/core/nvme/nvme_int.h"

#define RETAIN_EVENT (1u << 15)
#define GROUPS_ONLY (1u << 8)

enum { TRANSPORT_RDMA = 1, TRANSPORT_TCP = 3 };
enum { RDMA_RELIABLE_CONNECTED = 1, RDMA_ANY_PROVIDER = 1, RDMA_IP_CM = 1 };
enum { FAMILY_IPV4 = 1, FAMILY_IPV6 = 2 };
enum { SUBSYSTEM_NVM = 2 };
enum { SECURE_CHANNEL_REQUIRED = 1, FLOW_CONTROL_OPTIONAL = 4 };
enum { SECURITY_TLS_1_3 = 2 };
enum { ANA_OPTIMIZED = 1, ANA_INACCESSIBLE = 3 };
enum { EFFECT_SUPPORTED = 1, EFFECT_CHANGES_DATA = 2 };

/* The part of a log that the host asked for. */
struct window {
	uint8_t *data;
	uint64_t offset, bytes;
};

static void copy_out(const struct window *w, uint64_t offset, const void *data, uint64_t bytes)
{
	uint64_t start = MAX(offset, w->offset), end = MIN(offset + bytes, w->offset + w->bytes);

	if (start < end)
		memcpy(w->data + (start - w->offset), (const uint8_t *)data + (start - offset),
		       end - start);
}

/* ------------------------------------------------------------ discovery */

static const struct sdt_target *visible(const struct sdt_conn *conn, const struct ash_list *link)
{
	const struct sdt_target *target = ash_container_of(link, struct sdt_target, link);

	if (!target->pub || target->pub->protocol != sdt_nvme.id ||
	    !sdt_target_initiator(target, conn->initiator))
		return NULL;
	return target;
}

bool nvme_discovery_knows_host(const struct sdt_conn *conn)
{
	ash_list_each(l, &conn->node->targets)
		if (visible(conn, l))
			return true;
	return false;
}

static void put_entry(struct nvme_discovery_entry *entry, const Pb__Publication *pub,
		      const Pb__Portal *portal, uint16_t port_id, enum ash_portal_kind kind)
{
	bool tls = kind == ASH_PORTAL_TLS;
	char service[32];

	memset(entry, 0, sizeof(*entry));
	entry->trtype = TRANSPORT_TCP;
	entry->adrfam = strchr(portal->host, ':') ? FAMILY_IPV6 : FAMILY_IPV4;
	entry->subtype = SUBSYSTEM_NVM;
	/* "TLS not required" would make nvme-cli 2.3 use TLS. */
	entry->treq = FLOW_CONTROL_OPTIONAL | (tls ? SECURE_CHANNEL_REQUIRED : 0);
	entry->sectype = tls ? SECURITY_TLS_1_3 : 0;
	if (kind == ASH_PORTAL_RDMA) {
		entry->trtype = TRANSPORT_RDMA;
		entry->rdma_qptype = RDMA_RELIABLE_CONNECTED;
		entry->rdma_prtype = RDMA_ANY_PROVIDER;
		entry->rdma_cms = RDMA_IP_CM;
	}
	entry->portid = htole16(port_id);
	entry->cntlid = UINT16_MAX; /* dynamic */
	entry->asqsz = htole16(NVME_QUEUE_ENTRIES);
	snprintf(service, sizeof(service), "%u", portal->port);
	nvme_put_text(entry->trsvcid, sizeof(entry->trsvcid), service);
	snprintf(entry->subnqn, sizeof(entry->subnqn), "%s", pub->target_name);
	nvme_put_text(entry->traddr, sizeof(entry->traddr), portal->host);
}

struct listing {
	const struct window *window; /* NULL: only count and hash */
	uint64_t count, hash;
};

static void list_portals(struct listing *list, const struct sdt_target *target,
			 const Pb__TargetNode *node, enum ash_portal_kind kind)
{
	static const uint8_t first_port_id[] = {[ASH_PORTAL_RDMA] = 0x40, [ASH_PORTAL_TLS] = 0x80};
	const struct ash_portals portals = ash_node_portals(node, kind);
	const struct window *w = list->window;
	struct nvme_discovery_entry entry;

	for (size_t i = 0; i < portals.count; i++) {
		uint64_t offset = (list->count + 1) * sizeof(entry);

		if (!ash_portal_listens(portals.list[i]) ||
		    !sdt_target_uses(target, node, portals.list[i]))
			continue;
		list->count++;
		if (w && (offset + sizeof(entry) <= w->offset || offset >= w->offset + w->bytes))
			continue;
		put_entry(&entry, target->pub, portals.list[i],
			  node->index << 8 | first_port_id[kind] | i, kind);
		if (w)
			copy_out(w, offset, &entry, sizeof(entry));
		else
			list->hash = list->hash * 31 + ash_hash64(&entry, sizeof(entry));
	}
}

/*
 * A host gets only the kinds of portal that admit it. Nodes and portals that are down are left out:
 * it would wait minutes for each.
 */
static void list_entries(struct listing *list, const struct sdt_conn *conn)
{
	const Pb__Targets *view = conn->node->view;

	ash_list_each(l, &conn->node->targets) {
		const struct sdt_target *target = visible(conn, l);
		bool tls = target &&
			   ash_host_has_tls_key(sdt_target_initiator(target, conn->initiator));

		for (size_t i = 0; target && i < view->n_nodes; i++)
			for (int kind = 0; view->nodes[i]->up && kind < ASH_PORTAL_KINDS; kind++)
				if (tls == (kind == ASH_PORTAL_TLS))
					list_portals(list, target, view->nodes[i], kind);
	}
}

uint64_t nvme_discovery_hash(const struct sdt_conn *conn)
{
	struct listing list = {.hash = 1};

	list_entries(&list, conn);
	return list.hash;
}

static int get_discovery_log(struct nvme_request *req, const struct window *w)
{
	struct nvme_controller *ctrl = req->queue->controller;
	struct listing list = {.window = w};
	struct nvme_discovery_header header;

	list_entries(&list, &req->queue->conn);
	header.genctr = htole64(ctrl->change_count);
	header.numrec = htole64(list.count);
	copy_out(w, 0, &header, sizeof(header));
	/* Even if asked to retain it: some hosts always ask, and would miss every later change. */
	nvme_event_clear(ctrl, NVME_EVENT_DISCOVERY);
	return NVME_OK;
}

/* ------------------------------------------------------------ I/O controllers */

/* Of @nsid if that is attached, else of all namespaces. */
static void put_health(struct nvme_health_log *log, const struct nvme_controller *ctrl,
		       uint32_t nsid)
{
	const struct nvme_namespace *only = nvme_namespace_find(ctrl, nsid);
	struct sdt_lu_stats sum = {0};

	for (const struct nvme_namespace *ns = nvme_namespace_next(ctrl, 0); ns;
	     ns = nvme_namespace_next(ctrl, ns->id)) {
		if (!ns->nexus.active || (only && ns != only))
			continue;
		sum.read_bytes += ns->nexus.lu->stats.read_bytes;
		sum.write_bytes += ns->nexus.lu->stats.write_bytes;
		sum.reads += ns->nexus.lu->stats.reads;
		sum.writes += ns->nexus.lu->stats.writes;
	}
	log->available_spare = 100; /* percent */
	log->data_units_read = htole64(howmany(sum.read_bytes, 1000 * SDT_SECTOR_BYTES));
	log->data_units_written = htole64(howmany(sum.write_bytes, 1000 * SDT_SECTOR_BYTES));
	log->host_read_commands = htole64(sum.reads);
	log->host_write_commands = htole64(sum.writes);
}

static void put_changed_namespaces(uint32_t *list, struct nvme_controller *ctrl, bool retain)
{
	for (uint32_t nsid = 1; nsid < ctrl->namespace_slots; nsid++) {
		struct nvme_namespace *ns = ctrl->namespaces[nsid];

		if (ns && ns->changed) {
			*list++ = htole32(nsid);
			ns->changed = retain;
		}
	}
}

static void put_effects(struct nvme_effects_log *log)
{
	static const uint8_t admin[] = {NVME_GET_LOG_PAGE, NVME_IDENTIFY,     NVME_ABORT,
					NVME_SET_FEATURES, NVME_GET_FEATURES, NVME_ASYNC_EVENT,
					NVME_KEEP_ALIVE};
	static const uint8_t harmless[] = {NVME_FLUSH,
					   NVME_READ,
					   NVME_COMPARE,
					   NVME_VERIFY,
					   NVME_RESERVATION_REGISTER,
					   NVME_RESERVATION_REPORT,
					   NVME_RESERVATION_ACQUIRE,
					   NVME_RESERVATION_RELEASE};
	static const uint8_t changing[] = {NVME_WRITE, NVME_WRITE_ZEROES, NVME_DATASET_MANAGEMENT,
					   NVME_COPY};

	for (size_t i = 0; i < sizeof(admin); i++)
		log->acs[admin[i]] = htole32(EFFECT_SUPPORTED);
	for (size_t i = 0; i < sizeof(harmless); i++)
		log->iocs[harmless[i]] = htole32(EFFECT_SUPPORTED);
	for (size_t i = 0; i < sizeof(changing); i++)
		log->iocs[changing[i]] = htole32(EFFECT_SUPPORTED | EFFECT_CHANGES_DATA);
}

static int get_ana_log(struct nvme_request *req, const struct window *w)
{
	struct nvme_controller *ctrl = req->queue->controller;
	struct nvme_ana_header header = {.chgcnt = htole64(ctrl->change_count)};
	uint32_t members = !(nvme_dword(req, 10) & GROUPS_ONLY);
	uint64_t offset = sizeof(header);
	uint16_t count = 0;

	for (const struct nvme_namespace *ns = nvme_namespace_next(ctrl, 0); ns;
	     ns = nvme_namespace_next(ctrl, ns->id), count++) {
		const struct nvme_ana_group group = {
			.grpid = htole32(ns->id),
			.nnsids = htole32(members),
			.chgcnt = htole64(ns->change_count),
			.state = ns->optimized ? ANA_OPTIMIZED : ANA_INACCESSIBLE,
		};

		copy_out(w, offset, &group, sizeof(group));
		copy_out(w, offset + sizeof(group), &group.grpid, members * sizeof(group.grpid));
		offset += sizeof(group) + members * sizeof(group.grpid);
	}
	header.ngrps = htole16(count);
	copy_out(w, 0, &header, sizeof(header));
	if (!(nvme_dword(req, 10) & RETAIN_EVENT))
		nvme_event_clear(ctrl, NVME_EVENT_ANA);
	return NVME_OK;
}

/* Reading removes the oldest notification. */
static void put_reservation_notice(struct nvme_reservation_log *log, struct nvme_controller *ctrl)
{
	if (!ctrl->notice_count)
		return;
	log->lpc = htole64(ctrl->notices[0].number);
	log->rnlpt = ctrl->notices[0].type;
	log->nalp = --ctrl->notice_count;
	log->nsid = htole32(ctrl->notices[0].nsid);
	memmove(ctrl->notices, ctrl->notices + 1, ctrl->notice_count * sizeof(*ctrl->notices));
}

static int get_controller_log(struct nvme_request *req, uint8_t id, const struct window *w)
{
	struct nvme_controller *ctrl = req->queue->controller;
	bool retain = nvme_dword(req, 10) & RETAIN_EVENT;
	enum nvme_event event = NVME_EVENTS;
	union nvme_controller_log page = {.bytes = {0}};

	if (w->offset > sizeof(page))
		return NVME_INVALID_FIELD;
	switch (id) {
	case NVME_LOG_ERRORS:
		break;
	case NVME_LOG_HEALTH:
		put_health(&page.health, ctrl, nvme_nsid(req));
		break;
	case NVME_LOG_FIRMWARE:
		page.firmware.afi = 1; /* active slot */
		nvme_put_text(page.firmware.frs1, sizeof(page.firmware.frs1), ASHLAR_VERSION);
		break;
	case NVME_LOG_CHANGED_NAMESPACES:
		put_changed_namespaces(page.changed_nsids, ctrl, retain);
		event = NVME_EVENT_NAMESPACE;
		break;
	case NVME_LOG_EFFECTS:
		put_effects(&page.effects);
		break;
	case NVME_LOG_RESERVATIONS:
		put_reservation_notice(&page.reservation, ctrl);
		event = NVME_EVENT_RESERVATION;
		break;
	default:
		return NVME_INVALID_LOG_PAGE;
	}
	copy_out(w, 0, &page, sizeof(page));
	if (event != NVME_EVENTS && !retain)
		nvme_event_clear(ctrl, event);
	return NVME_OK;
}

int nvme_get_log_page(struct nvme_request *req)
{
	uint8_t id = nvme_dword(req, 10);
	uint32_t last_dword = nvme_dword(req, 11) << 16 | nvme_dword(req, 10) >> 16;
	struct window w = {req->data, nvme_get64(req->sqe + 48), (last_dword + 1ull) * 4};

	if (w.bytes > req->bytes)
		return NVME_SGL_LENGTH_INVALID;
	if (w.offset % 4 || w.offset > UINT32_MAX)
		return NVME_INVALID_FIELD;
	if (req->queue->controller->target)
		return id == NVME_LOG_ANA ? get_ana_log(req, &w) : get_controller_log(req, id, &w);
	return id == NVME_LOG_DISCOVERY ? get_discovery_log(req, &w) : NVME_INVALID_LOG_PAGE;
}
