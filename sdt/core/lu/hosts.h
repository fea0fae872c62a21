/* SPDX-License-Identifier: MIT */
/*
 * The initiator ports that have read a logical unit's identity. If its number once belonged to
 * another volume, any other port may still mean that one, also on the same host: a hypervisor's
 * guests share its name. The list is a block of hashes in the companion volume, so that the next
 * owner can tell them apart too. A lost write only forgets a port, which must then identify the
 * unit again.
 */
#ifndef ASHLAR_SDT_CORE_LU_HOSTS_H
#define ASHLAR_SDT_CORE_LU_HOSTS_H

#include "proto/wire/types.h"
#include "sdc/export/export.h"

#define SDT_HOSTS_MAX 512 /* entries; then the oldest is forgotten, transient ones first */

struct sdt_lu;

struct sdt_hosts {
	ash_le64 *known;    /* SDT_HOSTS_MAX, oldest first, then zeros; NULL: not tracked */
	ash_le64 *transfer; /* as many, in the same allocation */
	bool busy, dirty;
	struct sdc_request req;
};

/* Before sdt_lu_start(). Without it, every port counts as known. */
void sdt_lu_track_hosts(struct sdt_lu *lu);
/*
 * Both need a serving unit.
 * @host: an initiator name or host NQN, in its canonical spelling.
 * @port: not empty; tells the users of that name apart.
 * @transient: the port is unlikely to log in again.
 */
bool sdt_lu_knows_port(const struct sdt_lu *lu, const char *host, const char *port);
void sdt_lu_add_port(struct sdt_lu *lu, const char *host, const char *port, bool transient);

#endif
