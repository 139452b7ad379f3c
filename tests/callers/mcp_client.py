"""Lists and calls tools with the official MCP library."""

import asyncio
import json
import os

import jsonschema
import requests
from mcp import Client

URL = os.environ["URL"] + "/mcp"


async def main():
    async with Client(URL) as client:
        tools = {tool.name: tool for tool in (await client.list_tools()).tools}
        assert {name.split("_")[0] for name in tools} == {"open-cart", "probe"}, tools.keys()
        assert client.protocol_version == "2026-07-28"
        assert tools["open-cart_add-item"].input_schema["properties"]["argument"]["type"] == "object"
        assert tools["open-cart_contents"].annotations.read_only_hint

        arguments = {"id": "7", "argument": {"sku": "tea", "unit_price": 350}, "idempotency_key": "once"}
        jsonschema.validate(arguments, tools["open-cart_add-item"].input_schema)
        for _ in range(2):
            result = await client.call_tool("open-cart_add-item", arguments)
            assert json.loads(result.content[0].text)["total"] == 350, result
        result = await client.call_tool("open-cart_check-out", {"id": "8"})
        assert result.is_error and json.loads(result.content[0].text)["code"] == "empty", result
        result = await client.call_tool("probe_echo-bytes", {"id": "1", "argument": "/w=="})
        assert result.content[0].resource.blob == "/w==", result


asyncio.run(main())
for hidden in ["open-cart_discard", "cart_contents"]:
    message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": hidden, "arguments": {"id": "7"}}}
    assert requests.post(URL, json=message).json()["error"]["code"] == -32602
assert requests.post(URL, json=message, headers={"origin": "http://example.com"}).status_code == 403
