// Workflows: processes with named steps. If a step fails, the steps before it are undone, the last one first.
#pragma once

#include "../stead.h"

#ifdef __cplusplus
extern "C" {
#endif

// What a step does: send a message, send a request, or else wait.
typedef struct {
    stead_message message;
    stead_http_request request;
    uint64_t wait_ms;
} stead_action;

typedef struct {
    // The id of the process.
    const char *id;
    // The argument of the command `start`.
    const void *input;
    // The step whose action is asked for.
    const struct stead_step *step;
    const void *process;
} stead_progress;

// The result of an earlier step. NULL if it has none.
stead_json stead_step_result(const stead_progress *, const char *step);

typedef struct stead_step {
    // The step's result is recorded as an event with this name.
    const char *name;
    // A step without an action was removed. Running processes may still have its result.
    stead_action (*action)(const stead_progress *);
    stead_action (*undo)(const stead_progress *);
    // Without a result within this time, the step fails. Zero means no limit.
    uint64_t time_limit_ms;
} stead_step;

// Defines the entity type of this component from the steps of a workflow.
#define STEAD_EXPORT_WORKFLOW(Input, summary, ...)                        \
    const stead_definition *stead_exported(void) {                        \
        static const stead_step stead_steps_[] = {__VA_ARGS__, {}};       \
        return stead_workflow(STEAD_TYPE(Input), summary, stead_steps_);  \
    }
const stead_definition *stead_workflow(const stead_type *input, const char *summary, const stead_step *steps);

#ifdef __cplusplus
}
#endif
