// SPDX-License-Identifier: MIT
/* ashlar sds-address, ashlar path */
#include "cli/core/settings.h"
#include "common/base/address.h"
#include "common/base/gate.h"
#include "common/io/host/endpoint.h"
#include "common/map/hardware.h"

#define SDS_OPT CLI_NAME_OPT("sds", "the SDS"), .required = true
#define ADDRESS_OPT                                                                                \
	.name = "address", .type = CLI_TEXT, .arg = "IP[:PORT]", .required = true,                 \
	.help = "the port defaults to that of the primary address"

static const struct cli_opt add_opts[] = {{SDS_OPT}, {ADDRESS_OPT}, {0}};
CLI_SETTINGS(add_settings, ash_sds_address_table, ASH_FOR_CREATE, "sds_address", add_opts);
static const struct cli_opt set_opts[] = {
	{SDS_OPT},
	{ADDRESS_OPT},
	{.name = "role", .required = true},
	{0},
};
CLI_SETTINGS(set_settings, ash_sds_address_table, ASH_FOR_PATCH, "sds_address", set_opts);
static const struct cli_opt remove_opts[] = {{SDS_OPT}, {ADDRESS_OPT}, {0}};
static const struct cli_opt list_opts[] = {{CLI_NAME_OPT("sds", "only this SDS")}, {0}};
static const struct cli_opt path_opts[] = {
	{CLI_NAME_OPT("sds", "only paths from or to this SDS")},
	{CLI_NAME_OPT("sdc", "only paths from this SDC")},
	{0},
};

/* A bare IPv6 address has several colons and no port. */
static bool names_port(const char *text)
{
	const char *colon = strrchr(text, ':');

	return colon && (colon == strchr(text, ':') || colon[-1] == ']');
}

static int change(const struct cli_args *a, Pb__AddressAction action, const char *done)
{
	Pb__CmdSdsAddress command = PB__CMD_SDS_ADDRESS__INIT;
	Pb__SdsAddress address = PB__SDS_ADDRESS__INIT;
	const char *text = cli_text(a, "address");
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = ash_error_ok();
	struct ash_endpoint endpoint;

	if (action != PB__ADDRESS_ACTION__ADDRESS_REMOVE)
		err = cli_settings_fill(a, &command, &owner);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	if (command.address)
		address = *command.address;
	if (ash_endpoint_parse_numeric(text, 1, &endpoint, &err) || !endpoint.port) {
		err = ash_error_make(
			ASH_E_USAGE,
			"--address %.100s: expected IP[:PORT], with a port from 1 to 65535", text);
		return cli_fail(a, &err);
	}
	address.ip = (ProtobufCBinaryData){sizeof(endpoint.ip), endpoint.ip};
	address.port = names_port(text) ? endpoint.port : 0;
	command.action = action;
	command.address = &address;
	return cli_command(a, PB__COMMAND__C_SDS_ADDRESS, &command, "SDS \"%s\": address %s %s",
			   cli_text(a, "sds"), text, done);
}

static int add_address(const struct cli_args *a)
{
	return change(a, PB__ADDRESS_ACTION__ADDRESS_ADD, "added");
}

static int set_address(const struct cli_args *a)
{
	return change(a, PB__ADDRESS_ACTION__ADDRESS_SET_ROLE, "changed");
}

static int remove_address(const struct cli_args *a)
{
	return change(a, PB__ADDRESS_ACTION__ADDRESS_REMOVE, "removed");
}

/* ---------------------------------------------------------------- lists */

static bool matches(const struct cli_args *a, const char *option, const char *name)
{
	return !cli_has(a, option) || !cli_given(a, option) ||
	       strcmp(cli_text(a, option), name) == 0;
}

/* Fails if --sds or --sdc names nothing in the map. */
static Pb__Reply *query_map(const struct cli_args *a, struct ash_error *ret_err)
{
	Pb__Reply *reply = cli_query_layout(a, "map", ret_err);
	bool sds_ok = matches(a, "sds", "");
	bool sdc_ok = matches(a, "sdc", "");

	if (!reply)
		return NULL;
	for (size_t i = 0; i < reply->query->map->n_sdss; i++)
		sds_ok |= matches(a, "sds", reply->query->map->sdss[i]->name);
	for (size_t i = 0; i < reply->query->map->n_sdcs; i++)
		sdc_ok |= matches(a, "sdc", reply->query->map->sdcs[i]->name);
	if (sds_ok && sdc_ok)
		return reply;
	*ret_err = ash_error_make(ASH_E_NOT_FOUND, "there is no %s \"%s\"", sds_ok ? "SDC" : "SDS",
				  cli_text(a, sds_ok ? "sdc" : "sds"));
	pb__reply__free_unpacked(reply, NULL);
	return NULL;
}

static json_t *address_row(const Pb__Map *map, const Pb__Sds *sds, size_t index)
{
	ash_auto_facts struct ash_facts facts = {.map = map};
	Pb__SdsAddress address = ash_sds_address_at(sds, index);
	Pb__CmdSdsAddress entry = PB__CMD_SDS_ADDRESS__INIT;

	entry.sds = sds->id;
	entry.address = &address;
	return ash_view_one(&ash_sds_address_view, &facts, ASH_CLI, &entry);
}

static int list_addresses(const struct cli_args *a)
{
	static const struct cli_col cols[] = {
		{"SDS", "sds", CLI_COL_TEXT},
		{"ADDRESS", "address", CLI_COL_TEXT},
		{"PRIMARY", "primary", CLI_COL_FLAG},
		{"ROLE", "role", CLI_COL_TEXT},
		{"TRANSPORTS", "transports", CLI_COL_LIST},
		{0},
	};
	struct ash_error err;
	Pb__Reply *reply = query_map(a, &err);
	json_t *rows;

	if (!reply)
		return cli_fail(a, &err);
	rows = json_array();
	for (size_t i = 0; i < reply->query->map->n_sdss; i++) {
		const Pb__Sds *sds = reply->query->map->sdss[i];

		for (size_t k = 0; k < ash_sds_address_count(sds) && matches(a, "sds", sds->name);
		     k++)
			json_array_append_new(rows, address_row(reply->query->map, sds, k));
	}
	pb__reply__free_unpacked(reply, NULL);
	return cli_show_list(a, "addresses", rows, cols);
}

static void append_paths(const struct cli_args *a, const Pb__Map *map, const Pb__PathReport *report,
			 json_t *rows)
{
	const char *sds = cli_sds_name(map, report->reporter);
	const char *sdc = cli_sdc_name(map, report->reporter);
	ash_auto_facts struct ash_facts facts = {.map = map};
	Pb__PathReport one = *report;

	for (size_t i = 0; i < report->n_paths && matches(a, "sdc", sdc); i++) {
		const Pb__PathStatus *path = report->paths[i];

		one.paths = &report->paths[i];
		one.n_paths = 1;
		if (path->endpoint &&
		    (matches(a, "sds", sds) || matches(a, "sds", cli_sds_name(map, path->sds))))
			json_array_append_new(rows,
					      ash_view_one(&ash_path_view, &facts, ASH_CLI, &one));
	}
}

static struct ash_error fetch_paths(const struct cli_args *a, const Pb__Map *map, json_t *rows)
{
	Pb__Request request = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;
	char what[] = "paths";
	uint64_t before;

	query.what = what;
	request.r_case = PB__REQUEST__R_QUERY;
	request.query = &query;
	do {
		struct ash_error err;
		Pb__Reply *reply = cli_ask(a, NULL, &request, false, &err);
		size_t count;

		if (!reply)
			return err;
		before = query.after;
		count = reply->r_case == PB__REPLY__R_QUERY ? reply->query->n_path_reports : 0;
		for (size_t i = 0; i < count; i++) {
			append_paths(a, map, reply->query->path_reports[i], rows);
			query.after = reply->query->path_reports[i]->reporter;
		}
		pb__reply__free_unpacked(reply, NULL);
	} while (query.after > before);
	return ash_error_ok();
}

static int list_paths(const struct cli_args *a)
{
	static const struct cli_col cols[] = {
		{"FROM", "from", CLI_COL_TEXT},
		{"TO", "to", CLI_COL_TEXT},
		{"ADDRESS", "address", CLI_COL_TEXT},
		{"TRANSPORT", "transport", CLI_COL_TEXT},
		{"STATE", "state", CLI_COL_TEXT},
		{"ACTIVE", "active", CLI_COL_FLAG},
		{"ENCRYPTED", "encrypted", CLI_COL_FLAG},
		{"SENT", "sent_bytes", CLI_COL_SIZE},
		{"RECEIVED", "received_bytes", CLI_COL_SIZE},
		{"RTT US", "rtt_us", CLI_COL_NUMBER},
		{"REASON", "reason", CLI_COL_TEXT},
		{0},
	};
	struct ash_error err;
	Pb__Reply *reply = query_map(a, &err);
	const Pb__System *system;
	json_t *rows;

	if (!reply)
		return cli_fail(a, &err);
	rows = json_array();
	system = reply->query->map->system;
	if (system && !(system->features & ASH_GATE_MULTIPATH))
		err = ash_error_make(
			ASH_E_UNSUPPORTED,
			"listing paths needs the multipath feature; run `ashlar system upgrade`");
	else
		err = fetch_paths(a, reply->query->map, rows);
	pb__reply__free_unpacked(reply, NULL);
	if (!ash_failed(&err))
		return cli_show_list(a, "paths", rows, cols);
	json_decref(rows);
	return cli_fail(a, &err);
}

const struct cli_verb cli_sds_address_verbs[] = {
	{"sds-address", "add", "Add an address to a running SDS",
	 "Clients and peers use the address once the SDS listens on it. If it cannot,\n"
	 "`ashlar status` shows the reason.",
	 "ashlar sds-address add --sds host1 --address 10.0.1.1", add_settings.opts, add_address,
	 NULL},
	{"sds-address", "list", "List SDS addresses with their roles and transports", NULL,
	 "ashlar sds-address list", list_opts, list_addresses, NULL},
	{"sds-address", "remove", "Remove an address from an SDS",
	 "Its connections move to the remaining addresses.",
	 "ashlar sds-address remove --sds host1 --address 10.0.1.1", remove_opts, remove_address,
	 NULL},
	{"sds-address", "set", "Change the role of an address", NULL,
	 "ashlar sds-address set --sds host1 --address 10.0.1.1 --role sds", set_settings.opts,
	 set_address, NULL},
	{0},
};

const struct cli_verb cli_path_verbs[] = {
	{"path", "list", "List network paths with their transport, state and bytes",
	 "SDSs and clients report their paths every few seconds.", "ashlar path list --sds host1",
	 path_opts, list_paths, NULL},
	{0},
};
