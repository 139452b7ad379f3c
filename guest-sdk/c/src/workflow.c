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
STEAD_STRUCT(process_status, (stead_json, input), (results, results), (stead_string, status), (optional_failure, failure),
             (optional_failure, undo_failure), (uint64_t, action));
// `undone` has the results of steps that were undone after a time limit. A repeated undo may need them.
STEAD_STRUCT(process, (stead_json, input), (results, results), (stead_string, status), (optional_failure, failure),
             (optional_failure, undo_failure), (uint64_t, action), (results, undone, "[]"));
// The context of a response, or the argument of a timer.
STEAD_STRUCT(action_id, (stead_string, step), (uint64_t, action), (bool, is_http, "false"), (bool, is_time_limit, "false"),
             (bool, is_escaped, "false"), (uint64_t, deadline_ms, "0"));
STEAD_STRUCT(http_reply, (uint32_t, status), (stead_json, body));
STEAD_MAP(header_map, stead_string);

// One command of a process.
typedef struct {
    // The state after the events that the command has recorded.
    process state;
    stead_context *ctx;
    bool is_escaped;
} process_run;

static const char TIME_LIMIT[] = "it has reached its time limit", LATE_RESPONSE[] = "its response has come after its time limit";
// Ends the reason of a failed undo, so that `retry` sends the same key.
static const char ESCAPED_KEYS[] = " (idempotency keys end with /escaped)";
// How long the host repeats a request by default.
enum { RETRY_MS = 60000 };

static const stead_type *input_type;
static const stead_step *steps;

static const stead_step *find_step(const char *name) {
    const stead_step *step = steps;
    while (step->name && !equals(step->name, name)) step++;
    return step->name ? step : NULL;
}

// The name of a step has no characters that JSON escapes.
static const char *step_of(const result *of) { return stead_arena_text((stead_bytes){of->items[0] + 1, strlen(of->items[0]) - 2}); }

static const result *find_result(const results *list, const char *step) {
    for (size_t index = 0; index < list->count; index++) {
        if (equals(step_of(&list->items[index]), step)) return &list->items[index];
    }
    return NULL;
}

stead_json stead_step_result(const stead_progress *progress, const char *step) {
    const process *state = progress->process;
    const result *found = find_result(&state->results, step);
    if (!found) found = find_result(&state->undone, step);
    return found ? found->items[1] : NULL;
}

static void add_result(results *list, const char *step, stead_json value) {
    result *added = results_add(list);
    stead_assign(result_add(added), STEAD_JSON(stead_string, step));
    stead_assign(result_add(added), value);
}

static void set_failure(optional_failure *field, const failure *value) {
    stead_from_json(STEAD_TYPE(optional_failure), field, value ? stead_to_json(STEAD_TYPE(failure), value) : NULL);
}

// The step that has failed for this reason, or NULL.
static const char *failed_for(const process *state, const char *reason) {
    return state->failure.is_set && equals(state->failure.value.reason, reason) ? state->failure.value.step : NULL;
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
        if (state->failure.value.may_have_effect) add_result(&state->results, state->failure.value.step, NULL);
        status = "undoing";
    } else if (equals(name, "step-undone")) {
        for (const result *undone; (undone = find_result(&state->results, *(const stead_string *)event));) {
            if (failed_for(state, TIME_LIMIT) || failed_for(state, LATE_RESPONSE)) add_result(&state->undone, step_of(undone), undone->items[1]);
            results_remove(&state->results, undone - state->results.items);
        }
    } else if (equals(name, "undo-failed")) {
        set_failure(&state->undo_failure, event);
        status = "stopped";
    } else if (equals(name, "retried")) {
        set_failure(&state->undo_failure, NULL);
        status = "undoing";
    } else if (equals(name, "completed")) {
        status = "completed";
    } else if (!equals(name, "step-dropped")) {
        add_result(&state->results, name, *(const stead_json *)event);
    }
    stead_assign(&state->status, equals(status, "undoing") && !state->results.count ? "failed" : status);
}

// The step whose undo is in progress or next, or NULL.
static const char *undoing(const process *state) {
    return equals(state->status, "undoing") ? step_of(&state->results.items[state->results.count - 1]) : NULL;
}

// The event for a late response doesn't end the undo of another step.
static bool waits_for(const process *state, const action_id *id) {
    const char *late = failed_for(state, LATE_RESPONSE);
    return id->action == state->action || (undoing(state) && late && !equals(late, id->step) && id->action + 1 == state->action);
}

// The key is the same after `retry`: a service must not refund twice.
static const char *idempotency_key(const process_run *run, const char *step) {
    const char *what = !undoing(&run->state) ? "do" : equals(failed_for(&run->state, LATE_RESPONSE), step) ? "undo-again" : "undo";
    const char *key = stead_format("%s/%s/%s/%s%s", stead_entity_type(), stead_id(run->ctx), step, what, run->is_escaped ? "/escaped" : "");
    stead_buffer visible = {};
    for (; *key; key++) {
        bool is_plain = *key >= '!' && *key <= '~' && !(run->is_escaped && *key == '%');
        append_text(&visible, stead_format(is_plain ? "%c" : "%%%02X", (unsigned char)*key));
    }
    return visible.data;
}

// Adds an idempotency key, unless there is one.
static stead_json with_key(stead_json json, const char *key) {
    header_map headers = {};
    if (!equals(json, NULL) && !stead_from_json(STEAD_TYPE(header_map), &headers, json)) stead_abort("headers must be strings");
    bool has_key = false;
    for (size_t index = 0; index < headers.count; index++) has_key |= !strcasecmp(headers.items[index].key, "idempotency-key");
    if (!has_key) stead_assign(header_map_put(&headers, "idempotency-key"), key);
    json = stead_to_json(STEAD_TYPE(header_map), &headers);
    stead_clear(STEAD_TYPE(header_map), &headers);
    return json;
}

static stead_json action_json(const process_run *run, const stead_step *step, const char *members) {
    const char *escaped = run->is_escaped ? ",\"is_escaped\":true" : "";
    return stead_format("{\"step\":\"%s\",\"action\":%s%s,%s}", step->name, STEAD_JSON(uint64_t, run->state.action), escaped, members);
}

static void set_timer(const process_run *run, const stead_step *step, uint64_t after_ms, bool is_time_limit) {
    stead_json body = action_json(run, step, is_time_limit ? "\"is_time_limit\":true" : "\"is_time_limit\":false");
    stead_set_timer(run->ctx, (stead_timer){"step", "continue", body, .after_ms = after_ms});
}

static void start_request(const process_run *run, const stead_step *step, stead_http_request request, uint64_t time_limit_ms) {
    const char *members = "\"is_http\":true";
    if (time_limit_ms) {
        // The host ends the request at the time limit. With a timer, the undo could overtake an attempt.
        uint64_t deadline_ms = time_limit_ms > UINT64_MAX - stead_now_ms() ? UINT64_MAX : stead_now_ms() + time_limit_ms;
        members = stead_format("%s,\"deadline_ms\":%s", members, STEAD_JSON(uint64_t, deadline_ms));
        if (time_limit_ms < (request.retry_ms ? request.retry_ms : RETRY_MS)) request.retry_ms = time_limit_ms;
    }
    request.respond_with = "continue";
    request.context = action_json(run, step, members);
    request.headers = with_key(request.headers, idempotency_key(run, step->name));
    stead_request(run->ctx, request);
}

// The action of a step, or its undo. The action may point into `*input`, which the caller frees.
static stead_action create_action(const process_run *run, const stead_step *step, void **input) {
    *input = stead_new(input_type);
    if (!stead_from_json(input_type, *input, run->state.input)) stead_abort("the input of the process does not fit its type");
    return (undoing(&run->state) ? step->undo : step->action)(&(stead_progress){stead_id(run->ctx), *input, step, &run->state});
}

static void start_action(const process_run *run, const stead_step *step, uint64_t time_limit_ms) {
    void *input;
    stead_action action = create_action(run, step, &input);
    if (action.request.url) {
        start_request(run, step, action.request, time_limit_ms);
    } else if (action.message.to) {
        action.message.respond_with = "continue";
        action.message.context = action_json(run, step, "\"is_http\":false");
        stead_send(run->ctx, action.message);
        if (time_limit_ms) set_timer(run, step, time_limit_ms, true);
    } else {
        set_timer(run, step, action.wait_ms, false);
    }
    stead_free(input_type, input);
}

static process_run begin_run(const process *state, stead_context *ctx, bool is_escaped) {
    process_run run = {.ctx = ctx, .is_escaped = is_escaped};
    if (!stead_from_json(STEAD_TYPE(process), &run.state, stead_to_json(STEAD_TYPE(process), state))) stead_abort("the process can't be copied");
    return run;
}

static void end_run(process_run *run) { stead_clear(STEAD_TYPE(process), &run->state); }

static void record(process_run *run, const char *name, const void *event) {
    stead_record_kind(run->ctx, stead_find_member(true, bytes_of(name)), event);
    apply(&run->state, name, event);
}

// Records an event. Then starts the first step without a result, or undoes the latest step.
static void advance(process_run *run, const char *name, const void *event) {
    record(run, name, event);
    const char *latest = undoing(&run->state);
    if (equals(run->state.status, "running")) {
        const stead_step *step = steps;
        while (step->name && (!step->action || find_result(&run->state.results, step->name))) step++;
        if (step->name) start_action(run, step, step->time_limit_ms);
        else record(run, "completed", NULL);
    } else if (latest) {
        const stead_step *step = find_step(latest);
        if (step && step->undo) start_action(run, step, 0);
        else advance(run, "step-undone", &latest);
    }
}

// The failure has no reason if the action has succeeded.
static failure find_failure(const action_id *id, const stead_response *response) {
    const stead_rejection *why = &response->rejection.value;
    if (id->is_time_limit) return (failure){id->step, TIME_LIMIT, true};
    if (why->code) return (failure){id->step, why->message, equals(why->code, "request-failed") || equals(why->code, "response-too-large")};
    http_reply reply = {};
    failure found = {id->step};
    if (id->is_http && stead_from_json(STEAD_TYPE(http_reply), &reply, response->reply) && reply.status / 100 != 2) {
        found.reason = stead_format("status %u: %s", reply.status, STEAD_JSON(stead_json, reply.body));
        found.may_have_effect = reply.status == 302 || reply.status == 303 || reply.status > 501;
    }
    stead_clear(STEAD_TYPE(http_reply), &reply);
    return found;
}

// Takes the response or timer of the action in progress.
static void take_action_result(process_run *run, const action_id *id, const stead_response *response) {
    failure found = find_failure(id, response);
    const stead_step *step = find_step(id->step);
    bool is_running = equals(run->state.status, "running"), is_late = id->deadline_ms && stead_now_ms() >= id->deadline_ms;
    // A success that can't be undone counts, however late it is.
    if (is_late && (found.reason || (step && step->undo))) found = (failure){id->step, TIME_LIMIT, true};
    if (found.reason && !is_running && run->is_escaped) found.reason = stead_format("%s%s", found.reason, ESCAPED_KEYS);
    if (found.reason) advance(run, is_running ? "step-failed" : "undo-failed", &found);
    else if (is_running && step) advance(run, id->step, &response->reply);
    else advance(run, is_running ? "step-dropped" : "step-undone", &id->step);
}

// The host of a URL, or the address of an entity.
static const char *receiver(const char *target) {
    if (!target || (strncmp(target, "http://", 7) && strncmp(target, "https://", 8))) return target;
    const char *host = strchr(target, '/') + 2;
    return stead_arena_text((stead_bytes){host, strcspn(host, "/")});
}

static bool is_undone_at(const process_run *run, const stead_step *step, const char *target) {
    if (!step || !step->undo) return false;
    void *input;
    stead_action undo = create_action(run, step, &input);
    bool is_same = equals(receiver(undo.request.url ? undo.request.url : undo.message.to), receiver(target));
    stead_free(input_type, input);
    return is_same;
}

// Undoes a step again that may have taken effect after its undo.
static void take_late_response(process_run *run, const action_id *id, const stead_response *response) {
    failure found = find_failure(id, response);
    if (found.reason && !found.may_have_effect) return;
    const char *latest = undoing(&run->state);
    // Requests to one receiver are sent in order, so such an undo is still to come.
    if (equals(latest, id->step) && is_undone_at(run, find_step(latest), response->from)) return;
    if (equals(run->state.status, "stopped")) record(run, "retried", NULL);
    (!latest || equals(latest, id->step) ? advance : record)(run, "step-failed", &(failure){id->step, LATE_RESPONSE, true});
}

static void take_result(const process *state, stead_context *ctx, const stead_json *body) {
    stead_sender sender = stead_command_sender();
    bool is_response = equals(sender.kind, "response");
    if (!is_response && !equals(sender.name, "step")) {
        return stead_reject(ctx, 404, "unknown-command", "Only the process itself sends this command.", NULL);
    }
    stead_response response = {};
    action_id id = {};
    if (is_response) stead_from_json(STEAD_TYPE(stead_response), &response, *body);
    if (stead_from_json(STEAD_TYPE(action_id), &id, is_response ? response.context : *body)) {
        process_run run = begin_run(state, ctx, id.is_escaped);
        if (waits_for(state, &id)) take_action_result(&run, &id, &response);
        else if (is_response && equals(failed_for(state, TIME_LIMIT), id.step)) take_late_response(&run, &id, &response);
        end_run(&run);
    }
    stead_clear(STEAD_TYPE(action_id), &id);
    stead_clear(STEAD_TYPE(stead_response), &response);
}

static void start(const void *state, stead_context *ctx, const void *input) {
    if (((const process *)state)->action) return stead_reject(ctx, 409, "already-started", "The process was started before.", NULL);
    process_run run = begin_run(state, ctx, strchr(stead_id(ctx), '%'));
    advance(&run, "started", input);
    end_run(&run);
}

static void retry(const process *state, stead_context *ctx, const stead_none *) {
    if (!equals(state->status, "stopped")) return stead_reject(ctx, 409, "not-stopped", "The process has not stopped.", NULL);
    stead_bytes reason = bytes_of(state->undo_failure.value.reason);
    size_t mark_size = strlen(ESCAPED_KEYS);
    process_run run = begin_run(state, ctx, reason.size >= mark_size && equals(reason.data + reason.size - mark_size, ESCAPED_KEYS));
    advance(&run, "retried", NULL);
    end_run(&run);
}

static void show_status(const process *state, stead_context *ctx, const stead_none *) {
    const char *status = state->action ? state->status : "new";
    stead_reply(ctx, STEAD_TYPE(process_status), &(process_status){state->input, state->results, status, state->failure, state->undo_failure, state->action});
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
        STEAD_QUERY(process, "status", show_status, stead_none, process_status, "Returns how far the process is."),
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
