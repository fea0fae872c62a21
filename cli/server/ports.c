// SPDX-License-Identifier: MIT
/* The ports of the daemons that `ashlar init` and `ashlar join` set up. */
#include "cli/server/local.h"
#include "common/base/clean.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/sock.h"

#define HTTPS_PORT 443

/* The value of --listen in the gateway's settings. */
static bool read_console(struct ash_endpoint *ret_at)
{
	ash_auto_free char *flags = server_setting("gateway", "ASHLAR_GATEWAY_FLAGS");
	char *value = flags ? strstr(flags, "--listen") : NULL;
	struct ash_error err;

	if (!value)
		return false;
	value += strlen("--listen");
	value += strspn(value, " =");
	return !ash_endpoint_parse(strsep(&value, " "), 4443, ret_at, &err);
}

void local_console_url(const struct local_server *s, char *url, size_t room)
{
	struct ash_endpoint at = {.port = HTTPS_PORT};
	char host[64] = "", port[8] = "";

	if (read_console(&at)) {
		ash_endpoint_text(&at, host, sizeof(host));
		*strrchr(host, ':') = '\0';
	}
	if (!host[strspn(host, "0.:[]")])
		server_host_text(s->ip, host);
	if (at.port != HTTPS_PORT)
		snprintf(port, sizeof(port), ":%u", at.port);
	snprintf(url, room, "https://%s%s/", host, port);
}

static struct ash_error try_port(const char *host, uint16_t port, const char *user,
				 const char *advice)
{
	ash_auto_close int fd = -1;
	struct ash_endpoint at;
	struct ash_error err;
	char text[64];

	if (ash_endpoint_parse_numeric(host, port, &at, &err))
		return err;
	fd = ash_sock_listen(&at, &port, &err);
	if (fd >= 0)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_IN_USE,
		"%s cannot listen on %s: %s; free the port (`ss -ltnp` shows its user)%s", user,
		ash_endpoint_text(&at, text, sizeof(text)), strerror(-fd), advice);
}

static struct ash_error read_option(const struct cli_args *a, struct local_server *s)
{
	ash_auto_free char *earlier = server_setting("agent", SERVER_CONSOLE_VARIABLE);
	struct ash_endpoint at;
	struct ash_error err;
	char text[64];

	if (ash_endpoint_parse_numeric(cli_text(a, "console-listen"), HTTPS_PORT, &at, &err) ||
	    !at.port)
		return ash_error_make(
			ASH_E_USAGE,
			"--console-listen %.60s: give IP or IP:PORT, such as 0.0.0.0:8443",
			cli_text(a, "console-listen"));
	snprintf(s->console, sizeof(s->console), "%.55s",
		 ash_endpoint_text(&at, text, sizeof(text)));
	if (read_console(&at) && (!earlier || strcmp(earlier, s->console) != 0))
		return ash_error_make(
			ASH_E_EXISTS,
			"the console is already set up; change --listen in /etc/default/ashlar-gateway*, and restart ashlar-gateway");
	return ash_error_ok();
}

struct ash_error local_check_ports(const struct cli_args *a, struct local_server *s, bool first)
{
	struct ash_error err = cli_given(a, "console-listen") ? read_option(a, s) : ash_error_ok();
	char host[SERVER_HOST_TEXT];

	if (ash_failed(&err) || s->resumes)
		return err;
	err = try_port(server_host_text(s->ip, host), 7072, "the SDS", "");
	if (ash_failed(&err))
		return err;
	err = try_port(host, 6611, "the MDM", "");
	if (!ash_failed(&err))
		err = try_port(host, 9011, "the MDM", "");
	if (!ash_failed(&err))
		err = try_port(*s->console ? s->console : host, HTTPS_PORT, "the console",
			       ", or choose another with --console-listen");
	if (first || *s->console || !ash_failed(&err))
		return err;
	/* A server that joins may never get an MDM or a gateway. */
	cli_line(stderr, "ashlar: warning: ", err.message);
	return ash_error_ok();
}
