"""A CSI plugin whose disks are files in a shared folder, mounted through loop devices: csi_plugin.py STORE SOCKET NODE.

STORE has the generated csi_pb2.py, and a folder in volumes/ for each volume. Attaching makes a hard link to the disk,
which the node mounts. Detaching is a true fence: it shrinks that link's loop device, so that all its I/O fails.
Each node is a zone, and its id is as long as CSI allows. A volume with the parameter `locked` needs the secret password=sesame.

The file STORE/faults/METHOD makes a method misbehave. It holds "nothing", "hang", "garbage" or "crash". If
ControllerUnpublishVolume does nothing, any number of nodes can attach a disk. The next call that finds the file
STORE/faults/METHOD.late renames it to STORE/faults/NODE, and does its work only once that is gone.

SPDX-License-Identifier: Apache-2.0
"""
import concurrent.futures
import contextlib
import fcntl
import os
import shutil
import struct
import subprocess
import sys
import threading
import time
import uuid
from pathlib import Path

LOOP_SET_STATUS64, LOOP_GET_STATUS64, SIZE_LIMIT_OFFSET = 0x4C04, 0x4C05, 32
DEFAULT_BYTES = 16 << 20


class Refusal(Exception):
    """Its arguments are the name of a gRPC status, and a message."""


def require(condition, status, message):
    if not condition:
        raise Refusal(status, message)


def run(*arguments, good=(0,)):
    done = subprocess.run(arguments, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    require(done.returncode in good, "INTERNAL", done.stdout)
    return done.stdout.strip()


def text_of(path):
    try:
        return path.read_text()
    except OSError:
        return ""


def devices_of(link):
    """The loop devices through which this link is mounted."""
    return [f"/dev/{one.parts[3]}" for one in Path("/sys/block").glob("loop*") if link.name in text_of(one / "loop/backing_file")]


def sever(link):
    """Makes all I/O of the link's loop devices fail."""
    for path in devices_of(link):
        with open(path, "rb") as device:
            if path in devices_of(link):  # another program may have got the device before it was opened
                status = bytearray(fcntl.ioctl(device, LOOP_GET_STATUS64, bytes(232)))
                struct.pack_into("Q", status, SIZE_LIMIT_OFFSET, 512)
                fcntl.ioctl(device, LOOP_SET_STATUS64, status)


def as_dict(pairs):
    return {pair.key: pair.value for pair in pairs}


def as_pairs(**values):
    return [{"key": key, "value": str(value)} for key, value in values.items()]


def capabilities(*numbers):
    return lambda *_: csi.CapabilitiesResponse(capabilities=[{"rpc": {"value": number}} for number in numbers])


def check_password(request):
    given = as_dict(request.secrets).get("password")
    require(given == "sesame", "UNAUTHENTICATED", f"the password {given} is wrong")


class Plugin:
    """Has a method for each call of CSI. It returns the reply, or None for an empty one."""

    GetPluginCapabilities = capabilities(1, 2)
    ControllerGetCapabilities = capabilities(1, 2, 5, 9)
    NodeGetCapabilities = capabilities(1, 3)

    def __init__(self, store, node):
        self.store, self.node, self.changing = Path(store), node, threading.Lock()

    def fault(self, method):
        return text_of(self.store / "faults" / method)

    def folder(self, request, volume_id=None):
        found = self.store / (volume_id or request.volume_id)
        require(found.exists(), "NOT_FOUND", "there is no such disk")
        if (found / "locked").exists():
            check_password(request)
        return found

    def Probe(self, _):
        pass

    def NodeGetInfo(self, _):
        return csi.NodeGetInfoResponse(node_id=self.node.ljust(256, "_"), accessible_topology={"segments": as_pairs(zone=self.node)})

    def CreateVolume(self, request):
        folder, size = self.store / "volumes" / request.name, request.capacity_range.required_bytes or DEFAULT_BYTES
        for name in as_dict(request.parameters):
            require(name == "locked", "INVALID_ARGUMENT", f"there is no parameter {name}")
            check_password(request)
        if not folder.exists():
            folder.mkdir()
            if request.parameters:
                (folder / "locked").touch()
            if source := request.volume_content_source.snapshot.snapshot_id:
                run("cp", self.store / source, folder / "disk")
            else:
                run("mkfs.ext4", "-qTdefault", folder / "disk", f"{size >> 10}k")
            os.truncate(folder / "disk", size)
        require((folder / "disk").stat().st_size == size, "ALREADY_EXISTS", "it has another size")
        return csi.CreateVolumeResponse(volume={
            "volume_id": f"volumes/{request.name}", "capacity_bytes": size, "volume_context": as_pairs(type="ext4"),
            "accessible_topology": request.accessibility_requirements.requisite})

    def DeleteVolume(self, request):
        folder = self.folder(request, request.id)
        require(not any(map(devices_of, folder.glob("on-*"))), "FAILED_PRECONDITION", "it is in use")
        shutil.rmtree(folder)

    def ControllerPublishVolume(self, request):
        folder = self.folder(request)
        if not (link := next(folder.glob(f"on-{request.node_id.rstrip('_')}-*"), None)):
            require(not any(folder.glob("on-*")) or self.fault("ControllerUnpublishVolume") == "nothing",
                    "FAILED_PRECONDITION", "it is attached to another node")
            os.link(folder / "disk", link := folder / f"on-{request.node_id.rstrip('_')}-{uuid.uuid4()}")
        return csi.ControllerPublishVolumeResponse(publish_context=as_pairs(link=link.name))

    def ControllerUnpublishVolume(self, request):
        for link in self.folder(request).glob(f"on-{request.node_id.rstrip('_')}-*"):
            sever(link)
            link.unlink()

    def ControllerExpandVolume(self, request):
        disk = self.folder(request) / "disk"
        os.truncate(disk, max(disk.stat().st_size, request.capacity_range.required_bytes))
        return csi.ControllerExpandVolumeResponse(capacity_bytes=disk.stat().st_size)

    def CreateSnapshot(self, request):
        disk, copy = self.folder(request, request.source_volume_id) / "disk", self.store / "snapshots" / request.name
        if not copy.exists():
            run("cp", disk, copy)
        return csi.CreateSnapshotResponse(
            snapshot={"snapshot_id": f"snapshots/{copy.name}", "size_bytes": copy.stat().st_size, "ready_to_use": True})

    def DeleteSnapshot(self, request):
        (self.store / request.id).unlink(missing_ok=True)

    def NodeStageVolume(self, request):
        link = self.folder(request) / as_dict(request.publish_context)["link"]
        require(link.exists(), "FAILED_PRECONDITION", "it is not attached to this node")
        if os.path.ismount(request.staging_target_path):
            return
        device = run("losetup", "--find", "--show", link)
        try:
            run("e2fsck", "-p", device, good=(0, 1))
            run("resize2fs", "-f", device)  # growing it while mounted needs CAP_SYS_RESOURCE, which a test may lack
            run("mount", "-t", as_dict(request.volume_context)["type"], "-o",
                ",".join(["rw", *request.volume_capability.mount.mount_flags]), device, request.staging_target_path)
        finally:
            run("losetup", "--detach", device)  # takes effect at the unmount

    def NodePublishVolume(self, request):
        self.folder(request)
        if not os.path.ismount(request.target_path):
            run("mount", "--mkdir", "--bind", request.staging_target_path, request.target_path)

    def NodeExpandVolume(self, request):
        for link in self.folder(request).glob(f"on-{self.node}-*"):
            run("losetup", "--set-capacity", *devices_of(link))
            run("resize2fs", *devices_of(link))

    def NodeUnpublishVolume(self, request):
        if os.path.ismount(request.path):
            run("umount", request.path)

    NodeUnstageVolume = NodeUnpublishVolume

    def answer(self, method, data, context):
        with contextlib.suppress(FileNotFoundError):
            held = (self.store / f"faults/{method}.late").rename(self.store / "faults" / self.node)
            while held.exists():
                time.sleep(0.1)
        while self.fault(method) == "hang" and context.is_active():
            time.sleep(0.1)
        if self.fault(method) == "crash":
            os._exit(1)
        if fault := self.fault(method):
            return b"\xff garbage" if fault == "garbage" else b""
        kind = getattr(csi, f"{method}Request", csi.DeleteRequest if method.startswith("Delete") else csi.UnmountRequest)
        try:
            with self.changing if data else contextlib.nullcontext():
                require(context.is_active(), "CANCELLED", "the caller is gone")
                return (getattr(self, method)(kind.FromString(data)) or csi.Empty()).SerializeToString()
        except Refusal as refusal:
            context.abort(grpc.StatusCode[refusal.args[0]], refusal.args[1])

    def service(self, call):
        """gRPC asks this for the handler of each call."""
        return grpc.unary_unary_rpc_method_handler(lambda *given: self.answer(call.method.rpartition("/")[2], *given))


if __name__ == "__main__":
    sys.path.append(sys.argv[1])
    import csi_pb2 as csi
    import grpc

    server = grpc.server(concurrent.futures.ThreadPoolExecutor(32), [Plugin(sys.argv[1], sys.argv[3])])
    server.add_insecure_port(f"unix:{sys.argv[2]}")
    server.start()
    server.wait_for_termination()
