/* SPDX-License-Identifier: MIT */
/* The turnstiles of a system test, in a file that it shares with every SDS of its cluster. */
#ifndef ASHLAR_SDS_SHELL_TURNSTILES_H
#define ASHLAR_SDS_SHELL_TURNSTILES_H

/* Sets sds_turnstile if $ASHLAR_TURNSTILES names such a file, and logs the outcome. */
void sds_turnstiles_open(void);

#endif
