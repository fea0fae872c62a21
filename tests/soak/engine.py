# SPDX-License-Identifier: MIT
"""Runs random actions against a secure dev cluster. The modules in features/ register them.

An action changes the cluster through `Soak.ashlar()` or a `Disk`, and then changes the model in the same way. A fault
is an action that calls `Soak.begin()`, and stays active for a random number of later actions. A checkpoint ends all
faults and runs every check. Each action draws from a generator seeded with the run's seed and the step number.
"""
import collections
import contextlib
import dataclasses
import functools
import importlib
import json
import pathlib
import random
import re
import subprocess
import threading
import time

from lib.cluster import DevCluster
from lib.wait import poll
from model import Model

SHAPE = ("--secure", "--sds", "4", "--pgs", "64", "--device-size", "256MiB", "--spare", "26%", "--gateway",
         "--targets", "2", "--nvme-tls", "--sdr", "1", "--servers")
HANG_S = 120
STEPS_PER_CHECKPOINT = 150
CHECKPOINTS_PER_CLEANUP = 4
PREFERENCE, OVERTIME_PREFERENCE = 4, 400  # added to the weight of an action that has not completed
SLOW_S = 30  # the summary lists the steps that took longer
UNKNOWN_OUTCOME = "connection lost before the answer|the change may still take effect"
ALREADY_DONE = "already|is not mapped|there is no |no deleted volume"


class Violation(AssertionError):
    """`check` is one of data, space, hang, refusal, state and crash."""

    def __init__(self, check, text):
        super().__init__(f"{check}: {text}")
        self.check = check


class Refused(Exception):
    """A refusal that the model allows. It ends the action, so the model stays as it was."""


@dataclasses.dataclass
class Action:
    name: str
    run: collections.abc.Callable
    weight: float
    when: collections.abc.Callable
    fault: bool
    meets: tuple[str, ...]


@dataclasses.dataclass
class Fault:
    end: collections.abc.Callable
    last_step: int
    reported: tuple[str, ...]  # status must show one of these health reasons while the fault is active


ACTIONS = []
HOOKS = collections.defaultdict(list)


def action(weight=1, when=lambda soak: True, fault=False, meets=()):
    """Registers f(soak). `when(soak)` says whether it is possible now.

    `meets` names faults that most other actions never touch. During those, this one is five times as likely.
    """
    def register(function):
        name = f"{function.__module__.rpartition('.')[2]}.{function.__name__}"
        ACTIONS.append(Action(name, function, weight, when, fault, meets))
        return function
    return register


def hook(moment):
    def register(function):
        HOOKS[moment].append(function)
        return function
    return register


setup = hook("setup")  # once, on the new cluster
watch = hook("watch")  # after each action, during any fault
check = hook("check")  # at each checkpoint, without faults and with every replica in sync
cleanup = hook("cleanup")  # removes what the feature has created; the model's volumes are deleted afterwards
check_empty = hook("check_empty")  # after the cleanup


@functools.cache
def help_text(*command):
    return subprocess.run([*command, "--help"], capture_output=True, text=True, check=True).stdout


def feature_names():
    return sorted(path.stem for path in pathlib.Path(__file__).with_name("features").glob("*.py"))


class Soak:
    def __init__(self, directory, seed, without=(), hang_s=HANG_S):
        """`without` names features whose actions are never chosen."""
        for name in feature_names():
            importlib.import_module(f"features.{name}")
        self.actions = [a for a in ACTIONS if a.name.partition(".")[0] not in without]
        self.dir, self.seed, self.hang_s = pathlib.Path(directory), seed, hang_s
        self.dir.mkdir(parents=True, exist_ok=True)
        self.log_file = (self.dir / "actions.log").open("w", buffering=1)
        self.began, self.steps = time.monotonic(), 0
        self.rng = random.Random(seed)
        self.model = Model()
        self.state = {}  # for the features, each under its own name
        self.faults = {}  # active ones, by name
        self.down = set()  # daemons that were stopped on purpose
        self.launch_context = {}  # by daemon: a function that returns the context manager in which to start it
        self.completed, self.refused = collections.Counter(), collections.Counter()
        self.preference = PREFERENCE
        self.messages = []  # refusals and health reasons whose advice has yet to be followed
        self.lasting = set()  # health reasons that outlast their fault
        self.notes = set()  # for the summary
        self.servers = contextlib.ExitStack()  # other programs that the features run until the end
        self.cluster = DevCluster(self.dir / "cluster", *SHAPE)
        self.clusters = [self.cluster]

    def close(self):
        for cluster in self.clusters:
            cluster.down()
        self.servers.close()
        self.log_file.close()

    def log(self, text):
        clock = time.strftime("%H:%M:%S", time.gmtime())
        print(f"{clock} {time.monotonic() - self.began:8.2f} {self.steps:5} {text}", file=self.log_file)

    # ---- commands

    def attempt(self, *args, env=None, stdin=""):
        """Runs `ashlar`, with --json and --timeout if the command has them. Returns the process."""
        args = list(map(str, args))
        program = f"{self.cluster.bin}/ashlar"
        usage = help_text(program, *(word for word in args[:2] if not word.startswith("-")))
        general = ["--json"] if "  --json" in usage else []
        if args[:2] == ["volume", "create"] and "--pool" not in args:  # at times there is a second pool
            general += ["--pool", "pool1"]
        if "  --timeout" in usage and "--timeout" not in args:
            general += ["--timeout", str(self.hang_s)]
        try:
            return subprocess.run([program, *args, *general], input=stdin, text=True, capture_output=True,
                                  env=self.cluster.env | (env or {}), timeout=self.hang_s + 10)
        except subprocess.TimeoutExpired:
            raise Violation("hang", f"ashlar {' '.join(args)}") from None

    def query(self, *args):
        """For a command that changes nothing and is never refused. It is not logged."""
        return self.result(self.attempt(*args))

    def ashlar(self, *args, refusals=None, took_effect=None, **how):
        """Returns the JSON of a command that must succeed.

        `refusals` maps a fault's name to a pattern for the refusal that it justifies while it is active.
        If an MDM fault leaves the outcome unknown, the command is repeated, and {} may be returned. A command that
        would then act twice needs `took_effect()`.
        """
        self.log(f"  ashlar {' '.join(map(str, args))}")
        done = self.attempt(*args, **how)
        if self.outcome_is_unknown(done):
            if took_effect and took_effect():
                return {}
            done = self.attempt(*args, **how)
            if done.returncode == 1 and re.search(ALREADY_DONE, done.stderr):
                return {}
        return self.result(done, refusals)

    def outcome_is_unknown(self, done):
        """Only an MDM fault justifies that answer."""
        unknown = done.returncode == 3 and "mdm" in self.faults and re.search(UNKNOWN_OUTCOME, done.stderr)
        if unknown:
            self.log(f"  outcome unknown: {done.stderr.strip()}")
        return bool(unknown)

    def result(self, done, refusals=None):
        if done.returncode == 0:
            return json.loads(done.stdout) if done.stdout.strip() and "--json" in done.args else {}
        for fault, pattern in (refusals or {}).items():
            if done.returncode == 1 and fault in self.faults and re.search(pattern, done.stderr):
                raise Refused(done.stderr.strip())
        kind = {1: "refusal", 2: "refusal", 3: "hang"}.get(done.returncode, "crash")
        raise Violation(kind, f"ashlar {' '.join(done.args[1:])}: exit code {done.returncode}: {done.stderr}")

    def must_refuse(self, pattern, *args, **how):
        self.log(f"  ashlar {' '.join(map(str, args))}  # must be refused")
        done = self.attempt(*args, **how)
        if self.outcome_is_unknown(done):  # had it taken effect, the repeat would get another answer
            done = self.attempt(*args, **how)
        self.expect(done.returncode == 1 and re.search(pattern, done.stderr), "refusal",
                    f"expected /{pattern}/ from {done.args[1:]}, got exit code {done.returncode}: {done.stderr}")

    @staticmethod
    def expect(condition, check, text):
        if not condition:
            raise Violation(check, text)

    def wait(self, what, test, check="hang", extra_s=0):
        """`extra_s` is the time that the work takes by design."""
        last = poll(self.hang_s + extra_s, test, pause=0.05)
        if not last:
            self.check_daemons()  # the likelier cause
        self.expect(last, check, f"waited {self.hang_s + extra_s} s for {what}")
        return last

    def wait_equal(self, what, look, expected, check):
        try:
            self.wait(what, lambda: look() == expected, check)
        except Violation as violation:
            raise Violation(violation.check, f"{what}: {look()}, expected {expected}") from violation

    def reasons(self, code_part):
        return [reason for reason in self.query("status")["reason_details"] if code_part in reason["code"]]

    def wait_sdss_up(self):
        self.wait("every SDS to be up", lambda: all(s["state"] != "down" for s in self.query("sds", "list")["sds"]))

    def wait_in_sync(self):
        def in_sync():
            status = self.query("status")
            return status["degraded_pgs"] == status["failed_pgs"] == 0 and not any(
                reason["code"] == "SDS_UNRESPONSIVE" for reason in status["reason_details"])
        self.wait_sdss_up()
        self.wait("every replica to be in sync", in_sync)

    # ---- daemons and faults

    def daemons(self, kind):
        return [name for name, node in self.cluster.data()["nodes"].items() if node["kind"] == kind]

    def start(self, *names):
        for name in names:
            with self.launch_context.get(name, contextlib.nullcontext)():
                self.cluster.control("start", name)
            self.down.discard(name)

    def check_daemons(self):
        nodes = {f"{'peer ' if cluster is not self.cluster else ''}{name}": node
                 for cluster in self.clusters for name, node in cluster.data()["nodes"].items()}
        for name, node in nodes.items():
            try:
                alive = pathlib.Path(f"/proc/{node['pid']}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
            except OSError:
                alive = False
            self.expect(alive or name in self.down, "crash", f"{name} has exited; see {node['log']}")

    def begin(self, name, end, steps=(3, 25), reported=()):
        assert name not in self.faults
        self.faults[name] = Fault(end, self.steps + self.rng.randint(*steps), reported)

    def end(self, *names):
        """Ends those of the faults that are active."""
        for name in names:
            if name in self.faults:
                self.log(f"end of the fault {name}")
                self.faults[name].reported = ()
                began = time.monotonic()
                self.faults[name].end()
                self.note_if_slow(f"end of the fault {name}", began)
                del self.faults[name]

    def during_next_action(self, strike):
        """Calls strike() at once, or from another thread while another action runs."""
        if self.rng.random() < 0.3:
            strike()
            return
        timer = threading.Timer(self.rng.uniform(0, 0.1), strike)
        timer.start()
        try:
            self.step(faults=False)
        finally:
            timer.join()

    # ---- the run

    def weight(self, candidate):
        """Prefers actions that have not completed yet, so that a short run covers most of them."""
        factor = 5 if self.faults.keys() & candidate.meets else 1
        return factor * candidate.weight + (0 if self.completed[candidate.name] else self.preference)

    def choose(self, faults):
        possible = [a for a in self.actions if (faults or not a.fault) and a.when(self)]
        return self.rng.choices(possible, list(map(self.weight, possible)))[0]

    def step(self, faults=True):
        self.steps += 1
        self.rng = random.Random(f"{self.seed}/{self.steps}")
        chosen = self.choose(faults)
        title = chosen.name + (f"  [{' '.join(self.faults)}]" if self.faults else "")
        self.log(title)
        began = time.monotonic()
        try:
            chosen.run(self)
            self.completed[chosen.name] += 1
        except Refused as refusal:
            self.log(f"  refused, as the model allows: {refusal}")
            self.refused[chosen.name] += 1
            self.messages.append(str(refusal))
        self.note_if_slow(title, began)

    def note_if_slow(self, what, began):
        if (seconds := time.monotonic() - began) > SLOW_S:
            self.notes.add(f"step {self.steps} took {seconds:.0f} s: {what}")

    def call_hooks(self, moment):
        for function in HOOKS[moment]:
            self.log(f"{moment}: {function.__name__}")
            function(self)

    def checkpoint(self):
        self.end(*self.faults)
        self.check_daemons()
        self.wait_in_sync()
        self.call_hooks("check")

    def clean(self):
        self.call_hooks("cleanup")
        self.call_hooks("check_empty")
        self.check_daemons()

    def run_steps(self, count, deadline=float("inf")):
        last = self.steps + count
        while self.steps < last and time.monotonic() < deadline:
            self.step()
            self.check_daemons()
            for function in HOOKS["watch"]:
                function(self)
            self.end(*[name for name, fault in self.faults.items() if fault.last_step <= self.steps])

    def missed(self):
        return [action.name for action in self.actions if not self.completed[action.name]]

    def run(self, seconds, every_action=False):
        """Starts no action after `seconds`; the last checkpoint and cleanup follow.

        With `every_action`, it continues up to half as long again, and prefers the actions that chance has left out."""
        deadline, checkpoints = time.monotonic() + seconds, 0
        self.call_hooks("setup")
        while True:
            self.run_steps(STEPS_PER_CHECKPOINT, deadline)
            self.checkpoint()
            checkpoints += 1
            over = time.monotonic() >= deadline
            if over and every_action and self.missed() and self.preference == PREFERENCE:
                deadline, self.preference = deadline + seconds / 2, OVERTIME_PREFERENCE
            if self.preference == OVERTIME_PREFERENCE:
                over = time.monotonic() >= deadline or not self.missed()
            if over or checkpoints % CHECKPOINTS_PER_CLEANUP == 0:
                self.clean()
            if over:
                return

    def summary(self):
        counts = (f"{a.name}={self.completed[a.name]}" + (f"+{n} refused" if (n := self.refused[a.name]) else "")
                  for a in self.actions)
        return "\n".join([f"seed {self.seed}: {self.steps} actions in {time.monotonic() - self.began:.0f} s",
                          ", ".join(counts), *sorted(self.notes)])

    def failure_report(self):
        lines = (self.dir / "actions.log").read_text().splitlines()[-25:]
        with contextlib.suppress(Violation, ValueError, KeyError):
            status = json.loads(self.attempt("status", "--timeout", "5").stdout)
            lines += [f"status: {reason}" for reason in status["reasons"]]
        return "\n".join([*lines, f"seed {self.seed}, step {self.steps}; logs and disks are in {self.dir}"])
