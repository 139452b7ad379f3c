"""Finds and calls types with Google's gRPC library, by reflection alone."""

import json
import os

import grpc
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase

channel = grpc.insecure_channel(os.environ["URL"].removeprefix("http://"), [("grpc.enable_http_proxy", 0)])
database = ProtoReflectionDescriptorDatabase(channel)
pool = DescriptorPool(database)
services = {name.split(".")[1]: pool.FindServiceByName(name) for name in database.get_services()}


def call(entity_type, name, metadata=(), **fields):
    method = services[entity_type].methods_by_name[name]
    request, response = GetMessageClass(method.input_type), GetMessageClass(method.output_type)
    stub = channel.unary_unary(f"/{services[entity_type].full_name}/{name}", request.SerializeToString, response.FromString)
    return stub(request(**fields), metadata=metadata, timeout=30)


def failure(function, *arguments, **keywords):
    try:
        function(*arguments, **keywords)
    except grpc.RpcError as error:
        return error.code().name, json.loads(dict(error.trailing_metadata())["stead-problem-bin"])["code"]


for _ in range(2):
    cart = call("cart", "AddItem", [("idempotency-key", "once")], id="a/é", argument={"sku": "tea", "unit_price": 350}).reply
    assert (cart.total, cart.lines["tea"].quantity) == (350, 1), cart
assert call("cart", "Contents", id="a/é").reply.total == 350
assert call("c_account", "Deposit", id="1", argument={"amount": 10**12}).reply.available == 10**12
assert call("probe", "EchoBytes", id="1", argument=b"\xff" * 100_000).reply == b"\xff" * 100_000
assert call("probe", "Echo", id="1", argument={"ratio": 0.5, "flag": False, "items": [1]}).reply.items == [1]

assert call("health", "Check").status == call("health", "Check", service="stead.cart.Cart").status == 1
assert failure(call, "health", "Check", service="stead.none.None") == ("NOT_FOUND", "unknown-service")
assert "profiles" not in services, "a collection has no service"

zero = {"sku": "tea", "unit_price": 1, "quantity": 0}
assert failure(call, "cart", "AddItem", id="1", argument=zero) == ("FAILED_PRECONDITION", "quantity-out-of-range")
assert failure(call, "cart", "AddItem", id="1") == ("INVALID_ARGUMENT", "malformed-body")
assert failure(call, "cart", "Contents") == ("INVALID_ARGUMENT", "malformed-id")
assert failure(channel.unary_unary("/stead.cart.Cart/AddItem"), b"\xff\xff") == ("INVALID_ARGUMENT", "malformed-body")
assert failure(call, "cart", "AddItem", id="1", argument={"sku": "a" * 300_000}) == ("RESOURCE_EXHAUSTED", "body-too-large")
for hidden in ["/stead.open_cart.OpenCart/Discard", "/stead.none.None/Get"]:
    assert failure(channel.unary_unary(hidden), b"") == ("UNIMPLEMENTED", "unknown-method")
