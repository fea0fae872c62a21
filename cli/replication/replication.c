// SPDX-License-Identifier: MIT
/* ashlar replication: the verbs that change a group. */
#include "cli/replication/replication.h"

#include <string.h>
#include <time.h>

#include "cli/bench/load.h"
#include "cli/core/progress.h"
#include "cli/core/settings.h"
#include "cli/core/terminal.h"
#include "cli/snapshot/snapshot.h"
#include "common/base/clean.h"
#include "common/map/replication/group_goal.h"
#include "common/map/replication/verification.h"

#define OP(name) PB__REPLICATION_OP__REPLICATION_##name
#define POLL_MS 100
#define PEER_NEWS_MS 3000 /* until a cluster knows that its peer has resumed */
#define PEER_ANSWER_MS 5000
#define GROUP CLI_SUBJECT("group", "name of the replication group")
#define VOLUMES(text)                                                                              \
	.name = "volume", .type = CLI_TEXT, .arg = "VOLUME", .required = true, .many = true,       \
	.help = (text)
#define NEW_VOLUMES VOLUMES("volume to replicate, or VOLUME=NAME for another name at the target")
#define POOL .name = "pool", .verbatim = true
#define VERIFY_INTERVAL .name = "verify-interval", .period = CLI_PERIOD_INTERVAL, .adapted = true
#define POINT                                                                                      \
	.name = "point", .type = CLI_NUMBER, .arg = "N", .min = 1, .max = INT64_MAX,               \
	.help = "recovery point to use (default: the newest)"
#define FLAG(option, text) .name = (option), .type = CLI_FLAG, .help = (text)
#define NO_WAIT FLAG("no-wait", "return once it has begun")

static const struct cli_opt create_opts[] = {
	{CLI_NEW_NAME("name of the new group, in both clusters")},
	{CLI_NAME_OPT("peer", "cluster to replicate to"), .required = true},
	{NEW_VOLUMES, .attr = "members", .adapted = true},
	{POOL},
	{VERIFY_INTERVAL},
	{FLAG("no-wait", "do not wait for the peer to accept the first copy")},
	{0},
};
CLI_SETTINGS(create_settings, ash_replication_group_table, ASH_FOR_CREATE, "replication",
	     create_opts);
static const struct cli_opt name_opts[] = {{GROUP}, {0}};
static const struct cli_opt pause_opts[] = {
	{GROUP},
	{FLAG("discard", "free the target's incomplete recovery point, or all of the source's")},
	{0},
};
static const struct cli_opt set_opts[] = {
	{GROUP}, {CLI_NAME_OPT("new-name", "rename the group in this cluster"), .attr = "name"},
	{POOL},	 {VERIFY_INTERVAL},
	{0},
};
CLI_SETTINGS(set_settings, ash_replication_group_table, ASH_FOR_PATCH, "replication", set_opts);
static const struct cli_opt add_opts[] = {{GROUP}, {NEW_VOLUMES, .bare = true}, {0}};
static const struct cli_opt remove_opts[] = {
	{GROUP},
	{VOLUMES("volume to take out"), .bare = true},
	{0},
};
static const struct cli_opt sync_opts[] = {
	{GROUP},
	{FLAG("wait", "wait until the target has every write acknowledged so far")},
	{FLAG("restart", "abandon the recovery point that is being sent")},
	{FLAG("full", "send all data again, instead of the changes")},
	{FLAG("cancel", "withdraw --full, and send only the changes")},
	{0},
};
static const struct cli_opt verify_opts[] = {
	{GROUP},
	{FLAG("wait", "wait for the result, and fail unless the copies are equal")},
	{FLAG("cancel", "end the running verification")},
	{0},
};
static const struct cli_opt delete_opts[] = {
	{GROUP},
	{FLAG("keep-points", "keep the recovery points as ordinary snapshots")},
	{FLAG("yes", "do not ask")},
	{0},
};
static const struct cli_opt failover_opts[] = {
	{GROUP},
	{NO_WAIT},
	{FLAG("cancel", "keep the volumes here after all")},
	{0},
};
static const struct cli_opt promote_opts[] = {
	{GROUP},
	{CLI_FORCE("accept the loss of the writes since the recovery point")},
	{POINT},
	{0},
};
static const struct cli_opt failback_opts[] = {
	{GROUP},
	{CLI_FORCE("confirm that this cluster's volumes are to be replaced")},
	{NO_WAIT},
	{0},
};
static const struct cli_opt test_opts[] = {
	{GROUP},
	{POINT},
	{CLI_NAME_OPT("suffix", "clones are named VOLUME-SUFFIX (default test)")},
	{FLAG("end", "delete the clones")},
	{CLI_FORCE("with --end: unmap them first")},
	{0},
};

/* ---------------------------------------------------------------- requests */

static const char *group_name(const struct cli_args *a)
{
	return cli_text(a, cli_has(a, "group") ? "group" : "name");
}

static bool flag(const struct cli_args *a, const char *option)
{
	return cli_has(a, option) && cli_given(a, option);
}

static uint64_t number(const struct cli_args *a, const char *option)
{
	return cli_has(a, option) ? cli_number(a, option) : 0;
}

static char *text(const struct cli_args *a, const char *option)
{
	return cli_has(a, option) ? cli_text(a, option) : (char *)"";
}

/* Fills the command from the options that the verb has, and sends it. */
static Pb__Reply *send_op(const struct cli_args *a, Pb__ReplicationOp op, struct ash_error *ret_err)
{
	size_t count = cli_has(a, "volume") ? cli_value(a, "volume")->count : 0;
	ash_auto_free Pb__ReplicationMember *members = ash_xcalloc(count + 1, sizeof(*members));
	ash_auto_free Pb__ReplicationMember **list = ash_xcalloc(count + 1, sizeof(*list));
	Pb__CmdReplication c = PB__CMD_REPLICATION__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	Pb__Reply *reply;

	*ret_err = cli_settings_of(a->verb) ? cli_settings_fill(a, &c, &owner) : ash_error_ok();
	if (ash_failed(ret_err))
		return NULL;
	for (size_t i = 0; i < count; i++) {
		char *rest = ash_xstrdup(cli_value(a, "volume")->list[i]);

		pb__replication_member__init(list[i] = &members[i]);
		members[i].volume_name = strsep(&rest, "=");
		members[i].remote_name = rest ? rest : (char *)"";
	}
	c.op = op;
	c.members = list;
	c.n_members = count;
	c.peer_name = text(a, "peer");
	c.suffix = text(a, "suffix");
	c.point = number(a, "point");
	if (flag(a, "verify-interval"))
		c.verify_interval_s = (uint32_t)number(a, "verify-interval") ?: ASH_VERIFY_NEVER;
	c.force = flag(a, "force") || flag(a, "restart") || flag(a, "discard");
	c.full = flag(a, "full");
	c.keep_points = flag(a, "keep-points");
	if (a->verb->opts == pause_opts)
		c.paused = PB__TOGGLE__TOGGLE_ON;
	else if (!strcmp(a->verb->verb, "resume"))
		c.paused = PB__TOGGLE__TOGGLE_OFF;
	reply = cli_change_named(a, PB__COMMAND__C_REPLICATION, &c, (char *)"", text(a, "group"),
				 ret_err);
	for (size_t i = 0; i < count; i++)
		free(members[i].volume_name);
	return reply;
}

static int run_op(const struct cli_args *a, Pb__ReplicationOp op, const char *done)
{
	struct ash_error err;
	Pb__Reply *reply = send_op(a, op, &err);

	return cli_show_outcome(a, reply, &err, "replication group \"%s\" %s", group_name(a), done);
}

/* ---------------------------------------------------------------- waiting */

static struct ash_goal look(const struct cli_args *a, enum ash_goal_kind kind, uint64_t id)
{
	struct ash_goal goal = {.state = ASH_GOAL_FAILED};
	struct cli_args step = cli_afresh(a);
	Pb__Reply *reply = cli_replication_query(&step, &goal.why);
	const Pb__GroupStatus *g =
		reply ? cli_replication_find(reply->query->replication, group_name(a), &goal.why)
		      : NULL;

	if (g)
		goal = ash_group_goal(g, kind, id);
	pb__reply__free_unpacked(reply, NULL);
	return goal;
}

/* Without --timeout it waits as long as it takes, and keeps saying for what. */
static struct ash_error await(const struct cli_args *a, enum ash_goal_kind kind, uint64_t id)
{
	uint64_t next_line_ms = cli_now_ms() + CLI_PROGRESS_LINE_MS;
	uint64_t informed_ms = cli_now_ms() + PEER_NEWS_MS;
	struct ash_goal goal = look(a, kind, id);

	while (goal.state == ASH_GOAL_PENDING ||
	       (goal.state == ASH_GOAL_PAUSED && cli_now_ms() < informed_ms)) {
		struct cli_progress progress = {.bytes_done = goal.done_bytes,
						.bytes_total = goal.size_bytes};

		if (a->timeout_given && !cli_left_ms(a)) {
			goal.why = ash_error_make(
				ASH_E_STATE,
				"--timeout expired, but it continues; the state is %.400s",
				goal.activity);
			break;
		}
		snprintf(progress.pending, sizeof(progress.pending), "%.450s", goal.activity);
		cli_progress_show(&progress, &next_line_ms);
		nanosleep(&(struct timespec){.tv_nsec = POLL_MS * 1000000L}, NULL);
		goal = look(a, kind, id);
	}
	cli_progress_clear();
	return goal.why;
}

static int run_and_await(const struct cli_args *a, Pb__ReplicationOp op, enum ash_goal_kind kind,
			 const char *done)
{
	struct ash_error err;
	Pb__Reply *reply = send_op(a, op, &err);

	if (reply && reply->r_case == PB__REPLY__R_ADMIN)
		err = await(a, kind, reply->admin->id);
	if (ash_failed(&err)) {
		pb__reply__free_unpacked(reply, NULL);
		reply = NULL;
	}
	return cli_show_outcome(a, reply, &err, "replication group \"%s\" %s", group_name(a), done);
}

/* Only the peer knows whether its names are free. Returns why the new group is stalled, if so. */
static struct ash_error await_first_offer(const struct cli_args *a, uint64_t id)
{
	struct cli_args step = cli_within(a, PEER_ANSWER_MS);
	struct ash_error ignored, stall = ash_error_ok();
	bool answered;

	do {
		Pb__Reply *reply = cli_replication_query(&step, &ignored);
		const Pb__GroupStatus *g =
			reply ? ASH_PB_FIND(reply->query->replication, groups, id, id) : NULL;

		if (g && *g->error)
			stall = ash_error_make(ASH_E_STATE, "%s", g->error);
		answered = !g || *g->error || g->point || g->queued ||
			   (g->progress && g->progress->size_bytes);
		pb__reply__free_unpacked(reply, NULL);
	} while (!answered && cli_pause(&step));
	return stall;
}

static char *replace_note(char *old, const char *text)
{
	if (old != protobuf_c_empty_string)
		free(old);
	return ash_xstrdup(text);
}

/* ---------------------------------------------------------------- verbs */

static int create(const struct cli_args *a)
{
	struct ash_error err, stall = ash_error_ok();
	Pb__Reply *reply = send_op(a, OP(CREATE), &err);

	if (reply && reply->r_case == PB__REPLY__R_ADMIN && !flag(a, "no-wait"))
		stall = await_first_offer(a, reply->admin->id);
	if (reply && ash_failed(&stall))
		reply->admin->note = replace_note(reply->admin->note, stall.message);
	return cli_show_outcome(a, reply, &err, "replication group \"%s\" created%s", group_name(a),
				ash_failed(&stall) ? ", but it is stalled"
						   : "; its initial copy runs in the background");
}

static int set(const struct cli_args *a)
{
	struct ash_error err;

	if (cli_settings_given(a, &set_settings))
		return run_op(a, OP(SET), "changed");
	err = ash_error_make(ASH_E_USAGE, "nothing to change; example: `%s`", a->verb->example);
	return cli_fail(a, &err);
}

static int pause_group(const struct cli_args *a)
{
	return run_op(a, OP(SET), "paused");
}

static int resume_group(const struct cli_args *a)
{
	return run_op(a, OP(SET), "resumed");
}

static int add_volume(const struct cli_args *a)
{
	return run_op(a, OP(ADD_VOLUMES),
		      "changed; recovery points include the new volumes once those are copied");
}

static int remove_volume(const struct cli_args *a)
{
	return run_op(a, OP(REMOVE_VOLUMES),
		      "changed; the target keeps its copies as ordinary volumes");
}

static int sync_group(const struct cli_args *a)
{
	struct ash_error err =
		ash_error_make(ASH_E_USAGE, "--full and --cancel exclude each other");
	Pb__ReplicationOp op = flag(a, "cancel") ? OP(CANCEL_FULL) : OP(SYNC);

	if (flag(a, "cancel") && flag(a, "full"))
		return cli_fail(a, &err);
	if (flag(a, "wait"))
		return run_and_await(a, op, flag(a, "full") ? ASH_GOAL_FULL_COPY : ASH_GOAL_SYNC,
				     "is synchronized");
	return run_op(a, op,
		      flag(a, "cancel") ? "will send only the changes"
					: "will send a new recovery point");
}

static int verify(const struct cli_args *a)
{
	struct ash_error err =
		ash_error_make(ASH_E_USAGE, "--wait and --cancel exclude each other");

	if (flag(a, "cancel"))
		return flag(a, "wait")
			       ? cli_fail(a, &err)
			       : run_op(a, OP(CANCEL_VERIFY), "is no longer being verified");
	return flag(a, "wait")
		       ? run_and_await(a, OP(VERIFY), ASH_GOAL_VERIFY, "is equal at the peer")
		       : run_op(a, OP(VERIFY), "is being verified");
}

static int delete_group(const struct cli_args *a)
{
	struct ash_error err = ash_error_make(ASH_E_STATE, "cancelled; the group is unchanged");
	struct cli_args step = *a;

	if (!cli_confirm(&step,
			 flag(a, "keep-points")
				 ? "Replicating again needs a full copy. Continue?"
				 : "This deletes the group's recovery points in this cluster, and "
				   "replicating again needs a full copy. Continue?"))
		return cli_fail(a, &err);
	return run_op(&step, OP(DELETE),
		      "deleted here; its volumes remain. Delete it on the peer too");
}

static int failover(const struct cli_args *a)
{
	if (flag(a, "cancel"))
		return run_op(a, OP(CANCEL_FAILOVER),
			      "stays here; its volumes can be mapped again");
	if (flag(a, "no-wait"))
		return run_op(a, OP(FAILOVER), "is failing over");
	return run_and_await(a, OP(FAILOVER), ASH_GOAL_FAILOVER,
			     "has failed over; map its volumes on the peer");
}

static int promote(const struct cli_args *a)
{
	return run_op(a, OP(PROMOTE), "promoted; its volumes can be mapped here");
}

static int failback(const struct cli_args *a)
{
	if (flag(a, "no-wait"))
		return run_op(a, OP(FAILBACK), "is failing back");
	return run_and_await(
		a, OP(FAILBACK), ASH_GOAL_FAILBACK,
		"now replicates from the peer; the former contents are kept as snapshots");
}

static int test(const struct cli_args *a)
{
	char done[160];

	if (flag(a, "end"))
		return run_op(a, OP(END_TEST), "is no longer being tested; its clones are deleted");
	snprintf(done, sizeof(done), "is being tested; the names of its clones end in -%s",
		 flag(a, "suffix") ? cli_text(a, "suffix") : "test");
	return run_op(a, OP(TEST), done);
}

static const struct cli_object object = {.noun = "replication group",
					 .option = "group",
					 .key = "replication_groups",
					 .cols = cli_replication_cols};

const struct cli_verb cli_replication_verbs[] = {
	{"replication", "create", "Replicate volumes to a peer cluster",
	 "The peer creates thin volumes of the same names. Every half RPO it receives a recovery point that\n"
	 "is crash-consistent across the group, and keeps one unless --keep says more.",
	 "ashlar replication create erp --peer paris --volume data --volume log --rpo 5m",
	 create_settings.opts, create, NULL},
	{"replication", "list", "List replication groups with their lag", NULL,
	 "ashlar replication list", cli_list_opts, cli_replication_list, &object},
	{"replication", "show", "Show a replication group and its recovery points", NULL,
	 "ashlar replication show erp", name_opts, cli_replication_show, NULL},
	{"replication", "set", "Change a replication group",
	 "Run it on the source; the target follows. On the target, --keep holds until the source changes\n"
	 "the group.",
	 "ashlar replication set erp --rpo 1m --keep 24", set_settings.opts, set, NULL},
	{"replication", "add-volume", "Add volumes to a replication group", NULL,
	 "ashlar replication add-volume erp archive", add_opts, add_volume, NULL},
	{"replication", "remove-volume", "Take volumes out of a replication group", NULL,
	 "ashlar replication remove-volume erp archive", remove_opts, remove_volume, NULL},
	{"replication", "sync", "Send a recovery point now", NULL,
	 "ashlar replication sync erp --wait", sync_opts, sync_group, NULL},
	{"replication", "verify", "Compare a replication group with its copy at the peer",
	 "Run it on the source. Both clusters read the newest recovery point and exchange hashes, between\n"
	 "the cycles. The next point resends what differs. A verification that was requested earlier continues.",
	 "ashlar replication verify erp --wait", verify_opts, verify, NULL},
	{"replication", "pause", "Stop sending or accepting recovery points",
	 "A running transfer stops, and later resumes where it was. On the source, --discard frees the space\n"
	 "that the recovery points hold. The target keeps its points, and the next transfer is a full copy.",
	 "ashlar replication pause erp", pause_opts, pause_group, NULL},
	{"replication", "resume", "Resume a group that was paused in this cluster", NULL,
	 "ashlar replication resume erp", name_opts, resume_group, NULL},
	{"replication", "failover", "Hand a group over to its peer without data loss",
	 "Run it on the source, after unmapping the volumes. It sends the last changes, makes the peer\n"
	 "the source and reverses the direction.",
	 "ashlar replication failover erp", failover_opts, failover, NULL},
	{"replication", "promote", "Make the target a source, after a disaster",
	 "It needs neither the peer nor ashlar-sdr. When the old source returns, run `replication failback`\n"
	 "there.",
	 "ashlar replication promote erp --force", promote_opts, promote, NULL},
	{"replication", "failback", "Make the old source a target of the promoted peer",
	 "Run it on the cluster whose volumes are to be replaced, after unmapping them. Their contents are\n"
	 "kept as snapshots, and only the peer's changes are transferred. To move the application back,\n"
	 "then run `replication failover` on the peer.",
	 "ashlar replication failback erp --force", failback_opts, failback, NULL},
	{"replication", "test", "Clone a recovery point while replication continues",
	 "A volume's name is shortened with a hash if necessary; `replication show` lists the clones.",
	 "ashlar replication test erp", test_opts, test, NULL},
	{"replication", "delete", "Delete a replication group in this cluster",
	 "The volumes remain and become writable. The peer keeps its side until it is deleted there.",
	 "ashlar replication delete erp", delete_opts, delete_group, NULL},
	{"replication", "daemons", "List the running replication daemons", NULL,
	 "ashlar replication daemons", NULL, cli_replication_daemons, NULL},
	{0},
};
