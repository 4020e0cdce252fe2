// An ordered copy-on-write table that is cheap to copy at any size.
//
// Rows are stored in pages, sorted by key. All copies of a table share a page until one of them
// writes to it, which clones the page first. So a copy for a snapshot costs one pointer and one key
// per page, and the remaining cost is spread over later writes to old pages.
//
// A page's epoch, not its reference count, determines whether it may be written in place. Copying
// gives both tables a new epoch, and a table exclusively owns only the pages of its current epoch.
// This is deterministic and needs no synchronisation with a thread that releases its copy.
//
// Copies may be read and destroyed on any thread, but only the original's owning thread may copy
// it. Any change invalidates references and visits in progress. Iteration is in key order; the
// division into pages depends on history and is never visible.
// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

namespace skep::store {

// The most rows in one page of a Table. Small enough to copy a page in microseconds, large enough
// that a million rows take only about ten thousand pages.
inline constexpr size_t kPageRows = 128;

template <class Key, class Value>
class Table {
 public:
  Table() = default;
  Table(const Table& other) : pages_(other.pages_), size_(other.size_), epoch_(++other.epoch_) {}
  Table& operator=(const Table& other) {
    if (this != &other) *this = Table(other);
    return *this;
  }
  Table(Table&&) noexcept = default;
  Table& operator=(Table&&) noexcept = default;
  ~Table() = default;

  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }

  // The value for `key`, or null; valid until the next change.
  const Value* find(const Key& key) const {
    const size_t page = page_of(key);
    if (page == pages_.size()) return nullptr;
    const std::vector<Item>& items = pages_[page].page->items;
    const auto it = place_of(items, key);
    return it != items.end() && it->first == key ? &it->second : nullptr;
  }

  // The value for `key`, created if absent; valid until the next change.
  Value& at(const Key& key) {
    if (pages_.empty()) pages_.push_back({key, new_page()});
    size_t number = std::min(page_of(key), pages_.size() - 1);
    if (pages_[number].bound < key) pages_[number].bound = key;
    Page& page = own(number);
    auto it = place_of(page.items, key);
    if (it != page.items.end() && it->first == key) return it->second;
    ++size_;
    if (page.items.size() < kPageRows) return page.items.emplace(it, key, Value())->second;
    // The page is full, so split it in half. But if the key goes at the very end of the table,
    // start a new page instead, so that keys inserted in order (as from a snapshot) leave full
    // pages.
    const bool appended = it == page.items.end() && number + 1 == pages_.size();
    split(number, appended ? kPageRows : kPageRows / 2);
    if (pages_[number].bound < key) ++number;
    std::vector<Item>& items = pages_[number].page->items;
    return items.emplace(place_of(items, key), key, Value())->second;
  }

  // Returns false if the key wasn't there.
  bool erase(const Key& key) {
    if (find(key) == nullptr) return false;
    const size_t number = page_of(key);
    Page& page = own(number);
    page.items.erase(place_of(page.items, key));
    --size_;
    if (page.items.empty()) {
      pages_.erase(pages_.begin() + static_cast<ptrdiff_t>(number));
    } else if (number + 1 < pages_.size() &&
               page.items.size() + pages_[number + 1].page->items.size() <= kPageRows / 2) {
      const std::vector<Item>& next = pages_[number + 1].page->items;
      page.items.insert(page.items.end(), next.begin(), next.end());
      pages_[number].bound = pages_[number + 1].bound;
      pages_.erase(pages_.begin() + static_cast<ptrdiff_t>(number + 1));
    }
    return true;
  }

  // Calls visit(key, value) for each key that is not less than `from`, in order, until `visit`
  // returns false.
  template <class Visit>
  void walk(const Key& from, Visit&& visit) const {
    for (size_t number = page_of(from); number < pages_.size(); ++number) {
      const std::vector<Item>& items = pages_[number].page->items;
      for (auto it = place_of(items, from); it != items.end(); ++it) {
        if (!visit(it->first, it->second)) return;
      }
    }
  }
  // Calls visit(key, value) for every item, in key order.
  template <class Visit>
  void each(Visit&& visit) const {
    for (const Link& link : pages_) {
      for (const Item& item : link.page->items) visit(item.first, item.second);
    }
  }

 private:
  using Item = std::pair<Key, Value>;
  // A sorted run of the table's items. Never empty, except while a method is modifying the table.
  struct Page {
    uint64_t epoch = 0;
    std::vector<Item> items;
  };

  // A page and its upper key bound. The bound is outside the page, so a search reads only one page.
  struct Link {
    Key bound;  // at least the page's last key, and less than the next page's first
    std::shared_ptr<Page> page;
  };

  // The first item whose key is not less than `key`. Works for const and non-const `items`.
  template <class Items>
  static auto place_of(Items& items, const Key& key) {
    return std::lower_bound(items.begin(), items.end(), key,
                            [](const Item& item, const Key& k) { return item.first < k; });
  }

  // The first page whose bound is at least `key`, or else one past the end.
  size_t page_of(const Key& key) const {
    const auto it = std::lower_bound(pages_.begin(), pages_.end(), key,
                                     [](const Link& link, const Key& k) { return link.bound < k; });
    return static_cast<size_t>(it - pages_.begin());
  }

  std::shared_ptr<Page> new_page() const {
    auto page = std::make_shared<Page>();
    page->epoch = epoch_;
    page->items.reserve(kPageRows);
    return page;
  }

  // Returns the page for writing, cloning it first if it may be shared.
  Page& own(size_t number) {
    std::shared_ptr<Page>& page = pages_[number].page;
    if (page->epoch != epoch_) {
      std::shared_ptr<Page> copy = new_page();
      copy->items.insert(copy->items.end(), page->items.begin(), page->items.end());
      page = std::move(copy);
    }
    return *page;
  }

  // Splits page `number`: its first `keep` items stay, and the rest move to a new page after it. If
  // all items stay, the new page is empty until its first row is inserted.
  void split(size_t number, size_t keep) {
    std::shared_ptr<Page> behind = new_page();
    std::vector<Item>& items = pages_[number].page->items;
    const auto cut = items.begin() + static_cast<ptrdiff_t>(keep);
    behind->items.assign(std::make_move_iterator(cut), std::make_move_iterator(items.end()));
    items.erase(cut, items.end());
    Link link{std::exchange(pages_[number].bound, items.back().first), std::move(behind)};
    pages_.insert(pages_.begin() + static_cast<ptrdiff_t>(number + 1), std::move(link));
  }

  std::vector<Link> pages_;
  size_t size_ = 0;
  mutable uint64_t epoch_ = 0;  // a copy raises it in both the original and the copy
};

}  // namespace skep::store
