// SPDX-License-Identifier: MIT
/*
 * A prediction in a child process. Its time, memory and assertions then cannot hurt a daemon, and
 * it can be ended at any moment. The child inherits the input, and writes a struct ash_error and
 * the packed result to a pipe.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include "common/base/clean.h"
#include "common/base/clock.h"
#include "mdm/core/predictor.h"
#include "simulate/predict_int.h"

#define RESULT_FD 3
#define LOWEST_PRIORITY 19
#define READ_BYTES 65536U
#define MDM_TIMEOUT_S 600U

struct answer {
	uint8_t *data;
	size_t bytes;
};

static void write_all(int fd, const void *data, size_t bytes)
{
	for (size_t at = 0; at < bytes;) {
		ssize_t n = write(fd, (const uint8_t *)data + at, bytes - at);

		if (n < 0 && errno != EINTR)
			_exit(1);
		at += n > 0 ? (size_t)n : 0;
	}
}

/* The daemon's sockets and locks must end with the daemon. */
static void leave_parent(pid_t parent, int result_fd)
{
	if (prctl(PR_SET_PDEATHSIG, SIGKILL) || getppid() != parent ||
	    dup2(result_fd, RESULT_FD) < 0)
		_exit(1);
	closefrom(RESULT_FD + 1);
	prctl(PR_SET_NAME, "ashlar-predict");
	setpriority(PRIO_PROCESS, 0, LOWEST_PRIORITY);
	/* A daemon may be exempt from the OOM killer, which should take this process first. */
	ash_auto_close int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);

	if (fd >= 0 && write(fd, "1000", 4) < 0)
		return;
}

static _Noreturn void run_child(const struct predict_cluster *c, const struct predict_question *q)
{
	Pb__Prediction *p = NULL;
	struct ash_error err = predict_run(c, q, &p);
	size_t bytes = p ? pb__prediction__get_packed_size(p) : 0;
	uint8_t *packed = ash_xcalloc(bytes + 1, 1);

	if (p)
		pb__prediction__pack(p, packed);
	write_all(RESULT_FD, &err, sizeof(err));
	write_all(RESULT_FD, &bytes, sizeof(bytes));
	write_all(RESULT_FD, packed, bytes);
	_exit(0);
}

static struct ash_error read_answer(int fd, int cancel_fd, unsigned timeout_s, struct answer *a)
{
	uint64_t deadline_ns = ash_clock_ns() + timeout_s * SEC;

	for (uint64_t now; (now = ash_clock_ns()) < deadline_ns;) {
		struct pollfd fds[] = {{fd, POLLIN, 0}, {cancel_fd, POLLIN, 0}};
		ssize_t n;

		if (poll(fds, 2, (int)((deadline_ns - now) / MS) + 1) <= 0)
			continue;
		if (fds[1].revents)
			return ash_error_make(ASH_E_STATE, "the prediction was cancelled");
		a->data = ash_xrealloc(a->data, a->bytes + READ_BYTES);
		n = read(fd, a->data + a->bytes, READ_BYTES);
		if (!n || (n < 0 && errno != EINTR))
			return ash_error_ok();
		a->bytes += n > 0 ? (size_t)n : 0;
	}
	return ash_error_make(
		ASH_E_STATE, "the prediction took over %u s; `ashlar rebuild what-if` has no limit",
		timeout_s);
}

static struct ash_error decode(const struct answer *a, Pb__Prediction **ret)
{
	size_t header = sizeof(struct ash_error) + sizeof(size_t), bytes;
	Pb__Prediction *p = NULL;
	struct ash_error err;

	if (a->bytes >= header) {
		memcpy(&err, a->data, sizeof(err));
		memcpy(&bytes, a->data + sizeof(err), sizeof(bytes));
		if (ash_failed(&err))
			return err;
		if (a->bytes == header + bytes)
			p = pb__prediction__unpack(NULL, bytes, a->data + header);
	}
	if (!p)
		return ash_error_make(ASH_E_INTERNAL, "the process of the prediction ended early");
	*ret = p;
	return ash_error_ok();
}

struct ash_error predict_run_isolated(const struct predict_cluster *c,
				      const struct predict_question *q, unsigned timeout_s,
				      int cancel_fd, Pb__Prediction **ret)
{
	struct answer answer = {0};
	pid_t parent = getpid(), child;
	struct ash_error err;
	int fds[2];

	if (pipe2(fds, O_CLOEXEC))
		return ash_error_make(ASH_E_INTERNAL, "cannot start a prediction: %s",
				      strerror(errno));
	child = fork();
	if (!child) {
		leave_parent(parent, fds[1]);
		run_child(c, q);
	}
	err = child < 0 ? ash_error_make(ASH_E_INTERNAL, "cannot start a prediction: %s",
					 strerror(errno))
			: ash_error_ok();
	close(fds[1]);
	if (child > 0) {
		err = read_answer(fds[0], cancel_fd, timeout_s, &answer);
		if (ash_failed(&err))
			kill(child, SIGKILL);
		/* ECHILD: libev's handler of SIGCHLD has reaped it. */
		while (waitpid(child, NULL, 0) < 0 && errno == EINTR)
			;
	}
	close(fds[0]);
	if (!ash_failed(&err))
		err = decode(&answer, ret);
	free(answer.data);
	return err;
}

struct ash_error mdm_predict_failure(const Pb__QueryReply *facts, Pb__FailureKind kind,
				     uint64_t target, int cancel_fd, Pb__Prediction **ret)
{
	const struct predict_cluster cluster = {facts->map, facts, facts};
	const struct predict_question question = {.kind = kind, .target = target};

	return predict_run_isolated(&cluster, &question, MDM_TIMEOUT_S, cancel_fd, ret);
}
