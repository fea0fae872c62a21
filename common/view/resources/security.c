// SPDX-License-Identifier: MIT
/* Enrolled credentials, and encryption in transit. */
#include "common/view/views.h"

static const char *credential_state(const Pb__Credential *c, const Pb__SecurityStatus *security)
{
	if (c->revoked)
		return "revoked";
	return security && security->epoch == c->epoch ? "current" : "renewal-due";
}

ASH_GET_TEXT(state, Pb__Credential, credential_state(o, s->facts->security));

/* clang-format off */
static const struct ash_attr credential[] = {
	{"kind", ASH_ATTR_CHOICE, "Of its holder", .choices = ASH_IDENTITY_CHOICES, .stored = "kind"},
	{"name", ASH_ATTR_NAME, "Of its holder", .stored = "name"},
	{"role", ASH_ATTR_CHOICE, "Of a script", .flags = ASH_ATTR_NULLABLE, .choices = ASH_ROLE_CHOICES,
	 .stored = "role"},
	{"state", ASH_ATTR_CHOICE, "A renewal is due until the holder has the current CA",
	 .choices = "current|renewal-due|revoked", .get = state},
	{"enrolled_unix_ms", ASH_ATTR_NUMBER, "Time of enrolment", ASH_UNIT_UNIX_MS,
	 .stored = "enrolled_unix_ms"},
	{ASH_CLI_ONLY("uuid", UUID), .stored = "uuid"},
	{0},
};

ASH_VIEW(ash_credential_view, credential, .list = ASH_LIST(security, credentials),
	 .table = {"credential", "credentials", "The key of an enrolled node or script",
		   &pb__credential__descriptor});
/* clang-format on */

/* ---------------------------------------------------------------- encryption */

/* The status has their names, so the CLI needs no map. */
static json_t *exceptions(const struct ash_subject *s)
{
	const Pb__EncryptionStatus *status = s->object;
	json_t *list = json_array();

	for (size_t i = 0; i < status->n_senders; i++)
		if (status->senders[i]->excepted)
			json_array_append_new(list,
					      s->audience == ASH_CLI
						      ? ash_json_text(status->senders[i]->name)
						      : ash_json_id(status->senders[i]->id));
	return list;
}

/* Of a field of pb.EncryptionCounters, over the SDSs. */
static uint64_t sum_of(const Pb__EncryptionStatus *status, const char *counter)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < status->n_sdss; i++)
		if (status->sdss[i]->counters)
			sum += ash_field_number(ash_field_find(status->sdss[i]->counters, counter),
						0);
	return sum;
}

ASH_GET_NUMBER(encrypted, Pb__EncryptionStatus, sum_of(o, "encrypted_connections"));
ASH_GET_NUMBER(plaintext, Pb__EncryptionStatus, sum_of(o, "plaintext_connections"));
ASH_GET_NUMBER(trusted, Pb__EncryptionStatus, sum_of(o, "trusted_connections"));
ASH_GET_NUMBER(refused, Pb__EncryptionStatus, sum_of(o, "refused_total"));
ASH_GET_NUMBER(failures, Pb__EncryptionStatus, sum_of(o, "handshake_failures_total"));
ASH_GET_NUMBER(damaged, Pb__EncryptionStatus, sum_of(o, "damaged_records_total"));

/* clang-format off */
#define LONG_LIST .flags = ASH_ATTR_LIST, .max_items = 65536

static const struct ash_attr sender[] = {
	{"id", ASH_ATTR_ID, "The SDC or SDS", .stored = "id"},
	{"kind", ASH_ATTR_CHOICE, "Which of the two that is", .choices = "sdc|sds", .stored = "is_sds"},
	{"name", ASH_ATTR_NAME, "Its name", .stored = "name"},
	{"obstacle", ASH_ATTR_CHOICE, "Why it needs an exception; unknown: it is mapped and offline",
	 .flags = ASH_ATTR_NULLABLE, .choices = "|unsupported|no-credentials|unknown",
	 .stored = "obstacle"},
	{"excepted", ASH_ATTR_BOOL, "It has an exception", .stored = "excepted"},
	{"plaintext", ASH_ATTR_BOOL, "It uses plaintext against the policy", .stored = "plaintext"},
	{"refused", ASH_ATTR_BOOL, "An SDS has recently refused it", .stored = "refused"},
	{0},
};

static const struct ash_attr encryption[] = {
	{"exception_sdc_ids", ASH_ATTR_ID, "Clients that may use plaintext if they cannot encrypt",
	 LONG_LIST, .refers = "sdc", .get = exceptions},
	{ASH_CLI_ONLY("exceptions", TEXT), .get = exceptions},
	{"senders", ASH_ATTR_OBJECT, "Those with an obstacle or an exception, in plaintext, or refused",
	 LONG_LIST, .members = sender, .stored = "senders"},
	{"blockers", ASH_ATTR_TEXT, "Each sender that the policy required cuts off, with the remedy",
	 LONG_LIST, .stored = "blockers"},
	{"pending", ASH_ATTR_TEXT, "What the last change waits for", LONG_LIST, .stored = "pending"},
	{"encrypted_connections", ASH_ATTR_NUMBER, "Encrypted data connections to running SDSs",
	 .get = encrypted},
	{"plaintext_connections", ASH_ATTR_NUMBER, "Those in plaintext, except on trusted RDMA",
	 .get = plaintext},
	{"trusted_connections", ASH_ATTR_NUMBER, "Those in plaintext on trusted RDMA", .get = trusted},
	{"refused_connections", ASH_ATTR_NUMBER,
	 "Connections that could not encrypt, since the running SDSs started", .get = refused},
	{"handshake_failures", ASH_ATTR_NUMBER, "Failed TLS handshakes, since then", .get = failures},
	{"damaged_records", ASH_ATTR_NUMBER, "TLS records that ended their connection, since then",
	 .get = damaged},
	{0},
};

ASH_VIEW(ash_encryption_view, encryption, &ash_encryption_table);
/* clang-format on */
