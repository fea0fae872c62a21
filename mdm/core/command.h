/* SPDX-License-Identifier: MIT */
/* The descriptor of a log command. Every layer reads the table in commands.c through this header.
 */
#ifndef ASHLAR_MDM_CORE_COMMAND_H
#define ASHLAR_MDM_CORE_COMMAND_H

#include "mdm/core/mdm.h"

#define MDM_COMMAND_NAMES 3

struct mdm_verb;
struct svc_call;

/* An id field of the body. If it is 0, it is filled from pb.Admin's name for @kind. */
struct mdm_command_name {
	int kind;
	size_t offset;
};

/**
 * struct mdm_command - everything the MDM knows about one member of pb.Command.
 * @verb: the deterministic check and apply functions, which every member runs.
 * @feature: gate bits without which the command is refused, both before it is proposed and when it
 *	is applied. A gated field of an older command is checked in @resolve instead.
 * @what: subject of that refusal, such as "moving a device"; NULL for "this command".
 * @internal: refused in a pb.Admin request; only controllers and dedicated requests propose it.
 * @rights: a pb.Admin request needs one of these (enum mdm_right), and is audited.
 * @rights_for: replaces @rights where they depend on the body. 0 refuses.
 *	Tenants may send only the commands and fields that apply/tenants/tenant_fields.c lists.
 *
 * The remaining members are optional. The leader uses them for a pb.Admin request, in this order:
 * @names: names to resolve.
 * @resolve: resolves other names, checks gated fields, and stamps times and random values.
 * @start: takes over the call and answers it; the members below are then unused.
 * @takes_room: true if the command consumes capacity. Such commands wait until the usage of every
 *	SDS is known, need ledger_admit(), and are proposed one at a time.
 * @prepare: runs preliminary steps, then calls svc_admin_propose() or answers.
 * @must_wait: true while the outcome of the checks may still change; polled until the deadline.
 * @check_leader: checks unreplicated state after @verb's check has passed. Setting *@ret_wait
 *	repeats the checks until the deadline.
 * @advise: may add suggestions to the message of a refusal by those checks or by the ledger.
 * @applied: answers with svc_admin_answer() after a successful apply, at once or from call->poll.
 *	It also answers a repeat with the same idempotency key. The objects may be gone by then, and
 *	call->cmd has only its numeric fields.
 */
struct mdm_command {
	const struct mdm_verb *verb;
	uint64_t feature;
	const char *what;
	bool internal;
	unsigned rights;
	unsigned (*rights_for)(const Pb__Command *cmd);

	struct mdm_command_name names[MDM_COMMAND_NAMES];
	struct ash_error (*resolve)(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd);
	void (*start)(struct svc_call *call);
	bool (*takes_room)(const Pb__Command *cmd);
	void (*prepare)(struct svc_call *call);
	bool (*must_wait)(const struct svc_call *call);
	struct ash_error (*check_leader)(const struct svc_call *call, bool *ret_wait);
	void (*advise)(const struct svc_call *call, struct ash_error *err);
	void (*applied)(struct svc_call *call);
};

/* NULL if @cmd has no body or no descriptor. Callers must then refuse it. */
const struct mdm_command *mdm_command_of(const Pb__Command *cmd);

#endif
