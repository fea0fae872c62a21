// SPDX-License-Identifier: MIT
/*
 * `restic unlock` also removes any lock that has this host's name and a PID that is unused here,
 * although another server may have the same name. So it runs only if each such lock is known to be
 * dead.
 */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>

#include "common/base/clean.h"
#include "sdc/backup/backup_int.h"

#define EXPIRY_S 1800 /* restic renews a lock every 5 minutes, and stops before it is this old */
#define HOLDERS "%s/holders"
#define HOLDER HOLDERS "/%016" PRIx64 "-"

/* What `restic unlock` would do to a lock: leave it, rightly remove it, or perhaps break it. */
enum verdict { SPARED, DEAD, AT_RISK };

static void holder_path(const struct ash_repository *r, pid_t pid, char ret_path[PATH_MAX])
{
	snprintf(ret_path, PATH_MAX, HOLDER "%d", r->work_dir, ash_repository_key(r), (int)pid);
}

/* Without the record, a lock merely has to expire. */
void ash_lock_note_holder(const struct ash_repository *r, pid_t pid, bool may_hold)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), HOLDERS, r->work_dir);
	mkdir(path, 0700);
	holder_path(r, pid, path);
	unlink(path);
	if (may_hold)
		mknod(path, S_IFREG | 0600, 0);
}

static void forget_holders(const struct ash_repository *r)
{
	char pattern[PATH_MAX];
	glob_t paths = {0};

	snprintf(pattern, sizeof(pattern), HOLDER "*", r->work_dir, ash_repository_key(r));
	glob(pattern, GLOB_NOSORT, NULL, &paths);
	for (size_t i = 0; i < paths.gl_pathc; i++)
		unlink(paths.gl_pathv[i]);
	globfree(&paths);
}

/* RFC 3339. Returns 0 for anything else. */
static time_t parse_time(const char *text)
{
	struct tm tm = {0};
	const char *rest = strptime(text, "%Y-%m-%dT%H:%M:%S", &tm);
	long east_s;

	if (!rest || !strptime(rest + strspn(rest, ".0123456789"), "%z", &tm))
		return 0;
	east_s = tm.tm_gmtoff;
	return timegm(&tm) - east_s;
}

static bool is_of_dead_child(const struct ash_repository *r, pid_t pid, time_t renewed)
{
	char path[PATH_MAX];
	struct stat record;

	holder_path(r, pid, path);
	return !stat(path, &record) && renewed >= record.st_mtime - 1 && kill(pid, 0) &&
	       errno == ESRCH;
}

static enum verdict judge(struct ash_repository *r, const char *id)
{
	char path[PATH_MAX], host[HOST_NAME_MAX + 1] = "";
	ash_auto_restic struct ash_restic p = {0};
	json_auto_t *lock = NULL;
	struct stat status;
	time_t renewed;

	snprintf(path, sizeof(path), "%s/locks/%s", r->location, id);
	if (*path == '/' && !stat(path, &status) && !status.st_size)
		return SPARED; /* restic neither obeys nor removes an empty one */
	if (!ash_restic_run(&p, r, ASH_ARGS("cat", "lock", "--no-lock", id)).code)
		lock = json_loads(p.output, 0, NULL);
	renewed = parse_time(ash_text_at(lock, "time"));
	if (!renewed || gethostname(host, HOST_NAME_MAX))
		return AT_RISK;
	if (time(NULL) > renewed + EXPIRY_S)
		return DEAD;
	if (strcmp(host, ash_text_at(lock, "hostname")) != 0)
		return SPARED;
	return is_of_dead_child(r, (pid_t)ash_number_at(lock, "pid"), renewed) ? DEAD : AT_RISK;
}

struct ash_error ash_repository_unlock(struct ash_repository *r)
{
	ash_auto_restic struct ash_restic list = {0}, p = {0};
	struct ash_error err = ash_restic_run(&list, r, ASH_ARGS("list", "locks", "--no-lock"));
	enum verdict worst = SPARED;

	if (ash_failed(&err))
		return err;
	for (char *rest = list.output, *id;
	     worst != AT_RISK && (id = strsep(&rest, "\n")) && *id;) {
		enum verdict verdict = judge(r, id);

		worst = MAX(worst, verdict);
	}
	if (worst == SPARED)
		forget_holders(r);
	return worst == DEAD ? ash_restic_run(&p, r, ASH_ARGS("unlock")) : err;
}
