package stead

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"stead/internal/codec"
)

// Step is a step of a workflow. If it fails, the steps before it are undone, the last one first.
type Step[Input any] struct {
	// The step's result is recorded as an event with this name.
	Name string
	// A step without Do was removed. Running processes may still have its result.
	Do, Undo func(Progress[Input]) Action
	// Without a result within TimeLimit, the step fails. Zero means no limit.
	TimeLimit time.Duration
}

// Progress has the id of a process, what it works on, and the results of its steps so far.
type Progress[Input any] struct {
	ID      string
	Input   Input
	Results map[string]any
}

// Action is a [Message], an [HTTPRequest] or a [Wait].
type Action interface{ isAction() }

// Wait is the action of a step that only waits.
type Wait time.Duration

func (Message) isAction()     {}
func (HTTPRequest) isAction() {}
func (Wait) isAction()        {}

// Process is the state of an entity that runs a workflow.
type Process[Input any] struct {
	Input       *Input   `json:"input"`
	Results     [][]any  `json:"results" doc:"The name and the result of each finished step."`
	Status      Status   `json:"status"`
	Failure     *Failure `json:"failure"`
	UndoFailure *Failure `json:"undo_failure"`
	Action      uint64   `json:"action" doc:"The number of events so far. It identifies the action in progress."`
}

// Status is running, undoing, stopped, completed or failed. Before the start, its JSON is "new".
type Status string

// MarshalText implements encoding.TextMarshaler.
func (s Status) MarshalText() ([]byte, error) {
	if s == "" {
		s = "new"
	}
	return []byte(s), nil
}

// Failure says why a step failed, or could not be undone.
type Failure struct {
	Step          string `json:"step"`
	Reason        string `json:"reason"`
	MayHaveEffect bool   `json:"may_have_effect"`
}

// ExportWorkflow defines the entity type of this component as a workflow. Its command start takes an Input.
func ExportWorkflow[Input any](summary string, steps ...Step[Input]) Type[Process[Input]] {
	w := workflow[Input](steps)
	members := []Member[Process[Input]]{
		Command("start", "Starts the process.", w.start),
		Command("retry", "Continues a process that could not undo a step.", w.retry),
		Command("continue", "Gets the results of steps.", w.takeResult),
		Query("status", "Returns how far the process is.", func(p Process[Input]) Process[Input] { return p }),
		processEvent[Input, Input]("started", "The process was started."),
		processEvent[Input, Failure]("step-failed", "A step has failed, and the steps before it are undone."),
		processEvent[Input, string]("step-undone", "A step was undone."),
		processEvent[Input, Failure]("undo-failed", "A step could not be undone."),
		processEvent[Input, None]("retried", "The process continues to undo steps."),
		processEvent[Input, string]("step-dropped", "The result of a removed step has arrived."),
		processEvent[Input, None]("completed", "All steps have results."),
	}
	for _, step := range steps {
		members = append(members, processEvent[Input, any](step.Name, "The result of the step."))
	}
	return Export(summary, members...)
}

func processEvent[Input, Body any](name, summary string) Member[Process[Input]] {
	return Event(name, summary, func(p *Process[Input], value Body) { *p = p.next(name, value) })
}

// next returns the state after an event.
func (p Process[Input]) next(name string, value any) Process[Input] {
	p.Action++
	p.Results = slices.Clone(p.Results)
	switch failure, _ := value.(Failure); name {
	case "started":
		input, _ := value.(Input)
		p.Input, p.Status = &input, "running"
	case "step-failed":
		p.Failure, p.Status = &failure, "undoing"
		if failure.MayHaveEffect {
			p.Results = append(p.Results, []any{failure.Step, nil})
		}
	case "step-undone":
		p.Results = slices.DeleteFunc(p.Results, func(result []any) bool { return result[0] == value })
	case "undo-failed":
		p.UndoFailure, p.Status = &failure, "stopped"
	case "retried":
		p.UndoFailure, p.Status = nil, "undoing"
	case "completed":
		p.Status = "completed"
	case "step-dropped":
	default:
		p.Results = append(p.Results, []any{name, value})
	}
	if p.Status == "undoing" && len(p.Results) == 0 {
		p.Status = "failed"
	}
	return p
}

type workflow[Input any] []Step[Input]

func (w workflow[Input]) find(name string) (Step[Input], bool) {
	for _, step := range w {
		if step.Name == name {
			return step, true
		}
	}
	return Step[Input]{}, false
}

func (w workflow[Input]) start(p Process[Input], ctx *Context, input Input) (None, error) {
	if p.Action > 0 {
		return None{}, Reject(409, "already-started", "The process was started before.")
	}
	w.advance(p, ctx, "started", input)
	return None{}, nil
}

func (w workflow[Input]) retry(p Process[Input], ctx *Context, _ None) (None, error) {
	if p.Status != "stopped" {
		return None{}, Reject(409, "not-stopped", "The process has not stopped.")
	}
	w.advance(p, ctx, "retried", nil)
	return None{}, nil
}

// actionID identifies the action to which a response or timer belongs.
type actionID struct {
	Step        string `json:"step,omitzero"`
	Action      uint64 `json:"action,omitzero"`
	IsHTTP      any    `json:"is_http,omitzero"`
	IsTimeLimit any    `json:"is_time_limit,omitzero"`
}

// actionResult is a response, or the argument of a timer.
type actionResult struct {
	actionID
	Context   *actionID  `json:"context"`
	Reply     any        `json:"reply"`
	Rejection *Rejection `json:"rejection"`
}

func (actionResult) acceptUnknownFields() {}

func (r actionResult) failure() *Failure {
	response, _ := r.Reply.(map[string]any)
	switch status := fmt.Sprint(response["status"]); {
	case r.IsTimeLimit == true:
		return &Failure{r.Step, "it has reached its time limit", true}
	case r.Rejection != nil:
		return &Failure{r.Step, r.Rejection.Message, r.Rejection.Code == "request-failed" || r.Rejection.Code == "response-too-large"}
	case r.IsHTTP == true && status >= "400":
		return &Failure{r.Step, fmt.Sprintf("status %s: %s", status, codec.Encode(response["body"])), false}
	}
	return nil
}

func (w workflow[Input]) takeResult(p Process[Input], ctx *Context, r actionResult) (None, error) {
	if sender := ctx.Sender(); sender.Kind != "response" && sender != (Sender{"timer", "step"}) {
		return None{}, Reject(404, "unknown-command", "Only the process itself sends this command.")
	}
	if r.Context != nil {
		r.actionID = *r.Context
	}
	_, isKnown := w.find(r.Step)
	switch failure, isRunning := r.failure(), p.Status == "running"; {
	case r.Step == "" || r.Action != p.Action:
	case failure != nil && isRunning:
		w.advance(p, ctx, "step-failed", *failure)
	case failure != nil:
		w.advance(p, ctx, "undo-failed", *failure)
	case !isRunning:
		w.advance(p, ctx, "step-undone", r.Step)
	case isKnown:
		w.advance(p, ctx, r.Step, r.Reply)
	default:
		w.advance(p, ctx, "step-dropped", r.Step)
	}
	return None{}, nil
}

// advance records an event. Then it starts the first step without a result, or undoes the latest step.
func (w workflow[Input]) advance(p Process[Input], ctx *Context, name string, value any) {
	ctx.Record(namedEvent{name, value})
	p = p.next(name, value)
	progress, latest := Progress[Input]{ctx.ID, *p.Input, map[string]any{}}, ""
	for _, result := range p.Results {
		latest = result[0].(string)
		progress.Results[latest] = result[1]
	}
	switch p.Status {
	case "running":
		for _, step := range w {
			if _, hasResult := progress.Results[step.Name]; !hasResult && step.Do != nil {
				startAction(ctx, actionID{Step: step.Name, Action: p.Action}, "do", step.Do(progress), step.TimeLimit)
				return
			}
		}
		ctx.Record(namedEvent{name: "completed"})
	case "undoing":
		if step, _ := w.find(latest); step.Undo != nil {
			startAction(ctx, actionID{Step: latest, Action: p.Action}, "undo", step.Undo(progress), 0)
		} else {
			w.advance(p, ctx, "step-undone", latest)
		}
	}
}

func startAction(ctx *Context, id actionID, direction string, action Action, timeLimit time.Duration) {
	setTimer := func(after time.Duration, isTimeLimit bool) {
		ctx.SetTimer(Timer{Name: "step", Command: "continue", After: after, Body: actionID{id.Step, id.Action, nil, isTimeLimit}})
	}
	_, id.IsHTTP = action.(HTTPRequest)
	switch action := action.(type) {
	case Wait:
		setTimer(time.Duration(action), false)
		return
	case Message:
		action.RespondWith, action.Context = "continue", id
		ctx.Send(action)
	case HTTPRequest:
		// The key is the same after retry: a service must not refund twice.
		headers := map[string]string{"idempotency-key": visibleASCII(ctx.EntityType() + "/" + ctx.ID + "/" + id.Step + "/" + direction)}
		for name, value := range action.Headers {
			headers[strings.ToLower(name)] = value
		}
		action.RespondWith, action.Context, action.Headers = "continue", id, headers
		ctx.Request(action)
	default:
		panic(fmt.Sprintf("the action of the step %s is a %T", id.Step, action))
	}
	if timeLimit > 0 {
		setTimer(timeLimit, true)
	}
}

// visibleASCII encodes all other bytes, because a header can't have them.
func visibleASCII(text string) string {
	var out []byte
	for _, b := range []byte(text) {
		if '!' <= b && b <= '~' {
			out = append(out, b)
		} else {
			out = fmt.Appendf(out, "%%%02X", b)
		}
	}
	return string(out)
}
