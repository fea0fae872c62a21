// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/objects.pb-c.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"sds_id", ASH_ATTR_ID, "The SDS that has the SSD", .flags = ASH_ATTR_REQUIRED,
	 .refers = "sds", .input = "cache_add.sds"},
	{"path", ASH_ATTR_TEXT,
	 "Absolute path of an SSD, partition or file. A patch says where the same SSD is now",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_FILTER, .min = 1, .max = 255, .option = "path",
	 .stored = "path", .input = "cache_add.path", .patch = "cache_set.new_path",
	 .label = "Path of the SSD"},
	{"mode", ASH_ATTR_CHOICE,
	 "Losing a write-back cache fails its devices. Null during a removal, which a new mode cancels",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_NULLABLE, .choices = "|read|write-back",
	 .option = "mode", .stored = "mode", .input = "cache_add.mode", .patch = "cache_set.mode"},
	{"device_ids", ASH_ATTR_ID, "The devices that it serves; if absent, the SDS's hard disks",
	 .flags = ASH_ATTR_LIST, .max_items = 60, .refers = "device", .option = "device",
	 .input = "cache_add.devices"},
	{"shares", ASH_ATTR_NUMBER, "Split it for this many devices; if absent, for those it serves",
	 .min = 1, .max = 60, .option = "shares", .stored = "shares", .input = "cache_add.shares"},
	{"force", ASH_ATTR_BOOL, "Overwrite an existing file system or other signature",
	 .flags = ASH_ATTR_WRITE_ONLY, ASH_DEFAULT(false), .option = "force",
	 .input = "cache_add.force"},
	{0},
};

const struct ash_attr_table ash_cache_table = {
	"cache", "caches",
	"An SSD that speeds up devices of its SDS. The RAM cache is an attribute of the SDS",
	&pb__cache__descriptor, NULL, attrs};
/* clang-format on */
