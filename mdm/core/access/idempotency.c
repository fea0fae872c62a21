// SPDX-License-Identifier: MIT
/* Binds an idempotency key to its principal, and turns it into the receipt of a command. */
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/hash.h"
#include "common/shared/chunk_pg.h"
#include "mdm/core/access/access.h"
#include "mdm/core/command.h"

/* Must not depend on the gateway or the session, because a retry may use another one. */
static uint64_t owner_of(const struct mdm_principal *p, uint64_t caller)
{
	uint64_t who = p->user ? p->user : p->api_key;

	if (p->kind == ASH_ID_ANONYMOUS || p->kind == ASH_ID_GATEWAY)
		return ash_mix64(caller);
	if (!who)
		who = ash_hash64(p->name, strlen(p->name));
	return ash_mix64(ash_mix64(who) + p->kind);
}

void idempotency_bind(struct mdm_principal *p, const Pb__Idempotency *given)
{
	struct mdm_idempotency *k = &p->idempotency;

	k->given = true;
	k->owner = owner_of(p, given->caller);
	k->receipt = k->owner ^ given->key;
	k->attempt = given->attempt;
	k->step = given->step;
	memcpy(k->fingerprint, given->fingerprint.data, sizeof(k->fingerprint));
	snprintf(k->memo, sizeof(k->memo), "%s", given->memo);
}

static bool is_numeric(const ProtobufCFieldDescriptor *f)
{
	return f->label != PROTOBUF_C_LABEL_REPEATED && f->type != PROTOBUF_C_TYPE_STRING &&
	       f->type != PROTOBUF_C_TYPE_BYTES && f->type != PROTOBUF_C_TYPE_MESSAGE;
}

/* What mdm_command.applied needs on a repeat. It is small, and it holds no secret. */
static ProtobufCBinaryData pack_numbers(const Pb__Command *cmd)
{
	const ProtobufCMessageDescriptor *type = cmd->domain_add->base.descriptor;
	ash_auto_free char *body = ash_xcalloc(1, type->sizeof_message);
	Pb__Command bare = PB__COMMAND__INIT;
	ProtobufCBinaryData packed;

	memcpy(body, cmd->domain_add, type->sizeof_message);
	for (const ProtobufCFieldDescriptor *f = type->fields; f < type->fields + type->n_fields;
	     f++) {
		if (is_numeric(f))
			continue;
		if (f->label == PROTOBUF_C_LABEL_REPEATED)
			memset(body + f->quantifier_offset, 0, sizeof(size_t));
		else if (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
			memset(body + f->quantifier_offset, 0, sizeof(uint32_t));
		else if (f->type == PROTOBUF_C_TYPE_BYTES)
			memset(body + f->offset, 0, sizeof(ProtobufCBinaryData));
		else
			memset(body + f->offset, 0, sizeof(void *));
	}
	bare.c_case = cmd->c_case;
	bare.domain_add = (void *)body;
	packed.data = ash_xcalloc(1, pb__command__get_packed_size(&bare) + 1);
	packed.len = pb__command__pack(&bare, packed.data);
	return packed;
}

Pb__Receipt *idempotency_receipt(const struct mdm_principal *by, const Pb__Command *cmd)
{
	const struct mdm_idempotency *k = &by->idempotency;
	Pb__ReceiptStep step = PB__RECEIPT_STEP__INIT, *steps = &step;
	Pb__Receipt receipt = PB__RECEIPT__INIT, *copy;

	if (!k->given)
		return NULL;
	step.step = k->step;
	step.attempt = k->attempt;
	step.request = k->request;
	step.memo = (char *)k->memo;
	if (mdm_command_of(cmd)->applied)
		step.command = pack_numbers(cmd);
	receipt.id = k->receipt;
	receipt.owner = k->owner;
	receipt.fingerprint = (ProtobufCBinaryData){sizeof(k->fingerprint), (void *)k->fingerprint};
	receipt.steps = &steps;
	receipt.n_steps = 1;
	copy = ash_pb_clone(&receipt);
	free(step.command.data);
	return copy;
}
