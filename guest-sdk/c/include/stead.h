// Write stateful entities for Stead in C.
//
// The state is a STEAD_STRUCT. A command decides and records events, an event's function changes the state, and a query
// reads the state. STEAD_EXPORT combines them to an entity type. The SDK copies what it gets. What it passes or returns
// is valid until the current call of the host ends.
#pragma once

#include "stead/types.h"

#ifdef __cplusplus
extern "C" {
#endif

// Collects the events, effects and reply of a request. A rejection drops them.
typedef struct stead_context stead_context;

// A command or query: `void handler(const State *, stead_context *, const Argument *)`.
#define STEAD_COMMAND(State, name, handler, Argument, Reply, summary) \
    {STEAD_ROLE_COMMAND, name, summary, STEAD_TYPE(Argument), STEAD_TYPE(Reply), STEAD_HANDLER_(State, Argument, handler)}
#define STEAD_QUERY(State, name, handler, Argument, Reply, summary) \
    {STEAD_ROLE_QUERY, name, summary, STEAD_TYPE(Argument), STEAD_TYPE(Reply), STEAD_HANDLER_(State, Argument, handler)}
// A kind of event: `void function(State *, const Event *)`. Further names for the same type are its earlier names.
#define STEAD_EVENT(State, name, function, Event, summary) \
    {STEAD_ROLE_EVENT, name, summary, STEAD_TYPE(Event),   \
     .apply = _Generic(function, void (*)(State *, const Event *): (void (*)(void *, const void *))function)}
// Defines the entity type of this component from its commands, queries and events.
#define STEAD_EXPORT(State, summary, ...)                                                           \
    const stead_definition *stead_exported(void) {                                                  \
        static const stead_member stead_members_[] = {__VA_ARGS__, {}};                             \
        static const stead_definition stead_type_ = {summary, STEAD_TYPE(State), stead_members_};   \
        return &stead_type_;                                                                        \
    }

// Records an event. It is applied after the command has returned.
#define STEAD_RECORD(ctx, Event, ...) stead_record(ctx, STEAD_TYPE(Event), &(Event){__VA_ARGS__})
void stead_record(stead_context *, const stead_type *, const void *event);
#define STEAD_REPLY(ctx, Reply, ...) stead_reply(ctx, STEAD_TYPE(Reply), &(Reply){__VA_ARGS__})
void stead_reply(stead_context *, const stead_type *, const void *reply);
// Calls a handler after the events were applied, so that it replies from the new state. The command has returned by then:
// `argument` must be NULL, a part of the command's argument, or text from the SDK, never a local variable.
#define STEAD_REPLY_AFTER(ctx, handler, argument) stead_reply_after(ctx, (stead_handler *)handler, argument)
typedef void stead_handler(const void *state, stead_context *, const void *argument);
void stead_reply_after(stead_context *, stead_handler *, const void *argument);
// Rejects the request with a status from 400 to 499, a code for programs and a sentence for people. `details` may be NULL.
void stead_reject(stead_context *, uint16_t status, const char *code, const char *message, stead_json details);

// A command for another entity, such as account/7. It takes effect once. The sender's command `respond_with` gets a
// stead_response, which repeats `context`.
typedef struct {
    const char *to, *command;
    stead_json body;
    const char *respond_with;
    stead_json context;
} stead_message;

// A request to a service outside the cluster. It is repeated for up to `retry_ms`, with the same idempotency key. The
// headers are JSON objects. The values of `secret_headers` are names of the node's secrets.
typedef struct {
    const char *method, *url;
    stead_json body, headers, secret_headers;
    uint64_t retry_ms;
    const char *respond_with;
    stead_json context;
} stead_http_request;

// A command that the entity gets later: at a time, after a delay, at an interval, or by a cron expression.
typedef struct {
    const char *name, *command;
    stead_json body;
    uint64_t at_ms, after_ms, every_ms;
    const char *cron;
} stead_timer;

void stead_send(stead_context *, stead_message);
// Publishes a value. Subscribers get the values with the same key in order.
void stead_publish(stead_context *, const char *topic, const char *key, stead_json value);
void stead_request(stead_context *, stead_http_request);
// Sets a timer. It replaces the entity's timer with the same name.
void stead_set_timer(stead_context *, stead_timer);
void stead_cancel_timer(stead_context *, const char *name);

// The value of a key in this node's copy of a deployed collection, or NULL if the key doesn't exist. `stead_from_json`
// parses it. A collection can't be read while events are applied, or in the handler of STEAD_REPLY_AFTER.
stead_json stead_collection_get(const stead_context *, const char *collection, const char *key);

// What an update changes. `field` is NULL unless the collection's keys are maps. `ttl_ms` says how long the value or member
// exists after an increment, set or add; with 0, the collection's manifest decides.
typedef struct {
    const char *collection, *key, *field;
    uint64_t ttl_ms;
} stead_update;

// An update takes effect once, after the events are stored. So a command doesn't read its own updates.
// Adds to a counter. The amount may be negative.
void stead_collection_increment(stead_context *, stead_update, int64_t amount);
// Sets a flag or a register.
void stead_collection_set(stead_context *, stead_update, stead_json value);
// Adds a member to a set, or removes it.
void stead_collection_add(stead_context *, stead_update, stead_json member);
void stead_collection_remove(stead_context *, stead_update, stead_json member);
// Deletes a key, or one field of a map.
void stead_collection_delete(stead_context *, stead_update);

// Deletes the entity. The next command with its id starts with an empty state.
typedef enum { STEAD_NOT_DELETED, STEAD_KEEP_EVENTS, STEAD_PURGE_EVENTS } stead_deletion;
void stead_delete(stead_context *, stead_deletion);

STEAD_STRUCT(stead_rejection, (uint32_t, status), (stead_string, code), (stead_string, message), (stead_json, details));
STEAD_OPTIONAL(stead_optional_rejection, stead_rejection);

// The argument of a command that gets a response. The reply to an HTTP request has `status`, `headers` and `body`.
typedef struct {
    stead_string from, command, reply_base64;
    stead_json context, reply;
    stead_optional_rejection rejection;
} stead_response;
extern const stead_type stead_type_of_stead_response;

// Who sent a command: "client", "entity", "timer" or "response". `name` is an address, or the name of a timer.
typedef struct { const char *kind, *name; } stead_sender;
stead_sender stead_command_sender(void);
const char *stead_id(const stead_context *);
const char *stead_entity_type(void);
// The claim `sub` of the client's verified token, and all its claims. Without such a token, they are "" and {}.
const char *stead_subject(void);
stead_json stead_claims(void);
// Milliseconds since 1970. The time doesn't change during a command or query.
uint64_t stead_now_ms(void);
// Up to 65,536 cryptographically secure bytes. rand() has the same seed in every instance.
void stead_random(void *bytes, size_t size);
const char *stead_random_uuid(void);

typedef enum { STEAD_TRACE, STEAD_DEBUG, STEAD_INFO, STEAD_WARN, STEAD_ERROR } stead_level;
void stead_log(stead_level, const char *message);
// Fails the call. Nothing is recorded.
[[noreturn]] void stead_abort(const char *message);

// The rest is used by the macros above.

typedef enum { STEAD_ROLE_COMMAND, STEAD_ROLE_QUERY, STEAD_ROLE_EVENT } stead_role;

typedef struct {
    stead_role role;
    const char *name, *summary;
    const stead_type *body, *reply;
    stead_handler *handle;
    void (*apply)(void *state, const void *event);
    // Replaces `apply` if one function applies several kinds.
    void (*apply_named)(void *state, const char *name, const void *event);
} stead_member;

typedef struct {
    const char *summary;
    const stead_type *state;
    // The last member has no name.
    const stead_member *members;
} stead_definition;

const stead_definition *stead_exported(void);

#define STEAD_HANDLER_(State, Argument, handler) \
    _Generic(handler, void (*)(const State *, stead_context *, const Argument *): (stead_handler *)handler)

#ifdef __cplusplus
}
#endif
