/* SPDX-License-Identifier: MIT */
/* Requests about LDAP directories. Their changes are a pb.AccessChange. */
#ifndef ASHLAR_MDM_CORE_SVC_DIRECTORY_H
#define ASHLAR_MDM_CORE_SVC_DIRECTORY_H

#include "mdm/core/access/directories/directory.h"

/* Sets the id of a grant's directory, and the names for its audit record. */
void svc_directory_resolve(const struct mdm_state *st, Pb__AccessChange *change);
/* Adds the directories, without their passwords, and the grants. */
void svc_directory_list(struct mdm_service *svc, Pb__Access *out);
/* Asks all of the directory's servers at once. */
void svc_directory_test(struct mdm_session *s, uint64_t id, const Pb__DirectoryTest *r);

#endif
