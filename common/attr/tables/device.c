// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/session.pb-c.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "Unique among devices; generated if absent",
	 .option = "name", .stored = "name", .input = "device_add.name", .patch = "rename.name"},
	{"sds_id", ASH_ATTR_ID, "The SDS that has the disk", .flags = ASH_ATTR_REQUIRED,
	 .refers = "sds", .stored = "sds", .input = "device_add.sds"},
	{"pool_id", ASH_ATTR_ID, "Its pool", .flags = ASH_ATTR_REQUIRED, .refers = "pool",
	 .stored = "pool", .input = "device_add.pool"},
	{"path", ASH_ATTR_TEXT, "Absolute path of a block device or file on that server",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_FILTER, .min = 1, .max = 255,
	 .option = "path", .stored = "path", .input = "device_add.path",
	 .label = "Path on the server"},
	{"media", ASH_ATTR_CHOICE, "Media type; auto is the pool's, or as detected",
	 .choices = "auto|ssd|hdd", ASH_DEFAULT(0), .feature = ASH_GATE_CACHES, .option = "media",
	 .stored = "media", .input = "device_add.media", .patch = "device_media.media",
	 .label = "Media type"},
	{"force", ASH_ATTR_BOOL, "Overwrite an existing file system or other signature",
	 .flags = ASH_ATTR_WRITE_ONLY, ASH_DEFAULT(false), .option = "force",
	 .input = "device_add.force"},
	{0},
};

const struct ash_attr_table ash_device_table = {
	"device", "devices", "A disk of an SDS in a pool",
	&pb__device__descriptor, &pb__device_stats__descriptor, attrs};
/* clang-format on */
