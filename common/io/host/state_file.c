// SPDX-License-Identifier: MIT
#include "common/io/host/state_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/uuid.h"

#define LOCK_RETRY_MS 10u
#define UUID_ROOM 64

/* ------------------------------------------------------------ paths and messages */

static struct ash_error refused(const struct ash_state_dir *dir, const char *what, const char *path,
				int err)
{
	return ash_error_make(
		ASH_E_STATE,
		"cannot %s %.300s: %s; make it writable for this user, or use another "
		"directory with %s",
		what, path, strerror(err), dir->flag);
}

/* DIR/NAME + @tail. Return: 0 or an errno. */
static int join(const struct ash_state_dir *dir, const char *name, const char *tail,
		char ret_path[ASH_STATE_PATH_BYTES])
{
	int n = snprintf(ret_path, ASH_STATE_PATH_BYTES, "%s/%s%s", dir->path, name, tail);

	return n < ASH_STATE_PATH_BYTES ? 0 : ENAMETOOLONG;
}

static unsigned dir_mode(const struct ash_state_dir *dir)
{
	return dir->mode ? dir->mode : 0755;
}

static unsigned file_mode(const struct ash_state_dir *dir)
{
	return 0644 & dir_mode(dir);
}

/* Like mkdir -p. Return: 0 or an errno. */
static int make_dirs(const struct ash_state_dir *dir)
{
	char path[ASH_STATE_PATH_BYTES];

	if (!*dir->path)
		return ENOENT;
	if (snprintf(path, sizeof(path), "%s", dir->path) >= (int)sizeof(path))
		return ENAMETOOLONG;
	for (char *p = path + 1;; p++) {
		char c = *p;

		if (c && c != '/')
			continue;
		*p = '\0';
		if (mkdir(path, dir_mode(dir)) && errno != EEXIST)
			return errno;
		if (!c)
			return 0;
		*p = c;
	}
}

struct ash_error ash_state_open(const struct ash_state_dir *dir)
{
	int err = make_dirs(dir);

	if (err)
		return refused(dir, "create", dir->path, err);
	if (access(dir->path, W_OK | X_OK))
		return refused(dir, "write to", dir->path, errno);
	return ash_error_ok();
}

/* ------------------------------------------------------------ files */

int ash_state_sync(const char *path)
{
	ash_auto_close int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd < 0 || fsync(fd) ? -errno : 0;
}

struct ash_error ash_state_read(const struct ash_state_dir *dir, const char *name, char *ret_text,
				size_t room)
{
	char path[ASH_STATE_PATH_BYTES];
	int err = join(dir, name, "", path);
	ash_auto_close int fd = err ? -1 : open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : read(fd, ret_text, room - 1);

	if (n >= 0) {
		ret_text[n] = '\0';
		return ash_error_ok();
	}
	err = err ? err : errno;
	if (err == ENOENT)
		return ash_error_make(ASH_E_NOT_FOUND, "there is no %s", path);
	return refused(dir, "read", path, err);
}

/* Ends with the descriptor closed. Return: 0 or an errno. */
static int fill(int fd, const char *text)
{
	size_t bytes = strlen(text);
	int err = 0;

	errno = 0;
	if (write(fd, text, bytes) != (ssize_t)bytes || fsync(fd))
		err = errno ? errno : ENOSPC;
	if (close(fd) && !err)
		err = errno;
	return err;
}

/*
 * Creates a file beside @path under a name that nobody has. As mkostemp(), whose descriptors TSan
 * does not see: it takes them for those that another thread had under the same number. Return: the
 * descriptor or -errno.
 */
static int open_fresh(const char *path, char ret_fresh[ASH_STATE_PATH_BYTES])
{
	uint32_t bits;
	int fd;

	do {
		if (getrandom(&bits, sizeof(bits), 0) != (ssize_t)sizeof(bits))
			return -EIO;
		if (snprintf(ret_fresh, ASH_STATE_PATH_BYTES, "%s.%06x", path, bits & 0xffffff) >=
		    ASH_STATE_PATH_BYTES)
			return -ENAMETOOLONG;
		fd = open(ret_fresh, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	} while (fd < 0 && errno == EEXIST);
	return fd < 0 ? -errno : fd;
}

/* A file of its own name beside @path, which may belong to another user. Return: 0 or an errno. */
static int make_fresh(const struct ash_state_dir *dir, const char *path, const char *text,
		      char ret_fresh[ASH_STATE_PATH_BYTES])
{
	int err, fd = open_fresh(path, ret_fresh);

	if (fd < 0)
		return -fd;
	err = fchmod(fd, file_mode(dir)) ? errno : 0;
	if (err)
		close(fd);
	else
		err = fill(fd, text);
	if (err)
		unlink(ret_fresh);
	return err;
}

struct ash_error ash_state_write(const struct ash_state_dir *dir, const char *name,
				 const char *text)
{
	char path[ASH_STATE_PATH_BYTES], fresh[ASH_STATE_PATH_BYTES];
	int err = join(dir, name, "", path);

	if (err)
		return refused(dir, "write", dir->path, err);
	err = make_fresh(dir, path, text, fresh);
	if (!err && rename(fresh, path)) {
		err = errno;
		unlink(fresh);
	}
	if (!err)
		err = -ash_state_sync(dir->path);
	return err ? refused(dir, "write", path, err) : ash_error_ok();
}

/* Makes a file that was not there: EEXIST leaves the one that is. Return: 0 or an errno. */
static int create(const struct ash_state_dir *dir, const char *path, const char *text)
{
	char fresh[ASH_STATE_PATH_BYTES];
	int err = make_fresh(dir, path, text, fresh);

	if (err)
		return err;
	/* Unlike rename(), this never takes the place of what another has made meanwhile. */
	err = link(fresh, path) ? errno : 0;
	unlink(fresh);
	return err ? err : -ash_state_sync(dir->path);
}

/* ------------------------------------------------------------ a UUID */

static struct ash_error uuid_make(const struct ash_state_dir *dir, const char *name)
{
	char path[ASH_STATE_PATH_BYTES], text[ASH_UUID_TEXT], line[ASH_UUID_TEXT + 1];
	uint8_t uuid[16];
	uint64_t bits[2];
	int err = join(dir, name, "", path);

	if (getrandom(bits, sizeof(bits), 0) != (ssize_t)sizeof(bits))
		return ash_error_make(ASH_E_INTERNAL, "getrandom failed");
	ash_uuid_from_random(bits[0], bits[1], uuid);
	snprintf(line, sizeof(line), "%s\n", ash_uuid_format(uuid, text));
	if (!err)
		err = make_dirs(dir);
	if (!err)
		err = create(dir, path, line);
	return err && err != EEXIST ? refused(dir, "write", path, err) : ash_error_ok();
}

struct ash_error ash_state_uuid(const struct ash_state_dir *dir, const char *name,
				const char *way_out, uint8_t ret_uuid[16])
{
	char text[UUID_ROOM];
	uint8_t uuid[16];
	struct ash_error err = ash_state_read(dir, name, text, sizeof(text));

	if (err.code == ASH_E_NOT_FOUND) {
		err = uuid_make(dir, name);
		/* Read back: another process may have been quicker. */
		if (!ash_failed(&err))
			err = ash_state_read(dir, name, text, sizeof(text));
	}
	if (ash_failed(&err))
		return err;
	text[strcspn(text, " \n")] = '\0';
	if (ash_uuid_parse(text, uuid) || ash_uuid_is_zero(uuid))
		return ash_error_make(ASH_E_STATE, "%s/%s does not hold a UUID; %s", dir->path,
				      name, way_out);
	memcpy(ret_uuid, uuid, 16);
	return ash_error_ok();
}

/* ------------------------------------------------------------ locks */

/* Return: 0 or an errno. */
static int lock_within(int fd, uint32_t wait_ms)
{
	const struct timespec pause = {.tv_nsec = LOCK_RETRY_MS * 1000000l};

	for (uint32_t waited = 0; flock(fd, LOCK_EX | LOCK_NB); waited += LOCK_RETRY_MS) {
		if ((errno != EWOULDBLOCK && errno != EINTR) || waited >= wait_ms)
			return errno;
		nanosleep(&pause, NULL);
	}
	return 0;
}

static struct ash_error lock_held(const struct ash_state_dir *dir, const char *path, int fd)
{
	char text[32] = "", who[48] = "another process";
	long pid;

	if (pread(fd, text, sizeof(text) - 1, 0) > 0 && (pid = strtol(text, NULL, 10)) > 0)
		snprintf(who, sizeof(who), "process %ld", pid);
	return ash_error_make(ASH_E_IN_USE,
			      "%s is in use by %s; stop it, or choose a separate directory with %s",
			      path, who, dir->flag);
}

/* For lock_held(), which does without where a full disk has no room for it. */
static bool sign(int fd)
{
	char pid[32];
	int n = snprintf(pid, sizeof(pid), "%ld\n", (long)getpid());

	return !ftruncate(fd, 0) && pwrite(fd, pid, (size_t)n, 0) == n;
}

struct ash_error ash_state_lock(const struct ash_state_dir *dir, const char *name, uint32_t wait_ms,
				int *ret_fd)
{
	char path[ASH_STATE_PATH_BYTES];
	struct ash_error failed;
	int err = make_dirs(dir), fd;

	if (err)
		return refused(dir, "create", dir->path, err);
	err = join(dir, name, "", path);
	fd = err ? -1 : open(path, O_RDWR | O_CREAT | O_CLOEXEC, file_mode(dir));
	if (fd < 0 && !err && errno == EROFS)
		fd = open(path, O_RDONLY | O_CLOEXEC); /* enough for the lock */
	if (fd < 0)
		return refused(dir, "open", err ? dir->path : path, err ? err : errno);
	err = lock_within(fd, wait_ms);
	if (err) {
		failed = err == EWOULDBLOCK ? lock_held(dir, path, fd)
					    : refused(dir, "lock", path, err);
		close(fd);
		return failed;
	}
	(void)sign(fd);
	*ret_fd = fd;
	return ash_error_ok();
}
