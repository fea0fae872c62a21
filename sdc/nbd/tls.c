// SPDX-License-Identifier: MIT
#include "sdc/nbd/tls.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/outbox.h"

#define RECORD_BYTES 16384
#define PSK_MIN_DIGITS 32
#define PRIORITY "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2"
#define PRIORITY_PSK PRIORITY ":+ECDHE-PSK:+DHE-PSK"

struct nbd_tls_config {
	gnutls_certificate_credentials_t certificates;
	gnutls_psk_server_credentials_t psk;
};

struct nbd_tls {
	gnutls_session_t session;
	int fd;
	bool established, ended;
	struct ash_outbox outbox;
	ssize_t unreported; /* bytes that were encrypted, and whose record is in @outbox */
	uint8_t *peeked;
	size_t peeked_at, peeked_end;
};

/* ------------------------------------------------------------ credentials */

static struct ash_error file_error(const char *path, const char *why)
{
	return ash_error_make(ASH_E_INVALID, "cannot use %s for TLS: %s", path, why);
}

static struct ash_error check_file(const char *path, bool secret)
{
	struct stat st;

	if (stat(path, &st) || access(path, R_OK))
		return file_error(path, strerror(errno));
	if (!S_ISREG(st.st_mode))
		return file_error(path, "not a regular file");
	if (secret && (st.st_mode & S_IRWXO))
		return file_error(path, "it is accessible to all users; run `chmod o= FILE`");
	return ash_error_ok();
}

static struct ash_error load_certificates(gnutls_certificate_credentials_t to, const char *dir)
{
	enum { CA, CERT, KEY, CRL, FILES };
	static const char *const names[] = {"ca-cert", "server-cert", "server-key", "ca-crl"};
	struct ash_error err = ash_error_ok();
	char path[FILES][PATH_MAX];
	int n;

	for (int i = 0; i < FILES; i++) {
		snprintf(path[i], sizeof(path[i]), "%s/%s.pem", dir, names[i]);
		if (i != CRL)
			err = check_file(path[i], i == KEY);
		if (ash_failed(&err))
			return err;
	}
	n = gnutls_certificate_set_x509_trust_file(to, path[CA], GNUTLS_X509_FMT_PEM);
	if (n <= 0)
		return file_error(path[CA], n ? gnutls_strerror(n) : "no PEM certificate");
	n = gnutls_certificate_set_x509_key_file(to, path[CERT], path[KEY], GNUTLS_X509_FMT_PEM);
	if (n < 0)
		return ash_error_make(ASH_E_INVALID, "cannot use %s with %s for TLS: %s",
				      path[CERT], path[KEY], gnutls_strerror(n));
	if (access(path[CRL], F_OK))
		return err;
	n = gnutls_certificate_set_x509_crl_file(to, path[CRL], GNUTLS_X509_FMT_PEM);
	return n > 0 ? err : file_error(path[CRL], n ? gnutls_strerror(n) : "no PEM CRL");
}

static bool is_psk_line(const char *line)
{
	const char *colon = strchr(line, ':');
	size_t digits = colon ? strspn(colon + 1, "0123456789abcdefABCDEF") : 0;

	return colon != line && digits >= PSK_MIN_DIGITS && digits % 2 == 0 &&
	       strcspn(colon + 1, "\n") == digits;
}

/* GnuTLS reads the file at each handshake, where a typo would look like a wrong key. */
static struct ash_error load_psk(gnutls_psk_server_credentials_t to, const char *path)
{
	struct ash_error err = check_file(path, true);
	unsigned number = 0;
	unsigned keys = 0;
	char line[1024];
	FILE *file;

	if (ash_failed(&err))
		return err;
	file = fopen(path, "re");
	if (!file)
		return file_error(path, strerror(errno));
	while (!ash_failed(&err) && fgets(line, sizeof(line), file)) {
		number++;
		if (is_psk_line(line))
			keys++;
		else if (line[0] != '\n')
			err = ash_error_make(
				ASH_E_INVALID,
				"%s:%u: expected USER:KEY with an even number of at least "
				"%d hexadecimal digits, and a Unix line ending",
				path, number, PSK_MIN_DIGITS);
	}
	fclose(file);
	if (!ash_failed(&err) && (!keys || gnutls_psk_set_server_credentials_file(to, path)))
		return file_error(path, "no keys; add one with `psktool -u USER -p FILE`");
	return err;
}

struct ash_error nbd_tls_config_load(const char *certificates, const char *psk_file,
				     struct nbd_tls_config **ret_config)
{
	struct nbd_tls_config *config = ash_xcalloc(1, sizeof(*config));
	struct ash_error err = ash_error_make(ASH_E_INTERNAL, "no memory for TLS credentials");

	if (certificates && !gnutls_certificate_allocate_credentials(&config->certificates))
		err = load_certificates(config->certificates, certificates);
	else if (psk_file && !gnutls_psk_allocate_server_credentials(&config->psk))
		err = load_psk(config->psk, psk_file);
	if (ash_failed(&err))
		nbd_tls_config_free(config);
	else
		*ret_config = config;
	return err;
}

void nbd_tls_config_free(struct nbd_tls_config *config)
{
	if (config && config->certificates)
		gnutls_certificate_free_credentials(config->certificates);
	if (config && config->psk)
		gnutls_psk_free_server_credentials(config->psk);
	free(config);
}

/* ------------------------------------------------------------ sessions */

/* GnuTLS stops sending after an end of input without close_notify, but replies may be due. */
static ssize_t pull(gnutls_transport_ptr_t arg, void *to, size_t room)
{
	struct nbd_tls *tls = arg;
	ssize_t n = recv(tls->fd, to, room, 0);

	if (n || !tls->established)
		return n;
	tls->ended = true;
	errno = EAGAIN;
	return -1;
}

static int use_credentials(gnutls_session_t session, const struct nbd_tls_config *config)
{
	static gnutls_typed_vdata_st purpose = {.type = GNUTLS_DT_KEY_PURPOSE_OID,
						.data = (unsigned char *)GNUTLS_KP_TLS_WWW_CLIENT};

	if (config->psk)
		return gnutls_credentials_set(session, GNUTLS_CRD_PSK, config->psk);
	gnutls_certificate_server_set_request(session, GNUTLS_CERT_REQUIRE);
	gnutls_session_set_verify_cert2(session, &purpose, 1, 0);
	return gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, config->certificates);
}

struct nbd_tls *nbd_tls_new(const struct nbd_tls_config *config, int fd)
{
	struct nbd_tls *tls = calloc(1, sizeof(*tls));

	if (!tls ||
	    gnutls_init(&tls->session, GNUTLS_SERVER | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL)) {
		free(tls);
		return NULL;
	}
	if (gnutls_priority_set_direct(tls->session, config->psk ? PRIORITY_PSK : PRIORITY, NULL) ||
	    use_credentials(tls->session, config)) {
		nbd_tls_free(tls);
		return NULL;
	}
	tls->fd = tls->outbox.fd = fd;
	gnutls_transport_set_ptr2(tls->session, tls, &tls->outbox);
	gnutls_transport_set_vec_push_function(tls->session, ash_outbox_push);
	gnutls_transport_set_pull_function(tls->session, pull);
	gnutls_handshake_set_timeout(tls->session, 0); /* the negotiation has a deadline */
	return tls;
}

void nbd_tls_free(struct nbd_tls *tls)
{
	if (!tls)
		return;
	if (tls->established && !tls->unreported)
		gnutls_bye(tls->session, GNUTLS_SHUT_WR);
	gnutls_deinit(tls->session);
	ash_outbox_done(&tls->outbox);
	free(tls->peeked);
	free(tls);
}

static bool would_block(ssize_t result)
{
	return result == GNUTLS_E_AGAIN || result == GNUTLS_E_INTERRUPTED;
}

enum nbd_tls_step nbd_tls_handshake(struct nbd_tls *tls, const char **ret_why)
{
	int err = gnutls_handshake(tls->session);

	tls->established = tls->outbox.keeps = !err;
	if (!err)
		return NBD_TLS_DONE;
	if (would_block(err))
		return gnutls_record_get_direction(tls->session) ? NBD_TLS_WANT_WRITE
								 : NBD_TLS_WANT_READ;
	gnutls_alert_send_appropriate(tls->session, err);
	*ret_why = gnutls_strerror(err);
	return NBD_TLS_FAILED;
}

/* Return: less than @room only if nothing more has arrived. */
static size_t receive(struct nbd_tls *tls, uint8_t *to, size_t room)
{
	size_t got = MIN(room, tls->peeked_end - tls->peeked_at);

	if (got)
		memcpy(to, tls->peeked + tls->peeked_at, got);
	tls->peeked_at += got;
	while (got < room && !tls->ended) {
		ssize_t n = gnutls_record_recv(tls->session, to + got, room - got);

		if (would_block(n))
			break;
		if (n < 0 && n != GNUTLS_E_PULL_ERROR) /* once per authenticated connection */
			ash_log(ASH_LOG_WARN, "event=nbd_tls_failed why=\"%s\"",
				gnutls_strerror((int)n));
		if (n > 0)
			got += (size_t)n;
		else
			tls->ended = true;
	}
	return got;
}

ssize_t nbd_tls_readv(struct nbd_tls *tls, const struct iovec *iov, size_t count)
{
	size_t total = 0;

	for (size_t i = 0; i < count; i++) {
		size_t got = receive(tls, iov[i].iov_base, iov[i].iov_len);

		total += got;
		if (got < iov[i].iov_len)
			break;
	}
	errno = EAGAIN;
	return total || tls->ended ? (ssize_t)total : -1;
}

ssize_t nbd_tls_peek(struct nbd_tls *tls, void *to, size_t room)
{
	size_t got = receive(tls, to, room);

	tls->peeked = memcpy(ash_xrealloc(tls->peeked, got + 1), to, got);
	tls->peeked_at = 0;
	tls->peeked_end = got;
	return (ssize_t)got;
}

bool nbd_tls_pending(const struct nbd_tls *tls)
{
	return tls->ended || tls->peeked_at < tls->peeked_end ||
	       gnutls_record_check_pending(tls->session);
}

/* Small replies share a record. */
static ssize_t send_record(struct nbd_tls *tls, const struct iovec *iov, size_t count)
{
	uint8_t record[RECORD_BYTES];
	size_t bytes = 0;

	if (count == 1 || iov->iov_len >= sizeof(record))
		return gnutls_record_send(tls->session, iov->iov_base, iov->iov_len);
	for (size_t i = 0; i < count && bytes < sizeof(record); i++) {
		size_t n = MIN(iov[i].iov_len, sizeof(record) - bytes);

		memcpy(record + bytes, iov[i].iov_base, n);
		bytes += n;
	}
	return gnutls_record_send(tls->session, record, bytes);
}

ssize_t nbd_tls_writev(struct nbd_tls *tls, const struct iovec *iov, size_t count)
{
	ssize_t n = tls->unreported ?: send_record(tls, iov, count);
	int rv = n > 0 ? ash_outbox_flush(&tls->outbox) : -EPIPE;

	if (n <= 0 && n != GNUTLS_E_PUSH_ERROR)
		ash_log(ASH_LOG_WARN, "event=nbd_tls_failed why=\"%s\"", gnutls_strerror((int)n));
	tls->unreported = rv == -EAGAIN ? n : 0;
	errno = -rv;
	return rv ? -1 : n;
}
