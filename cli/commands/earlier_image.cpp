// daemon/api/skep/stored_images.cpp describes the requests. The manager checks a blob's digest, so a wrong piece can't pass.
// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/earlier_image.hpp"

#include <fmt/core.h>

#include <nlohmann/json.hpp>

#include "cli/commands/image_files.hpp"
#include "lib/os_error.hpp"
#include "sdk/os/files.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/sha256.hpp"

namespace skep::cli {
namespace {

constexpr char kPiecesKey[] = "skep.pieces";
constexpr size_t kPieceHashDigits = 16;
constexpr size_t kPartsMax = 1000;  // each is a parameter of the request

Result<std::string> read_piece(int file, int64_t offset, int64_t size) {
  return or_error(ErrorKind::internal,
                  os::read_up_to(file, static_cast<size_t>(size), "a temporary file", offset));
}

}  // namespace

EarlierImage EarlierImage::read(const Daemon& daemon, const std::string& stack,
                                const Json& listed) {
  const std::string digest = text_at(listed, "/Digest");
  EarlierImage image{stack, digest};
  const Daemon reader = daemon.remembering();
  const auto text_of = [&](const std::string& blob) {
    const std::string path = fmt::format("{}/{}?image={}&stack={}", kStoredBlobsPath,
                                         url_escape(blob), url_escape(digest), url_escape(stack));
    return blob.empty() ? "" : reader.call(Method::get, path).value_or(Response()).body;
  };
  reader.rehearse([&] {
    image.manifests.clear();
    const Json stored = reader.get(kStoredBlobsPath).value_or(Json());
    for (const Json& platform : array_at(listed, "/Manifests")) {
      const std::string text = text_of(text_at(platform, ""));
      const Json manifest = parse_json<Json>(text),
                 config = parse_json<Json>(text_of(text_at(manifest, "/config/digest")));
      if (text_at(manifest, "/mediaType") == "application/vnd.oci.image.manifest.v1+json")
        image.manifests.push_back(text);
      const Json &entries = array_at(manifest, "/layers"),
                 &tars = array_at(config, "/rootfs/diff_ids");
      for (size_t i = 0; i < std::min(entries.size(), tars.size()); ++i) {
        if (std::count(stored.begin(), stored.end(), text_at(entries[i], "/digest")) > 0)
          image.layers[text_at(tars[i], "")] = {
              text_at(entries[i], "/digest"), text_at(entries[i], "/mediaType"),
              static_cast<uint64_t>(integer_at(entries[i], "/size"))};
      }
      image.pieces.clear();  // each platform has the same
      for (const Json& one : array_at(config, std::string("/") + kPiecesKey))
        image.pieces.push_back({text_at(one, "/hash"), integer_at(one, "/size")});
    }
  });
  return image;
}

Status EarlierImage::send_difference(const Daemon& daemon, const std::string& blob, int file,
                                     const std::vector<Piece>& new_pieces) const {
  struct Part {
    int64_t offset = -1;  // in the earlier layer; negative: it is sent
    int64_t size = 0;
  };
  std::map<std::string, int64_t> offsets;
  int64_t at = 0;
  for (const Piece& piece : pieces)
    offsets.emplace(piece.hash, std::exchange(at, at + piece.bytes));
  std::vector<Part> parts;
  SKEP_TRY_ASSIGN(const Descriptor body, unnamed_file());
  at = 0;
  for (const Piece& piece : new_pieces) {
    const auto known = offsets.find(piece.hash);
    const Part part{known == offsets.end() ? -1 : known->second, piece.bytes};
    const bool continues =
        !parts.empty() &&
        part.offset == (parts.back().offset < 0 ? -1 : parts.back().offset + parts.back().size);
    continues ? void(parts.back().size += part.size) : parts.push_back(part);
    if (part.offset < 0) {
      SKEP_TRY_ASSIGN(const std::string bytes, read_piece(file, at, part.size));
      SKEP_TRY(os::write_all(body.get(), bytes, "a temporary file in TMPDIR or /var/tmp"));
    }
    at += part.size;
  }
  if (layers.size() != 1 || parts.size() < 2 || parts.size() > kPartsMax)
    return fail(ErrorKind::not_found, "too much has changed");
  std::string path =
      fmt::format("{}/{}?image={}&stack={}&base={}", kStoredBlobsPath, blob, url_escape(digest),
                  url_escape(stack), url_escape(layers.begin()->second.digest));
  for (const Part& part : parts)
    path += part.offset < 0 ? fmt::format("&part={}", part.size)
                            : fmt::format("&part={},{}", part.offset, part.size);
  if (::lseek(body.get(), 0, SEEK_SET) != 0) return fail_errno("can't read a temporary file");
  return daemon.upload_file(path, body.get()).map([](const Json&) {});
}

Result<std::vector<Piece>> pieces_of(int file, const std::vector<off_t>& ends) {
  std::vector<Piece> pieces;
  off_t start = 0;
  for (const off_t end : ends) {
    SKEP_TRY_ASSIGN(const std::string bytes, read_piece(file, start, end - start));
    pieces.push_back({os::sha256_hex(bytes).substr(0, kPieceHashDigits), end - start});
    start = end;
  }
  return pieces;
}

void add_pieces(const std::vector<Piece>& pieces, Json& config) {
  for (const Piece& piece : pieces)
    config[kPiecesKey].push_back({{"hash", piece.hash}, {"size", piece.bytes}});
}

}  // namespace skep::cli
