package stead

import "time"

// Message is a command for another entity. It takes effect once.
type Message struct {
	// To is the address of the receiver, such as account/7.
	To      string `json:"to"`
	Command string `json:"command"`
	Body    any    `json:"body,omitzero"`
	// RespondWith is the sender's command that gets the [Response], which repeats Context.
	RespondWith string `json:"respond-with,omitzero"`
	Context     any    `json:"context,omitzero"`
}

// HTTPRequest is a request to a service outside the cluster. It is repeated with the same idempotency key while it fails.
type HTTPRequest struct {
	Method  string            `json:"method,omitzero"`
	URL     string            `json:"url"`
	Body    any               `json:"body,omitzero"`
	Headers map[string]string `json:"headers,omitzero"`
	// The values of SecretHeaders are names of the node's secrets.
	SecretHeaders map[string]string `json:"secret-headers,omitzero"`
	// RetryFor limits the repetitions. The default is a minute.
	RetryFor    time.Duration `json:"-"`
	RespondWith string        `json:"respond-with,omitzero"`
	Context     any           `json:"context,omitzero"`
}

// Timer is a command that the entity gets later: at a time, after a delay, at an interval, or by a cron expression.
type Timer struct {
	Name    string        `json:"name"`
	Command string        `json:"command"`
	Body    any           `json:"body,omitzero"`
	At      time.Time     `json:"-"`
	After   time.Duration `json:"-"`
	Every   time.Duration `json:"-"`
	Cron    string        `json:"cron,omitzero"`
}

// Response is the argument of a command that gets the response to a [Message] or an [HTTPRequest].
// The reply to an HTTP request has status, headers and body.
type Response[Reply, About any] struct {
	From       string     `json:"from"`
	Command    string     `json:"command"`
	Context    *About     `json:"context"`
	Reply      *Reply     `json:"reply"`
	ReplyBytes []byte     `json:"reply-base64,omitzero"`
	Rejection  *Rejection `json:"rejection"`
}

// The receiver may add fields to its reply at any time.
type acceptsUnknownFields interface{ acceptUnknownFields() }

func (Response[Reply, About]) acceptUnknownFields() {}

// effect returns the JSON object that the contract defines.
func (r HTTPRequest) effect() any {
	return struct {
		HTTPRequest
		RetryMs int64 `json:"retry-ms,omitzero"`
	}{r, r.RetryFor.Milliseconds()}
}

func (t Timer) effect() any {
	if t.Every != 0 && t.Every < time.Millisecond {
		panic("Timer.Every is " + t.Every.String() + ", but must be at least a millisecond")
	}
	var atMs, afterMs any
	if !t.At.IsZero() {
		atMs = t.At.UnixMilli()
	}
	if t.After != 0 || t.At.IsZero() && t.Every == 0 && t.Cron == "" {
		afterMs = max(0, t.After.Milliseconds())
	}
	return struct {
		Timer
		AtMs    any   `json:"at-ms,omitzero"`
		AfterMs any   `json:"after-ms,omitzero"`
		EveryMs int64 `json:"every-ms,omitzero"`
	}{t, atMs, afterMs, t.Every.Milliseconds()}
}
