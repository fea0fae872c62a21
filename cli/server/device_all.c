// SPDX-License-Identifier: MIT
/* ashlar device add --all, --disk: formats one confirmed list of free disks. */
#include "cli/core/terminal.h"
#include "cli/server/disks.h"
#include "common/base/clean.h"

#define FORMAT_S 300

struct choice {
	const Pb__Agent *server;
	const Pb__Sds *sds;
	const Pb__Disk *disk;
};

struct choices {
	struct choice *list;
	size_t count;
};

static struct ash_error check_options(const struct cli_args *a)
{
	static const char *const conflicts[] = {"path", "name", "force", "no-wait"};

	for (size_t i = 0; i < sizeof(conflicts) / sizeof(conflicts[0]); i++)
		if (cli_given(a, conflicts[i]))
			return ash_error_make(ASH_E_USAGE,
					      "--%s cannot be used with --all or --disk",
					      conflicts[i]);
	if (cli_given(a, "all") && cli_given(a, "disk"))
		return ash_error_make(ASH_E_USAGE, "--all and --disk are mutually exclusive");
	if (cli_given(a, "all") && !cli_given(a, "yes") && !cli_is_interactive(a))
		return ash_error_make(ASH_E_USAGE, "without a terminal, give --yes, or name each "
						   "serial number with --disk");
	return ash_error_ok();
}

/* The server's SDS, if it can add a disk to @pool. */
static const Pb__Sds *sds_of(const struct cli_args *a, const Pb__Map *map, const Pb__Pool *pool,
			     const Pb__AgentStatus *s)
{
	const Pb__AgentDaemon *d = ash_agent_daemon(s->agent, ASH_AGENT_ROLE(SDS));

	if (!d || !s->connected ||
	    (cli_given(a, "sds") && strcmp(d->name, cli_text(a, "sds")) != 0))
		return NULL;
	for (size_t i = 0; i < map->n_sdss; i++)
		if (!strcmp(map->sdss[i]->name, d->name) && map->sdss[i]->up &&
		    map->sdss[i]->domain == pool->domain)
			return map->sdss[i];
	return NULL;
}

static bool is_wanted(const struct cli_args *a, const Pb__Agent *server, const Pb__Disk *disk)
{
	const struct cli_value *serials = cli_value(a, "disk");
	const char *media = cli_text(a, "media");

	for (size_t i = 0; i < serials->count; i++)
		if (cli_disk_is_named(server, disk, serials->list[i]))
			return true;
	if (*disk->reason && cli_given(a, "yes") && !cli_given(a, "without-serial"))
		return false;
	return !serials->count && ash_disk_is_addable(disk) &&
	       cli_word_index(disk->rotational ? "ssd" : "hdd", media, strlen(media)) < 0;
}

static struct choices choose(const struct cli_args *a, const Pb__Map *map, const Pb__Pool *pool,
			     const Pb__QueryReply *q)
{
	struct choices c = {0};

	for (size_t i = 0; i < q->n_agents; i++) {
		const Pb__AgentStatus *s = q->agents[i];
		const Pb__Sds *sds = s->inventory ? sds_of(a, map, pool, s) : NULL;

		for (size_t k = 0; sds && k < s->inventory->n_disks; k++) {
			if (!is_wanted(a, s->agent, s->inventory->disks[k]))
				continue;
			c.list = ash_xrealloc(c.list, (c.count + 1) * sizeof(*c.list));
			c.list[c.count++] = (struct choice){s->agent, sds, s->inventory->disks[k]};
		}
	}
	return c;
}

/* A disk that a silent server also sees would look free, and its own would be left out. */
static struct ash_error check_reports(const struct cli_args *a, const Pb__Map *map,
				      const Pb__Pool *pool, const Pb__QueryReply *q)
{
	for (size_t i = 0; i < q->n_agents && cli_given(a, "all"); i++) {
		const Pb__AgentStatus *s = q->agents[i];
		const Pb__AgentDaemon *d = ash_agent_daemon(s->agent, ASH_AGENT_ROLE(SDS));
		bool down = false;

		for (size_t k = 0; d && k < map->n_sdss && !cli_given(a, "sds"); k++)
			down |= !strcmp(map->sdss[k]->name, d->name) && !map->sdss[k]->up &&
				map->sdss[k]->domain == pool->domain;
		if (s->agent->accepted && !s->agent->client && !cli_agent_has_report(s))
			return ash_error_make(ASH_E_STATE,
					      "server \"%s\" does not report its disks; start its "
					      "agent, run `ashlar server forget %s` if it is lost, "
					      "or name each serial number with --disk",
					      s->agent->name, s->agent->name);
		if (down)
			return ash_error_make(
				ASH_E_STATE,
				"the SDS of server \"%s\" is down; start it, or choose "
				"with --sds or --disk",
				s->agent->name);
	}
	return ash_error_ok();
}

static struct ash_error check_choices(const struct cli_args *a, const struct choices *c)
{
	const struct cli_value *serials = cli_value(a, "disk");

	for (size_t i = 0; i < serials->count; i++) {
		size_t found = 0;

		for (size_t k = 0; k < c->count; k++)
			found += cli_disk_is_named(c->list[k].server, c->list[k].disk,
						   serials->list[i]);
		if (found > 1)
			return ash_error_make(
				ASH_E_IN_USE,
				"disk %.63s is not free: several have that serial number; see `ashlar disk list`",
				serials->list[i]);
		if (!found)
			return ash_error_make(ASH_E_NOT_FOUND,
					      "no running server of the pool's domain has the disk "
					      "%.63s; see `ashlar disk list`",
					      serials->list[i]);
	}
	for (size_t i = 0; i < c->count; i++) {
		const Pb__Disk *disk = c->list[i].disk;
		struct ash_error err = cli_disk_check_free(a, c->list[i].server, disk);

		if (ash_failed(&err))
			return err;
		if (!serials->count && disk->rotational != c->list[0].disk->rotational)
			return ash_error_make(ASH_E_USAGE,
					      "both SSDs and HDDs are free; choose with "
					      "--media ssd or --media hdd");
	}
	return c->count ? ash_error_ok()
			: ash_error_make(
				  ASH_E_NOT_FOUND, "no disk is free; `ashlar disk list` says why%s",
				  cli_given(a, "yes") && !cli_given(a, "without-serial")
					  ? ". Disks without serial numbers need --without-serial"
					  : "");
}

/* The slowest device sets the pace of a pool. All choices have one medium. */
static struct ash_error check_media(const struct cli_args *a, const Pb__Map *map,
				    const Pb__Pool *pool, const struct choices *c)
{
	bool differs = false;

	if (!c->count || cli_given(a, "disk") || cli_given(a, "media"))
		return ash_error_ok();
	for (size_t i = 0; i < map->n_devices; i++) {
		if (map->devices[i]->pool != pool->id)
			continue;
		if (cli_disk_is_like(c->list->disk, map->devices[i]))
			return ash_error_ok();
		differs = true;
	}
	if (!differs)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_USAGE,
		"the free disks are %s, unlike the devices of storage pool \"%s\"; choose another --pool, or give --media %s",
		c->list->disk->rotational ? "HDDs" : "SSDs", pool->name,
		c->list->disk->rotational ? "hdd" : "ssd");
}

static json_t *rows_of(const struct choices *c)
{
	json_t *rows = json_array();

	for (const struct choice *it = c->list; it && it < c->list + c->count; it++)
		json_array_append_new(rows, json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:s}",
						      "server", cli_json_text(it->server->name),
						      "sds", cli_json_text(it->sds->name), "serial",
						      cli_json_text(it->disk->serial), "model",
						      cli_json_text(it->disk->model), "size_bytes",
						      cli_json_number(it->disk->size), "path",
						      cli_json_text(it->disk->path), "name",
						      cli_json_text(it->disk->name), "media",
						      it->disk->rotational ? "hdd" : "ssd"));
	return rows;
}

static struct ash_error confirm(const struct cli_args *a, const Pb__Pool *pool,
				const struct choices *c, const json_t *rows)
{
	static const struct cli_col cols[] = {
		{"SERVER", "server", CLI_COL_TEXT},
		{"SERIAL", "serial", CLI_COL_TEXT},
		{"MODEL", "model", CLI_COL_TEXT},
		{"SIZE", "size_bytes", CLI_COL_SIZE},
		{"MEDIA", "media", CLI_COL_TEXT},
		{"DISK", "name", CLI_COL_TEXT},
		{0},
	};
	char question[200];
	bool anonymous = false;

	for (size_t i = 0; i < c->count; i++)
		anonymous |= ash_disk_lacks_only_serial(c->list[i].disk);
	snprintf(question, sizeof(question), "Format these disks%s for storage pool \"%s\"?",
		 anonymous ? ", including those without a serial number," : "", pool->name);
	if (!a->json)
		cli_table(a->out, rows, cols);
	fflush(a->out);
	if (cli_given(a, "disk") || cli_given(a, "yes") || cli_ask_yes(question))
		return ash_error_ok();
	return ash_error_make(ASH_E_STATE, "no disk was added");
}

static struct ash_error add_one(const struct cli_args *a, const Pb__Pool *pool,
				const struct choice *choice)
{
	Pb__CmdDeviceAdd c = PB__CMD_DEVICE_ADD__INIT;
	struct cli_args step = cli_step(a, FORMAT_S);
	cli_auto_reply Pb__Reply *reply = NULL;
	struct ash_error err;

	c.sds = choice->sds->id;
	c.pool = pool->id;
	c.path = choice->disk->path;
	c.blank = true;
	reply = cli_change(&step, PB__COMMAND__C_DEVICE_ADD, &c, &err);
	if (reply && reply->r_case == PB__REPLY__R_ADMIN)
		err = cli_device_wait(&step, reply->admin->id);
	return err;
}

/* One at a time, because each is inspected once more, which must not meet another's format. */
static struct ash_error add_all(const struct cli_args *a, const Pb__Pool *pool,
				const struct choices *c)
{
	for (size_t i = 0; i < c->count; i++) {
		struct ash_error err = add_one(a, pool, &c->list[i]);

		if (ash_failed(&err)) {
			ash_error_wrap(&err,
				       "%zu of %zu disks were added; disk %.63s of server \"%s\": ",
				       i, c->count,
				       *c->list[i].disk->serial ? c->list[i].disk->serial
								: c->list[i].disk->name,
				       c->list[i].server->name);
			return err;
		}
	}
	return ash_error_ok();
}

int cli_device_add_free(const struct cli_args *a)
{
	struct ash_error err = check_options(a);
	cli_auto_reply Pb__Reply *agents = ash_failed(&err) ? NULL : cli_agents(a, true, &err);
	cli_auto_reply Pb__Reply *map = agents ? cli_query_layout(a, "map", &err) : NULL;
	const Pb__Pool *pool = NULL;
	json_auto_t *rows = NULL;
	struct choices c;

	if (map)
		err = cli_find_pool(map->query->map, cli_text(a, "pool"),
				    a->domain ? a->domain : cli_text(a, "protection-domain"),
				    &pool);
	if (!pool)
		return cli_fail(a, &err);
	c = choose(a, map->query->map, pool, agents->query);
	rows = rows_of(&c);
	err = check_reports(a, map->query->map, pool, agents->query);
	if (!ash_failed(&err))
		err = check_choices(a, &c);
	if (!ash_failed(&err))
		err = check_media(a, map->query->map, pool, &c);
	if (!ash_failed(&err))
		err = confirm(a, pool, &c, rows);
	if (!ash_failed(&err))
		err = add_all(a, pool, &c);
	free(c.list);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	if (a->json)
		return cli_show_json(a, json_pack("{s:O}", "disks", rows));
	fprintf(a->out, "%zu added to storage pool \"%s\"\n", c.count, pool->name);
	return cli_written(a);
}
