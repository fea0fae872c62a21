// SPDX-License-Identifier: MIT
/* Runs restic, and turns its failures into messages. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>

#include "common/base/clean.h"
#include "common/base/clock.h"
#include "sdc/backup/backup_int.h"

#define READ_MINOR_MIN 14  /* repository format 2 */
#define WRITE_MINOR_MIN 17 /* it stops when it loses its lock */
#define ERRORS_BYTES (1 << 20)
#define BATCH 1000
#define SECOND_NS 1000000000ULL
#define ACTIVE_BYTES (64 << 10) /* more than the renewal of a lock moves */
#define INSTALL                                                                                    \
	"install the package restic of Debian 13 or later, or put a release from https://restic.net at /usr/local/bin/restic"

static off_t size_of(int fd)
{
	struct stat status;

	return fstat(fd, &status) ? 0 : status.st_size;
}

static char *read_tail(int fd)
{
	off_t size = size_of(fd), bytes = MIN(size, ERRORS_BYTES);
	char *text = ash_xcalloc(1, (size_t)bytes + 1);

	if (pread(fd, text, (size_t)bytes, size - bytes) < 0)
		*text = '\0';
	return text;
}

static const char *line_before(const char *text, const char *end)
{
	while (end > text && end[-1] == '\n')
		end--;
	while (end > text && end[-1] != '\n')
		end--;
	return end;
}

/* An error that restic does not expect is followed by a stack trace, with indented file names. */
static const char *last_message(const char *errors)
{
	const char *file = strstr(errors, "\n\t");

	return line_before(errors, file ? line_before(errors, file) : errors + strlen(errors));
}

/* The fatal error, else the last message. With --json, restic 0.18 wraps that in an object. */
static struct ash_error last_error(const struct ash_repository *r, const char *errors)
{
	const char *start = last_message(errors);
	ash_auto_free char *text = NULL;
	json_auto_t *object = NULL;
	bool damaged_lock;

	object = json_loads(start, 0, NULL);
	if (*ash_text_at(object, "message"))
		start = errors = ash_text_at(object, "message");
	text = ash_xstrdup(strstr(errors, "Fatal: ") ?: strstr(errors, "unable to create lock") ?: start);
	ash_repository_redact(r, text);
	damaged_lock = strstr(text, "unlock --remove-all");
	text[strcspn(text, "\n")] = '\0';
	for (char *c = text; *c; c++)
		if (*c < ' ' || *c > '~')
			*c = '?';
	return ash_error_make(
		ASH_E_STATE, "restic: %.*s%s", damaged_lock ? 200 : 300,
		text + (strncmp(text, "Fatal: ", 7) ? 0 : 7),
		damaged_lock
			? "; while nothing works in the repository, run `restic unlock --remove-all`"
			: "");
}

/* As file systems, Ceph, MinIO and HTTP put it. */
static bool means_full(const char *message)
{
	static const char *const texts[] = {"no space left", "quota exceeded", "QuotaExceeded",
					    "minimum free", "insufficient storage"};

	for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++)
		if (strcasestr(message, texts[i]))
			return true;
	return false;
}

/* Read and written, also through sockets; 0 if the kernel does not count them. */
static uint64_t io_bytes_of(pid_t pid)
{
	ash_auto_close int fd = -1;
	char path[32], text[80] = "";
	const char *written;

	snprintf(path, sizeof(path), "/proc/%d/io", (int)pid);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	written = fd >= 0 && read(fd, text, sizeof(text) - 1) > 0 ? strstr(text, "wchar:") : NULL;
	if (!written)
		return 0;
	return strtoull(text + strlen("rchar:"), NULL, 10) +
	       strtoull(written + strlen("wchar:"), NULL, 10);
}

static uint64_t cpu_ns_of(pid_t pid)
{
	struct timespec used;
	clockid_t clock;

	if (clock_getcpuclockid(pid, &clock) || clock_gettime(clock, &used))
		return 0;
	return (uint64_t)used.tv_sec * SECOND_NS + (uint64_t)used.tv_nsec;
}

/* Checks and prunings have no machine-readable progress, so the kernel's counters stand for it. */
static void sample_activity(struct ash_restic *p)
{
	uint64_t io_bytes = io_bytes_of(p->child.pid), cpu_ns = cpu_ns_of(p->child.pid);

	if (!p->sampled_ns || io_bytes >= p->io_bytes + ACTIVE_BYTES ||
	    cpu_ns >= p->cpu_ns + SECOND_NS) {
		p->io_bytes = io_bytes;
		p->cpu_ns = cpu_ns;
		p->repository->active(p->repository->env->arg);
	}
	p->sampled_ns = ash_clock_ns();
}

/* restic retries for 15 minutes, also where that cannot help. */
static void note_retry(struct ash_restic *p, const struct ash_error *last)
{
	struct ash_repository *r = p->repository;

	r->warn(r->env->arg, last->message);
	if (means_full(last->message)) {
		r->full = true;
		p->stopped = *last;
		ash_error_wrap(&p->stopped, "the storage is full: ");
	} else if (r->work_dir && ash_repository_secrets_changed(r)) {
		p->stopped =
			ash_error_make(ASH_E_STATE, "the repository's secrets file has changed");
	}
}

static bool poll_process(void *arg)
{
	struct ash_restic *p = arg;
	const struct ash_repository *r = p->repository;
	off_t size = size_of(p->child.errors);

	if (r->active && ash_clock_ns() >= p->sampled_ns + SECOND_NS)
		sample_activity(p);
	if (r->warn && size > p->warned_bytes) {
		ash_auto_free char *errors = read_tail(p->child.errors);
		struct ash_error last = last_error(r, errors);

		p->warned_bytes = size;
		if (strstr(last.message, "retrying"))
			note_retry(p, &last);
	}
	return ash_failed(&p->stopped) || (r->env->cancelled && r->env->cancelled(r->env->arg));
}

void ash_restic_done(struct ash_restic *p)
{
	free(p->output);
	free(p->errors);
}

static size_t count_of(const char *const args[])
{
	size_t count = 0;

	while (args[count])
		count++;
	return count;
}

static bool takes_lock(const struct ash_repository *r, const char *const args[])
{
	for (size_t i = 0; args[i]; i++)
		if (!strcmp(args[i], "--no-lock"))
			return false;
	return r->work_dir;
}

static struct ash_error start(struct ash_restic *p, struct ash_repository *r,
			      const char *const args[], int input, bool paced)
{
	const struct ash_child_setup setup = {
		input, -1, r->settings, r->work_dir, takes_lock(r, args), paced};
	ash_auto_free const char **argv = ash_xcalloc(count_of(args) + 6, sizeof(*argv));
	struct ash_error err;
	size_t count = 0;
	char limit[48];

	ash_restic_done(p);
	*p = (struct ash_restic){
		.repository = r, .env = {.cancelled = poll_process, .arg = p}, .code = -1};
	snprintf(limit, sizeof(limit), "--limit-upload=%" PRIu64, r->bytes_per_s / 1024);
	argv[count++] = "restic";
	argv[count++] = "--quiet";
	argv[count++] = r->work_dir ? "--cache-dir=cache" : ash_repository_fresh_cache(r);
	argv[count++] = r->work_dir ? limit : "--no-lock";
	if (setup.cleans_up)
		argv[count++] = "--retry-lock=1m";
	memcpy(argv + count, args, count_of(args) * sizeof(*argv));
	err = ash_child_spawn(&p->child, argv, &setup);
	if (!ash_failed(&err) && setup.cleans_up)
		ash_lock_note_holder(r, p->child.pid, true);
	return err;
}

struct ash_error ash_restic_start(struct ash_restic *p, struct ash_repository *r,
				  const char *const args[], int input)
{
	return start(p, r, args, input, false);
}

struct ash_error ash_restic_start_paced(struct ash_restic *p, struct ash_repository *r,
					const char *const args[])
{
	return start(p, r, args, -1, true);
}

struct ash_error ash_restic_wait(struct ash_restic *p)
{
	ash_auto_close int errors = fcntl(p->child.errors, F_DUPFD_CLOEXEC, 0);
	pid_t pid = p->child.pid;
	struct ash_error err;

	p->code = ash_child_wait(&p->child, &p->env, &p->output);
	p->errors = read_tail(errors);
	if (p->child.cleans_up && !p->code && !*p->errors)
		ash_lock_note_holder(p->repository, pid, false);
	err = ash_io_status(p->repository->env, "", 0);
	if (ash_failed(&err) || !p->code)
		return err;
	if (ash_failed(&p->stopped))
		return p->stopped;
	if (p->code == ASH_CHILD_NOT_FOUND)
		return ash_error_make(ASH_E_UNSUPPORTED, "restic is not installed; " INSTALL);
	if (p->code < 0)
		return ash_error_make(ASH_E_STATE, "restic was killed; check the host's memory");
	p->repository->full |= means_full(p->errors);
	return *p->errors ? last_error(p->repository, p->errors)
			  : ash_error_make(ASH_E_STATE, "restic failed with exit code %d", p->code);
}

void ash_restic_kill(struct ash_restic *p)
{
	ash_child_stop(&p->child);
	ash_restic_wait(p);
}

struct ash_error ash_restic_run(struct ash_restic *p, struct ash_repository *r,
				const char *const args[])
{
	struct ash_error err = ash_restic_start(p, r, args, -1);

	return ash_failed(&err) ? err : ash_restic_wait(p);
}

bool ash_restic_met_damage(const struct ash_restic *p)
{
	ash_auto_restic struct ash_restic probe = {0};

	return p->code == ASH_RESTIC_FAILED &&
	       !ash_restic_run(&probe, p->repository, ASH_ARGS("cat", "config", "--no-lock")).code;
}

const char **ash_restic_arguments(const char *const args[], const json_t *more, size_t first,
				  size_t count)
{
	size_t fixed = count_of(args);
	const char **all = ash_xcalloc(fixed + count + 1, sizeof(*all));

	memcpy(all, args, fixed * sizeof(*all));
	for (size_t i = 0; i < count; i++)
		all[fixed + i] = json_string_value(json_array_get(more, first + i));
	return all;
}

struct ash_error ash_restic_for_each(struct ash_repository *r, const char *const args[],
				     const json_t *ids)
{
	ash_auto_restic struct ash_restic p = {0};
	struct ash_error err = ash_error_ok();

	for (size_t at = 0; at < json_array_size(ids) && !ash_failed(&err); at += BATCH) {
		ash_auto_free const char **all = ash_restic_arguments(args, ids, at, BATCH);

		err = ash_restic_run(&p, r, all);
	}
	return err;
}

struct ash_error ash_restic_check_version(struct ash_repository *r)
{
	unsigned long minor, needed = r->work_dir ? WRITE_MINOR_MIN : READ_MINOR_MIN;
	ash_auto_restic struct ash_restic p = {0};
	struct ash_error err = ash_restic_run(&p, r, ASH_ARGS("version", "--no-lock"));

	if (ash_failed(&err) || strncmp(p.output, "restic 0.", 9) != 0)
		return err;
	minor = strtoul(p.output + 9, NULL, 10);
	if (minor >= needed)
		return err;
	return ash_error_make(ASH_E_UNSUPPORTED,
			      "restic 0.%lu is too old, 0.%lu or later is needed; " INSTALL, minor,
			      needed);
}

struct ash_error ash_restic_list_index(struct ash_restic *p, struct ash_repository *r)
{
	return ash_restic_run(p, r, ASH_ARGS("list", "index", "--no-lock"));
}

/* Backups only add index files. A pruning or repair removes some before it removes any data. */
bool ash_restic_index_was_rewritten(struct ash_restic *before)
{
	ash_auto_restic struct ash_restic now = {0};

	if (ash_restic_list_index(&now, before->repository).code)
		return false;
	for (char *rest = before->output; rest;)
		if (!strstr(now.output, strsep(&rest, "\n")))
			return true;
	return false;
}

/* Whether @path is on a mount of PrivateTmp=yes. A later mount covers an earlier one. */
static bool is_in_private_tmp(const char *path)
{
	FILE *mounts = fopen("/proc/self/mountinfo", "re");
	char root[1024], point[1024];
	ash_auto_free char *line = NULL;
	bool is_private = false;
	size_t room = 0;

	if (!mounts)
		return false;
	while (getline(&line, &room, mounts) > 0)
		if (sscanf(line, "%*s %*s %*s %1023s %1023s", root, point) == 2 &&
		    !strncmp(path, point, strlen(point)) && !strcspn(path + strlen(point), "/"))
			is_private = strstr(root, "/systemd-private-");
	fclose(mounts);
	return is_private;
}

/* Unlike a read, init reports wrong keys without retries. It never overwrites a repository. */
struct ash_error ash_repository_create(struct ash_repository *r)
{
	ash_auto_restic struct ash_restic p = {0};
	struct ash_error err;

	if (is_in_private_tmp(r->location))
		return ash_error_make(
			ASH_E_INVALID,
			"systemd deletes this directory whenever ashlar-sdr stops; choose one outside /tmp and /var/tmp");
	err = ash_restic_run(&p, r, ASH_ARGS("init"));
	if (p.code == ASH_RESTIC_FAILED &&
	    (strstr(p.errors, "already exists") || strstr(p.errors, "already initialized")))
		return ash_error_ok();
	if (ash_failed(&err) && strstr(err.message, "read-only file system"))
		ash_error_wrap(&err, "add the directory to ReadWritePaths of ashlar-sdr.service: ");
	return err;
}
