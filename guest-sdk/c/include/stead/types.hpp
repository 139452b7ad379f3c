// Types that have a JSON form and a JSON Schema: bool, integers, double, std::string, stead::Json, std::optional,
// std::vector, std::map with string keys, and structs that list their fields. A type can't contain itself.
//
//     struct Line {
//         std::string sku;
//         uint32_t quantity = 1;
//         STEAD_FIELDS(Line, sku, quantity)
//     };
//
// A field may be missing if it is optional, or if its initial value is not zero or empty.
#pragma once

#include <cstring>
#include <map>
#include <memory>
#include <optional>
#include <source_location>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "types.h"

#define STEAD_FIELDS(T, ...)                                                               \
    static const stead_field *stead_fields() {                                             \
        static const stead_field stead_all_[] = {STEAD_EACH_(STEAD_CPP_FIELD_, T, __VA_ARGS__){}}; \
        static_assert(!::stead::detail::has_members<T>(std::make_index_sequence<sizeof stead_all_ / sizeof(stead_field)>()), \
                      "a member is missing in STEAD_FIELDS, so it would not be stored");   \
        return stead_all_;                                                                 \
    }
// For a struct that ignores unknown fields when it is the argument of a command. Use it for the events of other types.
#define STEAD_OPEN_FIELDS(T, ...)               \
    static constexpr bool stead_is_open = true; \
    STEAD_FIELDS(T, __VA_ARGS__)
#define STEAD_CPP_FIELD_(T, name) ::stead::detail::field<T>(#name, &T::name),

namespace stead {

template <class T> const stead_type *type_of();

// The text of any JSON value. An empty text is `null`.
struct Json {
    std::string text;

    // The value, if the JSON fits its type.
    template <class T> std::optional<T> as() const {
        T value{};
        return stead_from_json(type_of<T>(), &value, text.c_str()) ? std::optional(std::move(value)) : std::nullopt;
    }
};

template <class T> Json json(const T &value) { return {stead_to_json(type_of<T>(), &value)}; }
inline Json json(const char *text) { return json(std::string(text)); }

// A whole argument, reply or event that isn't JSON.
struct Bytes {
    std::string data;
};

namespace detail {

template <size_t> struct AnyValue {
    template <class T> operator T() const;
};

// Whether an aggregate has a member for each index. A base class counts as one member.
template <class T, size_t... index> constexpr bool has_members(std::index_sequence<index...>) {
    return std::is_aggregate_v<T> && requires { T{AnyValue<index>()...}; };
}

inline std::string &text_of(std::string &value) { return value; }
inline std::string &text_of(Json &value) { return value.text; }
inline std::string &text_of(Bytes &value) { return value.data; }

template <class T> T &add_item(std::optional<T> &to, stead_bytes) { return to.emplace(); }
template <class T> T &add_item(std::vector<T> &to, stead_bytes) { return to.emplace_back(); }
template <class T> T &add_item(std::map<std::string, T> &to, stead_bytes key) { return to[std::string(key.data, key.size)]; }

template <class T> void visit_items(const std::optional<T> &of, stead_visitor *visit, void *data) {
    if (of) visit(data, {}, &*of);
}
template <class T> void visit_items(const std::vector<T> &of, stead_visitor *visit, void *data) {
    for (const T &item : of) visit(data, {}, &item);
}
template <class T> void visit_items(const std::map<std::string, T> &of, stead_visitor *visit, void *data) {
    for (const auto &[key, item] : of) visit(data, {key.data(), key.size()}, &item);
}

template <class T> constexpr stead_kind kind = !std::is_integral_v<T> ? STEAD_KIND_STRUCT : std::is_signed_v<T> ? STEAD_KIND_SIGNED : STEAD_KIND_UNSIGNED;
template <> inline constexpr stead_kind kind<bool> = STEAD_KIND_BOOL;
template <> inline constexpr stead_kind kind<double> = STEAD_KIND_DOUBLE;
template <> inline constexpr stead_kind kind<std::string> = STEAD_KIND_STRING;
template <> inline constexpr stead_kind kind<Json> = STEAD_KIND_JSON;
template <> inline constexpr stead_kind kind<Bytes> = STEAD_KIND_BYTES;
template <class T> constexpr stead_kind kind<std::optional<T>> = STEAD_KIND_OPTIONAL;
template <class T> constexpr stead_kind kind<std::vector<T>> = STEAD_KIND_LIST;
template <class T> constexpr stead_kind kind<std::map<std::string, T>> = STEAD_KIND_MAP;

template <class T> stead_type describe() {
    static stead_storage storage = {
        [](const stead_type *, void *value) { new (value) T{}; },
        [](const stead_type *, void *value) { std::destroy_at(static_cast<T *>(value)); },
    };
    // The name of this function includes that of the type.
    stead_type type = {kind<T>, std::source_location::current().function_name(), sizeof(T), &storage};
    static_assert(!std::is_integral_v<T> || sizeof(T) <= sizeof(uint64_t), "an integer has at most 64 bits");
    type.is_open = requires { T::stead_is_open; };
    if constexpr (requires(T value) { text_of(value); }) {
        storage.set = [](const stead_type *, void *value, stead_bytes text) { text_of(*static_cast<T *>(value)).assign(text.data, text.size); };
        storage.get = [](const stead_type *, const void *value) {
            const std::string &text = text_of(*static_cast<T *>(const_cast<void *>(value)));
            return stead_bytes{text.data(), text.size()};
        };
    } else if constexpr (requires(T value) { add_item(value, {}); }) {
        type.item = type_of<std::remove_reference_t<decltype(add_item(std::declval<T &>(), {}))>>();
        storage.add = [](const stead_type *, void *value, stead_bytes key) -> void * { return &add_item(*static_cast<T *>(value), key); };
        storage.visit = [](const stead_type *, const void *value, stead_visitor *visit, void *data) { visit_items(*static_cast<const T *>(value), visit, data); };
    } else if constexpr (std::is_empty_v<T> || std::is_same_v<T, stead_none>) {
        type.fields = STEAD_TYPE(stead_none)->fields;
    } else if constexpr (kind<T> == STEAD_KIND_STRUCT) {
        static_assert(requires { T::stead_fields(); }, "this type has no JSON form; a struct needs STEAD_FIELDS");
        type.fields = T::stead_fields();
    }
    return type;
}

template <class T, class Of, class Base> stead_field field(const char *name, Of Base::*member) {
    const T initial{};
    const std::string text = json(initial.*member).text;
    size_t offset = reinterpret_cast<const char *>(&(initial.*member)) - reinterpret_cast<const char *>(&initial);
    return {name, type_of<Of>(), offset, text == json(Of{}).text ? nullptr : strdup(text.c_str())};
}

} // namespace detail

template <class T> const stead_type *type_of() {
    static const stead_type type = detail::describe<T>();
    return &type;
}

} // namespace stead
