// SPDX-License-Identifier: MIT
/* Lists the disks, and runs the steps that may hang in one thread per disk. */
#include <dirent.h>
#include <glob.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <time.h>

#include "common/base/clean.h"
#include "common/base/pb.h"
#include "common/map/agents/disks.h"
#include "server/disks/disks_int.h"
#include "server/link/run.h"

#define DISKS_MAX 1024
#define LAYERS_MAX 16
#define STACK_BYTES (512U << 10)

struct job {
	pthread_t thread;
	void (*step)(struct found_disk *d);
	struct found_disk disk;
};

static void *run_job(void *arg)
{
	struct job *job = arg;

	job->step(&job->disk);
	return NULL;
}

static struct job *start_job(const struct found_disk *d, void (*step)(struct found_disk *d))
{
	struct job *job = ash_xcalloc(1, sizeof(*job));
	pthread_attr_t small;
	int failed;

	job->step = step;
	job->disk = *d;
	pthread_attr_init(&small);
	pthread_attr_setstacksize(&small, STACK_BYTES);
	failed = pthread_create(&job->thread, &small, run_job, job);
	pthread_attr_destroy(&small);
	if (!failed)
		return job;
	free(job);
	return NULL;
}

/* A disk whose step does not end in time is not free. Its thread keeps the job. */
static void run_step(struct found_disk *disks, size_t count, unsigned timeout_ms,
		     bool (*needs)(const struct found_disk *d), void (*step)(struct found_disk *d))
{
	ash_auto_free struct job **jobs = ash_xcalloc(count + 1, sizeof(void *));
	struct timespec deadline;

	for (size_t i = 0; i < count; i++)
		jobs[i] = needs(&disks[i]) ? start_job(&disks[i], step) : NULL;
	clock_gettime(CLOCK_REALTIME, &deadline);
	deadline.tv_sec += (timeout_ms + 999) / 1000;
	for (size_t i = 0; i < count; i++) {
		if (jobs[i] && !pthread_timedjoin_np(jobs[i]->thread, NULL, &deadline)) {
			disks[i] = jobs[i]->disk;
			free(jobs[i]);
		} else if (needs(&disks[i])) {
			disk_refuse(&disks[i], "unreadable", "does not answer");
		}
	}
}

static bool is_candidate(const struct found_disk *d)
{
	return !d->reason;
}

static bool has_smart(const struct found_disk *d)
{
	return d->local && d->st.st_mode;
}

/* Paths to one disk have the same WWID. One without a WWID may be a path to any of the others. */
static bool has_siblings(const struct found_disk *d, const struct found_disk *disks, size_t count)
{
	bool found = false;

	for (size_t i = 0; *d->serial && i < count; i++) {
		if (strcmp(disks[i].serial, d->serial) != 0)
			continue;
		if (!*disks[i].wwid)
			return false;
		found |= strcmp(disks[i].wwid, d->wwid) != 0;
	}
	return found;
}

static void tell_siblings_apart(struct found_disk *disks, size_t count)
{
	bool sibling[DISKS_MAX];

	for (size_t i = 0; i < count; i++)
		sibling[i] = has_siblings(&disks[i], disks, count);
	for (size_t i = 0; i < count; i++)
		if (sibling[i])
			disk_name_by_wwid(&disks[i]);
}

/* A disk is confirmed and formatted by its serial number and stable name. */
static void check_identity(struct found_disk *d, const struct found_disk *disks, size_t count)
{
	if (!*d->serial)
		disk_refuse(d, "no-serial", "has no serial number");
	for (size_t i = 0; i < count; i++)
		if (&disks[i] != d && !strcmp(disks[i].serial, d->serial))
			disk_refuse(d, "duplicate-serial", "has the same serial number as %s",
				    disks[i].name);
	if (!*d->link)
		disk_refuse(d, "no-stable-name", "has no name in /dev/disk/by-id");
}

static ProtobufCBinaryData uuid_of(const uint8_t uuid[16])
{
	return (ProtobufCBinaryData){16, memcpy(ash_xcalloc(1, 16), uuid, 16)};
}

static Pb__Disk *to_message(const struct found_disk *d)
{
	Pb__Disk *m = ash_xcalloc(1, sizeof(*m));

	pb__disk__init(m);
	m->name = server_text(d->name);
	m->path = ash_xstrdup(*d->link ? d->link : d->node);
	m->serial = server_text(d->serial);
	m->model = server_text(d->model);
	m->transport = server_text(d->transport);
	m->size = d->bytes;
	m->rotational = d->rotational;
	m->reason = server_text(d->reason ? d->reason : "");
	m->detail = server_text(d->detail);
	m->smart = d->smart;
	if (d->labelled) {
		m->device_uuid = uuid_of(d->device_uuid);
		m->system_uuid = uuid_of(d->system_uuid);
	}
	if (d->is_cache)
		m->cache_uuid = uuid_of(d->cache_uuid);
	return m;
}

static size_t list_disks(const struct disks_source *source, struct found_disk **ret_disks)
{
	struct found_disk *disks = NULL;
	struct dirent **names = NULL;
	char path[PATH_MAX];
	size_t count = 0;
	int n;

	snprintf(path, sizeof(path), "%s/sys/block", source->tree);
	n = scandir(path, &names, NULL, versionsort);
	for (int i = 0; i < n; i++) {
		struct found_disk d = {.tree = source->tree, .timeout_ms = source->timeout_ms};

		snprintf(d.name, sizeof(d.name), "%s", names[i]->d_name);
		free(names[i]);
		/* A client's many volumes must not crowd out the local disks. */
		if (*d.name == '.' || !disk_describe(&d) ||
		    count >= (d.local ? DISKS_MAX : DISKS_MAX / 2))
			continue;
		disks = ash_xrealloc(disks, (count + 1) * sizeof(*disks));
		disks[count++] = d;
	}
	free(names);
	*ret_disks = disks;
	return count;
}

void disks_discover(const struct disks_source *source, Pb__Inventory *inventory)
{
	ash_auto_free struct found_disk *disks = NULL;
	size_t count = list_disks(source, &disks);

	tell_siblings_apart(disks, count);
	disks_find_users(disks, count);
	for (size_t i = 0; i < count && !source->contents; i++)
		disk_refuse(&disks[i], "unreadable", "was not read");
	run_step(disks, count, source->timeout_ms, is_candidate, disk_read_contents);
	run_step(disks, count, source->timeout_ms, has_smart, disk_read_smart);
	inventory->disks = ash_xcalloc(count + 1, sizeof(void *));
	for (size_t i = 0; i < count; i++) {
		check_identity(&disks[i], disks, count);
		inventory->disks[inventory->n_disks++] = to_message(&disks[i]);
	}
	disks_find_aliases(disks, count, inventory->disks);
}

static bool has_partition(const struct found_disk *d, const struct stat *st)
{
	char parent[PATH_MAX], own[32], other[32];

	snprintf(parent, sizeof(parent), "%s/sys/dev/block/%u:%u/..", d->tree, major(st->st_rdev),
		 minor(st->st_rdev));
	return S_ISBLK(st->st_mode) && *disk_attribute(parent, "dev", other, sizeof(other)) &&
	       !strcmp(other, disk_attribute(d->sysfs, "dev", own, sizeof(own)));
}

static bool underlies_file(const struct found_disk *d, const char *path, unsigned layers);

/* @dir: a block device in sysfs, such as a partition, an array or a logical volume. */
static bool underlies(const struct found_disk *d, const char *dir, unsigned layers)
{
	char path[PATH_MAX], own[32], other[32];
	glob_t lower = {0};
	bool found = false;

	if (layers > LAYERS_MAX || !*disk_attribute(dir, "dev", other, sizeof(other)))
		return false;
	if (!strcmp(other, disk_attribute(d->sysfs, "dev", own, sizeof(own))))
		return true;
	if (*disk_attribute(dir, "loop/backing_file", path, sizeof(path)))
		return underlies_file(d, path, layers + 1);
	snprintf(path, sizeof(path), "%.4000s/%s", dir,
		 *disk_attribute(dir, "partition", other, sizeof(other)) ? ".." : "slaves/*");
	glob(path, 0, NULL, &lower);
	for (size_t i = 0; !found && i < lower.gl_pathc; i++)
		found = underlies(d, lower.gl_pathv[i], layers + 1);
	globfree(&lower);
	return found;
}

static bool underlies_file(const struct found_disk *d, const char *path, unsigned layers)
{
	char dir[PATH_MAX];
	struct stat st;

	if (stat(path, &st) || !S_ISBLK(st.st_mode))
		return false;
	snprintf(dir, sizeof(dir), "%s/sys/dev/block/%u:%u", d->tree, major(st.st_rdev),
		 minor(st.st_rdev));
	return underlies(d, dir, layers);
}

/* The disks below a stacked device follow the name, which may be empty, each after a space. */
char *disks_locate(const struct disks_source *source, const char *path)
{
	ash_auto_free struct found_disk *disks = NULL;
	struct stat st;
	size_t count = stat(path, &st) ? 0 : list_disks(source, &disks), own = 0;
	char *names = ash_xcalloc(count + 1, sizeof(disks->name)), *end = names;

	while (own < count && !disk_is(&disks[own], &st) && !has_partition(&disks[own], &st))
		own++;
	if (own < count)
		end = stpcpy(end, disks[own].name);
	for (size_t i = 0; i < count; i++)
		if (i != own && underlies_file(&disks[i], path, 0))
			end = stpcpy(stpcpy(end, " "), disks[i].name);
	return names;
}

/* Mounts and exclusive opens show on only one of the paths to a disk. */
static struct ash_error wipe_if_distinct(const struct found_disk *d, const struct found_disk *disks,
					 size_t count)
{
	if (!*d->serial && !*d->link)
		return ash_error_make(
			ASH_E_STATE,
			"disk %.32s has neither a serial number nor a stable name, so it may not be the one that was shown",
			d->name);
	for (size_t i = 0; *d->serial && i < count; i++)
		if (&disks[i] != d && !strcmp(disks[i].serial, d->serial))
			return ash_error_make(
				ASH_E_IN_USE,
				"disk %.32s has the same serial number as %.32s, and may be in use under that name",
				d->name, disks[i].name);
	return disk_wipe(d);
}

struct ash_error disks_wipe(const struct disks_source *source, uint64_t tag)
{
	ash_auto_free struct found_disk *disks = NULL;
	size_t count = list_disks(source, &disks);

	tell_siblings_apart(disks, count);
	disks_find_users(disks, count);
	run_step(disks, count, source->timeout_ms, is_candidate, disk_read_contents);
	for (size_t i = 0; i < count; i++) {
		Pb__Disk *m = to_message(&disks[i]);
		bool found = ash_disk_tag(m) == tag;

		ash_pb_free(m);
		if (found)
			return wipe_if_distinct(&disks[i], disks, count);
	}
	return ash_error_make(ASH_E_STALE,
			      "the disk has changed or is gone; see `ashlar disk list`");
}
