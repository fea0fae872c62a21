// SPDX-License-Identifier: MIT
/* The LDAP client process: one lookup on one server. Every call may block. */
#include <errno.h>
#include <ldap.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <openldap.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <syslog.h>
#include <time.h>

#include "common/base/clean.h"
#include "common/base/role.h"
#include "mdm/shell/directory.h"
#include "proto/mgmt/directory.pb-c.h"

#define OUTCOME(name) PB__DIRECTORY_OUTCOME__DIRECTORY_##name
#define GROUP_SEARCHES_IN_FLIGHT 16
#define PROBES_MAX 32
#define PROBE_INTERVAL_MS 250
#define FILTER_BYTES 8192
#define ENTRY_DN_MAX 1024 /* escaped, it fits a filter twice */
#define VALUE_BYTES 128
#define AD_IN_CHAIN "1.2.840.113556.1.4.1941"
#define AD_ACCOUNT_DISABLED 2
#define AD_TICKS_PER_S 10000000
#define AD_EPOCH_TO_UNIX_S 11644473600
#define PERMANENT_LOCK "000001010000Z"

struct client {
	const Pb__DirectoryLookup *q;
	const Pb__Directory *d;
	LDAP *ld;
	const char *step;
	char dn[ENTRY_DN_MAX + 1], entry_id[VALUE_BYTES];
	char name[VALUE_BYTES]; /* in the entry's spelling, because memberUid is case-sensitive */
	Pb__DirectoryResult result;
};

/* ---------------------------------------------------------------- steps */

/* Concatenated protobuf messages are read as one. */
static void write_part(const Pb__DirectoryResult *part)
{
	if (shell_write_message(STDOUT_FILENO, part))
		_exit(1);
}

static void begin(struct client *c, const char *step)
{
	Pb__DirectoryResult part = PB__DIRECTORY_RESULT__INIT;

	c->step = part.running = (char *)step;
	part.bound = c->result.bound;
	write_part(&part);
}

/* Returns @ok. */
__attribute__((format(printf, 3, 4))) static bool report(struct client *c, bool ok, const char *fmt,
							 ...)
{
	Pb__DirectoryStep step = PB__DIRECTORY_STEP__INIT, *steps = &step;
	Pb__DirectoryResult part = PB__DIRECTORY_RESULT__INIT;
	char detail[640];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(detail, sizeof(detail), fmt, ap);
	va_end(ap);
	for (char *at = detail; *at; at++)
		if ((unsigned char)*at < ' ')
			*at = ' ';
	step.url = c->q->url;
	step.name = (char *)c->step;
	step.ok = ok;
	step.detail = detail;
	part.steps = &steps;
	part.n_steps = 1;
	write_part(&part);
	return ok;
}

static bool report_code(struct client *c, const char *subject, int code)
{
	char *more = NULL;

	if (code == LDAP_SUCCESS)
		return report(c, true, "%s", subject);
	if (code > 0)
		ldap_get_option(c->ld, LDAP_OPT_DIAGNOSTIC_MESSAGE, (void *)&more);
	report(c, false, "%s: %s%s%s", subject, ldap_err2string(code), more && *more ? "; " : "",
	       more ?: "");
	ldap_memfree(more);
	return false;
}

/* ---------------------------------------------------------------- the connection */

/* libldap would report every failure as "Can't contact LDAP server". */
static bool connect_socket(struct client *c, const LDAPURLDesc *url, const struct addrinfo *a)
{
	int fd = socket(a->ai_family, a->ai_socktype, 0), on = 1, err;

	if (fd < 0 || connect(fd, a->ai_addr, a->ai_addrlen)) {
		report(c, false, "%s port %d: %s", url->lud_host, url->lud_port, strerror(errno));
		if (fd >= 0)
			close(fd);
		return false;
	}
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	err = ldap_init_fd(fd, LDAP_PROTO_TCP, c->q->url, &c->ld);
	return err ? report_code(c, c->q->url, err)
		   : report(c, true, "%s port %d", url->lud_host, url->lud_port);
}

static bool set_number(struct client *c, int option, int value)
{
	return ldap_set_option(c->ld, option, &value) == LDAP_OPT_SUCCESS;
}

/* With GnuTLS, libldap ignores LDAP_OPT_X_TLS_PROTOCOL_MIN. */
static bool require_tls_1_2(struct client *c)
{
	char *package = NULL;
	bool is_gnutls;

	ldap_get_option(c->ld, LDAP_OPT_X_TLS_PACKAGE, (void *)&package);
	is_gnutls = package && !strcmp(package, "GnuTLS");
	ldap_memfree(package);
	if (is_gnutls)
		return !ldap_set_option(c->ld, LDAP_OPT_X_TLS_CIPHER_SUITE,
					"NORMAL:-VERS-TLS1.0:-VERS-TLS1.1");
	return set_number(c, LDAP_OPT_X_TLS_PROTOCOL_MIN, LDAP_OPT_X_TLS_PROTOCOL_TLS1_2);
}

static bool configure(struct client *c)
{
	ash_auto_close int ca = memfd_create("ca", 0);
	char path[40];

	snprintf(path, sizeof(path), "/proc/self/fd/%d", ca);
	return ca >= 0 && dprintf(ca, "%s\n", c->d->ca_certificates) > 0 &&
	       set_number(c, LDAP_OPT_PROTOCOL_VERSION, LDAP_VERSION3) &&
	       !ldap_set_option(c->ld, LDAP_OPT_REFERRALS, LDAP_OPT_OFF) &&
	       !ldap_set_option(c->ld, LDAP_OPT_X_TLS_CACERTFILE, path) &&
	       set_number(c, LDAP_OPT_X_TLS_REQUIRE_CERT, LDAP_OPT_X_TLS_DEMAND) &&
	       set_number(c, LDAP_OPT_X_TLS_REQUIRE_SAN, LDAP_OPT_X_TLS_TRY) &&
	       require_tls_1_2(c) && set_number(c, LDAP_OPT_X_TLS_NEWCTX, 0);
}

static bool start_tls(struct client *c, const LDAPURLDesc *url)
{
	int code;

	begin(c, "tls");
	if (!configure(c))
		return report(c, false, "the CA certificates cannot be loaded");
	code = strcmp(url->lud_scheme, "ldaps") ? ldap_start_tls_s(c->ld, NULL, NULL)
						: ldap_install_tls(c->ld);
	if (code > 0)
		return report_code(c, "StartTLS", code);
	if (code || !ldap_tls_inplace(c->ld))
		return report(c, false,
			      "the handshake failed; the server needs TLS 1.2 or later, and a "
			      "current certificate for %s from the configured CA",
			      url->lud_host);
	return report(c, true, "the certificate is valid for %s", url->lud_host);
}

/* How far a probe got; its exit status. */
enum progress { UNREACHED, CONNECTED, SECURED };

/* A process, because a TLS handshake of libldap cannot be interrupted. It sends no password. */
static pid_t start_probe(struct client *c, const LDAPURLDesc *url, const struct addrinfo *a)
{
	pid_t parent = getpid(), pid = fork();

	if (pid)
		return pid;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent || !freopen("/dev/null", "w", stdout) || !connect_socket(c, url, a))
		_exit(UNREACHED);
	_exit(start_tls(c, url) ? SECURED : CONNECTED);
}

/*
 * The first address to complete a TLS handshake, or else the one that got furthest. The probes
 * overlap, so that a silent address does not use up the timeout. All start in its first half.
 */
static const struct addrinfo *choose_address(struct client *c, const LDAPURLDesc *url,
					     const struct addrinfo *all)
{
	const struct addrinfo *addresses[PROBES_MAX] = {all}, *best = all;
	size_t count = 1, started = 0, running = 0;
	int furthest = UNREACHED, status;
	struct timespec interval = {0};
	pid_t pids[PROBES_MAX] = {0};
	sigset_t exits;

	for (const struct addrinfo *a = all->ai_next; a && count < PROBES_MAX; a = a->ai_next)
		addresses[count++] = a;
	interval.tv_nsec = MIN(PROBE_INTERVAL_MS, c->d->timeout_s * 500L / (long)count) * 1000000;
	sigemptyset(&exits);
	sigaddset(&exits, SIGCHLD);
	sigprocmask(SIG_BLOCK, &exits, NULL);
	while (furthest != SECURED && (started < count || running)) {
		if (started < count) {
			pids[started] = start_probe(c, url, addresses[started]);
			running += pids[started++] > 0;
		}
		sigtimedwait(&exits, NULL, &interval);
		for (size_t i = 0; i < started; i++) {
			if (pids[i] <= 0 || waitpid(pids[i], &status, WNOHANG) <= 0)
				continue;
			pids[i] = 0;
			running--;
			if (WIFEXITED(status) && WEXITSTATUS(status) > furthest) {
				furthest = WEXITSTATUS(status);
				best = addresses[i];
			}
		}
	}
	for (size_t i = 0; i < started; i++)
		if (pids[i] > 0 && !kill(pids[i], SIGKILL))
			waitpid(pids[i], NULL, 0);
	return best;
}

static bool connect_host(struct client *c, const LDAPURLDesc *url)
{
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *all;
	char port[12];
	bool ok;
	int err;

	begin(c, "connect");
	snprintf(port, sizeof(port), "%d", url->lud_port);
	err = getaddrinfo(url->lud_host, port, &hints, &all);
	if (err)
		return report(c, false, "%s: %s", url->lud_host, gai_strerror(err));
	ok = connect_socket(c, url, all->ai_next ? choose_address(c, url, all) : all);
	freeaddrinfo(all);
	return ok;
}

static int bind_as(struct client *c, const char *dn, ProtobufCBinaryData password)
{
	struct berval secret = {password.len, (char *)password.data};

	if (!*dn || !password.len) /* that would be an anonymous bind */
		return LDAP_INVALID_CREDENTIALS;
	return ldap_sasl_bind_s(c->ld, dn, LDAP_SASL_SIMPLE, &secret, NULL, NULL, NULL);
}

static bool open_session(struct client *c)
{
	LDAPURLDesc *url;
	bool ok;

	if (ldap_url_parse(c->q->url, &url))
		return report(c, false, "the URL is malformed");
	ok = connect_host(c, url) && start_tls(c, url);
	ldap_free_urldesc(url);
	if (!ok)
		return false;
	begin(c, "bind");
	c->result.bound = report_code(c, c->d->bind_dn, bind_as(c, c->d->bind_dn, c->d->password));
	return c->result.bound;
}

/* ---------------------------------------------------------------- the user's entry */

static char *no_attributes[] = {(char *)LDAP_NO_ATTRS, NULL};

static bool is_ad(const struct client *c)
{
	return c->d->schema == PB__DIRECTORY_SCHEMA__SCHEMA_AD;
}

/* Appends "(@left=@value)", with the value escaped. */
static void add_term(char filter[FILTER_BYTES], const char *left, const char *value)
{
	struct berval raw = {strlen(value), (char *)value}, escaped;
	size_t at = strlen(filter);

	if (ldap_bv2escaped_filter_value(&raw, &escaped))
		_exit(1);
	snprintf(filter + at, FILTER_BYTES - at, "(%s=%s)", left, escaped.bv_val ?: "");
	ber_memfree(escaped.bv_val);
}

static void close_filter(char filter[FILTER_BYTES])
{
	size_t at = strlen(filter);

	snprintf(filter + at, FILTER_BYTES - at, ")");
}

/* Copies the attribute's first value, with a NUL. Returns its length; 0 if it has none. */
static size_t read_value(struct client *c, LDAPMessage *entry, const char *attribute,
			 char ret_value[VALUE_BYTES])
{
	struct berval **values = ldap_get_values_len(c->ld, entry, attribute);
	size_t length =
		values && *values && values[0]->bv_len < VALUE_BYTES ? values[0]->bv_len : 0;

	if (length)
		memcpy(ret_value, values[0]->bv_val, length);
	ret_value[length] = '\0';
	ldap_value_free_len(values);
	return length;
}

/* Of an entry's uids, only the one that was searched for is known to be unique. */
static void read_login_name(struct client *c, LDAPMessage *entry)
{
	struct berval **values = ldap_get_values_len(c->ld, entry, "uid");
	size_t length = strlen(c->q->user);

	for (struct berval **v = values; v && *v; v++)
		if ((*v)->bv_len == length && !strncasecmp((*v)->bv_val, c->q->user, length))
			snprintf(c->name, sizeof(c->name), "%.*s", (int)length, (*v)->bv_val);
	ldap_value_free_len(values);
}

/* A lockout after wrong passwords does not count, or anybody could end a user's sessions. */
static bool is_disabled(struct client *c, LDAPMessage *entry)
{
	char text[VALUE_BYTES];
	long long expiry;

	read_value(c, entry, "userAccountControl", text);
	if (strtoll(text, NULL, 10) & AD_ACCOUNT_DISABLED)
		return true;
	read_value(c, entry, "accountExpires", text);
	expiry = strtoll(text, NULL, 10);
	if (expiry > 0 && expiry / AD_TICKS_PER_S - AD_EPOCH_TO_UNIX_S < time(NULL))
		return true;
	read_value(c, entry, "pwdAccountLockedTime", text);
	if (!strcmp(text, PERMANENT_LOCK))
		return true;
	read_value(c, entry, "nsAccountLock", text);
	return !strcasecmp(text, "true");
}

static bool read_entry(struct client *c, LDAPMessage *entry)
{
	const char *id = is_ad(c) ? "objectGUID" : "entryUUID";
	char *dn = ldap_get_dn(c->ld, entry);
	size_t length = read_value(c, entry, id, c->entry_id)
				?: read_value(c, entry, "nsUniqueId", c->entry_id);

	if (dn && strlen(dn) <= ENTRY_DN_MAX)
		memcpy(c->dn, dn, strlen(dn));
	ldap_memfree(dn);
	if (!*c->dn)
		return report(c, false, "the entry's DN is empty or too long");
	if (is_disabled(c, entry)) {
		c->result.outcome = OUTCOME(DISABLED);
		return report(c, false, "%s is disabled or has expired", c->dn);
	}
	if (!length)
		return report(c, false, "the %s of %s is not readable", id, c->dn);
	c->result.entry_id = (ProtobufCBinaryData){length, (uint8_t *)c->entry_id};
	read_login_name(c, entry);
	return report(c, true, "%s", c->dn);
}

static bool find_user(struct client *c)
{
	const char *attributes[] = {"objectGUID",
				    "entryUUID",
				    "nsUniqueId",
				    "uid",
				    "userAccountControl",
				    "accountExpires",
				    "pwdAccountLockedTime",
				    "nsAccountLock",
				    NULL};
	char filter[FILTER_BYTES] = "(&";
	LDAPMessage *found = NULL;
	int code, count;
	bool ok = false;

	begin(c, "user");
	if (is_ad(c))
		add_term(filter, "objectClass", "user");
	add_term(filter, c->d->user_attribute, c->q->user);
	close_filter(filter);
	code = ldap_search_ext_s(c->ld, c->d->base_dn, LDAP_SCOPE_SUBTREE, filter,
				 (char **)attributes, 0, NULL, NULL, NULL, 2, &found);
	count = found ? ldap_count_entries(c->ld, found) : 0;
	if (count > 1 || (!code && !count)) {
		c->result.outcome = OUTCOME(NO_USER);
		report(c, false, "%s %s=%s", count ? "several entries have" : "no entry has",
		       c->d->user_attribute, c->q->user);
	} else if (code) {
		report_code(c, c->d->base_dn, code);
	} else {
		ok = read_entry(c, ldap_first_entry(c->ld, found));
	}
	ldap_msgfree(found);
	return ok;
}

/* Without this step, a service account that has lost its access would find every user removed. */
static bool check_base(struct client *c)
{
	LDAPMessage *found = NULL;
	int code;

	begin(c, "base");
	code = ldap_search_ext_s(c->ld, c->d->base_dn, LDAP_SCOPE_BASE, NULL, no_attributes, 0,
				 NULL, NULL, NULL, 0, &found);
	if (!code && ldap_count_entries(c->ld, found) < 1)
		code = LDAP_INSUFFICIENT_ACCESS;
	ldap_msgfree(found);
	return report_code(c, c->d->base_dn, code);
}

/* ---------------------------------------------------------------- groups */

/* The server compares the DNs, by its own matching rules. */
static int ask_membership(struct client *c, const char *group, int *ret_id)
{
	char filter[FILTER_BYTES] = "(|";

	if (is_ad(c)) {
		add_term(filter, "memberOf:" AD_IN_CHAIN ":", group);
	} else {
		add_term(filter, "member", c->dn);
		add_term(filter, "uniqueMember", c->dn);
		if (!strcasecmp(c->d->user_attribute, "uid") && *c->name)
			add_term(filter, "memberUid", c->name);
	}
	close_filter(filter);
	return ldap_search_ext(c->ld, is_ad(c) ? c->dn : group, LDAP_SCOPE_BASE, filter,
			       no_attributes, 0, NULL, NULL, NULL, 0, ret_id);
}

static int read_membership(struct client *c, int id, bool *ret_member)
{
	LDAPMessage *found = NULL;
	int code = LDAP_OTHER;

	if (ldap_result(c->ld, id, LDAP_MSG_ALL, NULL, &found) <= 0)
		return LDAP_SERVER_DOWN;
	*ret_member = ldap_count_entries(c->ld, found) > 0;
	return ldap_parse_result(c->ld, found, &code, NULL, NULL, NULL, NULL, 1) ?: code;
}

/* False if a membership is unknown: a later grant must not take an earlier one's place. */
static bool find_grant(struct client *c)
{
	const Pb__DirectoryGrant *match = NULL;
	int ids[GROUP_SEARCHES_IN_FLIGHT] = {0};
	size_t sent = 0;

	begin(c, "groups");
	for (size_t i = 0; i < (match ? sent : c->q->n_grants); i++) {
		const Pb__DirectoryGrant *g = c->q->grants[i];
		size_t end = match ? sent : MIN(i + GROUP_SEARCHES_IN_FLIGHT, c->q->n_grants);
		bool member = false;
		int code = 0;

		for (; sent < end && !code; sent++)
			code = ask_membership(c, c->q->grants[sent]->group_dn,
					      &ids[sent % GROUP_SEARCHES_IN_FLIGHT]);
		code = code ?: read_membership(c, ids[i % GROUP_SEARCHES_IN_FLIGHT], &member);
		if (match)
			continue;
		if (!code) {
			match = member ? g : NULL;
			continue;
		}
		report_code(c, g->group_dn, code);
		/* Such a group has no members. */
		if (code != LDAP_NO_SUCH_OBJECT && code != LDAP_INVALID_DN_SYNTAX &&
		    code != LDAP_REFERRAL)
			return false;
	}
	c->result.grant_id = match ? match->id : 0;
	if (match)
		report(c, true, "%s grants %s", match->group_dn, ash_role_name(match->role));
	else
		report(c, false, "none of the user's groups has a grant");
	return true;
}

/* False if the server did not judge the password. */
static bool check_password(struct client *c)
{
	int code;

	if (!c->q->password.len)
		return true;
	begin(c, "password");
	code = bind_as(c, c->dn, c->q->password);
	c->result.authenticated = report_code(c, c->dn, code);
	return code >= 0 && code != LDAP_BUSY && code != LDAP_UNAVAILABLE;
}

int mdm_ldap_main(void)
{
	Pb__DirectoryLookup *q =
		shell_read_message(STDIN_FILENO, &pb__directory_lookup__descriptor);
	struct client c = {q, q ? q->directory : NULL, .step = "start",
			   .result = PB__DIRECTORY_RESULT__INIT};

	if (!c.d)
		return 2;
	prctl(PR_SET_NAME, MDM_LDAP_PROGRAM);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	alarm(2 * c.d->timeout_s + 1);	 /* if the MDM has already died */
	setpriority(PRIO_PROCESS, 0, 0); /* the MDM's is higher */
	setenv("LDAPNOINIT", "1", 1);	 /* ldap.conf must not weaken TLS or add CAs */
	/* Simple binds need no SASL plugin, and the host's may not fit the release's libsasl2. */
	setenv("SASL_PATH", "/nonexistent", 1);
	setlogmask(LOG_UPTO(LOG_INFO)); /* libsasl2 would log that missing path for each lookup */
	if (open_session(&c) && check_base(&c) &&
	    (!*q->user || (find_user(&c) && find_grant(&c) && check_password(&c))))
		c.result.outcome = OUTCOME(FOUND);
	write_part(&c.result);
	/* Closing the TLS session could block, after the result is known. */
	_exit(0);
}
