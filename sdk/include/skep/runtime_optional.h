/* The optional interfaces of a runtime driver (skep/runtime.h): exec, images, their content, a
 * container's streams and its files. A driver lists those that it has in its descriptor.
 *
 * skep/abi.h explains the notation of the operations.
 * SPDX-License-Identifier: Apache-2.0 */
#ifndef SKEP_RUNTIME_OPTIONAL_H
#define SKEP_RUNTIME_OPTIONAL_H

#include "skep/abi.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Additional processes in a running container. Object key: exec_id (64 hex, chosen by the host). */
#define SKEP_RUNTIME_EXEC_1 "skep.runtime.exec/1"
typedef struct skep_runtime_exec_1 {
  uint32_t struct_size;
  uint32_t reserved;

  /* Prepares a process; nothing runs yet. The host has made the FIFOs, and opens its ends of stdout
   * and stderr for reading before start.
   *
   * Request ExecRequest:
   *   id            hex64
   *   exec_id       hex64
   *   argv          [text] 1..        Program and arguments.
   *   env?          [text]            K=V, added to the container's.
   *   user?         text              uid[:gid] or names. Default: the container's.
   *   working_dir?  text              A path in the container. Default: the container's.
   *   tty?          bool              The process has a terminal; stderr is then not used.
   *   privileged?   bool              All capabilities.
   *   stdin?        path              A FIFO. Default: the null device.
   *   stdout?       path              A FIFO. Default: the null device.
   *   stderr?       path              A FIFO. Default: the null device.
   *   rows?         int 1..65535 = 0  Terminal size in characters. Default: the driver's.
   *   cols?         int 1..65535 = 0  Terminal size in characters. Default: the driver's.
   * Errors:
   *   NOTFOUND      there is no such container
   *   EXISTS        the id exists with another request
   *   PRECONDITION  the container isn't running
   * [changes exec_id] */
  skep_call create;

  /* Starts the process.
   *
   * Request:
   *   id       hex64
   *   exec_id  hex64
   * Reply:
   *   pid      int 0..  A PID in the host's namespace.
   * Errors:
   *   NOTFOUND  there is no such process, or its program is missing; the message is the runtime's
   *             own
   *   INVALID   the program can't be executed; the message is the runtime's own
   * [changes exec_id] */
  skep_call start;

  /* Changes the size of its terminal.
   *
   * Request:
   *   id       hex64
   *   exec_id  hex64
   *   rows     int 0..65535  A size in characters.
   *   cols     int 0..65535  A size in characters.
   * Errors:
   *   NOTFOUND  there is no such process
   * [changes exec_id] */
  skep_call resize;

  /* Completes when the process has exited. The driver forgets the process with the first reply.
   *
   * Request:
   *   id         hex64
   *   exec_id    hex64
   * Reply:
   *   exit_code  int 0..255  The exit code; 128 plus the signal number if a signal killed it.
   * Errors:
   *   NOTFOUND  there is no such process
   * [waits exec_id] */
  skep_call wait;

  /* Closes the process's standard input.
   *
   * Request:
   *   id       hex64
   *   exec_id  hex64
   * Errors:
   *   NOTFOUND  there is no such process
   * [changes exec_id] */
  skep_call close_stdin;

  /* Sends a signal to the process.
   *
   * Request:
   *   id       hex64
   *   exec_id  hex64
   *   signal   text 1..  A signal's name or number: SIGHUP, 1.
   *   group?   bool      Also to the other processes of its process group, if the driver can.
   * Errors:
   *   NOTFOUND  there is no such process
   * [changes] */
  skep_call signal;
} skep_runtime_exec_1;

/* The images of the node. Object key: the reference. REF is always fully qualified:
 * "docker.io/library/httpd:2.4", or with "@sha256:..". */
#define SKEP_RUNTIME_IMAGES_1 "skep.runtime.images/1"

/* Credentials for a registry. Never logged, and forgotten after the call.
 * Object RegistryAuth:
 *   username?        text  The account.
 *   password?        text  Its password.
 *   server_address?  text  The registry that the credentials are for. Default: the image's.
 *   identity_token?  text  Instead of name and password. */

/* A platform on which an image runs.
 * Object ImagePlatform:
 *   os?            text  Such as linux. Default: any.
 *   architecture?  text  Go's name for it. Default: any.
 *   variant?       text  Such as v8. Default: any. */

typedef struct skep_runtime_images_1 {
  uint32_t struct_size;
  uint32_t reserved;

  /* Pulls an image.
   *
   * Request:
   *   image         text 1..      A REF.
   *   auth?         RegistryAuth
   * Item PullProgress:
   *   layer         digest
   *   status        Downloading|Download complete
   *                               This layer's progress.
   *   current       int 0..       Bytes so far.
   *   total         int 0..       Bytes in all.
   * Reply ImageInfo:
   *   id            digest
   *   tags          [text 1..]    The references that name it.
   *   digests       [text 1..]    The same, with the digest they had in the registry.
   *   created_at    text 20..40   RFC 3339 text, as recorded in the image.
   *   size          int 0..       Bytes on the node.
   *   architecture  text          Go's name for it, such as amd64. Empty if the image does not
   *                               specify one.
   *   os            text          Such as linux.
   *   config        object        The image's OCI config object (Entrypoint, Cmd, Env, ...).
   *   layers        [digest]      The digests of its layers' contents, the lowest first.
   *   kept?         bool          It was loaded or named by hand, so a pull can't bring it back.
   * Errors:
   *   NOTFOUND     the registry has no such image
   *   DENIED       the credentials are wrong
   *   UNAVAILABLE  the registry is not reachable; the message names its host
   * [streams image] */
  skep_call pull;

  /* Describes one image.
   *
   * Request:
   *   image  text 1..  A fully qualified reference, or an image's id.
   * Reply: ImageInfo
   * Errors:
   *   NOTFOUND  it is not on the node: "No such image: REF"
   * [reads image] */
  skep_call inspect;

  /* Lists all images of the node.
   *
   * Reply:
   *   images  [ImageInfo]  In an order chosen by the driver.
   * [reads] */
  skep_call list;

  /* Removes a name from an image. Removing the last name deletes the image.
   *
   * Request:
   *   image     text 1..    A fully qualified reference, or an image's id.
   *   force     bool        Remove it even if a container uses it.
   * Reply RemovedImage:
   *   untagged  [text 1..]  The removed names.
   *   deleted   [digest]    The deleted images.
   * Errors:
   *   NOTFOUND  it is not on the node: "No such image: REF"
   *   BUSY      a container uses it, and force is false; the message names the container
   * [changes image] [120 s] */
  skep_call remove;

  /* Asks the registry what a reference means now, and downloads no layer. Uses the mirrors and
   * certificates that pull uses. Does not block a host thread. Every deploy waits for it.
   *
   * Request:
   *   image       text 1..         A REF.
   *   auth?       RegistryAuth
   * Reply ResolvedImage:
   *   digest      digest           Of the manifest or index.
   *   media_type  text             Of the manifest or index, as the registry names it.
   *   size        int 0..          Bytes of that document.
   *   platforms   [ImagePlatform]  Where the image runs. Empty: anywhere, or not known.
   * Errors:
   *   NOTFOUND     the registry has no such image
   *   DENIED       the credentials are wrong
   *   UNAVAILABLE  the registry is not reachable; the message names its host
   * [reads] [3 s] [optional] */
  skep_call resolve;

  /* Checks credentials with a registry, and keeps nothing. Does not block a host thread.
   *
   * Request:
   *   registry  text 1..      As in a reference: docker.io, or HOST:PORT.
   *   auth      RegistryAuth
   * Errors:
   *   DENIED  the credentials are wrong
   * [reads] [15 s] [optional] */
  skep_call login;
} skep_runtime_images_1;

/* The bytes of the node's images: blobs, archives and pushes. A driver that has this also has
 * skep.runtime.images/1.
 *
 * Bytes travel through a FIFO that the host made. The host holds both of its ends open during the
 * call, and closes the writing end after its last byte. The driver closes its own end before it
 * replies. Only stat, manifest and space may block a host thread. The others have no deadline, and
 * end within a second when they are cancelled. A full disk is SKEP_E_EXHAUSTED. */
#define SKEP_RUNTIME_CONTENT_1 "skep.runtime.content/1"

/* A manifest, a config or a layer.
 * Object Blob:
 *   digest       digest
 *   size         int 0..  A number of bytes.
 *   media_type?  text     As in a manifest. Default: not known. */

/* An image of an archive, for one platform.
 * Object LoadedImage:
 *   id            digest
 *   name?         text      Its REF.
 *   architecture  text 1..  Go's name for it.
 *   manifest      Blob */

typedef struct skep_runtime_content_1 {
  uint32_t struct_size;
  uint32_t reserved;

  /* Says which of these blobs the node has.
   *
   * Request:
   *   digests  [digest]  The blobs to look for.
   * Reply:
   *   blobs    [Blob]    Those that are on the node.
   * [reads] */
  skep_call stat;

  /* Lists the blobs of an image, for the node's platform.
   *
   * Request:
   *   image     text 1..  A fully qualified reference, or an image's id.
   * Reply ImageManifest:
   *   manifest  Blob
   *   blobs     [Blob]    Its config, then its layers, the lowest first.
   * Errors:
   *   NOTFOUND  it is not on the node: "No such image: REF"
   * [reads image] */
  skep_call manifest;

  /* Writes a blob to the FIFO. SKEP_E_NOTFOUND comes before any byte.
   *
   * Request:
   *   digest   digest
   *   offset?  int 0.. = 0  Bytes to skip.
   *   fifo     text 1..     The path of a FIFO whose ends the host holds open.
   * Errors:
   *   NOTFOUND  the blob is not on the node
   * [waits digest] */
  skep_call read;

  /* Stores what the FIFO holds as a blob. It stays for an hour or until the driver restarts, and
   * after a tag for as long as the image.
   *
   * Request:
   *   digest  digest
   *   fifo    text 1..  The path of a FIFO whose ends the host holds open.
   * Errors:
   *   INVALID    the bytes have another digest
   *   EXHAUSTED  the disk is full
   * [waits digest] */
  skep_call write;

  /* Moves a name to an image; the name's previous image keeps its id. A stored manifest becomes an
   * image that can run.
   *
   * Request:
   *   image  text 1..  A fully qualified reference, an image's id, or the digest of a stored
   *                    manifest.
   *   name   text 1..  A REF. Its digest may be that of an index which the node lacks.
   *   keep?  bool      The image is reported as kept while it has this name.
   * Errors:
   *   NOTFOUND  the image, or one of the manifest's blobs, is not on the node
   *   INVALID   the manifest is damaged, or for another platform
   * [waits name] */
  skep_call tag;

  /* Stores the images of the tar archive that the FIFO holds: what `docker save` writes, or an OCI
   * layout. It may be compressed. The images can run, and are "kept". An invalid archive leaves
   * nothing behind.
   *
   * Request:
   *   fifo      text 1..       The path of a FIFO whose ends the host holds open.
   *   unnamed?  bool           The images aren't "kept", their names are only reported, and an
   *                            image that the node has stays as it is. Images for Linux on other
   *                            architectures are reported too; only their blobs stay, as after a
   *                            write.
   * Reply:
   *   images    [LoadedImage]  One entry for each name and platform, and for each image without a
   *                            name.
   * Errors:
   *   INVALID    the archive is truncated, damaged, or for another platform
   *   EXHAUSTED  the disk is full
   * [waits] */
  skep_call load;

  /* Writes an archive to the FIFO that is both an OCI layout and Docker's. SKEP_E_NOTFOUND comes
   * before any byte.
   *
   * Request:
   *   images  [text 1..]  An image that is given by a tag has that name in the archive.
   *   fifo    text 1..    The path of a FIFO whose ends the host holds open.
   * Errors:
   *   NOTFOUND  one is not on the node: "No such image: REF"
   * [waits] */
  skep_call save;

  /* Sends an image to its registry, and returns its manifest. Uses the certificates that pull uses.
   *
   * Request:
   *   image    text 1..      A REF with a tag.
   *   auth?    RegistryAuth
   * Item PushProgress:
   *   layer    digest
   *   status   Pushing|Pushed|Layer already exists
   *                          This layer's progress.
   *   current  int 0..       Bytes so far.
   *   total    int 0..       Bytes in all.
   * Reply: Blob
   * Errors:
   *   NOTFOUND     it is not on the node: "No such image: REF"
   *   DENIED       the credentials are wrong
   *   UNAVAILABLE  the registry is not reachable, or refuses the image; the message names its host
   * [streams image] */
  skep_call push;

  /* Measures the file system that holds the images, as df counts.
   *
   * Reply ImageSpace:
   *   used_bytes  int 0..  A number of bytes.
   *   free_bytes  int 0..  A number of bytes.
   * [reads] */
  skep_call space;
} skep_runtime_content_1;

/* The standard streams of a container's main process. They stay usable while the host or the driver
 * is away. Object key: the container id. Each call gives SKEP_E_NOTFOUND for a missing
 * container. */
#define SKEP_RUNTIME_ATTACH_1 "skep.runtime.attach/1"
typedef struct skep_runtime_attach_1 {
  uint32_t struct_size;
  uint32_t reserved;

  /* Says where the streams of the main process are. Works from create on, before start too.
   *
   * A client of the socket gets all output from its connect on. A packet is the byte 1 (stdout, or
   * a terminal) or 2 (stderr), and then up to 64 KiB. While a client doesn't read, the process
   * waits. The host shuts down its sending side when the process has exited. It then gets the rest,
   * and the end. At least 32 clients may be connected.
   *
   * Request:
   *   id      hex64
   * Reply AttachPoints:
   *   output  path   A SOCK_SEQPACKET socket. The path may be too long for sun_path.
   *   stdin?  path   With "stdin_open": the FIFO that leads to its input.
   * Errors:
   *   NOTFOUND      there is no such container
   *   PRECONDITION  it has no process, or that has exited
   * [reads id] */
  skep_call open;

  /* Changes the size of its terminal, if it has one.
   *
   * Request:
   *   id    hex64
   *   rows  int 0..65535  The number of rows.
   *   cols  int 0..65535  The number of columns.
   * Errors:
   *   NOTFOUND      there is no such container
   *   PRECONDITION  it has no process, or that has exited
   * [changes] */
  skep_call resize;

  /* Ends its input, once the host has closed the FIFO too.
   *
   * Request:
   *   id  hex64
   * Errors:
   *   NOTFOUND  there is no such container
   * [changes] */
  skep_call close_stdin;
} skep_runtime_attach_1;

/* A container's files.
 *
 * If the container has a process, started or not, the files are those that it sees. Otherwise they
 * are its root with "mounts" in place, where a tmpfs is empty and read-only; without that field,
 * such a call is SKEP_E_BUSY. Nothing outside is ever read or written, whatever the container or an
 * archive does, and no device is opened or made. Links are resolved in the container, the last one
 * only if the path ends in "/" or "/.". A missing path is SKEP_E_NOTFOUND. FIFOs are as in
 * skep.runtime.content/1. */
#define SKEP_RUNTIME_FILES_1 "skep.runtime.files/1"
typedef struct skep_runtime_files_1 {
  uint32_t struct_size;
  uint32_t reserved;

  /* Describes a path.
   *
   * Request:
   *   id            hex64
   *   path          text 1..        A path in the container, from its root.
   *   mounts?       [Mount] = null  For a container without a process.
   * Reply FileFacts:
   *   name          text            The path's last part.
   *   size          int 0..         Bytes.
   *   mode          int 0..         Type and permissions, as st_mode.
   *   modified_at   text            RFC 3339, in UTC.
   *   link_target?  text            The absolute path that a link leads to. Default: it is no link.
   * Errors:
   *   NOTFOUND  there is no such container, or no such path
   *   BUSY      the container has just stopped, or another call has its root mounted
   * [reads] */
  skep_call stat;

  /* Writes a path, and all below it, to the FIFO as a tar archive. Its names begin with the path's
   * last part.
   *
   * Request:
   *   id       hex64
   *   path     text 1..        A path in the container, from its root.
   *   mounts?  [Mount] = null  For a container without a process.
   *   fifo     path
   * Errors:
   *   NOTFOUND  there is no such container, or no such path
   *   BUSY      the container has just stopped, or another call has its root mounted
   * [waits] */
  skep_call read;

  /* Extracts the tar archive that the FIFO holds, which may be compressed, into the folder at the
   * path. If the archive is invalid, earlier entries stay, but no part of a file does.
   *
   * Request:
   *   id           hex64
   *   path         text 1..        A path in the container, from its root.
   *   mounts?      [Mount] = null  For a container without a process.
   *   fifo         path
   *   as_user?     bool            The container's user owns the files, whatever the archive says.
   *   keep_kinds?  bool            A folder and a file never replace each other.
   * Errors:
   *   NOTFOUND   there is no such container, or no such path
   *   BUSY       the container has just stopped, or another call has its root mounted
   *   INVALID    the archive is truncated, or has a device or a name that leads out by ".."; or the
   *              place is read-only
   *   EXHAUSTED  the disk is full
   * [waits] */
  skep_call write;
} skep_runtime_files_1;

#ifdef __cplusplus
}
#endif
#endif
