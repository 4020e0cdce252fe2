// Measures the cost of a path through the kernel for a TCP client.
//
// Between namespaces of one machine, a packet travels to the receiver's socket inside the sender's
// system call. So the time of connect() is that of the three packets of a handshake, and the time
// of a small send() that of the data and its ACK. One thread is both client and server, so no
// wake-up is measured. The 10th percentile leaves out the calls that were interrupted.
//
// Usage: bench_dataplane SERVER_NETNS CLIENT_NETNS ADDRESS PORT CONNECTIONS
// The server listens on port 80. Prints both times in microseconds.
// SPDX-License-Identifier: Apache-2.0
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <sched.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <vector>

namespace {

constexpr uint16_t kServerPort = 80;
constexpr int kSendsPerConnection = 8;
constexpr timeval kTimeout = {.tv_sec = 5};

int must(long result, const char* call) {
  if (result >= 0) return static_cast<int>(result);
  std::perror(call);
  std::exit(1);
}

void enter(const char* netns) {
  must(setns(must(open(netns, O_RDONLY), netns), CLONE_NEWNET), "setns");
}

template <class Value>
void set_option(int socket, int level, int name, Value value) {
  must(setsockopt(socket, level, name, &value, sizeof value), "setsockopt");
}

int tcp_socket() {
  const int made = must(socket(AF_INET, SOCK_STREAM, 0), "socket");
  set_option(made, SOL_SOCKET, SO_SNDTIMEO, kTimeout);
  set_option(made, SOL_SOCKET, SO_RCVTIMEO, kTimeout);
  set_option(made, SOL_SOCKET, SO_LINGER, linger{.l_onoff = 1});  // leaves no TIME_WAIT
  set_option(made, IPPROTO_TCP, TCP_NODELAY, 1);
  return made;
}

template <class Call>
double time_us(const char* name, Call call) {
  const auto start = std::chrono::steady_clock::now();
  must(call(), name);
  return std::chrono::duration<double, std::micro>(std::chrono::steady_clock::now() - start)
      .count();
}

double tenth_percentile(std::vector<double> times) {
  std::sort(times.begin(), times.end());
  return times.at(times.size() / 10);
}

}  // namespace

int main(int count, char** words) {
  if (count != 6) {
    std::fputs("usage: bench_dataplane SERVER_NETNS CLIENT_NETNS ADDRESS PORT CONNECTIONS\n",
               stderr);
    return 2;
  }
  sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(kServerPort)};
  const auto* const generic = reinterpret_cast<const sockaddr*>(&address);
  enter(words[1]);
  const int listener = tcp_socket();
  must(bind(listener, generic, sizeof address), "bind");
  must(listen(listener, SOMAXCONN), "listen");

  enter(words[2]);
  address.sin_addr.s_addr = inet_addr(words[3]);
  address.sin_port = htons(static_cast<uint16_t>(std::atoi(words[4])));
  std::vector<double> connects;
  std::vector<double> sends;
  std::array<char, 64> message = {};
  for (int left = std::atoi(words[5]); left > 0; --left) {
    const int client = tcp_socket();
    connects.push_back(
        time_us("connect", [&] { return connect(client, generic, sizeof address); }));
    const int server = must(accept(listener, nullptr, nullptr), "accept");
    for (int i = 0; i < kSendsPerConnection; ++i) {
      sends.push_back(
          time_us("send", [&] { return send(client, message.data(), message.size(), 0); }));
      must(recv(server, message.data(), message.size(), MSG_WAITALL), "recv");
    }
    close(client);
    close(server);
  }
  std::printf("%.3f %.3f\n", tenth_percentile(connects), tenth_percentile(sends));
}
