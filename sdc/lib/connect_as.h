/* SPDX-License-Identifier: MIT */
/* For Ashlar's own programs; the shared library does not export it. */
#ifndef ASHLAR_SDC_LIB_CONNECT_AS_H
#define ASHLAR_SDC_LIB_CONNECT_AS_H

#include "sdc/lib/ashlar.h"

struct ash_credentials;

/*
 * ash_connect() with a copy of @credentials, unless they are NULL. The client then uses neither
 * this host's credentials nor its saved MDM addresses. Credentials that trust no CA connect
 * anonymously.
 */
int ash_connect_as(const struct ash_connect_opts *opts, const struct ash_credentials *credentials,
		   struct ash_cluster **ret_cluster, char *message);

#endif
