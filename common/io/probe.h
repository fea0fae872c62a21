/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_COMMON_IO_PROBE_H
#define ASHLAR_COMMON_IO_PROBE_H

#include "common/base/err.h"

/* Creates and frees a small reactor. Fails as ash_reactor_new() would. Blocking; any thread. */
struct ash_error ash_reactor_probe(void);

#endif
