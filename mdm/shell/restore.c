// SPDX-License-Identifier: MIT
#include "mdm/shell/restore.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/file.h"
#include "common/io/host/state_file.h"
#include "common/tls/mdm_backup.h"
#include "mdm/core/request/restore/restore.h"
#include "mdm/core/state/restore/automatic.h"
#include "mdm/shell/security.h"

#define REPLY_NS 200000000ull /* for the reply to leave before all connections are closed */

static const char *imported_path(const char *state_dir, char buf[ASH_STATE_PATH_BYTES])
{
	snprintf(buf, ASH_STATE_PATH_BYTES, "%s/restore", state_dir);
	return buf;
}

static struct ash_error choose_trailer(const Pb__MdmBackupFile *file, const struct mdm_import *how,
				       ProtobufCBinaryData *ret_trailer)
{
	struct ash_recovery_key key;
	struct ash_error err;

	if (how->recovery_key) {
		err = ash_recovery_key_load(how->recovery_key, &key);
		return ash_failed(&err) ? err : ash_mdm_backup_decrypt(file, &key, ret_trailer);
	}
	if (!how->new_ca && !how->without_keys)
		return ash_error_make(ASH_E_USAGE,
				      "it is an automatic one; give --recovery-key or --new-ca");
	mdm_set_bytes(ret_trailer, file->public_trailer.data, file->public_trailer.len);
	return ash_error_ok();
}

static struct mdm_state *read_automatic(const struct ash_map_file *bytes,
					const struct mdm_import *how, struct ash_error *ret_err)
{
	Pb__MdmBackupFile *file = ash_mdm_backup_unpack(bytes->data, bytes->bytes);
	struct ash_map_file snapshot = {0};
	ProtobufCBinaryData trailer = {0};
	struct mdm_state *st = NULL;

	*ret_err = file ? choose_trailer(file, how, &trailer)
			: ash_error_make(ASH_E_INVALID, "damaged; use another server's backup");
	if (file && !ash_failed(ret_err)) {
		ash_map_file_append(&snapshot, file->map.data, file->map.len);
		if (trailer.len)
			ash_map_file_append(&snapshot, trailer.data, trailer.len);
		st = mdm_restore(snapshot.data, snapshot.bytes, ret_err);
	}
	if (st && !st->system) {
		*ret_err = ash_error_make(ASH_E_INVALID, "it has no system");
		mdm_state_free(st);
		st = NULL;
	}
	if (st && !how->recovery_key) { /* nothing vouches for the plain text */
		Pb__Secrets *public = mdm_public_secrets(st->secrets);

		ash_pb_free(st->secrets);
		st->secrets = public;
	}
	free(snapshot.data);
	free(trailer.data);
	ash_pb_free(file);
	return st;
}

static struct mdm_state *load(const char *path, const struct mdm_import *how,
			      struct ash_error *ret_err)
{
	struct ash_map_file file = {0};
	int rv = ash_file_read(path, ASH_MAP_FILE_MAX_BYTES, &file.data, &file.bytes);
	struct mdm_state *st = NULL;

	if (!rv && ash_mdm_backup_has_magic(file.data, file.bytes))
		st = read_automatic(&file, how, ret_err);
	else if (!rv && (how->recovery_key || how->new_ca))
		*ret_err = ash_error_make(
			ASH_E_INVALID,
			"--recovery-key and --new-ca are for an automatic backup, which this is not");
	else if (!rv)
		st = mdm_backup_read(&file, ret_err);
	free(file.data);
	if (rv)
		*ret_err = ash_error_make(ASH_E_STATE, "%s", strerror(-rv));
	if (!st)
		ash_error_wrap(ret_err, "backup %s: ", path);
	return st;
}

static struct ash_error store(const char *state_dir, const struct mdm_state *st)
{
	char path[ASH_STATE_PATH_BYTES];
	struct ash_map_file file = {0};
	size_t bytes;
	uint8_t *data = mdm_snapshot(st, &bytes);
	int rv;

	/* Those that were issued from an earlier import. */
	snprintf(path, sizeof(path), "%s/credentials", state_dir);
	unlink(path);
	ash_map_file_add_packed(&file, data, bytes);
	rv = ash_file_replace(imported_path(state_dir, path), file.data, file.bytes);
	free(file.data);
	free(data);
	if (rv)
		return ash_error_make(ASH_E_STATE, "cannot write %s: %s", path, strerror(-rv));
	return ash_error_make(
		ASH_OK,
		"imported map version %" PRIu64
		" of system \"%s\"; start this MDM, then run `ashlar mdm restore --address IP:PORT` with its client address",
		st->version, st->system->name);
}

/* A repeated import keeps its CA, which hosts may trust by now. */
static struct ash_error give_new_ca(const char *state_dir, struct mdm_state *st)
{
	const struct ash_state_dir dir = {.path = state_dir, .flag = "--state-dir"};
	char path[ASH_STATE_PATH_BYTES], text[2 * sizeof(struct ash_der) + 1];
	struct ash_error err;
	struct mdm_state *earlier =
		load(imported_path(state_dir, path), &(struct mdm_import){0}, &err);
	Pb__Authority *ca = earlier && mdm_new_ca(earlier) ? ash_pb_clone(mdm_new_ca(earlier))
							   : shell_new_authority(NULL);

	mdm_start_with_new_ca(st, ca);
	err = ash_state_write(&dir, ASH_MDM_NEW_CA_FILE,
			      ash_hex_format(ca->certificate.data, ca->certificate.len, text));
	ash_pb_free(ca);
	mdm_state_free(earlier);
	return err;
}

struct ash_error mdm_import_backup(const char *state_dir, const char *path,
				   const struct mdm_import *how)
{
	struct mdm_identity who = {.lock_fd = -1};
	struct ash_error err;
	struct mdm_state *st = load(path, how, &err);

	if (!st)
		return err;
	if (how->without_keys || !st->system->security_mode)
		mdm_drop_keys(st);
	if (st->system->security_mode && !st->secrets->security)
		err = ash_error_make(
			ASH_E_INVALID,
			"%s lacks the keys of this secure cluster; use a backup, or --without-keys",
			path);
	else
		err = mdm_become_owner(state_dir);
	if (!ash_failed(&err))
		err = mdm_identity_open(&who, state_dir);
	if (!ash_failed(&err) && who.id)
		err = ash_error_make(
			ASH_E_EXISTS,
			"%s holds the state of system \"%s\"; try `ashlar mdm recover` first, or move its contents away",
			state_dir, who.system_name);
	if (!ash_failed(&err) && how->new_ca)
		err = give_new_ca(state_dir, st);
	if (!ash_failed(&err))
		err = store(state_dir, st);
	if (who.lock_fd >= 0)
		close(who.lock_fd);
	mdm_state_free(st);
	return err;
}

/* ------------------------------------------------------------ commit */

static void on_committed(struct ash_timer *timer)
{
	struct mdm_shell *sh = ash_container_of(timer, struct mdm_shell, restored);
	char path[ASH_STATE_PATH_BYTES];
	struct ash_error err;

	unlink(imported_path(sh->state_dir, path));
	shell_stop_log(sh);
	shell_close_peers(sh, NULL);
	err = shell_start_log(sh);
	if (ash_failed(&err)) {
		ash_log(ASH_LOG_ERROR, "event=log_failed why=\"%s\"", err.message);
		shell_fail(sh);
	}
}

static struct ash_error write_log(struct mdm_shell *sh, const struct mdm_state *st)
{
	struct ash_error err;
	uint8_t *data;
	size_t bytes;

	if (mdm_log_remove(sh->log_dir) || mkdir(sh->log_dir, 0700))
		return ash_error_make(ASH_E_STATE, "cannot create %s: %s", sh->log_dir,
				      strerror(errno));
	data = mdm_snapshot(st, &bytes);
	err = mdm_raft_seed(sh->loop, sh->log_dir, sh->who.id, sh->raft_text, data, bytes,
			    st->applied);
	free(data);
	return err;
}

static struct ash_error commit(void *arg, const struct mdm_state *st)
{
	struct mdm_shell *sh = arg;
	const Pb__MdmMember *self = st->table[PB__KIND__KIND_MDM].obj[0];
	struct mdm_identity *who = &sh->who, old = *who;
	struct ash_error err;

	who->id = who->self.id = self->id;
	who->has_log = true;
	memcpy(who->system, st->system->uuid.data, sizeof(who->system));
	snprintf(who->system_name, sizeof(who->system_name), "%s", st->system->name);
	snprintf(who->self.name, sizeof(who->self.name), "%s", self->name);
	snprintf(who->self.client, sizeof(who->self.client), "%s", self->client_address);
	snprintf(who->self.raft, sizeof(who->self.raft), "%s", self->raft_address);
	shell_place_log(sh);
	err = write_log(sh, st);
	if (!ash_failed(&err))
		err = mdm_identity_save(who, sh->state_dir);
	if (ash_failed(&err)) {
		*who = old;
		shell_place_log(sh);
		return err;
	}
	ash_log(ASH_LOG_NOTICE, "event=restored epoch=%u", st->system->dr_epoch);
	sh->restored.fn = on_committed;
	ash_timer_set(&sh->timers, &sh->restored, sh->port.now_ns(&sh->port) + REPLY_NS);
	return err;
}

struct ash_error shell_restore_start(struct mdm_shell *sh)
{
	char path[ASH_STATE_PATH_BYTES], client[64];
	struct ash_endpoint listen = sh->opts.listen;
	Pb__MdmMember self = PB__MDM_MEMBER__INIT;
	struct ash_error err;
	struct mdm_state *st;

	imported_path(sh->state_dir, path);
	if (sh->who.id)
		unlink(path);
	if (sh->who.id || access(path, F_OK))
		return ash_error_ok();
	if (sh->opts.tie_breaker)
		return ash_error_make(
			ASH_E_INVALID,
			"a backup is restored on a manager; start without --tie-breaker");
	st = load(path, &(struct mdm_import){0}, &err);
	if (!st)
		return err;
	if (shell_is_wildcard(&listen))
		memcpy(listen.ip, sh->opts.raft.ip, sizeof(listen.ip));
	self.name = sh->name;
	self.client_address = (char *)ash_endpoint_text(&listen, client, sizeof(client));
	self.raft_address = sh->raft_text;
	mdm_state_free(sh->st);
	sh->st = st;
	sh->svc = mdm_service_new(&sh->port, st, 0, false);
	restore_begin(sh->svc, &self, commit, sh);
	ash_log(ASH_LOG_WARN,
		"event=restore_pending system=%s note=\"run `ashlar mdm restore --address %s`\"",
		st->system->name, client);
	return ash_error_ok();
}
