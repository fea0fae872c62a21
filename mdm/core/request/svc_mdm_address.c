// SPDX-License-Identifier: MIT
/* `ashlar mdm add-address` and `remove-address`. The MDM concerned validates a new address. */
#include <stdio.h>
#include <string.h>

#include "mdm/core/request/request.h"

#define ADDRESS_BYTES 160 /* what is cut off here was no address */

/* Length of @address without its ":PORT". */
static int host_length(const char *address)
{
	const char *colon = strrchr(address, ':');

	return (int)(colon && !strchr(colon, ']') ? (size_t)(colon - address) : strlen(address));
}

/* The host of @host_of with the port of @given or, if that has none, of @primary. */
static void complete(char ret[ADDRESS_BYTES], const char *host_of, const char *given,
		     const char *primary)
{
	const char *port = given + host_length(given);

	snprintf(ret, ADDRESS_BYTES, "%.*s%s", host_length(host_of), host_of,
		 *port ? port : primary + host_length(primary));
}

static void on_checked(void *arg, const struct ash_error *err)
{
	struct svc_call *call = arg;

	if (!svc_call_back(call))
		return;
	if (ash_failed(err))
		svc_call_error(call, err);
	else
		svc_call_propose(call, call->cmd, svc_call_done);
}

void svc_mdm_address(struct mdm_session *s, uint64_t id, const Pb__MdmMember *asked, bool remove)
{
	struct mdm_service *svc = s->svc;
	const Pb__MdmMember *m = mdm_find_name(svc->st, PB__KIND__KIND_MDM, asked->name, 0, NULL);
	Pb__CmdMdmAddress body = PB__CMD_MDM_ADDRESS__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	char client[ADDRESS_BYTES], raft[ADDRESS_BYTES];
	struct svc_call *call = svc_call_new(s, id);
	struct ash_error err;

	if (!m) {
		err = ash_error_make(ASH_E_NOT_FOUND,
				     "there is no MDM \"%s\"; see `ashlar mdm list`", asked->name);
		svc_call_error(call, &err);
		return;
	}
	complete(client, asked->client_address, asked->client_address, m->client_address);
	complete(raft, *asked->raft_address ? asked->raft_address : asked->client_address,
		 asked->raft_address, m->raft_address);
	body.mdm = m->id;
	body.client_address = client;
	body.raft_address = raft;
	body.remove = remove;
	cmd.c_case = PB__COMMAND__C_MDM_ADDRESS;
	cmd.mdm_address = &body;
	call->cmd = ash_pb_clone(&cmd);
	call->deadline_ns = svc_now(svc) + SVC_MS * SVC_ADMIN_MS;
	call->give_up = svc_give_up;
	call->flying++;
	err = mdm_check(svc->st, &cmd);
	if (ash_failed(&err) || remove)
		on_checked(call, &err);
	else
		svc->port->check_address(svc->port, m, &body, on_checked, call);
}

void svc_hello_addresses(const struct mdm_service *svc, Pb__HelloReply *hello)
{
	MDM_EACH(svc->st, PB__KIND__KIND_MDM, Pb__MdmMember, m) {
		if (strcmp(m->client_address, hello->leader_address) != 0)
			continue;
		hello->leader_extra_addresses = m->extra_client_addresses;
		hello->n_leader_extra_addresses = m->n_extra_client_addresses;
	}
}
