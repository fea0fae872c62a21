// SPDX-License-Identifier: MIT
#include "gateway/credentials.h"
#include "common/base/user_name.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <sodium.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "common/base/clean.h"
#include "common/base/name.h"
#include "common/base/password.h"

#define KEY_DIGITS (2 * crypto_auth_KEYBYTES)

static bool is_role(const char *role)
{
	return !strcmp(role, GW_ROLE_ADMINISTRATOR) || !strcmp(role, GW_ROLE_MONITOR);
}

static const char *find_defect(json_t *file)
{
	const char *key, *name, *role, *hash;
	json_t *users, *user;

	if (json_unpack(file, "{s:s, s:o}", "token_key", &key, "users", &users) ||
	    !json_is_object(users))
		return "expected an object with token_key and users";
	if (strlen(key) != KEY_DIGITS || strspn(key, "0123456789abcdef") != KEY_DIGITS)
		return "token_key must have 64 hexadecimal digits";
	json_object_foreach(users, name, user) {
		if (ash_user_name_check(name).code ||
		    json_unpack(user, "{s:s, s:s}", "role", &role, "hash", &hash) ||
		    !is_role(role) ||
		    crypto_pwhash_str_needs_rehash(hash, 1, crypto_pwhash_MEMLIMIT_MIN) < 0)
			return "each user needs a valid name, role and Argon2 hash";
	}
	return NULL;
}

json_t *gw_credentials_load(const char *path, struct ash_error *ret_err)
{
	json_t *file = NULL;
	const char *defect;
	struct stat st;

	if (stat(path, &st) || access(path, R_OK))
		defect = errno == ENOENT ? "not found; create it with --set-user" : strerror(errno);
	else if (!S_ISREG(st.st_mode))
		defect = "not a regular file";
	else if (st.st_mode & S_IRWXO)
		defect = "accessible by all users; run chmod o= on it";
	else if (!(file = json_load_file(path, JSON_REJECT_DUPLICATES, NULL)))
		defect = "not valid JSON";
	else
		defect = find_defect(file);
	if (!defect)
		return file;
	json_decref(file);
	*ret_err = ash_error_make(ASH_E_USAGE, "credentials file %s: %s", path, defect);
	return NULL;
}

static json_t *new_file(void)
{
	unsigned char key[crypto_auth_KEYBYTES];
	char hex[KEY_DIGITS + 1];

	crypto_auth_keygen(key);
	return json_pack("{s:s, s:{}}", "token_key",
			 sodium_bin2hex(hex, sizeof(hex), key, sizeof(key)), "users");
}

static struct ash_error cannot_write(const char *path)
{
	return ash_error_make(ASH_E_STATE, "cannot write %s: %s", path, strerror(errno));
}

/* Keeps the owner and mode, so that root can edit the service's file. */
static struct ash_error save(const char *path, int dir, const json_t *file)
{
	struct ash_error err = ash_error_ok();
	char temp[PATH_MAX];
	struct stat st;
	int fd;

	snprintf(temp, sizeof(temp), "%s.XXXXXX", path);
	fd = mkostemp(temp, O_CLOEXEC);
	if (fd < 0)
		return cannot_write(path);
	if ((!stat(path, &st) &&
	     (fchown(fd, st.st_uid, st.st_gid) || fchmod(fd, st.st_mode & 0770))) ||
	    json_dumpfd(file, fd, JSON_INDENT(2)) || write(fd, "\n", 1) != 1 || fsync(fd) ||
	    rename(temp, path) || fsync(dir)) {
		err = cannot_write(path);
		unlink(temp);
	}
	close(fd);
	return err;
}

/* A NULL @hash removes the user. */
static struct ash_error update(const char *path, const char *name, const char *role,
			       const char *hash)
{
	ash_auto_free char *copy = ash_xstrdup(path);
	ash_auto_close int dir = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	json_auto_t *file = NULL;
	struct ash_error err = ash_error_make(ASH_E_INTERNAL, "out of memory");
	json_t *users;

	if (dir < 0 || flock(dir, LOCK_EX))
		return cannot_write(path);
	file = access(path, F_OK) && errno == ENOENT ? new_file() : gw_credentials_load(path, &err);
	if (!file)
		return err;
	users = json_object_get(file, "users");
	if (!role)
		role = json_string_value(json_object_get(json_object_get(users, name), "role"));
	if (hash)
		json_object_set_new(users, name,
				    json_pack("{s:s, s:s}", "role",
					      role ? role : GW_ROLE_ADMINISTRATOR, "hash", hash));
	else if (json_object_del(users, name))
		return ash_error_make(ASH_E_NOT_FOUND, "%s has no user \"%s\"", path, name);
	return save(path, dir, file);
}

struct ash_error gw_credentials_set_user(const char *path, const char *name, const char *role,
					 const char *line)
{
	const char *password = line + ash_bom_bytes(line);
	json_auto_t *utf8 = json_string(password);
	struct ash_error err = ash_user_name_check(name);
	char hash[crypto_pwhash_STRBYTES];
	size_t length = strlen(password);

	if (ash_failed(&err))
		return err;
	if (role && !is_role(role))
		return ash_error_make(ASH_E_USAGE, "--role must be Administrator or Monitor");
	if (length < GW_PASSWORD_MIN || length > GW_PASSWORD_MAX)
		return ash_error_make(ASH_E_INVALID, "the password must have %d to %d characters",
				      GW_PASSWORD_MIN, GW_PASSWORD_MAX);
	if (!utf8)
		return ash_error_make(ASH_E_INVALID, "the password is not UTF-8");
	if (ash_password_has_outer_space(password, length))
		fputs("ashlar-gateway: warning: " ASH_PASSWORD_SPACE_WARNING "\n", stderr);
	if (crypto_pwhash_str_alg(hash, password, length, crypto_pwhash_OPSLIMIT_INTERACTIVE,
				  crypto_pwhash_MEMLIMIT_INTERACTIVE, crypto_pwhash_ALG_ARGON2ID13))
		return ash_error_make(ASH_E_INTERNAL, "not enough memory to hash the password");
	return update(path, name, role, hash);
}

struct ash_error gw_credentials_remove_user(const char *path, const char *name)
{
	return update(path, name, NULL, NULL);
}
