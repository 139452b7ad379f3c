// The entity type that runs a workflow.

#include "stead/workflow.h"

#include <strings.h>

#include "internal.h"

STEAD_STRUCT(failure, (stead_string, step), (stead_string, reason), (bool, may_have_effect));
STEAD_OPTIONAL(optional_failure, failure);
// The name of a step, and its result.
STEAD_LIST(result, stead_json);
STEAD_LIST(results, result);
// `action` is the number of events so far. It identifies the action in progress.
STEAD_STRUCT(process, (stead_json, input), (results, results), (stead_string, status), (optional_failure, failure),
             (optional_failure, undo_failure), (uint64_t, action));
// The context of a response, or the argument of a timer.
STEAD_STRUCT(action_id, (stead_string, step), (uint64_t, action), (bool, is_http, "false"), (bool, is_time_limit, "false"));
STEAD_STRUCT(http_reply, (uint32_t, status), (stead_json, body));
STEAD_MAP(header_map, stead_string);

static const stead_type *input_type;
static const stead_step *steps;

static const stead_step *find_step(const char *name) {
    const stead_step *step = steps;
    while (step->name && !equals(step->name, name)) step++;
    return step->name ? step : NULL;
}

// The name of a step has no characters that JSON escapes.
static const char *step_of(const result *of) { return stead_arena_text((stead_bytes){of->items[0] + 1, strlen(of->items[0]) - 2}); }

static const result *find_result(const process *state, const char *step) {
    for (size_t index = 0; index < state->results.count; index++) {
        if (equals(step_of(&state->results.items[index]), step)) return &state->results.items[index];
    }
    return NULL;
}

stead_json stead_step_result(const stead_progress *progress, const char *step) {
    const result *found = find_result(progress->process, step);
    return found ? found->items[1] : NULL;
}

static void add_result(process *state, const char *step, stead_json value) {
    result *added = results_add(&state->results);
    stead_assign(result_add(added), STEAD_JSON(stead_string, step));
    stead_assign(result_add(added), value);
}

static void set_failure(optional_failure *field, const failure *value) {
    stead_from_json(STEAD_TYPE(optional_failure), field, value ? stead_to_json(STEAD_TYPE(failure), value) : NULL);
}

static void apply(void *untyped, const char *name, const void *event) {
    process *state = untyped;
    const char *status = state->status;
    state->action++;
    if (equals(name, "started")) {
        stead_assign(&state->input, stead_to_json(input_type, event));
        status = "running";
    } else if (equals(name, "step-failed")) {
        set_failure(&state->failure, event);
        if (state->failure.value.may_have_effect) add_result(state, state->failure.value.step, NULL);
        status = "undoing";
    } else if (equals(name, "step-undone")) {
        const result *undone = find_result(state, *(const stead_string *)event);
        if (undone) results_remove(&state->results, undone - state->results.items);
    } else if (equals(name, "undo-failed")) {
        set_failure(&state->undo_failure, event);
        status = "stopped";
    } else if (equals(name, "retried")) {
        set_failure(&state->undo_failure, NULL);
        status = "undoing";
    } else if (equals(name, "completed")) {
        status = "completed";
    } else if (!equals(name, "step-dropped")) {
        add_result(state, name, *(const stead_json *)event);
    }
    stead_assign(&state->status, equals(status, "undoing") && !state->results.count ? "failed" : status);
}

// Adds an idempotency key, unless there is one. It is the same after `retry`: a service must not refund twice.
static stead_json with_key(stead_json json, const char *key) {
    header_map headers = {};
    if (!equals(json, NULL) && !stead_from_json(STEAD_TYPE(header_map), &headers, json)) stead_abort("headers must be strings");
    bool has_key = false;
    for (size_t index = 0; index < headers.count; index++) has_key |= !strcasecmp(headers.items[index].key, "idempotency-key");
    stead_buffer visible = {};
    for (; *key; key++) append_text(&visible, stead_format(*key >= '!' && *key <= '~' ? "%c" : "%%%02X", (unsigned char)*key));
    if (!has_key) stead_assign(header_map_put(&headers, "idempotency-key"), visible.data);
    json = stead_to_json(STEAD_TYPE(header_map), &headers);
    stead_clear(STEAD_TYPE(header_map), &headers);
    return json;
}

static stead_json action_json(const process *state, const stead_step *step, const char *flag, bool value) {
    return stead_format("{\"step\":\"%s\",\"action\":%s,\"%s\":%s}", step->name, STEAD_JSON(uint64_t, state->action), flag, STEAD_JSON(bool, value));
}

static void start_action(const process *state, stead_context *ctx, const stead_step *step, bool is_undo) {
    void *input = stead_new(input_type);
    if (!stead_from_json(input_type, input, state->input)) stead_abort("the input of the process does not fit its type");
    stead_action action = (is_undo ? step->undo : step->action)(&(stead_progress){stead_id(ctx), input, step, state});
    action.message.respond_with = action.request.respond_with = "continue";
    action.message.context = action.request.context = action_json(state, step, "is_http", action.request.url);
    if (action.request.url) {
        const char *key = stead_format("%s/%s/%s/%s", stead_entity_type(), stead_id(ctx), step->name, is_undo ? "undo" : "do");
        action.request.headers = with_key(action.request.headers, key);
        stead_request(ctx, action.request);
    } else if (action.message.to) {
        stead_send(ctx, action.message);
    }
    bool is_wait = !action.request.url && !action.message.to;
    if (is_wait || (!is_undo && step->time_limit_ms)) {
        stead_json body = action_json(state, step, "is_time_limit", !is_wait);
        stead_set_timer(ctx, (stead_timer){"step", "continue", body, .after_ms = is_wait ? action.wait_ms : step->time_limit_ms});
    }
    stead_free(input_type, input);
}

// Records an event. Then starts the first step without a result, or undoes the latest step.
static void advance(const process *before, stead_context *ctx, const char *name, const void *event) {
    stead_record_kind(ctx, stead_find_member(true, bytes_of(name)), event);
    process state = {};
    if (!stead_from_json(STEAD_TYPE(process), &state, stead_to_json(STEAD_TYPE(process), before))) stead_abort("the process can't be copied");
    apply(&state, name, event);
    if (equals(state.status, "running")) {
        const stead_step *step = steps;
        while (step->name && (!step->action || find_result(&state, step->name))) step++;
        if (step->name) start_action(&state, ctx, step, false);
        else advance(&state, ctx, "completed", NULL);
    } else if (equals(state.status, "undoing")) {
        const char *latest = step_of(&state.results.items[state.results.count - 1]);
        const stead_step *step = find_step(latest);
        if (step && step->undo) start_action(&state, ctx, step, true);
        else advance(&state, ctx, "step-undone", &latest);
    }
    stead_clear(STEAD_TYPE(process), &state);
}

// The failure has no reason if the action has succeeded.
static failure find_failure(const action_id *id, const stead_response *response) {
    const stead_rejection *why = &response->rejection.value;
    if (id->is_time_limit) return (failure){id->step, "it has reached its time limit", true};
    if (why->code) return (failure){id->step, why->message, equals(why->code, "request-failed") || equals(why->code, "response-too-large")};
    http_reply reply = {};
    failure found = {id->step};
    if (id->is_http && stead_from_json(STEAD_TYPE(http_reply), &reply, response->reply) && reply.status >= 400) {
        found.reason = stead_format("status %u: %s", reply.status, STEAD_JSON(stead_json, reply.body));
    }
    stead_clear(STEAD_TYPE(http_reply), &reply);
    return found;
}

static void take_result(const process *state, stead_context *ctx, const stead_json *body) {
    stead_sender sender = stead_command_sender();
    bool is_response = equals(sender.kind, "response"), is_running = equals(state->status, "running");
    if (!is_response && !equals(sender.name, "step")) {
        return stead_reject(ctx, 404, "unknown-command", "Only the process itself sends this command.", NULL);
    }
    stead_response response = {};
    action_id id = {};
    if (is_response) stead_from_json(STEAD_TYPE(stead_response), &response, *body);
    if (stead_from_json(STEAD_TYPE(action_id), &id, is_response ? response.context : *body) && id.action == state->action) {
        failure found = find_failure(&id, &response);
        if (found.reason) advance(state, ctx, is_running ? "step-failed" : "undo-failed", &found);
        else if (is_running && find_step(id.step)) advance(state, ctx, id.step, &response.reply);
        else advance(state, ctx, is_running ? "step-dropped" : "step-undone", &id.step);
    }
    stead_clear(STEAD_TYPE(action_id), &id);
    stead_clear(STEAD_TYPE(stead_response), &response);
}

static void start(const void *state, stead_context *ctx, const void *input) {
    if (((const process *)state)->action) return stead_reject(ctx, 409, "already-started", "The process was started before.", NULL);
    advance(state, ctx, "started", input);
}

static void retry(const process *state, stead_context *ctx, const stead_none *) {
    if (!equals(state->status, "stopped")) return stead_reject(ctx, 409, "not-stopped", "The process has not stopped.", NULL);
    advance(state, ctx, "retried", NULL);
}

static void show_status(const process *state, stead_context *ctx, const stead_none *) {
    stead_reply(ctx, STEAD_TYPE(process), state->action ? state : &(process){.status = "new"});
}

static stead_member event_kind(const char *name, const stead_type *body, const char *summary) {
    return (stead_member){STEAD_ROLE_EVENT, name, summary, body, .apply_named = apply};
}

const stead_definition *stead_workflow(const stead_type *input, const char *summary, const stead_step *all_steps) {
    static stead_definition definition;
    if (definition.members) return &definition;
    input_type = input;
    steps = all_steps;
    stead_member common[] = {
        {STEAD_ROLE_COMMAND, "start", "Starts the process.", input, STEAD_TYPE(stead_none), start},
        STEAD_COMMAND(process, "retry", retry, stead_none, stead_none, "Continues a process that could not undo a step."),
        STEAD_COMMAND(process, "continue", take_result, stead_json, stead_none, "Gets the results of steps."),
        STEAD_QUERY(process, "status", show_status, stead_none, process, "Returns how far the process is."),
        event_kind("started", input, "The process was started."),
        event_kind("step-failed", STEAD_TYPE(failure), "A step has failed, and the steps before it are undone."),
        event_kind("step-undone", STEAD_TYPE(stead_string), "A step was undone."),
        event_kind("undo-failed", STEAD_TYPE(failure), "A step could not be undone."),
        event_kind("retried", STEAD_TYPE(stead_none), "The process continues to undo steps."),
        event_kind("step-dropped", STEAD_TYPE(stead_string), "The result of a removed step has arrived."),
        event_kind("completed", STEAD_TYPE(stead_none), "All steps have results."),
    };
    stead_buffer members = {};
    stead_append(&members, common, sizeof common);
    for (const stead_step *step = steps; step->name; step++) {
        stead_member kind = event_kind(step->name, STEAD_TYPE(stead_json), "The result of the step.");
        stead_append(&members, &kind, sizeof kind);
    }
    stead_append(&members, &(stead_member){}, sizeof(stead_member));
    definition = (stead_definition){summary, STEAD_TYPE(process), memcpy(stead_resize(NULL, members.size), members.data, members.size)};
    return &definition;
}
