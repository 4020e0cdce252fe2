// libcurl's own error texts may quote the URL, so only the name of its error code is reported.
// SPDX-License-Identifier: Apache-2.0
#include "features/notify/job/send.hpp"

#include <curl/curl.h>
#include <unistd.h>

#include <memory>
#include <nlohmann/json.hpp>

#include "cli/json.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/root_certificates.hpp"

namespace skep::notify {
namespace {

using cli::Json, cli::text_at;

constexpr long kSendSecondsMax = 15;

std::shared_ptr<curl_slist> list_of(const Json& texts) {
  curl_slist* list = nullptr;
  for (const Json& text : texts) list = curl_slist_append(list, text_at(text, "").c_str());
  return {list, &curl_slist_free_all};
}

// The status says all that matters, so the first byte of a body ends the request.
size_t refuse_body(char*, size_t, size_t, void*) {
  return 0;
}

size_t read_mail(char* into, size_t size, size_t count, void* rest) {
  std::string_view& text = *static_cast<std::string_view*>(rest);
  const size_t copied = text.copy(into, size * count);
  text.remove_prefix(copied);
  return copied;
}

// A password is sent only over verified TLS. Without one, the mail is encrypted if the server offers
// that, with any certificate, as between mail servers.
void secure_mail(CURL* curl, const std::string& url) {
  const bool needs_tls = url.starts_with("smtps:") || url.find('@') != url.npos;
  curl_easy_setopt(curl, CURLOPT_USE_SSL,
                   static_cast<long>(needs_tls ? CURLUSESSL_ALL : CURLUSESSL_TRY));
  if (needs_tls) return;
  curl_easy_setopt(curl, CURLOPT_SSL_VERIFYPEER, 0L);
  curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, 0L);
}

}  // namespace

Status send(const std::string& text) {
  const Json job = parse_json<Json>(text);
  const std::string url = text_at(job, "/URL"), body = text_at(job, "/Body");
  const auto headers = list_of(cli::array_at(job, "/Headers")),
             to = list_of(cli::array_at(job, "/To"));
  const std::shared_ptr<CURL> handle(curl_easy_init(), &curl_easy_cleanup);
  CURL* const curl = handle.get();
  curl_easy_setopt(curl, CURLOPT_URL, url.c_str());
  curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, to ? "smtp,smtps" : "http,https");
  curl_easy_setopt(curl, CURLOPT_TIMEOUT, kSendSecondsMax);
  curl_easy_setopt(curl, CURLOPT_USERAGENT, "skep");
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, &refuse_body);
  if (const char* roots = os::root_certificates_file())
    curl_easy_setopt(curl, CURLOPT_CAINFO, roots);
  std::string_view unsent = body;
  if (to) {
    secure_mail(curl, url);
    curl_easy_setopt(curl, CURLOPT_MAIL_FROM, text_at(job, "/From").c_str());
    curl_easy_setopt(curl, CURLOPT_MAIL_RCPT, to.get());
    curl_easy_setopt(curl, CURLOPT_UPLOAD, 1L);
    curl_easy_setopt(curl, CURLOPT_READFUNCTION, &read_mail);
    curl_easy_setopt(curl, CURLOPT_READDATA, &unsent);
  } else if (job.contains("Body")) {
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers.get());
    curl_easy_setopt(curl, CURLOPT_POSTFIELDS, body.c_str());
  }
  const CURLcode code = curl_easy_perform(curl);
  long status = 0;
  curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
  if (to ? code == CURLE_OK : status / 100 == 2) return {};
  const std::string number = std::to_string(status);
  if (!to && status / 100 == 3)
    return fail(ErrorKind::unavailable,
                "it redirects (status " + number + "); add the final URL instead");
  if (!to && status >= 400)
    return fail(ErrorKind::unavailable, "it answers with the status " + number);
  if (code == CURLE_OPERATION_TIMEDOUT) return fail(ErrorKind::unavailable, "it doesn't answer");
  if (code == CURLE_USE_SSL_FAILED)
    return fail(ErrorKind::unavailable, "it offers no TLS, so it doesn't get the password");
  return fail(ErrorKind::unavailable,
              curl_easy_strerror(code) + (status >= 400 ? " (status " + number + ")" : ""));
}

}  // namespace skep::notify
