// SPDX-License-Identifier: MIT
/*
 * Sets a daemon up from a fixed template. The server's name and address come from the agent's
 * settings, which only root writes. Every step may be repeated.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/name.h"
#include "server/helper/helper.h"
#include "server/link/module.h"
#include "server/link/run.h"
#include "server/link/settings.h"

#define PATH_TEXT 96

struct plan {
	const struct helper_request *request;
	const char *role, *variable;
	char name[ASH_NAME_MAX + 1], ip[SERVER_HOST_TEXT], host[SERVER_HOST_TEXT], mdms[512];
	char summary[640], unit[PATH_TEXT], console[SERVER_CONSOLE_TEXT];
};

static struct ash_error make_plan(const struct helper_request *r, struct plan *p)
{
	p->request = r;
	p->role = ash_agent_role_name(r->role);
	p->variable = server_flags_variable(r->role);
	snprintf(p->unit, sizeof(p->unit), "ashlar-%s.service", p->role);
	if (!server_setting_copy("agent", "ASHLAR_SERVER_NAME", p->name, sizeof(p->name)) ||
	    !server_setting_copy("agent", "ASHLAR_SERVER_ADDRESS", p->ip, sizeof(p->ip)) ||
	    !server_setting_copy("agent", "ASHLAR_MDM", p->mdms, sizeof(p->mdms)) ||
	    ash_name_check("server", p->name).code || !server_host_text(p->ip, p->host) ||
	    !server_is_address_list(p->mdms))
		return ash_error_make(ASH_E_STATE, "this server has no valid name and address; run "
						   "`ashlar init` or `ashlar join TOKEN` on it");
	if (!server_setting_copy("agent", SERVER_CONSOLE_VARIABLE, p->console,
				 sizeof(p->console)) ||
	    !server_is_address_list(p->console))
		snprintf(p->console, sizeof(p->console), "%s:443", p->host);
	if (*r->listen)
		memcpy(p->host, r->listen, sizeof(p->host));
	if (ash_agent_role_is_optional(r->role))
		snprintf(p->summary, sizeof(p->summary), "%s/%s/%s", p->role, r->guid,
			 p->variable ? p->host : "");
	else
		snprintf(p->summary, sizeof(p->summary), "%s/%s/%s",
			 r->tie_breaker ? "tie-breaker" : p->role, p->ip,
			 r->role == ASH_AGENT_ROLE(MDM) ? "" : p->mdms);
	return ash_error_ok();
}

/*
 * The daemon trusts any holder of that CA's key. An enrolled SDS, or else MDM, follows rotations,
 * so it overrides the fingerprint that `ashlar join` has pinned.
 */
static bool is_trusted(const char *ca_fingerprint)
{
	ash_auto_free char *pinned = server_setting("agent", SERVER_CA_VARIABLE);
	bool enrolled = false, trusted = false;

	for (unsigned role = ASH_AGENT_ROLE(SDS); role <= ASH_AGENT_ROLE(MDM) && !enrolled;
	     role++) {
		struct ash_credentials *c = server_daemon_credentials(role);

		enrolled |= c != NULL;
		trusted |= c && server_credentials_trust(c, ca_fingerprint);
		ash_credentials_free(c);
	}
	if (server_is_client()) {
		struct ash_credentials *c = server_daemon_credentials(ASH_AGENT_ROLE(EXPORT_AUTH));

		/* If they have missed a rotation, a repeated `ashlar join` pins the new CA. */
		enrolled = trusted = c && server_credentials_trust(c, ca_fingerprint);
		ash_credentials_free(c);
	}
	return enrolled ? trusted : pinned && !strcasecmp(pinned, ca_fingerprint);
}

/* Such an MDM ignores its token. Started together, two of them would form their old quorum. */
static bool is_former_member(const struct helper_request *r)
{
	struct server_mdm_identity who = server_mdm_identity();

	return r->role == ASH_AGENT_ROLE(MDM) && who.id && !who.removed;
}

static struct ash_error check_request(const struct plan *p, bool from_root, bool fresh)
{
	const struct helper_request *r = p->request;

	if (server_settings_have("agent", SERVER_ADOPTED_MARKER))
		return ash_error_make(ASH_E_DENIED, "an adopted server is assigned no daemons");
	if (server_is_client() && !ash_agent_role_is_client(r->role))
		return ash_error_make(ASH_E_DENIED, "a client gets no role of a server");
	if (!r->token.kind && !from_root)
		return ash_error_make(ASH_E_DENIED, "only root may set up an MDM without a token");
	if (r->token.kind && !is_trusted(r->token.ca_fingerprint))
		return ash_error_make(
			ASH_E_DENIED,
			"this server does not trust the token's CA; after a rotation, "
			"repeat `ashlar join TOKEN` on it with a new token");
	if (fresh)
		return server_check_unused(r->role);
	if (!from_root && server_has_state(r->role, ASH_CREDENTIALS_FILE) &&
	    SERVER_RUN(SERVER_SYSTEMCTL_MS, "systemctl", "is-enabled", p->unit).code)
		return ash_error_make(ASH_E_DENIED,
				      "%s was disabled; only root may enable it again", p->unit);
	if (!from_root && is_former_member(r))
		return ash_error_make(
			ASH_E_EXISTS,
			"its MDM has the state of a former member; on that server, run `systemctl stop ashlar-mdm`, and move the contents of " SERVER_STATE_ROOT
			"/mdm away");
	return ash_error_ok();
}

static struct ash_error write_settings(const struct plan *p)
{
	const struct helper_request *r = p->request;
	char lines[2048], marker[720], own[SERVER_HOST_TEXT + 8];

	snprintf(marker, sizeof(marker),
		 "# Written by ashlar-helper.\n" SERVER_PLAN_VARIABLE "=%s\n", p->summary);
	snprintf(own, sizeof(own), ",%s:6611", p->host);
	/* The request has no say in which MDMs they obey. A gateway always runs beside one. */
	if (r->role == ASH_AGENT_ROLE(SDS) || r->role == ASH_AGENT_ROLE(SDR))
		snprintf(lines, sizeof(lines), "%sASHLAR_MDM=%s\n%s=\"--name %s --listen %s\"\n",
			 marker, p->mdms, p->variable, p->name, p->host);
	else if (r->role == ASH_AGENT_ROLE(MDM))
		snprintf(lines, sizeof(lines),
			 "%s%s=\"--name %s --listen %s --raft %s --await-secure%s\"\n", marker,
			 p->variable, p->name, p->host, p->host,
			 r->tie_breaker ? " --tie-breaker" : "");
	else if (r->role == ASH_AGENT_ROLE(SDT))
		snprintf(lines, sizeof(lines),
			 "%sASHLAR_MDM=%s\n%s=\"--iscsi %s --nvme-tcp %s --nvme-tls %s\"\n", marker,
			 p->mdms, p->variable, p->host, p->host, p->host);
	else if (!p->variable)
		snprintf(lines, sizeof(lines), "%sASHLAR_MDM=%s\n", marker, p->mdms);
	else
		snprintf(
			lines, sizeof(lines),
			"%sASHLAR_MDM=%s%s\n%s=\"--listen %s --tls-cert %s --tls-key %s/key.pem\"\n",
			marker, p->mdms, strcmp(p->mdms, own + 1) ? own : "", p->variable,
			p->console, SERVER_GATEWAY_CERTIFICATE, SERVER_GATEWAY_TLS_DIR);
	return server_settings_append(server_settings_name(r->role), lines);
}

/* The MDM has the CA key, and a process of its account could read that in spite of any unit. */
static struct ash_error prepare_account(const struct plan *p)
{
	Pb__AgentRole role = p->request->role;
	struct ash_error err = server_select_own_account(role);
	char path[PATH_TEXT];

	snprintf(path, sizeof(path), SERVER_STATE_ROOT "/%s", p->role);
	if (!ash_failed(&err))
		err = server_make_directory(path, 0750);
	if (!ash_failed(&err))
		err = server_give(path, server_account(role), server_account(role), 0750);
	if (!ash_failed(&err) && role == ASH_AGENT_ROLE(GATEWAY))
		err = helper_make_certificate(p->name, p->ip, p->console, server_account(role));
	return ash_failed(&err) ? err
				: SERVER_RUN(SERVER_SYSTEMCTL_MS, "systemctl", "daemon-reload");
}

/* The daemon owns the directory, so the file is reached only through the descriptor that created
 * it. */
static struct ash_error write_state(const struct plan *p, const char *file, const char *text)
{
	char path[PATH_TEXT];
	ash_auto_close int dir = -1, fd = -1;
	struct stat owner;

	snprintf(path, sizeof(path), SERVER_STATE_ROOT "/%s", server_state_name(p->request->role));
	dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	unlinkat(dir, "join-token.new", 0);
	fd = openat(dir, "join-token.new", O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0 || server_write_all(fd, text, strlen(text)) || fstat(dir, &owner) ||
	    fchown(fd, owner.st_uid, owner.st_gid) || fsync(fd) ||
	    renameat(dir, "join-token.new", dir, file))
		return ash_error_make(ASH_E_STATE, "cannot write %s/%s: %s", path, file,
				      strerror(errno));
	return ash_error_ok();
}

/* In the state directory, because an SDS could read an MDM's token in /etc/ashlar. */
static struct ash_error write_token(const struct plan *p)
{
	char text[ASH_TOKEN_TEXT];

	return write_state(p, "join-token", ash_token_format(&p->request->token, text));
}

/* An enrolled daemon gets no new token. An MDM has credentials from its start, and ignores tokens
 * once it is a member. */
static bool takes_token(const struct plan *p)
{
	return p->request->token.kind && (p->request->role == ASH_AGENT_ROLE(MDM) ||
					  !server_has_state(p->request->role, "credentials"));
}

/* A host must not change the SDC under which its volumes are mapped. */
static struct ash_error check_guid(const struct plan *p, const char *written)
{
	const struct helper_request *r = p->request;

	if (!written || strstr(written, r->guid) ||
	    !server_has_state(r->role, ASH_CREDENTIALS_FILE))
		return ash_error_ok();
	return ash_error_make(
		ASH_E_EXISTS,
		"it has the credentials of another SDC; if that is no longer in use, stop %s, and delete the contents of " SERVER_STATE_ROOT
		"/%s",
		p->unit, server_state_name(r->role));
}

/* It always gets the token, which it uses only if its credentials are missing or revoked. */
static struct ash_error enable_optional(const struct plan *p, const char *written)
{
	const struct helper_request *r = p->request;
	ash_auto_free char *mdms = server_setting(server_settings_name(r->role), "ASHLAR_MDM");
	bool changed = !written || strcmp(written, p->summary) != 0 ||
		       (!server_has_state(r->role, ASH_CREDENTIALS_FILE) &&
			strcmp(mdms ?: "", p->mdms) != 0);
	struct ash_error err = check_guid(p, written);

	if (!ash_failed(&err) && r->role == ASH_AGENT_ROLE(SDC))
		err = server_module_run("install");
	if (!ash_failed(&err) && changed)
		err = write_settings(p);
	if (!ash_failed(&err))
		err = server_make_state_dir(server_state_name(r->role), server_account(r->role));
	if (!ash_failed(&err) && *r->guid)
		err = write_state(p, "guid", r->guid);
	if (!ash_failed(&err))
		err = write_token(p);
	if (ash_failed(&err))
		return err;
	if (changed) /* server_enable_unit() reports a failure, with its reason */
		SERVER_RUN(SERVER_SYSTEMCTL_MS, "systemctl", "try-restart", p->unit);
	ash_log(ASH_LOG_NOTICE, "event=enabling unit=%s", p->unit);
	return server_enable_unit(p->unit);
}

/* The cluster is running, so a restore that was only planned here has been applied elsewhere. */
static struct ash_error discard_import(const struct plan *p)
{
	struct ash_error err = SERVER_RUN(SERVER_SYSTEMCTL_MS, "systemctl", "stop", p->unit);

	if (!ash_failed(&err) &&
	    ((unlink(SERVER_STATE_ROOT "/mdm/" ASH_CREDENTIALS_FILE) && errno != ENOENT) ||
	     unlink(SERVER_STATE_ROOT "/mdm/restore")))
		return ash_error_make(ASH_E_STATE, "cannot delete the imported backup: %s",
				      strerror(errno));
	return err;
}

struct ash_error helper_enable(const struct helper_request *r, bool from_root)
{
	struct plan p;
	struct ash_error err = make_plan(r, &p);
	ash_auto_free char *written =
		server_setting(server_settings_name(r->role), SERVER_PLAN_VARIABLE);
	bool fresh = !written;
	/* Until the daemon enrols, it follows a repeated `ashlar join`, or another assignment. */
	bool outdated = !ash_failed(&err) && written && strcmp(written, p.summary) != 0 &&
			!server_has_state(r->role, ASH_CREDENTIALS_FILE);

	if (!ash_failed(&err))
		err = check_request(&p, from_root, fresh);
	if (!ash_failed(&err) && ash_agent_role_is_optional(r->role))
		return enable_optional(&p, written);
	if (!ash_failed(&err) && r->role == ASH_AGENT_ROLE(MDM) && r->token.kind &&
	    server_has_state(r->role, "restore")) {
		err = discard_import(&p);
		outdated = true;
	}
	if (!ash_failed(&err) && fresh && r->role != ASH_AGENT_ROLE(SDS))
		err = prepare_account(&p);
	/* Units hide the MDM's directory only if it exists when they start. */
	if (!ash_failed(&err))
		err = server_make_state_dir("mdm", server_account(ASH_AGENT_ROLE(MDM)));
	if (!ash_failed(&err))
		err = server_make_state_dir(p.role, server_account(r->role));
	if (!ash_failed(&err) && (fresh || outdated))
		err = write_settings(&p);
	if (!ash_failed(&err) && takes_token(&p))
		err = write_token(&p);
	if (!ash_failed(&err) && outdated)
		err = SERVER_RUN(SERVER_SYSTEMCTL_MS, "systemctl", "try-restart", p.unit);
	if (ash_failed(&err))
		return err;
	ash_log(ASH_LOG_NOTICE, "event=enabling unit=%s", p.unit);
	return server_enable_unit(p.unit);
}
