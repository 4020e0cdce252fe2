// Prints "METHOD:PATTERN" for each route of the API, for tests/nodes/access/test_stack_keys.py.
// SPDX-License-Identifier: Apache-2.0
#include <iostream>

#include "daemon/api/server/routing.hpp"

int main() {
  for (const skep::api::Route& route : skep::api::Dispatcher().routes())
    std::cout << route.method << ':' << route.pattern << '\n';
}
