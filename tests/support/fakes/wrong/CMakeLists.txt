# One driver per mistake, plus a correct one of each kind: wrong-volumes-nothing.so and so on.
#
# The bodies are compiled once. Each fake adds a short C file that names its mistake. The kit's
# expected findings are in tests/integration/kit, and only those tests build the fakes.
# Only a few of them were ever run under the sanitizers.
set_directory_properties(PROPERTIES EXCLUDE_FROM_ALL ON)
set(SKEP_PLUGIN_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/built)

add_library(wrong_entry OBJECT entry.cpp)
add_library(wrong_volumes OBJECT volumes.cpp volumes_kept.cpp)
add_library(wrong_disks OBJECT disks.cpp)
add_library(wrong_balancer OBJECT balancer.cpp)
add_library(wrong_networks OBJECT networks.cpp)
add_library(wrong_ebpf OBJECT ebpf.cpp)
add_library(wrong_vxlan OBJECT vxlan.cpp)
add_library(wrong_btrfs OBJECT btrfs.cpp)
target_compile_definitions(wrong_ebpf PRIVATE SKEP_WRONG_SHIPPED="$<TARGET_FILE:lb-ebpf>")
target_compile_definitions(wrong_vxlan PRIVATE SKEP_WRONG_SHIPPED="$<TARGET_FILE:net-vxlan>")
target_compile_definitions(wrong_btrfs PRIVATE SKEP_WRONG_SHIPPED="$<TARGET_FILE:volume-btrfs>")
foreach(body entry volumes disks balancer networks ebpf vxlan btrfs)
  target_include_directories(wrong_${body} PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(wrong_${body} PRIVATE skep::sdk nlohmann_json::nlohmann_json)
  target_compile_options(wrong_${body} PRIVATE -Oz -Wall -Wextra -Wpedantic -Werror -fvisibility=hidden)
endforeach()
add_custom_target(wrong_drivers)
add_dependencies(wrong_drivers lb-ebpf net-vxlan volume-btrfs)

# wrong_driver(body mistake [OPEN] [DEFINE MACRO] [LINK OPTION]): OPEN: without the version script.
function(wrong_driver body mistake)
  cmake_parse_arguments(ARG "OPEN" "DEFINE;LINK" "" ${ARGN})
  set(name wrong-${body}-${mistake})
  set(sources identity.c $<TARGET_OBJECTS:wrong_entry> $<TARGET_OBJECTS:wrong_${body}>)
  if(ARG_OPEN)
    add_library(${name} MODULE ${sources})
    set_target_properties(${name} PROPERTIES PREFIX "" C_VISIBILITY_PRESET hidden
      LIBRARY_OUTPUT_DIRECTORY ${SKEP_PLUGIN_OUTPUT_DIRECTORY})
    target_link_libraries(${name} PRIVATE skep::sdk)
  else()
    skep_add_plugin(${name} ${sources})
  endif()
  set(interfaces_volumes skep.volume/1)
  set(interfaces_disks skep.volume/1)
  set(interfaces_btrfs skep.volume/1)
  set(interfaces_balancer skep.lb/1)
  set(interfaces_networks skep.network/1)
  set(interfaces_ebpf skep.lb/1)
  set(interfaces_vxlan skep.network/1)
  set(interfaces "skep.base/1 ${interfaces_${body}}")
  target_compile_definitions(${name} PRIVATE SKEP_WRONG="${mistake}" SKEP_WRONG_ID="wrong-${body}"
    SKEP_WRONG_INTERFACES="${interfaces}" ${ARG_DEFINE})
  target_link_options(${name} PRIVATE ${ARG_LINK})
  add_dependencies(wrong_drivers ${name})
endfunction()

wrong_driver(volumes second-symbol OPEN DEFINE SKEP_WRONG_SECOND_SYMBOL)
wrong_driver(volumes text-relocation DEFINE SKEP_WRONG_TEXT_RELOCATION LINK -Wl,-z,notext)
foreach(mistake
    nothing
    # the file
    another-id-in-the-note
    # tables and configuration
    lacks-a-function needs-its-own-host schema-is-no-schema
    takes-any-configuration takes-an-incomplete-configuration
    # base operations
    slow-probe probe-changes-its-mind throws-in-one-operation
    bad-metric-name dependency-is-not-named capabilities-change unknown-scope
    does-not-start-after-shutdown logs-for-an-operation-that-never-was
    # requests and errors
    crashes-on-bad-utf8 crashes-on-deep-requests crashes-on-large-requests hangs-on-empty-requests
    error-without-the-member error-without-a-sentence refuses-unknown-members takes-long-ids
    # completion and replies
    forgets-to-complete completes-twice completes-in-its-end reply-of-another-shape another-reply-each-time
    # object lifecycle
    create-is-not-idempotent takes-other-arguments remove-of-unknown-fails loses-objects-when-many-come
    cancel-is-a-failure
    # restarts
    remembers-nothing half-made-after-a-crash deletes-before-restore-done deletes-what-was-named
    restore-makes forgets-restored-holders remembers-holders-itself mounts-again reads-any-handle
    refuses-what-was-forgotten saves-only-in-good-order writes-at-the-next-call
    # volumes
    removes-what-is-held busy-without-a-name data-outlives-remove lists-twice
    pages-by-position ignores-max publish-makes publish-wants-a-handle one-holder-alone
    path-is-not-there counts-holders-itself unmounts-under-the-others never-unmounts mounts-tells-nothing
    usage-is-made-up takes-unknown-options leaves-half-made names-lead-out full-disk-is-internal
    logs-secrets keeps-secrets publish-stacks-mounts reader-makes-it-read-only unknown-holder-fails
    takes-bad-values
    detaches-unfenced)
  wrong_driver(volumes ${mistake})
endforeach()
foreach(mistake
    nothing lacks-remove-snapshot create-does-not-adopt stage-creates restore-done-unstages ignores-epochs
    attaches-twice detaches-anybody fence-spares-mappings unfences-while-mapped shrinks file-system-stays-small
    snapshots-once)
  wrong_driver(disks ${mistake})
endforeach()
foreach(mistake
    nothing attaches-otherwise detach-of-unknown-fails always-drifts release-keeps one-scope-for-all
    applies-older takes-any-base full-state-adds removes-first one-bad-entry-stops-all
    partial-takes-the-generation ignores-draining slow-with-many
    removal-of-unknown-fails remembers-the-generation-alone every-page-is-the-last)
  wrong_driver(balancer ${mistake})
endforeach()
foreach(mistake
    nothing endpoint-create-is-not-idempotent endpoint-takes-other-arguments gives-an-address-twice
    exhausted-names-nothing exhausted-is-internal removes-with-endpoints remove-of-unknown-fails
    remove-keeps-the-bridge remove-keeps-its-rules join-is-not-idempotent joins-the-wrong-namespace
    join-leaves-it-down join-without-a-route join-without-the-address leave-wants-the-namespace check-knows-everybody
    check-sees-nothing check-always-drifts restored-addresses-are-free sweeps-before-restore-done
    sweeps-what-was-named never-sweeps null-is-a-value ports-are-isolated removes-only-what-it-remembers
    join-always-routes)
  wrong_driver(networks ${mistake})
endforeach()
foreach(mistake
    starves-a-backend draining-is-active never-removes never-cuts never-releases forgets-flows-at-start
    second-attach-detaches allows-everybody excepts-nothing opens-closed-ports
    tunnels-to-another-backend)
  wrong_driver(ebpf ${mistake})
endforeach()
foreach(mistake never-removes invents-an-ingress-tunnel reaches-nobody has-one-key adopts-nothing)
  wrong_driver(vxlan ${mistake})
endforeach()
foreach(mistake keeps-snapshots never-reverts receives-nothing)
  wrong_driver(btrfs ${mistake})
endforeach()
