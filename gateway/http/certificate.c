// SPDX-License-Identifier: MIT
#include "gateway/http/certificate.h"

#include <gnutls/x509.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/base/clean.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/io/host/file.h"
#include "common/mgmt/machine.h"

#define DAY_S 86400ll
#define WARN_S (30 * DAY_S)
#define CHAIN_MAX_BYTES (1U << 20)

void gw_certificate_init(struct gw_certificate *cert, const char *path, const char *pem)
{
	const gnutls_datum_t text = {(uint8_t *)pem, (unsigned)strlen(pem)};
	gnutls_x509_crt_t *chain;
	unsigned length;

	*cert = (struct gw_certificate){.path = path, .expires_unix_s = INT64_MAX};
	if (gnutls_x509_crt_list_import2(&chain, &length, &text, GNUTLS_X509_FMT_PEM, 0) < 0)
		return;
	for (unsigned i = 0; i < length; i++) {
		int64_t starts = gnutls_x509_crt_get_activation_time(chain[i]);
		int64_t expires = gnutls_x509_crt_get_expiration_time(chain[i]);

		cert->starts_unix_s = MAX(cert->starts_unix_s, starts);
		cert->expires_unix_s = MIN(cert->expires_unix_s, MAX(expires, 0));
		gnutls_x509_crt_deinit(chain[i]);
	}
	gnutls_free(chain);
}

void gw_certificate_announce(const char *path)
{
	ash_auto_free uint8_t *data = NULL;
	ash_auto_free char *pem = NULL;
	struct gw_certificate cert;
	struct stat st;
	size_t bytes;

	/* A pipe can be read only once, by the HTTP server. */
	if (!path || stat(path, &st) || !S_ISREG(st.st_mode) ||
	    ash_file_read(path, CHAIN_MAX_BYTES, &data, &bytes) || !bytes)
		return;
	pem = memcpy(ash_xcalloc(1, bytes + 1), data, bytes);
	gw_certificate_init(&cert, path, pem);
	ash_machine_set_certificate((uint64_t)cert.expires_unix_s);
}

static void warn(struct gw_certificate *cert, const char *event, time_t when)
{
	char date[32] = "";
	struct tm tm;

	if (gmtime_r(&when, &tm))
		strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%SZ", &tm);
	ash_log(ASH_LOG_WARN,
		"event=%s file=%s date=%s note=\"check this host's clock, or replace the "
		"certificate and restart the gateway\"",
		event, cert->path, date);
	cert->next_check_ns = ash_clock_ns() + DAY_S * 1000000000;
}

void gw_certificate_check(struct gw_certificate *cert)
{
	int64_t now = time(NULL);

	if (!cert->path || ash_clock_ns() < cert->next_check_ns)
		return;
	if (now > cert->expires_unix_s)
		warn(cert, "certificate_expired", cert->expires_unix_s);
	else if (now < cert->starts_unix_s)
		warn(cert, "certificate_not_yet_valid", cert->starts_unix_s);
	else if (now + WARN_S > cert->expires_unix_s)
		warn(cert, "certificate_expires_soon", cert->expires_unix_s);
}
