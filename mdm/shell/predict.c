// SPDX-License-Identifier: MIT
#include "mdm/shell/predict.h"

#include <pthread.h>
#include <signal.h>
#include <sys/eventfd.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/pb.h"
#include "mdm/core/predictor.h"

struct shell_prediction {
	struct mdm_shell *sh;
	ev_async finished;
	pthread_t thread;
	int cancel_fd;
	unsigned life; /* of the service that asked */
	void (*done)(void *arg, const Pb__Prediction *result);
	void *arg;
	/* The thread's, while it runs. */
	Pb__QueryReply *facts;
	Pb__FailureKind kind;
	uint64_t target;
	Pb__Prediction *result;
	struct ash_error err;
};

static void *work(void *arg)
{
	struct shell_prediction *p = arg;

	p->err = mdm_predict_failure(p->facts, p->kind, p->target, p->cancel_fd, &p->result);
	ev_async_send(p->sh->loop, &p->finished);
	return NULL;
}

static void release(struct shell_prediction *p)
{
	ev_async_stop(p->sh->loop, &p->finished);
	if (p->cancel_fd >= 0)
		close(p->cancel_fd);
	ash_pb_free(p->facts);
	ash_pb_free(p->result);
	free(p->arg);
	free(p);
}

static void on_finished(struct ev_loop *loop, ev_async *watcher, int revents)
{
	struct shell_prediction *p = ash_container_of(watcher, struct shell_prediction, finished);

	pthread_join(p->thread, NULL);
	p->sh->prediction = NULL;
	if (ash_failed(&p->err))
		ash_log(ASH_LOG_WARN, "event=prediction_failed why=\"%s\"", p->err.message);
	if (p->sh->svc && p->life == p->sh->life)
		p->done(p->arg, p->result);
	release(p);
}

static void predict(struct mdm_port *port, Pb__QueryReply *facts, Pb__FailureKind kind,
		    uint64_t target, void (*done)(void *arg, const Pb__Prediction *result),
		    void *arg)
{
	struct mdm_shell *sh = port->shell;
	struct shell_prediction *p = ash_xcalloc(1, sizeof(*p));
	sigset_t all, before;

	shell_predict_stop(sh);
	*p = (struct shell_prediction){.sh = sh,
				       .cancel_fd = eventfd(0, EFD_CLOEXEC),
				       .life = sh->life,
				       .done = done,
				       .arg = arg,
				       .facts = facts,
				       .kind = kind,
				       .target = target};
	ev_async_init(&p->finished, on_finished);
	ev_async_start(sh->loop, &p->finished);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	if (p->cancel_fd >= 0 && !pthread_create(&p->thread, NULL, work, p))
		sh->prediction = p;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (sh->prediction)
		return;
	ash_log(ASH_LOG_WARN, "event=prediction_failed why=\"cannot start a thread\"");
	release(p);
}

void shell_predict_start(struct mdm_shell *sh)
{
	sh->port.predict = predict;
}

void shell_predict_stop(struct mdm_shell *sh)
{
	struct shell_prediction *p = sh->prediction;

	if (!p)
		return;
	eventfd_write(p->cancel_fd, 1);
	pthread_join(p->thread, NULL);
	sh->prediction = NULL;
	release(p);
}
