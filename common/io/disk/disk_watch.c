// SPDX-License-Identifier: MIT
/*
 * Disks that change under us. Writes would make a file that was cut off longer again, with holes
 * where data was, and those past the end of a smaller disk look like a full one: a copy that nobody
 * reads would be lost without a word. A cache that was safe and is not any more needs flushes, also
 * from clients. So disks are looked at now and then, by a thread: one that does not answer must not
 * hold up the reactor.
 */
#include <linux/fs.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/disk/disk_int.h"
#include "common/io/reactor/aside.h"

struct watched {
	uint64_t serial, bytes;
	int fd; /* of its own: the disk may be closed meanwhile */
	bool cache;
	const char *wrong; /* NULL: it is as it was */
	bool deleted;
};

struct round {
	struct ash_aside aside;
	struct ash_disks *set;
	unsigned count;
	struct watched w[];
};

static void mark(struct ash_disks *disks, const struct watched *w)
{
	ash_list_each(l, &disks->open) {
		struct disk *k = ash_container_of(l, struct disk, link);

		if (k->serial != w->serial || k->gone)
			continue;
		k->gone = true;
		ash_log(ASH_LOG_ERROR, "event=disk_changed path=%s why=\"%s\"", k->path, w->wrong);
	}
}

static const char *wrong_with(const struct watched *w)
{
	uint64_t bytes;
	struct stat st;

	if (fstat(w->fd, &st))
		return NULL;
	bytes = (uint64_t)st.st_size;
	if (S_ISBLK(st.st_mode) && ioctl(w->fd, BLKGETSIZE64, &bytes))
		return NULL;
	if (bytes < w->bytes)
		return "it is smaller than when it was opened; its data is lost";
	if (w->cache && disk_cache_of(st.st_rdev) == DISK_CACHE_VOLATILE)
		return "its write cache became volatile; it must be reopened to enable flushes";
	return NULL;
}

/* It can be used as before, as long as it is open: until the process ends. */
static bool is_deleted(int fd)
{
	struct stat st;

	return !fstat(fd, &st) && S_ISREG(st.st_mode) && st.st_nlink == 0;
}

static void look(struct ash_aside *a)
{
	struct round *x = ash_container_of(a, struct round, aside);

	for (unsigned i = 0; i < x->count; i++) {
		x->w[i].wrong = wrong_with(&x->w[i]);
		x->w[i].deleted = is_deleted(x->w[i].fd);
	}
}

static void tell_deleted(struct ash_disks *disks, const struct watched *w)
{
	ash_list_each(l, &disks->open) {
		struct disk *k = ash_container_of(l, struct disk, link);

		if (k->serial != w->serial || k->d.deleted)
			continue;
		k->d.deleted = true;
		ash_log(ASH_LOG_ERROR,
			"event=disk_deleted path=%s why=\"the file was unlinked and its "
			"data is lost when this SDS exits; remove the device or cache first\"",
			k->path);
	}
}

static void drop(struct ash_aside *a)
{
	struct round *x = ash_container_of(a, struct round, aside);

	for (unsigned i = 0; i < x->count; i++)
		close(x->w[i].fd);
	free(x);
}

static void looked(struct ash_aside *a)
{
	struct round *x = ash_container_of(a, struct round, aside);

	x->set->watched = false;
	for (unsigned i = 0; i < x->count; i++) {
		if (x->w[i].wrong)
			mark(x->set, &x->w[i]);
		if (x->w[i].deleted)
			tell_deleted(x->set, &x->w[i]);
	}
	drop(a);
}

void ash_disks_watch(struct ash_disks *disks)
{
	unsigned count = 0;
	struct round *x;

	if (disks->watched)
		return; /* the last round has no answer yet */
	ash_list_each(l, &disks->open)
		count++;
	x = ash_xcalloc(1, sizeof(*x) + count * sizeof(x->w[0]));
	x->aside = (struct ash_aside){.work = look, .done = looked, .drop = drop};
	x->set = disks;
	ash_list_each(l, &disks->open) {
		const struct disk *k = ash_container_of(l, struct disk, link);
		struct watched *w = &x->w[x->count];

		/* A write to a later range extends a truncated file over this one again. */
		*w = (struct watched){.serial = k->serial,
				      .bytes = k->whole_bytes ?: k->d.bytes,
				      .fd = dup(k->fd),
				      .cache = k->cache_watched};
		x->count += w->fd >= 0;
	}
	disks->watched = !ash_aside_start(disks->r, &x->aside);
	if (!disks->watched)
		drop(&x->aside); /* the next round tries again */
}
