"""The smallest host of a driver: one process that a test can place in a namespace, and kill.

Usage: small_host.py DRIVER. Each line of input is a list of [operation, request]; several run concurrently.
Each call ends with a line of output, [status, reply, error].
The order of the operations in a table is read from the SDK's headers. Drivers must answer before they return.
SPDX-License-Identifier: Apache-2.0
"""
import json
import pathlib
import re
import sys
import threading
from ctypes import (CDLL, CFUNCTYPE, POINTER, Structure, addressof, c_char_p, c_int32, c_int64, c_size_t, c_uint32,
                    c_void_p, cast, sizeof, string_at)

HEADERS = pathlib.Path(__file__).resolve().parents[3] / "sdk/include/skep"
TABLES = {"skep.base/1": "abi.h", "skep.network/1": "network.h", "skep.lb/1": "lb.h"}
LOG_WARNING = 2
OUTPUT = threading.Lock()


class Text(Structure):
    _fields_ = [("data", c_void_p), ("size", c_size_t)]

    def __str__(self):
        return string_at(self.data, self.size).decode() if self.size else ""


class Host(Structure):
    _fields_ = [("size_and_version", c_uint32 * 4), ("context", c_void_p), ("functions", c_void_p * 7)]


class Instance(Structure):
    _fields_ = [("size", c_uint32 * 2), ("self", c_void_p), ("table", CFUNCTYPE(POINTER(c_void_p), c_void_p, c_char_p))]


class Plugin(Structure):
    _fields_ = [("size_and_version", c_uint32 * 4), ("texts", c_char_p * 5),
                ("create", CFUNCTYPE(POINTER(Instance), POINTER(Host)))]


@CFUNCTYPE(None, c_void_p, c_void_p, c_int32, Text)
def log(_host, _operation, level, message):
    if level >= LOG_WARNING:
        print(message, file=sys.stderr)


@CFUNCTYPE(None, c_void_p, c_void_p, c_int32, Text, Text)
def complete(_host, _operation, status, reply, error):
    with OUTPUT:
        print(json.dumps([status, json.loads(str(reply) or "{}"), str(error)]), flush=True)


def constant(value):
    return CFUNCTYPE(c_int64)(lambda: value)


def main(path):
    functions = [constant(0), log, constant(LOG_WARNING), complete, constant(0), constant(0), constant(-1)]
    host = Host((sizeof(Host), 1, 0, 0), None, tuple(cast(one, c_void_p) for one in functions))
    query = CDLL(path).skep_plugin_query
    query.restype = POINTER(Plugin)
    instance = query().contents.create(host).contents
    places = {}
    for interface, header in TABLES.items():
        if table := instance.table(instance.self, interface.encode()):
            names = re.findall(r"^  skep_call (\w+);", (HEADERS / header).read_text(), re.M)
            places |= {name: (table, index) for index, name in enumerate(names, start=1)}

    def perform(name, request):
        table, index = places[name]
        text = json.dumps(request).encode()
        call = CFUNCTYPE(c_int32, c_void_p, c_void_p, Text)(table[index])
        call(instance.self, addressof(host), Text(cast(text, c_void_p), len(text)))

    for line in sys.stdin:
        *others, last = json.loads(line)
        for other in others:
            threading.Thread(target=perform, args=other).start()
        perform(*last)


if __name__ == "__main__":
    main(sys.argv[1])
