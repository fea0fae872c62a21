// SPDX-License-Identifier: MIT
/*
 * Whole MDMs, each a process, whose log has grown so long that it was cut: a restart begins with
 * the snapshot, and a member that joins late is sent it.
 */
#include <dirent.h>
#include <ev.h>
#include <ftw.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/uuid.h"
#include "common/io/host/endpoint.h"
#include "common/mgmt/mgmt.h"
#include "mdm/shell/shell.h"
#include "proto/mgmt/ashlar.pb-c.h"
#include "tests/unit/mdm_shell/free_port.h"

/* More than the log keeps before it takes a snapshot, and what it leaves behind that. */
#define CHANGES 13000u
#define WINDOW 256u
/* Never reached but by a fault: to read the whole log again takes a busy machine a while. */
#define CALL_MS 300000u

struct member {
	char name[8], dir[96], client[32], raft[32];
	pid_t pid;
};

static char top[64];
static struct member mdm1 = {.name = "mdm1"}, mdm2 = {.name = "mdm2"};

/* ------------------------------------------------------------ the processes */

static void on_term(struct ev_loop *loop, ev_signal *w, int revents)
{
	mdm_shell_stop(w->data);
}

static void live(const struct member *m)
{
	struct ev_loop *loop = ev_default_loop(0);
	struct mdm_shell_opts opts = {.name = m->name, .state_dir = m->dir};
	struct mdm_shell *sh;
	struct ash_error err;
	ev_signal term;

	signal(SIGPIPE, SIG_IGN);
	if (ash_endpoint_parse_numeric(m->client, 0, &opts.listen, &err) ||
	    ash_endpoint_parse_numeric(m->raft, 0, &opts.raft, &err) ||
	    !(sh = mdm_shell_new(loop, &opts, &err))) {
		fprintf(stderr, "%s: %s\n", m->name, err.message);
		exit(1);
	}
	ev_signal_init(&term, on_term, SIGTERM);
	term.data = sh;
	ev_signal_start(loop, &term);
	ev_run(loop, 0);
	if (mdm_shell_failed(sh))
		exit(4);
	mdm_shell_free(sh);
	exit(0);
}

static void start(struct member *m)
{
	fflush(NULL);
	m->pid = fork();
	assert_true(m->pid >= 0);
	if (m->pid == 0)
		live(m);
}

static void stop(struct member *m)
{
	int status = -1;

	kill(m->pid, SIGTERM);
	assert_int_equal(waitpid(m->pid, &status, 0), m->pid);
	m->pid = 0;
	if (status)
		fail_msg("%s ended with status %#x", m->name, status);
}

static void free_address(char text[32])
{
	snprintf(text, 32, "127.0.0.1:%u", free_port());
}

static int set_up(void **state)
{
	struct member *all[] = {&mdm1, &mdm2};

	snprintf(top, sizeof(top),
		 "/tmp/ashlar-snapshot-XX"
		 "XX"
		 "XX");
	if (!mkdtemp(top))
		return -1;
	for (int i = 0; i < 2; i++) {
		snprintf(all[i]->dir, sizeof(all[i]->dir), "%.63s/%.7s", top, all[i]->name);
		free_address(all[i]->client);
		free_address(all[i]->raft);
	}
	return 0;
}

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *ftw)
{
	return remove(path);
}

static int tear_down(void **state)
{
	if (mdm1.pid > 0)
		kill(mdm1.pid, SIGKILL);
	if (mdm2.pid > 0)
		kill(mdm2.pid, SIGKILL);
	return nftw(top, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

/* ------------------------------------------------------------ requests */

static struct ash_mgmt_opts opts_of(const struct member *m)
{
	struct ash_mgmt_opts opts = {.mdms = m ? m->client : NULL, .role = "cli", .name = "test"};
	static char both[80];

	if (!m) {
		snprintf(both, sizeof(both), "%s,%s", mdm1.client, mdm2.client);
		opts.mdms = both;
	}
	return opts;
}

/* @m: who shall answer, NULL: whoever leads. Free the reply. */
static Pb__Reply *ask(const struct member *m, Pb__Request *req)
{
	struct ash_mgmt_opts opts = opts_of(m);
	struct ash_error err = {0};
	Pb__Reply *reply = ash_mgmt_call_sync(&opts, req, m != NULL, CALL_MS, &err);

	if (!reply)
		fail_msg("%s", err.message);
	return reply;
}

/* Return: id of what was made. */
static uint64_t admin(const struct member *m, Pb__Command *cmd)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Admin body = PB__ADMIN__INIT;
	Pb__Reply *reply;
	uint64_t id;

	body.command = cmd;
	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &body;
	reply = ask(m, &req);
	assert_int_equal(reply->r_case, PB__REPLY__R_ADMIN);
	id = reply->admin->id;
	pb__reply__free_unpacked(reply, NULL);
	return id;
}

static void create_system(void)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdSystemCreate c = PB__CMD_SYSTEM_CREATE__INIT;
	Pb__MdmMember m = PB__MDM_MEMBER__INIT, *list[] = {&m};
	uint8_t uuid[16] = {1};

	m.id = 1;
	m.name = mdm1.name;
	m.client_address = mdm1.client;
	m.raft_address = mdm1.raft;
	c.uuid = (ProtobufCBinaryData){16, uuid};
	c.name = (char *)"long";
	c.mdms = list;
	c.n_mdms = 1;
	cmd.c_case = PB__COMMAND__C_SYSTEM_CREATE;
	cmd.system_create = &c;
	admin(&mdm1, &cmd);
}

static Pb__Reply *ask_map(const struct member *m)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;
	Pb__Reply *reply;

	query.what = (char *)"map";
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &query;
	reply = ask(m, &req);
	assert_int_equal(reply->r_case, PB__REPLY__R_QUERY);
	return reply;
}

/* An answer to its creation means that the list is taken; the leader makes the system after that.
 */
static void await_system(void)
{
	for (unsigned ms = 0; ms < CALL_MS; ms += 10) {
		Pb__Reply *reply = ask_map(&mdm1);
		bool there = reply->query->map->system != NULL;

		pb__reply__free_unpacked(reply, NULL);
		if (there)
			return;
		poll(NULL, 0, 10);
	}
	fail_msg("no leader has made the system");
}

static uint64_t add_domain(const char *name)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdDomainAdd c = PB__CMD_DOMAIN_ADD__INIT;

	c.name = (char *)name;
	cmd.c_case = PB__COMMAND__C_DOMAIN_ADD;
	cmd.domain_add = &c;
	return admin(NULL, &cmd);
}

static void change_members(const struct member *m, const char *op, const struct member *subject)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__MdmChange c = PB__MDM_CHANGE__INIT;
	Pb__MdmMember member = PB__MDM_MEMBER__INIT;

	member.id = 1000000;
	member.name = (char *)subject->name;
	member.client_address = (char *)subject->client;
	member.raft_address = (char *)subject->raft;
	c.op = (char *)op;
	c.member = &member;
	req.r_case = PB__REQUEST__R_MDM_CHANGE;
	req.mdm_change = &c;
	pb__reply__free_unpacked(ask(m, &req), NULL);
}

/* The domain's name, which was changed with every entry of the log. */
static void expect_domain(const struct member *m, const char *name)
{
	Pb__Reply *reply = ask_map(m);

	assert_int_equal(reply->query->map->n_domains, 1);
	assert_string_equal(reply->query->map->domains[0]->name, name);
	pb__reply__free_unpacked(reply, NULL);
}

/* ------------------------------------------------------------ many changes */

struct burst {
	struct ev_loop *loop;
	struct ash_ctl *ctl;
	uint64_t domain;
	unsigned begun, done;
};

static void on_changed(void *arg, int result, const Pb__Reply *reply);

static void change_one(struct burst *b)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Admin body = PB__ADMIN__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdRename c = PB__CMD_RENAME__INIT;
	char next[16];

	snprintf(next, sizeof(next), "d%u", ++b->begun);
	c.kind = PB__KIND__KIND_DOMAIN;
	c.id = b->domain;
	c.name = next;
	cmd.c_case = PB__COMMAND__C_RENAME;
	cmd.rename = &c;
	body.command = &cmd;
	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &body;
	b->ctl->ops->call(b->ctl, &req, CALL_MS, on_changed, b);
}

static void on_changed(void *arg, int result, const Pb__Reply *reply)
{
	struct burst *b = arg;

	if (result || reply->error)
		fail_msg("change %u: %d %s", b->done, result, result ? "" : reply->error->message);
	b->done++;
	if (b->begun < CHANGES)
		change_one(b);
	if (b->done == CHANGES)
		ev_break(b->loop, EVBREAK_ALL);
}

static void make_changes(uint64_t domain)
{
	struct ash_mgmt_opts opts = opts_of(&mdm1);
	struct burst b = {.loop = ev_loop_new(EVFLAG_AUTO), .domain = domain};
	struct ash_error err;
	struct ash_mgmt *mgmt = ash_mgmt_new(b.loop, &opts, &err);

	assert_non_null(mgmt);
	b.ctl = ash_mgmt_ctl(mgmt);
	for (unsigned i = 0; i < WINDOW; i++)
		change_one(&b);
	ev_run(b.loop, 0);
	assert_int_equal(b.done, CHANGES);
	ash_mgmt_free(mgmt);
	ev_loop_destroy(b.loop);
}

/* ------------------------------------------------------------ the test */

/* There is a snapshot, and the log does not begin with its first entry any more. */
static void expect_cut(const struct member *m)
{
	bool snapshot = false;
	struct dirent *e;
	char path[128];
	DIR *dir;

	snprintf(path, sizeof(path), "%s/raft", m->dir);
	dir = opendir(path);
	assert_non_null(dir);
	while ((e = readdir(dir))) {
		snapshot |= !strncmp(e->d_name, "snapshot-", 9);
		assert_int_not_equal(strncmp(e->d_name, "0000000000000001-", 17), 0);
	}
	closedir(dir);
	assert_true(snapshot);
}

static void a_log_that_was_cut_is_enough(void **state)
{
	char last[16];

	snprintf(last, sizeof(last), "d%u", CHANGES);
	start(&mdm1);
	create_system();
	await_system();
	make_changes(add_domain("d0"));
	expect_domain(&mdm1, last);
	stop(&mdm1);
	expect_cut(&mdm1);
	start(&mdm1);
	expect_domain(NULL, last);

	start(&mdm2);
	change_members(NULL, "add", &mdm2);
	change_members(NULL, "transfer", &mdm2);
	expect_domain(&mdm2, last);
	expect_domain(NULL, last);
	stop(&mdm1);
	stop(&mdm2);
	expect_cut(&mdm2);
	start(&mdm2);
	start(&mdm1);
	expect_domain(NULL, last);
	stop(&mdm2);
	stop(&mdm1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_log_that_was_cut_is_enough, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
