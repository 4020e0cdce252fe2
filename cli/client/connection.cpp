// Moves a connection's bytes with poll(). OpenSSL works on buffers in memory and never sees the
// socket, so a connection waits in the same way with and without TLS.
// SPDX-License-Identifier: Apache-2.0
#include "cli/client/connection.hpp"

#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>

namespace skep::cli {
namespace {

constexpr char kConnectionBroke[] = "the connection to the skep daemon broke";

// OpenSSL's reason for its first failure in this thread since the last call.
std::string tls_reason() {
  const char* reason = ERR_reason_error_string(ERR_get_error());
  ERR_clear_error();
  return reason != nullptr ? reason : "unknown error";
}

std::unique_ptr<BIO, decltype(&BIO_free)> reader_of(const std::string& text) {
  return {BIO_new_mem_buf(text.data(), static_cast<int>(text.size())), &BIO_free};
}

// Calls `use` for each certificate in the PEM text `pem`. Returns true if there is at least one
// certificate, and every call has returned 1, OpenSSL's value for success.
bool use_certificates(const std::string& pem, const std::function<long(X509*)>& use) {
  const auto reader = reader_of(pem);
  bool used = false;
  while (X509* certificate = PEM_read_bio_X509(reader.get(), nullptr, nullptr, nullptr)) {
    used = use(certificate) == 1;
    X509_free(certificate);
    if (!used) break;
  }
  ERR_clear_error();  // the end of the text counts as one
  return used;
}

Status configure_tls(SSL_CTX* context, const TlsSettings& settings) {
  SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
  SSL_CTX_set_verify(context, settings.verify ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, nullptr);
  const auto trust = [&](X509* one) {
    return X509_STORE_add_cert(SSL_CTX_get_cert_store(context), one);
  };
  if (settings.ca.empty() ? SSL_CTX_set_default_verify_paths(context) != 1
                          : !use_certificates(settings.ca, trust))
    return fail(
        ErrorKind::invalid,
        "the CA's file holds no certificate in PEM format; check --tlscacert, or the context's CA");
  if (settings.certificate.empty() && settings.key.empty()) return {};
  const auto present = [&](X509* one) {
    return SSL_CTX_get0_certificate(context) == nullptr ? SSL_CTX_use_certificate(context, one)
                                                        : SSL_CTX_add1_chain_cert(context, one);
  };
  char no_passphrase[] = "";
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(
      PEM_read_bio_PrivateKey(reader_of(settings.key).get(), nullptr, nullptr, no_passphrase),
      &EVP_PKEY_free);
  if (key && use_certificates(settings.certificate, present) &&
      SSL_CTX_use_PrivateKey(context, key.get()) == 1 && SSL_CTX_check_private_key(context) == 1)
    return {};
  return fail(ErrorKind::invalid,
              "your certificate and key must be a pair, in PEM format and without a passphrase");
}

}  // namespace

Deadline deadline_after(std::chrono::milliseconds timeout) {
  return timeout.count() == 0 ? Deadline::max() : Deadline::clock::now() + timeout;
}

Connection::Connection(Descriptor socket, std::function<bool()> ssh_failed)
    : ssh_failed_(std::move(ssh_failed)), socket_(std::move(socket)) {
  ::fcntl(socket_.get(), F_SETFL, O_NONBLOCK);  // macOS ignores MSG_DONTWAIT in send()
}

Status Connection::start_tls(const TlsSettings& settings, const std::string& host,
                             Deadline deadline) {
  const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context(SSL_CTX_new(TLS_client_method()),
                                                                  &SSL_CTX_free);
  if (!context) return fail(ErrorKind::internal, "OpenSSL can't start: " + tls_reason());
  SKEP_TRY(configure_tls(context.get(), settings));
  tls_ = {SSL_new(context.get()), &SSL_free};
  SSL* const tls = tls_.get();
  SKEP_ASSERT(tls != nullptr, "there is memory for a TLS connection");
  SSL_set_bio(tls, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls), host.c_str()) != 1 &&
      (SSL_set1_host(tls, host.c_str()) != 1 || SSL_set_tlsext_host_name(tls, host.c_str()) != 1))
    return fail(ErrorKind::invalid, "TLS doesn't allow this host name");
  SSL_connect(tls);  // only writes the greeting; receive_some() goes on, and reports failures
  queue_tls_records();
  while (SSL_is_init_finished(tls) != 1) {
    if (has_ended_)
      return fail(ErrorKind::unavailable, "it ended the TLS handshake; is it an unlocked manager?");
    const Status advanced = advance(deadline);
    if (const long result = SSL_get_verify_result(tls); settings.verify && result != X509_V_OK)
      return fail(
          ErrorKind::denied,
          std::string("its certificate isn't trusted (") + X509_verify_cert_error_string(result) +
              (result == X509_V_ERR_HOSTNAME_MISMATCH || result == X509_V_ERR_IP_ADDRESS_MISMATCH
                   ? "); use the address in your key's file, or add this one to `names` in its "
                     "skepd.toml"
                   : "); if your user was removed and added again, import the new key, and "
                     "otherwise check the address"));
    SKEP_TRY(advanced);
  }
  return {};
}

void Connection::queue_tls_records() {
  BIO* const records = SSL_get_wbio(tls_.get());
  const size_t before = unsent_.size(), size = BIO_ctrl_pending(records);
  unsent_.resize(before + size);
  BIO_read(records, unsent_.data() + before, static_cast<int>(size));
}

void Connection::queue(std::string_view bytes) {
  if (send_failed_ || bytes.empty()) return;
  if (tls_) {
    send_failed_ = SSL_write(tls_.get(), bytes.data(), static_cast<int>(bytes.size())) <= 0;
    queue_tls_records();
  } else {
    unsent_ += bytes;
  }
}

// Requires: wants_more().
void Connection::end_input() {
  if (tls_) {
    SSL_shutdown(tls_.get());
    queue_tls_records();
  } else {
    ::shutdown(socket_.get(), SHUT_WR);
  }
}

void Connection::send_some() {
  const ssize_t sent = ::send(socket_.get(), unsent_.data(), unsent_.size(), MSG_NOSIGNAL);
  if (sent < 0 && errno == EAGAIN) return;
  if (sent < 0) send_failed_ = true;
  unsent_.erase(0, sent < 0 ? unsent_.size() : static_cast<size_t>(sent));
}

Status Connection::receive_some() {
  char piece[kPieceBytes];
  int got = static_cast<int>(::recv(socket_.get(), piece, sizeof piece, 0));
  if (got < 0 && errno == EAGAIN) return {};
  // If the remote command ends first, ssh exits without reading all that we sent, and recv() fails
  // with ECONNRESET. Treat that as EOF.
  if (got < 0 && errno == ECONNRESET && ssh_failed_) got = 0;
  if (got < 0) return fail(ErrorKind::unavailable, std::strerror(errno));
  if (got == 0 && ssh_failed_ && ssh_failed_())
    return fail(ErrorKind::unavailable, "ssh has lost its connection");
  has_ended_ = got == 0;
  if (!tls_ || has_ended_) {
    received_.append(piece, static_cast<size_t>(got));
    return {};
  }
  ERR_clear_error();
  BIO_write(SSL_get_rbio(tls_.get()), piece, got);
  while ((got = SSL_read(tls_.get(), piece, sizeof piece)) > 0)
    received_.append(piece, static_cast<size_t>(got));
  const int why = SSL_get_error(tls_.get(), got);
  queue_tls_records();
  has_ended_ = why == SSL_ERROR_ZERO_RETURN;
  if (has_ended_ || why == SSL_ERROR_WANT_READ) return {};
  return fail(ErrorKind::unavailable, "TLS failed: " + tls_reason());
}

Status Connection::advance(Deadline deadline, std::span<pollfd> others) {
  std::vector<pollfd> files(others.begin(), others.end());
  files.push_back({socket_.get(), static_cast<short>(POLLIN | (unsent_.empty() ? 0 : POLLOUT)), 0});
  const int64_t left_ms =
      std::chrono::ceil<std::chrono::milliseconds>(deadline - Deadline::clock::now()).count();
  if (left_ms <= 0) return fail(ErrorKind::deadline, "it did not answer in time");
  const int timeout_ms = static_cast<int>(std::min<int64_t>(left_ms, INT_MAX));
  if (::poll(files.data(), files.size(), timeout_ms) < 0 && errno != EINTR)
    return fail(ErrorKind::unavailable, std::strerror(errno));
  std::copy_n(files.begin(), others.size(), others.begin());
  if ((files.back().revents & POLLOUT) != 0) send_some();
  return (files.back().revents & ~POLLOUT) != 0 ? receive_some() : Status();
}

Status Connection::send(std::string_view bytes) {
  for (queue(bytes); !unsent_.empty(); send_some()) {
    pollfd room{socket_.get(), POLLOUT, 0};
    ::poll(&room, 1, -1);
  }
  return send_failed_ ? fail(ErrorKind::unavailable, kConnectionBroke) : Status();
}

Status Connection::run(const Pump& pump) {
  int input = pump.input_file;
  if (input < 0) end_input();
  while (true) {
    if (!received_.empty()) SKEP_TRY(pump.on_output(received_));
    received_.clear();
    if (has_ended_) return {};
    pollfd files[] = {{wants_more() ? input : -1, POLLIN, 0},
                      {pump.alarm_file, POLLIN, 0},
                      {pump.output_file, 0, 0}};
    if (const Status advanced = advance(Deadline::max(), files); !advanced)
      return fail(advanced.error().within(kConnectionBroke));
    if (files[2].revents != 0) return {};
    if (files[1].revents != 0) pump.on_alarm();
    if (files[0].revents == 0) continue;
    char piece[kPieceBytes];
    if (const ssize_t got = ::read(input, piece, sizeof piece); got > 0) {
      const std::string_view bytes(piece, static_cast<size_t>(got));
      queue(bytes);
      if (pump.on_input) pump.on_input(bytes);
    } else if (got == 0 || (errno != EINTR && errno != EAGAIN)) {
      input = -1;
      end_input();
    }
  }
}

}  // namespace skep::cli
