"""Stands in for Redmine in examples/site, with the variables, the port and the folder of the official image.

Like Redmine, it ends at its start if the database isn't ready. /add stores a row and a file. Every path answers
with the counts of both, as ROWS,FILES.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
from pathlib import Path

import psycopg2


def query(statement):
    password = Path(os.environ["REDMINE_DB_PASSWORD_FILE"]).read_text().strip()
    with contextlib.closing(psycopg2.connect(host=os.environ["REDMINE_DB_POSTGRES"], user="postgres", password=password)) as db:
        with db, db.cursor() as cursor:
            cursor.execute(statement)
            return cursor.description and cursor.fetchone()[0]


def application(request, start_response):
    if request["PATH_INFO"] == "/add":
        Path("files", query("INSERT INTO issues DEFAULT VALUES RETURNING id::text")).touch()
    start_response("200 OK", [])
    return [f"{query('SELECT count(*) FROM issues')},{len(os.listdir('files'))}".encode()]


assert Path(os.environ["REDMINE_SECRET_KEY_BASE_FILE"]).read_text()
query("CREATE TABLE IF NOT EXISTS issues (id serial)")
