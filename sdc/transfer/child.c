// SPDX-License-Identifier: MIT
#include "sdc/transfer/child.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "common/base/clean.h"
#include "sdc/transfer/stream_fd.h"

#define CHILD_FDS 4
#define CANNOT_RUN 126
#define READ_BYTES 65536
#define LINE_BYTES 4096
#define CLEANUP_MS 2000
#define POLL_MS 10

static _Noreturn void execute(const char *const argv[], const struct ash_child_setup *setup,
			      int fds[CHILD_FDS], pid_t parent)
{
	/* In its own session, Ctrl-C reaches only the transfer, which then ends it. */
	if (setsid() < 0 || prctl(PR_SET_PDEATHSIG, SIGKILL) || getppid() != parent)
		_exit(CANNOT_RUN);
	for (int i = 0; i < CHILD_FDS; i++)
		fds[i] = fcntl(fds[i], F_DUPFD_CLOEXEC, CHILD_FDS);
	for (int i = 0; i < CHILD_FDS; i++)
		if (fds[i] < 0 || dup2(fds[i], i) < 0)
			_exit(CANNOT_RUN);
	if (setup->directory && chdir(setup->directory))
		_exit(CANNOT_RUN);
	execvpe(argv[0], (char *const *)argv, setup->environment ?: environ);
	_exit(errno == ENOENT ? ASH_CHILD_NOT_FOUND : CANNOT_RUN);
}

struct ash_error ash_child_start(struct ash_child *c, const char *const argv[], int passed)
{
	return ash_child_spawn(c, argv, &(struct ash_child_setup){.input = -1, .passed = passed});
}

/* A pipe in packet mode takes one write per page. */
static int open_output(int ends[2], bool paced)
{
	if (pipe2(ends, O_CLOEXEC | (paced ? O_DIRECT : 0)))
		return -1;
	return paced && fcntl(ends[0], F_SETPIPE_SZ, 1) < 0 ? -1 : 0;
}

struct ash_error ash_child_spawn(struct ash_child *c, const char *const argv[],
				 const struct ash_child_setup *setup)
{
	ash_auto_close int null = open("/dev/null", O_RDONLY | O_CLOEXEC);
	int errors = memfd_create("errors", MFD_CLOEXEC), out[2] = {-1, -1};
	pid_t parent = getpid();
	pid_t pid = null < 0 || errors < 0 || open_output(out, setup->paced) ? -1 : fork();
	int cause = errno;

	if (!pid)
		execute(argv, setup,
			(int[]){setup->input < 0 ? null : setup->input, out[1], errors,
				setup->passed < 0 ? null : setup->passed},
			parent);
	ash_clean_close(&out[1]);
	if (pid < 0) {
		ash_clean_close(&out[0]);
		ash_clean_close(&errors);
		return ash_error_make(ASH_E_STATE, "cannot start %s: %s", argv[0], strerror(cause));
	}
	*c = (struct ash_child){
		.pid = pid, .out = out[0], .errors = errors, .cleans_up = setup->cleans_up};
	return ash_error_ok();
}

static bool has_ended(pid_t pid)
{
	siginfo_t info = {0};

	return waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) || info.si_pid;
}

void ash_child_stop(const struct ash_child *c)
{
	if (c->cleans_up && !kill(c->pid, SIGINT))
		for (int ms = 0; ms < CLEANUP_MS && !has_ended(c->pid); ms += POLL_MS)
			poll(NULL, 0, POLL_MS);
	kill(c->pid, SIGKILL);
}

static void read_complaint(struct ash_child *c)
{
	ssize_t got = pread(c->errors, c->complaint, sizeof(c->complaint) - 1, 0);

	while (got > 0 && c->complaint[got - 1] == '\n')
		got--;
	c->complaint[got > 0 ? got : 0] = '\0';
	for (char *at = c->complaint; *at; at++)
		if ((unsigned char)*at < ' ')
			*at = ' ';
}

void ash_child_read_lines(struct ash_child *c, const struct ash_transfer_env *env,
			  void (*take)(void *arg, const char *line), void *arg)
{
	char buffer[LINE_BYTES], line[LINE_BYTES + 1];
	struct ash_stream_fd out;
	size_t length = 0;
	ssize_t got;

	ash_stream_fd_init(&out, c->out, env);
	while ((got = out.io.read(&out.io, buffer, sizeof(buffer))) > 0)
		for (ssize_t i = 0; i < got; i++) {
			line[length++] = buffer[i];
			if (buffer[i] != '\n' && length < LINE_BYTES)
				continue;
			line[length] = '\0';
			take(arg, line);
			length = 0;
		}
	if (got < 0)
		ash_child_stop(c);
	ash_stream_fd_done(&out);
}

int ash_child_wait(struct ash_child *c, const struct ash_transfer_env *env, char **ret_output)
{
	struct ash_stream_fd out;
	char *text = NULL;
	size_t length = 0;
	ssize_t got = 0;
	int status = -1;

	ash_stream_fd_init(&out, c->out, env);
	do {
		length += (size_t)got;
		text = ash_xrealloc(text, length + READ_BYTES);
		got = out.io.read(&out.io, text + length, READ_BYTES);
	} while (got > 0);
	text[length] = '\0';
	if (got < 0)
		ash_child_stop(c);
	while (waitpid(c->pid, &status, 0) < 0 && errno == EINTR)
		continue;
	read_complaint(c);
	close(c->out);
	close(c->errors);
	c->pid = 0;
	if (ret_output)
		*ret_output = text;
	else
		free(text);
	return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}
