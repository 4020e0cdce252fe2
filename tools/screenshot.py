"""Takes the README's picture of the page, docs/page.png, from a real playground. Run it with `./dev screenshot`.

With a folder as its argument it pictures every view there instead: on a desktop and a phone, light and dark.
tests/support/isolated.sh removes the playground.

SPDX-License-Identifier: Apache-2.0
"""
import io
import itertools
import pathlib
import sys

from PIL import Image

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path.append(str(ROOT / "tests/support/nodes"))
from browser import Browser, link  # noqa: E402
from harness import node1, playground  # noqa: E402

IDLE = "busybox:1.28.3 sleep 9999"
SHOP = {
    "web": "--replicas 9 --network front -p 8080:80 --update-parallelism 4 --update-delay 1h httpd:2.4.34",
    "api": "--replicas 6 --network front --network back --secret db_password busybox:1.28.3 "
           "sh -c 'while echo GET /orders/$RANDOM 200; do sleep 9; done'",
    "db": "--network back --secret db_password --mount source=orders,target=/data "
          f"--health-cmd true --health-interval 3s {IDLE}",
    "cache": f"--replicas 2 --network back {IDLE}",
    "logs": f"--mode global {IDLE}",
    "mail": "--network back --restart-delay 1h busybox:1.28.3 "
            "sh -c 'echo reading the settings; echo fatal: SMTP_HOST is not set; exit 1'",
}
VIEWS = ("", "services", "services/shop_web", "services/shop_mail", "services/shop_api/logs", "services/shop_db/settings",
         "services/shop_db/terminal", "tasks/TASK",
         "stacks", "stacks/shop", "deploy", "nodes", "nodes/node2", "volumes", "backups", "secrets", "drivers", "events")


def deploy(page):
    """A shop with one broken service, and one in the middle of an update."""
    for network in ("front", "back"):
        node1.skep(f"network create -d overlay {network}")
    node1.skep("secret create db_password -", input="example")
    for name, options in SHOP.items():
        node1.skep(f"service create -d --init --name shop_{name} --label com.docker.stack.namespace=shop {options}")
    page.log_in(link())
    page.sees("21 running tasks")
    node1.skep("service update -d --image httpd:2.4.35 shop_web")
    page.sees("4 new")
    page.refresh()  # fills the gaps that the old tasks have left
    page.sees("SMTP_HOST")
    page.sees("shop_mail crashed", ".timeline")


def picture(page):
    page.counts(0, ".loading")
    page.execute_script("return Promise.allSettled(document.getAnimations().map((one) => one.finished)).then(() => {})")
    return Image.open(io.BytesIO(page.get_screenshot_as_png())).convert("RGB")


def main():
    playground("up")
    with Browser() as page:
        deploy(page)
        if len(sys.argv) == 1:
            page.emulate(1160, 884, scale=1.5)
            small = picture(page).quantize(method=Image.Quantize.MAXCOVERAGE, kmeans=1)
            return small.save(ROOT / "docs/page.png", optimize=True)
        place = pathlib.Path(sys.argv[1])
        place.mkdir(parents=True, exist_ok=True)
        for view, width, theme in itertools.product(VIEWS, (1280, 390), ("light", "dark")):
            page.emulate(width, 1000, theme)
            page.go(view.replace("TASK", node1.running("shop_db")[0]["ID"]))
            picture(page).save(place / f"{view.replace('/', '-') or 'overview'}-{width}-{theme}.png")


if __name__ == "__main__":
    main()
