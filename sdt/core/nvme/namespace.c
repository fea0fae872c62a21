// SPDX-License-Identifier: MIT
/* A controller's namespaces, which follow the units of its target. */
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/uuid.h"
#include "sdt/core/nvme/nvme_int.h"

/* Linux ignores a new namespace while another controller still has the old one. */
#define DETACHED_MS 2000

static struct nvme_namespace *namespace_of(struct sdt_nexus *nexus)
{
	return ash_container_of(nexus, struct nvme_namespace, nexus);
}

static const char *host_of(const struct nvme_namespace *ns)
{
	return ns->controller->admin->conn.initiator;
}

/* ------------------------------------------------------------ what the host is told */

static void announce(struct nvme_namespace *ns)
{
	ns->changed = true;
	nvme_event_raise(ns->controller, NVME_EVENT_NAMESPACE);
}

static void access_changed(struct nvme_namespace *ns)
{
	ns->change_count = ++ns->controller->change_count;
	nvme_event_raise(ns->controller, NVME_EVENT_ANA);
}

static bool holds_up_others(const struct nvme_namespace *ns)
{
	return ns->unit->stalled && ns->controller->used_namespaces > 1;
}

/* Without an optimized path, a host would keep its writes, and send them to the resumed volume. */
static void update_access(struct nvme_namespace *ns)
{
	bool optimized = ns->suspended ? sdt_target_is_here(ns->controller->target)
				       : ns->nexus.active && !holds_up_others(ns);

	if (optimized == ns->optimized)
		return;
	ns->optimized = optimized;
	access_changed(ns);
}

/* Return: whether any changed. */
static bool update_attributes(struct nvme_namespace *ns)
{
	const Pb__Publication *pub = ns->unit->pub;
	const struct sdc_export *data = ns->nexus.active ? ns->nexus.lu->data : NULL;
	uint64_t size_bytes = data ? data->size_bytes : pub->size;
	bool read_only = pub->read_only || (data && data->read_only);
	bool resumed = ns->suspended && !pub->suspended;
	bool changed = resumed || size_bytes > ns->size_bytes || read_only != ns->read_only ||
		       pub->contents != ns->contents;

	/* Volumes in use never shrink, but the view may be older than the volume's last open. */
	ns->size_bytes = resumed ? size_bytes : MAX(ns->size_bytes, size_bytes);
	ns->epoch += resumed;
	ns->read_only = read_only;
	ns->contents = pub->contents;
	ns->suspended = pub->suspended;
	return changed;
}

/* ------------------------------------------------------------ the logical unit */

static void abandon_commands(struct nvme_namespace *ns)
{
	if (!ns->nexus.in_flight)
		return;
	ash_list_each(l, &ns->controller->queues)
		nvme_queue_abandon(ash_container_of(l, struct nvme_queue, link), ns);
}

/* Commands in flight may be stuck behind a partition, so the host must not wait for them. */
static void on_lost(struct sdt_nexus *nexus)
{
	struct nvme_namespace *ns = namespace_of(nexus);

	if (nexus->in_flight && !ns->controller->target->is_group) {
		nvme_controller_end(ns->controller);
		return;
	}
	abandon_commands(ns);
	update_access(ns);
}

static void on_resized(struct sdt_nexus *nexus)
{
	if (namespace_of(nexus)->unit->pub && update_attributes(namespace_of(nexus)))
		announce(namespace_of(nexus));
}

static void on_notice(struct sdt_nexus *nexus, enum sdt_pr_notice notice, bool aborted)
{
	struct nvme_namespace *ns = namespace_of(nexus);

	nvme_reservation_notify(ns, notice);
	if (!aborted)
		return;
	ash_list_each(l, &ns->controller->queues) {
		struct nvme_queue *q = ash_container_of(l, struct nvme_queue, link);

		for (unsigned i = 0; q->id && i < q->allocated; i++) {
			struct nvme_request *req = q->requests[i];

			if (!req->status && req->state != NVME_REQUEST_RESPONDING &&
			    nvme_nsid(req) == ns->id)
				req->status = NVME_PREEMPTED;
		}
	}
}

/* Several drivers on one machine may share its NQN, but each has its own host identifier. */
static bool is_known(const struct nvme_namespace *ns, const struct sdt_lu *lu)
{
	char id[ASH_UUID_TEXT];

	return sdt_lu_knows_port(lu, host_of(ns), ash_uuid_format(ns->controller->host_id, id));
}

static void recognise(struct nvme_namespace *ns)
{
	char id[ASH_UUID_TEXT];

	if (!ns->nexus.active)
		return;
	if (ns->identified)
		sdt_lu_add_port(ns->nexus.lu, host_of(ns),
				ash_uuid_format(ns->controller->host_id, id), false);
	ns->recognised = ns->identified || is_known(ns, ns->nexus.lu);
}

static void connect_lu(struct nvme_namespace *ns, struct sdt_lu *lu)
{
	static const struct sdt_nexus_ops ops = {on_lost, on_resized, on_notice};
	char host[ASH_UUID_TEXT];

	sdt_nexus_begin(&ns->nexus, lu, ash_uuid_format(ns->controller->host_id, host), &ops);
	recognise(ns);
}

static void disconnect_lu(struct nvme_namespace *ns)
{
	ns->epoch++;
	abandon_commands(ns);
	sdt_nexus_end(&ns->nexus);
}

/* ------------------------------------------------------------ attachment */

static void detach(struct nvme_namespace *ns)
{
	disconnect_lu(ns);
	if (!ns->attached)
		return;
	ns->attached = ns->optimized = false;
	ns->mistakable = true;
	ns->controller->change_count++;
	announce(ns);
}

static void set_unit(struct nvme_namespace *ns, struct sdt_unit *unit)
{
	struct sdt_lu *lu = unit ? sdt_unit_lu(unit) : NULL;

	if (ns->unit)
		ns->unit->users--;
	ns->unit = unit;
	if (!unit)
		return;
	unit->users++;
	/* The host may have had the earlier volume through an earlier controller. */
	if (!ns->volume && lu && !is_known(ns, lu))
		ns->mistakable = true;
	ns->volume = unit->volume;
	ns->size_bytes = ns->reservation_mask = 0;
	ns->identified = ns->suspended = false;
}

static void follow(struct nvme_namespace *ns)
{
	struct nvme_controller *ctrl = ns->controller;
	struct sdt_lu *lu = sdt_unit_lu(ns->unit);
	bool appears = !ns->attached;

	ns->attached = true;
	if (ns->unit->pub->suspended)
		disconnect_lu(ns);
	else if (lu && !ns->nexus.active && ns->nexus.in_flight)
		ctrl->unsettled = true;
	else if (lu && !ns->nexus.active)
		connect_lu(ns, lu);
	if (holds_up_others(ns))
		abandon_commands(ns);
	ctrl->unsettled |= ns->unit->stalled; /* until the host uses another namespace */
	if (update_attributes(ns) || appears)
		announce(ns);
	ctrl->change_count += appears;
	update_access(ns);
}

void nvme_namespace_update(struct nvme_controller *ctrl, uint32_t nsid)
{
	struct sdt_unit *unit = ctrl->target->units[nsid];
	struct nvme_namespace *ns = ctrl->namespaces[nsid];

	if (!ns && !unit)
		return;
	if (!ns) {
		ns = ctrl->namespaces[nsid] = ash_xcalloc(1, sizeof(*ns));
		ns->controller = ctrl;
		ns->id = nsid;
	}
	if (ns->unit != unit) {
		detach(ns);
		if (ns->nexus.in_flight) {
			ctrl->unsettled = true;
			return;
		}
		set_unit(ns, unit);
	}
	if (!unit || ns->mistakable)
		return;
	if (sdt_now_ms(unit->node) < ns->attach_ms)
		ctrl->unsettled = true;
	else
		follow(ns);
}

void nvme_namespaces_update(struct nvme_controller *ctrl)
{
	bool first = !ctrl->namespaces;

	if (first) {
		ctrl->namespace_slots = ctrl->target->unit_slots;
		ctrl->namespaces = ash_xcalloc(ctrl->namespace_slots, sizeof(void *));
	}
	ctrl->unsettled = false;
	for (uint32_t nsid = 1; nsid < ctrl->namespace_slots; nsid++) {
		nvme_namespace_update(ctrl, nsid);
		if (first && ctrl->namespaces[nsid])
			ctrl->namespaces[nsid]->changed = false;
	}
	if (first)
		nvme_event_clear(ctrl, NVME_EVENT_NAMESPACE);
}

void nvme_namespaces_end(struct nvme_controller *ctrl)
{
	for (uint32_t nsid = 1; nsid < ctrl->namespace_slots; nsid++) {
		if (ctrl->namespaces[nsid]) {
			sdt_nexus_end(&ctrl->namespaces[nsid]->nexus);
			ctrl->namespaces[nsid]->optimized = false;
		}
	}
}

void nvme_namespaces_free(struct nvme_controller *ctrl)
{
	for (uint32_t nsid = 1; nsid < ctrl->namespace_slots; nsid++) {
		if (ctrl->namespaces[nsid])
			set_unit(ctrl->namespaces[nsid], NULL);
		free(ctrl->namespaces[nsid]);
	}
	free(ctrl->namespaces);
}

/* ------------------------------------------------------------ for commands */

struct nvme_namespace *nvme_namespace_find(const struct nvme_controller *ctrl, uint32_t nsid)
{
	struct nvme_namespace *ns = nsid < ctrl->namespace_slots ? ctrl->namespaces[nsid] : NULL;

	return ns && ns->attached ? ns : NULL;
}

struct nvme_namespace *nvme_namespace_next(const struct nvme_controller *ctrl, uint32_t nsid)
{
	struct nvme_namespace *ns = NULL;

	while (!ns && nsid < ctrl->namespace_slots)
		ns = nvme_namespace_find(ctrl, ++nsid);
	return ns;
}

void nvme_namespaces_listed(struct nvme_controller *ctrl, uint32_t first, uint32_t last)
{
	for (uint32_t nsid = first; nsid <= last && nsid < ctrl->namespace_slots; nsid++) {
		struct nvme_namespace *ns = ctrl->namespaces[nsid];

		if (!ns || !ns->mistakable)
			continue;
		ns->mistakable = false;
		ns->attach_ms = sdt_now_ms(ctrl->target->node) + DETACHED_MS;
		ctrl->unsettled = true;
	}
}

void nvme_namespace_identified(struct nvme_namespace *ns)
{
	ns->identified = true;
	recognise(ns);
}

uint16_t nvme_namespace_admit(struct nvme_namespace *ns)
{
	if (!ns)
		return NVME_INVALID_NAMESPACE;
	ns->controller->used_namespaces += !ns->used;
	ns->used = true;
	if (!ns->optimized)
		return NVME_ANA_INACCESSIBLE;
	if (ns->suspended)
		return NVME_NAMESPACE_NOT_READY;
	return ns->recognised ? NVME_OK : NVME_INVALID_NAMESPACE;
}
