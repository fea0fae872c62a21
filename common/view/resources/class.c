// SPDX-License-Identifier: MIT
#include "common/view/views.h"

/* clang-format off */
static const struct ash_attr fields[] = {
	{ASH_AMEND("min_iops"), ASH_GAUGE("min_iops", NULL)},
	{ASH_AMEND("weight"), ASH_GAUGE("weight", NULL)},
	{0},
};

ASH_VIEW(ash_class_view, fields, &ash_class_table, .list = ASH_LIST(map, classes), .id = "id",
	 .metric = "class", .labels = "class=$name");
/* clang-format on */
