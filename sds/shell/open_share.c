// SPDX-License-Identifier: MIT
#include "sds/shell/open_share.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/list.h"
#include "common/base/uuid.h"
#include "common/io/reactor/aside.h"
#include "common/map/media.h"
#include "sds/shell/cache_ssd.h"
#include "sds/shell/encrypted.h"
#include "sds/shell/identity.h"
#include "sds/shell/open_disk.h"

#define STABLE_NAMES "/dev/disk/by-id"

/* ------------------------------------------------------------ the SSDs of this process */

/* The same for all names of a disk. */
struct disk_id {
	dev_t dev;
	ino_t inode; /* 0: a block device */
};

static struct disk_id disk_id_of(const struct stat *st)
{
	if (S_ISBLK(st->st_mode))
		return (struct disk_id){.dev = st->st_rdev};
	return (struct disk_id){.dev = st->st_dev, .inode = st->st_ino};
}

static bool is_same_disk(struct disk_id a, struct disk_id b)
{
	return a.dev == b.dev && a.inode == b.inode;
}

/* A share is held until its last operation has completed, so that none lands on the next user. */
struct ssd {
	struct ash_list link;
	struct disk_id id;
	unsigned users;	       /* with @held, under registry_lock */
	uint64_t held;	       /* bit per share */
	pthread_mutex_t setup; /* for @fd and the label; held across I/O, never by a reactor */
	int fd;		       /* has the lock on the disk; -1 before */
	uint8_t uuid[16];      /* of the cache whose shares are held; under @setup */
};

static pthread_mutex_t registry_lock = PTHREAD_MUTEX_INITIALIZER;
static struct ash_list registry = {&registry, &registry};

static struct ssd *ssd_get(const struct stat *st)
{
	struct disk_id id = disk_id_of(st);
	struct ssd *ssd = NULL;

	pthread_mutex_lock(&registry_lock);
	ash_list_each(l, &registry) {
		struct ssd *known = ash_container_of(l, struct ssd, link);

		if (is_same_disk(known->id, id))
			ssd = known;
	}
	if (!ssd) {
		ssd = ash_xcalloc(1, sizeof(*ssd));
		*ssd = (struct ssd){.id = id, .setup = PTHREAD_MUTEX_INITIALIZER, .fd = -1};
		ash_list_push_back(&registry, &ssd->link);
	}
	ssd->users++;
	pthread_mutex_unlock(&registry_lock);
	return ssd;
}

static void ssd_put(struct ssd *ssd, uint64_t shares)
{
	bool last;

	pthread_mutex_lock(&registry_lock);
	ssd->held &= ~shares;
	last = --ssd->users == 0;
	if (last)
		ash_list_remove(&ssd->link);
	pthread_mutex_unlock(&registry_lock);
	if (!last)
		return;
	if (ssd->fd >= 0)
		close(ssd->fd);
	free(ssd);
}

/* Return: the shares that were held before. Takes @share only if none of @unless is among them. */
static uint64_t ssd_hold(struct ssd *ssd, uint64_t share, uint64_t unless)
{
	uint64_t before;

	pthread_mutex_lock(&registry_lock);
	before = ssd->held;
	if (!(before & unless))
		ssd->held |= share;
	pthread_mutex_unlock(&registry_lock);
	return before;
}

/* ------------------------------------------------------------ in the thread */

/* Lives as long as the share is held. The thread may outlive the opener. */
struct opening {
	struct ash_aside aside;
	struct sds_opener *opener;
	struct sds_share_order order;
	char *path, *state_dir;
	struct ssd *ssd;
	uint64_t held;
	struct sds_ssd_label label;
	int result;
	bool encrypted;
	char message[ASH_ERROR_TEXT];
	bool label_lost;
	void (*done)(void *arg, int result, const struct sds_share *share);
	void *arg;
};

static int refuse(struct opening *o, int err, const char *why)
{
	snprintf(o->message, sizeof(o->message), "%s: %s", *o->path ? o->path : "its SSD", why);
	return err;
}

/* The SSD was wiped, or its start is damaged. Nothing else has been put on it. */
static bool has_lost_label(struct opening *o, int fd)
{
	o->label.shares = o->order.shares;
	memcpy(o->label.uuid, o->order.uuid, sizeof(o->label.uuid));
	return o->order.binding &&
	       sds_ssd_recover_label(fd, o->order.share, o->order.binding, &o->label) &&
	       !sds_may_be_foreign(o->path, fd);
}

static bool is_wanted(struct opening *o, int fd)
{
	if (!sds_ssd_read_label(fd, &o->label) && ash_uuid_equal(o->label.uuid, o->order.uuid))
		return true;
	return o->order.abandoned && has_lost_label(o, fd);
}

/* Only reads: another disk may have got the name, and must not be locked. */
static bool has_label(struct opening *o, const char *path, struct disk_id *ret_id)
{
	struct stat st;
	bool found;
	int fd;

	if (stat(path, &st) || !(S_ISBLK(st.st_mode) || S_ISREG(st.st_mode)))
		return false;
	fd = open(path, O_RDONLY | O_CLOEXEC);
	found = fd >= 0 && is_wanted(o, fd);
	if (fd >= 0)
		close(fd);
	if (found)
		*ret_id = disk_id_of(&st);
	return found;
}

struct search {
	struct opening *opening;
	struct disk_id id;
	char *first, *second; /* paths of different disks that have the label */
};

static void try_other_path(void *arg, const char *path)
{
	struct search *s = arg;
	struct disk_id id;

	if (s->second || !has_label(s->opening, path, &id))
		return;
	if (!s->first) {
		s->first = ash_xstrdup(path);
		s->id = id;
	} else if (!is_same_disk(s->id, id)) {
		s->second = ash_xstrdup(path);
	}
}

static int not_found(struct opening *o)
{
	int fd;

	if (!*o->path) {
		snprintf(o->message, sizeof(o->message),
			 "no known path has its SSD; name it with `ashlar cache add --device`");
		return -ENOENT;
	}
	fd = open(o->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (fd < 0)
		return refuse(o, -errno, strerror(errno));
	o->label_lost = has_lost_label(o, fd);
	close(fd);
	return refuse(o, -ENODATA,
		      o->label_lost ? "its label is overwritten, so " ASH_CACHE_DAMAGED
				    : "it does not have this cache's label");
}

/*
 * The kernel's names change between boots, so all remembered paths are candidates. Between an SSD
 * and a copy of it, only the ordered path decides.
 */
static int locate(struct opening *o)
{
	struct search s = {.opening = o};

	if (has_label(o, o->path, &s.id))
		return 0;
	sds_paths_each(o->state_dir, try_other_path, &s);
	if (!s.first)
		return o->order.format ? 0 : not_found(o);
	if (s.second) {
		snprintf(o->message, sizeof(o->message), "both %s and %s have its label", s.first,
			 s.second);
		free(s.first);
		free(s.second);
		return -ENOTUNIQ;
	}
	free(o->path);
	o->path = s.first;
	return 0;
}

static int set_up(struct opening *o)
{
	struct ssd *ssd = o->ssd;
	uint64_t share = 1ULL << o->order.share % SDS_SHARES_MAX;
	int err =
		ssd->fd < 0 ? sds_lock_disk(o->path, &ssd->fd, o->message, sizeof(o->message)) : 0;

	if (!err && !is_wanted(o, ssd->fd)) {
		if (!o->order.format)
			return refuse(o, -ENODATA, "it does not have this cache's label");
		if (ssd_hold(ssd, 0, 0))
			return refuse(o, -EBUSY, "it is in use as another cache");
		o->label.shares = o->order.shares;
		memcpy(o->label.uuid, o->order.uuid, sizeof(o->label.uuid));
		err = sds_ssd_format(o->path, ssd->fd, o->order.force, &o->label, o->message,
				     sizeof(o->message));
	}
	if (err)
		return err;
	if (o->order.share >= o->label.shares)
		return refuse(o, -EBADMSG, "its label has too few shares");
	if (ssd_hold(ssd, 0, 0) && !ash_uuid_equal(ssd->uuid, o->label.uuid))
		return refuse(o, -EBUSY, "it is in use as another cache");
	memcpy(ssd->uuid, o->label.uuid, sizeof(ssd->uuid));
	sds_ssd_mend_label(o->path, ssd->fd, &o->label);
	if (ssd_hold(ssd, share, share) & share)
		return refuse(o, -EBUSY, "earlier I/O on it has not completed");
	o->held = share;
	return 0;
}

static int take_share(struct opening *o)
{
	ash_auto_free char *link = NULL;
	struct stat st;
	int err = locate(o);

	if (err)
		return err;
	if (stat(o->path, &st))
		return refuse(o, -errno, strerror(errno));
	o->encrypted = sds_is_encrypted(NULL, o->path);
	if (o->order.encrypted_only && !o->encrypted)
		return refuse(o, -EPERM,
			      "the pool requires encryption; prepare the SSD with ashlar-luks and "
			      "add the path in /dev/mapper");
	o->ssd = ssd_get(&st);
	pthread_mutex_lock(&o->ssd->setup);
	err = set_up(o);
	pthread_mutex_unlock(&o->ssd->setup);
	if (!err && !sds_paths_add(o->state_dir, o->path))
		sds_paths_add_link(o->state_dir, o->path, STABLE_NAMES, &link);
	return err;
}

static void work(struct ash_aside *a)
{
	struct opening *o = ash_container_of(a, struct opening, aside);

	o->result = take_share(o);
}

/* ------------------------------------------------------------ in the reactor */

static void release(void *arg)
{
	struct opening *o = arg;

	if (o->ssd)
		ssd_put(o->ssd, o->held);
	free(o->path);
	free(o->state_dir);
	free(o);
}

static void drop(struct ash_aside *a)
{
	release(ash_container_of(a, struct opening, aside));
}

static void worked(struct ash_aside *a)
{
	struct opening *o = ash_container_of(a, struct opening, aside);
	struct sds_share share = {.path = o->path,
				  .encrypted = o->encrypted,
				  .message = o->message,
				  .label_lost = o->label_lost};
	struct ash_error err = {0};
	int result = o->result;

	if (!result) {
		struct ash_disk_range range = {
			.fd = o->ssd->fd,
			.offset = sds_ssd_share_offset(&o->label, o->order.share),
			.bytes = o->label.share_bytes,
			.released = release,
			.arg = o,
		};

		result = ash_reactor_disk_open_range(o->opener->r, o->path, &range, &share.disk,
						     &err);
		share.message = err.message;
	}
	o->done(o->arg, result, &share);
	if (result)
		release(o);
}

static void not_started(struct ash_task *task)
{
	worked(&ash_container_of(task, struct opening, aside.task)->aside);
}

void sds_open_share(void *shell, const struct sds_share_order *order,
		    void (*done)(void *arg, int result, const struct sds_share *share), void *arg)
{
	struct opening *o = ash_xcalloc(1, sizeof(*o));
	struct ash_port *port;
	int err;

	o->aside = (struct ash_aside){.work = work, .done = worked, .drop = drop};
	o->opener = shell;
	o->order = *order;
	o->path = ash_xstrdup(order->path);
	o->state_dir = ash_xstrdup(o->opener->state_dir);
	o->done = done;
	o->arg = arg;
	err = ash_aside_start(o->opener->r, &o->aside);
	if (!err)
		return;
	o->result = refuse(o, err, "no thread to open it could be started");
	o->aside.task.fn = not_started;
	port = ash_reactor_port(o->opener->r);
	port->post(port, &o->aside.task);
}
