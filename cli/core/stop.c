// SPDX-License-Identifier: MIT
#include <signal.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "cli/bench/load.h"

#define AGAIN_MS 500 /* one key may send several signals */

atomic_bool cli_stopped, cli_stopped_twice;
static _Atomic(int64_t) first_ms;
static const char *note;
static bool may_leave;

static int64_t now_ms(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000 + 1;
}

static void on_signal(int sig)
{
	int64_t none = 0;

	atomic_store(&cli_stopped, true);
	if (!atomic_compare_exchange_strong(&first_ms, &none, now_ms())) {
		if (now_ms() < none + AGAIN_MS)
			return;
		if (may_leave)
			_exit(1);
		atomic_store(&cli_stopped_twice, true);
		return;
	}
	if (write(STDERR_FILENO, note, strlen(note)) < 0)
		return; /* nobody reads it */
}

void cli_stop_catch(const char *text, bool leave)
{
	static const int caught[] = {SIGINT, SIGTERM, SIGHUP};
	struct sigaction sa = {.sa_handler = on_signal, .sa_flags = SA_RESTART};

	note = text;
	may_leave = leave;
	for (size_t i = 0; i < sizeof(caught) / sizeof(caught[0]); i++)
		sigaction(caught[i], &sa, NULL);
}
