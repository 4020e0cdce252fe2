# nginx refuses to start while the name of its upstream doesn't resolve, and a stack's services start in any order.
# SPDX-License-Identifier: Apache-2.0
until getent hosts app; do sleep 0.2; done
