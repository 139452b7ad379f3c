"""Captures the traffic of some ports on loopback. Prints each protocol that is seen, and whether it has a text."""

import socket
import struct
import sys

texts = {socket.IPPROTO_TCP: ("tcp", sys.argv[1].encode()), socket.IPPROTO_UDP: ("udp", b"SteG\x01")}
ports, seen = set(map(int, sys.argv[2:])), set()
capture = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)
capture.bind(("lo", 0x0800))
capture.settimeout(120)
while True:
    packet = capture.recv(1 << 16)
    if packet[9] in texts and ports & set(struct.unpack_from("!HH", packet, (packet[0] & 15) * 4)):
        protocol, text = texts[packet[9]]
        line = f"{protocol} {'readable' if text in packet else 'seen'}"
        if line not in seen:
            seen.add(line)
            print(line, flush=True)
