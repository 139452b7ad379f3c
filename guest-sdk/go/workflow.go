package stead

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"stead/internal/codec"
)

const (
	reasonTimeLimit    = "it has reached its time limit"
	reasonLateResponse = "its response has come after its time limit"
	// escapedKeys ends the reason of a failed undo, so that retry sends the same key.
	escapedKeys = " (idempotency keys end with /escaped)"
	// defaultRetryFor is how long the host repeats a request by default.
	defaultRetryFor = time.Minute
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
	Undone      [][]any  `json:"undone,omitzero" doc:"The results of steps that were undone after a time limit. A repeated undo may need them."`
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
		Query("status", "Returns how far the process is.", func(p Process[Input]) Process[Input] { p.Undone = nil; return p }),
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
		for _, result := range p.Results {
			if result[0] == value && p.failedFor(reasonTimeLimit)+p.failedFor(reasonLateResponse) != "" {
				p.Undone = append(slices.Clip(p.Undone), result)
			}
		}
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

// failedFor returns the step that has failed for this reason, or "".
func (p Process[Input]) failedFor(reason string) string {
	if p.Failure == nil || p.Failure.Reason != reason {
		return ""
	}
	return p.Failure.Step
}

// waitsFor reports whether an action is in progress. The event for a late response doesn't end the undo of another step.
func (p Process[Input]) waitsFor(id actionID) bool {
	late := p.failedFor(reasonLateResponse)
	return id.Action == p.Action || p.Status == "undoing" && late != "" && late != id.Step && id.Action+1 == p.Action
}

// undoing returns the step whose undo is in progress or next, or "".
func (p Process[Input]) undoing() string {
	if p.Status != "undoing" {
		return ""
	}
	return p.Results[len(p.Results)-1][0].(string)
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
	w.run(p, ctx, strings.Contains(ctx.ID, "%")).advance("started", input)
	return None{}, nil
}

func (w workflow[Input]) retry(p Process[Input], ctx *Context, _ None) (None, error) {
	if p.Status != "stopped" {
		return None{}, Reject(409, "not-stopped", "The process has not stopped.")
	}
	w.run(p, ctx, strings.HasSuffix(p.UndoFailure.Reason, escapedKeys)).advance("retried", nil)
	return None{}, nil
}

// actionID identifies the action to which a response or timer belongs.
type actionID struct {
	Step        string `json:"step,omitzero"`
	Action      uint64 `json:"action,omitzero"`
	IsHTTP      any    `json:"is_http,omitzero"`
	IsTimeLimit any    `json:"is_time_limit,omitzero"`
	IsEscaped   bool   `json:"is_escaped,omitzero"`
	DeadlineMs  int64  `json:"deadline_ms,omitzero"`
}

// actionResult is a response, or the argument of a timer.
type actionResult struct {
	actionID
	From      string     `json:"from,omitzero"`
	Context   *actionID  `json:"context"`
	Reply     any        `json:"reply"`
	Rejection *Rejection `json:"rejection"`
}

func (actionResult) acceptUnknownFields() {}

func (r actionResult) failure() *Failure {
	response, _ := r.Reply.(map[string]any)
	switch status := fmt.Sprint(response["status"]); {
	case r.IsTimeLimit == true:
		return &Failure{r.Step, reasonTimeLimit, true}
	case r.Rejection != nil:
		return &Failure{r.Step, r.Rejection.Message, r.Rejection.Code == "request-failed" || r.Rejection.Code == "response-too-large"}
	case r.IsHTTP == true && !strings.HasPrefix(status, "2"):
		reason := fmt.Sprintf("status %s: %s", status, codec.Encode(response["body"]))
		return &Failure{r.Step, reason, status == "302" || status == "303" || status > "501"}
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
	switch run := w.run(p, ctx, r.IsEscaped); {
	case r.Step == "":
	case p.waitsFor(r.actionID):
		run.takeResult(r)
	case r.Context != nil && p.failedFor(reasonTimeLimit) == r.Step:
		run.takeLateResponse(r)
	}
	return None{}, nil
}

// processRun is one command of a process.
type processRun[Input any] struct {
	steps workflow[Input]
	// process is the state after the events that the command has recorded.
	process   Process[Input]
	ctx       *Context
	isEscaped bool
}

func (w workflow[Input]) run(p Process[Input], ctx *Context, isEscaped bool) *processRun[Input] {
	return &processRun[Input]{w, p, ctx, isEscaped}
}

// takeResult takes the response or timer of the action in progress.
func (run *processRun[Input]) takeResult(r actionResult) {
	step, isKnown := run.steps.find(r.Step)
	isLate := r.DeadlineMs != 0 && run.ctx.Now().UnixMilli() >= r.DeadlineMs
	switch failure, isRunning := r.failure(), run.process.Status == "running"; {
	case !isRunning && failure != nil:
		if run.isEscaped {
			failure.Reason += escapedKeys
		}
		run.advance("undo-failed", *failure)
	case !isRunning:
		run.advance("step-undone", r.Step)
	// A success that can't be undone counts, however late it is.
	case isLate && (failure != nil || step.Undo != nil):
		run.advance("step-failed", Failure{r.Step, reasonTimeLimit, true})
	case failure != nil:
		run.advance("step-failed", *failure)
	case isKnown:
		run.advance(r.Step, r.Reply)
	default:
		run.advance("step-dropped", r.Step)
	}
}

// takeLateResponse undoes a step again that may have taken effect after its undo.
func (run *processRun[Input]) takeLateResponse(r actionResult) {
	if failure := r.failure(); failure != nil && !failure.MayHaveEffect {
		return
	}
	undoing := run.process.undoing()
	step, _ := run.steps.find(r.Step)
	// Requests to one receiver are sent in order, so such an undo is still to come.
	if undoing == r.Step && step.Undo != nil && receiver(target(step.Undo(run.progress()))) == receiver(r.From) {
		return
	}
	if run.process.Status == "stopped" {
		run.record("retried", nil)
	}
	if failure := (Failure{r.Step, reasonLateResponse, true}); undoing == "" || undoing == r.Step {
		run.advance("step-failed", failure)
	} else {
		run.record("step-failed", failure)
	}
}

func (run *processRun[Input]) progress() Progress[Input] {
	progress := Progress[Input]{run.ctx.ID, *run.process.Input, map[string]any{}}
	for _, result := range slices.Concat(run.process.Undone, run.process.Results) {
		progress.Results[result[0].(string)] = result[1]
	}
	return progress
}

func (run *processRun[Input]) record(name string, value any) {
	run.ctx.Record(namedEvent{name, value})
	run.process = run.process.next(name, value)
}

// advance records an event. Then it starts the first step without a result, or undoes the latest step.
func (run *processRun[Input]) advance(name string, value any) {
	run.record(name, value)
	switch progress := run.progress(); run.process.Status {
	case "running":
		for _, step := range run.steps {
			if _, hasResult := progress.Results[step.Name]; !hasResult && step.Do != nil {
				run.startAction(step.Name, step.Do(progress), step.TimeLimit)
				return
			}
		}
		run.record("completed", nil)
	case "undoing":
		latest := run.process.undoing()
		if step, _ := run.steps.find(latest); step.Undo != nil {
			run.startAction(latest, step.Undo(progress), 0)
		} else {
			run.advance("step-undone", latest)
		}
	}
}

func (run *processRun[Input]) startAction(step string, action Action, timeLimit time.Duration) {
	id := actionID{Step: step, Action: run.process.Action, IsEscaped: run.isEscaped}
	setTimer := func(id actionID, after time.Duration, isTimeLimit bool) {
		id.IsTimeLimit = isTimeLimit
		run.ctx.SetTimer(Timer{Name: "step", Command: "continue", After: after, Body: id})
	}
	context := id
	_, context.IsHTTP = action.(HTTPRequest)
	switch action := action.(type) {
	case Wait:
		setTimer(id, time.Duration(action), false)
	case Message:
		action.RespondWith, action.Context = "continue", context
		run.ctx.Send(action)
		if timeLimit > 0 {
			setTimer(id, timeLimit, true)
		}
	case HTTPRequest:
		if timeLimit > 0 {
			// The host ends the request at the time limit. With a timer, the undo could overtake an attempt.
			context.DeadlineMs = run.ctx.Now().Add(timeLimit).UnixMilli()
			if timeLimit < cmp.Or(action.RetryFor, defaultRetryFor) {
				action.RetryFor = max(timeLimit, time.Millisecond)
			}
		}
		headers := map[string]string{"idempotency-key": run.idempotencyKey(step)}
		for name, value := range action.Headers {
			headers[strings.ToLower(name)] = value
		}
		action.RespondWith, action.Context, action.Headers = "continue", context, headers
		run.ctx.Request(action)
	default:
		panic(fmt.Sprintf("the action of the step %s is a %T", step, action))
	}
}

// idempotencyKey is the same after retry: a service must not refund twice.
func (run *processRun[Input]) idempotencyKey(step string) string {
	what := "undo"
	if run.process.Status == "running" {
		what = "do"
	} else if run.process.failedFor(reasonLateResponse) == step {
		what = "undo-again"
	}
	key := run.ctx.EntityType() + "/" + run.ctx.ID + "/" + step + "/" + what
	if run.isEscaped {
		key = strings.ReplaceAll(key, "%", "%25") + "/escaped"
	}
	return visibleASCII(key)
}

// target returns the URL or address of an action.
func target(action Action) string {
	message, _ := action.(Message)
	request, _ := action.(HTTPRequest)
	return message.To + request.URL
}

// receiver returns the host of a URL, or the address of an entity.
func receiver(target string) string {
	if strings.HasPrefix(target, "http://") || strings.HasPrefix(target, "https://") {
		return strings.Split(target, "/")[2]
	}
	return target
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
