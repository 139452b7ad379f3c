// Write stateful entities for Stead in C++.
//
// The state is a struct with STEAD_FIELDS. Commands and queries are its const member functions. They may take a context
// and then an argument, and return a reply, an `After`, or either of them in a `Result`. `apply` has an overload for each
// kind of event. There are no exceptions.
#pragma once

#include <chrono>
#include <expected>
#include <functional>
#include <tuple>

#include "stead.h"
#include "stead/collection.hpp"
#include "stead/types.hpp"

// Defines the entity type of this component from a `stead::Type` or `stead::Workflow`.
#undef STEAD_EXPORT
#define STEAD_EXPORT(...)                                                            \
    extern "C" const stead_definition *stead_exported() {                            \
        static const auto stead_type_ = __VA_ARGS__;                                 \
        static const stead_definition stead_definition_ = stead_type_.definition();  \
        return &stead_definition_;                                                   \
    }

namespace stead {

using std::chrono::milliseconds;

// A domain error: a status from 400 to 499, a code for programs, and a sentence for people. Nothing is recorded.
struct Rejection {
    uint16_t status;
    std::string code, message;
    Json details;
    STEAD_FIELDS(Rejection, status, code, message, details)
};

template <class T = void> using Result = std::expected<T, Rejection>;

inline std::unexpected<Rejection> reject(uint16_t status, std::string code, std::string message, Json details = {}) {
    return std::unexpected(Rejection{status, std::move(code), std::move(message), std::move(details)});
}

// A reply that is computed after the events were applied: `return &Cart::total;`.
template <class State, class Reply> using After = std::function<Reply(const State &)>;

// These four are documented with their C types in stead.h.

struct Message {
    std::string to, command;
    Json body;
    std::string respond_with;
    Json context;

    operator stead_message() const { return {to.c_str(), command.c_str(), body.text.c_str(), respond_with.c_str(), context.text.c_str()}; }
};

struct HttpRequest {
    std::string method, url;
    Json body;
    std::map<std::string, std::string> headers, secret_headers;
    milliseconds retry_for{};
    std::string respond_with;
    Json context;

    operator stead_http_request() const {
        auto object = [](const auto &map) { return map.empty() ? nullptr : stead_to_json(type_of<decltype(headers)>(), &map); };
        return {method.c_str(), url.c_str(), body.text.c_str(), object(headers), object(secret_headers),
                uint64_t(retry_for.count()), respond_with.c_str(), context.text.c_str()};
    }
};

struct Timer {
    std::string name, command;
    Json body;
    uint64_t at_ms{};
    milliseconds after{}, every{};
    std::string cron;

    operator stead_timer() const {
        return {name.c_str(), command.c_str(), body.text.c_str(), at_ms, uint64_t(after.count()), uint64_t(every.count()), cron.c_str()};
    }
};

struct Response {
    std::string from, command;
    Json context, reply;
    std::optional<std::string> reply_base64;
    std::optional<Rejection> rejection;

    static const stead_field *stead_fields() {
        static const stead_field all[] = {
            detail::field<Response>("reply-base64", &Response::reply_base64),
            STEAD_EACH_(STEAD_CPP_FIELD_, Response, from, command, context, reply, rejection){},
        };
        return all;
    }
};

struct Sender {
    std::string kind, name;
};

// The entity's id, its type and the time.
class QueryContext {
  public:
    explicit QueryContext(stead_context *ctx) : ctx(ctx) {}
    std::string id() const { return stead_id(ctx); }
    std::string entity_type() const { return stead_entity_type(); }
    std::string subject() const { return stead_subject(); }
    Json claims() const { return {stead_claims()}; }
    uint64_t now_ms() const { return stead_now_ms(); }
    CollectionReader collection(const std::string &name) const { return {ctx, name}; }

  protected:
    stead_context *ctx;
};

// Collects the events and effects of a command. Each function is documented with its C function in stead.h.
class Context : public QueryContext {
  public:
    using QueryContext::QueryContext;
    template <class Event> void record(const Event &event) { stead_record(ctx, type_of<Event>(), &event); }
    void send(const Message &message) { stead_send(ctx, message); }
    void publish(const std::string &topic, const std::string &key, const Json &value) { send({topic + "/" + key, "publish", value}); }
    void request(const HttpRequest &request) { stead_request(ctx, request); }
    void set_timer(const Timer &timer) { stead_set_timer(ctx, timer); }
    void cancel_timer(const std::string &name) { stead_cancel_timer(ctx, name.c_str()); }
    Collection collection(const std::string &name) { return {ctx, name}; }
    void delete_entity(stead_deletion deletion) { stead_delete(ctx, deletion); }
    std::string random_uuid() const { return stead_random_uuid(); }

    Sender sender() const {
        stead_sender sender = stead_command_sender();
        return {sender.kind, sender.name};
    }
};

namespace detail {

// Passes what a member function has returned to the context.
template <class T> struct Returned {
    using Reply = std::conditional_t<std::is_void_v<T>, stead_none, T>;
    static void pass(stead_context *ctx, const Reply &reply) { stead_reply(ctx, type_of<Reply>(), &reply); }
};

template <class State, class T> struct Returned<After<State, T>> : Returned<T> {
    static void pass(stead_context *ctx, const After<State, T> &compute) {
        static After<State, T> pending;
        pending = compute;
        stead_reply_after(ctx, [](const void *state, stead_context *ctx, const void *) {
            Returned<T>::pass(ctx, pending(*static_cast<const State *>(state)));
        }, nullptr);
    }
};

template <class T> struct Returned<Result<T>> : Returned<T> {
    static void pass(stead_context *ctx, const Result<T> &result) {
        if (!result) {
            const Rejection &why = result.error();
            stead_reject(ctx, why.status, why.code.c_str(), why.message.c_str(), why.details.text.c_str());
        } else if constexpr (!std::is_void_v<T>) {
            Returned<T>::pass(ctx, *result);
        }
    }
};

template <class T> constexpr bool is_context = std::is_base_of_v<QueryContext, std::decay_t<T>>;

template <auto method, class State, class Return, class... Parameters>
stead_member operation(stead_role role, const char *name, const char *summary, Return (State::*)(Parameters...) const) {
    static_assert((0 + ... + !is_context<Parameters>) <= 1, "put the fields of the argument into one struct");
    using Last = std::decay_t<std::tuple_element_t<sizeof...(Parameters), std::tuple<Context, Parameters...>>>;
    using Argument = std::conditional_t<is_context<Last>, stead_none, Last>;
    using Passer = Returned<std::decay_t<Return>>;
    auto handle = [](const void *state, stead_context *ctx, const void *argument) {
        Context context(ctx);
        [[maybe_unused]] auto values = std::tie(*static_cast<const Argument *>(argument), context);
        auto call = [&]() -> Return { return (static_cast<const State *>(state)->*method)(std::get<is_context<Parameters>>(values)...); };
        if constexpr (std::is_void_v<Return>) call();
        else Passer::pass(ctx, call());
    };
    return {role, name, summary, type_of<Argument>(), type_of<typename Passer::Reply>(), handle};
}

template <auto method, class State, class Return, class... Parameters>
stead_member operation(stead_role, const char *, const char *, Return (State::*)(Parameters...)) {
    static_assert(false, "a command or query must be const; only `apply` changes the state");
}

} // namespace detail

// The commands, queries and events of an entity type.
template <class State> class Type {
  public:
    explicit Type(const char *summary) : summary(summary) {}

    template <auto method> Type &command(const char *name, const char *summary = "") {
        return add(detail::operation<method, State>(STEAD_ROLE_COMMAND, name, summary, method));
    }

    template <auto method> Type &query(const char *name, const char *summary = "") {
        return add(detail::operation<method, State>(STEAD_ROLE_QUERY, name, summary, method));
    }

    // Further names for the same type are its earlier names.
    template <class Event> Type &event(const char *name, const char *summary = "") {
        auto apply = [](void *state, const void *event) { static_cast<State *>(state)->apply(*static_cast<const Event *>(event)); };
        return add({STEAD_ROLE_EVENT, name, summary, type_of<Event>(), nullptr, nullptr, apply});
    }

    stead_definition definition() const { return {summary, type_of<State>(), members.data()}; }

  private:
    Type &add(const stead_member &member) {
        members.insert(members.end() - 1, member);
        return *this;
    }

    const char *summary;
    std::vector<stead_member> members = {stead_member{}};
};

} // namespace stead
