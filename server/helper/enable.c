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
#include "server/link/run.h"
#include "server/link/settings.h"

#define GATEWAY_ACCOUNT "ashlar-gateway"
#define GATEWAY_DROP_INS "/etc/systemd/system/ashlar-gateway.service.d"
#define PATH_TEXT 96

struct plan {
	const struct helper_request *request;
	const char *role, *variable, *account;
	char name[ASH_NAME_MAX + 1], ip[SERVER_HOST_TEXT], host[SERVER_HOST_TEXT], mdms[512];
	char marker[80];
};

static struct ash_error make_plan(const struct helper_request *r, struct plan *p)
{
	p->request = r;
	p->role = ash_agent_role_name(r->role);
	p->variable = server_flags_variable(r->role);
	p->account = r->role == ASH_AGENT_ROLE(GATEWAY) ? GATEWAY_ACCOUNT : "ashlar";
	snprintf(p->marker, sizeof(p->marker), "# Written by ashlar-helper for the role %s.\n",
		 r->tie_breaker ? "tie-breaker" : p->role);
	if (!server_setting_copy("agent", "ASHLAR_SERVER_NAME", p->name, sizeof(p->name)) ||
	    !server_setting_copy("agent", "ASHLAR_SERVER_ADDRESS", p->ip, sizeof(p->ip)) ||
	    !server_setting_copy("agent", "ASHLAR_MDM", p->mdms, sizeof(p->mdms)) ||
	    ash_name_check("server", p->name).code || !server_host_text(p->ip, p->host) ||
	    !server_is_address_list(p->mdms))
		return ash_error_make(ASH_E_STATE, "this server has no valid name and address; run "
						   "`ashlar init` or `ashlar join TOKEN` on it");
	return ash_error_ok();
}

static struct ash_error write_settings(const struct plan *p)
{
	const struct helper_request *r = p->request;
	char lines[1024];

	/* The SDS can write every disk, so the request has no say in which MDMs it obeys. */
	if (r->role == ASH_AGENT_ROLE(SDS))
		snprintf(lines, sizeof(lines), "%sASHLAR_MDM=%s\n%s=\"--name %s --listen %s\"\n",
			 p->marker, p->mdms, p->variable, p->name, p->host);
	else if (r->role == ASH_AGENT_ROLE(MDM))
		snprintf(lines, sizeof(lines), "%s%s=\"--name %s --listen %s --raft %s%s\"\n",
			 p->marker, p->variable, p->name, p->host, p->host,
			 r->tie_breaker ? " --tie-breaker" : "");
	else
		snprintf(
			lines, sizeof(lines),
			"%sASHLAR_MDM=%s\n%s=\"--listen %s:443 --tls-cert %s --tls-key %s/key.pem\"\n",
			p->marker, r->token.mdms, p->variable, p->host, SERVER_GATEWAY_CERTIFICATE,
			SERVER_GATEWAY_TLS_DIR);
	return server_settings_append(p->role, lines);
}

/* A drop-in, so that the packaged unit keeps the account of existing installations. */
static struct ash_error prepare_gateway(const struct plan *p)
{
	struct ash_error err = server_make_directory(GATEWAY_DROP_INS, 0755);

	if (!ash_failed(&err))
		err = server_write_file(GATEWAY_DROP_INS "/account.conf",
					"[Service]\nUser=" GATEWAY_ACCOUNT
					"\nGroup=" GATEWAY_ACCOUNT "\n",
					"root", 0644);
	if (!ash_failed(&err))
		err = helper_make_certificate(p->name, p->ip, GATEWAY_ACCOUNT);
	return ash_failed(&err) ? err
				: SERVER_RUN(SERVER_SYSTEMCTL_MS, "systemctl", "daemon-reload");
}

/*
 * In the state directory, because an SDS could read an MDM's token in /etc/ashlar. The daemon owns
 * the directory, so the file is only ever reached through the descriptor that created it.
 */
static struct ash_error write_token(const struct plan *p)
{
	char path[PATH_TEXT], text[ASH_TOKEN_TEXT];
	ash_auto_close int dir = -1, fd = -1;
	struct stat owner;

	snprintf(path, sizeof(path), SERVER_STATE_ROOT "/%s", p->role);
	ash_token_format(&p->request->token, text);
	dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	unlinkat(dir, "join-token.new", 0);
	fd = openat(dir, "join-token.new", O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0 || server_write_all(fd, text, strlen(text)) || fstat(dir, &owner) ||
	    fchown(fd, owner.st_uid, owner.st_gid) || fsync(fd) ||
	    renameat(dir, "join-token.new", dir, "join-token"))
		return ash_error_make(ASH_E_STATE, "cannot write the join token to %s: %s", path,
				      strerror(errno));
	return ash_error_ok();
}

/* An enrolled daemon gets no new token. An MDM has credentials from its start, and ignores tokens
 * once it is a member. */
static bool takes_token(const struct plan *p)
{
	return p->request->token.kind && (p->request->role == ASH_AGENT_ROLE(MDM) ||
					  !server_has_state(p->request->role, "credentials"));
}

struct ash_error helper_enable(const struct helper_request *r)
{
	struct plan p;
	struct ash_error err = make_plan(r, &p);
	bool fresh = !server_settings_have(p.role, p.marker);
	char unit[PATH_TEXT];

	if (!ash_failed(&err) && fresh)
		err = server_check_unused(r->role);
	/* Units hide the MDM's directory only if it exists when they start. */
	if (!ash_failed(&err))
		err = server_make_state_dir("mdm", "ashlar");
	if (!ash_failed(&err))
		err = server_make_state_dir(p.role, p.account);
	if (!ash_failed(&err) && fresh && r->role == ASH_AGENT_ROLE(GATEWAY))
		err = prepare_gateway(&p);
	if (!ash_failed(&err) && fresh)
		err = write_settings(&p);
	if (!ash_failed(&err) && takes_token(&p))
		err = write_token(&p);
	if (ash_failed(&err))
		return err;
	snprintf(unit, sizeof(unit), "ashlar-%s.service", p.role);
	ash_log(ASH_LOG_NOTICE, "event=enabling unit=%s", unit);
	return server_enable_unit(unit);
}
