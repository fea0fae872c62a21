/* SPDX-License-Identifier: MIT */
/*
 * Limits and syntax of a directory's settings. MDMs check them when they apply a command, so a
 * change needs a feature gate.
 */
#ifndef ASHLAR_COMMON_BASE_LDAP_H
#define ASHLAR_COMMON_BASE_LDAP_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/err.h"

#define ASH_LDAP_NAME_MAX 40 /* leaves room for "USER@" in a name */
#define ASH_LDAP_URLS_MAX 4
#define ASH_LDAP_URL_MAX 270
#define ASH_LDAP_DN_MAX 512
#define ASH_LDAP_ATTRIBUTE_MAX 64
#define ASH_LDAP_CA_MAX 32768

/* Each returns code 0, or ASH_E_INVALID with the field of pb.Directory. */
struct ash_error ash_ldap_check_urls(char *const *urls, size_t count);
struct ash_error ash_ldap_check_dn(const char *field, const char *dn);
struct ash_error ash_ldap_check_attribute(const char *name);
struct ash_error ash_ldap_check_certificates(const char *pem);

/* Ignores ASCII case, insignificant spaces and the form of escapes. */
bool ash_ldap_same_dn(const char *a, const char *b);

#endif
