// SPDX-License-Identifier: MIT
/* ashlar mdm recovery-key. The key is in its file before the cluster relies on it. */
#include <unistd.h>

#include "cli/ops/backup.h"
#include "common/base/pb.h"
#include "common/tls/credentials.h"
#include "common/tls/recovery_key.h"

const struct cli_opt cli_recovery_key_opts[] = {
	{.name = "file",
	 .type = CLI_TEXT,
	 .arg = "FILE",
	 .help = "gets a new key, unless it has one",
	 .required = true,
	 .bare = true},
	{.name = "replace",
	 .type = CLI_FLAG,
	 .help = "although the cluster has another key; later backups need this one"},
	{0},
};

static struct ash_error register_key(const struct cli_args *a, const struct ash_recovery_key *key)
{
	Pb__CmdRecoveryKey c = PB__CMD_RECOVERY_KEY__INIT;
	Pb__RecoveryLock sent = PB__RECOVERY_LOCK__INIT;
	struct ash_error err = ash_error_ok();
	struct ash_recovery_lock lock;

	ash_recovery_key_lock(key, &lock);
	sent.public_key = (ProtobufCBinaryData){sizeof(lock.public_key), lock.public_key};
	sent.proof = (ProtobufCBinaryData){sizeof(lock.proof), lock.proof};
	c.lock = &sent;
	c.replace = cli_given(a, "replace");
	ash_pb_free(cli_change(a, PB__COMMAND__C_RECOVERY_KEY, &c, &err));
	return err;
}

/* A refused key is deleted, because it would be taken for the cluster's. A timeout is no refusal.
 */
static struct ash_error create_key(const struct cli_args *a, const char *path,
				   struct ash_recovery_key *ret_key)
{
	char text[ASH_RECOVERY_KEY_TEXT];
	struct ash_error err;

	ash_recovery_key_generate(ret_key);
	err = ash_secret_file_write(path, ash_recovery_key_format(ret_key, text));
	if (ash_failed(&err))
		return err;
	err = register_key(a, ret_key);
	if (err.code == ASH_E_EXISTS || err.code == ASH_E_DENIED || err.code == ASH_E_UNSUPPORTED)
		unlink(path);
	else if (ash_failed(&err))
		ash_error_wrap(
			&err,
			"the key is in %.100s, but may not be registered; repeat the command: ",
			path);
	return err;
}

/* Otherwise a loss right after the command would find backups that the key does not open. */
static void await_backup(const struct cli_args *a, const char *id)
{
	bool waits;

	do {
		struct ash_error err;
		Pb__Reply *reply = cli_query_layout(a, "status", &err);
		const Pb__MdmBackupStatus *b = reply ? reply->query->mdm_backup : NULL;
		bool has_server = false;

		for (size_t i = 0; reply && i < reply->query->n_agents; i++)
			has_server |= !reply->query->agents[i]->agent->client;
		waits = has_server && (!b || !b->servers || strcmp(b->key_id, id) != 0);
		ash_pb_free(reply);
		if (reply && !has_server)
			fputs("ashlar: warning: no server has an agent, so nobody keeps automatic backups; use `ashlar mdm backup FILE`\n",
			      stderr);
	} while (waits && cli_pause(a));
	if (waits)
		fputs("ashlar: warning: no server has stored a backup for this key yet; see `ashlar status`\n",
		      stderr);
}

int cli_mdm_recovery_key(const struct cli_args *a)
{
	const char *path = cli_text(a, "file");
	char id[ASH_RECOVERY_ID_TEXT];
	struct ash_recovery_key key;
	struct ash_error err = ash_recovery_key_load(path, &key);
	bool is_new = err.code == ASH_E_NOT_FOUND;

	if (!strcmp(path, "-"))
		err = ash_error_make(ASH_E_USAGE, "give the name of a file");
	else if (is_new)
		err = create_key(a, path, &key);
	else if (!ash_failed(&err))
		err = register_key(a, &key);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	await_backup(a, ash_recovery_key_id(&key, id));
	if (a->json)
		return cli_show_json(a, json_pack("{s:o, s:s, s:b}", "file", cli_json_text(path),
						  "recovery_key_id", id, "created", is_new));
	fprintf(a->out,
		"%s has the cluster's recovery key %s; move it outside the cluster, and keep it secret\n",
		path, id);
	return cli_written(a);
}
