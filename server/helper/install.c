// SPDX-License-Identifier: MIT
/*
 * Installs a release that is signed with the installed release's key, and newer. The upload comes
 * through the socket, so what is verified is a copy that only root can change.
 */
#include <errno.h>
#include <fcntl.h>
#include <gnutls/abstract.h>
#include <gnutls/crypto.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/utsname.h>
#include <time.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/host/file.h"
#include "server/helper/helper.h"
#include "server/link/manifest.h"
#include "server/link/module.h"
#include "server/link/run.h"
#include "server/link/settings.h"

#define RELEASE_FILE "/usr/lib/ashlar/release" /* "VERSION-REVISION FORMAT" */
#define KEY_FILE "/usr/lib/ashlar/release-key.pem"
#define KEY_MAX_BYTES 4096
#define KEY_BEGIN "-----BEGIN PUBLIC KEY-----"
#define UNFINISHED_FILE HELPER_STATE_DIR "/installing"
#define PIECE_BYTES 65536
#define LOCK_WAIT_S 120
#define LOCK_PAUSE_S 2

struct installed {
	struct release_version version;
	char text[48], format[8];
};

/* False unless a self-contained .deb or .rpm is installed. */
static bool read_installed(struct installed *i)
{
	FILE *f = fopen(RELEASE_FILE, "re");
	bool read = f && fscanf(f, "%47s %7s", i->text, i->format) == 2;

	if (f)
		fclose(f);
	return read && !release_version_parse(i->text, &i->version) &&
	       (!strcmp(i->format, "deb") || !strcmp(i->format, "rpm"));
}

/* The package manager can fail after it has replaced RELEASE_FILE. */
static bool is_incomplete(const struct installed *i)
{
	ash_auto_free uint8_t *version = NULL;
	size_t bytes;

	return !ash_file_read(UNFINISHED_FILE, sizeof(i->text), &version, &bytes) &&
	       bytes == strlen(i->text) && !memcmp(version, i->text, bytes);
}

void helper_describe_release(Pb__Inventory *inventory)
{
	struct installed i;
	bool packaged = read_installed(&i);
	char version[sizeof(i.text) + 16];
	struct utsname machine;

	uname(&machine);
	inventory->architecture = ash_xstrdup(machine.machine);
	/* With a suffix, an upgrade to this version pauses, even under a 0.5.0 leader, and installs
	 * it again when it is resumed. */
	snprintf(version, sizeof(version), "%s%s", packaged ? i.text : ASHLAR_VERSION,
		 packaged && is_incomplete(&i) ? "+incomplete"
		 : packaged && inventory->module && *inventory->module->failure
			 ? ASH_AGENT_NO_MODULE
			 : "");
	inventory->version = ash_xstrdup(version);
	if (packaged && !access(KEY_FILE, F_OK))
		inventory->package_format = ash_xstrdup(i.format);
}

static struct ash_error refuse(const char *why)
{
	return ash_error_make(ASH_E_DENIED, "%s", why);
}

static bool receive(int fd, void *data, size_t bytes)
{
	return recv(fd, data, bytes, MSG_WAITALL) == (ssize_t)bytes;
}

/* @pem: text that begins with a public key. */
static bool is_signed_by(const gnutls_datum_t *pem, const gnutls_datum_t *manifest,
			 const gnutls_datum_t *signature)
{
	gnutls_pubkey_t key = NULL;
	bool valid = !gnutls_pubkey_init(&key) &&
		     !gnutls_pubkey_import(key, pem, GNUTLS_X509_FMT_PEM) &&
		     gnutls_pubkey_verify_data2(key, GNUTLS_SIGN_EDDSA_ED25519, 0, manifest,
						signature) >= 0;

	gnutls_pubkey_deinit(key);
	return valid;
}

/* A release that introduces a new key has several. */
static struct ash_error verify(const gnutls_datum_t *manifest, const gnutls_datum_t *signature)
{
	ash_auto_free uint8_t *pem = NULL;
	size_t bytes;

	if (ash_file_read(KEY_FILE, KEY_MAX_BYTES, &pem, &bytes))
		return refuse("the installed release has no signing key, so releases can only be "
			      "installed by hand");
	for (uint8_t *at = pem, *end = pem + bytes;
	     (at = memmem(at, (size_t)(end - at), KEY_BEGIN, strlen(KEY_BEGIN))); at++)
		if (is_signed_by(&(gnutls_datum_t){at, (unsigned)(end - at)}, manifest, signature))
			return ash_error_ok();
	return refuse("the release is not signed with the key of the installed one");
}

static struct ash_error receive_manifest(int fd, size_t bytes, const struct installed *i,
					 struct manifest *ret_manifest)
{
	uint8_t text[MANIFEST_MAX_BYTES], signature[MANIFEST_SIGNATURE_BYTES];
	struct utsname machine;
	struct ash_error err;

	if (!receive(fd, text, bytes) || !receive(fd, signature, sizeof(signature)))
		return refuse("the release has no signature");
	err = verify(&(gnutls_datum_t){text, (unsigned)bytes},
		     &(gnutls_datum_t){signature, sizeof(signature)});
	if (!ash_failed(&err))
		err = manifest_parse(text, bytes, i->format, ret_manifest);
	if (ash_failed(&err))
		return err;
	uname(&machine);
	if (strcmp(ret_manifest->architecture, machine.machine) != 0)
		return ash_error_make(ASH_E_DENIED, "the release is for %s, and this server is %s",
				      ret_manifest->architecture, machine.machine);
	if (release_version_compare(&ret_manifest->version, &i->version) < 0)
		return ash_error_make(ASH_E_DENIED, "release %s is older than the installed %s",
				      ret_manifest->version_text, i->text);
	return err;
}

static struct ash_error receive_package(int fd, const struct manifest *m, const char *path)
{
	ash_auto_close int copy = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	uint8_t piece[PIECE_BYTES], digest[ASH_DIGEST_BYTES];
	uint64_t left = m->bytes;
	gnutls_hash_hd_t hash;
	int rv = copy < 0 ? -errno : 0;

	if (gnutls_hash_init(&hash, GNUTLS_DIG_SHA256))
		return ash_error_make(ASH_E_INTERNAL, "SHA-256 is unavailable");
	while (!rv && left && receive(fd, piece, MIN(left, sizeof(piece)))) {
		size_t bytes = MIN(left, sizeof(piece));

		gnutls_hash(hash, piece, bytes);
		rv = server_write_all(copy, piece, bytes);
		left -= bytes;
	}
	gnutls_hash_deinit(hash, digest);
	if (rv)
		return ash_error_make(ASH_E_STATE, "cannot write %s: %s", path, strerror(-rv));
	if (left || receive(fd, piece, 1) || memcmp(digest, m->sha256, sizeof(digest)) != 0)
		return refuse("the package differs from the one that was signed");
	return ash_error_ok();
}

static struct ash_error run_when_unlocked(const char *format, const char *path)
{
	const char *const dpkg[] = {
		"dpkg", "--force-confold", "--refuse-downgrade", "--install", path, NULL};
	const char *const rpm[] = {"rpm", "--upgrade", "--replacepkgs", path, NULL};
	bool deb = !strcmp(format, "deb");

	for (unsigned waited_s = 0;; waited_s += LOCK_PAUSE_S) {
		struct ash_error err = server_run_logged(deb ? dpkg : rpm, 0);

		/* Without a terminal, neither waits for another package manager. */
		if (!ash_failed(&err) ||
		    !strstr(err.message, deb ? " lock file" : "transaction lock") ||
		    waited_s >= LOCK_WAIT_S)
			return err;
		nanosleep(&(struct timespec){.tv_sec = LOCK_PAUSE_S}, NULL);
	}
}

/* Without a timeout: a package manager that is killed leaves a broken installation. */
static struct ash_error run_manager(const char *format, const char *path, const char *version)
{
	struct ash_error err = server_write_file(UNFINISHED_FILE, version, "root", 0600);

	if (ash_failed(&err))
		return err;
	err = run_when_unlocked(format, path);
	if (!ash_failed(&err))
		unlink(UNFINISHED_FILE);
	return err;
}

/* An account with write access to it or its parent could swap the verified package. */
static struct ash_error prepare_directory(void)
{
	struct ash_error err = server_make_directory(HELPER_STATE_DIR, 0700);

	if (!ash_failed(&err) && !(server_is_roots_alone(SERVER_STATE_ROOT "/.") &&
				   server_is_roots_alone(HELPER_STATE_DIR)))
		return refuse(HELPER_STATE_DIR
			      " and its parent must be directories that only root can write to");
	return err;
}

/* The package's scripts only warn if the module does not compile. */
static struct ash_error require_module(void)
{
	struct ash_error err = helper_uses_module() ? server_module_run("refresh") : ash_error_ok();

	return err.code == ASH_E_NOT_FOUND ? ash_error_ok() : err;
}

struct ash_error helper_install(int fd, size_t manifest_bytes)
{
	struct manifest m = {0};
	struct ash_error err;
	struct installed i;
	char path[64];

	if (!read_installed(&i))
		return refuse("Ashlar was not installed from the self-contained .deb or .rpm, so "
			      "releases can only be installed by hand");
	err = receive_manifest(fd, manifest_bytes, &i, &m);
	if (ash_failed(&err))
		return err;
	/* A repeat does nothing, unless it completes an installation that failed halfway. */
	if (!release_version_compare(&m.version, &i.version) && access(UNFINISHED_FILE, F_OK))
		return require_module();
	snprintf(path, sizeof(path), HELPER_STATE_DIR "/release.%s", i.format);
	err = prepare_directory();
	if (ash_failed(&err))
		return err;
	err = receive_package(fd, &m, path);
	if (!ash_failed(&err)) {
		ash_log(ASH_LOG_NOTICE, "event=installing version=%s previous=%s", m.version_text,
			i.text);
		err = run_manager(i.format, path, m.version_text);
	}
	unlink(path);
	return ash_failed(&err) ? err : require_module();
}
