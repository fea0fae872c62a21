// SPDX-License-Identifier: MIT
/* Log pages, including the discovery log. */
#include "sdt/core/nvme/logs.h"

#include <stdio.h>
#include <sys/param.h>

#include "common/base/hash.h"
#include "sdt/core/nvme/nvme_int.h"

#define RETAIN_EVENT (1u << 15)
#define GROUPS_ONLY (1u << 8)

enum { TRANSPORT_TCP = 3 };
enum { FAMILY_IPV4 = 1, FAMILY_IPV6 = 2 };
enum { SUBSYSTEM_NVM = 2 };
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

static const Pb__Publication *visible(const struct sdt_conn *conn, const struct ash_list *link)
{
	const struct sdt_unit *unit = ash_container_of(link, struct sdt_unit, link);

	if (!unit->pub || unit->pub->protocol != sdt_nvme.id ||
	    !sdt_unit_initiator(unit, conn->initiator))
		return NULL;
	return unit->pub;
}

bool nvme_discovery_knows_host(const struct sdt_conn *conn)
{
	ash_list_each(l, &conn->node->units)
		if (visible(conn, l))
			return true;
	return false;
}

static void put_entry(struct nvme_discovery_entry *entry, const Pb__Publication *pub,
		      const Pb__Portal *portal, uint16_t port_id)
{
	char service[16];

	memset(entry, 0, sizeof(*entry));
	entry->trtype = TRANSPORT_TCP;
	entry->adrfam = strchr(portal->host, ':') ? FAMILY_IPV6 : FAMILY_IPV4;
	entry->subtype = SUBSYSTEM_NVM;
	/* Flow control is optional. "TLS not required" would make nvme-cli 2.3 use TLS. */
	entry->treq = 0x04;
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

static void list_portals(struct listing *list, const Pb__Publication *pub,
			 const Pb__TargetNode *node)
{
	const struct window *w = list->window;
	struct nvme_discovery_entry entry;

	for (size_t i = 0; i < node->n_portals; i++) {
		uint64_t offset = (list->count + 1) * sizeof(entry);

		if (node->portals[i]->protocol != sdt_nvme.id)
			continue;
		list->count++;
		if (w && (offset + sizeof(entry) <= w->offset || offset >= w->offset + w->bytes))
			continue;
		put_entry(&entry, pub, node->portals[i], node->index << 8 | i);
		if (w)
			copy_out(w, offset, &entry, sizeof(entry));
		else
			list->hash = list->hash * 31 + ash_hash64(&entry, sizeof(entry));
	}
}

/* Nodes that are down are left out: a host would wait minutes for each. */
static void list_entries(struct listing *list, const struct sdt_conn *conn)
{
	const Pb__Targets *view = conn->node->view;

	ash_list_each(l, &conn->node->units) {
		const Pb__Publication *pub = visible(conn, l);

		for (size_t i = 0; pub && i < view->n_nodes; i++)
			if (view->nodes[i]->up)
				list_portals(list, pub, view->nodes[i]);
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

static void put_health(struct nvme_health_log *log, const struct nvme_controller *ctrl)
{
	const struct sdt_lu_stats *stats = ctrl->nexus.active ? &ctrl->nexus.lu->stats : NULL;

	log->available_spare = 100; /* percent */
	if (!stats)
		return;
	log->data_units_read = htole64(howmany(stats->read_bytes, 1000 * SDT_SECTOR_BYTES));
	log->data_units_written = htole64(howmany(stats->write_bytes, 1000 * SDT_SECTOR_BYTES));
	log->host_read_commands = htole64(stats->reads);
	log->host_write_commands = htole64(stats->writes);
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
	static const uint8_t changing[] = {NVME_WRITE, NVME_WRITE_ZEROES, NVME_DATASET_MANAGEMENT};

	for (size_t i = 0; i < sizeof(admin); i++)
		log->acs[admin[i]] = htole32(EFFECT_SUPPORTED);
	for (size_t i = 0; i < sizeof(harmless); i++)
		log->iocs[harmless[i]] = htole32(EFFECT_SUPPORTED);
	for (size_t i = 0; i < sizeof(changing); i++)
		log->iocs[changing[i]] = htole32(EFFECT_SUPPORTED | EFFECT_CHANGES_DATA);
}

static void put_ana(struct nvme_ana_log *log, const struct nvme_controller *ctrl, bool groups_only)
{
	log->chgcnt = log->group_chgcnt = htole64(ctrl->change_count);
	log->ngrps = htole16(1);
	log->grpid = htole32(NVME_ANA_GROUP);
	log->nnsids = htole32(!groups_only);
	log->state = ctrl->nexus.active ? ANA_OPTIMIZED : ANA_INACCESSIBLE;
	if (!groups_only)
		log->nsid = htole32(NVME_NSID);
}

/* Reading removes the oldest notification. */
static void put_reservation_notice(struct nvme_reservation_log *log, struct nvme_controller *ctrl)
{
	if (!ctrl->notice_count)
		return;
	log->lpc = htole64(ctrl->notices[0].number);
	log->rnlpt = ctrl->notices[0].type;
	log->nalp = --ctrl->notice_count;
	log->nsid = htole32(NVME_NSID);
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
		put_health(&page.health, ctrl);
		break;
	case NVME_LOG_FIRMWARE:
		page.firmware.afi = 1; /* active slot */
		nvme_put_text(page.firmware.frs1, sizeof(page.firmware.frs1), ASHLAR_VERSION);
		break;
	case NVME_LOG_CHANGED_NAMESPACES:
		page.changed_nsid = htole32(ctrl->namespace_changed ? NVME_NSID : 0);
		ctrl->namespace_changed &= retain;
		event = NVME_EVENT_NAMESPACE;
		break;
	case NVME_LOG_EFFECTS:
		put_effects(&page.effects);
		break;
	case NVME_LOG_ANA:
		put_ana(&page.ana, ctrl, nvme_dword(req, 10) & GROUPS_ONLY);
		event = NVME_EVENT_ANA;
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
	if (req->queue->controller->unit)
		return get_controller_log(req, id, &w);
	return id == NVME_LOG_DISCOVERY ? get_discovery_log(req, &w) : NVME_INVALID_LOG_PAGE;
}
