// SPDX-License-Identifier: MIT
#include "common/base/ldap.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define DIGITS "0123456789"
#define KEY_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" DIGITS "-."
#define DN_SEPARATORS ",+="

/* What follows a host name, an IPv4 address or an IPv6 address in brackets; else NULL. */
static const char *after_host(const char *text)
{
	size_t length = strspn(text, KEY_CHARS "_");

	if (*text != '[')
		return length ? text + length : NULL;
	length = strspn(++text, DIGITS "abcdefABCDEF:.");
	return length && text[length] == ']' ? text + length + 1 : NULL;
}

static bool is_url(const char *url)
{
	const char *rest;

	if (strlen(url) > ASH_LDAP_URL_MAX ||
	    (strncmp(url, "ldaps://", 8) != 0 && strncmp(url, "ldap://", 7) != 0))
		return false;
	rest = after_host(strchr(url, '/') + 2);
	if (rest && *rest == ':') {
		unsigned long port = strtoul(++rest, NULL, 10);

		rest = port && port <= 65535 ? rest + strspn(rest, DIGITS) : NULL;
	}
	return rest && (!*rest || !strcmp(rest, "/"));
}

struct ash_error ash_ldap_check_urls(char *const *urls, size_t count)
{
	if (!count || count > ASH_LDAP_URLS_MAX)
		return ash_error_invalid("urls", "a directory has 1 to %d URLs", ASH_LDAP_URLS_MAX);
	for (size_t i = 0; i < count; i++)
		if (!is_url(urls[i]))
			return ash_error_invalid("urls",
						 "\"%.100s\" is neither ldaps://HOST[:PORT] nor, "
						 "for StartTLS, ldap://HOST[:PORT]",
						 urls[i]);
	return ash_error_ok();
}

/* The server checks the rest. */
struct ash_error ash_ldap_check_dn(const char *field, const char *dn)
{
	size_t key = strspn(dn, KEY_CHARS);
	bool valid = key && dn[key] == '=' && dn[key + 1] && strlen(dn) <= ASH_LDAP_DN_MAX;

	for (const char *c = dn; *c; c++)
		valid &= (unsigned char)*c >= ' ';
	if (valid)
		return ash_error_ok();
	return ash_error_invalid(field,
				 "\"%.100s\" is not a distinguished name of up to %d bytes, such "
				 "as cn=storage,dc=example,dc=com",
				 dn, ASH_LDAP_DN_MAX);
}

/* Consumes one character of a DN. Returns it in lower case, or negated if it ends a value. */
static int next_of_dn(const char **dn)
{
	const char *at = *dn + strspn(*dn, " ");
	int c = (unsigned char)*at;

	if (!c)
		return 0;
	if (strchr(DN_SEPARATORS, c)) {
		*dn = at + 1 + strspn(at + 1, " ");
		return c == '=' ? c : -c;
	}
	if (at > *dn) {
		*dn = at;
		return ' ';
	}
	if (c == '\\' && isxdigit((unsigned char)at[1]) && isxdigit((unsigned char)at[2])) {
		c = (int)strtol((char[]){at[1], at[2], '\0'}, NULL, 16);
		at += 2;
	} else if (c == '\\' && at[1]) {
		c = (unsigned char)*++at;
	}
	*dn = at + 1;
	return tolower(c);
}

bool ash_ldap_same_dn(const char *a, const char *b)
{
	while (a[strspn(a, " ")] || b[strspn(b, " ")])
		if (next_of_dn(&a) != next_of_dn(&b))
			return false;
	return true;
}

struct ash_error ash_ldap_check_attribute(const char *name)
{
	if (*name && !name[strspn(name, KEY_CHARS)] && strlen(name) <= ASH_LDAP_ATTRIBUTE_MAX)
		return ash_error_ok();
	return ash_error_invalid("user_attribute", "\"%.100s\" is not an attribute name", name);
}

struct ash_error ash_ldap_check_certificates(const char *pem)
{
	const char *begin = strstr(pem, "-----BEGIN CERTIFICATE-----");

	if (strstr(pem, "PRIVATE KEY-----"))
		return ash_error_invalid("ca_certificates",
					 "the CA certificates include a private key; remove it");
	if (begin && strstr(begin, "-----END CERTIFICATE-----") && strlen(pem) <= ASH_LDAP_CA_MAX)
		return ash_error_ok();
	return ash_error_invalid("ca_certificates",
				 "the CA certificates must be in PEM (Base-64) format, and have at "
				 "most %d bytes",
				 ASH_LDAP_CA_MAX);
}
