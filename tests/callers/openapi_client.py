"""Uses the client that openapi-python-client has generated."""

import os

from generated import Client
from generated.api.cart import cart_add_item, cart_contents_route_1, cart_remove_item_route_1
from generated.models import CartAddItemArgument

client = Client(os.environ["URL"])
for _ in range(2):
    reply = cart_add_item.sync("7", client=client, body=CartAddItemArgument("tea", 350), idempotency_key="once")
    assert (reply.total, reply.lines["tea"].quantity) == (350, 1), reply
assert cart_remove_item_route_1.sync("7", "tea", client=client).total == 0
assert cart_contents_route_1.sync("7", client=client).total == 0
