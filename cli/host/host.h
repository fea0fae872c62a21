/* SPDX-License-Identifier: MIT */
/* ashlar host check: tests of this host's capabilities. They change nothing. */
#ifndef ASHLAR_CLI_HOST_HOST_H
#define ASHLAR_CLI_HOST_HOST_H

#include "cli/core/cli.h"

enum host_state {
	HOST_OK,
	HOST_WARNING, /* the role works, with a restriction */
	HOST_FAILED,
};

struct host_result {
	enum host_state state;
	char detail[ASH_ERROR_TEXT];
	char remedy[ASH_ERROR_TEXT]; /* empty for HOST_OK */
};

/* Selects the package names in remedies. */
enum host_family {
	HOST_DEBIAN, /* with Ubuntu */
	HOST_PROXMOX,
	HOST_RED_HAT,
	HOST_OTHER,
};

extern const struct cli_verb cli_host_verbs[];

/* ---------------------------------------------------------------- facts.c */

struct host_result host_result(enum host_state state, const char *remedy, const char *detail, ...)
	__attribute__((format(printf, 3, 4)));
enum host_family host_family(void);
/* Reads at most @room - 1 bytes and terminates them. Returns their number, 0 if unreadable. */
size_t host_read(const char *path, char *ret_text, size_t room);

/* ---------------------------------------------------------------- daemon.c */

struct host_result host_check_io_uring(void);
struct host_result host_check_locked_memory(void);
struct host_result host_check_rdma(void);
struct host_result host_check_nvme_rdma(void);
struct host_result host_check_clock(void);
struct host_result host_check_state_space(void);

/* ---------------------------------------------------------------- module.c */

struct host_result host_check_kernel_headers(void);
struct host_result host_check_dkms(void);
struct host_result host_check_rdma_module(void);
struct host_result host_check_secure_boot(void);

#endif
