// SPDX-License-Identifier: MIT
/* ashlar host-group: hosts that reach many volumes through one target. */
#include <string.h>

#include "cli/core/settings.h"
#include "cli/objects/target.h"
#include "common/base/clean.h"
#include "common/base/pb.h"

#define SUBJECT CLI_SUBJECT("host-group", "host group")
#define INITIATORS(text)                                                                           \
	.name = "initiator", .type = CLI_TEXT, .arg = "NAME", .help = (text), .required = true,    \
	.many = true
#define NETWORKS                                                                                   \
	.name = "network", .type = CLI_TEXT, .arg = "ADDRESS/PREFIX",                              \
	.help = "use only the portals in this network", .many = true, .adapted = true
#define NODES CLI_NAME_OPT("node", "use only this target node"), .many = true, .adapted = true

/* Sets the id and the protocol. */
static struct ash_error identify(const struct cli_args *a, Pb__CmdHostGroup *c)
{
	const Pb__HostGroup *group = NULL;
	struct ash_error err;
	Pb__Reply *reply = cli_query(a, "targets", &err);

	if (reply)
		err = cli_find_host_group(cli_targets_in(reply), cli_text(a, "host-group"), &group);
	if (group)
		c->id = group->id;
	if (group && group->target)
		c->protocol = group->target->protocol;
	ash_pb_free(reply);
	return err;
}

struct ash_error cli_host_group_id(const struct cli_args *a, uint64_t *ret_id)
{
	Pb__CmdHostGroup c = PB__CMD_HOST_GROUP__INIT;
	struct ash_error err;

	if (!cli_has(a, "host-group") || !cli_given(a, "host-group"))
		return ash_error_ok();
	err = identify(a, &c);
	if (!ash_failed(&err))
		*ret_id = c.id;
	return err;
}

/* ---------------------------------------------------------------- create, set, delete */

/* Fills @ret_ids with the SDCs of --node. */
static struct ash_error find_nodes(const struct cli_args *a, uint64_t *ret_ids)
{
	const struct cli_value *names = cli_value(a, "node");
	struct ash_error err = ash_error_ok();
	Pb__Reply *reply = names->count ? cli_query_layout(a, "map", &err) : NULL;

	for (size_t i = 0; reply && i < names->count; i++) {
		const Pb__Map *map = reply->query->map;

		for (size_t n = 0; n < map->n_sdcs; n++)
			if (!strcmp(map->sdcs[n]->name, names->list[i]))
				ret_ids[i] = map->sdcs[n]->id;
		if (!ret_ids[i])
			err = ash_error_make(
				ASH_E_NOT_FOUND,
				"target node \"%s\" does not exist; see `ashlar target "
				"list-nodes`",
				names->list[i]);
	}
	ash_pb_free(reply);
	return err;
}

static const struct cli_opt create_opts[] = {
	{.name = "name", .bare = true},
	{NETWORKS},
	{NODES},
	{0},
};

CLI_SETTINGS(create_settings, ash_host_group_table, ASH_FOR_CREATE, "host_group", create_opts);

static int create(const struct cli_args *a)
{
	size_t count = cli_value(a, "node")->count;
	ash_auto_free uint64_t *nodes = ash_xcalloc(count + 1, sizeof(*nodes));
	Pb__CmdHostGroup c = PB__CMD_HOST_GROUP__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = cli_settings_fill(a, &c, &owner);

	if (!ash_failed(&err))
		err = find_nodes(a, nodes);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	c.networks = cli_value(a, "network")->list;
	c.n_networks = cli_value(a, "network")->count;
	c.nodes = nodes;
	c.n_nodes = count;
	return cli_command(a, PB__COMMAND__C_HOST_GROUP, &c, "host group \"%s\" created", c.name);
}

static const struct cli_opt set_opts[] = {
	{CLI_NAME_OPT("host-group", "host group"), .required = true, .bare = true},
	{NETWORKS},
	{NODES},
	{.name = "all-networks", .type = CLI_FLAG, .help = "use the portals in every network"},
	{.name = "all-nodes", .type = CLI_FLAG, .help = "use every target node"},
	{0},
};

CLI_SETTINGS(set_settings, ash_host_group_table, ASH_FOR_PATCH, "host_group", set_opts);

static struct ash_error check_set_options(const struct cli_args *a)
{
	if (cli_given(a, "network") && cli_given(a, "all-networks"))
		return ash_error_make(ASH_E_USAGE, "give either --network or --all-networks");
	if (cli_given(a, "node") && cli_given(a, "all-nodes"))
		return ash_error_make(ASH_E_USAGE, "give either --node or --all-nodes");
	if (!cli_settings_given(a, &set_settings) && !cli_given(a, "all-networks") &&
	    !cli_given(a, "all-nodes"))
		return ash_error_make(ASH_E_USAGE, "nothing to change; example: `%s`",
				      a->verb->example);
	return ash_error_ok();
}

static int set(const struct cli_args *a)
{
	size_t count = cli_value(a, "node")->count;
	ash_auto_free uint64_t *nodes = ash_xcalloc(count + 1, sizeof(*nodes));
	Pb__CmdHostGroup c = PB__CMD_HOST_GROUP__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = check_set_options(a);

	if (!ash_failed(&err) && cli_given(a, "name"))
		err = cli_settings_fill(a, &c, &owner);
	if (!ash_failed(&err))
		err = find_nodes(a, nodes);
	if (!ash_failed(&err))
		err = cli_host_group_id(a, &c.id);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	c.op = PB__HOST_GROUP_OP__HOST_GROUP_SET;
	c.networks = cli_value(a, "network")->list;
	c.n_networks = cli_value(a, "network")->count;
	c.nodes = nodes;
	c.n_nodes = count;
	c.has_nodes = count || cli_given(a, "all-nodes");
	c.has_networks = c.n_networks || cli_given(a, "all-networks");
	return cli_command(a, PB__COMMAND__C_HOST_GROUP, &c, "host group \"%s\" changed",
			   cli_text(a, "host-group"));
}

static const struct cli_opt subject_opts[] = {
	{SUBJECT},
	{0},
};

static int delete_group(const struct cli_args *a)
{
	Pb__CmdHostGroup c = PB__CMD_HOST_GROUP__INIT;
	struct ash_error err = cli_host_group_id(a, &c.id);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	c.op = PB__HOST_GROUP_OP__HOST_GROUP_DELETE;
	return cli_command(a, PB__COMMAND__C_HOST_GROUP, &c, "host group \"%s\" deleted",
			   cli_text(a, "host-group"));
}

/* ---------------------------------------------------------------- hosts */

static const struct cli_opt add_host_opts[] = {
	{SUBJECT},
	{INITIATORS("IQN or host NQN that may use the group's volumes")},
	CLI_SECRET_OPTS,
	{0},
};

static int add_host(const struct cli_args *a)
{
	Pb__CmdHostGroup c = PB__CMD_HOST_GROUP__INIT;
	cli_auto_hosts struct cli_hosts hosts = {0};
	struct ash_error err = identify(a, &c);
	Pb__Reply *reply = NULL;
	int code;

	if (!ash_failed(&err))
		err = cli_hosts_read(a, c.protocol, &hosts);
	c.op = PB__HOST_GROUP_OP__HOST_GROUP_ADD_HOSTS;
	c.initiators = hosts.list;
	c.n_initiators = hosts.count;
	c.insecure = cli_given(a, "insecure");
	if (!ash_failed(&err))
		reply = cli_change(a, PB__COMMAND__C_HOST_GROUP, &c, &err);
	if (!reply)
		return cli_fail(a, &err);
	code = cli_target_show_changed(a, cli_note_of(reply), &hosts);
	ash_pb_free(reply);
	return code;
}

static const struct cli_opt remove_host_opts[] = {
	{SUBJECT},
	{INITIATORS("IQN or host NQN")},
	{0},
};

static int remove_host(const struct cli_args *a)
{
	Pb__CmdHostGroup c = PB__CMD_HOST_GROUP__INIT;
	struct ash_error err = cli_host_group_id(a, &c.id);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	c.op = PB__HOST_GROUP_OP__HOST_GROUP_REMOVE_HOSTS;
	c.removed = cli_value(a, "initiator")->list;
	c.n_removed = cli_value(a, "initiator")->count;
	return cli_command(a, PB__COMMAND__C_HOST_GROUP, &c, "%s removed from host group \"%s\"",
			   c.n_removed > 1 ? "hosts" : "host", cli_text(a, "host-group"));
}

/* ---------------------------------------------------------------- verbs */

static const struct cli_opt move_opts[] = {
	{SUBJECT},
	{CLI_NAME_OPT("node", "target node that is to own it"), .bare = true},
	{.name = "unpin", .type = CLI_FLAG, .help = "instead, let the MDM place it again"},
	{0},
};

static const struct cli_opt resume_opts[] = {
	{SUBJECT},
	CLI_RESUME_OPTS,
	{0},
};

const struct cli_verb cli_host_group_verbs[] = {
	{"host-group", "create", "Create an iSCSI target or NVMe subsystem for many volumes",
	 "Then add its hosts with `ashlar host-group add-host`, and its volumes with\n"
	 "`ashlar target publish VOLUME --host-group NAME`.",
	 "ashlar host-group create esx --protocol iscsi", create_settings.opts, create, NULL},
	{"host-group", "list", "List host groups", NULL, "ashlar host-group list", cli_list_opts,
	 cli_host_group_list, NULL},
	{"host-group", "show", "Show a host group, its volumes, and how to connect to it", NULL,
	 "ashlar host-group show esx", subject_opts, cli_target_show, NULL},
	{"host-group", "set", "Rename a host group, or change its choice of portals",
	 "Each list replaces the former one. Hosts lose their paths through the other portals.",
	 "ashlar host-group set esx --network 192.0.2.0/24", set_settings.opts, set, NULL},
	{"host-group", "add-host", "Admit hosts to a group, or change their secrets",
	 "Settings that you omit stay. It prints the commands to run on the host.",
	 "ashlar host-group add-host esx --initiator iqn.1998-01.com.vmware:h1 --generate-secret",
	 add_host_opts, add_host, NULL},
	{"host-group", "remove-host", "Remove hosts from a group and close their sessions",
	 "Their reservation keys stay; see `ashlar target clear-reservations --help`.",
	 "ashlar host-group remove-host esx --initiator iqn.1998-01.com.vmware:h1",
	 remove_host_opts, remove_host, NULL},
	{"host-group", "move", "Move a host group and its volumes to another target node",
	 "I/O in flight completes, then hosts reconnect. The group stays pinned there until the node\n"
	 "stops, fails or is drained.",
	 "ashlar host-group move esx sdt2", move_opts, cli_target_move, NULL},
	{"host-group", "suspend", "Suspend all volumes of a host group",
	 "See `ashlar target suspend --help`.", "ashlar host-group suspend esx", subject_opts,
	 cli_target_suspend, NULL},
	{"host-group", "resume", "Serve the suspended volumes of a host group again", NULL,
	 "ashlar host-group resume esx", resume_opts, cli_target_resume, NULL},
	{"host-group", "delete", "Delete a host group that has no volumes", NULL,
	 "ashlar host-group delete esx", subject_opts, delete_group, NULL},
	{0},
};
