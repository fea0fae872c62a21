/* SPDX-License-Identifier: MIT */
/* Servers: the daemons grouped by machine, and whether one may stop. See docs/internals/servers.md.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_SERVERS_H
#define ASHLAR_MDM_CORE_CONTROL_SERVERS_H

#include "common/base/address.h"
#include "mdm/core/control/control.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/state/agents/servers.h"

/* Owns its servers, which are sorted by id. */
struct census {
	Pb__Server **servers;
	size_t count;
};

/* NOLINTBEGIN(bugprone-macro-parentheses): the argument is a name that the loop declares */
#define SERVER_EACH(server, of_kind, it)                                                           \
	for (size_t it##_i = 0; it##_i < (server)->n_daemons; it##_i++)                            \
		for (const Pb__Daemon *it = (server)->daemons[it##_i];                             \
		     it && it->kind == MDM_DAEMON(of_kind); it = NULL)
/* NOLINTEND(bugprone-macro-parentheses) */

/* An SDS of the map, an MDM or a target node. */
static inline bool daemon_is_member(const Pb__Daemon *d)
{
	return d->kind <= MDM_DAEMON(TARGET) && !d->new_uuid.len;
}

/* ---------------------------------------------------------------- census.c */

struct census census_take(struct mdm_service *svc);
void census_done(struct census *c);
#define census_auto __attribute__((cleanup(census_done)))
/* By @id, or by @name if that is 0. */
struct ash_error census_find(const struct census *c, uint64_t id, const char *name,
			     const Pb__Server **ret_server);
bool census_has_members(const Pb__Server *server);
/* "10.0.0.1" of "10.0.0.1:7072", and "fd00::1" of "[fd00::1]:7072". Returns @buf. */
char *census_host_of(const char *address, char buf[ASH_ADDRESS_TEXT]);
/* IPv4 becomes v4-mapped. */
bool census_parse_ip(const char *text, uint8_t ret_ip[16]);
/* Whether the MDM is a voter that the leader hears. */
bool census_mdm_is_up(struct mdm_service *svc, const Pb__MdmMember *m);

/* ---------------------------------------------------------------- ctl_servers.c */

/* False until that MDM has answered this leader. *@ret_report is NULL from an older release. */
bool servers_mdm_report(struct mdm_service *svc, uint64_t mdm, const Pb__Machine **ret_report);

/* ---------------------------------------------------------------- server_stop.c */

/* The hold that would cover @server, without its time and holder. Free it with ash_pb_free(). */
Pb__Hold *server_hold_for(const Pb__Server *server);
/* Likewise for all servers of an SDS or a fault set; NULL if there is none. */
Pb__Hold *server_hold_for_sdss(const struct mdm_state *st, const struct census *census,
			       uint64_t id);
/* A cluster with one MDM cannot avoid the moment without it, in which I/O continues. */
void server_hold_for_restart(const struct mdm_state *st, Pb__Hold *hold);
/*
 * Whether data, quorum and targets stay available without the daemons of @hold and of all other
 * holds. The daemons that remain must be heard after @since_ns. Sets *@ret_wait if the answer may
 * soon change.
 */
struct ash_error server_check_stop(struct mdm_service *svc, const Pb__Hold *hold, uint64_t since_ns,
				   bool *ret_wait);
/* What else stops with @server, and what is uncertain about it; possibly nothing. */
void server_describe_stop(const struct mdm_state *st, const Pb__Server *server, char *text,
			  size_t room);

#endif
