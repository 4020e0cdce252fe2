// A failure is shown to every role, and the URL is a secret. libcurl's own error texts may quote it, so only the
// name of its error code is reported. The server's words are, without any part of the URL.
// SPDX-License-Identifier: Apache-2.0
#include "features/notify/job/send.hpp"

#include <curl/curl.h>
#include <unistd.h>

#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>

#include "cli/json.hpp"
#include "cli/values.hpp"
#include "core/base/printable.hpp"
#include "core/base/text.hpp"
#include "sdk/os/json.hpp"
#include "sdk/os/root_certificates.hpp"

namespace skep::notify {
namespace {

using cli::Json, cli::text_at;

constexpr long kSendSecondsMax = 15;
constexpr size_t kWordsBytesMax = 4096, kQuotedMax = 100, kSecretBytesMin = 4;

// The bodies with which healthchecks.io ignores a ping, under the status 200.
constexpr std::string_view kIgnoredPings[] = {"OK (not found)", "OK (rate limited)"};

std::shared_ptr<curl_slist> list_of(const Json& texts) {
  curl_slist* list = nullptr;
  for (const Json& text : texts) list = curl_slist_append(list, text_at(text, "").c_str());
  return {list, &curl_slist_free_all};
}

// Keeps the start of a body, and then ends the request.
size_t keep_start(char* bytes, size_t size, size_t count, void* words) {
  std::string& text = *static_cast<std::string*>(words);
  text.append(bytes, size * count);
  return text.size() < kWordsBytesMax ? size * count : 0;
}

// Keeps the last line in which a mail server has refused something.
size_t keep_refusal(char* line, size_t size, size_t count, void* words) {
  if (size * count > 0 && (*line == '4' || *line == '5'))
    static_cast<std::string*>(words)->assign(line, size * count);
  return size * count;
}

// The server's first line, as the end of a sentence. A web page says too little there.
std::string quoted(const std::string& words, std::string url) {
  std::string line(model::trimmed(model::split(words, '\n')[0]));
  if (line.empty() || line.starts_with('<')) return "";
  std::ranges::replace_if(
      url,
      [](const char& one) {
        return !model::is_alphanumeric({&one, 1});
      },
      ' ');
  for (const std::string& part : model::split(url, ' ')) {
    if (part.size() >= kSecretBytesMin) line = model::replace_all(line, part, "***");
  }
  return ": " + model::printable(cli::ellipsis(line, kQuotedMax));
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
  std::string words;
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, &keep_start);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, &words);
  if (const char* roots = os::root_certificates_file())
    curl_easy_setopt(curl, CURLOPT_CAINFO, roots);
  std::string_view unsent = body;
  if (to) {
    secure_mail(curl, url);
    curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, &keep_refusal);
    curl_easy_setopt(curl, CURLOPT_HEADERDATA, &words);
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
  const bool is_ignored = std::ranges::count(kIgnoredPings, model::trimmed(words)) > 0;
  if (to ? code == CURLE_OK : status / 100 == 2 && !is_ignored) return {};
  const std::string number = std::to_string(status);
  if (!to && status / 100 == 3)
    return fail(ErrorKind::unavailable,
                "it redirects (status " + number + "); add the final URL instead");
  if (!to && (status >= 400 || is_ignored))
    return fail(ErrorKind::unavailable,
                "it answers with the status " + number + quoted(words, url));
  if (code == CURLE_OPERATION_TIMEDOUT) return fail(ErrorKind::unavailable, "it doesn't answer");
  if (code == CURLE_USE_SSL_FAILED)
    return fail(ErrorKind::unavailable, "it offers no TLS, so it doesn't get the password");
  if (status < 400) return fail(ErrorKind::unavailable, curl_easy_strerror(code));
  // Many providers send only from the login's own address.
  return fail(ErrorKind::unavailable,
              (code == CURLE_LOGIN_DENIED ? "it refuses the login"
                                          : "it refuses the mail; check --from and --to") +
                  quoted(words, url));
}

}  // namespace skep::notify
