// SPDX-License-Identifier: MIT
/* Log pages, including the discovery log. */
#include <stdio.h>
#include <sys/param.h>

#include "common/base/hash.h"
#include "sdt/core/nvme/nvme_int.h"

#define RETAIN_EVENT (1u << 15)
#define GROUPS_ONLY (1u << 8)
#define PAGE_BYTES 4096u
#define DISCOVERY_RECORD_BYTES 1024u /* the header, and each entry */

enum { ANA_OPTIMIZED = 1, ANA_INACCESSIBLE = 3 };
enum { EFFECT_SUPPORTED = 1, EFFECT_CHANGES_DATA = 2 };

/* The part of a log that the host asked for. */
struct window {
	uint8_t *data;
	uint64_t offset, bytes;
};

static void copy_out(const struct window *w, uint64_t offset, const uint8_t *data, uint64_t bytes)
{
	uint64_t start = MAX(offset, w->offset), end = MIN(offset + bytes, w->offset + w->bytes);

	if (start < end)
		memcpy(w->data + (start - w->offset), data + (start - offset), end - start);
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

static void put_entry(uint8_t *entry, const Pb__Publication *pub, const Pb__Portal *portal,
		      uint16_t port_id)
{
	char service[16];

	memset(entry, 0, DISCOVERY_RECORD_BYTES);
	entry[0] = 3;				      /* TRTYPE: TCP */
	entry[1] = strchr(portal->host, ':') ? 2 : 1; /* ADRFAM */
	entry[2] = 2;				      /* SUBTYPE: NVM subsystem */
	/* TREQ: flow control is optional. "TLS not required" would make nvme-cli 2.3 use TLS. */
	entry[3] = 0x04;
	nvme_put16(entry + 4, port_id);
	nvme_put16(entry + 6, UINT16_MAX);	   /* CNTLID: dynamic */
	nvme_put16(entry + 8, NVME_QUEUE_ENTRIES); /* ASQSZ */
	snprintf(service, sizeof(service), "%u", portal->port);
	nvme_put_text(entry + 32, 32, service);
	snprintf((char *)entry + 256, 256, "%s", pub->target_name);
	nvme_put_text(entry + 512, 256, portal->host);
}

struct listing {
	const struct window *window; /* NULL: only count and hash */
	uint64_t count, hash;
};

static void list_portals(struct listing *list, const Pb__Publication *pub,
			 const Pb__TargetNode *node)
{
	const struct window *w = list->window;
	uint8_t entry[DISCOVERY_RECORD_BYTES];

	for (size_t i = 0; i < node->n_portals; i++) {
		uint64_t offset = (list->count + 1) * sizeof(entry);

		if (node->portals[i]->protocol != sdt_nvme.id)
			continue;
		list->count++;
		if (w && (offset + sizeof(entry) <= w->offset || offset >= w->offset + w->bytes))
			continue;
		put_entry(entry, pub, node->portals[i], node->index << 8 | i);
		if (w)
			copy_out(w, offset, entry, sizeof(entry));
		else
			list->hash = list->hash * 31 + ash_hash64(entry, sizeof(entry));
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
	uint8_t header[16];

	list_entries(&list, &req->queue->conn);
	nvme_put64(header, ctrl->change_count);
	nvme_put64(header + 8, list.count);
	copy_out(w, 0, header, sizeof(header));
	/* Even if asked to retain it: some hosts always ask, and would miss every later change. */
	nvme_event_clear(ctrl, NVME_EVENT_DISCOVERY);
	return NVME_OK;
}

/* ------------------------------------------------------------ I/O controllers */

static void put_health(uint8_t *page, const struct nvme_controller *ctrl)
{
	const struct sdt_lu_stats *stats = ctrl->nexus.active ? &ctrl->nexus.lu->stats : NULL;

	page[3] = 100; /* available spare, percent */
	if (!stats)
		return;
	nvme_put64(page + 32, howmany(stats->read_bytes, 1000 * SDT_SECTOR_BYTES));
	nvme_put64(page + 48, howmany(stats->write_bytes, 1000 * SDT_SECTOR_BYTES));
	nvme_put64(page + 64, stats->reads);
	nvme_put64(page + 80, stats->writes);
}

static void put_effects(uint8_t *page)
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
	uint8_t *io = page + 1024;

	for (size_t i = 0; i < sizeof(admin); i++)
		page[4 * admin[i]] = EFFECT_SUPPORTED;
	for (size_t i = 0; i < sizeof(harmless); i++)
		io[4 * harmless[i]] = EFFECT_SUPPORTED;
	for (size_t i = 0; i < sizeof(changing); i++)
		io[4 * changing[i]] = EFFECT_SUPPORTED | EFFECT_CHANGES_DATA;
}

static void put_ana(uint8_t *page, const struct nvme_controller *ctrl, bool groups_only)
{
	uint8_t *group = page + 16;

	nvme_put64(page, ctrl->change_count);
	nvme_put16(page + 8, 1);
	nvme_put32(group, NVME_ANA_GROUP);
	nvme_put32(group + 4, !groups_only);
	nvme_put64(group + 8, ctrl->change_count);
	group[16] = ctrl->nexus.active ? ANA_OPTIMIZED : ANA_INACCESSIBLE;
	if (!groups_only)
		nvme_put32(group + 32, NVME_NSID);
}

/* Reading removes the oldest notification. */
static void put_reservation_notice(uint8_t *page, struct nvme_controller *ctrl)
{
	if (!ctrl->notice_count)
		return;
	nvme_put64(page, ctrl->notices[0].number);
	page[8] = ctrl->notices[0].type;
	page[9] = --ctrl->notice_count;
	nvme_put32(page + 12, NVME_NSID);
	memmove(ctrl->notices, ctrl->notices + 1, ctrl->notice_count * sizeof(*ctrl->notices));
}

static int get_controller_log(struct nvme_request *req, uint8_t id, const struct window *w)
{
	struct nvme_controller *ctrl = req->queue->controller;
	bool retain = nvme_dword(req, 10) & RETAIN_EVENT;
	enum nvme_event event = NVME_EVENTS;
	uint8_t page[PAGE_BYTES] = {0};

	if (w->offset > sizeof(page))
		return NVME_INVALID_FIELD;
	switch (id) {
	case NVME_LOG_ERRORS:
		break;
	case NVME_LOG_HEALTH:
		put_health(page, ctrl);
		break;
	case NVME_LOG_FIRMWARE:
		page[0] = 1; /* active slot */
		nvme_put_text(page + 8, 8, ASHLAR_VERSION);
		break;
	case NVME_LOG_CHANGED_NAMESPACES:
		nvme_put32(page, ctrl->namespace_changed ? NVME_NSID : 0);
		ctrl->namespace_changed &= retain;
		event = NVME_EVENT_NAMESPACE;
		break;
	case NVME_LOG_EFFECTS:
		put_effects(page);
		break;
	case NVME_LOG_ANA:
		put_ana(page, ctrl, nvme_dword(req, 10) & GROUPS_ONLY);
		event = NVME_EVENT_ANA;
		break;
	case NVME_LOG_RESERVATIONS:
		put_reservation_notice(page, ctrl);
		event = NVME_EVENT_RESERVATION;
		break;
	default:
		return NVME_INVALID_LOG_PAGE;
	}
	copy_out(w, 0, page, sizeof(page));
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
