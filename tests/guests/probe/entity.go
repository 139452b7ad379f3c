// The entity of src/lib.rs in Go.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"stead"
)

type (
	Probe struct {
		Total int64    `json:"total"`
		Notes []string `json:"notes"`
	}
	Added struct {
		Amount int64 `json:"amount"`
	}
	Noted struct {
		Text string `json:"text"`
	}
	Stamped  struct{}
	Addition struct {
		Added
		Times uint32 `json:"times" default:"1"`
	}
	Observed struct {
		stead.Open
		Inner Noted `json:"inner"`
	}
	Values struct {
		Ratio  float64           `json:"ratio"`
		Flag   bool              `json:"flag"`
		Items  []uint32          `json:"items"`
		Labels map[string]string `json:"labels"`
		Inner  *Noted            `json:"inner"`
	}
	Keyed struct {
		Key string `json:"key"`
	}
	Counting struct {
		Keyed
		Amount string `json:"amount"`
	}
	Found struct {
		Flag   *bool            `json:"flag"`
		Note   *Noted           `json:"note"`
		Tags   []string         `json:"tags"`
		Scores map[string]int64 `json:"scores"`
	}
)

var entityType = stead.Export("",
	stead.Command("add", "", Probe.add),
	stead.Command("note", "", Probe.note),
	stead.Command("stamp", "", Probe.stamp),
	stead.Command("inspect", "", Probe.inspect),
	stead.Command("notify", "", Probe.notify),
	stead.Command("answered", "", Probe.answered),
	stead.Command("observe", "", Probe.observe),
	stead.Command("remove", "", Probe.remove),
	stead.Command("misbehave", "", Probe.misbehave),
	stead.Command("count", "", Probe.count),
	stead.Command("tag", "", Probe.tag),
	stead.Command("untag", "", Probe.untag),
	stead.Command("read-late", "", Probe.readLate),
	stead.QueryWith("look-up", "", Probe.lookUp),
	stead.Query("state", "", func(p Probe) Probe { return p }),
	stead.QueryWith("echo", "", echo[Values]),
	stead.QueryWith("echo-bytes", "", echo[[]byte]),
	stead.Event("added", "", func(p *Probe, e Added) { p.Total += e.Amount }, "increased"),
	stead.Event("noted", "", func(p *Probe, e Noted) { p.Notes = append(p.Notes, e.Text) }),
	stead.Event("stamped", "", func(p *Probe, _ Stamped) { p.Notes = append(p.Notes, fmt.Sprint(time.Now().Unix())) }),
)

func (Probe) add(ctx *stead.Context, a Addition) (stead.After[Probe, int64], error) {
	for range a.Times {
		ctx.Record(a.Added)
	}
	if a.Amount < 0 {
		return nil, stead.Reject(409, "negative", "It is negative.").With(a.Added)
	}
	return func(p Probe) int64 { return p.Total }, nil
}

func (p Probe) note(ctx *stead.Context, note Noted) ([]string, error) {
	fmt.Println("noting", note.Text)
	ctx.Record(note)
	return p.Notes, nil
}

func (Probe) stamp(ctx *stead.Context, _ stead.None) (int64, error) {
	ctx.Record(Stamped{})
	return time.Now().Unix(), nil
}

func (Probe) inspect(ctx *stead.Context, _ stead.None) (string, error) {
	if ctx.RandomUUID() == ctx.RandomUUID() {
		panic("not random")
	}
	var claims json.RawMessage
	err := ctx.Claims(&claims)
	return fmt.Sprintf("%s/%s %d %s:%s%s %s", ctx.EntityType(), ctx.ID, ctx.Now().UnixMilli(), ctx.Sender().Kind, ctx.Sender().Name, ctx.Subject(), claims), err
}

func (Probe) notify(ctx *stead.Context, none stead.None) (stead.None, error) {
	ctx.Send(stead.Message{To: "probe/2", Command: "add", Body: Added{1}, RespondWith: "answered", Context: "first"})
	ctx.Publish("news", "a", 7)
	ctx.Request(stead.HTTPRequest{
		Method: "POST", URL: "https://example.com/", Body: 7, RetryFor: time.Second,
		Headers: map[string]string{"a": "b"}, SecretHeaders: map[string]string{"authorization": "token"},
	})
	ctx.SetTimer(stead.Timer{Name: "after", Command: "add", Body: Added{1}, After: 0})
	ctx.SetTimer(stead.Timer{Name: "at", Command: "stamp", At: time.Unix(5, 0)})
	ctx.SetTimer(stead.Timer{Name: "every", Command: "stamp", Every: time.Minute})
	ctx.SetTimer(stead.Timer{Name: "cron", Command: "stamp", Cron: "0 8 * * *"})
	ctx.CancelTimer("every")
	return none, nil
}

func (Probe) answered(ctx *stead.Context, response stead.Response[int64, string]) (stead.None, error) {
	if response.Rejection != nil {
		ctx.Record(Noted{response.Rejection.Code})
	} else {
		ctx.Record(Added{*response.Reply})
	}
	return stead.None{}, nil
}

func (Probe) observe(ctx *stead.Context, event Observed) (stead.None, error) {
	ctx.Record(event.Inner)
	return stead.None{}, nil
}

func (Probe) remove(ctx *stead.Context, purge bool) (stead.None, error) {
	ctx.Delete(map[bool]stead.Deletion{false: stead.KeepEvents, true: stead.PurgeEvents}[purge])
	return stead.None{}, nil
}

func (Probe) count(ctx *stead.Context, c Counting) (string, error) {
	amount, err := strconv.ParseInt(c.Amount, 10, 64)
	if err != nil {
		return "", err
	}
	counts := ctx.Collection("counts")
	counts.Increment(c.Key, amount)
	if amount == 0 {
		return "", stead.Reject(422, "zero", "It is zero.")
	}
	var count int64
	if exists, err := counts.Get(c.Key, &count); !exists || err != nil {
		return "none", err
	}
	return fmt.Sprint(count), nil
}

func (Probe) tag(ctx *stead.Context, k Keyed) (stead.None, error) {
	ctx.Collection("flags").Set(k.Key, true)
	ctx.CancelTimer("between")
	ctx.Collection("notes").Set(k.Key, Noted{`é"😀`}, stead.TTL(time.Second))
	ctx.Collection("notes").Set("nothing", nil)
	ctx.Collection("tags").Add(k.Key, "a")
	ctx.Collection("tags").Add(k.Key, "b", stead.TTL(2*time.Second-time.Microsecond))
	ctx.Collection("scores").Increment(k.Key, -2, stead.Field("x"))
	ctx.Collection("scores").Increment(k.Key, 3, stead.Field("y"), stead.TTL(3*time.Second))
	return stead.None{}, nil
}

func (Probe) untag(ctx *stead.Context, k Keyed) (stead.None, error) {
	ctx.Collection("flags").Set(k.Key, false)
	ctx.Collection("notes").Delete(k.Key)
	ctx.Collection("tags").Remove(k.Key, "a")
	ctx.Collection("scores").Delete(k.Key, stead.Field("x"))
	return stead.None{}, nil
}

func (Probe) readLate(ctx *stead.Context, _ stead.None) (stead.After[Probe, bool], error) {
	ctx.Record(Stamped{})
	return func(Probe) bool {
		exists, _ := ctx.Collection("counts").Get("a", new(int64))
		return exists
	}, nil
}

func (Probe) lookUp(ctx stead.QueryContext, k Keyed) (found Found, err error) {
	for name, into := range map[string]any{"flags": &found.Flag, "notes": &found.Note, "tags": &found.Tags, "scores": &found.Scores} {
		_, mismatch := ctx.Collection(name).Get(k.Key, into)
		err = errors.Join(err, mismatch)
	}
	return found, err
}

var allocated []byte

func (Probe) misbehave(ctx *stead.Context, how string) (stead.None, error) {
	ctx.Record(Stamped{})
	switch how {
	case "loop":
		for {
		}
	case "recurse":
		recurse()
	case "allocate":
		allocated = make([]byte, 200<<20)
	default:
		panic("on purpose")
	}
	return stead.None{}, nil
}

func recurse() int { return recurse() + 1 }

func echo[T any](_ Probe, _ stead.QueryContext, value T) (T, error) { return value, nil }

func main() {}
