// SPDX-License-Identifier: MIT
/* ashlar-mdm: options, signals, pid file. */
#include <ev.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/base/name.h"
#include "common/base/options.h"
#include "common/io/host/daemon.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/memory.h"
#include "common/io/host/notify.h"
#include "common/io/host/state_file.h"
#include "mdm/shell/directory.h"
#include "mdm/shell/restore.h"
#include "mdm/shell/roster.h"
#include "mdm/shell/shell.h"

#define LOCK_WAIT_MS 2000u
#define STATE_DIR "/var/lib/ashlar/mdm"

static const struct ash_option options[] = {
	{"name", "NAME", .help = "member name, such as mdm1"},
	{"listen", "IP:PORT", .help = "address for SDSs, SDCs and the CLI (port 6611)"},
	{"raft", "IP:PORT", .help = "address for the other MDMs (port 9011)"},
	{"state-dir", "DIR", .help = "Raft log and identity", .fallback = STATE_DIR},
	{"run-dir", "DIR", .help = "pid file directory", .fallback = "/run/ashlar"},
	{"tie-breaker", NULL, .help = "vote and store the log, but serve no clients"},
	{"await-secure", NULL,
	 .help = "serve only root on this host until security is enforced, or a join token is used"},
	{"import-backup", "FILE",
	 .help = "prepare an empty MDM for `ashlar mdm restore`; - is standard input",
	 .kind = ASH_OPTION_ACTION},
	{"without-keys", NULL,
	 .help = "with --import-backup: restore with security off, if the backup's CA is obsolete; "
		 "delete the file \"credentials\" of every node and restart it",
	 .kind = ASH_OPTION_FLAG},
	{"recovery-key", "FILE", .help = "with --import-backup: decrypt an automatic backup",
	 .kind = ASH_OPTION_ACTION},
	{"new-ca", NULL,
	 .help = "with --import-backup: use an automatic backup without its recovery key",
	 .kind = ASH_OPTION_FLAG},
	{"readdress", "NAME=IP:PORT/IP:RAFTPORT,...",
	 .help = "record new addresses of members; give every MDM the same list",
	 .kind = ASH_OPTION_ACTION},
	{0},
};

static const char usage_text[] =
	"Usage: ashlar-mdm --name NAME --listen IP[:PORT] --raft IP[:PORT] [OPTION...]\n"
	"\n"
	"Ashlar metadata manager (MDM): replicates the cluster map with Raft and controls failover.\n"
	"Three members (two managers and a tie-breaker) tolerate one failure; five tolerate two.\n";

static const char notes[] =
	"--import-backup and --readdress change the state directory of a stopped MDM and exit.\n"
	"\n"
	"A new MDM waits until a system is created:\n"
	"  ashlar-mdm --name mdm1 --listen 10.0.0.1 --raft 10.0.0.1       (likewise on each host)\n"
	"  ashlar system create --name prod --mdm mdm1=10.0.0.1:6611/10.0.0.1:9011 \\\n"
	"      --mdm mdm2=10.0.0.2:6611/10.0.0.2:9011 --tb tb1=10.0.0.3:6611/10.0.0.3:9011\n"
	"On later starts it reads its membership from the state directory.\n"
	"\n"
	"SIGTERM stops it cleanly. Exit codes: 0 stopped, 1 cannot start, 2 usage, 4 log failure.\n"
	"ASHLAR_LOG=error|warn|notice|info|debug sets the log level (stderr).\n";

static const struct ash_program program = {"ashlar-mdm", usage_text, notes, .options = options,
					   .default_conf = "/etc/ashlar/mdm.conf"};

static int usage(const char *message)
{
	fprintf(stderr, "ashlar-mdm: %s; see 'ashlar-mdm --help'\n", message);
	return 2;
}

/* Flags win over the file, whatever their order. -1: go on; else exit with it. */
static int read_options(int argc, char **argv, struct ash_conf *conf)
{
	struct ash_error err = ash_options_read(&program, argc, argv, conf);

	if (ash_failed(&err))
		return usage(err.message);
	if (ash_options_inform(&program, conf))
		return 0;
	if (ash_conf_is_flag(conf, "import-backup") && ash_conf_is_flag(conf, "readdress"))
		return usage("give --import-backup or --readdress only once");
	ash_conf_keep_state_dir(conf, ash_conf_get(conf, "conf", NULL), STATE_DIR, "identity");
	return -1;
}

/* -1: no offline command was given. */
static int run_offline(const struct ash_conf *conf)
{
	const char *state_dir = ash_conf_get(conf, "state-dir", NULL);
	const char *backup = ash_conf_get(conf, "import-backup", NULL);
	const char *members = ash_conf_get(conf, "readdress", NULL);
	const struct mdm_import how = {.without_keys = ash_conf_get(conf, "without-keys", NULL),
				       .new_ca = ash_conf_get(conf, "new-ca", NULL),
				       .recovery_key = ash_conf_get(conf, "recovery-key", NULL)};
	struct ash_error err;

	if (how.without_keys && !backup)
		return usage("--without-keys needs --import-backup");
	if ((how.new_ca || how.recovery_key) && !backup)
		return usage("--recovery-key and --new-ca need --import-backup");
	if (how.new_ca && (how.recovery_key || how.without_keys))
		return usage("--new-ca excludes --recovery-key and --without-keys");
	if (!backup && !members)
		return -1;
	err = backup ? mdm_import_backup(state_dir, backup, &how)
		     : mdm_readdress(state_dir, members);
	if (err.code == ASH_E_USAGE)
		return usage(err.message);
	fprintf(ash_failed(&err) ? stderr : stdout, "ashlar-mdm: %s\n", err.message);
	return ash_failed(&err);
}

static int read_settings(const struct ash_conf *conf, struct mdm_shell_opts *opts)
{
	const char *listen = ash_conf_get(conf, "listen", NULL);
	const char *raft = ash_conf_get(conf, "raft", NULL);
	struct ash_error err;

	opts->name = ash_conf_get(conf, "name", NULL);
	opts->state_dir = ash_conf_get(conf, "state-dir", NULL);
	if (!opts->name)
		return usage("--name is missing");
	if (!listen || !raft)
		return usage("--listen and --raft are required");
	err = ash_name_check("MDM", opts->name);
	if (ash_failed(&err) || ash_endpoint_parse(listen, 6611, &opts->listen, &err) ||
	    ash_endpoint_parse(raft, 9011, &opts->raft, &err)) {
		if (err.code != ASH_E_UNREACHABLE)
			return usage(err.message);
		/* The name server may be starting as well: worth another try. */
		fprintf(stderr, "ashlar-mdm: %s\n", err.message);
		return 1;
	}
	if (strlen(opts->state_dir) > 2900)
		return usage("--state-dir is too long");
	if (!ash_conf_switch(conf, "tie-breaker", &opts->tie_breaker))
		return usage("tie-breaker must be yes or no");
	if (!ash_conf_switch(conf, "await-secure", &opts->await_secure))
		return usage("await-secure must be yes or no");
	return -1;
}

static void on_signal(struct ev_loop *loop, ev_signal *w, int revents)
{
	ash_log(ASH_LOG_NOTICE, "event=signal number=%d", w->signum);
	ash_notify("STOPPING=1");
	mdm_shell_stop(w->data);
}

static void greet(const struct mdm_shell_opts *o)
{
	char at[64], raft[64];

	ash_log(ASH_LOG_NOTICE,
		"event=started name=%s listen=%s raft=%s state_dir=%s tie_breaker=%d", o->name,
		ash_endpoint_text(&o->listen, at, sizeof(at)),
		ash_endpoint_text(&o->raft, raft, sizeof(raft)), o->state_dir, o->tie_breaker);
}

static int run(const struct ash_conf *conf, const struct mdm_shell_opts *opts)
{
	struct ev_loop *loop = ev_default_loop(0);
	const struct ash_state_dir run_dir = {.path = ash_conf_get(conf, "run-dir", NULL),
					      .flag = "--run-dir"};
	struct mdm_shell *sh;
	struct ash_error err;
	ev_signal term, intr;
	char name[96];
	int fd; /* the lock lives as long as the process */

	ash_daemon_choose_asserts();
	ash_memory_secure(ASH_OOM_DAEMON);
	sh = mdm_shell_new(loop, opts, &err);
	snprintf(name, sizeof(name), "ashlar-mdm-%s.pid", opts->name);
	if (sh)
		err = ash_state_lock(&run_dir, name, LOCK_WAIT_MS, &fd);
	if (ash_failed(&err)) {
		fprintf(stderr, "ashlar-mdm: %s\n", err.message);
		mdm_shell_free(sh);
		return 1;
	}
	ev_signal_init(&term, on_signal, SIGTERM);
	ev_signal_init(&intr, on_signal, SIGINT);
	term.data = intr.data = sh;
	ev_signal_start(loop, &term);
	ev_signal_start(loop, &intr);
	greet(opts);
	ash_notify("READY=1");
	ev_run(loop, 0);
	/* A log that failed may never end what it began. */
	if (mdm_shell_failed(sh))
		_exit(4);
	mdm_shell_free(sh);
	ash_log(ASH_LOG_NOTICE, "event=ended");
	return 0;
}

int main(int argc, char **argv)
{
	struct ash_conf conf = {0};
	struct mdm_shell_opts opts = {0};
	int rv;

	ash_log_init("ashlar-mdm");
	signal(SIGPIPE, SIG_IGN);
	if (argc == 1 && !strcmp(argv[0], MDM_LDAP_PROGRAM))
		return mdm_ldap_main();
	rv = read_options(argc, argv, &conf);
	if (rv < 0)
		rv = run_offline(&conf);
	if (rv < 0)
		rv = read_settings(&conf, &opts);
	if (rv < 0)
		rv = run(&conf, &opts);
	ash_conf_done(&conf);
	return rv;
}
