// Collections: keys whose values are CRDTs. A context returns them. Each function is documented with its C function in stead.h.
#pragma once

#include <chrono>

#include "../stead.h"
#include "types.hpp"

namespace stead {

struct UpdateOptions {
    // The field, if the collection's keys are maps.
    std::optional<std::string> field{};
    // How long the value or member exists after an increment, set or add.
    std::optional<std::chrono::milliseconds> ttl{};
};

// This node's copy of a collection.
class CollectionReader {
  public:
    CollectionReader(stead_context *ctx, std::string name) : ctx(ctx), name(std::move(name)) {}

    // The value of a key, if the key exists. A value that doesn't fit the type fails the call.
    template <class T = Json> std::optional<T> get(const std::string &key) const {
        stead_json text = stead_collection_get(ctx, c_text(name), c_text(key));
        if (!text) return std::nullopt;
        std::optional<T> value = Json{text}.as<T>();
        if (!value) stead_abort(stead_format("the value of %s/%s does not fit its type", name.c_str(), key.c_str()));
        return value;
    }

  protected:
    // With `c_str`, a key that contains U+0000 would become another key.
    static const char *c_text(std::string text) {
        for (size_t zero = 0; (zero = text.find('\0', zero)) != text.npos;) text.replace(zero, 1, "\xC0\x80");
        return stead_format("%s", text.c_str());
    }

    stead_context *ctx;
    std::string name;
};

// A collection that a command can update.
class Collection : public CollectionReader {
  public:
    using CollectionReader::CollectionReader;

    void increment(const std::string &key, int64_t amount, const UpdateOptions &options = {}) {
        stead_collection_increment(ctx, update(key, options), amount);
    }

    void set(const std::string &key, const Json &value, const UpdateOptions &options = {}) {
        stead_collection_set(ctx, update(key, options), value.text.c_str());
    }

    void add(const std::string &key, const Json &member, const UpdateOptions &options = {}) {
        stead_collection_add(ctx, update(key, options), member.text.c_str());
    }

    void remove(const std::string &key, const Json &member, const UpdateOptions &options = {}) {
        stead_collection_remove(ctx, update(key, options), member.text.c_str());
    }

    void delete_key(const std::string &key) { stead_collection_delete(ctx, update(key, {})); }
    void delete_field(const std::string &key, const std::string &field) { stead_collection_delete(ctx, update(key, {field})); }

  private:
    stead_update update(const std::string &key, const UpdateOptions &options) const {
        if (options.ttl && options.ttl->count() <= 0) stead_abort("a ttl must be positive");
        return {c_text(name), c_text(key), options.field ? c_text(*options.field) : nullptr, options.ttl ? uint64_t(options.ttl->count()) : 0};
    }
};

} // namespace stead
