// SPDX-License-Identifier: MIT
/*
 * Plans what a new server inherits besides disks and an MDM: extra addresses, caches and the target
 * node. What the request names no successor for becomes a step that is left to the administrator.
 */
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

#include "common/base/address.h"
#include "common/base/clean.h"
#include "common/base/size.h"
#include "mdm/core/apply/caches/caches.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/control/agents/operation_int.h"
#include "mdm/core/state/addresses.h"
#include "mdm/core/state/security/security.h"
#include "mdm/core/state/targets/targets.h"

#define CHOICES_MAX 256
#define LEFT "leave to the administrator: "
#define NEW_STEP(x, kind, object, ...)                                                             \
	({                                                                                         \
		Pb__OperationStep *step_ =                                                         \
			plan_step((x)->c->plan, ASH_STEP(kind), object, __VA_ARGS__);              \
		step_->server = ((x)->new ?: (x)->old)->id;                                        \
		step_;                                                                             \
	})

__attribute__((format(printf, 2, 3))) static void advise(Pb__OperationStep *step, const char *fmt,
							 ...)
{
	char text[ASH_ERROR_TEXT];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	mdm_set_string(&step->advice, text);
}

/* ---------------------------------------------------------------- addresses */

/* Of IP:PORT or [IP]:PORT. */
static bool is_at(const char *address, const uint8_t ip[16])
{
	char host[ASH_ADDRESS_TEXT];
	uint8_t its[16];

	return census_parse_ip(census_host_of(address, host), its) && !memcmp(its, ip, sizeof(its));
}

/* The new server's IP address on the network of the old one's @address, or NULL. */
static const char *successor_of(const struct exchange *x, const char *address)
{
	uint8_t ip[16];

	for (size_t i = 0; i < x->c->n_new_addresses; i++)
		if (census_parse_ip(x->c->new_addresses[i]->old_ip, ip) && is_at(address, ip))
			return x->c->new_addresses[i]->new_ip;
	return NULL;
}

static const char *extra_text(const Pb__Sds *sds, size_t i, char text[ASH_ADDRESS_TEXT])
{
	return ash_address_text(sds->extra_addresses[i]->ip.data, sds->extra_addresses[i]->port,
				text);
}

static bool has_extra_ip(const struct exchange *x, const uint8_t ip[16])
{
	const Pb__MdmMember *m = x->old_mdm;

	for (size_t i = 0; x->model && i < x->model->n_extra_addresses; i++)
		if (!memcmp(x->model->extra_addresses[i]->ip.data, ip, 16))
			return true;
	for (size_t i = 0; m && i < mdm_extra_addresses(m); i++)
		if (is_at(m->extra_client_addresses[i], ip) ||
		    is_at(m->extra_raft_addresses[i], ip))
			return true;
	return false;
}

static struct ash_error check_addresses(const struct exchange *x)
{
	for (size_t i = 0; i < x->c->n_new_addresses; i++) {
		const Pb__AddressChoice *choice = x->c->new_addresses[i];
		uint8_t old[16], new[16];

		if (!census_parse_ip(choice->old_ip, old) || !census_parse_ip(choice->new_ip, new))
			return ash_error_invalid("new_addresses",
						 "give both as IP addresses without a port");
		if (!has_extra_ip(x, old))
			return ash_error_for("new_addresses", ASH_E_NOT_FOUND,
					     "server \"%s\" has no extra address %s; see `ashlar "
					     "sds-address list` and `ashlar mdm list`",
					     x->old->name, choice->old_ip);
	}
	return ash_error_ok();
}

/* An address that the new server takes over is free only when the old SDS has been removed. */
static bool reuses_address(const struct exchange *x)
{
	char text[ASH_ADDRESS_TEXT];
	uint8_t ip[16];

	for (size_t i = 0; i < x->model->n_extra_addresses; i++) {
		const char *new = successor_of(x, extra_text(x->model, i, text));

		if (new &&census_parse_ip(new, ip) && is_at(text, ip))
			return true;
	}
	return false;
}

/* Return: whether it has a successor. */
static bool plan_sds_address(const struct exchange *x, size_t index)
{
	Pb__SdsAddress address = *x->model->extra_addresses[index];
	char old[ASH_ADDRESS_TEXT], host[ASH_ADDRESS_TEXT];
	const char *new = successor_of(x, extra_text(x->model, index, old));
	Pb__OperationStep *step;
	uint8_t ip[16];

	if (!new || !census_parse_ip(new, ip)) {
		advise(NEW_STEP(x, ADVISE, 0, LEFT "SDS address %s, unless --new-address %s=IP",
				old, census_host_of(old, host)),
		       "with the new server's address on that network, run `ashlar sds-address add "
		       "--sds %s --address IP --role %s`",
		       plan_heir_name(x), ash_address_role_text(address.role));
		return false;
	}
	step = plan_step(x->c->plan, ASH_STEP(ADD_SDS_ADDRESS), 0, "add address %s to SDS \"%s\"",
			 new, plan_heir_name(x));
	plan_on_heir(x, step);
	address.ip = (ProtobufCBinaryData){sizeof(ip), ip};
	address.port = address.port == x->model->endpoints[0]->port ? 0 : address.port;
	address.transports = 0;
	step->sds_address = ash_pb_clone(&address);
	return true;
}

static void plan_sds_addresses(const struct exchange *x)
{
	const char *role = ash_address_role_text(x->model->primary_role);
	Pb__OperationStep *step;
	bool complete = true;

	/* The administrator may have set up the new SDS already. */
	if (x->added && x->added->n_extra_addresses && !x->c->n_new_addresses)
		return;
	for (size_t i = 0; i < x->model->n_extra_addresses; i++)
		complete &= plan_sds_address(x, i);
	if (!x->model->primary_role)
		return;
	if (!complete) {
		advise(NEW_STEP(x, ADVISE, 0, LEFT "the role %s of the primary SDS address", role),
		       "once it listens on the others, run `ashlar sds-address set --sds %s --address %s "
		       "--role %s`",
		       plan_heir_name(x), x->heir->address, role);
		return;
	}
	step = plan_step(x->c->plan, ASH_STEP(SET_SDS_ADDRESS), 0,
			 "give the primary address of SDS \"%s\" the role %s", plan_heir_name(x),
			 role);
	plan_on_heir(x, step);
	step->sds_address = ash_pb_clone(&(Pb__SdsAddress)PB__SDS_ADDRESS__INIT);
	step->sds_address->role = x->model->primary_role;
}

/* Without a port, the MDM takes that of its primary address. */
static void set_mdm_address(char **field, const char *ip, const char *old, const char *primary)
{
	const char *port = strrchr(old, ':') ?: "";
	char text[ASH_ADDRESS_TEXT];

	snprintf(text, sizeof(text), strchr(ip, ':') ? "[%s]%s" : "%s%s", ip,
		 strcmp(port, strrchr(primary, ':') ?: "") ? port : "");
	mdm_set_string(field, text);
}

static void plan_mdm_addresses(const struct exchange *x)
{
	const Pb__MdmMember *m = x->old_mdm;

	for (size_t i = 0; m && i < mdm_extra_addresses(m); i++) {
		const char *client = m->extra_client_addresses[i];
		const char *raft = m->extra_raft_addresses[i];
		const char *client_ip = successor_of(x, client), *raft_ip = successor_of(x, raft);
		char host[ASH_ADDRESS_TEXT];
		Pb__OperationStep *step;

		if (!client_ip || !raft_ip) {
			NEW_STEP(x, ADD_MDM_ADDRESS, 0,
				 LEFT "MDM address %s, unless --new-address %s=IP", client,
				 census_host_of(client_ip ? raft : client, host));
			continue;
		}
		step = NEW_STEP(x, ADD_MDM_ADDRESS, 0, "add address %s to the new MDM", client_ip);
		set_mdm_address(&step->address, client_ip, client, m->client_address);
		set_mdm_address(&step->raft_address, raft_ip, raft, m->raft_address);
	}
}

/* ---------------------------------------------------------------- caches */

static const Pb__CacheChoice *choice_for(Pb__CacheChoice *const *list, size_t count, uint64_t cache)
{
	for (size_t i = 0; i < count; i++)
		if (list[i]->cache == cache)
			return list[i];
	return NULL;
}

#define CHOICE_FOR(x, list, cache) choice_for((x)->c->list, (x)->c->n_##list, cache)

static bool names_cache(const Pb__CacheChoice *choice, const Pb__Cache *cache)
{
	char id[24];

	snprintf(id, sizeof(id), "%" PRIu64, cache->id);
	return choice->cache ? choice->cache == cache->id
			     : !strcmp(choice->name, id) || !strcmp(choice->name, cache->path);
}

static struct ash_error find_cache(const struct exchange *x, Pb__CacheChoice *choice, bool moved)
{
	const char *field = moved ? "moved_caches" : "new_caches";
	const Pb__Cache *found = NULL;
	unsigned matches = 0;

	SERVER_EACH(x->old, SDS, d) {
		const Pb__Sds *sds = mdm_sds(x->st, d->id);

		for (size_t i = 0; sds && i < sds->n_caches; i++)
			if (names_cache(choice, sds->caches[i]) && !matches++)
				found = sds->caches[i];
	}
	if (!found || matches > 1)
		return ash_error_for(field, found ? ASH_E_INVALID : ASH_E_NOT_FOUND,
				     "server \"%s\" has %s; give an ID from `ashlar cache list`",
				     x->old->name,
				     found ? "several caches at that path" : "no such cache");
	if ((*choice->path || !moved) && (*choice->path != '/' || strlen(choice->path) > 255))
		return ash_error_invalid(field,
					 "the path for cache %" PRIu64 " must be absolute, and "
					 "have at most 255 characters",
					 found->id);
	choice->cache = found->id;
	if (!*choice->path)
		mdm_set_string(&choice->path, found->path);
	return ash_error_ok();
}

static bool moves_user_of(const struct exchange *x, uint64_t cache)
{
	MDM_EACH(x->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->cache && dev->cache->id == cache && plan_moves_disk(x->c, dev->id))
			return true;
	return false;
}

static struct ash_error check_cache(const struct exchange *x, const Pb__CacheChoice *choice)
{
	const Pb__CacheChoice *moved = CHOICE_FOR(x, moved_caches, choice->cache);

	if (choice != (moved ?: CHOICE_FOR(x, new_caches, choice->cache)))
		return ash_error_invalid("new_caches|moved_caches",
					 "cache %" PRIu64 " is named twice", choice->cache);
	if (moved && !moves_user_of(x, choice->cache))
		return ash_error_invalid("moved_caches",
					 "cache %" PRIu64 " moves only with one of its disks; to "
					 "format its SSD again, give --new-cache and --force",
					 choice->cache);
	return ash_error_ok();
}

/* The SSD may have the newest data of the disk. An earlier attempt may have moved it. */
static struct ash_error carry_cache(const struct exchange *x, Pb__OperationStep *move)
{
	const Pb__Device *dev = mdm_device(x->st, move->object);
	const Pb__CacheChoice *choice =
		dev->cache ? CHOICE_FOR(x, moved_caches, dev->cache->id) : NULL;

	if (choice)
		mdm_set_string(&move->cache_path, choice->path);
	else if (dev->cache && dev->cache->bound && !inherit_cache_at(x->added, &dev->cache->uuid))
		return ash_error_for("moved_caches", ASH_E_IN_USE,
				     "write-back cache %.200s may hold data of device \"%s\"; move "
				     "that SSD too, and add --moved-cache %" PRIu64 "=PATH",
				     dev->cache->path, dev->name, dev->cache->id);
	return ash_error_ok();
}

static struct ash_error check_caches(const struct exchange *x)
{
	Pb__CmdOperation *c = x->c;
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < c->n_moved_caches && !ash_failed(&err); i++)
		err = find_cache(x, c->moved_caches[i], true);
	for (size_t i = 0; i < c->n_new_caches && !ash_failed(&err); i++)
		err = find_cache(x, c->new_caches[i], false);
	for (size_t i = 0; i < c->n_moved_caches && !ash_failed(&err); i++)
		err = check_cache(x, c->moved_caches[i]);
	for (size_t i = 0; i < c->n_new_caches && !ash_failed(&err); i++)
		err = check_cache(x, c->new_caches[i]);
	return err;
}

static void describe_cache(const struct exchange *x, Pb__OperationStep *step, const Pb__Cache *old,
			   const char *path)
{
	plan_on_heir(x, step);
	step->force = x->c->force;
	step->cache = ash_pb_clone(&(Pb__Cache)PB__CACHE__INIT);
	step->cache->mode = old->mode;
	step->cache->shares = old->shares;
	mdm_set_string(&step->cache->path, path);
	MDM_EACH(x->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (!mdm_cache_serves(old, dev))
			continue;
		step->devices =
			ash_xrealloc(step->devices, (step->n_devices + 1) * sizeof(dev->id));
		step->devices[step->n_devices++] = dev->id;
	}
}

static void plan_new_cache(const struct exchange *x, const Pb__Sds *sds, const Pb__Cache *old)
{
	const Pb__CacheChoice *choice = CHOICE_FOR(x, new_caches, old->id);
	Pb__OperationStep *step;

	if (choice)
		step = plan_step(x->c->plan, ASH_STEP(ADD_CACHE), old->id,
				 "add cache %s to SDS \"%s\"", choice->path, plan_heir_name(x));
	else
		step = plan_step(x->c->plan, ASH_STEP(ADD_CACHE), old->id,
				 LEFT "cache %s, unless --new-cache %" PRIu64 "=PATH", old->path,
				 old->id);
	describe_cache(x, step, old, choice ? choice->path : "");
	/* The first of several would take the disks of the others. */
	step->cache->automatic = old->automatic && sds->n_caches == 1;
}

/* The shares of the disks that stayed behind are free once those are removed. */
static void plan_moved_cache(const struct exchange *x, const Pb__Cache *old, const char *path)
{
	Pb__OperationStep *step;
	bool wanted = false;

	for (size_t i = 0; i < x->c->n_new_disks; i++)
		wanted |= mdm_cache_serves(old, mdm_device(x->st, x->c->new_disks[i]->device));
	if (!wanted)
		return;
	step = plan_step(x->c->plan, ASH_STEP(ADD_CACHE), old->id,
			 "attach the new disks to cache %s", path);
	describe_cache(x, step, old, path);
	mdm_set_bytes(&step->cache->uuid, old->uuid.data, old->uuid.len);
}

static void plan_caches(const struct exchange *x, bool moved)
{
	SERVER_EACH(x->old, SDS, d) {
		const Pb__Sds *sds = mdm_sds(x->st, d->id);

		for (size_t i = 0; sds && i < sds->n_caches; i++) {
			const Pb__Cache *old = sds->caches[i];
			const Pb__CacheChoice *choice = CHOICE_FOR(x, moved_caches, old->id);

			if (old->mode && moved && choice)
				plan_moved_cache(x, old, choice->path);
			else if (old->mode && !moved && !choice)
				plan_new_cache(x, sds, old);
		}
	}
}

static void plan_ram_cache(const struct exchange *x)
{
	Pb__OperationStep *step;
	char size[24];

	if (!x->model || !x->model->ram_cache_bytes || (x->added && x->added->ram_cache_bytes))
		return;
	step = plan_step(x->c->plan, ASH_STEP(SET_RAM_CACHE), 0,
			 "give SDS \"%s\" a RAM cache of %s", plan_heir_name(x),
			 ash_size_format(x->model->ram_cache_bytes, size, sizeof(size)));
	plan_on_heir(x, step);
	step->bytes = x->model->ram_cache_bytes;
}

/* ---------------------------------------------------------------- the target node */

static const Pb__Daemon *first_of(const Pb__Server *server, Pb__DaemonKind kind)
{
	for (size_t i = 0; i < server->n_daemons; i++)
		if (server->daemons[i]->kind == kind)
			return server->daemons[i];
	return NULL;
}

/* A target node gets every initiator's secret, so no process becomes one by its own report. */
static struct ash_error find_target_node(struct exchange *x)
{
	const Pb__CmdOperation *c = x->c;

	if (!c->new_target_node && !*c->new_target_name) {
		x->new_node = first_of(x->new, MDM_DAEMON(TARGET));
		return ash_error_ok();
	}
	if (!first_of(x->old, MDM_DAEMON(TARGET)))
		return ash_error_invalid("new_target_node", "server \"%s\" has no target node",
					 x->old->name);
	for (size_t i = 0; i < x->new->n_daemons; i++) {
		const Pb__Daemon *d = x->new->daemons[i];

		if ((d->kind == MDM_DAEMON(TARGET) || d->kind == MDM_DAEMON(CLIENT)) &&
		    (c->new_target_node ? d->id == c->new_target_node
					: !strcmp(d->name, c->new_target_name)))
			x->new_node = d;
	}
	if (x->new_node)
		return ash_error_ok();
	return ash_error_for(
		"new_target_node", ASH_E_NOT_FOUND,
		"that SDC is not connected from server \"%s\"; add it with `ashlar sdc "
		"add`, and start ashlar-sdt there with its GUID",
		x->new->name);
}

static bool group_lists(const Pb__HostGroup *group, uint64_t node)
{
	for (size_t i = 0; i < group->n_nodes; i++)
		if (group->nodes[i] == node)
			return true;
	return false;
}

static struct ash_error check_groups(const struct exchange *x, const Pb__Daemon *old)
{
	const Pb__Targets *t = mdm_targets(x->st);

	for (size_t i = 0; i < t->n_groups && !x->new_node; i++)
		if (t->groups[i]->n_nodes == 1 && group_lists(t->groups[i], old->id))
			return ash_error_for(
				"new_target_node", ASH_E_IN_USE,
				"host group \"%s\" may use only target node \"%s\"; give "
				"--new-target-node, or run `ashlar host-group set %s --all-nodes`",
				t->groups[i]->name, old->name, t->groups[i]->name);
	return ash_error_ok();
}

void inherit_plan_new_node(const struct exchange *x)
{
	const Pb__Daemon *old = first_of(x->old, MDM_DAEMON(TARGET));

	if (old && x->new_node)
		NEW_STEP(x, ADD_TARGET_NODE, x->new_node->id, "add target node \"%s\"",
			 x->new_node->name);
	else if (old)
		advise(NEW_STEP(x, ADVISE, 0, LEFT "target node \"%s\", unless --new-target-node",
				old->name),
		       "start ashlar-sdt on server \"%s\", and run `ashlar sdc add NAME --guid "
		       "GUID`; then run `ashlar target add-node NAME`",
		       x->new->name);
}

void inherit_plan_groups(const struct exchange *x, const Pb__Daemon *old, bool drained)
{
	const Pb__Targets *t = mdm_targets(x->st);

	for (size_t i = 0; i < t->n_groups; i++) {
		const Pb__HostGroup *group = t->groups[i];

		if (!group_lists(group, old->id))
			continue;
		if (drained)
			NEW_STEP(x, SWAP_GROUP_NODE, group->id,
				 "remove target node \"%s\" from host group \"%s\"", old->name,
				 group->name)
				->old_node = old->id;
		else if (x->new_node)
			NEW_STEP(x, SWAP_GROUP_NODE, group->id,
				 "add target node \"%s\" to host group \"%s\"", x->new_node->name,
				 group->name)
				->new_node = x->new_node->id;
	}
}

/* ---------------------------------------------------------------- other daemons */

/* An agent gives its manager a gateway. */
static bool starts_manager(const Pb__Operation *plan)
{
	for (size_t i = 0; i < plan->n_steps; i++)
		if (plan->steps[i]->kind == ASH_STEP(START_MDM))
			return !plan->steps[i]->tie_breaker;
	return false;
}

static size_t count_of(const Pb__Server *server, Pb__DaemonKind kind)
{
	size_t count = 0;

	for (size_t i = 0; i < server->n_daemons; i++)
		count += server->daemons[i]->kind == kind;
	return count;
}

/* An SNMP agent has the credentials of a gateway, so only its name tells it from one. */
static void plan_companions(const struct exchange *x, Pb__DaemonKind kind)
{
	bool gateway = kind == MDM_DAEMON(GATEWAY);
	bool secure = mdm_security_mode(x->st) != PB__SECURITY_MODE__SECURITY_OPEN;

	for (size_t i = 0; i < x->old->n_daemons; i++) {
		const Pb__Daemon *d = x->old->daemons[i];
		Pb__OperationStep *step;

		if (d->kind != kind || count_of(x->new, kind) >= count_of(x->old, kind) ||
		    (gateway && starts_manager(x->c->plan) && mdm_agent_named(x->st, d->name)))
			continue;
		step = NEW_STEP(x, ADVISE, 0, LEFT "%s \"%s\"",
				gateway ? "gateway or SNMP agent" : "replication daemon", d->name);
		if (secure)
			advise(step,
			       "run `ashlar token create --kind %s --name NAME`, and start it on "
			       "server \"%s\" with that token",
			       gateway ? "gateway" : "sdr", x->new->name);
		else
			advise(step, "start it on server \"%s\"", x->new->name);
	}
}

/* ---------------------------------------------------------------- in the order of the plan */

struct ash_error inherit_check(struct exchange *x)
{
	const Pb__CmdOperation *c = x->c;
	struct ash_error err;

	if (c->n_new_addresses + c->n_new_caches + c->n_moved_caches > CHOICES_MAX)
		return ash_error_invalid("new_addresses|new_caches|moved_caches",
					 "at most %d addresses and caches can be given",
					 CHOICES_MAX);
	err = check_addresses(x);
	if (!ash_failed(&err))
		err = check_caches(x);
	if (!ash_failed(&err))
		err = find_target_node(x);
	SERVER_EACH(x->old, TARGET, d)
		if (!ash_failed(&err))
			err = check_groups(x, d);
	return err;
}

void inherit_plan_before_disks(const struct exchange *x)
{
	if (!reuses_address(x))
		plan_sds_addresses(x);
}

struct ash_error inherit_plan_moves(const struct exchange *x)
{
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < x->c->plan->n_steps && !ash_failed(&err); i++)
		if (x->c->plan->steps[i]->kind == ASH_STEP(MOVE_DEVICE))
			err = carry_cache(x, x->c->plan->steps[i]);
	return err;
}

void inherit_plan_during_drain(const struct exchange *x)
{
	if (!first_of(x->new, MDM_DAEMON(MDM)))
		plan_mdm_addresses(x);
	plan_caches(x, false);
	plan_ram_cache(x);
	plan_companions(x, MDM_DAEMON(SDR));
	plan_companions(x, MDM_DAEMON(GATEWAY));
}

void inherit_plan_after_drain(const struct exchange *x)
{
	if (x->model && reuses_address(x))
		plan_sds_addresses(x);
	plan_caches(x, true);
}
