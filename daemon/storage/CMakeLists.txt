# The encrypted raft log on disk, and the thread that writes it.
find_package(SQLite3 REQUIRED GLOBAL)
find_package(ZLIB REQUIRED GLOBAL)
find_package(OpenSSL 3 REQUIRED GLOBAL)
find_package(Boost 1.81 REQUIRED GLOBAL)
skep_library(skep_sqlite SOURCES sqlite_connection.cpp LINK skep_model PRIVATE_LINK SQLite::SQLite3)
skep_library(skep_storage
  SOURCES archive.cpp nameless_file.cpp sqlite_log_store.cpp log_tables.cpp snapshot_files.cpp key_file.cpp
    seal.cpp wal_check.cpp disk_room.cpp file_system.cpp
  LINK skep_os skep_sqlite skep_raft Boost::headers Threads::Threads
  PRIVATE_LINK SQLite::SQLite3 ZLIB::ZLIB OpenSSL::Crypto)
# A library of its own, so that a simulator can link another Persister.
skep_library(skep_persister SOURCES persister.cpp LINK skep_storage)
