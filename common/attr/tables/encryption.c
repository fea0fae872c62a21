// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "common/map/keyring.h"

/* clang-format off */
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

#define LONG_LIST .flags = ASH_ATTR_LIST, .max_items = 65536

static const struct ash_attr attrs[] = {
	{"policy", ASH_ATTR_CHOICE, "Whether data connections are encrypted",
	 .choices = ASH_ENCRYPTION_CHOICES, ASH_DEFAULT(0), .feature = ASH_GATE_ENCRYPTION,
	 .option = "policy", .label = "Encryption in transit", .stored = "policy",
	 .patch = "encryption.policy"},
	{"trust_rdma", ASH_ATTR_BOOL, "Leave RDMA connections in plaintext, on a trusted fabric",
	 ASH_DEFAULT(false), .feature = ASH_GATE_ENCRYPTION, .option = "trust-rdma",
	 .label = "Trust RDMA", .stored = "trust_rdma", .patch = "encryption.trust_rdma"},
	{"force", ASH_ATTR_BOOL, "Change the policy even if that cuts senders off",
	 .flags = ASH_ATTR_WRITE_ONLY, .feature = ASH_GATE_ENCRYPTION, .option = "force",
	 .label = "Cut off senders that cannot encrypt", .patch = "encryption.force"},
	{"exception_sdc_ids", ASH_ATTR_ID, "Clients that may use plaintext if they cannot encrypt",
	 LONG_LIST, .refers = "sdc"},
	{"senders", ASH_ATTR_OBJECT, "Those with an obstacle or an exception, in plaintext, or refused",
	 LONG_LIST, .members = sender, .stored = "senders"},
	{"blockers", ASH_ATTR_TEXT, "Each sender that the policy required cuts off, with the remedy",
	 LONG_LIST, .stored = "blockers"},
	{"pending", ASH_ATTR_TEXT, "What the last change waits for", LONG_LIST, .stored = "pending"},
	{"encrypted_connections", ASH_ATTR_NUMBER, "Encrypted data connections to running SDSs"},
	{"plaintext_connections", ASH_ATTR_NUMBER, "Those in plaintext, except on trusted RDMA"},
	{"trusted_connections", ASH_ATTR_NUMBER, "Those in plaintext on trusted RDMA"},
	{"refused_connections", ASH_ATTR_NUMBER,
	 "Connections that could not encrypt, since the running SDSs started"},
	{"handshake_failures", ASH_ATTR_NUMBER, "Failed TLS handshakes, since then"},
	{"damaged_records", ASH_ATTR_NUMBER, "TLS records that ended their connection, since then"},
	{0},
};

const struct ash_attr_table ash_encryption_table = {
	"encryption", "encryption", "Encryption of volume data in transit",
	&pb__encryption_status__descriptor, NULL, attrs};
/* clang-format on */
