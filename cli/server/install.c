// SPDX-License-Identifier: MIT
/* ashlar server install: passes a signed release to the servers, whose helpers verify it. */
#include <errno.h>
#include <limits.h>
#include <sys/param.h>

#include "cli/server/agents.h"
#include "common/base/clean.h"
#include "common/io/host/file.h"
#include "server/link/manifest.h"

#define PART_S 180
#define INSTALL_S 1900

const struct cli_opt cli_server_install_opts[] = {
	{.name = "release",
	 .type = CLI_TEXT,
	 .arg = "DIR",
	 .required = true,
	 .bare = true,
	 .help = "the output of deploy/make-release --sign-key"},
	{CLI_SERVERS("only on this server")},
	{0},
};

static struct ash_error read_file(const struct cli_args *a, const char *name, size_t max_bytes,
				  ProtobufCBinaryData *ret_data)
{
	char path[PATH_MAX];
	int rv;

	snprintf(path, sizeof(path), "%s/%s", cli_text(a, "release"), name);
	rv = ash_file_read(path, max_bytes, &ret_data->data, &ret_data->len);
	if (!rv)
		return ash_error_ok();
	return ash_error_make(ASH_E_INVALID, "cannot read %.200s: %s%s", path, strerror(-rv),
			      rv == -ENOENT ? "; only signed releases can be installed" : "");
}

static struct ash_error upload(const struct cli_args *a, const char *server, Pb__StagedFile file,
			       ProtobufCBinaryData data)
{
	Pb__AgentOrder order = PB__AGENT_ORDER__INIT;
	struct ash_error err;

	order.verb = PB__AGENT_VERB__VERB_STAGE;
	order.file = file;
	do {
		struct cli_args step = cli_step(a, PART_S);

		order.data.data = data.data + order.offset;
		order.data.len = MIN(data.len - order.offset, ASH_AGENT_PART_BYTES);
		ash_pb_free(cli_agent_order(&step, server, &order, &err));
		order.offset += order.data.len;
	} while (!ash_failed(&err) && order.offset < data.len);
	return err;
}

static struct ash_error check_installable(const Pb__AgentStatus *s)
{
	if (!cli_agent_has_report(s))
		return ash_error_make(
			ASH_E_STATE,
			"the agent of server \"%s\" is not ready; name the others with "
			"--server",
			s->agent->name);
	if (!*s->inventory->package_format)
		return ash_error_make(
			ASH_E_STATE,
			"server \"%s\" does not run a signed release; install one there "
			"by hand first",
			s->agent->name);
	return ash_error_ok();
}

static struct ash_error stage(const struct cli_args *a, const Pb__AgentStatus *s)
{
	ProtobufCBinaryData files[PB__STAGED_FILE__STAGED_PACKAGE + 1] = {0};
	struct ash_error err = check_installable(s);
	struct manifest m = {0};

	if (!ash_failed(&err))
		err = read_file(a, "MANIFEST", MANIFEST_MAX_BYTES, &files[0]);
	if (!ash_failed(&err))
		err = read_file(a, "MANIFEST.sig", MANIFEST_SIGNATURE_BYTES, &files[1]);
	if (!ash_failed(&err))
		err = manifest_parse(files[0].data, files[0].len, s->inventory->package_format, &m);
	if (!ash_failed(&err) && s->agent->client &&
	    strcmp(m.architecture, s->inventory->architecture) != 0)
		err = ash_error_make(ASH_E_STATE, "the release is for %s, and \"%s\" is %s",
				     m.architecture, s->agent->name, s->inventory->architecture);
	if (!ash_failed(&err))
		err = read_file(a, m.file, MANIFEST_PACKAGE_MAX_BYTES, &files[2]);
	for (unsigned i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
		if (!ash_failed(&err))
			err = upload(a, s->agent->name, i, files[i]);
		free(files[i].data);
	}
	return err;
}

static struct ash_error install(const struct cli_args *a, const Pb__AgentStatus *s)
{
	Pb__AgentOrder order = PB__AGENT_ORDER__INIT;
	struct cli_args step = cli_step(a, INSTALL_S);
	struct ash_error err;

	order.verb = PB__AGENT_VERB__VERB_INSTALL;
	ash_pb_free(cli_agent_order(&step, s->agent->name, &order, &err));
	return err;
}

static bool takes_release(const struct cli_args *a, const Pb__AgentStatus *s)
{
	if (cli_given(a, "server"))
		return cli_agent_is_selected(a, s);
	return s->agent->accepted && !ash_agent_skips_release(s->agent, s->connected, s->inventory);
}

static struct ash_error for_servers(const struct cli_args *a, const Pb__QueryReply *q,
				    struct ash_error (*step)(const struct cli_args *a,
							     const Pb__AgentStatus *s))
{
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < q->n_agents && !ash_failed(&err); i++)
		if (!q->agents[i]->agent->client && takes_release(a, q->agents[i]))
			err = step(a, q->agents[i]);
	return err;
}

/* A failed upload only leaves that client out, unless it was named. */
static struct ash_error serve_clients(const struct cli_args *a, const Pb__QueryReply *q,
				      bool installs)
{
	for (size_t i = 0; i < q->n_agents; i++) {
		const Pb__AgentStatus *s = q->agents[i];
		struct ash_error err;

		if (!s->agent->client || !takes_release(a, s))
			continue;
		err = stage(a, s);
		if (ash_failed(&err) && !cli_given(a, "server")) {
			ash_error_wrap(&err, "client \"%s\" is left out: ", s->agent->name);
			cli_line(stderr, "ashlar: warning: ", err.message);
			continue;
		}
		if (!ash_failed(&err) && installs)
			err = install(a, s);
		if (ash_failed(&err))
			return err;
	}
	return ash_error_ok();
}

struct ash_error cli_release_stage(const struct cli_args *a, const Pb__QueryReply *q)
{
	struct ash_error err = for_servers(a, q, stage);

	return ash_failed(&err) ? err : serve_clients(a, q, false);
}

struct ash_error cli_release_version(const struct cli_args *a, const Pb__QueryReply *q,
				     char version[CLI_RELEASE_TEXT])
{
	ProtobufCBinaryData file = {0};
	struct ash_error err = read_file(a, "MANIFEST", MANIFEST_MAX_BYTES, &file);
	const char *format = NULL;
	struct manifest m = {0};

	for (size_t i = 0; i < q->n_agents; i++) /* the release may lack a client's format */
		if ((!format || (q->agents[i]->agent->accepted && !q->agents[i]->agent->client)) &&
		    cli_agent_is_selected(a, q->agents[i]) && q->agents[i]->inventory &&
		    *q->agents[i]->inventory->package_format)
			format = q->agents[i]->inventory->package_format;
	if (!ash_failed(&err))
		err = cli_agents_check_selection(a, q);
	if (!ash_failed(&err))
		err = format ? manifest_parse(file.data, file.len, format, &m)
			     : ash_error_make(ASH_E_STATE, "no agent reports a signed release; see "
							   "`ashlar server agents`");
	snprintf(version, CLI_RELEASE_TEXT, "%s", m.version_text);
	free(file.data);
	return err;
}

int cli_server_install(const struct cli_args *a)
{
	struct ash_error err;
	cli_auto_reply Pb__Reply *reply = cli_agents(a, false, &err);
	struct cli_args step;

	if (!reply)
		return cli_fail(a, &err);
	err = cli_agents_check_selection(a, reply->query);
	if (!ash_failed(&err) && !reply->query->n_agents)
		err = ash_error_make(ASH_E_STATE, "no server has an agent");
	if (!ash_failed(&err))
		err = for_servers(a, reply->query, stage);
	if (!ash_failed(&err))
		err = for_servers(a, reply->query, install);
	if (!ash_failed(&err))
		err = serve_clients(a, reply->query, true);
	step = cli_step(a, PART_S);
	return ash_failed(&err) ? cli_fail(a, &err) : cli_server_agents(&step);
}
