"""A web application for gunicorn that logs in to PostgreSQL (host `db`) for each request, so a bad password shows at once.

It logs in as PGUSER, with the secret db_password. /order stores a row, and any other path only reads. It answers "ok".

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import pathlib

import psycopg2

LOGIN = {"user": os.environ.get("PGUSER", "postgres"), "password": pathlib.Path("/run/secrets/db_password").read_text()}


def application(request, start_response):
    with contextlib.closing(psycopg2.connect(host="db", dbname="shop", **LOGIN)) as db, db, db.cursor() as cursor:
        cursor.execute("INSERT INTO orders DEFAULT VALUES" if request["PATH_INFO"] == "/order" else "SELECT max(id) FROM orders")
    start_response("200 OK", [("Content-Length", "2")])
    return [b"ok"]
