// SPDX-License-Identifier: MIT
/* The gateway's first HTTPS certificate: self-signed, and ECDSA because browsers lack Ed25519. */
#include <arpa/inet.h>
#include <gnutls/x509.h>
#include <time.h>
#include <unistd.h>

#include "common/io/host/endpoint.h"
#include "server/helper/helper.h"
#include "server/link/settings.h"

#define KEY_FILE SERVER_GATEWAY_TLS_DIR "/key.pem"
#define DAY_S 86400L
#define LIFETIME_S (3650 * DAY_S)

static bool describe(gnutls_x509_crt_t crt, const char *name, const char *ip)
{
	uint8_t address[16], serial[16];
	unsigned address_bytes = inet_pton(AF_INET, ip, address) == 1 ? 4 : 16;
	time_t now = time(NULL);

	if (address_bytes == 16 && inet_pton(AF_INET6, ip, address) != 1)
		return false;
	ash_crypto_random(serial, sizeof(serial));
	serial[0] = (serial[0] & 0x3f) | 0x40;
	return !(gnutls_x509_crt_set_version(crt, 3) ||
		 gnutls_x509_crt_set_serial(crt, serial, sizeof(serial)) ||
		 gnutls_x509_crt_set_activation_time(crt, now - DAY_S) ||
		 gnutls_x509_crt_set_expiration_time(crt, now + LIFETIME_S) ||
		 gnutls_x509_crt_set_dn_by_oid(crt, GNUTLS_OID_X520_COMMON_NAME, 0, name,
					       (unsigned)strlen(name)) ||
		 gnutls_x509_crt_set_subject_alt_name(crt, GNUTLS_SAN_IPADDRESS, address,
						      address_bytes, GNUTLS_FSAN_APPEND) ||
		 gnutls_x509_crt_set_subject_alt_name(crt, GNUTLS_SAN_DNSNAME, name,
						      (unsigned)strlen(name), GNUTLS_FSAN_APPEND) ||
		 gnutls_x509_crt_set_basic_constraints(crt, 0, -1) ||
		 gnutls_x509_crt_set_key_purpose_oid(crt, GNUTLS_KP_TLS_WWW_SERVER, 0));
}

/* Browsers may reach the console at another address than that of the storage network. */
static bool add_console(gnutls_x509_crt_t crt, const char *console)
{
	struct ash_endpoint at;
	struct ash_error err;
	unsigned skip = *console == '[' ? 0 : 12;

	return ash_endpoint_parse_numeric(console, 443, &at, &err) ||
	       !gnutls_x509_crt_set_subject_alt_name(crt, GNUTLS_SAN_IPADDRESS, at.ip + skip,
						     16 - skip, GNUTLS_FSAN_APPEND);
}

struct ash_error helper_make_certificate(const char *name, const char *ip, const char *console,
					 const char *group)
{
	struct ash_error err = server_make_directory(SERVER_GATEWAY_TLS_DIR, 0755);
	gnutls_datum_t key_pem = {0}, crt_pem = {0};
	gnutls_x509_privkey_t key = NULL;
	gnutls_x509_crt_t crt = NULL;

	if (ash_failed(&err))
		return err;
	if (!access(SERVER_GATEWAY_CERTIFICATE, F_OK) && !access(KEY_FILE, F_OK))
		return server_give(KEY_FILE, "root", group, 0640);
	if (gnutls_x509_privkey_init(&key) || gnutls_x509_crt_init(&crt) ||
	    gnutls_x509_privkey_generate(key, GNUTLS_PK_ECDSA,
					 GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0) ||
	    gnutls_x509_crt_set_key(crt, key) || !describe(crt, name, ip) ||
	    !add_console(crt, console) ||
	    gnutls_x509_crt_sign2(crt, crt, key, GNUTLS_DIG_SHA256, 0) ||
	    gnutls_x509_privkey_export2(key, GNUTLS_X509_FMT_PEM, &key_pem) ||
	    gnutls_x509_crt_export2(crt, GNUTLS_X509_FMT_PEM, &crt_pem))
		err = ash_error_make(ASH_E_INTERNAL, "cannot create the gateway's certificate");
	if (!ash_failed(&err))
		err = server_write_file(KEY_FILE, (char *)key_pem.data, group, 0640);
	if (!ash_failed(&err))
		err = server_write_file(SERVER_GATEWAY_CERTIFICATE, (char *)crt_pem.data, "root",
					0644);
	gnutls_free(key_pem.data);
	gnutls_free(crt_pem.data);
	gnutls_x509_crt_deinit(crt);
	gnutls_x509_privkey_deinit(key);
	return err;
}
