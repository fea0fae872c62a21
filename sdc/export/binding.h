/* SPDX-License-Identifier: MIT */
/*
 * Binds an export name to one volume across restarts of its server.
 *
 * A client reconnects by address and name, and cannot tell that the name now means another
 * volume. So each export records its volume's identity in a file: beside the Unix socket, or in the
 * state directory for a TCP listener. The file is removed only if no client can be waiting to
 * reconnect. These functions block on file I/O; they run when a volume is opened or closed.
 */
#ifndef ASHLAR_SDC_EXPORT_BINDING_H
#define ASHLAR_SDC_EXPORT_BINDING_H

#include <stdint.h>

#include "common/base/err.h"

struct sdc_binding {
	const char *export;
	char *dir, *file;
	bool releasable; /* this process wrote the file and has not pinned it */
};

/* @export must stay valid. */
void sdc_binding_init_socket(struct sdc_binding *b, const char *socket_path, const char *export);
/* For a network listener. @state_dir may be NULL. */
void sdc_binding_init_network(struct sdc_binding *b, const char *state_dir, const char *protocol,
			      const char *address, const char *export);

/* Binds the export to @volume. Fails, naming the way out, if it is pinned to another volume. */
struct ash_error sdc_binding_acquire(struct sdc_binding *b, const uint8_t system[16],
				     uint64_t volume);

/* A client may reconnect at any later time: keep the binding until the operator removes it. */
static inline void sdc_binding_pin(struct sdc_binding *b)
{
	b->releasable = false;
}

/* Removes the file unless it is pinned, and frees memory. Accepts a zeroed binding. */
void sdc_binding_done(struct sdc_binding *b);

#endif
