// SPDX-License-Identifier: MIT
#include "cli/server/local.h"

#include <arpa/inet.h>
#include <errno.h>
#include <grp.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <pwd.h>

#include "common/base/clean.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/sock.h"
#include "common/io/host/state_file.h"
#include "common/mgmt/enrol.h"
#include "server/link/run.h"

#define MDM_PORT 6611
#define WORDS_MAX 16
#define MDMS_TEXT 1040
#define AGENT_CREDENTIALS SERVER_AGENT_DIR "/" ASH_CREDENTIALS_FILE

static bool adopts(const struct local_server *s)
{
	return strstr(s->command, "--adopt");
}

struct ash_error local_run(const char *const *argv, json_t **ret_output)
{
	char *words[WORDS_MAX + 1] = {NULL};
	ash_auto_free char *text = NULL;
	size_t bytes = 0;
	FILE *out = open_memstream(&text, &bytes);
	int count, code;

	for (count = 0; argv[count] && count < WORDS_MAX; count++)
		words[count] = ash_xstrdup(argv[count]);
	code = out ? cli_run(count, words, out) : ash_code_exit(ASH_E_INTERNAL);
	if (out)
		fclose(out);
	while (count--)
		free(words[count]);
	if (ret_output)
		*ret_output = text ? json_loads(text, 0, NULL) : NULL;
	return code ? ash_error_make(ASH_E_STATE, "`ashlar %s %s` failed", argv[2], argv[3])
		    : ash_error_ok();
}

/* ---------------------------------------------------------------- the host */

static const char *text_of(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

static struct ash_error check_host(bool client)
{
	json_auto_t *report = NULL;
	const json_t *check;
	struct ash_error err;
	size_t i;

	if (geteuid())
		return ash_error_make(ASH_E_DENIED, "run this command as root");
	if (access("/run/systemd/system", F_OK) || !getpwnam(SERVER_AGENT_ACCOUNT))
		return ash_error_make(ASH_E_STATE, "this command needs systemd, and the package "
						   "ashlar or ashlar-agent");
	if (!access(LOCAL_RESET_MARKER, F_OK))
		return ash_error_make(ASH_E_STATE,
				      "a reset was interrupted; run `ashlar reset` again");
	err = client ? LOCAL_RUN(&report, "host", "check", "--role=vhost", "--role=nbd")
		     : LOCAL_RUN(&report, "host", "check", "--role=sds", "--role=mdm",
				 "--role=gateway");
	json_array_foreach(json_object_get(report, "checks"), i, check)
	{
		if (strcmp(text_of(check, "state"), "ok") != 0)
			fprintf(stderr, "ashlar: %s: %s; %s\n", text_of(check, "state"),
				text_of(check, "detail"), text_of(check, "remedy"));
	}
	return err;
}

static struct ash_error check_client(const struct local_server *s)
{
	if (server_has_state(ASH_AGENT_ROLE(SDS), "uuid") ||
	    server_has_state(ASH_AGENT_ROLE(MDM), "identity"))
		return ash_error_make(
			ASH_E_EXISTS,
			"this host has an SDS or MDM, so it needs a token of kind server");
	for (unsigned role = 0; role < ASH_AGENT_ROLES; role++) {
		struct ash_error err = ash_host_role_includes(s->host_role, role)
					       ? server_check_unused(role)
					       : ash_error_ok();

		if (ash_failed(&err))
			return ash_error_make(
				ASH_E_EXISTS,
				"%.300s; to keep that client and add only the agent, run `ashlar join --adopt TOKEN`; to drop it, see \"Starting afresh\" in attaching/joining.md",
				err.message);
	}
	return ash_error_ok();
}

static struct ash_error check_daemons(const struct local_server *s)
{
	for (unsigned role = ASH_AGENT_ROLE(SDS); ash_agent_role_kind(role); role++) {
		struct ash_credentials *c = adopts(s) ? server_daemon_credentials(role) : NULL;
		struct ash_error err = adopts(s) ? ash_error_ok() : server_check_unused(role);

		ash_credentials_free(c);
		if (c)
			return err;
		if (ash_failed(&err))
			return ash_error_make(
				ASH_E_EXISTS,
				"%.300s; to add an agent to a server of an existing "
				"cluster, run `ashlar join --adopt TOKEN`; to start afresh, run `ashlar reset`",
				err.message);
	}
	if (!adopts(s))
		return ash_error_ok();
	return ash_error_make(
		ASH_E_NOT_FOUND,
		"no SDS, MDM or gateway of a secure cluster has its credentials in %s",
		SERVER_STATE_ROOT);
}

/* ---------------------------------------------------------------- name and address */

static bool address_text(const struct sockaddr *address, char ip[SERVER_HOST_TEXT])
{
	socklen_t bytes = address->sa_family == AF_INET ? sizeof(struct sockaddr_in)
							: sizeof(struct sockaddr_in6);

	/* Link-local addresses have a scope. */
	return (address->sa_family == AF_INET || address->sa_family == AF_INET6) &&
	       !getnameinfo(address, bytes, ip, SERVER_HOST_TEXT, NULL, 0, NI_NUMERICHOST) &&
	       !strchr(ip, '%');
}

/* IPv6 counts only on a host without IPv4. */
static struct ash_error find_only_address(char ret_ip[SERVER_HOST_TEXT])
{
	char ip[SERVER_HOST_TEXT], all[300] = "";
	struct ifaddrs *list = NULL;
	unsigned count = 0;

	getifaddrs(&list);
	for (int pass = 0; pass < 2 && !count; pass++) {
		for (const struct ifaddrs *i = list; i; i = i->ifa_next) {
			if (!i->ifa_addr || i->ifa_addr->sa_family != (pass ? AF_INET6 : AF_INET) ||
			    (i->ifa_flags & (IFF_UP | IFF_LOOPBACK)) != IFF_UP ||
			    !address_text(i->ifa_addr, ip))
				continue;
			snprintf(all + strlen(all), sizeof(all) - strlen(all), " %s", ip);
			memcpy(ret_ip, ip, sizeof(ip));
			count++;
		}
	}
	freeifaddrs(list);
	if (count == 1)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_USAGE,
		"give the address of the storage network as --address; this host has:%s",
		count ? all : " none");
}

/* Connecting a UDP socket sends nothing. */
static struct ash_error route_to_first(const char *mdms, char ret_ip[SERVER_HOST_TEXT])
{
	struct sockaddr_storage address = {0};
	struct ash_error err = ash_error_ok();
	ash_auto_close int fd = -1;
	struct ash_endpoint at;
	char first[256];
	socklen_t bytes;

	snprintf(first, sizeof(first), "%.*s", (int)strcspn(mdms, ","), mdms);
	if (ash_endpoint_parse(first, MDM_PORT, &at, &err))
		return err;
	bytes = ash_sock_address(&at, &address);
	fd = socket(address.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0 || connect(fd, (struct sockaddr *)&address, bytes) ||
	    getsockname(fd, (struct sockaddr *)&address, &bytes) ||
	    !address_text((struct sockaddr *)&address, ret_ip))
		return ash_error_make(ASH_E_UNREACHABLE, "this host has no route to %s", first);
	return err;
}

static struct ash_error find_route(const char *mdms, char ret_ip[SERVER_HOST_TEXT])
{
	struct ash_error err = route_to_first(mdms, ret_ip);

	for (const char *at = strchr(mdms, ','); at && ash_failed(&err); at = strchr(at + 1, ','))
		err = route_to_first(at + 1, ret_ip);
	return err;
}

static struct ash_error check_address(const char *ip)
{
	char host[SERVER_HOST_TEXT];
	struct ash_endpoint at;
	struct ash_error err;

	if (!server_host_text(ip, host) || !ip[strspn(ip, "0.:")] ||
	    ash_endpoint_parse_numeric(host, MDM_PORT, &at, &err) || ash_sock_check_local(&at))
		return ash_error_make(ASH_E_USAGE, "--address %.60s is no IP address of this host",
				      ip);
	return ash_error_ok();
}

static struct ash_error describe_new(const struct cli_args *a, struct local_server *s,
				     const char *name, const char *mdms)
{
	char host[HOST_NAME_MAX + 1] = "";
	struct ash_error err;

	gethostname(host, sizeof(host) - 1);
	snprintf(s->name, sizeof(s->name), "%.63s", *name ? name : host);
	snprintf(s->ip, sizeof(s->ip), "%s", cli_text(a, "address"));
	if (*s->ip)
		err = check_address(cli_text(a, "address"));
	else
		err = mdms ? find_route(mdms, s->ip) : find_only_address(s->ip);
	if (ash_failed(&err))
		return err;
	if (mdms)
		snprintf(s->mdms, sizeof(s->mdms), "%s", mdms);
	else
		snprintf(s->mdms, sizeof(s->mdms), "%s:%d", server_host_text(s->ip, host),
			 MDM_PORT);
	if (!server_is_address_list(s->mdms))
		return ash_error_make(ASH_E_INVALID, "the addresses of the MDMs are malformed");
	return ash_name_check("server", s->name);
}

static bool is_listed(const char *list, const char *address)
{
	size_t length = strlen(address);

	for (const char *at = list; at; at = strchr(at, ',') ? strchr(at, ',') + 1 : NULL)
		if (!strncmp(at, address, length) && (!at[length] || at[length] == ','))
			return true;
	return false;
}

/* Appends what is new, as far as it fits. */
static void add_mdms(struct local_server *s, const char *mdms)
{
	ash_auto_free char *copy = ash_xstrdup(mdms);
	char *rest = server_is_address_list(mdms) ? copy : NULL, *address;

	while ((address = strsep(&rest, ","))) {
		size_t used = strlen(s->mdms);

		if (!is_listed(s->mdms, address) && used + strlen(address) + 1 < sizeof(s->mdms))
			snprintf(s->mdms + used, sizeof(s->mdms) - used, ",%s", address);
	}
}

/* The server's address and the MDMs may have changed since the last `ashlar join`. */
static struct ash_error rejoin(const struct cli_args *a, struct local_server *s, const char *mdms)
{
	if (!server_is_address_list(mdms))
		return ash_error_make(ASH_E_INVALID, "the addresses of the MDMs are malformed");
	memcpy(s->former_mdms, s->mdms, sizeof(s->mdms));
	snprintf(s->mdms, sizeof(s->mdms), "%s", mdms);
	if (!cli_given(a, "address"))
		return ash_error_ok();
	snprintf(s->ip, sizeof(s->ip), "%s", cli_text(a, "address"));
	return check_address(cli_text(a, "address"));
}

static Pb__Reply *call_as(const struct cli_args *a, const struct local_server *s,
			  const struct ash_credentials *as, Pb__Request *req,
			  struct ash_error *ret_err);

/* Only an accepted server can enable a role. */
static struct ash_error refuse_client_token(const struct cli_args *a, struct local_server *s)
{
	struct cli_args step = cli_step(a, LOCAL_STEP_S / 6);
	struct ash_error err = ash_error_ok();
	struct ash_credentials *c = ash_credentials_load(AGENT_CREDENTIALS, &err);
	Pb__WhoAmI body = PB__WHO_AM_I__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	req.r_case = PB__REQUEST__R_WHO_AM_I;
	req.who_am_i = &body;
	if (c && server_setting_copy("agent", "ASHLAR_MDM", s->mdms, sizeof(s->mdms)))
		ash_pb_free(call_as(&step, s, c, &req, &err));
	ash_credentials_free(c);
	if (err.code == ASH_E_DENIED || err.code == ASH_E_NOT_FOUND)
		return ash_error_make(
			ASH_E_EXISTS,
			"this host has joined as a server, and was forgotten since; to start afresh, run `ashlar reset`");
	return ash_error_make(
		ASH_E_EXISTS,
		"this host has already joined as a server; once it is accepted, to attach volumes here, run `ashlar server enable client`. If it is not meant to be a server, first run `ashlar server remove %s` on an MDM host, and `ashlar reset` here",
		s->name);
}

/* The SDS has enrolled under a CA that the agent does not know, or the agent has no key. */
static bool agent_is_disowned(void)
{
	struct ash_credentials *sds = server_daemon_credentials(ASH_AGENT_ROLE(SDS));
	struct ash_credentials *own =
		ash_credentials_load(AGENT_CREDENTIALS, &(struct ash_error){0});
	bool disowned = sds != NULL;

	for (size_t i = 0; sds && own && i < own->authorities; i++)
		disowned &= !ash_der_equal(&own->authority[i], &sds->authority[sds->issuer]);
	ash_credentials_free(sds);
	ash_credentials_free(own);
	return disowned;
}

struct ash_error local_prepare(const struct cli_args *a, struct local_server *s, const char *name,
			       const char *mdms)
{
	struct ash_error err = check_host(s->client);
	char marker[64];

	if (ash_failed(&err))
		return err;
	s->resumes = server_setting_copy("agent", "ASHLAR_SERVER_NAME", s->name, sizeof(s->name));
	if (!s->resumes) {
		err = s->client ? check_client(s) : check_daemons(s);
		return ash_failed(&err) ? err : describe_new(a, s, name, mdms);
	}
	if (s->client && !server_is_client())
		return refuse_client_token(a, s);
	if (!s->client && server_is_client())
		return ash_error_make(
			ASH_E_EXISTS,
			"this host has already joined as a client; to start afresh, run `ashlar reset`");
	snprintf(marker, sizeof(marker), SERVER_COMMAND_MARKER, s->command);
	/* After a restore without keys, a server returns as what it was. */
	if (adopts(s) && !s->client && !server_settings_have("agent", marker) &&
	    agent_is_disowned())
		s->command = "join";
	else if (!server_settings_have("agent", marker) && (!mdms || adopts(s)))
		return ash_error_make(
			ASH_E_EXISTS,
			"this server has already joined a cluster; to start afresh, run `ashlar reset`");
	if (!server_setting_copy("agent", "ASHLAR_SERVER_ADDRESS", s->ip, sizeof(s->ip)) ||
	    !server_setting_copy("agent", "ASHLAR_MDM", s->mdms, sizeof(s->mdms)))
		return ash_error_make(ASH_E_STATE, "the settings of ashlar-agent are incomplete");
	if ((*name && strcmp(name, s->name) != 0) ||
	    (!mdms && cli_given(a, "address") && strcmp(cli_text(a, "address"), s->ip) != 0))
		return ash_error_make(ASH_E_EXISTS, "this server is already set up as \"%s\" at %s",
				      s->name, s->ip);
	if (server_settings_have("agent", SERVER_ADOPTED_MARKER))
		s->command = "join --adopt";
	return mdms ? rejoin(a, s, mdms) : err;
}

struct ash_error local_record(const struct local_server *s, const struct ash_token *token)
{
	const char *const settings[][2] = {{"ASHLAR_MDM", s->mdms},
					   {"ASHLAR_SERVER_ADDRESS", s->ip},
					   {SERVER_CA_VARIABLE, token->ca_fingerprint}};
	struct ash_error err;
	char lines[1024] = "";

	for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++) {
		ash_auto_free char *old = server_setting("agent", settings[i][0]);

		if (!old || strcmp(old, settings[i][1]) != 0)
			snprintf(lines + strlen(lines), sizeof(lines) - strlen(lines), "%s=%s\n",
				 settings[i][0], settings[i][1]);
	}
	if (!*lines)
		return ash_error_ok();
	err = server_settings_append("agent", lines);
	return ash_failed(&err) ? err
				: SERVER_RUN(SERVER_SYSTEMCTL_MS, "systemctl", "try-restart",
					     "ashlar-agent.service");
}

struct ash_error local_configure(struct local_server *s)
{
	struct ash_error err = ash_error_ok();
	char lines[1024];

	snprintf(lines, sizeof(lines),
		 SERVER_COMMAND_MARKER
		 "ASHLAR_SERVER_NAME=%s\nASHLAR_SERVER_ADDRESS=%s\nASHLAR_MDM=%s\n%s",
		 s->command, s->name, s->ip, s->mdms, s->client ? SERVER_CLIENT_MARKER : "");
	if (!s->resumes)
		err = server_settings_append("agent", lines);
	snprintf(lines, sizeof(lines), SERVER_CONSOLE_VARIABLE "=%s\n", s->console);
	if (!ash_failed(&err) && *s->console)
		err = server_settings_append("agent", lines);
	s->resumes = true;
	return ash_failed(&err) ? err : server_enable_unit("ashlar-helper.socket");
}

struct ash_error local_start_agent(void)
{
	return server_enable_unit("ashlar-agent.service");
}

/* ---------------------------------------------------------------- enrolling */

/* A hash, because the machine id is confidential. */
static struct ash_error machine_uuid(uint8_t ret_uuid[16])
{
	const struct ash_state_dir etc = {.path = "/etc", .flag = ""};
	char text[96] = "ashlar-server ";
	size_t prefix = strlen(text);
	uint8_t digest[ASH_DIGEST_BYTES];

	if (ash_state_read(&etc, "machine-id", text + prefix, sizeof(text) - prefix).code ||
	    strspn(text + prefix, "0123456789abcdef") != 32)
		return ash_error_make(ASH_E_STATE, "/etc/machine-id is missing or empty; run "
						   "`systemd-machine-id-setup`");
	ash_crypto_sha256(text, prefix + 32, digest);
	memcpy(ret_uuid, digest, 16);
	return ash_error_ok();
}

static const char *all_mdms(const struct local_server *s, char text[MDMS_TEXT])
{
	snprintf(text, MDMS_TEXT, "%s%s%s", s->mdms, *s->former_mdms ? "," : "", s->former_mdms);
	return text;
}

static Pb__Reply *call_as(const struct cli_args *a, const struct local_server *s,
			  const struct ash_credentials *as, Pb__Request *req,
			  struct ash_error *ret_err)
{
	char mdms[MDMS_TEXT];
	const struct ash_mgmt_opts opts = {
		.mdms = all_mdms(s, mdms), .role = "cli", .name = "ashlar", .own = as};

	*ret_err = ash_error_ok();
	return cli_call(&opts, req, false, a->timeout_ms, ret_err);
}

/* A token names the MDMs of its time, and the reply those of today. */
static struct ash_error send_as(const struct cli_args *a, struct local_server *s,
				const struct ash_credentials *as, Pb__AgentRequest *body)
{
	Pb__Request req = PB__REQUEST__INIT;
	cli_auto_reply Pb__Reply *reply = NULL;
	struct ash_error err;

	req.r_case = PB__REQUEST__R_AGENT;
	req.agent = body;
	reply = call_as(a, s, as, &req, &err);
	if (reply && reply->r_case == PB__REPLY__R_AGENT)
		for (size_t i = 0; i < reply->agent->n_mdm_addresses; i++)
			add_mdms(s, reply->agent->mdm_addresses[i]);
	return err;
}

static struct ash_error authenticate(const struct cli_args *a, const struct local_server *s,
				     const struct ash_credentials *c)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__WhoAmI body = PB__WHO_AM_I__INIT;
	struct ash_error err;

	req.r_case = PB__REQUEST__R_WHO_AM_I;
	req.who_am_i = &body;
	ash_pb_free(call_as(a, s, c, &req, &err));
	return err;
}

/* A daemon of another cluster, or one that was removed from this one, could not be set up. */
static struct ash_error check_enrolled(const struct cli_args *a, const struct local_server *s,
				       const struct ash_token *token, Pb__AgentRole role)
{
	struct ash_credentials *c = server_daemon_credentials(role);
	const char *name = ash_agent_role_name(role);
	struct ash_error err = ash_error_ok();

	if (c && token->kind && !server_credentials_trust(c, token->ca_fingerprint))
		err = ash_error_make(ASH_E_DENIED,
				     "the token is of another cluster or CA, so try a new one");
	else if (c)
		err = authenticate(a, s, c);
	ash_credentials_free(c);
	if (err.code != ASH_E_DENIED)
		return err;
	return ash_error_make(
		ASH_E_EXISTS,
		"the credentials of this server's ashlar-%s do not fit: %.150s; if that daemon was "
		"removed from its cluster, run `systemctl disable --now ashlar-%s`, delete the "
		"contents of " SERVER_STATE_ROOT
		"/%s, and repeat the command. To start afresh with the whole server, run `ashlar reset`",
		name, err.message, name, name);
}

static struct ash_error announce(const struct cli_args *a, struct local_server *s,
				 const struct ash_holder *h, const struct ash_token *token)
{
	Pb__AgentRequest body = PB__AGENT_REQUEST__INIT;
	struct ash_error err;
	struct ash_credentials *c = ash_holder_load(h, &err);

	if (!c)
		return err;
	body.op = PB__AGENT_OP__AGENT_JOIN;
	body.address = s->ip;
	body.adopted = adopts(s);
	body.host_role = s->host_role;
	memcpy(s->key, c->identity.key, sizeof(s->key));
	if (memcmp(c->identity.uuid, h->identity.uuid, 16) != 0)
		err = ash_error_make(ASH_E_EXISTS, "%s was copied from another machine; delete it",
				     AGENT_CREDENTIALS);
	else if (c->identity.kind != h->identity.kind)
		err = ash_error_make(ASH_E_DENIED, "the credentials are of another kind");
	else if (token->kind && !server_credentials_trust(c, token->ca_fingerprint))
		err = ash_error_make(ASH_E_DENIED, "the MDM's CA is not that of the token");
	else
		err = send_as(a, s, c, &body);
	/* A token may name the server. The name goes into root's settings. */
	if (!ash_failed(&err))
		err = ash_name_check("server", c->identity.name);
	if (!ash_failed(&err) && !s->resumes)
		memcpy(s->name, c->identity.name, sizeof(s->name));
	ash_credentials_free(c);
	return err;
}

/* A client's credentials determine its cluster and its name until that cluster refuses them. */
static struct ash_error check_same_client(const struct cli_args *a, const struct local_server *s,
					  const struct ash_holder *h, const struct ash_token *token)
{
	struct local_server former = {0};
	struct ash_error err;
	struct ash_credentials *c = ash_holder_load(h, &err);

	if (!c)
		return ash_error_ok();
	err = ash_error_ok();
	memcpy(former.mdms, s->former_mdms, sizeof(former.mdms));
	if (s->resumes && !server_credentials_trust(c, token->ca_fingerprint) &&
	    authenticate(a, &former, c).code != ASH_E_DENIED)
		err = ash_error_make(
			ASH_E_EXISTS,
			"this host has already joined, and the token is of another cluster or CA; use a new token of its cluster, or see \"Starting afresh\" in attaching/joining.md");
	if (!s->resumes && cli_given(a, "name") && strcmp(s->name, c->identity.name) != 0 &&
	    !authenticate(a, s, c).code)
		err = ash_error_make(
			ASH_E_EXISTS,
			"an earlier attempt enrolled this host as \"%s\"; omit --name, or run `ashlar server forget %s` on an MDM host and use a new token",
			c->identity.name, c->identity.name);
	ash_credentials_free(c);
	return err;
}

static bool is_other_token(const struct ash_credentials *c, const struct ash_token *token)
{
	uint8_t hash[ASH_DIGEST_BYTES];

	ash_crypto_sha256(token->secret, sizeof(token->secret), hash);
	return server_credentials_trust(c, token->ca_fingerprint) &&
	       memcmp(hash, c->token, sizeof(hash)) != 0;
}

/* Only the MDM knows a token's name and tenant, and it applies them only at an enrolment. */
static struct ash_error apply_new_token(const struct cli_args *a, const struct local_server *s,
					const struct ash_holder *h, const struct ash_token *token)
{
	struct ash_error err = ash_error_ok();
	struct ash_credentials *c = ash_holder_load(h, &(struct ash_error){0});
	bool is_new = c && !ash_holder_is_other_node(h, c) && is_other_token(c, token);

	if (is_new && !s->resumes)
		err = ash_holder_enrol(h, token);
	else if (is_new && !authenticate(a, s, c).code)
		fputs("ashlar: warning: the token is not used, because this host has already joined; it keeps its name and tenant\n",
		      stderr);
	if (is_new && err.code == ASH_E_DENIED && !authenticate(a, s, c).code)
		err = ash_error_make(
			ASH_E_EXISTS,
			"an earlier attempt enrolled this host as \"%s\" with another token; use that token, or first run `ashlar server forget %s` on an MDM host",
			c->identity.name, c->identity.name);
	ash_credentials_free(c);
	return err;
}

static struct ash_error enrol(const struct cli_args *a, struct local_server *s,
			      const struct ash_token *token)
{
	struct ash_holder h = {.identity.kind = s->client ? ASH_ID_CLIENT : ASH_ID_SERVER,
			       .path = AGENT_CREDENTIALS,
			       .timeout_ms = a->timeout_ms};
	struct ash_error err = machine_uuid(h.identity.uuid);

	memcpy(h.identity.name, s->name, sizeof(s->name));
	all_mdms(s, h.mdms);
	if (!ash_failed(&err) && s->client)
		err = check_same_client(a, s, &h, token);
	if (!ash_failed(&err) && s->client)
		err = apply_new_token(a, s, &h, token);
	if (ash_failed(&err))
		return err;
	err = announce(a, s, &h, token);
	if (err.code != ASH_E_NOT_FOUND && err.code != ASH_E_DENIED)
		return err;
	err = ash_holder_enrol(&h, token);
	if (!ash_failed(&err)) /* they may be another cluster's */
		unlink(SERVER_AGENT_DIR "/" SERVER_MEMBERS_FILE);
	return ash_failed(&err) ? err : announce(a, s, &h, token);
}

/* The agent owns its directory, so root's rights must not reach what its links point to. */
static struct ash_error enrol_as_agent(const struct cli_args *a, struct local_server *s,
				       const struct ash_token *token)
{
	struct ash_error err = server_make_state_dir("server", SERVER_AGENT_ACCOUNT);
	const struct passwd *agent = getpwnam(SERVER_AGENT_ACCOUNT);
	gid_t group = getegid();

	if (ash_failed(&err))
		return err;
	if (!agent || setgroups(0, NULL) || setegid(agent->pw_gid) || seteuid(agent->pw_uid))
		return ash_error_make(ASH_E_STATE, "cannot act as %s: %s", SERVER_AGENT_ACCOUNT,
				      strerror(errno));
	err = enrol(a, s, token);
	if (seteuid(0) || setegid(group))
		return ash_error_make(ASH_E_INTERNAL, "cannot become root again: %s",
				      strerror(errno));
	return err;
}

static struct ash_error claim_server(const struct cli_args *a, struct local_server *s,
				     const struct ash_token *token, Pb__AgentRole role,
				     const struct ash_credentials *c)
{
	Pb__AgentRequest claim = PB__AGENT_REQUEST__INIT;
	struct ash_error err;

	claim.op = PB__AGENT_OP__AGENT_CLAIM;
	claim.key = (ProtobufCBinaryData){sizeof(s->key), s->key};
	err = send_as(a, s, c, &claim);
	/* A removed MDM is revoked only after it has left Raft, perhaps since the first check. */
	if (err.code == ASH_E_DENIED) {
		struct ash_error unfit = check_enrolled(a, s, token, role);

		if (unfit.code == ASH_E_EXISTS)
			return unfit;
	}
	if (ash_failed(&err))
		ash_error_wrap(&err,
			       "with the credentials of ashlar-%s: ", ash_agent_role_name(role));
	return err;
}

Pb__Reply *local_own_status(const struct cli_args *a, const struct local_server *s,
			    struct ash_error *ret_err)
{
	struct ash_credentials *c = ash_credentials_load(AGENT_CREDENTIALS, ret_err);
	Pb__AgentRequest body = PB__AGENT_REQUEST__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Reply *reply;

	body.op = PB__AGENT_OP__AGENT_JOIN;
	body.address = (char *)s->ip;
	req.r_case = PB__REQUEST__R_AGENT;
	req.agent = &body;
	reply = c ? call_as(a, s, c, &req, ret_err) : NULL;
	ash_credentials_free(c);
	if (!reply || (reply->r_case == PB__REPLY__R_AGENT && reply->agent->own))
		return reply;
	*ret_err = ash_error_make(ASH_E_UNREACHABLE, "the MDM sent no status; repeat the command");
	ash_pb_free(reply);
	return NULL;
}

/* A gateway holds no data. If the SDS is of the token's cluster, it need not keep the agent out. */
static bool is_stale_gateway(Pb__AgentRole role, const struct ash_token *token)
{
	struct ash_credentials *sds = server_daemon_credentials(ASH_AGENT_ROLE(SDS));
	struct ash_credentials *c =
		role == ASH_AGENT_ROLE(GATEWAY) ? server_daemon_credentials(role) : NULL;
	bool stale = c && sds && server_credentials_trust(sds, token->ca_fingerprint) &&
		     !server_credentials_trust(c, token->ca_fingerprint);

	ash_credentials_free(sds);
	ash_credentials_free(c);
	return stale;
}

struct ash_error local_register(const struct cli_args *a, struct local_server *s,
				const struct ash_token *token)
{
	struct ash_error err = ash_error_ok();

	if (s->client)
		return enrol_as_agent(a, s, token);
	for (unsigned role = ASH_AGENT_ROLE(SDS); ash_agent_role_kind(role) && !ash_failed(&err);
	     role++)
		if (!is_stale_gateway(role, token))
			err = check_enrolled(a, s, token, role);
	if (!ash_failed(&err))
		err = enrol_as_agent(a, s, token);
	for (unsigned role = ASH_AGENT_ROLE(SDS); ash_agent_role_kind(role) && !ash_failed(&err);
	     role++) {
		struct ash_credentials *c = server_daemon_credentials(role);

		if (c && is_stale_gateway(role, token))
			fprintf(stderr,
				"ashlar: warning: the gateway has the credentials of a former CA; delete " SERVER_STATE_ROOT
				"/gateway/credentials, and run `ashlar token create --kind gateway --name %s | ashlar token install`\n",
				s->name);
		else if (c)
			err = claim_server(a, s, token, role, c);
		ash_credentials_free(c);
	}
	return err;
}
