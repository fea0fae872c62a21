// SPDX-License-Identifier: MIT
/* ashlar-snmp */
#include "common/io/host/daemon.h"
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

static void turn(void *watch)
{
	snmp_agent_turn(watch);
}

static struct ash_error serve(struct gw_link *link, unsigned interval_s)
{
	struct snmp_watch *watch = snmp_watch_start(link, interval_s);

	if (!watch)
		return ash_error_make(ASH_E_INTERNAL, "cannot start the polling thread");
	ash_daemon_serve(0, turn, watch);
	snmp_watch_stop(watch);
	return ash_error_ok();
}

static struct ash_error run(void)
{
	uint64_t interval_s = 0;
	struct ash_error err = ash_daemon_seconds("interval", 1, &interval_s);
	struct gw_link *link;

	if (ash_failed(&err))
		return err;
	ash_daemon_block_signals();
	err = snmp_agent_start(ash_daemon_setting("agentx"), ash_daemon_setting("oid"));
	if (ash_failed(&err))
		return err;
	link = gw_link_start(ash_daemon_setting("mdm"), ash_daemon_setting("state-dir"), &err);
	if (link) {
		err = serve(link, (unsigned)interval_s);
		gw_link_stop(link);
	}
	snmp_agent_stop();
	return err;
}

int main(int argc, char **argv)
{
	return ash_daemon_main(&program, argc, argv, run);
}
