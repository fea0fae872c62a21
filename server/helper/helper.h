/* SPDX-License-Identifier: MIT */
/* The verbs of ashlar-helper. The process serves one request, as root. */
#ifndef ASHLAR_SERVER_HELPER_HELPER_H
#define ASHLAR_SERVER_HELPER_HELPER_H

#include "server/helper/request.h"
#include "server/link/link.h"

#define HELPER_STATE_DIR SERVER_STATE_ROOT "/helper"

/* services.c */
struct ash_error helper_list_services(Pb__Inventory *inventory);
/* ashlar-sdc is enabled, or its module is loaded. */
bool helper_uses_module(void);
/* After helper_list_services(), and before helper_describe_release(). */
void helper_describe_module(Pb__Inventory *inventory);
struct ash_error helper_restart(Pb__AgentRole role, const char *instance);

/* enable.c */
struct ash_error helper_enable(const struct helper_request *r, bool from_root);

/* certificate.c: creates the gateway's key and self-signed certificate, unless they exist. */
struct ash_error helper_make_certificate(const char *name, const char *ip, const char *console,
					 const char *group);

/* install.c */
void helper_describe_release(Pb__Inventory *inventory);
/* Reads the payload of the request from @fd. */
struct ash_error helper_install(int fd, size_t manifest_bytes);

#endif
