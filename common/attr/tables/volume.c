// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "common/base/serial.h"
#include "proto/mgmt/admin.pb-c.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "Unique among volumes and snapshots", .flags = ASH_ATTR_REQUIRED,
	 .option = "name", .stored = "name", .input = "volume_add.name", .patch = "volume_set.name"},
	{"pool_id", ASH_ATTR_ID, "The pool that holds it", .flags = ASH_ATTR_REQUIRED,
	 .refers = "pool", .stored = "pool", .input = "volume_add.pool"},
	{"size_bytes", ASH_ATTR_NUMBER, "Size; it can only grow", ASH_UNIT_BYTES, ASH_ATTR_REQUIRED,
	 .min = 1 << 20, .max = 1ull << 50, .step = 1 << 20,
	 .option = "size", .stored = "size", .input = "volume_add.size", .patch = "volume_set.size"},
	{"thick", ASH_ATTR_BOOL, "Reserve the full capacity, instead of allocating on write",
	 .flags = ASH_ATTR_ALWAYS_SENT | ASH_ATTR_FILTER, ASH_DEFAULT(false),
	 .option = "thick", .stored = "!thin", .input = "!volume_add.thin"},
	{"labels", ASH_ATTR_LABELS,
	 "Free-form keys and values. A patch merges them, and a null value removes one",
	 .feature = ASH_GATE_ATTACHMENTS, .option = "label", .stored = "labels",
	 .input = "volume_add.labels", .patch = "volume_label.set"},
	{"serial", ASH_ATTR_NAME, "The serial number that a vhost-user guest sees",
	 .flags = ASH_ATTR_NULLABLE, .max = ASH_SERIAL_MAX, .feature = ASH_GATE_SERIALS,
	 .option = "serial", .stored = "serial", .patch = "volume_set.serial",
	 .label = "Serial number"},
	{"seal", ASH_ATTR_BOOL, "Let its pool seal the data that it reads", ASH_DEFAULT(true),
	 .flags = ASH_ATTR_STORED_BY_CODE, .feature = ASH_GATE_SEALING, .option = "seal",
	 .stored = "!no_seal", .patch = "volume_set.seal", .label = "Seal cold data"},
	{"read_only", ASH_ATTR_BOOL, "Allow only read-only mappings of a snapshot",
	 .feature = ASH_GATE_SNAPSHOTS, .option = "read-only", .stored = "read_only",
	 .patch = "snapshot_set.read_only", .label = "Read-only"},
	{"locked", ASH_ATTR_BOOL, "Exempt a policy's snapshot from expiry and deletion",
	 .feature = ASH_GATE_SNAPSHOTS, .option = "locked", .stored = "locked",
	 .patch = "snapshot_set.locked"},
	{"class_id", ASH_ATTR_ID, "Its service class; initially the default of its pool",
	 .flags = ASH_ATTR_NULLABLE, .refers = "class", .feature = ASH_GATE_CLASSES,
	 .option = "class", .stored = "class_id", .input = "volume_add.class_id",
	 .patch = "volume_set.class_id", .label = "Class", .cli = "class"},
	ASH_TENANT_ID("volume_add"),
	{0},
};
/* clang-format on */

const struct ash_attr_table ash_volume_table = {
	"volume",
	"volumes",
	"A block device. Snapshots and clones are volumes too",
	&pb__volume__descriptor,
	&pb__volume_use__descriptor,
	attrs};
