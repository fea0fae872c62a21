// SPDX-License-Identifier: MIT
/* ashlar reset: undoes `ashlar init` or `ashlar join`. It never touches a disk. */
#include <errno.h>

#include "cli/core/terminal.h"
#include "cli/server/local.h"
#include "common/base/clean.h"
#include "common/base/pb.h"
#include "common/base/plural.h"
#include "common/base/uuid.h"
#include "common/io/host/file.h"
#include "common/io/host/state_file.h"
#include "common/map/map_file.h"
#include "server/link/module.h"
#include "server/link/run.h"

#define ASK_S 10
#define KNOWN_TEXT 200
#define ABANDON "to give up the whole cluster, add --abandon-cluster"

/* The agent comes first, or it would set the others up again. */
static const struct part {
	const char *program, *noun, *directory, *contents;
} parts[] = {
	{"agent", "agent", SERVER_AGENT_DIR, "the agent's key"},
	{"gateway", "gateway", SERVER_STATE_ROOT "/gateway", "the gateway's key and history"},
	{"sds", "SDS", SERVER_STATE_ROOT "/sds", "the SDS's identity and key"},
	{"mdm", "MDM", SERVER_STATE_ROOT "/mdm", "the MDM's copy of the cluster's metadata and CA"},
	{NULL, NULL, SERVER_GATEWAY_TLS_DIR, "the console's certificate and key"},
};
#define PARTS_END (parts + sizeof(parts) / sizeof(parts[0]))

/* ---------------------------------------------------------------- what the cluster needs */

/* Ok for a member, and ASH_E_NOT_FOUND for a daemon that was removed or never set up. */
static struct ash_error check_member(const struct cli_args *a, Pb__AgentRole role)
{
	struct ash_credentials *c = server_daemon_credentials(role);
	const struct ash_mgmt_opts opts = {
		.mdms = a->mdms ?: getenv("ASHLAR_MDM"), .role = "cli", .name = "ashlar", .own = c};
	Pb__WhoAmI body = PB__WHO_AM_I__INIT;
	struct ash_error err = ash_error_ok();
	Pb__Request req = PB__REQUEST__INIT;

	if (!c && !server_has_state(role, "uuid") && !server_has_state(role, "identity"))
		return ash_error_make(ASH_E_NOT_FOUND, "it has no state");
	if (!c)
		return ash_error_make(ASH_E_STATE, "it has no credentials to ask with");
	req.r_case = PB__REQUEST__R_WHO_AM_I;
	req.who_am_i = &body;
	ash_pb_free(cli_call(&opts, &req, false, cli_step(a, ASK_S).timeout_ms, &err));
	ash_credentials_free(c);
	if (err.code == ASH_E_DENIED && err.cause == ASH_CAUSE_REVOKED)
		err.code = ASH_E_NOT_FOUND;
	return err;
}

static bool is_uuid(const ProtobufCBinaryData *uuid, const uint8_t own[16])
{
	return uuid->len == 16 && !ash_uuid_is_zero(own) && !memcmp(uuid->data, own, 16);
}

static bool is_own_sds(const ProtobufCBinaryData *uuid)
{
	const struct ash_state_dir dir = {.path = SERVER_STATE_ROOT "/sds", .flag = ""};
	char text[2 * ASH_UUID_TEXT];
	uint8_t own[16];

	if (ash_state_read(&dir, "uuid", text, sizeof(text)).code)
		return false;
	text[strcspn(text, " \t\r\n")] = '\0';
	return !ash_uuid_parse(text, own) && is_uuid(uuid, own);
}

/* The last map that this server's SDS has received, or NULL. */
static Pb__Map *load_saved_map(void)
{
	struct ash_map_file file = {0};
	Pb__Map *saved;
	size_t used;

	if (ash_file_read(SERVER_STATE_ROOT "/sds/map", ASH_MAP_FILE_MAX_BYTES, &file.data,
			  &file.bytes))
		return NULL;
	saved = ash_map_file_replay(&file, &used);
	free(file.data);
	return saved;
}

/* For a cluster that cannot be asked. Return: whether it had volumes. */
static bool describe_last_known(char text[KNOWN_TEXT])
{
	Pb__Map *saved = load_saved_map();
	size_t count = saved && saved->system ? saved->n_volumes : 0;
	char names[120] = "";

	for (size_t i = 0; i < count && i < 3; i++)
		snprintf(names + strlen(names), sizeof(names) - strlen(names), "%s%.30s%s",
			 i ? ", " : ": ", saved->volumes[i]->name,
			 i == 2 && count > 3 ? ", ..." : "");
	if (saved && saved->system)
		snprintf(text, KNOWN_TEXT, "cluster \"%.40s\" last had %zu volume%s%s",
			 saved->system->name, ASH_PLURAL(count), names);
	else
		snprintf(text, KNOWN_TEXT, "its volumes are unknown");
	ash_pb_free(saved);
	return count;
}

/* Another cluster's map proves nothing. A server without an MDM has only its SDS's saved map. */
static bool is_own_system(Pb__AgentRole role, const ProtobufCBinaryData *uuid)
{
	const struct server_mdm_identity mdm = server_mdm_identity();
	Pb__Map *saved;
	bool same;

	if (is_uuid(uuid, mdm.system))
		return true;
	if (role != ASH_AGENT_ROLE(SDS) || uuid->len != 16)
		return false;
	saved = load_saved_map();
	same = saved && saved->system && saved->system->uuid.len == 16 &&
	       !memcmp(saved->system->uuid.data, uuid->data, 16);
	ash_pb_free(saved);
	return same;
}

/* As check_member(), for a daemon that could not ask because of @doubt. */
static struct ash_error check_listed(const Pb__Map *map, Pb__AgentRole role, struct ash_error doubt)
{
	for (size_t i = 0; role == ASH_AGENT_ROLE(SDS) && i < map->n_sdss; i++)
		if (is_own_sds(&map->sdss[i]->uuid))
			return ash_error_ok();
	if (!map->system || !is_own_system(role, &map->system->uuid))
		return doubt;
	for (size_t i = 0; role == ASH_AGENT_ROLE(MDM) && i < map->n_mdms; i++)
		if (map->mdms[i]->id == server_mdm_identity().id)
			return ash_error_ok();
	return ash_error_make(ASH_E_NOT_FOUND, "it was removed");
}

/* The removal of an MDM rotates the CA, and the rotation leaves out only daemons that are gone. */
static bool has_left_with_mdm(Pb__AgentRole role, const struct ash_error *doubt)
{
	return server_mdm_identity().removed &&
	       (role == ASH_AGENT_ROLE(MDM) || doubt->cause == ASH_CAUSE_UNTRUSTED_MDM);
}

static struct ash_error check_cluster(const Pb__Map *map, const char *daemon, bool abandon)
{
	if (!abandon && (map->n_sdss > 1 || map->n_mdms > 1))
		return ash_error_make(
			ASH_E_IN_USE,
			"this server's %s is part of cluster \"%s\"; first remove or replace the server (`ashlar server remove --help`), or, " ABANDON,
			daemon, map->system->name);
	if (map->n_volumes)
		return ash_error_make(
			ASH_E_IN_USE,
			"cluster \"%s\" still has %zu volume%s; delete them first (`ashlar volume list`)",
			map->system->name, ASH_PLURAL(map->n_volumes));
	return ash_error_ok();
}

/*
 * An interrupted reset may have stopped the cluster, but the server may also be back in service.
 * Sets *@unasked if the reset is to go on although the cluster has not answered.
 */
static struct ash_error check_unneeded(const struct cli_args *a, Pb__AgentRole role, bool *unasked)
{
	char known[KNOWN_TEXT];
	const char *daemon = role == ASH_AGENT_ROLE(SDS) ? "SDS" : "MDM";
	bool resumes = !access(LOCAL_RESET_MARKER, F_OK);
	bool abandon = resumes || cli_given(a, "abandon-cluster");
	struct ash_error err = check_member(a, role), no_map;
	struct cli_args step = cli_step(a, ash_failed(&err) ? ASK_S : LOCAL_STEP_S);
	cli_auto_reply Pb__Reply *reply = NULL;

	if (err.code == ASH_E_NOT_FOUND || (ash_failed(&err) && has_left_with_mdm(role, &err)))
		return ash_error_ok();
	reply = cli_query(&step, "map", &no_map);
	if (reply && ash_failed(&err))
		err = check_listed(reply->query->map, role, err);
	if (reply && !ash_failed(&err))
		return check_cluster(reply->query->map, daemon, abandon);
	if (!ash_failed(&err) && !resumes) {
		ash_error_wrap(
			&no_map,
			"this server's %s is part of a cluster that cannot be examined: ", daemon);
		return no_map;
	}
	*unasked |= abandon && err.code != ASH_E_NOT_FOUND;
	if (err.code == ASH_E_NOT_FOUND || abandon)
		return ash_error_ok();
	if (describe_last_known(known))
		return ash_error_make(
			ASH_E_STATE,
			"%.130s, and may still need this server's %s: %.110s; start its other servers. If this one was removed or replaced, let the cluster confirm that after an `ashlar login` here, with the --ca-fingerprint that `ashlar security status` shows on a member",
			known, daemon, err.message);
	return ash_error_make(
		ASH_E_STATE,
		"a cluster may still need this server's %s: %.220s; if the server was removed or replaced, let the cluster confirm that after an `ashlar login` here, with the --ca-fingerprint that `ashlar security status` shows on a member, or, " ABANDON,
		daemon, err.message);
}

/* ---------------------------------------------------------------- resetting */

/* Names only the daemons that have state here; a hypervisor has just its agent. */
static void announce(FILE *out)
{
	const char *nouns[sizeof(parts) / sizeof(parts[0])];
	size_t count = 0;

	for (const struct part *p = parts; p->program; p++)
		if (!access(p->directory, F_OK))
			nouns[count++] = p->noun;
	fputs(count ? "This stops the " : "This stops the cluster daemons", out);
	for (size_t i = 0; i < count; i++)
		fprintf(out, "%s%s", !i ? "" : i + 1 < count ? ", " : " and ", nouns[i]);
	fprintf(out, " of this server, and deletes %s settings and state:\n",
		count == 1 ? "its" : "their");
}

static struct ash_error confirm(const struct cli_args *a, bool unasked, json_t *paths)
{
	char known[KNOWN_TEXT], warning[KNOWN_TEXT + 100];
	bool has_volumes = unasked && describe_last_known(known);
	FILE *out = a->json ? stderr : a->out;

	announce(out);
	for (const struct part *p = parts; p < PARTS_END; p++) {
		if (access(p->directory, F_OK))
			continue;
		fprintf(out, "  %-24s %s\n", p->directory, p->contents);
		json_array_append_new(paths, json_string(p->directory));
	}
	if (!server_scaleio_run("active").code)
		fputs("It also removes ScaleIO's host interface, with the emc-vol links.\n", out);
	fflush(out);
	if (unasked) {
		snprintf(warning, sizeof(warning),
			 "the cluster does not answer, and may need this server; %s", known);
		cli_line(stderr, "ashlar: warning: ", warning);
	}
	if (cli_given(a, "yes"))
		return ash_error_ok();
	if (!cli_is_interactive(a))
		return ash_error_make(ASH_E_USAGE, "without a terminal, give --yes");
	return cli_ask_yes(has_volumes ? "Reset this server, and risk the loss of these volumes?"
				       : "Reset this server?")
		       ? ash_error_ok()
		       : ash_error_make(ASH_E_STATE, "nothing was changed");
}

static struct ash_error stop(const char *program)
{
	char unit[32];

	snprintf(unit, sizeof(unit), "ashlar-%s.service", program);
	if (SERVER_RUN(SERVER_SYSTEMCTL_MS, "systemctl", "cat", unit).code)
		return ash_error_ok(); /* it is not installed */
	return SERVER_RUN(SERVER_SYSTEMCTL_MS, "systemctl", "disable", "--now", unit);
}

/* Volumes stay mapped and open. Only the release has the script. */
static struct ash_error remove_scaleio_interface(void)
{
	struct ash_error err = server_scaleio_run("disable");

	return err.code == ASH_E_NOT_FOUND ? ash_error_ok() : err;
}

/* The directories stay, since they may be mount points. */
static struct ash_error erase(void)
{
	struct ash_error err = server_make_directory(SERVER_STATE_ROOT, 0755);

	if (!ash_failed(&err))
		err = server_write_file(LOCAL_RESET_MARKER, "", "root", 0644);
	for (const struct part *p = parts; p->program && !ash_failed(&err); p++)
		err = stop(p->program);
	if (!ash_failed(&err))
		err = remove_scaleio_interface();
	for (const struct part *p = parts; p < PARTS_END && !ash_failed(&err); p++) {
		if (!access(p->directory, F_OK))
			err = SERVER_RUN(0, "find", "-H", p->directory, "-xdev", "-mindepth", "1",
					 "-delete");
		if (!ash_failed(&err) && p->program)
			err = server_settings_reset(p->program);
	}
	if (!ash_failed(&err) && unlink(LOCAL_RESET_MARKER))
		err = ash_error_make(ASH_E_STATE, "cannot delete " LOCAL_RESET_MARKER ": %s",
				     strerror(errno));
	if (ash_failed(&err))
		ash_error_wrap(&err, "stopped; `ashlar reset` resumes when you repeat it: ");
	return err;
}

/* Applications may still use them. */
static void list_kept_roles(FILE *out)
{
	for (unsigned role = 0; role < ASH_AGENT_ROLES; role++)
		if (ash_agent_role_is_optional(role) &&
		    server_settings_have(server_settings_name(role), SERVER_PLAN_VARIABLE) &&
		    (server_has_state(role, ASH_CREDENTIALS_FILE) ||
		     server_has_state(role, "guid")))
			fprintf(out,
				"ashlar-%s keeps its identity. To drop that, stop what uses it, and run `systemctl disable --now ashlar-%s && find " SERVER_STATE_ROOT
				"/%s/ -mindepth 1 -delete`.\n",
				ash_agent_role_name(role), ash_agent_role_name(role),
				server_state_name(role));
}

static int reset(const struct cli_args *a)
{
	struct ash_error err = ash_error_ok();
	json_auto_t *paths = json_array();
	bool unasked = false;

	if (geteuid() || access("/run/systemd/system", F_OK))
		err = ash_error_make(ASH_E_DENIED, "this command needs root and systemd");
	if (!ash_failed(&err))
		err = check_unneeded(a, ASH_AGENT_ROLE(SDS), &unasked);
	if (!ash_failed(&err))
		err = check_unneeded(a, ASH_AGENT_ROLE(MDM), &unasked);
	if (!ash_failed(&err))
		err = confirm(a, unasked, paths);
	if (!ash_failed(&err))
		err = erase();
	if (ash_failed(&err))
		return cli_fail(a, &err);
	if (a->json)
		return cli_show_json(a, json_pack("{s:O}", "emptied", paths));
	fputs("This server was reset. Its disks are unchanged; once it is in a cluster again, `ashlar disk wipe` frees them.\n",
	      a->out);
	list_kept_roles(a->out);
	return cli_written(a);
}

static const struct cli_opt opts[] = {
	{.name = "abandon-cluster",
	 .type = CLI_FLAG,
	 .help = "although its cluster has other servers, or cannot be asked; it changes only this server"},
	{.name = "yes", .type = CLI_FLAG, .help = "do not ask"},
	{0},
};

const struct cli_verb cli_reset_verbs[] = {
	{"reset", "", "Delete this server's part of a cluster, to start afresh",
	 "Run it as root. It stops the agent, gateway, SDS and MDM, and deletes their state and settings,\n"
	 "after a question. It refuses while the server is part of a cluster with volumes or other\n"
	 "servers. Disks and clients are not touched, except that it undoes --scaleio.",
	 "ashlar reset", opts, reset, NULL},
	{0},
};
