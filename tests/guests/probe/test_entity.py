"""What only the SDK for Python does."""

import json
import unittest

from entity import Added, Found, Noted, Probe
from stead import Collection, Rejection, Sender
from stead.testing import Given
from stead.workflow import Workflow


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

    def test_status_of_a_workflow_has_only_its_declared_fields(self):
        status = json.loads(Given(Workflow(Added))._entity.query("status", b""))
        self.assertEqual(list(status), ["input", "results", "status", "failure", "undo_failure", "action"])


class CollectionTest(unittest.TestCase):
    def test_a_test_sets_values_and_expects_updates(self):
        probe = Given(Probe)
        self.assertEqual(probe.when("count", key="a", amount="1").reply, "none")
        probe.collections = {"counts": {"a": 2**63 - 1}, "flags": {"a": False}, "notes": {"a": Noted("x")}}
        outcome = probe.when("count", key="a", amount=str(-(2**63)))
        self.assertEqual(outcome.reply, "9223372036854775807")
        update = {"collection": "counts", "key": "a", "increment": -(2**63)}
        self.assertEqual(outcome.effects, [("update-collection", update)])
        self.assertEqual(probe.query("look-up", key="a"), Found(False, Noted("x"), [], {}))

    def test_a_read_after_the_decision_fails(self):
        self.assertRaisesRegex(RuntimeError, "while events are applied", Given(Probe).when, "read-late")

    def test_a_value_of_another_type_names_its_key(self):
        probe = Given(Probe)
        probe.collections["flags"] = {"a": 1}
        self.assertRaisesRegex(TypeError, "flags/a: expected the type boolean", probe.query, "look-up", key="a")

    def test_null_is_a_value(self):
        self.assertIsNone(Collection(lambda name, key: "null", "c", []).get("k", "missing"))

    def test_an_update_that_would_change_its_meaning_is_refused(self):
        collection = Collection(lambda name, key: None, "c", [])
        for amount in [2**63, 1.0, True]:
            self.assertRaisesRegex(ValueError, "64 bits", collection.increment, "k", amount)
        for ttl_ms in [0, -1, float("nan")]:
            self.assertRaisesRegex(ValueError, "positive", collection.set, "k", 1, ttl_ms=ttl_ms)
        self.assertRaisesRegex(TypeError, "a key must be a str", collection.delete, 1)
