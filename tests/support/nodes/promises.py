"""Compares an answer of the API with what an earlier version has promised.

SPDX-License-Identifier: Apache-2.0
"""


def check(found, promised, path=""):
    """`found` must have all that `promised` has, and may have more fields. A type stands for any value of it."""
    if isinstance(promised, dict):
        for key, inner in promised.items():
            assert key in found, f"{path}.{key} is gone"
            check(found[key], inner, f"{path}.{key}")
    elif isinstance(promised, list):
        assert len(found) == len(promised), path
        for one, inner in zip(found, promised, strict=True):
            check(one, inner, f"{path}[]")
    else:
        assert promised in (found, type(found)), path
