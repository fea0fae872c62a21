// SPDX-License-Identifier: MIT
#include "cli/core/terminal.h"
#include "cli/server/disks.h"

bool cli_disk_is_named(const Pb__Agent *server, const Pb__Disk *disk, const char *text)
{
	size_t length = strlen(server->name);

	return (*text && !strcmp(text, disk->serial)) ||
	       (!strncmp(text, server->name, length) && text[length] == ':' &&
		!strcmp(text + length + 1, disk->name));
}

struct ash_error cli_disk_find(const Pb__QueryReply *q, const Pb__AgentStatus *only,
			       const char *text, struct cli_disk *ret)
{
	struct cli_disk found = {0};

	for (size_t i = 0; i < q->n_agents; i++) {
		const Pb__AgentStatus *s = q->agents[i];

		for (size_t k = 0;
		     (!only || s == only) && s->inventory && k < s->inventory->n_disks; k++) {
			if (!cli_disk_is_named(s->agent, s->inventory->disks[k], text))
				continue;
			if (found.disk)
				return ash_error_make(
					ASH_E_IN_USE,
					"several disks have the serial number %.63s; name one as SERVER:NAME",
					text);
			found = (struct cli_disk){s, s->inventory->disks[k]};
		}
	}
	if (!found.disk)
		return ash_error_make(
			ASH_E_NOT_FOUND,
			"no agent reports the disk %.100s%s%s; see `ashlar disk list`", text,
			only ? " on " : "", only ? only->agent->name : "");
	*ret = found;
	return ash_error_ok();
}

struct ash_error cli_disk_check_wipe(const Pb__Map *map, const Pb__Agent *server,
				     const Pb__Disk *disk)
{
	const Pb__AgentDaemon *d = ash_agent_daemon(server, ASH_AGENT_ROLE(SDS));
	const Pb__Sds *own = NULL;

	for (size_t i = 0; i < map->n_sdss; i++)
		if (!strcmp(map->sdss[i]->name, d ? d->name : server->name))
			own = map->sdss[i];
	if (disk->excluded)
		return ash_error_make(
			ASH_E_IN_USE,
			"it is excluded; to allow overwriting it, run `ashlar disk include %s:%.32s`",
			server->name, disk->name);
	return ash_disk_check_wipe(map, own, disk);
}

/* A disk that the cluster needs was probably named by mistake, so the advice is to choose another.
 */
struct ash_error cli_disk_check_free(const struct cli_args *a, const Pb__Agent *server,
				     const Pb__Disk *disk)
{
	bool has_data = ash_disk_reason_is_data(disk->reason) && !disk->excluded;
	struct ash_error needed = ash_error_ok();
	cli_auto_reply Pb__Reply *map = NULL;
	char advice[200] = "";

	if (ash_disk_is_addable(disk))
		return ash_error_ok();
	map = has_data ? cli_query_layout(a, "map", &needed) : NULL;
	if (map)
		needed = cli_disk_check_wipe(map->query->map, server, disk);
	if (map && ash_failed(&needed))
		return ash_error_make(
			ASH_E_IN_USE,
			"disk %.63s is not free: %.*s; choose one from `ashlar disk list --free`",
			*disk->serial ? disk->serial : disk->name,
			(int)strcspn(needed.message, ";"), needed.message);
	if (map)
		snprintf(advice, sizeof(advice),
			 "; if its contents are not needed, run `ashlar disk wipe %s:%.32s`",
			 server->name, disk->name);
	return ash_error_make(ASH_E_IN_USE, "disk %.63s is not free: %.200s%s",
			      *disk->serial ? disk->serial : disk->name, disk->detail, advice);
}

/* Virtual disks claim to rotate, whatever is behind them. */
bool cli_disk_is_like(const Pb__Disk *disk, const Pb__Device *dev)
{
	Pb__Media own = disk->rotational ? PB__MEDIA__MEDIA_HDD : PB__MEDIA__MEDIA_SSD;

	return !dev->detected_media || dev->detected_media == own || dev->media == own ||
	       !strcmp(disk->transport, "virtio");
}

const Pb__AgentStatus *cli_agent_of_sds(const Pb__QueryReply *q, const char *sds)
{
	for (size_t i = 0; i < q->n_agents; i++) {
		const Pb__AgentDaemon *d =
			ash_agent_daemon(q->agents[i]->agent, ASH_AGENT_ROLE(SDS));

		if (d && !strcmp(d->name, sds))
			return q->agents[i];
	}
	return NULL;
}

/* The MDM and the SDS refuse the other disks that are not free. */
static bool is_doubtful(const Pb__Disk *disk)
{
	return !disk->excluded && cli_word_index("not-blank|failing|bad-sectors", disk->reason,
						 strlen(disk->reason)) >= 0;
}

struct ash_error cli_disk_confirm_path(struct cli_args *a, const char *sds, const char *path)
{
	struct ash_error err = ash_error_ok();
	cli_auto_reply Pb__Reply *before =
		cli_given(a, "force") ? NULL : cli_agents(a, false, &err);
	const Pb__AgentStatus *s = before ? cli_agent_of_sds(before->query, sds) : NULL;
	cli_auto_reply Pb__Reply *located = NULL, *after = NULL;
	Pb__AgentOrder inspect = PB__AGENT_ORDER__INIT;
	struct cli_args step = cli_within(a, a->timeout_ms / 2);
	char text[ASH_ERROR_TEXT];
	const Pb__Disk *disk;

	if (!s) /* an older MDM does not know the query */
		return err.code == ASH_E_UNREACHABLE ? err : ash_error_ok();
	inspect.path = (char *)path;
	located = s->connected ? cli_agent_order(&step, s->agent->name, &inspect, &err) : NULL;
	after = located ? cli_agents(a, false, &err) : NULL;
	s = after ? cli_agent_of_sds(after->query, sds) : s;
	disk = s ? ash_disk_find(s->inventory, path, located ? &located->agent->result->data : NULL)
		 : NULL;
	if (disk && is_doubtful(disk)) {
		snprintf(text, sizeof(text),
			 "%.200s on server \"%s\" %.160s, and will be overwritten", path,
			 s->agent->name, disk->detail);
		cli_line(stderr, "ashlar: warning: ", text);
		if (cli_is_interactive(a) && !(cli_has(a, "yes") && cli_given(a, "yes")) &&
		    !cli_ask_yes("Format it?"))
			return ash_error_make(ASH_E_STATE, "the disk was not changed");
	}
	a->deadline_ms = cli_now_ms() + a->timeout_ms;
	return ash_error_ok();
}
