// SPDX-License-Identifier: MIT
/* The units of this server, through systemctl. */
#include <limits.h>
#include <stdio.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/pb.h"
#include "common/io/host/kernels.h"
#include "common/io/host/state_file.h"
#include "server/helper/helper.h"
#include "server/link/module.h"
#include "server/link/run.h"

#define MODULE_DIR "/sys/module/ashlar_sdc"
#define QUERY_MS 20000
#define CLIENTS_MAX 256
#define UNIT_TEXT 32
#define VALUE_TEXT 48

static const char *unit_of(Pb__AgentRole role, char unit[UNIT_TEXT])
{
	snprintf(unit, UNIT_TEXT, "ashlar-%s.service", ash_agent_role_name(role));
	return unit;
}

/* From lines of KEY=VALUE; "" if it is absent. */
static const char *property(const char *lines, const char *key, char value[VALUE_TEXT])
{
	const char *at = strstr(lines, key);

	at = at && at[strlen(key)] == '=' ? at + strlen(key) + 1 : "";
	snprintf(value, VALUE_TEXT, "%.*s", (int)strcspn(at, "\n"), at);
	return value;
}

static bool runs_replaced_program(const char *pid)
{
	static const char deleted[] = " (deleted)";
	const size_t suffix = sizeof(deleted) - 1;
	char link[VALUE_TEXT + 16], path[PATH_MAX];
	ssize_t n;

	snprintf(link, sizeof(link), "/proc/%s/exe", pid);
	n = readlink(link, path, sizeof(path));
	return n > (ssize_t)suffix && !memcmp(path + n - suffix, deleted, suffix);
}

/* *@ret_service is NULL if the unit is not installed. */
static struct ash_error describe(Pb__AgentRole role, Pb__AgentService **ret_service)
{
	char unit[UNIT_TEXT], value[VALUE_TEXT], instance[VALUE_TEXT];
	const char *argv[] = {
		"systemctl", "show",
		"--property=LoadState,ActiveState,UnitFileState,InvocationID,MainPID,Result",
		unit_of(role, unit), NULL};
	Pb__AgentService s = PB__AGENT_SERVICE__INIT;
	ash_auto_free char *lines = NULL;

	if (server_run(argv, QUERY_MS, &lines) || !*property(lines, "LoadState", value))
		return ash_error_make(ASH_E_STATE, "systemctl cannot show %s", unit);
	*ret_service = NULL;
	if (strcmp(value, "loaded") != 0)
		return ash_error_ok();
	s.role = role;
	s.enabled = !strcmp(property(lines, "UnitFileState", value), "enabled");
	s.running = !strcmp(property(lines, "ActiveState", value), "active");
	s.instance = (char *)property(lines, "InvocationID", instance);
	/* Upgrades leave ashlar-sdc running, together with its module. */
	s.outdated = role != ASH_AGENT_ROLE(SDC) &&
		     runs_replaced_program(property(lines, "MainPID", value));
	*ret_service = ash_pb_clone(&s);
	if (s.enabled && !s.running && strcmp(property(lines, "Result", value), "success") != 0)
		(*ret_service)->failure = server_unit_failure(unit);
	return ash_error_ok();
}

static void list_clients(Pb__Inventory *inventory)
{
	const char *argv[] = {"systemctl",
			      "list-units",
			      "--plain",
			      "--no-legend",
			      "--state=active",
			      "ashlar-nbd@*.service",
			      "ashlar-sdc.service",
			      "ashlar-vhost@*.service",
			      NULL};
	ash_auto_free char *lines = NULL;
	char *rest, *line;

	if (server_run(argv, QUERY_MS, &lines))
		return;
	inventory->clients = ash_xcalloc(CLIENTS_MAX, sizeof(char *));
	for (rest = lines; inventory->n_clients < CLIENTS_MAX && (line = strsep(&rest, "\n"));)
		if (!strncmp(line, "ashlar-", 7))
			inventory->clients[inventory->n_clients++] =
				server_text(strsep(&line, " "));
}

struct ash_error helper_list_services(Pb__Inventory *inventory)
{
	inventory->services = ash_xcalloc(ASH_AGENT_ROLES, sizeof(void *));
	for (unsigned role = ASH_AGENT_ROLE(SDS); role < ASH_AGENT_ROLES; role++) {
		Pb__AgentService *s = NULL;
		struct ash_error err = describe(role, &s);

		if (ash_failed(&err))
			return err;
		if (s)
			inventory->services[inventory->n_services++] = s;
	}
	list_clients(inventory);
	return ash_error_ok();
}

bool helper_uses_module(void)
{
	Pb__AgentService *s = NULL;
	bool enabled = !describe(ASH_AGENT_ROLE(SDC), &s).code && s && s->enabled;

	ash_pb_free(s);
	return enabled || !access(MODULE_DIR, F_OK);
}

void helper_describe_module(Pb__Inventory *inventory)
{
	const struct ash_state_dir dir = {.path = MODULE_DIR, .flag = ""};
	const Pb__AgentService *s = ash_agent_service(inventory, ASH_AGENT_ROLE(SDC));
	char loaded[VALUE_TEXT] = "", kernels[256] = "";
	Pb__KernelModule m = PB__KERNEL_MODULE__INIT;
	struct ash_error err;

	if (ash_state_read(&dir, "version", loaded, sizeof(loaded)).code)
		*loaded = '\0';
	if (!*loaded && !(s && s->enabled))
		return;
	loaded[strcspn(loaded, "\n")] = '\0';
	ash_kernels_without_module(kernels, sizeof(kernels));
	err = server_module_run("check");
	m.loaded = loaded;
	m.kernels_without = kernels;
	if (err.code == ASH_E_STATE)
		m.failure = err.message;
	inventory->module = ash_pb_clone(&m);
}

struct ash_error helper_restart(Pb__AgentRole role, const char *instance)
{
	Pb__AgentService *s = NULL;
	struct ash_error err = describe(role, &s);
	bool current = s && s->running && !strcmp(s->instance, instance);
	char unit[UNIT_TEXT];

	ash_pb_free(s);
	if (!current)
		return err;
	ash_log(ASH_LOG_NOTICE, "event=restarting unit=%s instance=%s", unit_of(role, unit),
		instance);
	/* The agent stops only after it has received our reply. */
	if (role == ASH_AGENT_ROLE(AGENT))
		return SERVER_RUN(SERVER_SYSTEMCTL_MS, "systemctl", "try-restart", "--no-block",
				  unit);
	return SERVER_RUN(SERVER_SYSTEMCTL_MS, "systemctl", "try-restart", unit);
}
