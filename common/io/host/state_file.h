/* SPDX-License-Identifier: MIT */
/*
 * Small files that a process keeps for itself between its lives (who it is), and lock files that
 * tell others that it lives. Blocking, with fsync: at start or from a thread, not in a loop that
 * serves data. Any thread. Errors are for people: they name the file, what the kernel said, and
 * the flag that chooses another directory.
 */
#ifndef ASHLAR_COMMON_IO_HOST_STATE_FILE_H
#define ASHLAR_COMMON_IO_HOST_STATE_FILE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

/* With the name of a file in it, a path has at most so many bytes, the final 0 included. */
#define ASH_STATE_PATH_BYTES 4096

/**
 * struct ash_state_dir - a directory, and how an operator gives another one.
 * @path: absolute or relative. @flag: "--state-dir". Both are the caller's and outlive the struct.
 * @mode: permissions of directories that are made, 0 = 0755. Files get 0644, less what @mode lacks.
 */
struct ash_state_dir {
	const char *path, *flag;
	unsigned mode;
};

/* Makes it, and what lies above it, when missing, and sees whether files can be made in it. */
struct ash_error ash_state_open(const struct ash_state_dir *dir);

/**
 * ash_state_read() - a whole small file as text.
 * @ret_text: of @room bytes, ended by 0; what does not fit is cut off.
 * Return: code NOT_FOUND without such a file, STATE when it cannot be read.
 */
struct ash_error ash_state_read(const struct ash_state_dir *dir, const char *name, char *ret_text,
				size_t room);

/* Replaces a file: whole or not at all, across a loss of power too; durable on return. Of several
 * processes the last one wins. */
struct ash_error ash_state_write(const struct ash_state_dir *dir, const char *name,
				 const char *text);

/**
 * ash_state_uuid() - the UUID kept in a file; a new one when there is no such file. Processes that
 * make it at the same time get the same one. A file that holds none is refused, never replaced:
 * whoever it named would be forgotten.
 * @way_out: what to do with such a file, for the message ("remove the file to ...").
 */
struct ash_error ash_state_uuid(const struct ash_state_dir *dir, const char *name,
				const char *way_out, uint8_t ret_uuid[16]);

/**
 * ash_state_lock() - take DIR/NAME for as long as *ret_fd is open, and write the process id into
 * it if there is room. The directory is made when missing.
 * @wait_ms: for another that holds it: one that was killed lets go only when the kernel has ended
 *           its operations on disks.
 * Return: code IN_USE when it is still held then; the message names the holder's process id.
 */
struct ash_error ash_state_lock(const struct ash_state_dir *dir, const char *name, uint32_t wait_ms,
				int *ret_fd);

/* Makes the names in a directory durable. Return: 0 or -errno. */
int ash_state_sync(const char *path);

#endif
