// SPDX-License-Identifier: MIT
/*
 * Who may connect to the Raft port. Everybody can try: a host that has become part of another
 * system, an MDM that was given up, a stranger. libraft believes them all, and ends the process on
 * a message that makes no sense.
 */
#include <string.h>

#include "common/base/log.h"
#include "common/io/host/endpoint.h"
#include "mdm/shell/raft/raft_int.h"

/* Early versions give their address only. While MDMs are upgraded one by one, those that
 * are not yet are heard by their number and address in the log's configuration. */
static bool is_older_member(const struct mdm_raft *r, raft_id id, const char *address)
{
	const struct raft_configuration *conf = &r->raft.configuration;

	for (unsigned i = 0; i < conf->n; i++)
		if (conf->servers[i].id == id)
			return !strcmp(conf->servers[i].address, address);
	return false;
}

/* It tries again five times a second. */
void raft_hear_refused(struct mdm_raft *r, int fd, const char *why)
{
	struct sockaddr_storage addr = {0};
	socklen_t bytes = sizeof(addr);
	struct ash_endpoint peer = {0};
	char text[64];

	if (!getpeername(fd, (struct sockaddr *)&addr, &bytes))
		ash_sock_endpoint(&addr, &peer);
	if (ash_log_limit_pass(&r->refused, peer.ip, uv_hrtime()))
		ash_log(ASH_LOG_WARN, "event=raft_peer_refused peer=%s why=\"%s\"",
			ash_endpoint_text(&peer, text, sizeof(text)), why);
}

bool raft_hear_admits(const struct mdm_raft *r, raft_id id, char *address)
{
	char *system = strchr(address, '/');

	if (!system)
		return is_older_member(r, id, address);
	if (strcmp(system, strchr(r->own, '/')) != 0)
		return false;
	*system = '\0';
	return true;
}
