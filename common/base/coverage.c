// SPDX-License-Identifier: MIT
#include "common/base/coverage.h"

void (*ash_cover_hook)(const char *mark);
