// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "common/map/paths/keyring.h"

/* clang-format off */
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
	{0},
};

const struct ash_attr_table ash_encryption_table = {
	"encryption", "encryption", "Encryption of volume data in transit",
	&pb__encryption_status__descriptor, NULL, attrs};
/* clang-format on */
