// SPDX-License-Identifier: MIT
#include "common/base/log.h"

#include <poll.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

static const char *const level_names[] = {"error", "warn", "notice", "info", "debug"};
static const char *program_name = "ashlar";
static int max_level = ASH_LOG_NOTICE;
static const int priorities[] = {LOG_ERR, LOG_WARNING, LOG_NOTICE, LOG_INFO, LOG_DEBUG};
static bool to_journal;

/* systemd names the journal's stream by device and inode; a child may have redirected stderr. */
static bool stderr_is_journal(void)
{
	const char *stream = getenv("JOURNAL_STREAM");
	struct stat st;
	char ours[48];

	if (!stream || fstat(STDERR_FILENO, &st))
		return false;
	snprintf(ours, sizeof(ours), "%llu:%llu", (unsigned long long)st.st_dev,
		 (unsigned long long)st.st_ino);
	return strcmp(stream, ours) == 0;
}

void ash_log_init(const char *program)
{
	const char *wanted = getenv("ASHLAR_LOG");

	program_name = program;
	to_journal = stderr_is_journal();
	if (!wanted || !*wanted)
		return;
	for (int i = 0; i <= ASH_LOG_DEBUG; i++)
		if (strcmp(wanted, level_names[i]) == 0) {
			ash_log_set_level(i);
			return;
		}
	ash_log(ASH_LOG_WARN,
		"event=log_level_unknown ASHLAR_LOG=%.32s note=\"it is one of error, warn, notice, info "
		"and debug; notice is used\"",
		wanted);
}

void ash_log_set_level(int level)
{
	__atomic_store_n(&max_level, level, __ATOMIC_RELAXED);
}

int ash_log_level(void)
{
	return __atomic_load_n(&max_level, __ATOMIC_RELAXED);
}

/* One write(2) per line, so that lines of several threads or processes do not mix. When nobody
 * reads them any more a pipe is full one day, and whoever waited for it would serve nobody. Return:
 * how many were left out before this one. */
static unsigned put_line(const char *line, size_t n)
{
	static unsigned lost;
	struct pollfd out = {.fd = STDERR_FILENO, .events = POLLOUT};

	if (poll(&out, 1, 0) == 0) {
		__atomic_fetch_add(&lost, 1, __ATOMIC_RELAXED);
		return 0;
	}
	if (write(STDERR_FILENO, line, n) < 0)
		return 0; /* nobody to tell */
	return __atomic_exchange_n(&lost, 0, __ATOMIC_RELAXED);
}

void ash_log(int level, const char *fmt, ...)
{
	char line[2048];
	struct timespec now;
	struct tm tm;
	unsigned lost;
	size_t n;
	va_list ap;

	if (level > ash_log_level() || level < 0 || level > ASH_LOG_DEBUG)
		return;
	clock_gettime(CLOCK_REALTIME, &now);
	gmtime_r(&now.tv_sec, &tm);
	n = to_journal ? (size_t)snprintf(line, sizeof(line), "<%d>", priorities[level]) : 0;
	n += strftime(line + n, sizeof(line) - n, "%Y-%m-%dT%H:%M:%S", &tm);
	n += (size_t)snprintf(line + n, sizeof(line) - n, ".%03ldZ %s %s ", now.tv_nsec / 1000000,
			      program_name, level_names[level]);
	va_start(ap, fmt);
	vsnprintf(line + n, sizeof(line) - n - 1, fmt, ap);
	va_end(ap);
	/* What peers or files put into a line must not look like another line. */
	for (n = 0; line[n] != '\0'; n++)
		if ((unsigned char)line[n] < ' ' || line[n] == 0x7f)
			line[n] = '?';
	line[n++] = '\n';
	lost = put_line(line, n);
	if (lost)
		ash_log(ASH_LOG_WARN, "event=log_lines_lost count=%u", lost);
}
