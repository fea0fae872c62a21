// SPDX-License-Identifier: MIT
#include "server/link/run.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "common/base/clean.h"
#include "common/base/log.h"

#define OUTPUT_MAX_BYTES (1U << 20)
#define JOURNAL_MS 5000
#define QUOTED_BYTES 300
#define TEXT_MAX_BYTES 255

static int spawn(const char *const *argv, int out_fd, pid_t *ret_pid)
{
	static const char *const directories[] = {"/usr/sbin", "/usr/bin", "/sbin", "/bin"};
	static const char *const environment[] = {"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C",
						  NULL};
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attr;
	char path[PATH_MAX];
	sigset_t none, all;
	int err = ENOENT;

	sigemptyset(&none);
	sigfillset(&all);
	posix_spawnattr_init(&attr);
	posix_spawnattr_setsigmask(&attr, &none);
	posix_spawnattr_setsigdefault(&attr, &all);
	posix_spawnattr_setflags(&attr, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
	posix_spawn_file_actions_adddup2(&actions, out_fd, STDOUT_FILENO);
	posix_spawn_file_actions_adddup2(&actions, out_fd, STDERR_FILENO);
	for (size_t i = 0; i < sizeof(directories) / sizeof(directories[0]) && err == ENOENT; i++) {
		snprintf(path, sizeof(path), "%s/%s", directories[i], argv[0]);
		err = posix_spawn(ret_pid, *argv[0] == '/' ? argv[0] : path, &actions, &attr,
				  (char *const *)argv, (char *const *)environment);
	}
	posix_spawn_file_actions_destroy(&actions);
	posix_spawnattr_destroy(&attr);
	return -err;
}

/* A process that waits for a dead disk outlives SIGKILL, so it is not waited for. */
static int await(pid_t pid, unsigned timeout_ms)
{
	ash_auto_close int fd = (int)syscall(SYS_pidfd_open, pid, 0);
	int status;

	if (fd >= 0 && timeout_ms &&
	    poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, (int)timeout_ms) == 0) {
		kill(pid, SIGKILL);
		return -ETIMEDOUT;
	}
	if (waitpid(pid, &status, 0) != pid)
		return -errno;
	return WIFEXITED(status) ? WEXITSTATUS(status) : -EINTR;
}

int server_run(const char *const *argv, unsigned timeout_ms, char **ret_output)
{
	ash_auto_close int fd = memfd_create("output", MFD_CLOEXEC);
	pid_t pid = 0;
	int rv = fd < 0 ? -errno : spawn(argv, fd, &pid);

	if (!rv)
		rv = await(pid, timeout_ms);
	*ret_output = ash_xcalloc(1, OUTPUT_MAX_BYTES + 1);
	if (fd >= 0 && pread(fd, *ret_output, OUTPUT_MAX_BYTES, 0) < 0)
		return -errno;
	return rv;
}

static void log_output(const char *program, const char *output)
{
	ash_auto_free char *copy = ash_xstrdup(output);

	for (char *rest = copy, *line; (line = strsep(&rest, "\n"));) {
		ash_auto_free char *text = server_text(line);

		if (*text)
			ash_log(ASH_LOG_NOTICE, "event=output program=%s line=\"%s\"", program,
				text);
	}
}

static struct ash_error run_checked(const char *const *argv, unsigned timeout_ms, bool logged)
{
	ash_auto_free char *output = NULL;
	int status = server_run(argv, timeout_ms, &output);
	size_t length = strlen(output);

	if (logged)
		log_output(argv[0], output);
	if (!status)
		return ash_error_ok();
	if (status < 0)
		return ash_error_make(ASH_E_STATE, "%s failed: %s", argv[0], strerror(-status));
	while (length && output[length - 1] == '\n')
		output[--length] = '\0';
	for (char *c = output; *c; c++)
		if (*c < ' ' || *c > '~')
			*c = ' ';
	return ash_error_make(ASH_E_STATE, "%s exited with %d: %s", argv[0], status,
			      output + (length > QUOTED_BYTES ? length - QUOTED_BYTES : 0));
}

struct ash_error server_run_checked(const char *const *argv, unsigned timeout_ms)
{
	return run_checked(argv, timeout_ms, false);
}

struct ash_error server_run_logged(const char *const *argv, unsigned timeout_ms)
{
	return run_checked(argv, timeout_ms, true);
}

/* Only the program's own lines, since systemd's say no more than that it has exited. */
char *server_unit_failure(const char *unit)
{
	char match[96], *end;
	const char *argv[] = {"journalctl",	"--quiet",   "--boot", "--output=cat",
			      "--priority=err", "--lines=1", match,    NULL};
	ash_auto_free char *output = NULL;

	snprintf(match, sizeof(match), "_SYSTEMD_UNIT=%s", unit);
	SERVER_RUN(JOURNAL_MS, "journalctl", "--sync");
	end = server_run(argv, JOURNAL_MS, &output) ? output : strchrnul(output, '\n');
	*end = '\0';
	return server_text(output);
}

struct ash_error server_enable_unit(const char *unit)
{
	struct ash_error err = SERVER_RUN(SERVER_SYSTEMCTL_MS, "systemctl", "enable", unit);
	ash_auto_free char *why = NULL;

	if (ash_failed(&err) || !SERVER_RUN(SERVER_SYSTEMCTL_MS, "systemctl", "start", unit).code)
		return err;
	why = server_unit_failure(unit);
	return ash_error_make(ASH_E_STATE, "%s does not start%s%s; see `journalctl --unit %s`",
			      unit, *why ? ": " : "", why, unit);
}

char *server_text(const char *text)
{
	size_t length = strnlen(text, TEXT_MAX_BYTES);
	char *copy = ash_xcalloc(1, length + 1);

	for (size_t i = 0; i < length; i++)
		copy[i] = (char)(text[i] < ' ' || text[i] > '~' ? '?' : text[i]);
	return copy;
}
