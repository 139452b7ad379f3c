"""Removes the code and data of a component: `python3 hollow.py INPUT OUTPUT`.

Its imports, exports, modules, memories and tables stay. Every function traps.
"""

import io
import sys
from pathlib import Path

HEADER_BYTES = 8
CUSTOM = 0
# Sections of a component.
MODULE, COMPONENT = 1, 4
# Sections of a module.
START, CODE, DATA = 8, 10, 11
# Its size, no locals, `unreachable`, `end`.
TRAPPING_FUNCTION = bytes([3, 0, 0x00, 0x0B])
EMPTY_PASSIVE_SEGMENT = bytes([1, 0])


def read_number(stream):
    number = 0
    for shift in range(0, 35, 7):
        [byte] = stream.read(1)
        number |= (byte & 0x7F) << shift
        if byte < 0x80:
            return number
    raise ValueError("a number is too long")


def encode_number(number):
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + encode_number(number >> 7)


def rewrite(binary, rewrite_section):
    stream = io.BytesIO(binary)
    parts = [stream.read(HEADER_BYTES)]
    while kind := stream.read(1):
        content = stream.read(read_number(stream))
        if kind[0] != CUSTOM and (content := rewrite_section(kind[0], content)) is not None:
            parts += [kind, encode_number(len(content)), content]
    return b"".join(parts)


def module_section(kind, content):
    if kind in (CODE, DATA):
        count = read_number(io.BytesIO(content))
        return encode_number(count) + count * (TRAPPING_FUNCTION if kind == CODE else EMPTY_PASSIVE_SEGMENT)
    return None if kind == START else content


def component_section(kind, content):
    if kind in (MODULE, COMPONENT):
        return rewrite(content, module_section if kind == MODULE else component_section)
    return content


if __name__ == "__main__":
    source, target = map(Path, sys.argv[1:])
    target.write_bytes(rewrite(source.read_bytes(), component_section))
