// SPDX-License-Identifier: MIT
/* Join tokens, credentials files, certificates, grants, recovery keys and backups, and a TLS
 * handshake. */
#include <errno.h>
#include <sys/socket.h>

#include "common/base/clean.h"
#include "common/io/control/ctl_stream.h"
#include "common/tls/mdm_backup.h"
#include "common/tls/tls.h"
#include "common/tls/token.h"
#include "tests/fuzz/fuzz.h"

static void check_token(const char *text)
{
	char first[ASH_TOKEN_TEXT], second[ASH_TOKEN_TEXT];
	struct ash_token token;

	if (ash_token_parse(text, &token))
		return;
	FUZZ_CHECK(!ash_token_parse(ash_token_format(&token, first), &token));
	FUZZ_CHECK(!strcmp(first, ash_token_format(&token, second)));
}

static void check_file(const char *text)
{
	struct ash_credentials *c = ash_credentials_parse(text);
	ash_auto_free char *written = c ? ash_credentials_format(c) : NULL;
	struct ash_credentials *again = c ? ash_credentials_parse(written) : NULL;

	FUZZ_CHECK(!c ||
		   (again && ash_credentials_same_trust(c, again) && c->epoch == again->epoch));
	ash_credentials_free(c);
	ash_credentials_free(again);
}

static void check_spliced(const struct ash_credentials *own, const char *text)
{
	ash_auto_free char *valid = ash_credentials_format(own);
	ash_auto_free char *spliced = NULL;
	int head = (int)strcspn(text, "-");

	FUZZ_CHECK(asprintf(&spliced, "%.*s%s%s", head, text, strchr(valid, '-'), text + head) > 0);
	check_file(spliced);
}

/* No input can know the key of @own. */
static void check_certificate(struct ash_credentials *own, const uint8_t *data, size_t size)
{
	Pb__Grant *grant = (Pb__Grant *)ash_ctl_unpack(&pb__grant__descriptor, data, size);
	struct ash_identity identity;
	struct ash_der cert;

	FUZZ_CHECK(!grant || ash_credentials_accept(own, grant).code == ASH_E_INVALID);
	pb__grant__free_unpacked(grant, NULL);
	if (ash_der_set(&cert, data, size) || ash_cert_identity(&cert, &identity))
		return;
	FUZZ_CHECK(identity.kind && memchr(identity.name, 0, sizeof(identity.name)));
	FUZZ_CHECK(!ash_cert_is_trusted(&own->own.certificate, &cert));
}

/* The input gets a valid checksum, but cannot have the tag of the cipher. */
static void check_backup(const uint8_t *data, size_t size)
{
	static const char magic[8] = {'A', 'S', 'H', 'M', 'D', 'M', 'B', '1'};
	const size_t prefix = sizeof(magic) + ASH_DIGEST_BYTES;
	ash_auto_free uint8_t *bytes = memcpy(ash_xcalloc(1, prefix + size), magic, sizeof(magic));
	struct ash_recovery_key key = {{0}};
	ProtobufCBinaryData trailer;
	Pb__MdmBackupFile *file;

	ash_recovery_key_parse((const char *)data, size, &key);
	memcpy(bytes + prefix, data, size);
	ash_crypto_sha256(data, size, bytes + sizeof(magic));
	file = ash_mdm_backup_unpack(bytes, prefix + size);
	FUZZ_CHECK(!file || ash_mdm_backup_decrypt(file, &key, &trailer).code);
	pb__mdm_backup_file__free_unpacked(file, NULL);
}

static void check_handshake(const struct ash_credentials *own, const uint8_t *data, size_t size)
{
	struct ash_identity peer;
	struct ash_tls *tls;
	int fds[2];

	FUZZ_CHECK(!socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds));
	FUZZ_CHECK(write(fds[1], data, size) > 0);
	tls = ash_tls_new(fds[0], true, own);
	FUZZ_CHECK(tls && ash_tls_handshake(tls) < 0 && ash_tls_verify(tls, own, &peer) < 0);
	ash_tls_free(tls);
	close(fds[0]);
	close(fds[1]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct ash_credentials *own;
	ash_auto_free char *text = ash_xcalloc(1, size + 1);

	if (!own)
		own = ash_credentials_generate();
	memcpy(text, data, size);
	check_token(text);
	check_file(text);
	/* The corpus holds no private key, so each input is also tried around a fresh one. */
	check_spliced(own, text);
	check_certificate(own, data, size);
	check_backup(data, size);
	if (size && data[0] == ASH_TLS_FIRST_BYTE)
		check_handshake(own, data, size);
	return 0;
}
