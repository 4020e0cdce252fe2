// Turns blobs in the content store into an image that can run.
//
// containerd 1.6 leaves this to its clients. Each layer is applied to a snapshot of those below it,
// and the snapshot is named by the layers' digests (the chain id). Other images trust that name, so
// a layer whose content has another digest is refused. Labels tell the garbage collector that the
// manifest needs the config and the layers, and that the config needs the snapshots.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <string>

#include "runtime-containerd/image_store.hpp"
#include "runtime-containerd/leases.hpp"

namespace skep::containerd {

// The new snapshots live as long as `lease`, unless the manifest gets a name. Blocks. Throws
// Failure: SKEP_E_NOTFOUND for a missing blob; SKEP_E_INVALID for a damaged image, or one for
// another platform.
void unpack_image(Rpc& rpc, const std::string& snapshotter, const ImageFacts& image,
                  Leases::Scoped& lease, const Unwanted& unwanted);

}  // namespace skep::containerd
