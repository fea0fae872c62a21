// SPDX-License-Identifier: MIT
#include "sds/core/base/turnstile.h"

bool (*sds_turnstile)(uint64_t pool, enum sds_job job);
