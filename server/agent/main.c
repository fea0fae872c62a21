// SPDX-License-Identifier: MIT
/* The agent's poll loop. Each call is a connection of its own, which also renews the credentials.
 */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/pb.h"
#include "common/io/host/daemon.h"
#include "common/io/host/state_file.h"
#include "server/agent/agent.h"

#define CALL_MS 15000 /* the leader holds a poll for some seconds */
#define RETRY_S 1

static const struct ash_option options[] = {
	{"mdm", "LIST", "MDM addresses (default $ASHLAR_MDM)", NULL, ASH_OPTION_SETTING},
	{"state-dir", "DIR", "credentials, MDM backups and uploaded releases", SERVER_AGENT_DIR,
	 ASH_OPTION_SETTING},
	{"export-auth", "DIR",
	 "only renew the credentials of the exports with this state directory", NULL,
	 ASH_OPTION_SETTING},
	{0},
};

static const struct ash_program program = {
	.name = "ashlar-agent",
	.usage =
		"Usage: ashlar-agent [OPTION...]\n\n"
		"Ashlar server agent: reports this server's disks and services to the MDM, and has\n"
		"ashlar-helper set up, restart and update its daemons. It listens on no port.\n",
	.notes = "`ashlar init` and `ashlar join` enrol and start it.\n",
	.options = options,
};

static struct ash_state_dir state_of(const struct agent *agent)
{
	return (struct ash_state_dir){
		.path = agent->state_dir, .flag = "--state-dir", .mode = 0750};
}

static void use_members(struct agent *agent)
{
	snprintf(agent->mdms, sizeof(agent->mdms), "%s%s%.1000s", agent->members,
		 *agent->members ? "," : "", agent->configured_mdms);
}

static void learn_members(struct agent *agent, const Pb__AgentReply *reply)
{
	const struct ash_state_dir dir = state_of(agent);
	char list[AGENT_MDMS_BYTES] = "";
	struct ash_error err;

	for (size_t i = 0; i < reply->n_mdm_addresses; i++)
		snprintf(list + strlen(list), sizeof(list) - strlen(list), "%s%s", i ? "," : "",
			 reply->mdm_addresses[i]);
	if (!*list || !strcmp(list, agent->members))
		return;
	memcpy(agent->members, list, sizeof(list));
	use_members(agent);
	err = ash_state_write(&dir, SERVER_MEMBERS_FILE, list);
	if (ash_failed(&err))
		ash_log(ASH_LOG_WARN, "event=members_not_saved why=\"%s\"", err.message);
}

Pb__Reply *agent_call(struct agent *agent, Pb__AgentRequest *body, struct ash_error *ret_err)
{
	char path[PATH_MAX];
	const struct ash_mgmt_opts opts = {
		.mdms = agent->mdms, .role = "cli", .name = "ashlar-agent", .credentials = path};
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Reply *reply;

	snprintf(path, sizeof(path), "%s/" ASH_CREDENTIALS_FILE, agent->state_dir);
	if (access(path, F_OK)) {
		*ret_err = ash_error_make(ASH_E_NOT_FOUND, "not enrolled; run `ashlar join TOKEN`");
		return NULL;
	}
	req.r_case = PB__REQUEST__R_AGENT;
	req.agent = body;
	reply = ash_mgmt_call_sync(&opts, &req, false, CALL_MS, ret_err);
	if (reply && reply->r_case == PB__REPLY__R_AGENT) {
		learn_members(agent, reply->agent);
		return reply;
	}
	if (reply)
		*ret_err = ash_error_make(ASH_E_INTERNAL, "the MDM's reply is of another kind");
	ash_pb_free(reply);
	return NULL;
}

/**
 * struct loop
 * @result: of the last order, until a leader has received it.
 * @state: what was logged last: an enum ash_code, or one of the two below.
 */
struct loop {
	struct agent agent;
	Pb__AgentResult *result;
	int state;
};

enum { STARTING = -1, PENDING = -2 };

static void note_state(struct loop *l, int state, const char *why)
{
	if (state == l->state)
		return;
	l->state = state;
	if (state == ASH_OK)
		ash_log(ASH_LOG_NOTICE, "event=agent_connected");
	else if (state == PENDING)
		ash_log(ASH_LOG_NOTICE, "event=agent_pending note=\"run `ashlar server accept`\"");
	else
		ash_log(ASH_LOG_WARN, "event=poll_failed why=\"%s\"", why);
}

static void turn(void *arg)
{
	Pb__AgentRequest poll = PB__AGENT_REQUEST__INIT;
	Pb__MdmBackupHeader none = PB__MDM_BACKUP_HEADER__INIT;
	Pb__MdmBackupHeld held = PB__MDM_BACKUP_HELD__INIT;
	struct ash_error err = ash_error_ok();
	struct loop *l = arg;
	struct agent *agent = &l->agent;
	Pb__Reply *reply;

	agent_inspect_due(agent);
	agent_verify_backup(agent);
	poll.version = (char *)ASHLAR_VERSION;
	poll.inventory = agent->reported ? NULL : agent->inventory;
	poll.result = l->result;
	held.header = agent->backup ?: &none;
	held.problem = agent->backup_error.message;
	poll.backup = &held;
	reply = agent_call(agent, &poll, &err);
	if (!reply) {
		note_state(l, err.code, err.message);
		nanosleep(&(struct timespec){.tv_sec = RETRY_S}, NULL);
		return;
	}
	note_state(l, reply->agent->accepted ? ASH_OK : PENDING, NULL);
	agent->reported = !reply->agent->wants_inventory;
	ash_pb_free(l->result);
	l->result = reply->agent->order ? agent_execute(agent, reply->agent->order) : NULL;
	if (reply->agent->backup_part)
		agent_fetch_backup(agent, reply->agent->backup_part);
	ash_pb_free(reply);
}

static struct ash_error run(void)
{
	struct loop l = {.agent.state_dir = ash_daemon_setting("state-dir"), .state = STARTING};
	const struct ash_state_dir dir = state_of(&l.agent);
	const char *mdms = ash_daemon_setting("mdm");
	ash_auto_close int lock = -1;
	struct ash_error err;

	l.agent.configured_mdms = mdms ? mdms : getenv("ASHLAR_MDM");
	if (!l.agent.configured_mdms)
		return ash_error_make(
			ASH_E_USAGE,
			"no MDM is configured; run `ashlar init` or `ashlar join TOKEN`");
	if (ash_daemon_setting("export-auth"))
		return agent_serve_export_auth(l.agent.configured_mdms,
					       ash_daemon_setting("export-auth"));
	err = ash_state_lock(&dir, "lock", 0, &lock);
	if (ash_failed(&err))
		return err;
	if (ash_state_read(&dir, SERVER_MEMBERS_FILE, l.agent.members, sizeof(l.agent.members))
		    .code)
		*l.agent.members = '\0';
	use_members(&l.agent);
	ash_daemon_block_signals();
	ash_daemon_serve(0, turn, &l);
	ash_pb_free(l.result);
	ash_pb_free(l.agent.inventory);
	ash_pb_free(l.agent.bundle);
	ash_pb_free(l.agent.located);
	ash_pb_free(l.agent.backup);
	return err;
}

int main(int argc, char **argv)
{
	return ash_daemon_main(&program, argc, argv, run);
}
