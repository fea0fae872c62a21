// SPDX-License-Identifier: MIT
#include "cli/server/mdm_restore.h"

#include <stdlib.h>
#include <sys/param.h>

#include "cli/security/security.h"
#include "cli/server/local.h"
#include "common/base/clean.h"
#include "common/base/iso_time.h"
#include "common/io/host/file.h"
#include "common/io/host/state_file.h"
#include "common/tls/credentials.h"
#include "common/tls/mdm_backup.h"
#include "server/link/run.h"

#define MDM_DIR SERVER_STATE_ROOT "/mdm"
#define MDM_UNIT "ashlar-mdm.service"
#define ASK_MS 3000
#define MEMBERS_BYTES 8192
#define AGENTS_S 300

static const struct ash_state_dir mdm_dir = {.path = MDM_DIR, .flag = ""};

static const char *backup_path(const struct cli_args *a)
{
	return cli_given(a, "backup") ? cli_text(a, "backup")
				      : SERVER_AGENT_DIR "/" SERVER_MDM_BACKUP_FILE;
}

/* ---------------------------------------------------------------- checks */

static struct ash_error check_server(char ret_address[CLI_RESTORE_ADDRESS_TEXT])
{
	ash_auto_free char *plan = server_setting("mdm", SERVER_PLAN_VARIABLE);
	char ip[SERVER_HOST_TEXT], host[SERVER_HOST_TEXT];

	if (geteuid())
		return ash_error_make(ASH_E_DENIED, "run this command as root");
	if (!plan || !server_setting_copy("agent", "ASHLAR_SERVER_ADDRESS", ip, sizeof(ip)) ||
	    !server_host_text(ip, host))
		return ash_error_make(
			ASH_E_STATE,
			"no agent has set up an MDM here; use a server that had one, or see \"Restoring by hand\" in failures/disaster-recovery.md");
	snprintf(ret_address, CLI_RESTORE_ADDRESS_TEXT, "%s:6611", host);
	return ash_error_ok();
}

/* It has more than the backup, and no agent would replace its state afterwards. */
static struct ash_error check_no_survivor(const struct cli_args *a)
{
	ash_auto_free char *mdms = server_setting("agent", "ASHLAR_MDM");
	const struct ash_state_dir agent_dir = {.path = SERVER_AGENT_DIR, .flag = ""};
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;
	char members[MEMBERS_BYTES], *rest = members;

	if (ash_state_read(&agent_dir, SERVER_MEMBERS_FILE, members, sizeof(members)).code)
		rest = mdms;
	query.what = (char *)"mdm";
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &query;
	for (const char *address; (address = strsep(&rest, ",\n"));) {
		struct cli_args step = cli_within(a, ASK_MS);
		struct ash_error err;
		cli_auto_reply Pb__Reply *reply =
			*address ? cli_ask(&step, address, &req, true, &err) : NULL;

		if (reply && reply->r_case == PB__REPLY__R_QUERY && reply->query->n_mdms)
			return ash_error_make(
				ASH_E_EXISTS,
				"the MDM at %.64s still has its state; see `ashlar mdm recover --help`. If that state is damaged or outdated, stop ashlar-mdm there, and move the contents of " MDM_DIR
				" away",
				address);
	}
	return ash_error_ok();
}

static struct ash_error check_mdms_are_lost(const struct cli_args *a)
{
	struct cli_args step = cli_within(a, ASK_MS);
	struct ash_error err;
	cli_auto_reply Pb__Reply *reply = cli_query_layout(&step, "map", &err);

	if (reply && reply->query->map->system)
		return ash_error_make(
			ASH_E_STATE,
			"cluster \"%s\" has an MDM leader, and needs no restore; see `ashlar status`",
			reply->query->map->system->name);
	if (server_mdm_identity().id)
		return ash_error_make(
			ASH_E_EXISTS,
			"this server's MDM still has its state; start the other MDMs, or see `ashlar mdm recover --help`. If that state is damaged or outdated, stop ashlar-mdm, and move the contents of " MDM_DIR
			" away");
	return check_no_survivor(a);
}

static struct ash_error check_key(const char *path, const Pb__MdmBackupFile *file)
{
	ProtobufCBinaryData trailer = {0};
	struct ash_recovery_key key;
	struct ash_error err = ash_recovery_key_load(path, &key);

	if (ash_failed(&err))
		return err;
	err = ash_mdm_backup_decrypt(file, &key, &trailer);
	free(trailer.data);
	if (ash_failed(&err))
		ash_error_wrap(&err, "the backup cannot be used: ");
	return err;
}

static struct ash_error check_backup(const struct cli_args *a)
{
	ash_auto_free uint8_t *data = NULL;
	const char *path = backup_path(a);
	struct ash_error err = ash_error_ok();
	char taken[ASH_ISO_TIME_TEXT] = "";
	Pb__MdmBackupFile *file;
	size_t bytes;
	int rv = ash_file_read(path, ASH_MDM_BACKUP_MAX_BYTES, &data, &bytes);

	file = rv ? NULL : ash_mdm_backup_unpack(data, bytes);
	if (!file)
		return ash_error_make(ASH_E_STATE,
				      "%.200s: %s; copy another server's " SERVER_AGENT_DIR
				      "/" SERVER_MDM_BACKUP_FILE " here, and give it to --backup",
				      path, rv ? strerror(-rv) : "damaged, or no automatic backup");
	if (cli_given(a, "recovery-key"))
		err = check_key(cli_text(a, "recovery-key"), file);
	ash_iso_time(file->header->taken_unix_ms / 1000, taken);
	if (!ash_failed(&err))
		cli_line(stderr, "Using the backup of ", taken);
	if (cli_given(a, "new-ca") && *file->header->key_id)
		cli_line(stderr, "ashlar: warning: less would be lost with the recovery key ",
			 file->header->key_id);
	ash_pb_free(file);
	return err;
}

/* ---------------------------------------------------------------- importing */

/* The helper writes a manager's settings, as long as the MDM has no credentials. */
static struct ash_error stop_as_manager(void)
{
	struct ash_error err = server_make_state_dir("mdm", server_account(ASH_AGENT_ROLE(MDM)));

	if (!ash_failed(&err) && server_has_flag(ASH_AGENT_ROLE(MDM), "--tie-breaker"))
		err = server_helper_call("enable mdm", NULL, NULL);
	return ash_failed(&err) ? err
				: SERVER_RUN(SERVER_SYSTEMCTL_MS, "systemctl", "stop", MDM_UNIT);
}

static struct ash_error import(const struct cli_args *a)
{
	const char *argv[] = {"ashlar-mdm",   "--state-dir", mdm_dir.path, "--import-backup",
			      backup_path(a), "--new-ca",    NULL,	   NULL};
	struct ash_error err = stop_as_manager();

	if (cli_given(a, "recovery-key")) {
		argv[5] = "--recovery-key";
		argv[6] = cli_text(a, "recovery-key");
	}
	if (!ash_failed(&err))
		err = server_run_checked(argv, 0);
	return ash_failed(&err) ? err : server_enable_unit(MDM_UNIT);
}

static struct ash_error trust_new_ca(void)
{
	char text[2 * sizeof(struct ash_der) + 1];
	struct ash_error err = ash_state_read(&mdm_dir, ASH_MDM_NEW_CA_FILE, text, sizeof(text));
	unsigned count;

	if (!ash_failed(&err))
		err = cli_trust_ca(text, &count);
	if (!ash_failed(&err))
		fprintf(stderr,
			"Run this as root on each of the other servers and clients:\n  ashlar security trust %s\n",
			text);
	return err;
}

struct ash_error cli_restore_import(const struct cli_args *a,
				    char ret_address[CLI_RESTORE_ADDRESS_TEXT])
{
	struct ash_error err = check_server(ret_address);
	struct cli_args step;

	if (!ash_failed(&err))
		err = check_mdms_are_lost(a);
	if (!ash_failed(&err))
		err = check_backup(a);
	if (!ash_failed(&err))
		err = import(a);
	if (!ash_failed(&err) && cli_given(a, "new-ca"))
		err = trust_new_ca();
	if (ash_failed(&err))
		return err;
	/* Not the cluster or the login that this shell may have. */
	setenv("ASHLAR_MDM", ret_address, 1);
	setenv("ASHLAR_CREDENTIALS", MDM_DIR "/" ASH_CREDENTIALS_FILE, 1);
	step = cli_step(a, LOCAL_STEP_S);
	while (!server_has_state(ASH_AGENT_ROLE(MDM), ASH_CREDENTIALS_FILE))
		if (!cli_pause(&step))
			return ash_error_make(ASH_E_UNREACHABLE,
					      "ashlar-mdm has not loaded the backup; see its log");
	return err;
}

/* ---------------------------------------------------------------- afterwards */

static struct ash_error check_quorum(const struct cli_args *a, uint32_t mdms)
{
	struct ash_error err = ash_error_ok();
	cli_auto_reply Pb__Reply *agents = cli_query(a, "agents", &err);
	cli_auto_reply Pb__Reply *status = agents ? cli_query_layout(a, "status", &err) : NULL;

	if (!agents || !status)
		return err;
	mdms = MIN(mdms, agents->query->mdm_count);
	if (status->query->n_mdms + 1 < mdms) /* the quorum grows in pairs */
		return ash_error_make(
			ASH_E_UNREACHABLE,
			"it has %zu of its %u MDMs; see `ashlar server agents`, or add them with `ashlar mdm switch`",
			status->query->n_mdms, mdms);
	if (status->query->health != PB__HEALTH__HEALTH_OK)
		return ash_error_make(ASH_E_UNREACHABLE,
				      "it is not healthy yet; see `ashlar status`");
	return ash_error_ok();
}

struct ash_error cli_restore_await_agents(const struct cli_args *a, uint32_t mdms)
{
	struct cli_args step = cli_step(a, AGENTS_S);
	struct ash_error err = cli_security_wait(&step, CLI_PENDING_OTHER), last = err;

	while (!ash_failed(&err)) {
		struct ash_error now = check_quorum(&step, mdms);

		if (!ash_failed(&now))
			break;
		if (cli_left_ms(&step) || !ash_failed(&last)) /* else it is only the timeout */
			last = now;
		if (!cli_pause(&step))
			err = last;
	}
	if (!ash_failed(&err))
		err = cli_agents_wait(&step, NULL);
	if (ash_failed(&err))
		ash_error_wrap(&err, "the cluster is restored, and its agents keep working: ");
	return err;
}
