// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "common/map/caches.h"

#define COUNT(name, path, help)                                                                    \
	{                                                                                          \
		ASH_FIGURE(name, ASH_UNIT_NONE, path, help)                                        \
	}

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
	{"protection_domain_id", ASH_ATTR_ID, "That of its SDS", .refers = "protection-domain"},
	{"state", ASH_ATTR_CHOICE, "As the MDM sees it", .choices = "adding|up|down|failed|removing"},
	{"eviction", ASH_ATTR_TEXT, "Why it was evicted; it stays closed until it is readmitted",
	 .flags = ASH_ATTR_NULLABLE, .stored = "out"},
	{"failure", ASH_ATTR_TEXT, "The cause of its last failure", .flags = ASH_ATTR_NULLABLE,
	 .stored = "failure"},
	{"failed_unix_s", ASH_ATTR_NUMBER, "Time of its last failure", ASH_UNIT_UNIX_S,
	 ASH_ATTR_NULLABLE, .stored = "failed_unix_s"},
	{"uuid", ASH_ATTR_UUID, "In its label", .stored = "uuid"},
	{"model", ASH_ATTR_TEXT, "The disk's model", .flags = ASH_ATTR_NULLABLE, .stored = "model"},
	{"serial", ASH_ATTR_TEXT, "The disk's serial number",
	 .flags = ASH_ATTR_NULLABLE | ASH_ATTR_FILTER, .stored = "serial"},
	{"detected_media", ASH_ATTR_CHOICE, "Null until it was opened", .flags = ASH_ATTR_NULLABLE,
	 .choices = "|ssd|hdd", .stored = "detected_media"},
	{"effective_media", ASH_ATTR_CHOICE, "The media type that applies",
	 .flags = ASH_ATTR_NULLABLE, .choices = "|ssd|hdd"},
	{"encrypted", ASH_ATTR_BOOL, "It is on dm-crypt; null until it was opened",
	 .flags = ASH_ATTR_NULLABLE},
	{"write_back", ASH_ATTR_BOOL, "The disk has a volatile cache", .stored = "write_back"},
	{"reactor", ASH_ATTR_NUMBER, "The SDS's thread that serves it", .stored = "reactor"},
	{"size_bytes", ASH_ATTR_NUMBER, "Size of the disk", ASH_UNIT_BYTES, .stored = "size"},
	{"capacity_bytes", ASH_ATTR_NUMBER, "Its part for data", ASH_UNIT_BYTES, .stored = "capacity"},
	{"cache_id", ASH_ATTR_ID, "Its SSD cache", .flags = ASH_ATTR_NULLABLE, .refers = "cache",
	 .stored = "cache.id"},
	{"cache_state", ASH_ATTR_CHOICE, "Of its share of that cache", .flags = ASH_ATTR_NULLABLE,
	 .choices = ASH_SHARE_STATES},
	{"cache_statistics", ASH_ATTR_OBJECT, "Of that share", .flags = ASH_ATTR_NULLABLE,
	 .members = ash_cache_statistics},
	{ASH_FIGURE("used_bytes", ASH_UNIT_BYTES, "used", "Data on it")},
	{ASH_FIGURE("resync_sent_bytes", ASH_UNIT_BYTES, "resync_bytes",
		    "Sent to other replicas since it was opened")},
	{"resync_compared_bytes", ASH_ATTR_NUMBER, "Examined as the source of rebuilds and rebalancing",
	 ASH_UNIT_BYTES, ASH_ATTR_NULLABLE},
	COUNT("pgs", "copies", "PGs with a replica on it"),
	COUNT("primaries", "primaries", "PGs whose primary it is"),
	{"errors", ASH_ATTR_NUMBER, "All errors in its life", .flags = ASH_ATTR_NULLABLE},
	COUNT("checksum_errors", "checksum_errors", "Blocks with a wrong checksum"),
	COUNT("medium_errors", "medium_errors", "Unreadable blocks"),
	COUNT("write_errors", "write_errors", "Failed writes"),
	COUNT("timeouts", "timeouts", "Requests that timed out"),
	COUNT("recent_errors", "recent_errors", "Errors in the last hour"),
	COUNT("repaired_blocks", "repaired", "Blocks repaired from another replica"),
	COUNT("bad_blocks", "bad_blocks", "Blocks whose contents no replica has"),
	{"wait_us", ASH_ATTR_NUMBER, "Mean I/O wait since it was opened", ASH_UNIT_US,
	 ASH_ATTR_NULLABLE},
	{0},
};

const struct ash_attr_table ash_device_table = {
	"device", "devices", "A disk of an SDS in a pool",
	&pb__device__descriptor, &pb__device_stats__descriptor, attrs};
/* clang-format on */
