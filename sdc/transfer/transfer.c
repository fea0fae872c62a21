// SPDX-License-Identifier: MIT
#include "sdc/transfer/transfer.h"

#include <inttypes.h>
#include <string.h>

#include "cli/core/progress.h"
#include "common/base/gate.h"
#include "common/base/uuid.h"

void cli_transfer_refresh(struct cli_transfer *t)
{
	struct cli_args fresh = cli_afresh(t->args);
	Pb__Reply *reply = cli_transfer_ok(t) ? cli_query(&fresh, "map", &t->err) : NULL;

	if (!reply)
		return;
	pb__reply__free_unpacked(t->reply, NULL);
	t->reply = reply;
	t->map = reply->query->map;
}

void cli_transfer_begin(struct cli_transfer *t, const struct cli_args *a)
{
	*t = (struct cli_transfer){.args = a, .meter.label = a->verb->verb};
	cli_log_less();
	cli_transfer_refresh(t);
	if (cli_transfer_ok(t) &&
	    !(t->map->system && t->map->system->features & ASH_GATE_SNAPSHOTS))
		t->err = ash_error_make(ASH_E_UNSUPPORTED,
					"snapshots are not enabled; run `ashlar system upgrade`");
}

static const Pb__Volume *lookup(const Pb__Map *map, const char *name)
{
	for (size_t i = 0; i < map->n_volumes; i++)
		if (!strcmp(map->volumes[i]->name, name))
			return map->volumes[i];
	return NULL;
}

const Pb__Volume *cli_transfer_find(struct cli_transfer *t, const char *name)
{
	const Pb__Volume *v = cli_transfer_ok(t) ? lookup(t->map, name) : NULL;

	if (!v && cli_transfer_ok(t))
		t->err = ash_error_make(
			ASH_E_NOT_FOUND,
			"volume or snapshot \"%s\" not found; see `ashlar volume list`", name);
	return v;
}

void cli_transfer_require_free(struct cli_transfer *t, const char *name, const char *advice)
{
	if (!cli_transfer_ok(t))
		return;
	t->err = lookup(t->map, name)
			 ? ash_error_make(ASH_E_EXISTS, "\"%s\" already exists; %s", name, advice)
			 : ash_name_check("volume", name);
}

void cli_transfer_command(struct cli_transfer *t, enum cli_side side, Pb__Command__CCase c_case,
			  void *body)
{
	struct cli_args fresh = cli_afresh(t->args);
	Pb__Command command = PB__COMMAND__INIT;
	Pb__Request request = PB__REQUEST__INIT;
	Pb__Admin admin = PB__ADMIN__INIT;

	if (!cli_transfer_ok(t))
		return;
	command.c_case = c_case;
	command.domain_add = body; /* a union */
	admin.command = &command;
	admin.volume = t->side[side].name;
	admin.sdc = t->client.sdc;
	request.r_case = PB__REQUEST__R_ADMIN;
	request.admin = &admin;
	pb__reply__free_unpacked(cli_ask(&fresh, NULL, &request, false, &t->err), NULL);
}

bool cli_is_pristine(const Pb__Volume *v)
{
	return v->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT && !v->modified;
}

void cli_content_id(const Pb__Map *map, const Pb__Volume *v, char ret_id[CLI_STREAM_ID_BYTES])
{
	char system[40] = "";

	if (map->system && map->system->uuid.len == 16)
		ash_uuid_format(map->system->uuid.data, system);
	if (*v->origin)
		snprintf(ret_id, CLI_STREAM_ID_BYTES, "%s", v->origin);
	else
		snprintf(ret_id, CLI_STREAM_ID_BYTES, "%s/%" PRIu64 "/%" PRIu64, system, v->id,
			 v->created_unix_s);
}

static void connect_client(struct cli_transfer *t)
{
	struct ash_connect_opts opts = {.mdms = t->args->mdms, .guid = t->client.guid};
	char message[ASH_MESSAGE_BYTES];

	if (!cli_transfer_ok(t) || t->cluster)
		return;
	cli_stop_catch("\nashlar: stopping and cleaning up\n", true);
	t->err = cli_scratch_add_client(t->args, t->args->verb->verb, &t->client);
	if (cli_transfer_ok(t) && ash_connect(&opts, &t->cluster, message))
		t->err = ash_error_make(ASH_E_STATE, "%.400s", message);
}

static char *name_temporary(struct cli_transfer *t, enum cli_side side)
{
	static const char *const suffixes[CLI_SIDES] = {"source", "base", "target"};
	struct cli_transfer_volume *v = &t->side[side];

	snprintf(v->name, sizeof(v->name), "%.40s-%s", t->client.sdc, suffixes[side]);
	v->temporary = cli_transfer_ok(t); /* a creation that times out may still take effect */
	return v->name;
}

static void snapshot_temporarily(struct cli_transfer *t, enum cli_side side, uint64_t parent)
{
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;
	Pb__CmdSnapshot c = PB__CMD_SNAPSHOT__INIT;

	def.volume = parent;
	def.name = name_temporary(t, side);
	c.defs = &defs;
	c.n_defs = 1;
	c.clone = side == CLI_SIDE_TARGET;
	c.read_only = !c.clone;
	cli_transfer_command(t, side, PB__COMMAND__C_SNAPSHOT, &c);
}

static void map_and_open(struct cli_transfer *t, enum cli_side side)
{
	struct cli_transfer_volume *v = &t->side[side];
	Pb__CmdMap c = PB__CMD_MAP__INIT;
	char message[ASH_MESSAGE_BYTES];
	const Pb__Volume *found;

	if (v->temporary)
		cli_transfer_refresh(t);
	found = cli_transfer_find(t, v->name);
	if (!found)
		return;
	v->size_bytes = found->size;
	c.volume = v->id = found->id;
	c.shared = c.read_only = side != CLI_SIDE_TARGET;
	cli_transfer_command(t, side, PB__COMMAND__C_MAP, &c);
	if (cli_transfer_ok(t) && ash_open(t->cluster, v->name, c.read_only ? ASH_READ_ONLY : 0,
					   t->args->timeout_ms, &v->open, message))
		t->err = ash_error_make(ASH_E_STATE, "%.400s", message);
	if (side != CLI_SIDE_BASE)
		t->meter.size_bytes = v->size_bytes;
}

void cli_transfer_open_source(struct cli_transfer *t, enum cli_side side, const char *name)
{
	const Pb__Volume *v = cli_transfer_find(t, name);

	if (!v)
		return;
	connect_client(t);
	if (cli_is_pristine(v))
		snprintf(t->side[side].name, sizeof(t->side[side].name), "%s", name);
	else
		snapshot_temporarily(t, side, v->id);
	map_and_open(t, side);
}

void cli_transfer_verify_sources(struct cli_transfer *t)
{
	cli_transfer_refresh(t);
	for (size_t i = 0; i < CLI_SIDE_TARGET && cli_transfer_ok(t); i++) {
		const Pb__Volume *v = cli_find(t->map->volumes, t->map->n_volumes, t->side[i].id);

		if (t->side[i].id && (!v || !cli_is_pristine(v)))
			t->err = ash_error_make(
				ASH_E_STATE, "\"%s\" was mapped writable or deleted during the %s",
				t->side[i].name, t->meter.label);
	}
}

struct cli_delta cli_transfer_delta(const struct cli_transfer *t)
{
	return (struct cli_delta){t->side[CLI_SIDE_SOURCE].open, t->side[CLI_SIDE_BASE].open,
				  t->side[CLI_SIDE_SOURCE].size_bytes};
}

void cli_transfer_open_target(struct cli_transfer *t, uint64_t pool, uint64_t base,
			      uint64_t size_bytes)
{
	Pb__CmdVolumeAdd add = PB__CMD_VOLUME_ADD__INIT;
	Pb__CmdVolumeSet resize = PB__CMD_VOLUME_SET__INIT;

	connect_client(t);
	if (base) {
		snapshot_temporarily(t, CLI_SIDE_TARGET, base);
		resize.size = size_bytes;
		cli_transfer_command(t, CLI_SIDE_TARGET, PB__COMMAND__C_VOLUME_SET, &resize);
	} else {
		add.name = name_temporary(t, CLI_SIDE_TARGET);
		add.pool = pool;
		add.size = size_bytes;
		add.thin = true;
		cli_transfer_command(t, CLI_SIDE_TARGET, PB__COMMAND__C_VOLUME_ADD, &add);
	}
	map_and_open(t, CLI_SIDE_TARGET);
}

void cli_transfer_close_target(struct cli_transfer *t)
{
	struct cli_transfer_volume *v = &t->side[CLI_SIDE_TARGET];
	Pb__CmdUnmap c = PB__CMD_UNMAP__INIT;

	if (!cli_transfer_ok(t))
		return;
	t->err = cli_io_status("flush", ash_flush(v->open));
	ash_close(v->open);
	v->open = NULL;
	cli_transfer_command(t, CLI_SIDE_TARGET, PB__COMMAND__C_UNMAP, &c);
}

void cli_transfer_publish(struct cli_transfer *t, const char *name)
{
	Pb__CmdVolumeSet c = PB__CMD_VOLUME_SET__INIT;

	c.name = (char *)name;
	cli_transfer_command(t, CLI_SIDE_TARGET, PB__COMMAND__C_VOLUME_SET, &c);
}

/* By name, so that a published target is not found even if the reply to that was lost. */
static void delete_temporary(struct cli_transfer *t, enum cli_side side)
{
	Pb__CmdVolumeDelete c = PB__CMD_VOLUME_DELETE__INIT;

	c.mode = side == CLI_SIDE_TARGET ? PB__DELETE_MODE__DELETE_INCLUDING_DESCENDANTS
					 : PB__DELETE_MODE__DELETE_ONLY_ME;
	c.force = c.purge = true;
	t->err = ash_error_ok();
	cli_transfer_command(t, side, PB__COMMAND__C_VOLUME_DELETE, &c);
	if (!cli_transfer_ok(t) && t->err.code != ASH_E_NOT_FOUND)
		fprintf(stderr, "ashlar: the temporary volume \"%s\" was not deleted: %s\n",
			t->side[side].name, t->err.message);
}

int cli_transfer_end(struct cli_transfer *t)
{
	struct ash_error err = t->err;

	cli_progress_clear();
	for (size_t i = 0; i < CLI_SIDES; i++)
		if (t->side[i].open)
			ash_close(t->side[i].open);
	ash_disconnect(t->cluster);
	for (enum cli_side i = 0; i < CLI_SIDES; i++)
		if (t->side[i].temporary)
			delete_temporary(t, i);
	cli_scratch_remove(t->args, &t->client);
	pb__reply__free_unpacked(t->reply, NULL);
	return ash_failed(&err) ? cli_fail(t->args, &err) : 0;
}
