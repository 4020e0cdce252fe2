// A fake's descriptor, and the mistakes in it.
// SPDX-License-Identifier: Apache-2.0
#include "tests/support/fakes/wrong/wrong.hpp"

const skep_plugin* skep_plugin_query(void) {
  static const skep_plugin plugin = {
      sizeof plugin,
      SKEP_ABI_MAJOR,
      SKEP_ABI_MINOR,
      0,
      wrong_driver::wrong("another-id-in-the-note") ? "wrong-other" : wrong_driver_id,
      "1.0",
      "test",
      wrong_driver::interfaces,
      wrong_driver::wrong("schema-is-no-schema") ? "type: object" : wrong_driver::config_schema,
      wrong_driver::make,
      0,
      0,
      nullptr};
  return &plugin;
}
