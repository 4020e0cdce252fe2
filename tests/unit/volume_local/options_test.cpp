// Tests Docker's local volume options and sizes.
// SPDX-License-Identifier: Apache-2.0
#include "options.hpp"

#include <sys/mount.h>

#include <catch2/catch.hpp>

#include "sdk/os/byte_size.hpp"

namespace skep::volume_local {
namespace {

std::string refusal(const sdk::TextMap& options, std::optional<int64_t> capacity = std::nullopt) {
  try {
    shape_of(options, capacity);
  } catch (const sdk::Failure& failure) {
    CHECK(failure.code() == SKEP_E_INVALID);
    return failure.what();
  }
  return "taken";
}

}  // namespace

TEST_CASE("without options a volume is a folder, with or without a limit") {
  CHECK_FALSE(shape_of({}, {}).mount);
  CHECK_FALSE(shape_of({}, {}).limit_bytes);
  CHECK(shape_of({}, 4096).limit_bytes == 4096);
  CHECK(shape_of({{"size", "10m"}}, {}).limit_bytes == 10 << 20);
  CHECK(shape_of({{"size", "4k"}}, 4096).capacity_bytes == 4096);
}

TEST_CASE("flags in o become mount flags, and the rest goes to the file system") {
  const Shape shape = shape_of(
      {{"type", "tmpfs"}, {"device", "tmpfs"}, {"o", "size=1m,noexec,ro,rw,,uid=5,rshared"}}, {});
  REQUIRE(shape.mount);
  CHECK(shape.mount->type == "tmpfs");
  CHECK(shape.mount->flags == MS_NOEXEC);
  CHECK(shape.mount->propagation == (MS_SHARED | MS_REC));
  CHECK(shape.mount->data == "size=1m,uid=5");
  CHECK_FALSE(shape.limit_bytes);
}

TEST_CASE("a capacity sets the size of a tmpfs, but of no other mount") {
  const sdk::TextMap tmpfs = {{"type", "tmpfs"}, {"device", "tmpfs"}};
  CHECK(shape_of(tmpfs, 1 << 20).mount->data == "size=1048576");
  CHECK(shape_of(tmpfs, 1 << 20).capacity_bytes == 1 << 20);
  CHECK_FALSE(shape_of(tmpfs, 1 << 20).limit_bytes);
  CHECK(refusal({{"type", "tmpfs"}, {"device", "tmpfs"}, {"o", "uid=1,size=2m"}}, 1 << 20) ==
        "\"capacity_bytes\" and \"options.o\" both give a size");
  CHECK(refusal({{"type", "none"}, {"device", "/srv"}, {"o", "bind"}, {"size", "1g"}}) ==
        "\"options.size\": what is mounted from /srv has a size of its own");
}

TEST_CASE("a bind needs an absolute path and takes no file system options") {
  const Shape shape = shape_of({{"type", "none"}, {"device", "/srv"}, {"o", "bind,ro"}}, {});
  CHECK(shape.mount->bind());
  CHECK(shape.mount->flags == (MS_BIND | MS_RDONLY));
  CHECK(shape_of({{"type", "bind"}, {"device", "/srv"}}, {}).mount->bind());
  CHECK(shape_of({{"type", "none"}, {"device", "/srv"}, {"o", "rbind"}}, {}).mount->flags ==
        (MS_BIND | MS_REC));
  CHECK(refusal({{"type", "none"}, {"device", "/srv"}}) ==
        "\"options.o\" must have \"bind\" where the type is \"none\"");
  CHECK(refusal({{"type", "none"}, {"device", "srv"}, {"o", "bind"}}) ==
        "\"options.device\" must be an absolute path for a bind mount");
  CHECK(refusal({{"type", "none"}, {"device", "/srv"}, {"o", "bind,uid=4"}}) ==
        "\"options.o\": a bind has no option \"uid\"");
}

TEST_CASE("an unknown, missing or invalid option is named") {
  CHECK(refusal({{"colour", "red"}}) == "there is no option \"colour\"");
  CHECK(refusal({{"o", "ro"}}) == "\"options.type\" is missing: a mount needs a type and a device");
  CHECK(refusal({{"type", "nfs"}}) ==
        "\"options.device\" is missing: a mount needs a type and a device");
  CHECK(refusal({{"type", "tmpfs"}, {"device", "tmpfs"}, {"o", "remount"}}) ==
        "\"options.o\": \"remount\" is not allowed, because the volume is not mounted yet");
  CHECK(refusal({{"type", "tmpfs"}, {"device", "tmpfs"}, {"o", std::string(5000, 'x')}}) ==
        "\"options.o\" is longer than the kernel takes");
  CHECK(refusal({{"size", "much"}}) ==
        "\"options.size\" must be a size of at least one byte, as \"10g\"");
  CHECK(refusal({{"size", "1k"}}, 1000) ==
        "\"options.size\" and \"capacity_bytes\" give different sizes");
}

TEST_CASE("a remote mount's server is its addr, or else the host in its device") {
  const auto plan = [](const char* type, const char* device, const char* words) {
    return *shape_of({{"type", type}, {"device", device}, {"o", words}}, {}).mount;
  };
  CHECK(plan("nfs", ":/srv", "addr=nas,ro,vers=4").server == "nas");
  CHECK(plan("nfs", ":/srv", "addr=nas,ro,vers=4").data == "vers=4");
  CHECK(plan("nfs4", "[fd00::1]:/srv", "").server == "fd00::1");
  CHECK(plan("cifs", "//nas/share", "").server == "nas");
  CHECK(plan("cifs", "//nas/share", "ip=10.0.0.1").server == "10.0.0.1");
  CHECK(plan("cifs", "//nas/share", "password=a,,ro,,,,b,uid=1").data ==
        "password=a,,ro,,,,b,uid=1");
  CHECK(refusal({{"type", "nfs"}, {"device", ":/srv"}}) ==
        "\"options.o\" must name the server: addr=HOST");
}

TEST_CASE("no refusal repeats a password") {
  for (const std::string& text :
       {refusal({{"type", "cifs"}, {"device", "//me:hunter2@nas/share"}}),
        refusal({{"type", "cifs"}, {"device", "//nas/share"}, {"o", "bind,password=hunter2"}})}) {
    CHECK(text != "taken");
    CHECK(text.find("hunter2") == std::string::npos);
  }
}

TEST_CASE("size units are powers of 1024") {
  CHECK(bytes_of("1") == 1);
  CHECK(bytes_of("1b") == 1);
  CHECK(bytes_of("2k") == 2048);
  CHECK(bytes_of("3MB") == 3 << 20);
  CHECK(bytes_of("1GiB") == int64_t{1} << 30);
  CHECK(bytes_of("4T") == int64_t{4} << 40);
  CHECK(bytes_of("8191p") == int64_t{8191} << 50);
  for (const char* wrong : {"", "0", "0k", "-1", "k", "1.5g", "1x", "1ib", "1kk", "8192p", "1 k",
                            "99999999999999999999"}) {
    CHECK_FALSE(bytes_of(wrong));
  }
}

}  // namespace skep::volume_local
