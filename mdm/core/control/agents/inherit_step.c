// SPDX-License-Identifier: MIT
/* The steps that give a new server the addresses, caches and target node of the old one. */
#include <inttypes.h>
#include <sys/param.h>

#include "common/base/address.h"
#include "common/base/clean.h"
#include "common/map/older_messages.h"
#include "mdm/core/apply/caches/caches.h"
#include "mdm/core/control/agents/operation_int.h"
#include "mdm/core/state/addresses.h"
#include "mdm/core/state/targets/targets.h"

struct step_verdict inherit_advise(const struct step_context *x)
{
	return VERDICT(MANUAL, "%s", x->step->advice);
}

size_t operation_planned_manual(const Pb__Operation *plan)
{
	size_t count = 0;

	for (size_t i = 0; i < plan->n_steps; i++) {
		const Pb__OperationStep *step = plan->steps[i];

		count += step->kind == ASH_STEP(ADVISE) || (step->cache && !*step->cache->path) ||
			 (step->kind == ASH_STEP(ADD_MDM_ADDRESS) && !*step->address);
	}
	return count;
}

/* ---------------------------------------------------------------- addresses */

struct step_verdict inherit_sds_address(const struct step_context *x)
{
	Pb__CmdSdsAddress c = PB__CMD_SDS_ADDRESS__INIT;

	if (!x->sds->n_endpoints)
		return VERDICT(WAIT, "SDS \"%s\" has not registered", x->sds->name);
	c.sds = x->sds->id;
	c.address = x->step->sds_address;
	if (x->issued || mdm_address_find(x->sds, &c.address->ip,
					  c.address->port ?: x->sds->endpoints[0]->port) >= 0)
		return FINISHED;
	return step_command(PB__COMMAND__C_SDS_ADDRESS, &c);
}

/* The primary address serves clients and peers until the others listen. */
struct step_verdict inherit_primary_role(const struct step_context *x)
{
	Pb__CmdSdsAddress c = PB__CMD_SDS_ADDRESS__INIT;
	Pb__SdsAddress primary;
	struct ash_error err;

	if (x->issued || x->sds->primary_role == x->step->sds_address->role)
		return FINISHED;
	if (!x->sds->n_endpoints)
		return VERDICT(WAIT, "SDS \"%s\" has not registered", x->sds->name);
	primary = ash_sds_address_at(x->sds, 0);
	primary.role = x->step->sds_address->role;
	c.sds = x->sds->id;
	c.action = PB__ADDRESS_ACTION__ADDRESS_SET_ROLE;
	c.address = &primary;
	err = mdm_verb_sds_address.check(x->st, &c);
	if (ash_failed(&err))
		return VERDICT(TROUBLE,
			       "SDS \"%s\" does not listen on its other addresses; see `ashlar "
			       "sds-address list`",
			       x->sds->name);
	return step_command(PB__COMMAND__C_SDS_ADDRESS, &c);
}

static const Pb__MdmMember *new_mdm(const struct step_context *x)
{
	for (size_t i = 0; i < x->op->n_steps; i++)
		if (x->op->steps[i]->mdm)
			return mdm_find_name(x->st, PB__KIND__KIND_MDM, x->op->steps[i]->mdm->name,
					     0, NULL);
	return NULL;
}

struct step_verdict inherit_mdm_address(const struct step_context *x)
{
	const Pb__MdmMember *m = new_mdm(x);
	Pb__MdmMember asked = PB__MDM_MEMBER__INIT;
	Pb__MdmChange c = PB__MDM_CHANGE__INIT;
	char wanted[ASH_ADDRESS_TEXT], host[ASH_ADDRESS_TEXT];

	if (x->issued)
		return FINISHED;
	if (!m)
		return VERDICT(SKIP, "the new MDM is not a member");
	if (!*x->step->address)
		return VERDICT(MANUAL,
			       "with the new server's address on that network, run `ashlar mdm "
			       "add-address --name %s --address IP`",
			       m->name);
	census_host_of(x->step->address, wanted);
	for (size_t i = 0; i < mdm_extra_addresses(m); i++)
		if (!strcmp(census_host_of(m->extra_client_addresses[i], host), wanted))
			return FINISHED;
	asked.name = m->name;
	asked.client_address = x->step->address;
	asked.raft_address = x->step->raft_address;
	c.op = (char *)"add-address";
	c.member = &asked;
	return step_request(PB__REQUEST__R_MDM_CHANGE, &c);
}

/* ---------------------------------------------------------------- caches */

const Pb__Cache *inherit_cache_at(const Pb__Sds *sds, const ProtobufCBinaryData *uuid)
{
	for (size_t i = 0; sds && i < sds->n_caches; i++)
		if (mdm_bytes_equal(&sds->caches[i]->uuid, uuid))
			return sds->caches[i];
	return NULL;
}

/* @dev is the old device @old after its move, or the disk that was added in its place. */
static bool succeeds(const Pb__Operation *op, const Pb__Device *dev, uint64_t old)
{
	for (size_t i = 0; i < op->n_steps; i++) {
		const Pb__OperationStep *step = op->steps[i];

		if (step->kind == ASH_STEP(ADD_DEVICE) && step->object == old &&
		    (step->result ? step->result == dev->id : !strcmp(step->path, dev->path)))
			return true;
	}
	return dev->id == old;
}

/* The successors of the old cache's devices that have no cache. The caller frees @ids. */
struct users {
	uint64_t *ids;
	size_t count;
	bool undetected, all_hard_disks;
};

static struct users find_users(const struct step_context *x)
{
	struct users u = {.all_hard_disks = true};

	MDM_EACH(x->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		bool wanted = false;

		if (dev->sds != x->sds->id || dev->cache || dev->leaving ||
		    dev->state == PB__DEVICE_STATE__DEVICE_FAILED)
			continue;
		for (size_t i = 0; i < x->step->n_devices; i++)
			wanted = wanted || succeeds(x->op, dev, x->step->devices[i]);
		if (!wanted)
			continue;
		u.ids = ash_xrealloc(u.ids, (u.count + 1) * sizeof(*u.ids));
		u.ids[u.count++] = dev->id;
		u.undetected |= !dev->detected_media;
		u.all_hard_disks &= mdm_cache_wanted(x->st, dev);
	}
	return u;
}

static struct step_verdict advise_cache(const struct step_context *x, const Pb__CmdCacheAdd *c)
{
	char devices[300] = "";
	size_t at = 0;

	for (size_t i = 0; i < c->n_devices && at < sizeof(devices); i++)
		at += (size_t)snprintf(devices + at, sizeof(devices) - at, " --device %s",
				       mdm_name(x->st, PB__KIND__KIND_DEVICE, c->devices[i]));
	return VERDICT(MANUAL,
		       "with an SSD of the new server, run `ashlar cache add --sds %s --path PATH "
		       "--mode %s --shares %u%s`",
		       x->sds->name, c->mode == PB__CACHE_MODE__CACHE_READ ? "read" : "write-back",
		       c->shares, at < sizeof(devices) ? devices : "");
}

static struct step_verdict add_cache(const struct step_context *x, const struct users *u)
{
	const Pb__Cache *like = x->step->cache;
	Pb__CmdCacheAdd c = PB__CMD_CACHE_ADD__INIT;

	if (like->automatic && u->undetected && !u->all_hard_disks)
		return VERDICT(TROUBLE, "SDS \"%s\" has not reported the media of its disks",
			       x->sds->name);
	c.sds = x->sds->id;
	c.path = like->path;
	c.mode = like->mode;
	c.shares = MAX(like->shares, (uint32_t)u->count);
	c.devices = u->ids;
	c.n_devices = like->automatic && u->all_hard_disks ? 0 : u->count;
	c.force = x->step->force;
	c.provisional = true;
	return *c.path ? step_command(PB__COMMAND__C_CACHE_ADD, &c) : advise_cache(x, &c);
}

/* It never formats the SSD, which has data of the disks that moved. */
static struct step_verdict attach_to_moved(const struct step_context *x, const struct users *u)
{
	const Pb__Cache *cache = inherit_cache_at(x->sds, &x->step->cache->uuid);
	Pb__CmdCacheSet c = PB__CMD_CACHE_SET__INIT;

	if (x->issued || !u->count)
		return FINISHED;
	if (!cache || !cache->mode)
		return VERDICT(SKIP, "the cache was removed");
	c.sds = x->sds->id;
	c.id = cache->id;
	c.attach = u->ids;
	c.n_attach = u->count;
	return step_command(PB__COMMAND__C_CACHE_SET, &c);
}

/* Only the event has the reason why the SDS could not format it. */
static struct step_verdict cache_refused(const struct step_context *x)
{
	for (size_t i = x->st->events_count; i-- > 0;) {
		const Pb__Event *event = x->st->events[i];

		if (!strcmp(event->code, "CACHE_NOT_ADDED") &&
		    ash_event_subject(event) == x->step->result)
			return VERDICT(REFUSE, "%s", event->message);
	}
	return VERDICT(REFUSE, "the cache was removed meanwhile");
}

struct step_verdict inherit_cache(const struct step_context *x)
{
	const Pb__Cache *cache = x->issued ? ASH_PB_FIND(x->sds, caches, id, x->step->result)
					   : mdm_cache_at(x->sds, x->step->cache->path);
	struct users u = find_users(x);
	struct step_verdict v;

	if (x->step->cache->uuid.len)
		v = attach_to_moved(x, &u);
	else if (cache && cache->mode && cache->bytes)
		v = FINISHED;
	else if (x->issued && !(cache && cache->mode))
		v = cache_refused(x);
	else if (cache)
		v = VERDICT(WAIT, "SDS \"%s\" is %s", x->sds->name,
			    x->sds->up ? "working on the SSD" : "down");
	else if (!*x->step->cache->path && !u.count && x->sds->n_caches)
		v = VERDICT(SKIP, "the new server has a cache");
	else
		v = add_cache(x, &u);
	free(u.ids);
	return v;
}

struct step_verdict inherit_ram_cache(const struct step_context *x)
{
	Pb__CmdCacheSet c = PB__CMD_CACHE_SET__INIT;

	if (x->issued || x->sds->ram_cache_bytes)
		return FINISHED;
	c.sds = x->sds->id;
	c.has_ram = true;
	c.ram_bytes = x->step->bytes;
	return step_command(PB__COMMAND__C_CACHE_SET, &c);
}

/* ---------------------------------------------------------------- the target node */

struct step_verdict inherit_target_node(const struct step_context *x)
{
	const Pb__TargetNode *node = mdm_target_node(x->st, x->step->object);
	Pb__CmdTargetNode c = PB__CMD_TARGET_NODE__INIT;

	if (node && node->up)
		return FINISHED;
	if (node)
		return VERDICT(TROUBLE, "it sends no heartbeats; see the log of its ashlar-sdt");
	if (x->issued || !mdm_sdc(x->st, x->step->object))
		return VERDICT(SKIP, "it was removed");
	c.sdc = x->step->object;
	return step_command(PB__COMMAND__C_TARGET_NODE, &c);
}

struct step_verdict inherit_group_node(const struct step_context *x)
{
	const Pb__HostGroup *group = mdm_host_group(x->st, x->step->object);
	Pb__CmdHostGroup c = PB__CMD_HOST_GROUP__INIT;
	uint64_t nodes[MDM_TARGET_NODES_MAX + 1];
	bool has_new = !mdm_target_node(x->st, x->step->new_node), has_old = false;

	if (!group)
		return VERDICT(SKIP, "the host group was deleted");
	for (size_t i = 0; i < group->n_nodes && i < MDM_TARGET_NODES_MAX; i++) {
		has_new |= group->nodes[i] == x->step->new_node;
		has_old |= group->nodes[i] == x->step->old_node;
		if (group->nodes[i] != x->step->old_node)
			nodes[c.n_nodes++] = group->nodes[i];
	}
	/* An empty list allows every node. */
	if (x->issued || !group->n_nodes || (has_new && !has_old))
		return FINISHED;
	if (!has_new)
		nodes[c.n_nodes++] = x->step->new_node;
	if (!c.n_nodes)
		return VERDICT(
			REFUSE,
			"it has no other; name one with --node, or run `ashlar host-group set "
			"%s --all-nodes`",
			group->name);
	c.op = PB__HOST_GROUP_OP__HOST_GROUP_SET;
	c.id = group->id;
	c.nodes = nodes;
	c.has_nodes = true;
	return step_command(PB__COMMAND__C_HOST_GROUP, &c);
}
