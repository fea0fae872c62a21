// SPDX-License-Identifier: MIT
/* Lookups with failover between a directory's servers, and the changes that follow from them. */
#include "mdm/core/access/directories/directory.h"

#include <stdio.h>

#include "common/base/clean.h"
#include "common/base/ldap.h"
#include "common/base/name.h"

struct lookup {
	struct ash_list node;
	struct mdm_service *svc;
	uint64_t directory, revision;
	size_t server, tried;
	bool bound; /* some server has accepted the service account */
	char user[ASH_NAME_MAX + 1], only_url[ASH_LDAP_URL_MAX + 1];
	uint8_t password[ASH_PASSWORD_MAX_BYTES];
	size_t password_bytes;
	directory_answer done;
	void *arg;
};

static void finish(struct lookup *l, const Pb__Directory *d, const Pb__DirectoryResult *result)
{
	ash_list_remove(&l->node);
	l->done(l->svc, l->arg, d, result);
	explicit_bzero(l, sizeof(*l));
	free(l);
}

void directory_init(struct mdm_service *svc)
{
	struct svc_directories *all = ash_xcalloc(1, sizeof(*all));

	ash_list_init(&all->lookups);
	ash_list_init(&all->attempts);
	svc->access->directories = all;
}

void directory_done(struct mdm_service *svc)
{
	ash_list_each_safe(it, &svc->access->directories->lookups)
		finish(ash_container_of(it, struct lookup, node), NULL, NULL);
	free(svc->access->directories);
}

struct directory_record *directory_record(struct mdm_service *svc, const Pb__Directory *d)
{
	struct directory_record *records = svc->access->directories->records, *unused = records;

	for (struct directory_record *r = records; r < records + MDM_DIRECTORIES_MAX; r++) {
		if (r->id == d->id)
			return r;
		if (!mdm_directory(svc->st, r->id))
			unused = r;
	}
	*unused = (struct directory_record){.id = d->id};
	return unused;
}

/* ---------------------------------------------------------------- lookups */

static void on_result(void *arg, const Pb__DirectoryResult *result);

static void ask_server(struct lookup *l, const Pb__Directory *d)
{
	const Pb__Access *a = mdm_access(l->svc->st);
	Pb__DirectoryLookup q = PB__DIRECTORY_LOOKUP__INIT;

	q.directory = (Pb__Directory *)d;
	q.url = *l->only_url ? l->only_url : d->urls[l->server];
	q.user = l->user;
	q.password = (ProtobufCBinaryData){l->password_bytes, l->password};
	q.grants = ash_xcalloc(a->n_directory_grants + 1, sizeof(*q.grants));
	for (size_t i = 0; i < a->n_directory_grants; i++)
		if (a->directory_grants[i]->directory_id == d->id)
			q.grants[q.n_grants++] = a->directory_grants[i];
	l->tried++;
	l->svc->port->look_up(l->svc->port, &q, on_result, l);
	free(q.grants);
}

static void start(struct lookup *l, const Pb__Directory *d)
{
	l->revision = d->revision;
	l->server = directory_record(l->svc, d)->server % d->n_urls;
	l->tried = 0;
	l->bound = false;
	ask_server(l, d);
}

/* A failure that concerns one user's entry is not the directory's. */
static void record_result(struct lookup *l, const Pb__Directory *d,
			  const Pb__DirectoryResult *result)
{
	const Pb__DirectoryStep *last = result->steps[result->n_steps - 1];
	struct directory_record *r = directory_record(l->svc, d);

	if (result->outcome) {
		r->server = l->server;
		*r->error = '\0';
	} else if (!l->bound || !l->password_bytes) {
		snprintf(r->error, sizeof(r->error), "%.80s: %.16s: %.200s", last->url, last->name,
			 last->detail);
	}
}

static void on_result(void *arg, const Pb__DirectoryResult *result)
{
	struct lookup *l = arg;
	const Pb__Directory *d = mdm_directory(l->svc->st, l->directory);
	Pb__DirectoryResult last = *result;

	if (!d || *l->only_url)
		return finish(l, d, d ? result : NULL);
	if (d->revision != l->revision)
		return start(l, d);
	last.bound = l->bound |= result->bound;
	if (!result->outcome && l->tried < d->n_urls) {
		l->server = (l->server + 1) % d->n_urls;
		return ask_server(l, d);
	}
	record_result(l, d, &last);
	finish(l, d, &last);
}

void directory_look_up(struct mdm_service *svc, const Pb__Directory *d,
		       const struct directory_question *q, directory_answer done, void *arg)
{
	struct lookup *l = ash_xcalloc(1, sizeof(*l));

	assert(q->password.len <= sizeof(l->password));
	*l = (struct lookup){.svc = svc, .directory = d->id, .done = done, .arg = arg};
	snprintf(l->user, sizeof(l->user), "%.*s", (int)strcspn(q->user, "@"), q->user);
	snprintf(l->only_url, sizeof(l->only_url), "%s", q->only_url ?: "");
	l->password_bytes = q->password.len;
	if (q->password.len)
		memcpy(l->password, q->password.data, q->password.len);
	ash_list_push_back(&svc->access->directories->lookups, &l->node);
	start(l, d);
}

/* ---------------------------------------------------------------- shadow users */

const char *directory_refusal(const Pb__DirectoryResult *result)
{
	if (result->outcome == PB__DIRECTORY_OUTCOME__DIRECTORY_DISABLED)
		return "the account is disabled";
	if (result->outcome != PB__DIRECTORY_OUTCOME__DIRECTORY_FOUND)
		return "the directory has no such user, or several";
	return result->grant_id ? NULL : "none of the user's groups has a grant";
}

bool directory_user_is_current(const Pb__User *user, const Pb__DirectoryResult *result)
{
	return !directory_refusal(result) && user->shadow->grant_id == result->grant_id &&
	       mdm_bytes_equal(&user->shadow->entry_id, &result->entry_id);
}

void directory_propose_user(struct mdm_service *svc, const Pb__Directory *d,
			    const Pb__DirectoryResult *result, const Pb__ShadowChange *draft,
			    svc_done done, void *arg)
{
	Pb__AccessChange change = PB__ACCESS_CHANGE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__Shadow shadow = PB__SHADOW__INIT;
	Pb__ShadowChange user = *draft;

	shadow.directory_id = d->id;
	if (result && directory_refusal(result)) {
		user.reason = (char *)directory_refusal(result);
	} else if (result) {
		shadow.grant_id = result->grant_id;
		shadow.entry_id = result->entry_id;
	}
	user.shadow = &shadow;
	user.revision = d->revision;
	change.op = PB__ACCESS_OP__ACCESS_DIRECTORY_USER;
	change.directory_user = &user;
	cmd.c_case = PB__COMMAND__C_ACCESS;
	cmd.access = &change;
	svc_propose(svc, &cmd, done, arg);
}

void directory_update_user(struct mdm_service *svc, const Pb__Directory *d, const Pb__User *user,
			   const Pb__DirectoryResult *result)
{
	Pb__ShadowChange change = PB__SHADOW_CHANGE__INIT;

	change.name = user->name;
	change.user_id = user->id;
	if (svc_serves(svc) && result->outcome && !directory_user_is_current(user, result))
		directory_propose_user(svc, d, result, &change, NULL, NULL);
}
