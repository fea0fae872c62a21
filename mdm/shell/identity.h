/* SPDX-License-Identifier: MIT */
/*
 * What an MDM keeps in its state directory besides the log: who it is. `identity` is an INI file:
 * uuid always; id, system and what it is there once it belongs to one, with the lease and the first
 * members if it was there from the beginning; whether there has to be a log; where the others are
 * if it was removed. `lock` is held by the process that uses the directory.
 */
#ifndef ASHLAR_MDM_SHELL_IDENTITY_H
#define ASHLAR_MDM_SHELL_IDENTITY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

#define MDM_FIRST_MEMBERS 5

struct mdm_first_member {
	uint64_t id;
	bool tie_breaker;
	char name[64], client[64], raft[64];
};

struct mdm_identity {
	uint8_t uuid[16];
	uint64_t id; /* 0: belongs to no system yet */
	uint8_t system[16];
	char system_name[64];
	uint32_t lease_ms; /* that the system was created with; 0 = the default */
	/* Of the first system's configuration; none if it was added later. */
	struct mdm_first_member member[MDM_FIRST_MEMBERS];
	size_t members;
	struct mdm_first_member self; /* if it was added later; id 0 = none */
	bool removed;
	char others[MDM_FIRST_MEMBERS][64]; /* client addresses, if it was removed */
	size_t others_count;
	bool has_log; /* its log has held entries: one without any was lost */
	int lock_fd;
};

/* Makes the directory, takes its lock, reads the identity or makes a new one. Blocks, for the lock
 * of a process that was killed up to 3 s. who->lock_fd is the caller's to close, after an error too
 * (-1: not taken). */
struct ash_error mdm_identity_open(struct mdm_identity *who, const char *state_dir);
/* Durable when it returns without an error. */
struct ash_error mdm_identity_save(const struct mdm_identity *who, const char *state_dir);

/* This MDM's entry; NULL if it belongs to no system. */
struct mdm_first_member *mdm_identity_self(struct mdm_identity *who);
/* For offline commands run as root: drops to the directory's owner, who must read what they write.
 */
struct ash_error mdm_become_owner(const char *state_dir);

/* Does @log_dir hold a log: term and vote, and entries or a snapshot? */
bool mdm_log_is_there(const char *log_dir);

/* Removes it. Return: 0 or -errno. */
int mdm_log_remove(const char *log_dir);

/* Free bytes of the file system that holds @dir; UINT64_MAX when that cannot be learned. */
uint64_t mdm_disk_free(const char *dir);

#endif
