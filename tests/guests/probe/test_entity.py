"""What only the SDK for Python does."""

import unittest

from entity import Added, Probe
from stead import Rejection, Sender
from stead.testing import Given


class ProbeTest(unittest.TestCase):
    def test_body_ignores_unknown_fields_of_entities_only(self):
        probe, body = Given(Probe), {"from": "a/1", "command": "add", "reply": 1, "new": True}
        self.assertRaisesRegex(Rejection, "unknown field", probe.when, "answered", body)
        probe.sender = Sender("entity", "order/1")
        self.assertEqual(probe.when("answered", body).events, [Added(1)])

    def test_schema_of_an_open_body_allows_unknown_fields(self):
        commands = Probe._stead_definition.commands
        self.assertNotIn("additionalProperties", commands["observe"].argument.document(True))
        self.assertIn("additionalProperties", commands["answered"].argument.document(True))

    def test_numbers_are_exact_or_refused(self):
        probe = Given(Probe)
        self.assertEqual(probe.when("add", b'{"amount": 9007199254740993.0}').reply, 9007199254740993)
        self.assertRaisesRegex(Rejection, "integer", probe.when, "add", b'{"amount": 1.00000000000000000001}')
        self.assertRaisesRegex(Rejection, "NaN", probe.when, "answered", b'{"from": "", "command": "", "reply": NaN}')
