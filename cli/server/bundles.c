// SPDX-License-Identifier: MIT
/* ashlar support-bundle --all-hosts: fetches each server's own bundle through the leader. */
#include <errno.h>
#include <fcntl.h>

#include "cli/bench/load.h"
#include "cli/server/agents.h"
#include "common/base/clean.h"
#include "server/link/link.h"

#define COLLECT_S 700
#define PART_S 180

/* The last, empty part lets the agent drop the bundle. */
static struct ash_error fetch(const struct cli_args *a, const char *server, uint64_t total, int fd)
{
	Pb__AgentOrder order = PB__AGENT_ORDER__INIT;

	order.verb = PB__AGENT_VERB__VERB_FETCH;
	for (;;) {
		struct cli_args step = cli_step(a, PART_S);
		struct ash_error err;
		cli_auto_reply Pb__Reply *reply = cli_agent_order(&step, server, &order, &err);
		const Pb__AgentResult *part = reply ? reply->agent->result : NULL;
		int rv;

		if (order.offset >= total)
			return ash_error_ok();
		if (!part)
			return err;
		if (!part->data.len || part->total != total)
			return ash_error_make(ASH_E_STALE,
					      "another command has replaced the bundle");
		rv = server_write_all(fd, part->data.data, part->data.len);
		if (rv)
			return ash_error_make(ASH_E_STATE, "cannot write it: %s", strerror(-rv));
		order.offset += part->data.len;
	}
}

static struct ash_error collect(const struct cli_args *a, const char *server, int dir_fd,
				const char *file)
{
	Pb__AgentOrder order = PB__AGENT_ORDER__INIT;
	struct cli_args step = cli_step(a, COLLECT_S);
	cli_auto_reply Pb__Reply *reply = NULL;
	ash_auto_close int fd = -1;
	struct ash_error err;

	order.verb = PB__AGENT_VERB__VERB_BUNDLE;
	reply = cli_agent_order(&step, server, &order, &err);
	if (!reply)
		return err;
	if (reply->agent->result->total > SERVER_BUNDLE_MAX_BYTES)
		return ash_error_make(ASH_E_INVALID, "it is too large");
	fd = openat(dir_fd, file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return ash_error_make(ASH_E_STATE, "cannot create it: %s", strerror(errno));
	return fetch(a, server, reply->agent->result->total, fd);
}

void cli_collect_bundles(const struct cli_args *a, int dir_fd,
			 void (*missing)(void *arg, const char *file, const char *why), void *arg)
{
	struct cli_args step = cli_step(a, a->timeout_ms / 1000);
	struct ash_error err;
	cli_auto_reply Pb__Reply *reply = cli_agents(&step, false, &err);

	if (!reply || !reply->query->n_agents) {
		missing(arg, "server-*.tar.gz", reply ? "no server has an agent" : err.message);
		return;
	}
	for (size_t i = 0; i < reply->query->n_agents && !cli_stopped; i++) {
		const Pb__Agent *agent = reply->query->agents[i]->agent;
		char file[ASH_NAME_MAX + 20];

		if (!agent->accepted || ash_name_check("server", agent->name).code)
			continue;
		snprintf(file, sizeof(file), "server-%s.tar.gz", agent->name);
		err = collect(a, agent->name, dir_fd, file);
		if (ash_failed(&err))
			missing(arg, file, err.message);
	}
}
