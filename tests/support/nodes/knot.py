"""The configuration of a Knot that serves example.com, and takes updates and transfers with one key.

SPDX-License-Identifier: Apache-2.0
"""
import base64

TSIG_KEY = base64.b64encode(b"the key of the tests").decode()
KNOT = """server:
  listen: {address}@53
  rundir: {folder}
database:
  storage: {folder}
key:
  - id: lego
    algorithm: hmac-sha256
    secret: {key}
acl:
  - id: lego
    key: lego
    action: [update, transfer]
zone:
  - domain: example.com
    file: {folder}/zone
    acl: lego
"""
