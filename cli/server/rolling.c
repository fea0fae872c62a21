// SPDX-License-Identifier: MIT
/* ashlar server restart and ashlar upgrade start */
#include "cli/server/rolling.h"

#include <inttypes.h>

#include "cli/objects/operation.h"
#include "cli/server/agents.h"

#define SETTLE_S 60
#define FULL_PCT 90
#define START_S 30 /* the leader first has the agents inspect their servers */

/* clang-format off */
#define ROLLING_OPTS \
	{.name = "settle", .type = CLI_NUMBER, .arg = "SECONDS", .max = 86400, \
	 .help = "how long each server must stay healthy before the next (default 60)"}, \
	{.name = "dry-run", .type = CLI_FLAG, .help = "only check, and list the steps"}, \
	{CLI_WAIT_OPERATION}
/* clang-format on */

static Pb__Reply *request(const struct cli_args *a, Pb__OperationOp op, const char *release,
			  bool dry_run, struct ash_error *ret_err)
{
	const struct cli_value *names = cli_value(a, "server");
	Pb__CmdOperation c = PB__CMD_OPERATION__INIT;
	struct cli_args step = cli_step(a, START_S);

	if (cli_given(a, "dry-run") && cli_given(a, "wait")) {
		*ret_err =
			ash_error_make(ASH_E_USAGE, "--wait and --dry-run are mutually exclusive");
		return NULL;
	}
	c.op = op;
	c.servers = (char **)names->list;
	c.n_servers = names->count;
	c.release = (char *)release;
	c.settle_s = cli_given(a, "settle") ? (uint32_t)cli_number(a, "settle") : SETTLE_S;
	c.dry_run = dry_run;
	return cli_change(&step, PB__COMMAND__C_OPERATION, &c, ret_err);
}

static int start(const struct cli_args *a, Pb__OperationOp op, const char *release)
{
	struct ash_error err;
	cli_auto_reply Pb__Reply *reply = request(a, op, release, cli_given(a, "dry-run"), &err);
	struct cli_args rest = cli_step(a, START_S);
	char text[100];

	if (!reply)
		return cli_fail(a, &err);
	if (cli_given(a, "dry-run"))
		return cli_operation_show_plan(a, reply);
	snprintf(text, sizeof(text), "the %s has started; see `ashlar operation show %" PRIu64 "`",
		 op == PB__OPERATION_OP__OPERATION_RESTART ? "restart" : "upgrade",
		 reply->admin->id);
	return cli_operation_started(&rest, reply, text);
}

const struct cli_opt cli_server_restart_opts[] = {
	{CLI_SERVERS("only this server"), .bare = true},
	{.name = "all", .type = CLI_FLAG, .help = "every server that has an agent"},
	ROLLING_OPTS,
	{0},
};

int cli_server_restart(const struct cli_args *a)
{
	struct ash_error err = ash_error_make(ASH_E_USAGE, "give either --all or --server");

	if (cli_given(a, "all") == cli_given(a, "server"))
		return cli_fail(a, &err);
	return start(a, PB__OPERATION_OP__OPERATION_RESTART, "");
}

static const struct cli_opt upgrade_opts[] = {
	{.name = "release",
	 .type = CLI_TEXT,
	 .arg = "DIR",
	 .help = "install this output of deploy/make-release --sign-key"},
	{CLI_SERVERS("only this server")},
	ROLLING_OPTS,
	{0},
};

/* The dry run keeps an upload from overwriting that of an unfinished upgrade. */
static struct ash_error upload(const struct cli_args *a, char version[CLI_RELEASE_TEXT])
{
	struct ash_error err;
	cli_auto_reply Pb__Reply *agents = cli_agents(a, false, &err);
	cli_auto_reply Pb__Reply *plan = NULL;

	if (!agents)
		return err;
	err = cli_release_version(a, agents->query, version);
	if (ash_failed(&err) || cli_given(a, "dry-run"))
		return err;
	plan = request(a, PB__OPERATION_OP__OPERATION_UPGRADE, version, true, &err);
	return plan ? cli_release_stage(a, agents->query) : err;
}

static void warn_of_full_pools(const struct cli_args *a)
{
	struct cli_args step = cli_step(a, START_S);
	struct ash_error err;
	cli_auto_reply Pb__Reply *reply = cli_query_layout(&step, "status", &err);

	for (size_t i = 0; reply && i < reply->query->n_pools; i++) {
		const Pb__PoolStatus *pool = reply->query->pools[i];
		const Pb__CapacityUse *c = pool->capacity;

		if (c && !c->untold && c->free < c->usable / 100 * (100 - FULL_PCT))
			fprintf(stderr,
				"ashlar: warning: storage pool \"%s\" is over %d%% full; thin writes may fail early while releases are mixed\n",
				pool->name, FULL_PCT);
	}
}

static int upgrade(const struct cli_args *a)
{
	char version[CLI_RELEASE_TEXT] = "";
	struct ash_error err = cli_given(a, "release") ? upload(a, version) : ash_error_ok();

	if (ash_failed(&err))
		return cli_fail(a, &err);
	warn_of_full_pools(a);
	return start(a, PB__OPERATION_OP__OPERATION_UPGRADE, version);
}

const struct cli_verb cli_upgrade_verbs[] = {
	{"upgrade", "start", "Install a release and restart the daemons, one server at a time",
	 "Without --release, it restarts the daemons whose programs have been replaced. It pauses at the\n"
	 "first server that does not recover. Afterwards, `ashlar system upgrade` enables new features.",
	 "ashlar upgrade start --release build-release/dist --wait", upgrade_opts, upgrade, NULL},
	{0},
};
