// SPDX-License-Identifier: MIT
#include "sdc/vhost/reservation.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/io/host/sock.h"

static const char *lock_path(const char *path, char buf[PATH_MAX])
{
	snprintf(buf, PATH_MAX, "%.4000s.lock", path);
	return buf;
}

/* Return: a descriptor; -ESTALE if the last holder has deleted the file meanwhile; or -errno. */
static int try_lock(const char *file)
{
	int fd = open(file, O_RDONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0666), err;
	struct stat st;

	if (fd < 0)
		return -errno;
	if (flock(fd, LOCK_EX | LOCK_NB) || fstat(fd, &st))
		err = -errno;
	else if (!st.st_nlink)
		err = -ESTALE;
	else
		return fd;
	close(fd);
	return err;
}

struct ash_error vhost_reserve(const char *path, int *ret_lock_fd)
{
	struct ash_error err = ash_error_ok();
	char file[PATH_MAX];
	int fd = try_lock(lock_path(path, file));

	if (fd == -ESTALE)
		fd = try_lock(file);
	if (fd == -EWOULDBLOCK)
		return ash_error_make(
			ASH_E_EXISTS,
			"%s is in use by another server; stop it, or choose another --socket",
			path);
	if (fd < 0)
		return ash_error_make(
			ASH_E_STATE,
			"cannot listen on %.150s: %.150s: %s; choose another --socket in a writable directory",
			path, file, strerror(-fd));
	if (ash_sock_vacate_unix(path, &err))
		vhost_unreserve(path, fd);
	else
		*ret_lock_fd = fd;
	return err;
}

void vhost_unreserve(const char *path, int lock_fd)
{
	char file[PATH_MAX];

	unlink(lock_path(path, file));
	close(lock_fd);
}
