// SPDX-License-Identifier: MIT
#include "common/tls/credentials.h"

#include <errno.h>
#include <fcntl.h>
#include <gnutls/gnutls.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "common/base/clean.h"

#define FILE_BYTES 16384
#define PEM_BEGIN "-----BEGIN "

struct ash_credentials *ash_credentials_self_signed(const struct ash_identity *subject)
{
	struct ash_credentials *c = ash_xcalloc(1, sizeof(*c));

	ash_cert_generate(subject, &c->own);
	if (ash_cert_identity(&c->own.certificate, &c->identity))
		abort();
	return c;
}

struct ash_credentials *ash_credentials_generate(void)
{
	static const struct ash_identity provisional = {.kind = ASH_ID_USER, .name = "pending"};

	return ash_credentials_self_signed(&provisional);
}

struct ash_credentials *ash_credentials_copy(const struct ash_credentials *c)
{
	return memcpy(ash_xcalloc(1, sizeof(*c)), c, sizeof(*c));
}

void ash_credentials_free(struct ash_credentials *c)
{
	if (c)
		explicit_bzero(c, sizeof(*c));
	free(c);
}

/* Sets the identity and the issuer. */
static bool validate(struct ash_credentials *c)
{
	if (ash_cert_identity(&c->own.certificate, &c->identity) || !ash_cert_matches_key(&c->own))
		return false;
	for (c->issuer = 0; c->issuer < c->authorities; c->issuer++)
		if (ash_cert_is_trusted(&c->own.certificate, &c->authority[c->issuer]))
			return true;
	return !c->authorities && !c->epoch;
}

struct ash_error ash_credentials_accept(struct ash_credentials *c, const Pb__Grant *grant)
{
	struct ash_credentials *next = ash_credentials_copy(c);
	bool valid = grant->n_authorities && grant->n_authorities <= ASH_AUTHORITIES_MAX &&
		     !ash_der_set(&next->own.certificate, grant->certificate.data,
				  grant->certificate.len);

	for (size_t i = 0; valid && i < grant->n_authorities; i++)
		valid = !ash_der_set(&next->authority[i], grant->authorities[i].data,
				     grant->authorities[i].len);
	next->authorities = grant->n_authorities;
	next->epoch = grant->epoch;
	valid = valid && validate(next);
	if (valid)
		*c = *next;
	ash_credentials_free(next);
	return valid ? ash_error_ok()
		     : ash_error_make(ASH_E_INVALID,
				      "the certificate does not match this key or the cluster CA");
}

bool ash_credentials_same_trust(const struct ash_credentials *a, const struct ash_credentials *b)
{
	bool same = a->authorities == b->authorities &&
		    ash_der_equal(&a->own.certificate, &b->own.certificate);

	for (size_t i = 0; same && i < a->authorities; i++)
		same = ash_der_equal(&a->authority[i], &b->authority[i]);
	return same;
}

const char *ash_credentials_ca_fingerprints(const struct ash_credentials *c,
					    char text[ASH_FINGERPRINTS_TEXT])
{
	*text = '\0';
	for (size_t i = 0; i < c->authorities; i++) {
		char *at = text + i * ASH_FINGERPRINT_TEXT;

		if (i)
			at[-1] = ' ';
		ash_cert_fingerprint(c->authority[i].data, c->authority[i].bytes, at);
	}
	return text;
}

/* ------------------------------------------------------------ text */

static bool parse_number(const char *text, uint64_t *ret_number)
{
	char *end;

	*ret_number = strtoull(text, &end, 10);
	return !*end;
}

/* Unknown keys are skipped, so that later releases can add some. */
static bool parse_setting(struct ash_credentials *c, const char *line)
{
	char key[16], value[80];

	if (sscanf(line, "%15[a-z] %79s", key, value) != 2)
		return true;
	if (!strcmp(key, "epoch"))
		return parse_number(value, &c->epoch);
	if (!strcmp(key, "confirmed"))
		return parse_number(value, &c->confirmed);
	if (!strcmp(key, "revision"))
		return parse_number(value, &c->revision);
	if (!strcmp(key, "phase"))
		return parse_number(value, &c->phase);
	if (!strcmp(key, "token"))
		return !ash_hex_parse(value, c->token, sizeof(c->token));
	if (!strcmp(key, "revoked"))
		return c->revoked_count < ASH_REVOKED_MAX &&
		       !ash_hex_parse(value, c->revoked[c->revoked_count++], ASH_KEY_BYTES);
	return true;
}

/* Decodes the block at *@at and moves on to the next one, or to NULL. */
static bool parse_pem(const char **at, struct ash_der *ret_der)
{
	gnutls_datum_t pem = {(uint8_t *)*at, *at ? (unsigned)strlen(*at) : 0};
	size_t bytes = sizeof(ret_der->data);

	if (!*at || gnutls_pem_base64_decode(NULL, &pem, ret_der->data, &bytes) || !bytes)
		return false;
	ret_der->bytes = (unsigned)bytes;
	*at = strstr(*at + 1, PEM_BEGIN);
	return true;
}

struct ash_credentials *ash_credentials_parse(const char *text)
{
	struct ash_credentials *c = ash_xcalloc(1, sizeof(*c));
	const char *pem = strstr(text, PEM_BEGIN);
	bool valid = pem != NULL;

	for (const char *line = text; valid && line < pem; line += strcspn(line, "\n") + 1)
		valid = parse_setting(c, line);
	valid = valid && parse_pem(&pem, &c->own.private_key) &&
		parse_pem(&pem, &c->own.certificate);
	while (valid && pem)
		valid = c->authorities < ASH_AUTHORITIES_MAX &&
			parse_pem(&pem, &c->authority[c->authorities++]);
	if (valid && validate(c))
		return c;
	ash_credentials_free(c);
	return NULL;
}

static void put_pem(FILE *out, const char *label, const struct ash_der *der)
{
	const gnutls_datum_t datum = {(uint8_t *)der->data, der->bytes};
	char pem[2 * sizeof(der->data)];
	size_t bytes = sizeof(pem);

	if (gnutls_pem_base64_encode(label, &datum, pem, &bytes))
		abort();
	fwrite(pem, 1, bytes, out);
}

char *ash_credentials_format(const struct ash_credentials *c)
{
	char hex[ASH_FINGERPRINT_TEXT], *text = ash_xcalloc(1, FILE_BYTES);
	FILE *out = fmemopen(text, FILE_BYTES, "w");

	if (!out)
		abort();
	fprintf(out, "# Ashlar %s credentials. Keep this file secret.\n",
		ash_identity_kind_name(c->identity.kind));
	fprintf(out, "epoch %" PRIu64 "\nconfirmed %" PRIu64 "\ntoken %s\n", c->epoch, c->confirmed,
		ash_hex_format(c->token, sizeof(c->token), hex));
	if (c->revision)
		fprintf(out, "revision %" PRIu64 "\nphase %" PRIu64 "\n", c->revision, c->phase);
	for (size_t i = 0; i < c->revoked_count; i++)
		fprintf(out, "revoked %s\n", ash_hex_format(c->revoked[i], ASH_KEY_BYTES, hex));
	put_pem(out, "PRIVATE KEY", &c->own.private_key);
	put_pem(out, "CERTIFICATE", &c->own.certificate);
	for (size_t i = 0; i < c->authorities; i++)
		put_pem(out, "CERTIFICATE", &c->authority[i]);
	fclose(out);
	return text;
}

/* ------------------------------------------------------------ files */

/* A daemon could link a file in its directory to another's secret, and root would save a copy
 * there. */
static int link_flag(const char *path)
{
	ash_auto_free char *copy = ash_xstrdup(path);
	struct stat dir;

	return geteuid() || (!stat(dirname(copy), &dir) && !dir.st_uid) ? 0 : O_NOFOLLOW;
}

struct ash_error ash_secret_file_read(const char *path, char *ret_text, size_t room)
{
	ash_auto_close int fd = open(path, O_RDONLY | O_CLOEXEC | link_flag(path));
	ssize_t n = fd < 0 ? -1 : 1;
	size_t bytes = 0;
	struct stat st;

	while (n > 0 && bytes < room && (n = read(fd, ret_text + bytes, room - bytes)) > 0)
		bytes += (size_t)n;
	if (n < 0 || fstat(fd, &st)) {
		int why = errno;
		/* It may have appeared since open(). One in a closed directory is missing. */
		bool missing = fd < 0 && (why == ENOENT || access(path, F_OK));

		return ash_error_make(
			missing ? ASH_E_NOT_FOUND : ASH_E_DENIED, "cannot read %.300s: %s", path,
			why == ELOOP ? "it is a link in another user's directory, or a loop"
				     : strerror(why));
	}
	if (bytes == room)
		return ash_error_make(ASH_E_INVALID, "%.300s is longer than %zu bytes", path,
				      room - 1);
	if (S_ISREG(st.st_mode) && st.st_mode & S_IROTH)
		return ash_error_make(
			ASH_E_INVALID,
			"%.300s holds a secret but is world-readable; run chmod 600 on it", path);
	ret_text[bytes] = '\0';
	return ash_error_ok();
}

struct ash_credentials *ash_credentials_load(const char *path, struct ash_error *ret_err)
{
	ash_auto_free char *text = ash_xcalloc(1, FILE_BYTES);
	struct ash_credentials *c;

	*ret_err = ash_secret_file_read(path, text, FILE_BYTES);
	if (ash_failed(ret_err))
		return NULL;
	c = ash_credentials_parse(text);
	explicit_bzero(text, FILE_BYTES);
	if (!c)
		*ret_err = ash_error_make(
			ASH_E_INVALID,
			"%.300s is damaged or is not a credentials file; restore it, or "
			"remove it and enrol or log in again",
			path);
	return c;
}

static int open_parent(const char *path)
{
	ash_auto_free char *copy = ash_xstrdup(path);

	for (char *slash = copy; *slash && (slash = strchr(slash + 1, '/'));) {
		*slash = '\0';
		mkdir(copy, 0755);
		*slash = '/';
	}
	return open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static void inherit_access(int fd, int dir, const char *path)
{
	struct stat like;
	bool replaces = !stat(path, &like);

	/* Only root can give a file away; for others it stays theirs and owner-only. */
	if ((replaces || !fstat(dir, &like)) && !fchown(fd, like.st_uid, like.st_gid) && replaces)
		fchmod(fd, like.st_mode & 0660);
}

static int replace_file(const char *path, const char *text)
{
	ash_auto_close int dir = open_parent(path);
	ash_auto_close int fd = -1;
	size_t bytes = strlen(text);
	char fresh[PATH_MAX];
	uint32_t suffix;
	int rv;

	if (dir < 0)
		return -errno;
	ash_crypto_random(&suffix, sizeof(suffix));
	if (snprintf(fresh, sizeof(fresh), "%s.%08x", path, suffix) >= (int)sizeof(fresh))
		return -ENAMETOOLONG;
	fd = open(fresh, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return -errno;
	inherit_access(fd, dir, path);
	errno = ENOSPC; /* for a short write */
	if (write(fd, text, bytes) == (ssize_t)bytes && !fsync(fd) && !rename(fresh, path) &&
	    !fsync(dir))
		return 0;
	rv = -errno;
	unlink(fresh);
	return rv;
}

struct ash_error ash_secret_file_write(const char *path, const char *text)
{
	int rv = replace_file(path, text);

	return rv ? ash_error_make(ASH_E_STATE, "cannot write %.300s: %s", path, strerror(-rv))
		  : ash_error_ok();
}

struct ash_error ash_credentials_save(const struct ash_credentials *c, const char *path)
{
	ash_auto_free char *text = ash_credentials_format(c);
	struct ash_error err = ash_secret_file_write(path, text);

	explicit_bzero(text, FILE_BYTES);
	return err;
}

const char *ash_credentials_user_path(char *path, size_t room)
{
	const char *config = secure_getenv("XDG_CONFIG_HOME"), *home = secure_getenv("HOME");

	path[0] = '\0';
	if (config && *config)
		snprintf(path, room, "%s/ashlar/" ASH_CREDENTIALS_FILE, config);
	else if (home && *home)
		snprintf(path, room, "%s/.config/ashlar/" ASH_CREDENTIALS_FILE, home);
	return *path ? path : NULL;
}
