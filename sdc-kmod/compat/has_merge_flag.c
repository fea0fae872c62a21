// SPDX-License-Identifier: GPL-2.0-only
/* A driver has to ask for request merging. */
#include <linux/blk-mq.h>

const unsigned int probe = BLK_MQ_F_SHOULD_MERGE;
