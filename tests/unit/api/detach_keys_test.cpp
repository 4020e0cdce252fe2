// Tests that detach keys are found however the input is cut, and no other byte is lost.
// SPDX-License-Identifier: Apache-2.0
#include <catch2/catch.hpp>

#include "daemon/api/handler/process_streams.hpp"

using skep::api::DetachKeys;

TEST_CASE("the detach keys end the input, in one piece or in several") {
  const std::string typed = "a\x10z\x10\x10\x11rest";
  for (size_t cut = 0; cut <= typed.size(); ++cut) {
    DetachKeys keys = DetachKeys::parse("").value();
    std::string passed = keys.filter(typed.substr(0, cut));
    CHECK(keys.pressed() == (cut >= 6));
    passed += keys.filter(typed.substr(cut));
    CHECK(passed == "a\x10z\x10");
    CHECK(keys.pressed());
  }
}

TEST_CASE("other detach keys replace the usual ones, and without a terminal there are none") {
  DetachKeys keys = DetachKeys::parse("ctrl-[,x,DEL").value();
  CHECK(keys.filter("\x10\x11\x1bx\x7f") == "\x10\x11");
  CHECK(keys.pressed());
  DetachKeys none;
  CHECK(none.filter("\x10\x11") == "\x10\x11");
  CHECK_FALSE(none.pressed());
}

TEST_CASE("an unknown detach key is refused") {
  for (const char* text : {"ctrl-1", "ab", "a,", ",", "ctrl-"})
    CHECK_FALSE(DetachKeys::parse(text));
}
