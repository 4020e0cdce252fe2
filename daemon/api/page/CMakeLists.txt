# The page's files. They need npm, so nothing depends on the target `page`: it rewrites files.cpp, and the next build
# links that into skepd. Until then skepd has no page.
set(files ${CMAKE_CURRENT_BINARY_DIR}/files.cpp)
set(embed -DTO=${files} -P ${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake)
if(NOT EXISTS ${files})
  execute_process(COMMAND ${CMAKE_COMMAND} ${embed} COMMAND_ERROR_IS_FATAL ANY)
endif()
add_library(skep_page_files STATIC ${files})
target_include_directories(skep_page_files PRIVATE ${CMAKE_SOURCE_DIR})

set(bundle ${CMAKE_SOURCE_DIR}/out/web)
file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/web/*)
add_custom_command(OUTPUT embedded
  COMMAND ${CMAKE_SOURCE_DIR}/web/build.sh ${bundle}
  COMMAND ${CMAKE_COMMAND} -DFROM=${bundle}/dist ${embed}
  COMMAND ${CMAKE_COMMAND} -E touch embedded
  DEPENDS ${sources} embed.cmake
  VERBATIM)
add_custom_target(page DEPENDS embedded)
