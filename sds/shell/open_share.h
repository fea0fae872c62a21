/* SPDX-License-Identifier: MIT */
/* Opens one share of a cache SSD, which devices on several reactors use at once. */
#ifndef ASHLAR_SDS_SHELL_OPEN_SHARE_H
#define ASHLAR_SDS_SHELL_OPEN_SHARE_H

#include "sds/core/base/types.h"

/* sds_shell_ops.open_share; @shell is a struct sds_opener. Context: the reactor's thread. */
void sds_open_share(void *shell, const struct sds_share_order *order,
		    void (*done)(void *arg, int result, const struct sds_share *share), void *arg);

#endif
