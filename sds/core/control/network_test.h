/* SPDX-License-Identifier: MIT */
/* `ashlar network test`: measures one path to a peer when the MDM asks, one test at a time. */
#ifndef ASHLAR_SDS_CORE_NETWORK_TEST_H
#define ASHLAR_SDS_CORE_NETWORK_TEST_H

#include "proto/mgmt/admin.pb-c.h"

struct sds;

/* Always reports a result to the MDM, unless the SDS stops first. */
void network_test_start(struct sds *s, const Pb__NetworkTest *request);
void network_test_stop(struct sds *s);
/* Frees without any I/O. */
void network_test_free(struct sds *s);

#endif
