// SPDX-License-Identifier: MIT
/* ashlar-helper: serves the one request on the connection that systemd passes as standard input. */
#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/pb.h"
#include "common/io/host/daemon.h"
#include "common/io/host/file.h"
#include "common/io/host/state_file.h"
#include "server/disks/disks.h"
#include "server/helper/helper.h"
#include "server/link/run.h"
#include "server/link/settings.h"

#define RUN_DIR "/run/ashlar/helper"
#define TEST_INVENTORY "/etc/ashlar/test-inventory"
#define BUNDLE_FILE HELPER_STATE_DIR "/bundle.tar.gz"
#define SOCKET_TIMEOUT_S 30
#define LOCK_WAIT_MS 60000
#define DISK_TIMEOUT_MS 20000
#define BUNDLE_TIMEOUT_MS 600000

static struct ash_error check_peer(int fd, bool *ret_root)
{
	const struct timeval timeout = {.tv_sec = SOCKET_TIMEOUT_S};
	const struct passwd *agent = getpwnam(SERVER_AGENT_ACCOUNT);
	struct ucred peer;
	socklen_t bytes = sizeof(peer);

	if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &bytes))
		return ash_error_make(ASH_E_USAGE, "it is started by ashlar-helper.socket");
	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout));
	if (peer.uid && (!agent || peer.uid != agent->pw_uid))
		return ash_error_make(ASH_E_DENIED, "only root and %s may use ashlar-helper",
				      SERVER_AGENT_ACCOUNT);
	*ret_root = !peer.uid;
	return ash_error_ok();
}

/* Byte by byte, since a payload may follow. */
static struct ash_error read_request(int fd, struct helper_request *ret_request)
{
	char line[HELPER_LINE_MAX_BYTES + 1];

	for (size_t n = 0; n < sizeof(line) && read(fd, line + n, 1) == 1; n++)
		if (line[n] == '\n')
			return helper_request_parse(line, n, ret_request);
	return ash_error_make(ASH_E_INVALID, "the request is incomplete or too long");
}

static struct ash_error find_source(bool contents, struct disks_source *source)
{
	struct stat st;

	*source = (struct disks_source){"", DISK_TIMEOUT_MS, contents};
	if (server_is_client())
		return ash_error_make(ASH_E_DENIED, "the disks of a client are never touched");
	if (!lstat(TEST_INVENTORY, &st)) {
		if (!server_is_roots_alone("/etc/ashlar") || !server_is_roots_alone(TEST_INVENTORY))
			return ash_error_make(
				ASH_E_DENIED,
				"%s and its parent must be directories that only root "
				"can write to",
				TEST_INVENTORY);
		source->tree = TEST_INVENTORY;
	}
	return ash_error_ok();
}

static struct ash_error find_disks(bool contents, Pb__Inventory *inventory)
{
	struct disks_source source;
	struct ash_error err = find_source(contents, &source);

	if (!ash_failed(&err))
		disks_discover(&source, inventory);
	return err;
}

static struct ash_error locate(const char *path, ProtobufCBinaryData *ret_name)
{
	struct disks_source source;
	struct ash_error err = find_source(false, &source);
	char *name = ash_failed(&err) ? NULL : disks_locate(&source, path);

	*ret_name = (ProtobufCBinaryData){name ? strlen(name) : 0, (uint8_t *)name};
	return err;
}

static struct ash_error wipe(uint64_t tag)
{
	struct disks_source source;
	struct ash_error err = find_source(true, &source);

	if (!ash_failed(&err))
		err = disks_wipe(&source, tag);
	/* udev now probes the disk, and the next inspection would take it for a user. */
	if (!ash_failed(&err) && !*source.tree)
		SERVER_RUN(DISK_TIMEOUT_MS, "udevadm", "settle");
	return err;
}

static void describe_machine(Pb__Inventory *inventory)
{
	struct statvfs fs;

	inventory->cpus = (uint32_t)sysconf(_SC_NPROCESSORS_ONLN);
	inventory->memory_bytes =
		(uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
	if (statvfs(SERVER_STATE_ROOT "/mdm", &fs) && statvfs(SERVER_STATE_ROOT, &fs))
		return;
	inventory->state_bytes = (uint64_t)fs.f_blocks * fs.f_frsize;
	inventory->state_free_bytes = (uint64_t)fs.f_bavail * fs.f_frsize;
}

static struct ash_error inspect(enum helper_part part, ProtobufCBinaryData *ret_data)
{
	Pb__Inventory *inventory = ash_xcalloc(1, sizeof(*inventory));
	struct ash_error err = ash_error_ok();

	pb__inventory__init(inventory);
	describe_machine(inventory);
	if (!access("/run/systemd/system", F_OK))
		err = helper_list_services(inventory);
	helper_describe_module(inventory);
	helper_describe_release(inventory);
	if (!ash_failed(&err) && part != HELPER_SERVICES && !server_is_client())
		err = find_disks(part == HELPER_DISKS, inventory);
	if (!ash_failed(&err)) {
		ret_data->data = ash_xcalloc(1, pb__inventory__get_packed_size(inventory) + 1);
		ret_data->len = pb__inventory__pack(inventory, ret_data->data);
	}
	ash_pb_free(inventory);
	return err;
}

/* Our unit has no IP sockets, so the bundle has nothing that needs the cluster's credentials. */
static struct ash_error bundle(ProtobufCBinaryData *ret_data)
{
	ash_auto_free char *self = realpath("/proc/self/exe", NULL);
	struct ash_error err = server_make_directory(HELPER_STATE_DIR, 0700);
	const char *archive = BUNDLE_FILE;
	char cli[PATH_MAX];
	int rv;

	snprintf(cli, sizeof(cli), "%s/" ASHLAR_CLI_FROM_HELPER, self ? dirname(self) : "");
	unlink(BUNDLE_FILE);
	if (!ash_failed(&err))
		err = SERVER_RUN(BUNDLE_TIMEOUT_MS, cli, "support-bundle", "--timeout=1",
				 "--output", archive);
	rv = ash_failed(&err) ? 0
			      : ash_file_read(BUNDLE_FILE, SERVER_BUNDLE_MAX_BYTES, &ret_data->data,
					      &ret_data->len);
	unlink(BUNDLE_FILE);
	return rv ? ash_error_make(ASH_E_STATE, "cannot return the bundle: %s", strerror(-rv))
		  : err;
}

static struct ash_error serve(int fd, const struct helper_request *r, bool from_root,
			      ProtobufCBinaryData *ret_data)
{
	/* Concurrent inspections would take each other for users of the disks. */
	static const char *const locks[] = {
		[HELPER_INSPECT] = "inspect", [HELPER_BUNDLE] = "bundle",
		[HELPER_ENABLE] = "change",   [HELPER_RESTART] = "change",
		[HELPER_INSTALL] = "change",  [HELPER_LOCATE] = "locate",
		[HELPER_WIPE] = "inspect",
	};
	const struct ash_state_dir dir = {.path = RUN_DIR, .flag = "/run"};
	struct ash_error err = server_make_directory(RUN_DIR, 0700);
	ash_auto_close int lock = -1;

	if (!ash_failed(&err))
		err = ash_state_lock(&dir, locks[r->verb], LOCK_WAIT_MS, &lock);
	if (ash_failed(&err))
		return err;
	switch (r->verb) {
	case HELPER_INSPECT:
		return inspect(r->part, ret_data);
	case HELPER_BUNDLE:
		return bundle(ret_data);
	case HELPER_ENABLE:
		return helper_enable(r, from_root);
	case HELPER_RESTART:
		return helper_restart(r->role, r->instance);
	case HELPER_LOCATE:
		return locate(r->path, ret_data);
	case HELPER_WIPE:
		return wipe(r->disk_tag);
	case HELPER_INSTALL:
		return helper_install(fd, r->manifest_bytes);
	}
	abort();
}

static struct ash_error run(void)
{
	Pb__AgentResult result = PB__AGENT_RESULT__INIT;
	bool from_root = false;
	struct ash_error err = check_peer(STDIN_FILENO, &from_root);
	ash_auto_free uint8_t *packed = NULL;
	struct helper_request request = {0};

	if (err.code == ASH_E_USAGE)
		return err;
	signal(SIGPIPE, SIG_IGN);
	umask(0022);
	if (!ash_failed(&err))
		err = read_request(STDIN_FILENO, &request);
	if (!ash_failed(&err))
		err = serve(STDIN_FILENO, &request, from_root, &result.data);
	if (ash_failed(&err))
		ash_log(ASH_LOG_WARN, "event=request_refused why=\"%s\"", err.message);
	result.code = err.code;
	result.message = ash_failed(&err) ? err.message : (char *)"done"; /* no reply is empty */
	packed = ash_xcalloc(1, pb__agent_result__get_packed_size(&result));
	server_write_all(STDIN_FILENO, packed, pb__agent_result__pack(&result, packed));
	free(result.data.data);
	shutdown(STDIN_FILENO, SHUT_RDWR); /* a thread that waits for a disk can delay the exit */
	return ash_error_ok();
}

int main(int argc, char **argv)
{
	static const struct ash_option none[] = {{0}};
	static const struct ash_program program = {
		.name = "ashlar-helper",
		.usage =
			"Usage: ashlar-helper\n\n"
			"Does for ashlar-agent what needs root. systemd starts it for each request.\n",
		.options = none,
	};

	return ash_daemon_main(&program, argc, argv, run);
}
