# Networks that CNI plugins make. Those are programs, and are needed only once such a network is created.
set(SKEP_HEADERS plugin)
skep_add_plugin(net-cni driver.cpp arp.cpp cni.cpp network.cpp)
target_link_libraries(net-cni PRIVATE skep_sdk_net)
skep_warnings(net-cni)
