// SPDX-License-Identifier: MIT
/* ashlar security trust: adds a CA to the credentials of this host's daemons. */
#include <errno.h>
#include <glob.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/security/security.h"
#include "common/base/plural.h"
#include "common/tls/credentials.h"
#include "server/link/link.h"

const struct cli_opt cli_trust_opts[] = {
	{.name = "ca",
	 .type = CLI_TEXT,
	 .arg = "CERTIFICATE",
	 .help = "as `ashlar mdm restore --new-ca` printed it",
	 .required = true,
	 .bare = true},
	{0},
};

static bool parse_ca(const char *text, struct ash_der *ret_ca)
{
	struct ash_identity holder;

	ret_ca->bytes = (unsigned)(strlen(text) / 2);
	return ret_ca->bytes && ret_ca->bytes <= sizeof(ret_ca->data) &&
	       !ash_hex_parse(text, ret_ca->data, ret_ca->bytes) &&
	       ash_cert_is_self_signed(ret_ca) && ash_cert_identity(ret_ca, &holder);
}

/* An MDM takes its CAs from the state. The next renewal leaves a daemon only the current ones. */
static struct ash_error add_to(const char *path, const struct ash_der *ca, unsigned *count)
{
	struct ash_error err = ash_error_ok();
	struct ash_credentials *c = ash_credentials_load(path, &err);
	bool wanted = c && c->epoch && c->identity.kind != ASH_ID_MDM;

	*count += wanted;
	for (size_t i = 0; wanted && i < c->authorities; i++)
		wanted = !ash_der_equal(&c->authority[i], ca);
	if (wanted && c->authorities == ASH_AUTHORITIES_MAX) {
		err = ash_error_make(ASH_E_CAPACITY, "%.200s already trusts %d CAs; enrol it again",
				     path, ASH_AUTHORITIES_MAX);
	} else if (wanted) {
		c->authority[c->authorities++] = *ca;
		err = ash_credentials_save(c, path);
	}
	ash_credentials_free(c);
	return err;
}

/* A daemon owns its directory, so root's rights must not reach what a link there points to. */
static struct ash_error add_as_owner(const char *path, const struct ash_der *ca, unsigned *count)
{
	gid_t group = getegid();
	struct ash_error err;
	struct stat st;

	if (lstat(path, &st) || setegid(st.st_gid) || seteuid(st.st_uid))
		err = ash_error_make(ASH_E_STATE, "cannot act as the owner of %.200s: %s", path,
				     strerror(errno));
	else
		err = add_to(path, ca, count);
	if (seteuid(0) || setegid(group))
		return ash_error_make(ASH_E_INTERNAL, "cannot become root again: %s",
				      strerror(errno));
	return err;
}

struct ash_error cli_trust_ca(const char *text, unsigned *ret_count)
{
	struct ash_error err = ash_error_ok();
	glob_t found = {0};
	struct ash_der ca;

	if (!parse_ca(text, &ca))
		return ash_error_make(
			ASH_E_USAGE,
			"expected the whole certificate that `ashlar mdm restore --new-ca` printed");
	if (geteuid())
		return ash_error_make(ASH_E_DENIED, "run this command as root");
	*ret_count = 0;
	glob(SERVER_STATE_ROOT "/*/" ASH_CREDENTIALS_FILE, 0, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		struct ash_error one = add_as_owner(found.gl_pathv[i], &ca, ret_count);

		err = ash_failed(&err) ? err : one;
	}
	globfree(&found);
	return err;
}

int cli_security_trust(const struct cli_args *a)
{
	const Pb__Reply done = PB__REPLY__INIT;
	unsigned count = 0;
	struct ash_error err = cli_trust_ca(cli_text(a, "ca"), &count);
	char text[80];

	if (!ash_failed(&err) && !count)
		err = ash_error_make(ASH_E_NOT_FOUND,
				     "no daemon has credentials in " SERVER_STATE_ROOT);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	snprintf(text, sizeof(text), "the new CA is trusted by %u daemon%s", ASH_PLURAL(count));
	return cli_show_change(a, &done, text);
}
