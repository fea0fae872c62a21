// SPDX-License-Identifier: MIT
/* Runs commands, and sees to it that what mends is run whatever happens to this process. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/drill/drill.h"
#include "common/base/clean.h"

#define COMMAND_S 120

extern char **environ;

/* In a group of its own: a Ctrl-C for us must not end what mends. Return: pid or -errno. */
static pid_t launch(const char *script, int input)
{
	char *argv[] = {(char *)"sh", (char *)"-c", (char *)script, NULL};
	posix_spawn_file_actions_t files;
	posix_spawnattr_t attr;
	sigset_t usual;
	pid_t pid;
	int err;

	sigemptyset(&usual);
	sigaddset(&usual, SIGPIPE);
	posix_spawn_file_actions_init(&files);
	if (input >= 0)
		posix_spawn_file_actions_adddup2(&files, input, 0);
	else
		posix_spawn_file_actions_addopen(&files, 0, "/dev/null", O_RDONLY, 0);
	posix_spawn_file_actions_adddup2(&files, 2, 1); /* stdout is for the report */
	posix_spawnattr_init(&attr);
	posix_spawnattr_setflags(&attr, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGDEF);
	posix_spawnattr_setsigdefault(&attr, &usual);
	err = posix_spawn(&pid, "/bin/sh", &files, &attr, argv, environ);
	posix_spawnattr_destroy(&attr);
	posix_spawn_file_actions_destroy(&files);
	return err ? -err : pid;
}

/* Return: exit code; -ETIMEDOUT after having killed it. */
static int await(pid_t pid, uint64_t end_ms)
{
	int status, fd = (int)syscall(SYS_pidfd_open, pid, 0);
	struct pollfd p = {.fd = fd, .events = POLLIN};
	uint64_t now;
	bool late = false;

	while (fd >= 0 && !late) {
		now = cli_now_ms();
		if (poll(&p, 1, end_ms > now ? (int)(end_ms - now) : 0) > 0)
			break;
		late = cli_now_ms() >= end_ms;
	}
	if (fd >= 0)
		close(fd);
	if (late)
		kill(-pid, SIGKILL);
	while (waitpid(pid, &status, 0) < 0 && errno == EINTR)
		;
	if (late)
		return -ETIMEDOUT;
	return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

struct ash_error drill_act(char *const *commands, size_t count)
{
	ash_auto_free pid_t *pid = ash_xcalloc(count + 1, sizeof(*pid));
	uint64_t end_ms = cli_now_ms() + COMMAND_S * 1000;
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < count; i++)
		pid[i] = launch(commands[i], -1);
	for (size_t i = 0; i < count; i++) {
		int code = pid[i] < 0 ? 127 : await(pid[i], end_ms);

		if (!code || ash_failed(&err))
			continue;
		if (code == -ETIMEDOUT)
			err = ash_error_make(ASH_E_STATE, "timed out after %d s: %.300s", COMMAND_S,
					     commands[i]);
		else
			err = ash_error_make(ASH_E_STATE, "failed with exit code %d: %.300s", code,
					     commands[i]);
	}
	return err;
}

int drill_guard(char *const *commands, size_t count)
{
	static const char head[] =
		"trap '' PIPE\n" /* its output may have gone with the drill */
		"read -r over && exit 0\n"
		"echo 'ashlar: the drill did not finish; undoing its changes' >&2\n";
	size_t room = sizeof(head) + 16;
	ash_auto_free char *script = NULL;
	int ends[2];
	pid_t pid;

	for (size_t i = 0; i < count; i++)
		room += strlen(commands[i]) + 8;
	script = ash_xcalloc(1, room);
	room = (size_t)snprintf(script, room, "%s", head);
	for (size_t i = 0; i < count; i++) {
		size_t n = strlen(commands[i]);

		memcpy(script + room, "(", 1);
		memcpy(script + room + 1, commands[i], n);
		memcpy(script + room + 1 + n, "\n)\n", 3);
		room += n + 4;
	}
	/* Closed in whatever we start: only our own end may end it. */
	if (pipe2(ends, O_CLOEXEC))
		return -1;
	pid = launch(script, ends[0]);
	close(ends[0]);
	if (pid > 0)
		return ends[1];
	close(ends[1]);
	fprintf(stderr, "ashlar: cannot start a shell: %s\n", strerror(-pid));
	return -1;
}

static void put_quoted(FILE *out, const char *word)
{
	fputc('\'', out);
	for (; *word; word++)
		fprintf(out, *word == '\'' ? "'\\%c'" : "%c", *word);
	fputc('\'', out);
}

char *drill_self_command(const struct cli_args *a, const char *arguments)
{
	ash_auto_free char *self = realpath("/proc/self/exe", NULL);
	char *command = NULL;
	size_t length;
	FILE *out = open_memstream(&command, &length);

	if (!out)
		abort();
	put_quoted(out, self ? self : "ashlar");
	fprintf(out, " %s", arguments);
	if (a->mdms) {
		fputs(" --mdm ", out);
		put_quoted(out, a->mdms);
	}
	if (fclose(out))
		abort();
	return command;
}

void drill_guard_over(int guard)
{
	static const char over[] = "over\n";

	if (guard < 0)
		return;
	/* It reads, or has gone; in both cases there is nothing more to do. */
	if (write(guard, over, sizeof(over) - 1) < 0)
		fprintf(stderr, "ashlar: the drill's watchdog exited early\n");
	close(guard);
}
