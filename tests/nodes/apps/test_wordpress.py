"""From a Compose file for one machine to a site with HTTPS: WordPress with MariaDB, as its owner uses it in a browser.

SPDX-License-Identifier: Apache-2.0
"""
from subprocess import STDOUT

import pytest

import more_images
from harness import containing, curl, eventually, needs, node1, node2, node3
from traffic import OUTSIDE, inside

pytest.importorskip("selenium", reason="Debian's python3-selenium is not installed")
from browser import Browser, soon

pytestmark = [pytest.mark.endurance, needs("chromedriver"),
              needs(more_images.LAYER)]
SITE = "https://blog.test"
PASSWORD = "six-Bees-in-1-straw-hive"
# The database's first start takes longer than its health check allows.
BLOG = """
services:
  db:
    image: mariadb:TAG
    volumes: [db:/var/lib/mysql]
    environment: {MARIADB_DATABASE: blog, MARIADB_USER: blog, MARIADB_PASSWORD: secret}
    healthcheck: {test: mariadb -h127.0.0.1 -ublog -psecret -e "SELECT 1", interval: 1s, retries: 2}
  wordpress:
    image: wordpress:TAG
    restart: always
    depends_on: {db: {condition: service_healthy}}
    environment: {WORDPRESS_DB_HOST: db, WORDPRESS_DB_NAME: blog, WORDPRESS_DB_USER: blog, WORDPRESS_DB_PASSWORD: secret}
    labels: {skep.https: "blog.test:80"}
volumes: {db: }
"""


def deploy(tag):
    for app in ("mariadb", "wordpress"):
        more_images.push(app, tag, {"/build": tag})
    printed = node1.skep("stack deploy -c - blog", input=BLOG.replace("TAG", tag), stderr=STDOUT, timeout_s=700)
    assert printed.count("note:") == printed.count("note: blog_wordpress has files in an anonymous volume")
    assert [node1.exec(f"blog_{name}.1", "cat /build") for name in ("db", "wordpress")] == [tag, tag]


def submit(page, button, **fields):
    for name, text in fields.items():
        page.paste(f"#{name}", text)
    page.click("", f"#{button}")


def install_and_post(page):
    page.get(SITE)
    soon(lambda: page.value("#pass1"))  # a script proposes a password
    submit(page, "submit", weblog_title="Hive", user_login="ann", pass1=PASSWORD, admin_email="ann@example.com")
    page.sees("WordPress has been installed")
    page.click("Log In", "a")
    soon(lambda: page.execute_script("return document.activeElement?.id"), "user_login")  # a timer moves the focus
    submit(page, "wp-submit", user_login="ann", user_pass=PASSWORD)
    page.sees("Quick Draft")
    submit(page, "save-post", title="First honey", content="Nine jars this year.")
    page.sees("First honey", ".drafts")
    page.get(f"{SITE}/wp-admin/edit.php?post_status=draft")
    page.execute_script("document.querySelector('.editinline').click()")  # "Quick Edit" shows only under the pointer
    page.click("Published", "#the-list [name=_status] option")
    page.click("Update", "#the-list button")
    page.sees("Published", "#the-list .column-date")


def test_wordpress_is_installed_through_https_and_keeps_its_post(new_cluster, tmp_path):
    def all_nodes_serve(text):
        for node in cluster:
            eventually(lambda: curl("-fL", "--cacert", root, "--resolve", f"blog.test:443:{node.address}", SITE),
                       containing(text), within_s=240)

    def expect_the_post():
        all_nodes_serve("Nine jars this year.")
        page.get(SITE)
        page.sees("First honey")
        page.sees("Howdy, ann")
        assert node1.exec("blog_wordpress.1", "cat /var/www/html/upload") == "kept"

    cluster = new_cluster(3)
    node1.promote(node2, node3)
    node1.skep("https setup --private-domain test")
    deploy("1")
    root = tmp_path / "root.pem"
    root.write_text(eventually(lambda: node1.skep("https ca")))
    all_nodes_serve("Installation")
    node1.exec("blog_wordpress.1", "echo kept >/var/www/html/upload")  # in the image's anonymous volume
    # curl checks the certificate: Chromium has no option that names a root.
    with inside(OUTSIDE), Browser(f"--host-resolver-rules=MAP blog.test {node3.address},MAP * ~NOTFOUND,EXCLUDE localhost",
                                  "--ignore-certificate-errors") as page:
        install_and_post(page)
        expect_the_post()
        deploy("2")
        expect_the_post()
        for command in ("shutdown", "start"):
            for node in cluster:
                node.playground(command)
        expect_the_post()
