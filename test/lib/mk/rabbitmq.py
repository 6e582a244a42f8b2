"""A RabbitMQ server that tests start and stop, on loopback. It and Erlang's port mapper have a
namespace of processes, and end with it. Without rabbitmq-server and python3-pika such tests are skipped."""

import logging
import os
import signal
import subprocess

import pytest

from .database import Database
from .server import Ports

PROGRAM = "/usr/lib/rabbitmq/bin/rabbitmq-server"


class RabbitMQ(Database):
    kind, user, ends, crashes = "rabbitmq", "rabbitmq", signal.SIGKILL, signal.SIGKILL

    def __init__(self, config=""):
        """config: lines of rabbitmq.conf"""
        self.pika = pytest.importorskip("pika", reason="install python3-pika")
        if not os.access(PROGRAM, os.X_OK):
            pytest.skip("no RabbitMQ: install rabbitmq-server")
        logging.getLogger("pika").setLevel(logging.CRITICAL)   # until the server is there
        super().__init__("mk-rabbitmq-")
        taken = [Ports.take() for _ in range(3)]
        (self.port, self.between, self.mapper), self.locks = zip(*taken)
        if config:
            with open(self.path("config_file.conf"), "w") as f:
                f.write(config)
        self.start()

    @classmethod
    def other_user(cls):
        return None

    def run(self):
        places = {name: self.path(name.lower()) for name in (
            "MNESIA_BASE", "LOG_BASE", "ENABLED_PLUGINS_FILE", "CONFIG_FILE", "PID_FILE",
            "GENERATED_CONFIG_DIR", "FEATURE_FLAGS_FILE")}
        more = {"NODENAME": "mk@localhost", "NODE_IP_ADDRESS": "127.0.0.1", "NODE_PORT": self.port,
                "DIST_PORT": self.between, "CONF_ENV_FILE": "/dev/null", "LOGS": "-",
                # Erlang's schedulers spin while they wait, which makes the start slow on a busy machine.
                "SERVER_ADDITIONAL_ERL_ARGS": "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none "
                                              "-kernel inet_dist_use_interface {127,0,0,1}"}
        words = ["RABBITMQ_%s=%s" % kv for kv in {**places, **more}.items()]
        return self.spawn("unshare", "-rpf", "--kill-child", "--mount-proc", "env", "HOME=" + self.folder,
                          "ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_PORT=%d" % self.mapper, *words, PROGRAM)

    def connect(self):
        return self.pika.BlockingConnection(self.pika.ConnectionParameters("127.0.0.1", self.port))

    def control(self, *words):
        """Runs rabbitmqctl."""
        env = dict(os.environ, HOME=self.folder, ERL_EPMD_ADDRESS="127.0.0.1", ERL_EPMD_PORT=str(self.mapper),
                   RABBITMQ_CONF_ENV_FILE="/dev/null",
                   RABBITMQ_CTL_ERL_ARGS="+S 1:1 +sbwt none -kernel inet_dist_use_interface {127,0,0,1}")
        p = subprocess.run([os.path.join(os.path.dirname(PROGRAM), "rabbitmqctl"), "-n", "mk@localhost",
                            *words], env=env, cwd=self.folder, capture_output=True, text=True, timeout=120)
        assert p.returncode == 0, p.stdout + p.stderr

    def answers(self):
        try:
            self.connect().close()
        except (self.pika.exceptions.AMQPError, OSError):
            return False
        return True

    def close(self):
        super().close()
        for lock in self.locks:
            lock.close()
