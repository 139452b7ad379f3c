"""Plays the identity provider and the callers of types with authentication. PyJWT signs the tokens."""

import json
import os
import threading
import time
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

URL, ADMIN = os.environ["URL"], "http://" + os.environ["STEAD_ADMIN"]
KEYS = {
    **dict.fromkeys(["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"], rsa.generate_private_key(65537, 2048)),
    "ES256": ec.generate_private_key(ec.SECP256R1()),
    "ES384": ec.generate_private_key(ec.SECP384R1()),
    "EdDSA": ed25519.Ed25519PrivateKey.generate(),
}
INSPECT, RICHEST = f"{URL}/entities/probe/1/inspect", f"{URL}/views/balances/richest"


def publish_keys():
    keys = [jwt.get_algorithm_by_name(name).to_jwk(key.public_key(), True) | {"kid": name} for name, key in KEYS.items()]
    Path("jwks.json").write_text(json.dumps({"keys": keys + [{"kty": "unknown"}]}))


def token(algorithm="ES256", key=None, kid=None, **changes):
    claims = {"iss": "https://id.example", "aud": ["shop"], "sub": "ada", "exp": int(time.time()) + 600} | changes
    claims = {name: value for name, value in claims.items() if value is not None}
    return jwt.encode(claims, key or KEYS.get(algorithm), algorithm, {"kid": kid or algorithm})


def send(url, bearer=None, body=None, method=None, **headers):
    headers = {name.replace("_", "-"): value for name, value in headers.items()} | {"content-type": "application/json"}
    headers |= {"authorization": f"Bearer {bearer}"} if bearer else {}
    try:
        return urlopen(Request(url, None if body is None else json.dumps(body).encode(), headers, method=method), timeout=60)
    except HTTPError as error:
        return error


def eventually(status, *request):
    assert any(send(*request).status == status or time.sleep(0.2) for _ in range(300)), (status, request)


def protect(name, jwks, more={}):
    deployed = json.load(send(f"{ADMIN}/types/{name}"))
    manifest = deployed["manifest"] | more | {"authentication": {"issuer": "https://id.example", "audience": "shop", "jwks": jwks}}
    return send(f"{ADMIN}/types/{name}", None, {"component": deployed["component"], "manifest": manifest}, "PUT").status


provider = HTTPServer(("127.0.0.1", 0), SimpleHTTPRequestHandler)
threading.Thread(target=provider.serve_forever, daemon=True).start()
assert protect("probe", "http://id.example/jwks.json") == 422
assert protect("probe", f"http://127.0.0.1:{provider.server_port}/jwks.json") == 200
assert send(INSPECT, token(), {}).status == 503
publish_keys()
eventually(200, INSPECT, token(), {})

# The entity sees the claims of valid tokens.
for algorithm in KEYS:
    reply = json.load(send(INSPECT, token(algorithm, role="clerk"), {}))
    assert "client:ada {" in reply and '"role":"clerk"' in reply, (algorithm, reply)
for refused in [
    None, "garbage", token("none"), token(key=ec.generate_private_key(ec.SECP256R1())),
    token("HS256", KEYS["EdDSA"].public_key().public_bytes_raw(), "EdDSA"),
    token(exp=int(time.time()) - 60), token(nbf=int(time.time()) + 600), token(iss="https://other.example"), token(aud="other"),
    token(sub=""), token(sub="ada\0x"), *(token(**{name: None}) for name in ["iss", "aud", "sub", "exp"]),
    token(aud=7), token(aud=[]), token(aud=None, client_id="shop"), token(aud=None, client_id="other", token_use="access"),
    token(aud="other", client_id="shop", token_use="access"),
]:
    for response in [send(INSPECT, refused, {}), send(f"{URL}/entities/probe/1/state", refused)]:
        assert response.status == 401 and response.headers["www-authenticate"], refused
tools = json.load(send(f"{URL}/mcp", None, {"id": 1, "method": "tools/list"}))["result"]["tools"]
(tool,) = [tool["name"] for tool in tools if tool["name"].endswith("inspect")]
call = {"id": 1, "method": "tools/call", "params": {"name": tool, "arguments": {"id": "1"}}}
assert [send(f"{URL}/mcp", bearer, call).status for bearer in [None, token(exp=1)]] == [401, 401]
assert json.load(send(f"{URL}/mcp", token(), call))["result"]["isError"] is False
# An access token of Cognito names its client in place of an audience.
assert send(INSPECT, token(aud=None, client_id="shop", token_use="access"), {}).status == 200

# A deferred command has its caller, and only that caller gets the result.
result = URL + send(INSPECT, token(), {}, prefer="respond-async").headers["location"]
assert "client:ada {" in json.load(send(result, token()))
assert [send(result, bearer).status for bearer in [None, token(sub="bob")]] == [401, 404]

# A stream ends when its client is no longer authorized.
eventually(200, RICHEST)
stream = send(RICHEST, accept="text/event-stream")
shared = {"public-events": ["deposited"], "consumer-groups": {"audit": {"events": ["deposited"]}}}
assert protect("account", str(Path("jwks.json").resolve()), shared) == 200
assert b"missing-token" in stream.read()

# Request ids belong to the caller.
deposit = lambda subject, **headers: send(f"{URL}/entities/account/1/deposit", token(sub=subject), {"amount": 1}, **headers).headers
for first in [deposit("ada"), deposit("ada", idempotency_key="a")]:
    ada, bob = (deposit(subject, idempotency_key=first["stead-request-id"]) for subject in ["ada", "bob"])
    assert ada["stead-sequence"] == first["stead-sequence"] != bob["stead-sequence"] and not bob["stead-replayed"]

# The data of all entities needs a scope, and doesn't become public when its type is undeployed.
for url, body in [(RICHEST, None), (f"{URL}/events/account", None), (f"{URL}/consumer-groups/account/audit/receive", {"wait-ms": 0})]:
    statuses = [send(url, bearer, body).status for bearer in [None, token(scope="stead:reader"), token(scope="a stead:read")]]
    assert statuses == [401, 403, 200], (url, statuses)
assert send(RICHEST, token(scp=["a", "stead:read"])).status == 200
assert [send(RICHEST, token(roles=[role])).status for role in ["stead:read", "not stead:read"]] == [200, 403]
assert send(RICHEST, token(roles=["stead:read"], scp="other")).status == 403
assert send(f"{URL}/accounts/1").status == 401
send(f"{ADMIN}/types/account", method="DELETE")
assert send(RICHEST).status == 404

# The provider replaces a key. Then it fails.
withdrawn, KEYS["ES256"] = token(jti="not cached"), ec.generate_private_key(ec.SECP256R1())
publish_keys()
eventually(200, INSPECT, token(), {})
Path("jwks.json").write_text("{")
assert protect("probe", f"http://127.0.0.1:{provider.server_port}/jwks.json", {"mcp": False}) == 200
time.sleep(2.1)
assert [send(INSPECT, bearer, {}).status for bearer in [withdrawn, token()]] == [401, 200]
