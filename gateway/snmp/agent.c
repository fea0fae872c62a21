// SPDX-License-Identifier: MIT
#include "gateway/snmp/agent.h"

/* clang-format off */
#include <net-snmp/net-snmp-config.h>
#include <net-snmp/net-snmp-includes.h>
#include <net-snmp/agent/net-snmp-agent-includes.h>
#include <net-snmp/agent/agent_callbacks.h>
/* clang-format on */

#include "common/base/log.h"

#define NAME "ashlar-snmp"
#define ROOT_MAX 32
#define RECONNECT_S 5
#define TURN_US 200000
#define TRAPS_PER_TURN 20 /* the master acknowledges each, and UDP receivers drop bursts */

static struct {
	oid root[ROOT_MAX];
	size_t root_length;
	struct snmp_values values;
	bool connected;
} agent;

struct name {
	oid at[ROOT_MAX + SNMP_PATH_MAX];
	size_t length;
};

static struct name name_of(const struct snmp_path *path)
{
	struct name name = {.length = agent.root_length};

	memcpy(name.at, agent.root, sizeof(agent.root));
	for (size_t i = 0; i < path->length; i++)
		name.at[name.length++] = path->at[i];
	return name;
}

static void set_variable(netsnmp_variable_list *var, const struct snmp_value *value)
{
	static const u_char types[] = {[SNMP_INTEGER] = ASN_INTEGER, [SNMP_GAUGE] = ASN_GAUGE};
	struct counter64 wide = {.high = value->number >> 32, .low = value->number & UINT32_MAX};
	struct name name = name_of(&value->path);

	snmp_set_var_objid(var, name.at, name.length);
	if (value->type == SNMP_TEXT)
		snmp_set_var_typed_value(var, ASN_OCTET_STR, value->text, strlen(value->text));
	else if (value->type == SNMP_NUMBER64)
		snmp_set_var_typed_value(var, ASN_COUNTER64, &wide, sizeof(wide));
	else
		snmp_set_var_typed_integer(var, types[value->type], (long)value->number);
}

static int compare(size_t index, const netsnmp_variable_list *var)
{
	struct name name = name_of(&agent.values.list[index].path);

	return snmp_oid_compare(name.at, name.length, var->name, var->name_length);
}

/* An unanswered GETNEXT continues in the next subtree. */
static void answer(netsnmp_agent_request_info *info, netsnmp_request_info *request)
{
	netsnmp_variable_list *var = request->requestvb;
	size_t first = 0, end = agent.values.count;
	bool exact;

	while (first < end) {
		size_t middle = (first + end) / 2;

		if (compare(middle, var) < 0)
			first = middle + 1;
		else
			end = middle;
	}
	exact = first < agent.values.count && !compare(first, var);
	if (info->mode == MODE_GET && !exact) {
		netsnmp_set_request_error(info, request, SNMP_NOSUCHINSTANCE);
		return;
	}
	first += info->mode == MODE_GETNEXT && exact && !request->inclusive;
	if (first < agent.values.count)
		set_variable(var, &agent.values.list[first]);
}

static int handle(netsnmp_mib_handler *handler, netsnmp_handler_registration *registration,
		  netsnmp_agent_request_info *info, netsnmp_request_info *requests)
{
	for (netsnmp_request_info *request = requests; request; request = request->next)
		if (!request->processed && (info->mode == MODE_GET || info->mode == MODE_GETNEXT))
			answer(info, request);
	return SNMP_ERR_NOERROR;
}

static void send_trap(const struct snmp_trap *trap)
{
	static const oid trap_oid[] = {1, 3, 6, 1, 6, 3, 1, 1, 4, 1, 0};
	struct name type = name_of(&(struct snmp_path){{MIB_NOTIFICATIONS, trap->type}, 2});
	netsnmp_variable_list *vars = NULL;

	snmp_varlist_add_variable(&vars, trap_oid, OID_LENGTH(trap_oid), ASN_OBJECT_ID, type.at,
				  type.length * sizeof(oid));
	for (size_t i = 0; i < trap->values.count; i++) {
		netsnmp_variable_list *var = snmp_varlist_add_variable(
			&vars, agent.root, agent.root_length, ASN_NULL, NULL, 0);

		if (!var)
			abort();
		set_variable(var, &trap->values.list[i]);
	}
	send_v2trap(vars);
	snmp_free_varbind(vars);
}

static int on_session(int major, int minor, void *session, void *arg)
{
	agent.connected = minor == SNMPD_CALLBACK_INDEX_START;
	ash_log(ASH_LOG_NOTICE, "event=agentx_%s", agent.connected ? "connected" : "disconnected");
	return 0;
}

static int on_log(int major, int minor, void *message, void *arg)
{
	const struct snmp_log_message *m = message;

	ash_log(m->priority <= LOG_WARNING ? ASH_LOG_WARN : ASH_LOG_DEBUG,
		"event=net_snmp text=\"%.*s\"", (int)strcspn(m->msg, "\n"), m->msg);
	return 0;
}

static bool parse_root(const char *text)
{
	text += *text == '.';
	while (agent.root_length < ROOT_MAX && *text >= '0' && *text <= '9') {
		char *end;
		unsigned long long number = strtoull(text, &end, 10);

		agent.root[agent.root_length++] = number;
		if (number > UINT32_MAX || *end != '.')
			return number <= UINT32_MAX && !*end && agent.root_length > 2 &&
			       agent.root[0] <= 2;
		text = end + 1;
	}
	return false;
}

/* The master does all access control, so the subagent reads no configuration and no MIB. */
static void configure(const char *address)
{
	setenv("MIBS", "", 1);
	setenv("MIBDIRS", "", 1);
	netsnmp_ds_set_boolean(NETSNMP_DS_LIBRARY_ID, NETSNMP_DS_LIB_DONT_READ_CONFIGS, 1);
	netsnmp_ds_set_boolean(NETSNMP_DS_LIBRARY_ID, NETSNMP_DS_LIB_DONT_PERSIST_STATE, 1);
	netsnmp_ds_set_boolean(NETSNMP_DS_LIBRARY_ID, NETSNMP_DS_LIB_ALARM_DONT_USE_SIG, 1);
	netsnmp_enable_subagent();
	netsnmp_ds_set_string(NETSNMP_DS_APPLICATION_ID, NETSNMP_DS_AGENT_X_SOCKET, address);
	netsnmp_ds_set_boolean(NETSNMP_DS_APPLICATION_ID, NETSNMP_DS_AGENT_NO_CONNECTION_WARNINGS,
			       1);
	snmp_register_callback(SNMP_CALLBACK_LIBRARY, SNMP_CALLBACK_LOGGING, on_log, NULL);
	snmp_enable_calllog();
	snmp_register_callback(SNMP_CALLBACK_APPLICATION, SNMPD_CALLBACK_INDEX_START, on_session,
			       NULL);
	snmp_register_callback(SNMP_CALLBACK_APPLICATION, SNMPD_CALLBACK_INDEX_STOP, on_session,
			       NULL);
}

struct ash_error snmp_agent_start(const char *address, const char *root)
{
	if (!parse_root(root))
		return ash_error_make(ASH_E_USAGE, "--oid %s: expected a numeric OID", root);
	configure(address);
	if (init_agent(NAME) ||
	    netsnmp_register_handler(netsnmp_create_handler_registration(
		    "ashlar", handle, agent.root, agent.root_length, HANDLER_CAN_RONLY)))
		return ash_error_make(ASH_E_INTERNAL, "cannot initialize net-snmp");
	netsnmp_ds_set_int(NETSNMP_DS_APPLICATION_ID, NETSNMP_DS_AGENT_AGENTX_PING_INTERVAL,
			   RECONNECT_S);
	init_snmp(NAME);
	if (!agent.connected)
		ash_log(ASH_LOG_WARN,
			"event=agentx_waiting address=%s why=\"snmpd must run with 'master agentx' "
			"and let this user connect (agentXPerms)\"",
			address);
	return ash_error_ok();
}

void snmp_agent_turn(struct snmp_watch *watch)
{
	struct timeval timeout = {.tv_usec = TURN_US};
	struct snmp_trap *trap;
	int count = 0, block = 0;
	fd_set readable;

	FD_ZERO(&readable);
	snmp_select_info(&count, &readable, &timeout, &block);
	if (block) /* it cleared the timeout */
		timeout = (struct timeval){.tv_usec = TURN_US};
	count = select(count, &readable, NULL, NULL, &timeout);
	snmp_watch_take_values(watch, &agent.values);
	if (count > 0)
		snmp_read(&readable);
	else
		snmp_timeout();
	run_alarms();
	netsnmp_check_outstanding_agent_requests();
	for (int i = 0;
	     i < TRAPS_PER_TURN && agent.connected && (trap = snmp_watch_take_trap(watch)); i++) {
		send_trap(trap);
		snmp_trap_free(trap);
	}
}

void snmp_agent_stop(void)
{
	snmp_shutdown(NAME);
	shutdown_agent();
	snmp_values_done(&agent.values);
}
