/* SPDX-License-Identifier: MIT */
/*
 * Opens a disk that an administrator gave to this SDS: looks first for foreign data on it (file
 * systems, partition tables, RAID and LVM members), in a thread of its own, because a sick disk may
 * take long to answer. Context: the reactor's thread, except where told.
 */
#ifndef ASHLAR_SDS_SHELL_OPEN_DISK_H
#define ASHLAR_SDS_SHELL_OPEN_DISK_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "common/io/reactor.h"

/* A file gets the room for its metadata at once if that is at most this part of what its file
 * system has free: if the file is not more than about four times as large as that. */
#define SDS_RESERVE_SHARE 64u

struct sds_label_full;
struct sds_scan;
struct sds_traces;

struct sds_opener {
	struct ash_reactor *r;
	const char *state_dir; /* paths opened are remembered here */
	struct sds_scan *scan; /* looks there from then on: a disk that was away comes back */
	unsigned running;      /* threads at work */
	/* May be NULL. The path of the closed device whose data a disk holds, or NULL. */
	const char *(*missing_owner)(const struct sds_opener *opener,
				     const struct sds_traces *traces);
};

/* sds_shell_ops.open_disk and .open_blank_disk; @shell is a struct sds_opener. */
void sds_open_disk(void *shell, const char *path, bool force,
		   void (*done)(void *arg, int result, struct ash_disk *disk, const char *message),
		   void *arg);
void sds_open_blank_disk(void *shell, const char *path,
			 void (*done)(void *arg, int result, struct ash_disk *disk,
				      const char *message),
			 void *arg);
/* sds_shell_ops.clear_disk, likewise. */
void sds_clear_disk(void *shell, struct ash_disk *disk, const char *path, bool force,
		    void (*done)(void *arg, int result, const char *message), void *arg);

/**
 * sds_lock_disk() - take the lock that also the reactor takes of a disk in use. Blocking, for ever
 * if the disk does not answer; any thread.
 * Return: 0 and the locked descriptor; -EBUSY held, -ENOTBLK, other -errno, with a message for
 * people.
 */
int sds_lock_disk(const char *path, int *ret_fd, char *message, size_t room);

/**
 * sds_foreign_check() - lock a disk and see whether something else is on it. Blocking; any thread.
 * It writes nothing. @force: accept signatures, and processes that have the disk open.
 * Return: 0 and the locked descriptor; -EEXIST it needs @force, -EBUSY held, other -errno, with
 * a message for people.
 */
int sds_foreign_check(const char *path, bool force, int *ret_fd, char *message, size_t room);
/* Only reads. True if a signature is found, or the disk cannot be examined. */
bool sds_may_be_foreign(const char *path, int fd);
/* Erases the former contents of a locked disk. -EEXIST if it has a signature and not @force. */
int sds_take_over(const char *path, int fd, bool force, char *message, size_t room);

/**
 * sds_lock_ours() - lock a disk that has a label of Ashlar. Any other one is only read: it is never
 * held, so whoever wants to format or mount it can, nor opened for writing, after which udev would
 * look at it anew. Blocking; any thread.
 * @was_held: the last time it was ours and -EBUSY: while that is so, it is not even read.
 * Return: 0 and the locked descriptor; -ENODATA no label, -EBADMSG both are damaged, -EEXIST
 * something else was put on it since, -EBUSY held, other -errno, with a message for people.
 */
int sds_lock_ours(const char *path, bool was_held, int *ret_fd, char *message, size_t room);
/* Only reads the places where Ashlar keeps no data. Return: 0, -EEXIST foreign signature, -errno.
 */
int sds_check_unlabelled(const char *path, int fd, char *message, size_t room);
/* Return: as sds_label_decode(), or -EIO. */
int sds_label_at(int fd, off_t offset, struct sds_label_full *ret_label);

#endif
