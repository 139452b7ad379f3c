"""Uses the clients that `stead types` has printed."""

import os
import unittest

from cart import CartClient, Problem
from probe import ProbeClient

cart = CartClient(os.environ["URL"], "python/é")
for _ in range(2):
    assert cart.add_item({"sku": "tea", "unit_price": 350}, idempotency_key="once")["total"] == 350
with unittest.TestCase().assertRaises(Problem) as raised:
    cart.remove_item({"sku": "milk"})
assert (raised.exception.code, raised.exception.details) == ("unknown-item", {"sku": "milk"})
cart.discard()
assert cart.contents()["lines"] == {}

probe = ProbeClient(os.environ["URL"], "1")
assert probe.echo({"ratio": 0.5, "flag": True, "items": [], "labels": {"a": "+ &"}})["labels"] == {"a": "+ &"}
assert probe.echo_bytes(b"\xff") == b"\xff"

for unusable in [".", ".."]:
    unittest.TestCase().assertRaisesRegex(ValueError, "not usable in a URL", CartClient, os.environ["URL"], unusable)
