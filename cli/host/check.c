// SPDX-License-Identifier: MIT
/* ashlar host check: selects the checks of the roles and reports them. */
#include <string.h>

#include "cli/host/host.h"

#define KERNEL_CLIENT "sdc"
#define DATA_ROLES "sds|" KERNEL_CLIENT "|nbd|vhost|sdt|sdr"
#define ROLES "mdm|" DATA_ROLES "|gateway|snmp"

static const struct check {
	const char *name, *roles;
	struct host_result (*run)(void);
} checks[] = {
	{"io_uring", DATA_ROLES, host_check_io_uring},
	{"locked_memory", "sds|nbd|vhost|sdt|sdr", host_check_locked_memory},
	{"kernel_headers", KERNEL_CLIENT, host_check_kernel_headers},
	{"dkms", KERNEL_CLIENT, host_check_dkms},
	{"rdma_module", KERNEL_CLIENT, host_check_rdma_module},
	{"secure_boot", KERNEL_CLIENT, host_check_secure_boot},
	{"rdma", DATA_ROLES, host_check_rdma},
	{"nvme_rdma", "sdt", host_check_nvme_rdma},
	{"clock", ROLES, host_check_clock},
	{"state_space", "mdm|sds|gateway", host_check_state_space},
};

static bool is_selected(const struct check *check, const struct cli_value *roles)
{
	for (size_t i = 0; i < roles->count; i++)
		if (cli_word_index(check->roles, roles->list[i], strlen(roles->list[i])) >= 0)
			return true;
	return !roles->count;
}

static void print_result(FILE *out, const char *name, const char *state,
			 const struct host_result *result)
{
	char left[40];

	snprintf(left, sizeof(left), "%-16s%-9s", name, state);
	cli_line(out, left, result->detail);
	snprintf(left, sizeof(left), "%-16s%-9s", "", "remedy:");
	if (*result->remedy)
		cli_line(out, left, result->remedy);
}

static int check_host(const struct cli_args *a)
{
	static const char *const states[] = {"ok", "warning", "failed"};
	const struct cli_value *roles = cli_value(a, "role");
	json_t *rows = json_array();
	bool failed = false;
	int code;

	for (size_t i = 0; i < sizeof(checks) / sizeof(checks[0]); i++) {
		const struct check *check = &checks[i];
		struct host_result result;

		if (!is_selected(check, roles))
			continue;
		result = check->run();
		/* Most hosts never load the module. */
		if (result.state == HOST_FAILED && !roles->count &&
		    !strcmp(check->roles, KERNEL_CLIENT))
			result.state = HOST_WARNING;
		failed |= result.state == HOST_FAILED;
		if (!a->json)
			print_result(a->out, check->name, states[result.state], &result);
		json_array_append_new(rows, json_pack("{s:s, s:s, s:o, s:o}", "name", check->name,
						      "state", states[result.state], "detail",
						      cli_json_text(result.detail), "remedy",
						      *result.remedy ? cli_json_text(result.remedy)
								     : json_null()));
	}
	code = a->json ? cli_show_json(a, json_pack("{s:b, s:O}", "ok", !failed, "checks", rows))
		       : cli_written(a);
	json_decref(rows);
	return code ? code : failed;
}

static const struct cli_opt check_opts[] = {
	{.name = "role",
	 .type = CLI_CHOICE,
	 .choices = ROLES,
	 .many = true,
	 .help = "what this host will run; sdc is the kernel client"},
	{.name = "mdm", .type = CLI_ABSENT},
	{.name = "timeout", .type = CLI_ABSENT},
	{0},
};

const struct cli_verb cli_host_verbs[] = {
	{"host", "check", "Check that this host can run Ashlar",
	 "Tests io_uring, lockable memory, kernel headers, DKMS, Secure Boot, RDMA and the clock, and\n"
	 "prints a remedy for each problem. Needs no cluster. Exits with 1 if a check fails. Without\n"
	 "--role, all checks run, and those for the kernel client only warn.",
	 "ashlar host check --role sds --role sdc", check_opts, check_host, NULL},
	{0},
};
