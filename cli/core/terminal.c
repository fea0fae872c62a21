// SPDX-License-Identifier: MIT
#include "cli/core/terminal.h"

#include <ctype.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

static struct termios saved;
static volatile sig_atomic_t raw;

static bool in_foreground(void)
{
	return tcgetpgrp(STDIN_FILENO) == getpgrp();
}

bool cli_ask_yes(const char *question)
{
	char answer[16];

	fprintf(stderr, "%s [y/N] ", question);
	return fgets(answer, sizeof(answer), stdin) &&
	       cli_word_index("y|yes", answer, strcspn(answer, " \n")) >= 0;
}

bool cli_confirm(struct cli_args *a, const char *question)
{
	bool yes;

	if (a->json || cli_given(a, "yes") || !in_foreground() || !isatty(fileno(a->out)) ||
	    !isatty(STDERR_FILENO))
		return true;
	yes = cli_ask_yes(question);
	a->deadline_ms = cli_now_ms() + a->timeout_ms;
	return yes;
}

void cli_keys_end(void)
{
	if (raw && in_foreground())
		tcsetattr(STDIN_FILENO, TCSANOW, &saved);
	raw = false;
}

static void on_signal(int sig)
{
	cli_keys_end();
	raise(sig);
}

static void make_raw(void)
{
	struct termios keys = saved;

	keys.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
	keys.c_cc[VMIN] = 1;
	keys.c_cc[VTIME] = 0;
	tcsetattr(STDIN_FILENO, TCSANOW, &keys);
}

void cli_keys_begin(void)
{
	static const int fatal[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT};
	struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESETHAND};

	if (!in_foreground() || tcgetattr(STDIN_FILENO, &saved))
		return;
	for (size_t i = 0; i < sizeof(fatal) / sizeof(fatal[0]); i++)
		sigaction(fatal[i], &action, NULL);
	raw = true;
	make_raw();
}

bool cli_keys_wait(char key, uint32_t ms)
{
	struct pollfd input = {.fd = raw && in_foreground() ? STDIN_FILENO : -1, .events = POLLIN};
	uint64_t end = cli_now_ms() + ms;

	if (input.fd >= 0)
		make_raw(); /* the shell resets the terminal after Ctrl-Z */
	for (uint64_t now; (now = cli_now_ms()) < end;) {
		unsigned char typed;

		if (poll(&input, 1, (int)(end - now)) <= 0)
			continue;
		if (read(STDIN_FILENO, &typed, 1) != 1)
			input.fd = -1;
		else if (tolower(typed) == key)
			return true;
	}
	return false;
}
