// SPDX-License-Identifier: MIT
#include "common/mgmt/enrol.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <stdio.h>
#include <sys/file.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/uuid.h"
#include "proto/mgmt/ashlar.pb-c.h"

#define TIMEOUT_MS 3000
#define LOCK_RETRY_MS 20

/* ------------------------------------------------------------ discovery */

static bool try_path(struct ash_holder *h, const char *path)
{
	if (!path || access(path, R_OK))
		return false;
	snprintf(h->path, sizeof(h->path), "%s", path);
	return true;
}

static bool try_administrator(struct ash_holder *h)
{
	char path[PATH_MAX];

	return try_path(h, ash_credentials_user_path(path, sizeof(path))) ||
	       try_path(h, "/etc/ashlar/" ASH_CREDENTIALS_FILE) ||
	       try_path(h, "/var/lib/ashlar/mdm/" ASH_CREDENTIALS_FILE);
}

static void use_state_dir(struct ash_holder *h, const char *sibling)
{
	snprintf(h->path, sizeof(h->path), "%.4000s/%s" ASH_CREDENTIALS_FILE, h->state_dir,
		 sibling);
}

/* Return: 0; ASH_E_EXISTS if the file is another SDC's; or why it cannot be loaded. */
static int try_client(struct ash_holder *h, const char *sibling)
{
	struct ash_credentials *c;
	struct ash_error err;

	use_state_dir(h, sibling);
	c = ash_holder_load(h, &err);
	if (c && (*sibling || !ash_uuid_is_zero(h->identity.uuid)) &&
	    !ash_uuid_equal(c->identity.uuid, h->identity.uuid))
		err.code = ASH_E_EXISTS;
	ash_credentials_free(c);
	return err.code;
}

/* The packaged agent and NBD exports have adjacent state directories, and may share a GUID. */
static void choose_for_client(struct ash_holder *h)
{
	int code = try_client(h, "");

	h->borrowed = false;
	if (!code || code == ASH_E_INVALID || !try_client(h, "../agent/") ||
	    !try_client(h, "../sdc/"))
		return;
	h->path[0] = '\0';
	h->borrowed = try_administrator(h) || code == ASH_E_EXISTS;
	if (!h->borrowed)
		use_state_dir(h, "");
}

void ash_holder_init(struct ash_holder *h, const struct ash_mgmt_opts *opts)
{
	enum ash_identity_kind kind = opts->kind ? opts->kind : ash_identity_kind_parse(opts->role);
	const char *mdms = opts->mdms ? opts->mdms : getenv("ASHLAR_MDM");
	const char *given = opts->credentials;

	memset(h, 0, sizeof(*h));
	h->timeout_ms = TIMEOUT_MS;
	memcpy(h->identity.uuid, opts->uuid, 16);
	memcpy(h->identity.name, opts->name, sizeof(opts->name));
	snprintf(h->mdms, sizeof(h->mdms), "%s", mdms ? mdms : "");
	if (!given && (!kind || kind == ASH_ID_SDC))
		given = secure_getenv("ASHLAR_CREDENTIALS");
	if (given && *given) {
		snprintf(h->path, sizeof(h->path), "%s", strcmp(given, "none") != 0 ? given : "");
		return;
	}
	if (opts->state_dir) {
		h->identity.kind = kind;
		snprintf(h->state_dir, sizeof(h->state_dir), "%s", opts->state_dir);
		snprintf(h->path, sizeof(h->path), "%s/" ASH_CREDENTIALS_FILE, opts->state_dir);
	}
	if (h->identity.kind == ASH_ID_SDC)
		choose_for_client(h);
	else if ((!kind || kind == ASH_ID_SDC) && !try_administrator(h) && !kind)
		h->read_only = try_path(h, "/var/lib/ashlar/server/" ASH_CREDENTIALS_FILE);
}

struct ash_credentials *ash_holder_load(const struct ash_holder *h, struct ash_error *ret_err)
{
	struct ash_credentials *c = ash_credentials_load(h->path, ret_err);

	/* In the first phase of enabling, the other MDMs may not know this certificate yet. */
	if (!c || c->phase != PB__TRUST_PHASE__TRUST_PIN)
		return c;
	ash_credentials_free(c);
	*ret_err = ash_error_make(ASH_E_NOT_FOUND, "%.300s is not certified yet", h->path);
	return NULL;
}

struct ash_error ash_holder_token(const struct ash_holder *h, struct ash_token *ret_token)
{
	const char *kind = ash_identity_kind_name(h->identity.kind);
	char path[PATH_MAX + 16];
	struct ash_error err;

	if (!h->identity.kind)
		return ash_error_make(ASH_E_NOT_FOUND, "no credentials; run `ashlar login`");
	snprintf(path, sizeof(path), "%s/join-token", h->state_dir);
	if (!*h->state_dir || access(path, F_OK))
		snprintf(path, sizeof(path), ASH_TOKEN_PATH_FORMAT, kind);
	err = ash_token_load(path, ret_token);
	if (err.code == ASH_E_NOT_FOUND)
		return ash_error_make(
			ASH_E_NOT_FOUND,
			"not enrolled; put the output of `ashlar token create --kind %s "
			"--name NAME` in %.200s",
			kind, path);
	return err;
}

/* ------------------------------------------------------------ enrolment */

/* Clients of several volumes share one file. The lock lasts until *@fd is closed. */
static struct ash_error lock(const struct ash_holder *h, int *fd)
{
	ash_auto_free char *copy = ash_xstrdup(h->path);

	*fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	for (uint32_t ms = 0; *fd >= 0 && flock(*fd, LOCK_EX | LOCK_NB) && errno == EWOULDBLOCK;
	     ms += LOCK_RETRY_MS) {
		if (ms > h->timeout_ms)
			return ash_error_make(ASH_E_IN_USE, "another process is updating %.300s",
					      h->path);
		poll(NULL, 0, LOCK_RETRY_MS);
	}
	return ash_error_ok();
}

/* Stores the grant in the reply, unless @c already has its epoch. */
static struct ash_error request_grant(const struct ash_holder *h, const struct ash_mgmt_opts *opts,
				      Pb__Request *req, struct ash_credentials *c)
{
	struct ash_error err = ash_error_ok();
	Pb__Reply *reply = ash_mgmt_call_sync(opts, req, false, h->timeout_ms, &err);

	if (!reply)
		return err;
	if (reply->r_case != PB__REPLY__R_GRANT) {
		err = ash_error_make(ASH_E_INTERNAL, "the MDM sent no certificate");
	} else if (reply->grant->epoch > c->epoch) {
		err = ash_credentials_accept(c, reply->grant);
		if (!ash_failed(&err))
			err = ash_credentials_save(c, h->path);
	}
	pb__reply__free_unpacked(reply, NULL);
	return err;
}

static struct ash_error renew(const struct ash_holder *h, const char *mdms,
			      struct ash_credentials *c)
{
	const struct ash_mgmt_opts opts = {.mdms = mdms, .role = "cli", .own = c};
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Renew body = PB__RENEW__INIT;
	struct ash_error err;

	req.r_case = PB__REQUEST__R_RENEW;
	req.renew = &body;
	do {
		body.epoch = c->epoch;
		err = request_grant(h, &opts, &req, c);
	} while (!ash_failed(&err) && c->epoch != body.epoch);
	if (ash_failed(&err) || c->confirmed == c->epoch)
		return err;
	c->confirmed = c->epoch;
	return ash_credentials_save(c, h->path);
}

struct ash_error ash_holder_renew(const struct ash_holder *h)
{
	ash_auto_close int fd = -1;
	struct ash_error err = h->read_only ? ash_error_ok() : lock(h, &fd);
	struct ash_credentials *c = ash_failed(&err) ? NULL : ash_holder_load(h, &err);

	/* An administrator who borrows an MDM's file leaves its upkeep to that MDM. */
	if (c && !c->revision && !h->read_only)
		err = renew(h, h->mdms, c);
	ash_credentials_free(c);
	return err;
}

static struct ash_credentials *load_for_token(const char *path,
					      const uint8_t hash[ASH_DIGEST_BYTES])
{
	struct ash_error err;
	struct ash_credentials *c = ash_credentials_load(path, &err);

	if (c && !memcmp(c->token, hash, ASH_DIGEST_BYTES))
		return c;
	ash_credentials_free(c);
	return NULL;
}

static struct ash_error submit_key(const struct ash_holder *h, const char *mdms,
				   const struct ash_token *token, struct ash_credentials *c)
{
	const struct ash_mgmt_opts opts = {.mdms = mdms,
					   .role = "cli",
					   .ca_fingerprint = token->ca_fingerprint,
					   .pinned_by_token = true};
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Enrol body = PB__ENROL__INIT;

	body.secret = (ProtobufCBinaryData){sizeof(token->secret), (uint8_t *)token->secret};
	body.key = (ProtobufCBinaryData){ASH_KEY_BYTES, c->identity.key};
	body.uuid = (ProtobufCBinaryData){16, (uint8_t *)h->identity.uuid};
	body.kind = h->identity.kind;
	body.name = (char *)h->identity.name;
	req.r_case = PB__REQUEST__R_ENROL;
	req.enrol = &body;
	return request_grant(h, &opts, &req, c);
}

/* The key is stored before the token is spent, so that a lost reply can be asked for again. */
struct ash_error ash_holder_enrol(const struct ash_holder *h, const struct ash_token *token)
{
	const char *mdms = *h->mdms ? h->mdms : token->mdms;
	uint8_t hash[ASH_DIGEST_BYTES];
	char pending[PATH_MAX + 16];
	ash_auto_close int fd = -1;
	struct ash_error err = lock(h, &fd);
	struct ash_credentials *c;

	if (ash_failed(&err))
		return err;
	ash_crypto_sha256(token->secret, sizeof(token->secret), hash);
	snprintf(pending, sizeof(pending), "%s.pending", h->path);
	c = load_for_token(h->path, hash);
	if (!c)
		c = load_for_token(pending, hash);
	if (!c) {
		c = ash_credentials_generate();
		memcpy(c->token, hash, sizeof(hash));
		err = ash_credentials_save(c, pending);
	}
	if (!ash_failed(&err) && !c->epoch)
		err = submit_key(h, mdms, token, c);
	if (!ash_failed(&err)) {
		unlink(pending);
		err = renew(h, mdms, c);
	}
	ash_credentials_free(c);
	return err;
}

struct ash_error ash_holder_refresh(const struct ash_holder *h)
{
	struct ash_error err = ash_error_ok(), no_token;
	struct ash_token token = {0};

	if (h->identity.kind == ASH_ID_SDS)
		err = ash_holder_replace_copy(h, "uuid");
	if (ash_failed(&err))
		return err;
	err = ash_holder_renew(h);
	if (h->borrowed || (err.code != ASH_E_NOT_FOUND && err.code != ASH_E_DENIED))
		return err;
	no_token = ash_holder_token(h, &token);
	if (!ash_failed(&no_token))
		return ash_holder_enrol(h, &token);
	return err.code == ASH_E_DENIED && no_token.code == ASH_E_NOT_FOUND ? err : no_token;
}

struct ash_error ash_holder_reselect(struct ash_holder *h)
{
	struct ash_error err = ash_error_ok();
	struct ash_token token = {0};

	if (h->identity.kind != ASH_ID_SDC)
		return err;
	choose_for_client(h);
	if (!h->borrowed || ash_holder_token(h, &token).code)
		return err;
	if (try_client(h, "") == ASH_E_NOT_FOUND)
		err = ash_holder_enrol(h, &token);
	choose_for_client(h);
	return err;
}

bool ash_holder_is_other_node(const struct ash_holder *h, const struct ash_credentials *c)
{
	return c->identity.kind == h->identity.kind && !ash_uuid_is_zero(h->identity.uuid) &&
	       !ash_uuid_equal(c->identity.uuid, h->identity.uuid);
}

struct ash_error ash_holder_replace_copy(const struct ash_holder *h, const char *id_file)
{
	char own[ASH_UUID_TEXT], other[ASH_UUID_TEXT];
	uint8_t hash[ASH_DIGEST_BYTES];
	struct ash_token token = {0};
	struct ash_error err;
	struct ash_credentials *c = ash_holder_load(h, &err);
	bool copied = c && ash_holder_is_other_node(h, c);

	err = copied ? ash_holder_token(h, &token) : ash_error_ok();
	ash_crypto_sha256(token.secret, sizeof(token.secret), hash);
	if (copied && (ash_failed(&err) || !memcmp(hash, c->token, sizeof(hash))))
		err = ash_error_make(ASH_E_NOT_FOUND, "there is no unused join token");
	else if (copied)
		err = ash_holder_enrol(h, &token);
	if (ash_failed(&err))
		ash_error_wrap(&err,
			       "%.100s is for %s, but the file \"%s\" names %s; on a clone, delete "
			       "the credentials and install a new join token, otherwise delete "
			       "\"%s\": ",
			       h->path, ash_uuid_format(c->identity.uuid, other), id_file,
			       ash_uuid_format(h->identity.uuid, own), id_file);
	ash_credentials_free(c);
	return err;
}

struct ash_credentials *ash_holder_acquire(struct ash_holder *h, struct ash_error *ret_err)
{
	struct ash_error err = ash_error_ok();

	if (h->borrowed)
		err = ash_holder_reselect(h);
	else if (h->identity.kind && access(h->path, F_OK))
		err = ash_holder_refresh(h);
	if (ash_failed(&err) && err.code != ASH_E_NOT_FOUND)
		ash_log(ASH_LOG_WARN, "event=credentials_failed why=\"%s\"", err.message);
	return ash_holder_load(h, ret_err);
}
