"""Machines that boot: QEMU guests with Debian's kernel, systemd and a disk, and a laptop that reaches them by ssh.

    def test_a_node_is_back_after_a_reboot(boot):
        (one,) = boot("debian12")
        one.install()
        one.skep("swarm init")
        one.reboot()
        patiently(one.count_ready, 1)

The guests take a playground's place, with its names and addresses, so `curl`, `traffic.get` and `load` work unchanged.
They reach nothing but each other and the laptop. Each has the users root, `admin`, who may use sudo, and `visitor`,
who may not. machine_image.sh lists the systems, and makes their disks.

Without KVM the processor is emulated, so take no timings. The guests' clocks then run slowly, which lengthens all their
deadlines alike. They agree with each other, but fall behind the laptop's.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import functools
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess

from harness import DIR, LOG_LINES_SHOWN, SKEP, TREE, Matching, Node, eventually, run
from traffic import OUTSIDE, OUTSIDE_ADDRESS

SYSTEMS = TREE / "out/machines"
PATIENCE_S = 900  # for one step of an emulated guest on a busy host
CPU_INFO = pathlib.Path("/proc/cpuinfo").read_text()
# /dev/kvm alone proves nothing: some hosts offer a software variant that can't boot an ordinary kernel.
HAS_KVM = os.access("/dev/kvm", os.W_OK) and CPU_INFO == Matching(r"\b(svm|vmx)\b")
# The second line saves the emulator work.
KERNEL_OPTIONS = ("loglevel=4 systemd.show_status=1 net.ifnames=0 tsc=reliable no_timer_check "
                  "mitigations=off nokaslr norandmaps init_on_alloc=0 nowatchdog cryptomgr.notests")

patiently = functools.partial(eventually, within_s=PATIENCE_S, every_s=2)


def package(pattern):
    """The newest file in out/package whose name matches."""
    found = list((TREE / "out/package").glob(pattern))
    assert found, f"there is no out/package/{pattern}: run ./dev package"
    return max(found, key=os.path.getmtime)


def archive(architecture="amd64"):
    return package(f"skep-[0-9]*-linux-{architecture}.tar.gz")


class Laptop:
    """This machine, on the guests' network, with a home folder of its own. Its ssh accepts hosts that it doesn't know."""

    home = pathlib.Path(DIR, "laptop")
    key, known_hosts, ssh_config = home / "key", home / "known_hosts", home / "ssh_config"
    # Put before a command, it runs on the laptop.
    prefix = ("nsenter", f"--net={OUTSIDE}", "env", "-i", "-C", home, f"HOME={home}", f"PATH={home}/bin:{os.environ['PATH']}")

    def set_up(self):
        run("ip", "netns", "add", os.path.basename(OUTSIDE))
        (self.home / "bin").mkdir(parents=True)
        (self.home / "bin/skep").symlink_to(SKEP)
        # ssh ignores $HOME.
        (self.home / "bin/ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {self.ssh_config} "$@"\n')
        self.ssh_config.write_text(f"User root\nIdentityFile {self.key}\nUserKnownHostsFile {self.known_hosts}\n"
                                   "StrictHostKeyChecking accept-new\nKexAlgorithms curve25519-sha256\nLogLevel error\n")
        self.shell(f"""chmod +x bin/ssh; ssh-keygen -q -t ed25519 -N '' -f key; ip link set lo up
            ip link add lan address 52:54:00:00:00:fe up type bridge; ip address add {OUTSIDE_ADDRESS}/24 dev lan""")

    def run(self, command, *arguments, timeout_s=PATIENCE_S, **options):
        return run(*self.prefix, *shlex.split(command), *arguments, timeout_s=timeout_s, **options)

    def shell(self, script, **options):
        return self.run("sh -ec", script, **options)

    def skep(self, command, *arguments, **options):
        """Without -H, so it uses the laptop's current context."""
        return self.run(f"skep {command}", *arguments, **options)


laptop = Laptop()


class Machine(Node):
    """A guest. `run` and `shell` work in it, as root. `skep`, `docker` and `get` work here, through a forwarded socket.

    Node's methods that need a playground don't apply.
    """

    def __init__(self, number):
        super().__init__(number)
        self.system, self.console = self.folder / "system", self.folder / "console"
        # The test's own connection is independent of what the test does to the laptop's configuration.
        self.ssh = (shutil.which("ssh"), "-F", "none", "-S", self.folder / "ssh", "-oBatchMode=yes", f"root@{self.address}")

    @property
    def architecture(self):
        return "arm64" if self.system.readlink().name == "arm64" else "amd64"

    @property
    def slow(self):
        return int((self.folder / "slow").read_text())

    def create(self, system, slow):
        assert (SYSTEMS / system).exists(), f"the guest has no disk: run tests/support/nodes/machine_image.sh {system}"
        self.folder.mkdir()
        self.system.symlink_to(SYSTEMS / system)
        (self.folder / "slow").write_text(str(slow))
        run("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", self.system / "disk", self.folder / "disk")
        laptop.shell(f"ip tuntap add {self.name} mode tap; ip link set {self.name} master lan up")

    def power_on(self):
        if self.architecture == "arm64":  # QEMU's counter ticks at 1 GHz at most, whatever frequency it claims
            qemu, options = f"aarch64 -M virt -cpu cortex-a72,cntfrq={self.slow * 10**9}", "console=ttyAMA0"
        elif HAS_KVM and self.slow == 1:
            qemu, options = "x86_64 -M q35 -accel kvm -cpu host", "console=ttyS0"
        else:  # the guest counts the host's cycles, and is told that a second has more of them
            khz = round(float(re.search(r"cpu MHz\s*: (.*)", CPU_INFO)[1]) * 1000 * self.slow)
            qemu, options = "x86_64 -M q35,sata=off -cpu Westmere", f"console=ttyS0 clocksource=tsc tsc_early_khz={khz}"
        key = laptop.key.with_suffix(".pub")
        laptop.run(f"""env -C {self.folder} qemu-system-{qemu} -m 1536 -nodefaults -display none -daemonize -pidfile pid
            -kernel system/kernel -initrd system/initrd -drive file=disk,if=virtio,cache=unsafe -device virtio-rng-pci
            -chardev file,id=console,path=console,append=on -serial chardev:console
            -netdev tap,id=lan,ifname={self.name},script=no,downscript=no
            -device virtio-net-pci,netdev=lan,romfile=,mac=52:54:00:00:00:{self.number:02} -append""",
                   f"{KERNEL_OPTIONS} {options} name={self.name} address={self.address} gateway={OUTSIDE_ADDRESS} "
                   f"key={key.read_text().split()[1]} slow={self.slow} slow_since={int(key.stat().st_mtime)}")

    def cut_power(self):
        """What the guest hasn't written to its disk is lost."""
        with contextlib.suppress(FileNotFoundError):  # it is off already
            pid = int((self.folder / "pid").read_text())
            os.kill(pid, signal.SIGKILL)
            (self.folder / "pid").unlink()
            eventually(lambda: not os.path.exists(f"/proc/{pid}"))
        self.hang_up()

    def hang_up(self):
        run(*self.ssh, "-O", "exit", check=False)

    def connect(self):
        """Opens the connection that all commands share, unless it is open. It also forwards skepd's socket."""
        if not (self.folder / "ssh").exists():
            settings = ("StrictHostKeyChecking=no UserKnownHostsFile=/dev/null KexAlgorithms=curve25519-sha256 ConnectTimeout=60 "
                        "ControlPersist=yes StreamLocalBindUnlink=yes ServerAliveInterval=10 ServerAliveCountMax=30")
            laptop.run("", *self.ssh, "-MN", "-i", laptop.key, "-L", f"{self.socket}:/run/skep/skep.sock",
                       *(f"-o{one}" for one in settings.split()), stdin=subprocess.DEVNULL)

    def run(self, command, *arguments, **options):
        self.connect()
        words = [*shlex.split(command), *map(str, arguments)]
        return laptop.run("", *self.ssh, shlex.join(words), **(options if "stdin" in options else {"input": "", **options}))

    def skep(self, command, *arguments, timeout_s=PATIENCE_S, **options):
        self.connect()
        return super().skep(command, *arguments, timeout_s=timeout_s, **options)

    @property
    def api(self):
        self.connect()
        return super().api

    def boot_id(self):
        return self.run("cat /proc/sys/kernel/random/boot_id")

    def wait_for_boot(self, after=None):
        """Waits until systemd has started all units, in another boot than the one whose id is `after`."""
        patiently(lambda: self.boot_id() != after)
        patiently(lambda: self.run("systemctl is-system-running --wait", check=False), Matching("running|degraded"))

    def begin_reboot(self):
        """Returns the id of the boot that ends."""
        ending = self.boot_id()
        self.run("shutdown -r now", check=False)  # the connection may end first
        return ending

    def reboot(self):
        self.wait_for_boot(after=self.begin_reboot())

    def put(self, file, path):
        """Copies a file of this machine into the guest."""
        with open(file) as content:
            self.run("sh -c", 'cat >"$0"', path, stdin=content)

    def install(self, file=None):
        """Installs an archive, by default the newest. A .deb needs the system `packaged`."""
        file = file or archive(self.architecture)
        if str(file).endswith(".deb"):
            self.put(file, "skep.deb")
            return self.run("dpkg -i skep.deb")
        self.put(file, "skep.tar.gz")
        return self.shell("rm -rf skep && tar -xf skep.tar.gz && skep/install")

    def log_tails(self):
        """(title, last lines) of the console, and of the journal if the guest answers."""
        yield f"the console of {self}", run("tail", "-n", 10, self.console, errors="replace")
        with contextlib.suppress(AssertionError, subprocess.TimeoutExpired):
            yield f"the journal of {self}", self.run("journalctl -u 'skep*' -n", LOG_LINES_SHOWN, timeout_s=60)


def all_machines():
    return [Machine(number) for number in range(1, 1 + len(list(pathlib.Path(DIR).glob("*/system"))))]


def boot(*systems, slow=1 if HAS_KVM else 3):
    """Adds a guest of each system, and returns them once they are up. Their clocks are `slow` times slower, at most 4."""
    if not laptop.home.exists():
        laptop.set_up()
    added = [Machine(number) for number, _ in enumerate(systems, 1 + len(all_machines()))]
    for machine, system in zip(added, systems):
        machine.create(system, slow)
        machine.power_on()
    for machine in added:
        machine.wait_for_boot()
    return added


def remove_all():
    for machine in all_machines():
        machine.cut_power()
        shutil.rmtree(machine.folder)
    if laptop.home.exists():
        shutil.rmtree(laptop.home)
        run("ip", "netns", "delete", os.path.basename(OUTSIDE))
