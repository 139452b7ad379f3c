// Workflows: processes with named steps. If a step fails, the steps before it are undone, the last one first.
#pragma once

#include <variant>

#include "../stead.hpp"
#include "workflow.h"

namespace stead {

// What a step does: send a message, send a request, or wait.
using Action = std::variant<Message, HttpRequest, milliseconds>;

// The id of a process, what it works on, and the results of its steps so far.
template <class Input> struct Progress {
    std::string id;
    const Input &input;
    const stead_progress *results;

    Json result(const char *step) const {
        stead_json found = stead_step_result(results, step);
        return {found ? found : ""};
    }
};

// An entity type whose command `start` takes an `Input`.
template <class Input> class Workflow {
  public:
    // The fields are documented with `stead_step` in workflow.h.
    struct Step {
        const char *name;
        std::function<Action(const Progress<Input> &)> action, undo;
        milliseconds time_limit{};
    };

    Workflow(const char *summary, std::vector<Step> steps) : summary(summary) {
        for (const Step &step : steps) {
            c_steps().push_back({step.name, step.action ? &start<&Step::action> : nullptr, step.undo ? &start<&Step::undo> : nullptr,
                                 uint64_t(step.time_limit.count())});
        }
        c_steps().push_back({});
        all_steps() = std::move(steps);
    }

    stead_definition definition() const { return *stead_workflow(type_of<Input>(), summary, c_steps().data()); }

  private:
    static auto &all_steps() { static std::vector<Step> steps; return steps; }
    static auto &c_steps() { static std::vector<stead_step> steps; return steps; }

    template <auto function> static stead_action start(const stead_progress *progress) {
        // The result points into the action.
        static Action action;
        const Step &step = all_steps()[progress->step - c_steps().data()];
        action = (step.*function)({progress->id, *static_cast<const Input *>(progress->input), progress});
        if (auto message = std::get_if<Message>(&action)) return {.message = *message};
        if (auto request = std::get_if<HttpRequest>(&action)) return {.request = *request};
        return {.wait_ms = uint64_t(std::get<milliseconds>(action).count())};
    }

    const char *summary;
};

} // namespace stead
