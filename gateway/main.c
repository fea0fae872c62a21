// SPDX-License-Identifier: MIT
/* ashlar-gateway */
#include <getopt.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <sodium.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/units.h"
#include "common/io/host/notify.h"
#include "gateway/api/api.h"
#include "gateway/credentials.h"
#include "gateway/http/server.h"

#define DEFAULT_PORT 4443
#define WORKERS 32
#define MONITORS 8
#define DEFAULT_CREDENTIALS "/etc/ashlar/gateway.json"

enum {
	MDM,
	LISTEN,
	TLS_CERT,
	TLS_KEY,
	TRUSTED_PROXY,
	CREDENTIALS,
	STATE_DIR,
	CONSOLE_DIR,
	API_VERSION,
	TOKEN_LIFETIME,
	REQUEST_TIMEOUT,
	SET_USER,
	ROLE,
	REMOVE_USER,
	HELP,
	VERSION,
	FLAGS
};

static struct flag {
	const char *name, *argument, *help, *value;
} flags[FLAGS] = {
	[MDM] = {"mdm", "LIST", "MDM addresses (default $ASHLAR_MDM)", NULL},
	[LISTEN] = {"listen", "IP[:PORT]", "address to serve", "127.0.0.1:4443"},
	[TLS_CERT] = {"tls-cert", "FILE", "PEM certificate chain; required except on loopback",
		      NULL},
	[TLS_KEY] = {"tls-key", "FILE", "PEM private key", NULL},
	[TRUSTED_PROXY] = {"trusted-proxy", "LIST",
			   "IP addresses whose X-Forwarded-For names the client", NULL},
	[CREDENTIALS] = {"credentials", "FILE", "local users, for an open cluster",
			 DEFAULT_CREDENTIALS},
	[STATE_DIR] = {"state-dir", "DIR", "for the cluster credentials and MDM addresses", NULL},
	[CONSOLE_DIR] = {"console-dir", "DIR",
			 "console files (default PREFIX/share/ashlar/console)", NULL},
	[API_VERSION] = {"api-version", "VERSION", "reported API version: 2.5, 3.6 or 4.5", "3.6"},
	[TOKEN_LIFETIME] = {"token-lifetime", "TIME", "validity of API tokens", "10m"},
	[REQUEST_TIMEOUT] = {"request-timeout", "TIME", "time to send the headers, and the body",
			     "10s"},
	[SET_USER] = {"set-user", "NAME",
		      "add or update a local user and exit; reads the password from stdin", NULL},
	[ROLE] = {"role", "ROLE", "for --set-user: Administrator (default) or Monitor", NULL},
	[REMOVE_USER] = {"remove-user", "NAME", "remove a local user and exit", NULL},
	[HELP] = {"help", NULL, "show this help", NULL},
	[VERSION] = {"version", NULL, "show the version", NULL},
};

static void print_help(void)
{
	puts("usage: ashlar-gateway [OPTIONS]\n\nServes the ScaleIO REST API, Prometheus metrics and the console.\n");
	for (const struct flag *f = flags; f < flags + FLAGS; f++) {
		printf("  --%s %-*s %s", f->name, 20 - (int)strlen(f->name),
		       f->argument ? f->argument : "", f->help);
		if (f->argument && f->value)
			printf(" (default %s)", f->value);
		putchar('\n');
	}
}

static struct ash_error parse_flags(int argc, char **argv)
{
	struct option options[FLAGS + 1] = {0};
	int index;

	for (int i = 0; i < FLAGS; i++)
		options[i] = (struct option){flags[i].name, flags[i].argument != NULL, NULL, i};
	while ((index = getopt_long(argc, argv, "h", options, NULL)) >= 0) {
		if (index == 'h')
			index = HELP;
		if (index >= FLAGS)
			return ash_error_make(ASH_E_USAGE, "see --help");
		flags[index].value = optarg ? optarg : "";
	}
	if (optind < argc)
		return ash_error_make(ASH_E_USAGE, "unexpected argument \"%s\"; see --help",
				      argv[optind]);
	if (flags[ROLE].value && !flags[SET_USER].value)
		return ash_error_make(ASH_E_USAGE, "--role needs --set-user");
	return ash_error_ok();
}

static struct ash_error parse_seconds(const struct flag *f, uint64_t *ret_seconds)
{
	struct ash_quantity q;

	if (ash_quantity_parse(f->value, ASH_UNIT_SECONDS, &q) || !q.value || q.value > 86400)
		return ash_error_make(ASH_E_USAGE, "--%s %s: expected a time from 1s to 24h",
				      f->name, f->value);
	*ret_seconds = q.value;
	return ash_error_ok();
}

/* Relative to the program, so that it works in a build tree and under any prefix. */
static const char *default_console_dir(void)
{
	static char dir[PATH_MAX];
	char *program = realpath("/proc/self/exe", NULL);

	snprintf(dir, sizeof(dir), "%s/../share/ashlar/console",
		 program ? dirname(program) : "/usr/sbin");
	free(program);
	return dir;
}

static bool parse_proxies(const char *list, struct gateway *gw)
{
	char *copy = list ? ash_xstrdup(list) : NULL, *rest = copy;
	bool ok = true;

	while (ok && rest)
		ok = gw->proxy_count < GW_PROXIES_MAX &&
		     gw_canonical_ip(strsep(&rest, ","), gw->proxies[gw->proxy_count++]);
	free(copy);
	return ok;
}

static struct ash_error configure(struct gateway *gw, struct gw_server_opts *opts)
{
	const char *version = flags[API_VERSION].value;
	struct ash_error err;

	opts->cert_path = flags[TLS_CERT].value;
	opts->key_path = flags[TLS_KEY].value;
	gw->tls = opts->cert_path;
	gw->api_version = version;
	gw->console_dir =
		flags[CONSOLE_DIR].value ? flags[CONSOLE_DIR].value : default_console_dir();
	if (ash_endpoint_parse(flags[LISTEN].value, DEFAULT_PORT, &opts->listen, &err))
		return ash_error_make(ASH_E_USAGE, "--listen: %s", err.message);
	if (!parse_proxies(flags[TRUSTED_PROXY].value, gw))
		return ash_error_make(
			ASH_E_USAGE,
			"--trusted-proxy takes up to %d IP addresses, separated by commas",
			GW_PROXIES_MAX);
	if (!opts->cert_path != !opts->key_path)
		return ash_error_make(ASH_E_USAGE,
				      "--tls-cert and --tls-key must be used together");
	if (!gw->tls && !ash_endpoint_is_loopback(&opts->listen))
		return ash_error_make(
			ASH_E_USAGE,
			"plain HTTP is allowed on loopback only; use --tls-cert and --tls-key");
	if (strcmp(version, "2.5") && strcmp(version, "3.6") && strcmp(version, "4.5"))
		return ash_error_make(ASH_E_USAGE, "--api-version must be 2.5, 3.6 or 4.5");
	err = parse_seconds(&flags[TOKEN_LIFETIME], &gw->token_lifetime_s);
	return ash_failed(&err) ? err
				: parse_seconds(&flags[REQUEST_TIMEOUT], &opts->request_timeout_s);
}

static struct ash_error serve_until(struct gateway *gw, const struct gw_server_opts *opts,
				    const sigset_t *stop)
{
	struct ash_error err;
	struct gw_server *server = gw_server_start(gw, opts, &err);
	char address[64];

	if (!server)
		return err;
	ash_log(ASH_LOG_NOTICE, "event=gateway_ready url=%s://%s", gw->tls ? "https" : "http",
		ash_endpoint_text(&opts->listen, address, sizeof(address)));
	ash_notify("READY=1");
	while (sigtimedwait(stop, NULL, &(struct timespec){.tv_sec = 1}) < 0) {
		gw_server_tick(server);
		gw_auth_tick(gw->auth);
	}
	ash_notify("STOPPING=1");
	gw_server_stop(server);
	return ash_error_ok();
}

static struct ash_error serve(void)
{
	struct gateway gw = {.cache.lock = PTHREAD_MUTEX_INITIALIZER};
	struct gw_server_opts opts = {0};
	struct ash_error err = configure(&gw, &opts);
	const char *users = flags[CREDENTIALS].value;
	sigset_t stop;

	gw.auth = ash_failed(&err) ? NULL
				   : gw_auth_new(users, !strcmp(users, DEFAULT_CREDENTIALS), &err);
	if (!gw.auth)
		return err;
	signal(SIGPIPE, SIG_IGN);
	sigemptyset(&stop);
	sigaddset(&stop, SIGINT);
	sigaddset(&stop, SIGTERM);
	pthread_sigmask(SIG_BLOCK, &stop, NULL);
	sem_init(&gw.workers, 0, WORKERS);
	sem_init(&gw.monitors, 0, MONITORS);
	gw_api_init();
	gw.cache.link = gw_link_start(flags[MDM].value, flags[STATE_DIR].value, &err);
	if (gw.cache.link) {
		err = serve_until(&gw, &opts, &stop);
		gw_link_stop(gw.cache.link);
	}
	gw_cache_done(&gw.cache);
	gw_auth_free(gw.auth);
	return err;
}

static struct ash_error set_user(void)
{
	char line[GW_PASSWORD_MAX + 3];
	char *password =
		isatty(STDIN_FILENO) ? getpass("Password: ") : fgets(line, sizeof(line), stdin);

	if (!password)
		return ash_error_make(ASH_E_USAGE, "no password on standard input");
	password[strcspn(password, "\r\n")] = '\0';
	return gw_credentials_set_user(flags[CREDENTIALS].value, flags[SET_USER].value,
				       flags[ROLE].value, password);
}

static struct ash_error run(void)
{
	if (flags[HELP].value)
		print_help();
	else if (flags[VERSION].value)
		puts("ashlar-gateway " ASHLAR_VERSION);
	else if (sodium_init() < 0)
		return ash_error_make(ASH_E_INTERNAL, "cannot initialize libsodium");
	else if (flags[SET_USER].value)
		return set_user();
	else if (flags[REMOVE_USER].value)
		return gw_credentials_remove_user(flags[CREDENTIALS].value,
						  flags[REMOVE_USER].value);
	else
		return serve();
	return ash_error_ok();
}

/* Ends the process when memory runs out, so that a response never silently lacks a member. */
static void *json_allocate(size_t bytes)
{
	return ash_xrealloc(NULL, bytes);
}

int main(int argc, char **argv)
{
	struct ash_error err = parse_flags(argc, argv);

	ash_log_init("ashlar-gateway");
	json_set_alloc_funcs(json_allocate, free);
	if (!ash_failed(&err))
		err = run();
	if (ash_failed(&err))
		fprintf(stderr, "ashlar-gateway: %s\n", err.message);
	return ash_code_exit(err.code);
}
