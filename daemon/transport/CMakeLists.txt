# Communication between nodes: frames and calls. Asio and OpenSSL are internal to it.
find_package(OpenSSL 3 REQUIRED)
find_package(Boost 1.81 REQUIRED)
skep_proto_library(skep_rpc_proto PROTOS endpoints.proto frame.proto node_rpc.proto LINK skep_proto)
set(SKEP_HEADERS leader)
skep_library(skep_frames SOURCES bounded_message.cpp frame_reader.cpp LINK skep_model skep_identity skep_rpc_proto)
# All that uses sockets. A library of its own, so that a simulator can link another RpcClient and RpcServer.
skep_library(skep_rpc
  SOURCES address.cpp connection.cpp connection_slots.cpp rpc_client.cpp rpc_server.cpp server_peer.cpp tls.cpp
    tls_socket.cpp
  LINK skep_pki skep_frames skep_codec Boost::headers OpenSSL::SSL Threads::Threads skep_base
  PRIVATE_LINK skep_async)
skep_library(skep_transport SOURCES join.cpp topic_pages.cpp tunnel.cpp LINK skep_rpc PRIVATE_LINK skep_async)
