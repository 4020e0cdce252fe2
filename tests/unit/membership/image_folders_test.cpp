// Tests a manager's image folders on a real disk: which blobs are stored, shared or refused.
// SPDX-License-Identifier: Apache-2.0
#include "daemon/image_store/image_folders.hpp"

#include <sys/resource.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_future.hpp>
#include <catch2/catch.hpp>
#include <filesystem>
#include <fstream>

#include "daemon/image_store/image_download.hpp"
#include "sdk/os/sha256.hpp"
#include "tests/unit/temporary_folder.hpp"

namespace skep::membership {
namespace {

namespace asio = boost::asio;

std::string digest_of(const std::string& bytes) {
  os::Sha256 hash;
  hash.add(bytes);
  return hash.digest();
}

asio::awaitable<Status> give(std::string bytes, drivers::Sink sink) {
  co_await sink(std::move(bytes));
  co_return Status();
}

struct TwoImages {
  template <class T>
  T wait(asio::awaitable<T> work) {
    std::future<T> done = asio::co_spawn(io, std::move(work), asio::use_future);
    io.restart();
    io.run();
    return done.get();
  }
  Status write(const std::string& image, const std::string& bytes, int64_t size = 1) {
    return wait(folders.write(image, {blob, size}, std::bind_front(&give, bytes)));
  }
  bool has(const std::string& image, image_store::ImageFolders::Check check) {
    return wait(folders.find(image, blob, check)).value();
  }
  std::string path(const std::string& image) const {
    return root + "/" + image.substr(7) + "/" + blob.substr(7);
  }

  const std::string layer = std::string(image_store::ImageFolders::kPieceBytes + 5, 'x');
  const std::string blob = digest_of(layer);
  const std::string first = digest_of("first");
  const std::string second = digest_of("second");
  const testing::TemporaryFolder folder;
  const std::string root = folder.file("images");
  asio::io_context io;
  image_store::ImageFolders folders{root};
};

TEST_CASE_METHOD(TwoImages,
                 "a blob with another digest, or too large for the disk, leaves no file") {
  CHECK(write(first, "other bytes").error().kind == ErrorKind::invalid);
  CHECK(write(first, layer, int64_t{1} << 60).error().kind == ErrorKind::exhausted);
  CHECK(std::filesystem::is_empty(root + "/" + first.substr(7)));
  CHECK(wait(folders.read(first, "sha256:../../raft.db", 0)).error().kind == ErrorKind::invalid);
}

TEST_CASE_METHOD(TwoImages, "two images share a blob, which outlives either") {
  REQUIRE(write(first, layer));
  CHECK_FALSE(wait(folders.read(second, blob, 0)));
  CHECK(has(second, image_store::ImageFolders::Check::name));
  CHECK(std::filesystem::hard_link_count(path(first)) == 2);
  REQUIRE(wait(folders.remove(first)));
  CHECK(wait(folders.list()).value() == std::vector<std::string>(1, second));
  CHECK(wait(folders.read(second, blob, image_store::ImageFolders::kPieceBytes)).value() ==
        "xxxxx");
}

TEST_CASE_METHOD(TwoImages, "a damaged blob isn't shared, and a check removes it") {
  REQUIRE(write(first, layer));
  std::ofstream(path(first), std::ios::app) << "more";
  CHECK_FALSE(has(second, image_store::ImageFolders::Check::name));
  CHECK_FALSE(has(first, image_store::ImageFolders::Check::content));
  CHECK_FALSE(std::filesystem::exists(path(first)));
}

TEST_CASE_METHOD(TwoImages, "a check without a free descriptor doesn't remove a blob") {
  REQUIRE(write(first, layer));
  rlimit usual{};
  REQUIRE(getrlimit(RLIMIT_NOFILE, &usual) == 0);
  const rlimit none{0, usual.rlim_max};
  REQUIRE(setrlimit(RLIMIT_NOFILE, &none) == 0);
  const Result<bool> found =
      wait(folders.find(first, blob, image_store::ImageFolders::Check::content));
  REQUIRE(setrlimit(RLIMIT_NOFILE, &usual) == 0);
  CHECK_FALSE(found.value());
  CHECK(has(first, image_store::ImageFolders::Check::content));
}

TEST_CASE("a manifest is read only if it has its digest") {
  const std::string text =
      R"({"config":{"digest":"c","size":1},"layers":[{"digest":"l","size":2}]})";
  const std::vector<drivers::Blob> blobs =
      image_store::blobs_of_manifest(text, digest_of(text)).value();
  REQUIRE(blobs.size() == 3);
  CHECK(blobs[1].digest == "l");
  CHECK(blobs[2].digest == digest_of(text));
  CHECK_FALSE(image_store::blobs_of_manifest(text + " ", digest_of(text)));
  CHECK_FALSE(image_store::blobs_of_manifest("[]", digest_of("[]")));
  CHECK(digest_of("").starts_with("sha256:e3b0c44298fc1c14"));
}

}  // namespace
}  // namespace skep::membership
