# Removes from containerd's protos what protoc can't read or this driver doesn't need: weak imports,
# gogoproto and fieldpath options. None of them changes the bytes on the wire. Messages become lite.
# SPDX-License-Identifier: Apache-2.0
/^import weak /d
/^import .*\/fieldpath\.proto"/d
/^[[:space:]]*option \((gogoproto|containerd\.plugin|containerd\.types)\./d
s/ *\[[^]]*\(gogoproto\.[^]]*\]//
s/^(syntax = "proto3";)/\1\noption optimize_for = LITE_RUNTIME;/
