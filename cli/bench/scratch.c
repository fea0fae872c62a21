// SPDX-License-Identifier: MIT
/* A client and a volume for one command. */
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "cli/bench/load.h"
#include "common/base/gate.h"
#include "common/base/log.h"
#include "common/base/size.h"
#include "common/base/uuid.h"
#include "common/map/classes.h"

void cli_log_less(void)
{
	if (!getenv("ASHLAR_LOG"))
		ash_log_set_level(ASH_LOG_WARN);
}

struct cli_args cli_afresh(const struct cli_args *a)
{
	struct cli_args fresh = *a;

	fresh.deadline_ms = cli_now_ms() + a->timeout_ms;
	return fresh;
}

static struct ash_error change(const struct cli_args *a, Pb__Command__CCase c_case, void *body,
			       struct cli_scratch *s, struct cli_scratch *in_pool_of,
			       uint64_t *ret_id)
{
	struct cli_args fresh = cli_afresh(a);
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__Admin admin = PB__ADMIN__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	struct ash_error err;
	Pb__Reply *reply;

	cmd.c_case = c_case;
	cmd.domain_add = body; /* bodies share one place */
	admin.command = &cmd;
	if (in_pool_of) {
		admin.pool = in_pool_of->pool;
		admin.domain = in_pool_of->domain;
	}
	if (s && *s->volume)
		admin.volume = s->volume;
	if (s && *s->sdc)
		admin.sdc = s->sdc;
	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &admin;
	reply = cli_ask(&fresh, NULL, &req, false, &err);
	if (reply && ret_id && reply->r_case == PB__REPLY__R_ADMIN)
		*ret_id = reply->admin->id;
	if (reply)
		pb__reply__free_unpacked(reply, NULL);
	return err;
}

static struct ash_error add_client(const struct cli_args *a, const char *prefix,
				   struct cli_scratch *s)
{
	Pb__CmdSdcAdd c = PB__CMD_SDC_ADD__INIT;
	uint64_t random[2];
	uint8_t guid[16];
	struct ash_error err;

	if (getrandom(random, sizeof(random), 0) != sizeof(random))
		return ash_error_make(ASH_E_INTERNAL, "no random numbers for a GUID");
	ash_uuid_from_random(random[0], random[1], guid);
	ash_uuid_format(guid, s->guid);
	snprintf(s->sdc, sizeof(s->sdc), "%s-%.8s", prefix, s->guid);
	c.name = s->sdc;
	c.address = (char *)CLI_SCRATCH_ADDRESS;
	c.temporary = s->temporary;
	c.guid = (ProtobufCBinaryData){16, guid};
	/* Set before the answer: the request may have arrived without one. */
	s->made_sdc = true;
	err = change(a, PB__COMMAND__C_SDC_ADD, &c, NULL, NULL, &s->sdc_id);
	if (ash_failed(&err) && err.code != ASH_E_UNREACHABLE)
		s->made_sdc = false;
	return err;
}

/* The only pool, when none is named. */
static struct ash_error find_pool(const Pb__Map *map, const char *pool, const char *domain,
				  struct cli_scratch *s)
{
	const Pb__Pool *found = map->n_pools ? map->pools[0] : NULL;
	struct ash_error err = ash_error_ok();

	if (pool)
		err = cli_find_pool(map, pool, domain, &found);
	else if (map->n_pools != 1)
		err = ash_error_make(
			ASH_E_USAGE,
			map->n_pools ? "there are %zu storage pools; name one with "
				       "--pool"
				     : "there are %zu storage pools; create one with `ashlar "
				       "pool create`",
			map->n_pools);
	if (ash_failed(&err))
		return err;
	s->pool_id = found->id;
	s->has_default_class = found->default_class;
	s->purge = found->undelete_s > 0;
	snprintf(s->pool, sizeof(s->pool), "%s", found->name);
	snprintf(s->domain, sizeof(s->domain), "%s", cli_domain_name(map, found->domain));
	return err;
}

/* The volume will be written in full, and those of others must go on finding room. */
static struct ash_error check_room(const struct cli_args *a, const struct cli_scratch *s)
{
	struct cli_args fresh = cli_afresh(a);
	struct ash_error err;
	Pb__Reply *reply = cli_query_layout(&fresh, "status", &err);
	char size[24], left[24];

	for (size_t i = 0; reply && i < reply->query->n_pools; i++) {
		const Pb__PoolStatus *p = reply->query->pools[i];

		if (p->pool != s->pool_id || p->capacity->free >= s->size_bytes)
			continue;
		err = ash_error_make(
			ASH_E_CAPACITY,
			"storage pool \"%s\" has %s free, but the temporary volume needs "
			"%s; use a smaller --size",
			s->pool, ash_size_format(p->capacity->free, left, sizeof(left)),
			ash_size_format(s->size_bytes, size, sizeof(size)));
	}
	if (reply)
		pb__reply__free_unpacked(reply, NULL);
	return err;
}

static struct ash_error add_volume(const struct cli_args *a, struct cli_scratch *s)
{
	Pb__CmdVolumeAdd c = PB__CMD_VOLUME_ADD__INIT;
	struct ash_error err;

	snprintf(s->volume, sizeof(s->volume), "%s", s->sdc);
	c.name = s->volume;
	c.size = s->size_bytes;
	c.thin = true;
	c.owner = s->temporary ? s->sdc_id : 0;
	c.class_id = s->has_default_class ? ASH_CLASS_NONE_ID : 0;
	s->made_volume = true;
	err = change(a, PB__COMMAND__C_VOLUME_ADD, &c, NULL, s, &s->volume_id);
	if (ash_failed(&err) && err.code != ASH_E_UNREACHABLE)
		s->made_volume = false;
	return err;
}

static struct ash_error take_volume(const Pb__Map *map, const char *volume, bool force,
				    struct cli_scratch *s, bool *ret_shared)
{
	const Pb__Volume *v = cli_volume_named(map, volume);

	if (!v)
		return ash_error_make(ASH_E_NOT_FOUND,
				      "there is no volume \"%s\"; see `ashlar volume list`",
				      volume);
	snprintf(s->volume, sizeof(s->volume), "%s", volume);
	snprintf(s->pool, sizeof(s->pool), "%s", cli_pool_name(map, v->pool));
	s->size_bytes = v->size;
	s->volume_id = v->id;
	for (size_t i = 0; i < map->n_mappings; i++) {
		if (map->mappings[i]->volume != v->id)
			continue;
		*ret_shared = true;
		if (!force)
			return ash_error_make(
				ASH_E_IN_USE,
				"volume \"%s\" is mapped to SDC \"%s\", which may be using "
				"it; unmap it, omit --volume, or use --force to share it",
				volume, cli_sdc_name(map, map->mappings[i]->sdc));
	}
	return ash_error_ok();
}

static struct ash_error make(const struct cli_args *a, const char *prefix, const char *volume,
			     const char *pool, const char *domain, bool force,
			     struct cli_scratch *s)
{
	struct cli_args fresh = cli_afresh(a);
	Pb__CmdMap c = PB__CMD_MAP__INIT;
	Pb__Limits none = PB__LIMITS__INIT;
	struct ash_error err;
	bool shared = false;
	Pb__Reply *reply;

	reply = cli_query(&fresh, "map", &err);
	if (!reply)
		return err;
	s->temporary &= reply->query->map->system &&
			reply->query->map->system->features & ASH_GATE_TRANSFERS;
	if (volume)
		err = take_volume(reply->query->map, volume, force, s, &shared);
	else
		err = find_pool(reply->query->map, pool, domain, s);
	if (!ash_failed(&err) && !volume)
		err = check_room(a, s);
	if (!ash_failed(&err))
		err = add_client(a, prefix, s);
	if (!ash_failed(&err) && !volume)
		err = add_volume(a, s);
	pb__reply__free_unpacked(reply, NULL);
	if (ash_failed(&err))
		return err;
	c.volume = s->volume_id;
	c.shared = shared;
	c.limits = &none; /* instead of those of the volume's other mappings */
	s->mapped = true;
	return change(a, PB__COMMAND__C_MAP, &c, s, NULL, NULL);
}

struct ash_error cli_scratch_make(const struct cli_args *a, const char *prefix, const char *volume,
				  const char *pool, const char *domain, uint64_t size_bytes,
				  bool force, struct cli_scratch *s)
{
	*s = (struct cli_scratch){.size_bytes = size_bytes};
	return make(a, prefix, volume, pool, domain, force, s);
}

struct ash_error cli_scratch_make_temporary(const struct cli_args *a, const char *prefix,
					    const char *pool, const char *domain,
					    uint64_t size_bytes, struct cli_scratch *s)
{
	*s = (struct cli_scratch){.size_bytes = size_bytes, .temporary = true};
	return make(a, prefix, NULL, pool, domain, false, s);
}

static bool removed(const struct cli_args *a, struct cli_scratch *s, Pb__Kind kind)
{
	Pb__CmdRemove c = PB__CMD_REMOVE__INIT;
	Pb__CmdVolumeDelete purge = PB__CMD_VOLUME_DELETE__INIT;
	bool volume = kind == PB__KIND__KIND_VOLUME;
	struct ash_error err;

	c.kind = kind;
	c.force = purge.force = purge.purge = true;
	if (volume && s->purge)
		err = change(a, PB__COMMAND__C_VOLUME_DELETE, &purge, s, NULL, NULL);
	else
		err = change(a, PB__COMMAND__C_REMOVE, &c, s, NULL, NULL);
	if (!ash_failed(&err) || err.code == ASH_E_NOT_FOUND)
		return true;
	if (s->temporary)
		return false; /* the MDM removes it */
	fprintf(stderr,
		"ashlar: the temporary %s \"%s\" was not removed: %s; run "
		"`ashlar %s %s --name %s --force`\n",
		volume ? "volume" : "client", volume ? s->volume : s->sdc, err.message,
		volume ? "volume" : "sdc", volume ? "delete" : "remove",
		volume ? s->volume : s->sdc);
	return false;
}

bool cli_scratch_remove(const struct cli_args *a, struct cli_scratch *s)
{
	bool gone = !s->made_volume || removed(a, s, PB__KIND__KIND_VOLUME);

	if (s->made_sdc && !removed(a, s, PB__KIND__KIND_SDC))
		gone = false;
	s->made_volume = s->made_sdc = s->mapped = false;
	return gone;
}
