// SPDX-License-Identifier: MIT
#include "common/attr/tables/estimate.h"

/* clang-format off */
#define BYTES(name, help) {name, ASH_ATTR_NUMBER, help, ASH_UNIT_BYTES, .stored = (name)}

const struct ash_attr ash_estimate_attrs[] = {
	{"estimate", ASH_ATTR_NUMBER, "Its number, for repeating the request", .stored = "id"},
	{"done", ASH_ATTR_BOOL, "The sizes are final; until then they are 0", .stored = "done"},
	{"waiting", ASH_ATTR_TEXT, "What it waits for", .flags = ASH_ATTR_NULLABLE, .stored = "waiting"},
	{"compression", ASH_ATTR_CHOICE, "The setting that it assumes", .choices = "off|zstd",
	 .stored = "compression"},
	{"compression_level", ASH_ATTR_NUMBER, "The setting that it assumes", .stored = "compression_level"},
	{"erasure_code", ASH_ATTR_TEXT, "The setting that it assumes", .flags = ASH_ATTR_NULLABLE,
	 .stored = "erasure_code"},
	{"written_bytes", ASH_ATTR_NUMBER, "The written blocks of all volumes and snapshots, each counted once",
	 ASH_UNIT_BYTES, .stored = "data_bytes"},
	BYTES("current_bytes", "The raw space that they take now, without dead shards"),
	BYTES("predicted_bytes", "The raw space that they will take once all are cold"),
	BYTES("margin_bytes", "The sampling error of that, at 95% confidence"),
	BYTES("shard_bytes", "The part of predicted_bytes in shards"),
	BYTES("mirrored_bytes", "The rest, which stays mirrored"),
	BYTES("exempt_bytes", "The part of that in thick volumes and volumes with sealing off"),
	BYTES("current_fits_bytes", "The incompressible data that the pool holds with its present settings"),
	BYTES("predicted_fits_bytes", "The same with these settings and predicted_spare_percent"),
	{"predicted_spare_percent", ASH_ATTR_NUMBER, "The advised spare, or the pool's fixed one if that is larger",
	 ASH_UNIT_PERCENT, .stored = "predicted_spare_percent"},
	{"chunks", ASH_ATTR_NUMBER, "Chunks that would be sealed, or sealed again, if that saves space",
	 .stored = "chunks"},
	{"sampled_chunks", ASH_ATTR_NUMBER, "Those that were read; none without compression",
	 .stored = "sampled_chunks"},
	{"unreadable_chunks", ASH_ATTR_NUMBER, "Those that could not be read", .stored = "unreadable_chunks"},
	{"covered_percent", ASH_ATTR_NUMBER, "The PGs that were counted; the sizes are scaled to all",
	 ASH_UNIT_PERCENT, .stored = "covered_percent"},
	{"notes", ASH_ATTR_TEXT, "Assumptions, and obstacles to these settings", .flags = ASH_ATTR_LIST,
	 .stored = "notes"},
	{0},
};
/* clang-format on */
