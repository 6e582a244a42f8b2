"""moto as a stand-in for Amazon SNS, on loopback. MEERKAT_MOTO names its program `moto_server`, if that is
not on PATH. Without it such tests are skipped."""

import html
import json
import os
import re
import shutil
import signal
import urllib.parse
import urllib.request

import pytest

from .database import Database
from .server import Ports


class Sns(Database):
    kind, ends, crashes = "sns", signal.SIGKILL, signal.SIGKILL
    account = "123456789012"

    def __init__(self, region):
        self.program = os.environ.get("MEERKAT_MOTO") or shutil.which("moto_server")
        if not self.program:
            pytest.skip("no moto_server")
        super().__init__("mk-sns-")
        self.region = region
        self.port, self.lock = Ports.take()
        self.url = "http://127.0.0.1:%d/" % self.port
        self.start()

    @classmethod
    def other_user(cls):
        return None

    def run(self):
        return self.spawn("env", "AWS_EC2_METADATA_DISABLED=true", self.program, "-H", "127.0.0.1",
                          "-p", str(self.port))

    def call(self, service, action, field, **parameters):
        """The texts of all elements `field` in the response. moto checks no signature."""
        request = urllib.request.Request(
            self.url, urllib.parse.urlencode({"Action": action, **parameters}).encode(),
            {"Authorization": "AWS4-HMAC-SHA256 Credential=id/20260101/%s/%s/aws4_request, "
                              "SignedHeaders=host, Signature=0" % (self.region, service)})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60) as answer:
            return [html.unescape(t) for t in re.findall("<%s>([^<]*)<" % field, answer.read().decode())]

    def answers(self):
        try:
            self.call("sns", "ListTopics", "TopicArn")
        except OSError:
            return False
        return True

    def topic(self, name):
        """Creates it, with a queue. Returns a function that gives all messages that have come so far."""
        is_fifo = name.endswith(".fifo")
        queue, = self.call("sqs", "CreateQueue", "QueueUrl", QueueName=name, **(
            {"Attribute.1.Name": "FifoQueue", "Attribute.1.Value": "true"} if is_fifo else {}))
        arn, = self.call("sns", "CreateTopic", "TopicArn", Name=name, **(
            {"Attributes.entry.1.key": "FifoTopic", "Attributes.entry.1.value": "true"} if is_fifo else {}))
        self.call("sns", "Subscribe", "SubscriptionArn", TopicArn=arn, Protocol="sqs",
                  Endpoint=arn.replace(":sns:", ":sqs:"))

        def messages():
            bodies = self.call("sqs", "ReceiveMessage", "Body", QueueUrl=queue, MaxNumberOfMessages=10,
                               VisibilityTimeout=0)
            return [json.loads(json.loads(body)["Message"]) for body in bodies]
        return messages

    def close(self):
        super().close()
        self.lock.close()
