"""A small web application for gunicorn. Each answer begins with the image's build and the replica's host name.

/who needs no other service. /add stores a note in PostgreSQL (host `db`), counts it in Redis (host `cache`), and adds
the note's number to the answer. /slow answers after a second. For its first WARM_UP_S seconds it listens, but answers 503.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import pathlib
import socket
import time

import psycopg2
import redis

BUILD = pathlib.Path("/app/build").read_text()
WARM_AT = time.monotonic() + float(os.environ.get("WARM_UP_S", 0))


def add_note():
    with contextlib.closing(psycopg2.connect(host="db", user="postgres", password=os.environ["DB_PASSWORD"])) as db:
        with db, db.cursor() as cursor:
            cursor.execute("INSERT INTO notes (build) VALUES (%s) RETURNING id", (BUILD,))
            number = cursor.fetchone()[0]
    with redis.Redis("cache") as cache:
        cache.sadd("notes", number)
    pathlib.Path("/var/cache/notes/last").write_text(str(number))
    return number


def application(request, start_response):
    if time.monotonic() < WARM_AT:
        start_response("503 Warming Up", [])
        return []
    words = [BUILD, socket.gethostname()]
    if request["PATH_INFO"] == "/add":
        words.append(str(add_note()))
    elif request["PATH_INFO"] == "/slow":
        time.sleep(1)
    body = " ".join(words).encode() + b"\n"
    start_response("200 OK", [("Content-Type", "text/plain"), ("Content-Length", str(len(body)))])
    return [body]
