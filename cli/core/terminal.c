// SPDX-License-Identifier: MIT
#include "cli/core/terminal.h"

#include <ctype.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "common/base/pb.h"

#define NAME_MS 2000 /* for an MDM to tell the cluster's name */

static const struct cli_args *asker;
static struct termios saved;
static volatile sig_atomic_t raw;

static bool in_foreground(void)
{
	return tcgetpgrp(STDIN_FILENO) == getpgrp();
}

const struct cli_args *cli_questions_about(const struct cli_args *a)
{
	const struct cli_args *previous = asker;

	asker = a;
	return previous;
}

const char *cli_cluster_text(const Pb__System *system, char text[CLI_CLUSTER_TEXT])
{
	const uint8_t *id = system->uuid.data;

	if (system->uuid.len < 4)
		snprintf(text, CLI_CLUSTER_TEXT, "%s", system->name);
	else
		snprintf(text, CLI_CLUSTER_TEXT, "%s (%02x%02x%02x%02x)", system->name, id[0],
			 id[1], id[2], id[3]);
	return text;
}

static void name_cluster(void)
{
	struct ash_error no_leader, err;
	struct cli_args step = *asker;
	char text[CLI_CLUSTER_TEXT];
	Pb__Reply *reply;

	step.deadline_ms = cli_now_ms() + NAME_MS;
	reply = cli_query_any(&step, "map", &no_leader, &err);
	if (reply && reply->query->map->system)
		fprintf(stderr, "Cluster %s: ", cli_cluster_text(reply->query->map->system, text));
	else
		fputs("No cluster answers. ", stderr);
	ash_pb_free(reply);
}

bool cli_ask_yes(const char *question)
{
	char answer[16];

	if (asker)
		name_cluster();
	fprintf(stderr, "%s [y/N] ", question);
	return fgets(answer, sizeof(answer), stdin) &&
	       cli_word_index("y|yes", answer, strcspn(answer, " \n")) >= 0;
}

bool cli_may_ask(const struct cli_args *a)
{
	return !a->json && !(cli_has(a, "yes") && cli_given(a, "yes")) && in_foreground() &&
	       isatty(fileno(a->out)) && isatty(STDERR_FILENO);
}

bool cli_confirm(struct cli_args *a, const char *question)
{
	bool yes;

	if (!cli_may_ask(a))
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
