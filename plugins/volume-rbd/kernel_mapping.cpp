// Maps a Ceph image to a block device with the kernel's rbd module. The image's id is saved to a
// file first, so that the device can be found again in sysfs.
// SPDX-License-Identifier: Apache-2.0
#include "files.hpp"
#include "mapping.hpp"

namespace skep::volume_rbd {
namespace {

constexpr const char* kDevices = "/sys/bus/rbd/devices";

class KernelMapping final : public Mapping {
 public:
  KernelMapping(const Ceph& ceph, fs::path folder, std::string options)
      : ceph_(ceph), folder_(std::move(folder)), options_(std::move(options)) {}

  bool exists() const override { return !number().empty(); }

  // Maps the image with the kernel's RBD driver. The option `noshare` gives the mapping a Ceph
  // client of its own, and `noudev` lets `rbd device map` work in any network namespace.
  std::string map(const Image& image) override {
    write_line(folder_ / "id", image.id);
    ceph_.rbd({"device", "map", folder_.filename(), "-o",
               options_ + (options_.empty() ? "" : ",") + "noshare,noudev"});
    return device();
  }

  void mount(const fs::path& target, const char* options) override {
    const std::string source = device();
    check(attempt([&] { return ::mount(source.c_str(), target.c_str(), "ext4", 0, options) == 0; }),
          "mounting " + source);
  }

  void refresh(const std::string&) override {
    const fs::path trigger = fs::path(kDevices) / number() / "refresh";
    check(attempt([&] { return write(open(trigger.c_str(), O_WRONLY), "1", 1) == 1; }),
          "reading the image's size");
  }

  void unmap() override { unmap_with("noudev"); }
  // Unmaps the device by force. This can still block: the kernel waits until Ceph has answered or
  // refused the requests that were already sent.
  void sever() override { unmap_with("noudev,force"); }

 private:
  // The N of /dev/rbdN, or empty.
  std::string number() const {
    const std::string id = read_line(folder_ / "id");
    if (id.empty() || !fs::exists(kDevices)) return "";
    for (const fs::path& entry : fs::directory_iterator(kDevices)) {
      if (read_line(entry / "image_id") == id && read_line(entry / "pool") == ceph_.pool())
        return entry.filename();
    }
    return "";
  }

  std::string device() const { return "/dev/rbd" + number(); }

  void unmap_with(const char* options) const {
    while (exists()) {
      const Exit exit =
          run(ceph_.command("rbd", {"device", "unmap", device(), "-o", options}), Ceph::kTimeout);
      if (exit.status == EBUSY)
        throw Failure(SKEP_E_BUSY, device() + " is still in use on this node");
      exit.checked();
    }
  }

  const Ceph& ceph_;
  const fs::path folder_;
  const std::string options_;
};

}  // namespace

std::unique_ptr<Mapping> kernel_mapping(const Ceph& ceph, const fs::path& folder,
                                        const std::string& options) {
  return std::make_unique<KernelMapping>(ceph, folder, options);
}

}  // namespace skep::volume_rbd
