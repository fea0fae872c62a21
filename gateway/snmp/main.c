// SPDX-License-Identifier: MIT
/* ashlar-snmp */
#include <signal.h>
#include <stdio.h>

#include "common/base/log.h"
#include "common/base/options.h"
#include "common/base/units.h"
#include "common/io/host/notify.h"
#include "gateway/snmp/agent.h"

static const struct ash_option options[] = {
	{"mdm", "LIST", .help = "MDM addresses (default $ASHLAR_MDM)"},
	{"agentx", "ADDRESS", .help = "snmpd's agentXSocket: a path, or tcp:HOST:PORT",
	 .fallback = "/var/agentx/master"},
	{"state-dir", "DIR", .help = "for the cluster credentials and MDM addresses"},
	{"interval", "TIME", .help = "between two polls of the MDM leader", .fallback = "5s"},
	{"oid", "OID", .help = "root of the MIB", .fallback = "1.3.6.1.4.1.8072.9999.9999.7072"},
	{0},
};

static const struct ash_program program = {
	"ashlar-snmp",
	"usage: ashlar-snmp [OPTIONS]\n\n"
	"Serves ASHLAR-MIB and sends its traps, as an AgentX subagent of snmpd.\n",
	NULL, .options = options};

static struct ash_conf conf;

static const char *setting(const char *name)
{
	return ash_conf_get(&conf, name, NULL);
}

static struct ash_error serve_until(struct gw_link *link, unsigned interval_s, const sigset_t *stop)
{
	struct snmp_watch *watch = snmp_watch_start(link, interval_s);

	if (!watch)
		return ash_error_make(ASH_E_INTERNAL, "cannot start the polling thread");
	ash_notify("READY=1");
	while (sigtimedwait(stop, NULL, &(struct timespec){0}) < 0)
		snmp_agent_turn(watch);
	ash_notify("STOPPING=1");
	snmp_watch_stop(watch);
	return ash_error_ok();
}

static struct ash_error serve(void)
{
	struct ash_quantity interval;
	struct ash_error err;
	struct gw_link *link;
	sigset_t stop;

	if (ash_quantity_parse(setting("interval"), ASH_UNIT_SECONDS, &interval) ||
	    !interval.value || interval.value > 3600)
		return ash_error_make(ASH_E_USAGE, "--interval %s: expected a time from 1s to 1h",
				      setting("interval"));
	signal(SIGPIPE, SIG_IGN);
	sigemptyset(&stop);
	sigaddset(&stop, SIGINT);
	sigaddset(&stop, SIGTERM);
	pthread_sigmask(SIG_BLOCK, &stop, NULL);
	err = snmp_agent_start(setting("agentx"), setting("oid"));
	if (ash_failed(&err))
		return err;
	link = gw_link_start(setting("mdm"), setting("state-dir"), &err);
	if (link) {
		err = serve_until(link, (unsigned)interval.value, &stop);
		gw_link_stop(link);
	}
	snmp_agent_stop();
	return err;
}

int main(int argc, char **argv)
{
	struct ash_error err;

	ash_log_init("ashlar-snmp");
	err = ash_options_read(&program, argc, argv, &conf);
	if (ash_failed(&err))
		err = ash_error_make(ASH_E_USAGE, "%s; see 'ashlar-snmp --help'", err.message);
	else if (!ash_options_inform(&program, &conf))
		err = serve();
	if (ash_failed(&err))
		fprintf(stderr, "ashlar-snmp: %s\n", err.message);
	ash_conf_done(&conf);
	return ash_code_exit(err.code);
}
