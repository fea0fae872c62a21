/* SPDX-License-Identifier: MIT */
/*
 * The iSCSI target (RFC 7143), with error recovery level 0 and one connection per session. Nodes
 * redirect logins to the volume's owner.
 */
#ifndef ASHLAR_SDT_CORE_ISCSI_ISCSI_H
#define ASHLAR_SDT_CORE_ISCSI_ISCSI_H

#include "sdt/core/node/conn.h"

extern const struct sdt_protocol sdt_iscsi;

#endif
