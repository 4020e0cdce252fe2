"""A month with real programs, from Compose files in the form that their makers publish.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

import images
import more_images
from harness import Matching, curl, eventually, needs, node1, node3
from projects import project  # noqa: F401

pytestmark = [pytest.mark.endurance,
              needs(more_images.LAYER)]
POSTGRES = {"image": "postgres", "environment": {"POSTGRES_PASSWORD": "secret"}, "volumes": ["./pgdata:/var/lib/postgresql/data"]}


def deploy(project):
    return project.deploy(timeout_s=600)


def test_three_etcd_members_with_a_health_check_form_a_cluster(project):
    more_images.push("etcd", "latest")
    names = ("etcd1", "etcd2", "etcd3")
    for name in names:
        project.services[name] = {
            "image": "etcd", "volumes": [f"./{name}:/etcd-data"],
            "command": f"etcd --name {name} --data-dir /etcd-data --listen-client-urls http://0.0.0.0:2379 "
                       f"--advertise-client-urls http://{name}:2379 --listen-peer-urls http://0.0.0.0:2380 "
                       f"--initial-advertise-peer-urls http://{name}:2380 --initial-cluster-state new "
                       "--initial-cluster " + ",".join(f"{one}=http://{one}:2380" for one in names),
            "healthcheck": {"test": ["CMD", "etcdctl", "endpoint", "health"], "interval": "5s", "timeout": "5s", "retries": 3}}
    deploy(project)
    project.run("etcd1", "etcdctl put colour blue")
    node1.skep("stack stop", project.name)
    node1.skep("stack start", project.name)
    assert project.run("etcd3", "etcdctl get --print-value-only colour") == ["blue"]


def test_mosquitto_gets_its_edited_settings_and_keeps_its_messages(project):
    more_images.push("eclipse-mosquitto", "latest")
    settings = "user nobody\nlistener 1883\npersistence true\npersistence_location /mosquitto/data/\nallow_anonymous "
    project.write("config/mosquitto.conf", settings + "true\n")
    project.services["broker"] = {"image": "eclipse-mosquitto", "restart": "unless-stopped",
                                  "volumes": [f"./{name}:/mosquitto/{name}" for name in ("config", "data", "log")]}
    deploy(project)
    project.run("broker", "mosquitto_pub -r -q 1 -t door -m open")
    project.write("config/mosquitto.conf", settings + "false\n")
    assert "WARNING" not in deploy(project)
    project.run("broker", "mosquitto_pub -t door -m closed", fails="not authorised")
    node1.skep("stack rollback", project.name)
    assert project.run("broker", "mosquitto_sub -C 1 -W 5 -t door") == ["open"]


def test_two_services_write_to_one_folder(project):
    images.push("nginx")
    project.write("uploads/logo", "logo")
    project.services["web"] = {"image": "nginx", "ports": ["8080:80"], "volumes": ["./uploads:/usr/share/nginx/html"]}
    project.service("worker", "./uploads:/uploads", on=None)
    deploy(project)
    project.run("web", "echo one >/usr/share/nginx/html/photo")
    project.run("worker", "cat /uploads/photo >/uploads/thumbnail")
    project.write("uploads/logo", "new logo")
    deploy(project)
    assert [curl(f"{node3.address}:8080/{name}") for name in ("logo", "thumbnail")] == ["new logo", "one"]


def test_django_is_migrated_by_stack_run_and_a_laptops_database_stays_out(project):
    images.push("postgres")
    more_images.push("django", "latest")
    project.write("app/settings.py", """
SECRET_KEY = "test"
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "HOST": "db", "NAME": "postgres", "USER": "postgres", "PASSWORD": "secret"}}
ROOT_URLCONF, urlpatterns, DEBUG = "settings", [], True
""")
    project.write("app/manage.py", "from django.core.management import execute_from_command_line\nexecute_from_command_line()\n")
    project.services = {"db": POSTGRES, "web": {
        "image": "django", "command": "python manage.py runserver --noreload 0.0.0.0:8000", "volumes": ["./app:/code"], "init": True,
        "environment": ["DJANGO_SETTINGS_MODULE=settings"], "depends_on": {"db": {"condition": "service_healthy"}}}}
    deploy(project)
    assert node1.skep(f"stack run {project.name} web python manage.py migrate") == Matching("Applying auth.0001_initial... OK")

    def migrations():
        return node1.skep(f"stack run -e PGPASSWORD=secret {project.name} db psql -h db -U postgres -At", input="SELECT count(*) FROM django_migrations")

    count = migrations()
    node1.skep(f"cp {project.name}_db:/var/lib/postgresql/data pgdata", cwd=project.folder)
    project.write("pgdata/PG_VERSION", "9.6")
    project.deploy(fails="./pgdata, a database,")
    project.deploy("--keep pgdata")
    node1.skep("service restart", f"{project.name}_db")
    assert migrations() == count != "0"


def test_nginx_whose_entrypoint_touches_its_settings_outlives_its_node(project):
    images.push("nginx", "touching", files={"/docker-entrypoint.d/10-ipv6.sh": "cd /etc/nginx/conf.d; touch default.conf; sed -i s/absent/x/ default.conf\n"})
    project.write("conf.d/default.conf", "server { listen 80; return 200 mine; }\n")
    project.services["web"] = {"image": "touching", "ports": ["8080:80"], "volumes": ["./conf.d:/etc/nginx/conf.d"]}
    node1.set_availability(node1, "pause")
    deploy(project)
    node1.set_availability(node1, "active")
    project.wait_until_unwritten()
    home = project.node_of("web")
    home.playground("crash")
    eventually(lambda: project.node_of("web").name != home.name, within_s=120)
    eventually(lambda: curl(f"{node1.address}:8080/"), "mine")
    home.playground("start")
