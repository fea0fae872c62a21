/* SPDX-License-Identifier: MIT */
/* Whether this process can encrypt data connections. */
#ifndef ASHLAR_COMMON_TLS_DATA_SUPPORT_H
#define ASHLAR_COMMON_TLS_DATA_SUPPORT_H

#include <stdbool.h>

/*
 * False if the host's crypto policy forbids the parameters of proto/wire/tls.h. The first call runs
 * a handshake in memory, and logs a failure. Any thread.
 */
bool ash_data_tls_supported(void);

#endif
