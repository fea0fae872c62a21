// SPDX-License-Identifier: MIT
#include "sds/shell/exit_report.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/uuid.h"
#include "common/io/host/state_file.h"
#include "common/mgmt/enrol.h"
#include "proto/mgmt/ashlar.pb-c.h"
#include "sds/shell/identity.h"

/* A later report would gain nothing over the heartbeat timeout, and it delays the restart. */
#define REPORT_TIMEOUT_MS 1000U
#define LOCK_WAIT_MS 50U
#define NAME_BYTES 96
#define RECORD_BYTES 128

struct record {
	uint8_t session[16], boot_id[16];
	pid_t pid;
};

static const char *record_name(const struct sds_options *opts, char name[NAME_BYTES])
{
	snprintf(name, NAME_BYTES, "ashlar-sds%s%s.process", opts->name ? "-" : "",
		 opts->name ? opts->name : "");
	return name;
}

struct ash_error sds_exit_record(const struct sds_options *opts, const uint8_t session[16])
{
	const struct ash_state_dir run_dir = {.path = opts->run_dir, .flag = "--run-dir"};
	char name[NAME_BYTES], text[RECORD_BYTES], session_text[ASH_UUID_TEXT],
		boot_text[ASH_UUID_TEXT];
	uint8_t boot_id[16];
	struct ash_error err = sds_boot_id(boot_id);

	if (ash_failed(&err))
		return err;
	snprintf(text, sizeof(text), "%s %s %ld\n", ash_uuid_format(session, session_text),
		 ash_uuid_format(boot_id, boot_text), (long)getpid());
	return ash_state_write(&run_dir, record_name(opts, name), text);
}

/* A record of another boot may have been copied from a host where the process still runs. */
static struct ash_error read_record(const struct sds_options *opts, struct record *ret)
{
	const struct ash_state_dir run_dir = {.path = opts->run_dir, .flag = "--run-dir"};
	char name[NAME_BYTES], text[RECORD_BYTES], *rest = text;
	struct ash_error err =
		ash_state_read(&run_dir, record_name(opts, name), text, sizeof(text));
	const char *session, *boot;
	uint8_t boot_id[16];

	if (!ash_failed(&err))
		err = sds_boot_id(boot_id);
	if (ash_failed(&err))
		return err;
	session = strsep(&rest, " ");
	boot = strsep(&rest, " ");
	ret->pid = rest ? (pid_t)strtol(rest, NULL, 10) : 0;
	if (ret->pid <= 0 || ash_uuid_parse(session, ret->session) ||
	    ash_uuid_parse(boot, ret->boot_id) || memcmp(ret->boot_id, boot_id, 16) != 0)
		return ash_error_make(ASH_E_NOT_FOUND, "%s is not from this boot", name);
	return ash_error_ok();
}

/* True once every thread has exited. @timeout_ms: as for poll(). */
static bool has_exited(pid_t pid, int timeout_ms)
{
	/* glibc 2.34 has no wrapper. */
	struct pollfd process = {.fd = (int)syscall(SYS_pidfd_open, pid, 0), .events = POLLIN};
	int ready;

	if (process.fd < 0)
		return errno == ESRCH;
	do
		ready = poll(&process, 1, timeout_ms);
	while (ready < 0 && errno == EINTR);
	close(process.fd);
	return ready > 0;
}

/*
 * The lock proves the exit across PID namespaces. The PID covers an SDS that has released its locks
 * but not yet exited.
 */
static struct ash_error find_exited(const struct sds_options *opts, struct record *ret,
				    uint8_t ret_uuid[16])
{
	const struct ash_state_dir state = {.path = opts->state_dir, .flag = "--state-dir"};
	struct ash_error err = read_record(opts, ret);
	int lock;

	if (ash_failed(&err))
		return err;
	if (!has_exited(ret->pid, 0))
		return ash_error_make(ASH_E_IN_USE, "process %ld is still running", (long)ret->pid);
	err = ash_state_lock(&state, "lock", LOCK_WAIT_MS, &lock);
	if (ash_failed(&err))
		return err;
	err = sds_identity_open(opts->state_dir, ret_uuid);
	close(lock);
	return err;
}

static struct ash_error send_report(struct ash_mgmt_opts *mgmt)
{
	static const struct ash_credentials none;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__SdsExit body = PB__SDS_EXIT__INIT;
	struct ash_credentials *credentials;
	struct ash_holder holder;
	struct ash_error err;
	Pb__Reply *reply;

	/* Never enrol or renew: the next SDS process may already own the credentials file. */
	ash_holder_init(&holder, mgmt);
	credentials = ash_holder_load(&holder, &err);
	mgmt->own = credentials ? credentials : &none;
	body.uuid = (ProtobufCBinaryData){16, mgmt->uuid};
	body.session = (ProtobufCBinaryData){16, mgmt->session};
	req.r_case = PB__REQUEST__R_SDS_EXIT;
	req.sds_exit = &body;
	err = ash_error_ok();
	reply = ash_mgmt_call_sync(mgmt, &req, false, REPORT_TIMEOUT_MS, &err);
	if (reply)
		pb__reply__free_unpacked(reply, NULL);
	ash_credentials_free(credentials);
	return err;
}

struct ash_error sds_exit_report(const struct sds_options *opts)
{
	struct ash_mgmt_opts mgmt = {
		.mdms = opts->mdms, .role = "sds", .state_dir = opts->state_dir};
	struct record record = {0};
	struct ash_error err;

	if (opts->after_pid)
		has_exited(opts->after_pid, -1);
	err = find_exited(opts, &record, mgmt.uuid);
	if (err.code == ASH_E_NOT_FOUND)
		return ash_error_make(ASH_OK, "nothing to report: no SDS has run here since boot");
	if (!ash_failed(&err)) {
		memcpy(mgmt.session, record.session, 16);
		snprintf(mgmt.name, sizeof(mgmt.name), "%s", opts->name ? opts->name : "");
		err = send_report(&mgmt);
	}
	if (err.code == ASH_E_UNSUPPORTED)
		return ash_error_make(ASH_OK, "nothing to report: the cluster is not upgraded yet");
	if (ash_failed(&err)) {
		ash_error_wrap(&err,
			       "exit not reported, so failover waits for the heartbeat timeout: ");
		return err;
	}
	return ash_error_make(ASH_OK, "reported the exit of process %ld", (long)record.pid);
}
