// SPDX-License-Identifier: MIT
/* Turns the leader's orders into requests to ashlar-helper, which checks them. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/pb.h"
#include "common/base/uuid.h"
#include "common/map/agents/agent_roles.h"
#include "server/agent/agent.h"
#include "server/link/manifest.h"

#define VERB(name) PB__AGENT_VERB__VERB_##name
#define STAGED_FILES 3
#define PATH_BYTES 500

static const char *staged_path(const struct agent *agent, unsigned file, char path[PATH_MAX])
{
	static const char *const names[STAGED_FILES] = {"manifest", "signature", "package"};

	snprintf(path, PATH_MAX, "%s/release.%s", agent->state_dir, names[file]);
	return path;
}

/* Only the hash of the secret leaves this server before the daemon enrols. */
static struct ash_error get_token(struct agent *agent, Pb__AgentRole role, struct ash_token *token)
{
	Pb__AgentRequest body = PB__AGENT_REQUEST__INIT;
	struct ash_error err = ash_error_ok();
	uint8_t hash[ASH_DIGEST_BYTES];
	Pb__Reply *reply;

	*token = (struct ash_token){.kind = ash_agent_token_kind(role)};
	ash_crypto_random(token->secret, sizeof(token->secret));
	ash_crypto_sha256(token->secret, sizeof(token->secret), hash);
	body.op = PB__AGENT_OP__AGENT_TOKEN;
	body.role = role;
	body.token_hash = (ProtobufCBinaryData){sizeof(hash), hash};
	reply = agent_call(agent, &body, &err);
	if (!reply)
		return err;
	ash_cert_fingerprint(reply->agent->ca_certificate.data, reply->agent->ca_certificate.len,
			     token->ca_fingerprint);
	snprintf(token->mdms, sizeof(token->mdms), "%.511s", agent->members);
	ash_pb_free(reply);
	return err;
}

static struct ash_error enable(struct agent *agent, const Pb__AgentOrder *order)
{
	char text[ASH_TOKEN_TEXT], guid[ASH_UUID_TEXT] = "-", line[ASH_TOKEN_TEXT + 128];
	struct ash_token token;
	struct ash_error err = get_token(agent, order->role, &token);

	if (ash_failed(&err))
		return err;
	snprintf(line, sizeof(line), "enable %s %s",
		 order->tie_breaker ? "tie-breaker" : ash_agent_role_name(order->role),
		 ash_token_format(&token, text));
	if (order->guid.len == 16)
		ash_uuid_format(order->guid.data, guid);
	if (ash_agent_role_is_optional(order->role))
		snprintf(line + strlen(line), sizeof(line) - strlen(line), " %s %.47s", guid,
			 *order->listen ? order->listen : "-");
	return server_helper_call(line, NULL, NULL);
}

static struct ash_error restart(const Pb__AgentOrder *order)
{
	char line[96];

	snprintf(line, sizeof(line), "restart %s %.40s", ash_agent_role_name(order->role),
		 order->instance);
	return server_helper_call(line, NULL, NULL);
}

static struct ash_error stage(const struct agent *agent, const Pb__AgentOrder *order)
{
	ash_auto_close int fd = -1;
	char path[PATH_MAX];
	int rv;

	if ((unsigned)order->file >= STAGED_FILES || order->offset > MANIFEST_PACKAGE_MAX_BYTES)
		return ash_error_make(ASH_E_INVALID, "the part of the release is out of range");
	fd = open(staged_path(agent, order->file, path),
		  O_WRONLY | O_CREAT | O_CLOEXEC | (order->offset ? 0 : O_TRUNC), 0600);
	if (fd < 0 || lseek(fd, (off_t)order->offset, SEEK_SET) < 0)
		rv = -errno;
	else
		rv = server_write_all(fd, order->data.data, order->data.len);
	return rv ? ash_error_make(ASH_E_STATE, "cannot write %.200s: %s", path, strerror(-rv))
		  : ash_error_ok();
}

/* The manifest and its signature stay, so that the helper can answer a repeat. */
static struct ash_error install(const struct agent *agent)
{
	int fds[STAGED_FILES + 1] = {-1, -1, -1, -1};
	char path[PATH_MAX], line[32];
	struct ash_error err;
	struct stat st;

	for (unsigned i = 0; i < STAGED_FILES; i++)
		fds[i] = open(staged_path(agent, i, path), O_RDONLY | O_CLOEXEC);
	if (fds[0] < 0 || fstat(fds[0], &st)) {
		err = ash_error_make(ASH_E_NOT_FOUND, "no release has been uploaded");
	} else {
		snprintf(line, sizeof(line), "install %lld", (long long)st.st_size);
		err = server_helper_call(line, fds, NULL);
	}
	for (unsigned i = 0; i < STAGED_FILES; i++)
		ash_clean_close(&fds[i]);
	if (!ash_failed(&err))
		unlink(staged_path(agent, PB__STAGED_FILE__STAGED_PACKAGE, path));
	return err;
}

static void drop_bundle(struct agent *agent)
{
	ash_pb_free(agent->bundle);
	agent->bundle = NULL;
}

static struct ash_error fetch(struct agent *agent, uint64_t offset, Pb__AgentResult *result)
{
	const ProtobufCBinaryData *all = agent->bundle ? &agent->bundle->data : NULL;

	if (!all || offset > all->len)
		return ash_error_make(ASH_E_NOT_FOUND, "the agent has no such support bundle");
	result->total = all->len;
	result->data.data = all->data + offset;
	result->data.len = MIN(all->len - offset, ASH_AGENT_PART_BYTES);
	if (!result->data.len)
		drop_bundle(agent);
	return ash_error_ok();
}

static struct ash_error bundle(struct agent *agent, Pb__AgentResult *result)
{
	struct ash_error err;

	drop_bundle(agent);
	err = server_helper_call("bundle", NULL, &agent->bundle);
	result->total = agent->bundle ? agent->bundle->data.len : 0;
	return err;
}

/* The result's data is the name of the disk at the order's path. */
static struct ash_error inspect(struct agent *agent, const char *path, Pb__AgentResult *result)
{
	char line[2 * PATH_BYTES + 8] = "locate ";
	struct ash_error err;

	agent_inspect_disks(agent);
	if (*agent->inventory->error)
		return ash_error_make(ASH_E_STATE, "%s", agent->inventory->error);
	if (*path != '/')
		return ash_error_ok();
	if (strlen(path) > PATH_BYTES)
		return ash_error_make(ASH_E_INVALID, "the path is too long");
	ash_hex_format((const uint8_t *)path, strlen(path), line + strlen(line));
	ash_pb_free(agent->located);
	agent->located = NULL;
	err = server_helper_call(line, NULL, &agent->located);
	if (agent->located)
		result->data = agent->located->data;
	return err;
}

static struct ash_error wipe(struct agent *agent, uint64_t tag)
{
	struct ash_error err;
	char line[32];

	snprintf(line, sizeof(line), "wipe %llu", (unsigned long long)tag);
	err = server_helper_call(line, NULL, NULL);
	agent_inspect_disks(agent);
	return err;
}

static struct ash_error execute(struct agent *agent, const Pb__AgentOrder *order,
				Pb__AgentResult *result)
{
	switch (order->verb) {
	case VERB(INSPECT):
		return inspect(agent, order->path, result);
	case VERB(WIPE):
		return wipe(agent, order->disk_tag);
	case VERB(ENABLE):
		return enable(agent, order);
	case VERB(RESTART):
		return restart(order);
	case VERB(STAGE):
		return stage(agent, order);
	case VERB(INSTALL):
		return install(agent);
	case VERB(BUNDLE):
		return bundle(agent, result);
	case VERB(FETCH):
		return fetch(agent, order->offset, result);
	default:
		return ash_error_make(ASH_E_UNSUPPORTED, "the agent is too old for this order");
	}
}

Pb__AgentResult *agent_execute(struct agent *agent, const Pb__AgentOrder *order)
{
	Pb__AgentResult result = PB__AGENT_RESULT__INIT;
	struct ash_error err = execute(agent, order, &result);

	if (ash_failed(&err))
		ash_log(ASH_LOG_WARN, "event=order_failed verb=%d why=\"%s\"", order->verb,
			err.message);
	if (order->verb == VERB(ENABLE) || order->verb == VERB(RESTART) ||
	    order->verb == VERB(INSTALL))
		agent_inspect_services(agent);
	result.id = order->id;
	result.code = err.code;
	result.message = err.message;
	return ash_pb_clone(&result);
}
