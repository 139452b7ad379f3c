//go:build !wasip1

package stead

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"stead/internal/codec"
)

// TestEntity is an entity in a native test. A test can set its fields.
type TestEntity struct {
	Now    time.Time
	Sender Sender
	Claims map[string]any
	// Collections has what the entity reads, by collection and key. Updates are among the effects, and don't change it.
	Collections map[string]map[string]any
	t           testing.TB
	source      *rand.ChaCha8
	entity      *activeEntity
	journal     []encoded
	isDeciding  bool
}

// Outcome is what a command or query has produced.
type Outcome struct {
	Events    []any
	Reply     any
	Effects   []Effect
	Deletion  Deletion
	Rejection *Rejection
}

// Effect is an effect as the contract defines it.
type Effect struct{ Kind, JSON string }

// Given returns an entity with some events, for tests without a node and without WebAssembly.
func (of Type[State]) Given(t testing.TB, events ...any) *TestEntity {
	e := &TestEntity{Now: time.UnixMilli(1_700_000_000_000).UTC(), Sender: Sender{Kind: "client"}, Claims: map[string]any{}, t: t, source: rand.NewChaCha8([32]byte{})}
	e.Collections = map[string]map[string]any{}
	for _, event := range events {
		e.journal = append(e.journal, of.definition.encodeEvent(event))
	}
	e.entity = e.replay(of.definition)
	return e
}

// When sends a command or query. Afterwards, a replay and a restored snapshot must lead to the same state.
func (e *TestEntity) When(name string, argument any) Outcome {
	e.t.Helper()
	d := e.entity.definition
	op := d.operation(name)
	e.isDeciding = true
	o, rejection := e.entity.handle(op, op.argument.encode(argument))
	e.isDeciding = false
	e.journal = append(e.journal, o.events...)
	e.checkDeterminism(d)
	if rejection != nil {
		return Outcome{Rejection: rejection}
	}
	if o.deletion != 0 {
		e.journal, e.entity = nil, d.create(e, "1")
	}
	reply, _ := op.reply.decode(o.reply, codec.Reply)
	result := Outcome{Reply: reflect.ValueOf(reply).Elem().Interface(), Deletion: o.deletion}
	for _, event := range o.events {
		_, value, _ := d.decodeEvent(event)
		result.Events = append(result.Events, reflect.ValueOf(value).Elem().Interface())
	}
	for _, effect := range o.effects {
		result.Effects = append(result.Effects, Effect{effect.name, string(effect.body)})
	}
	return result
}

func (e *TestEntity) replay(d *definition) *activeEntity {
	entity := d.create(e, "1")
	if err := entity.apply(e.journal...); err != nil {
		e.t.Fatal(err)
	}
	return entity
}

func (e *TestEntity) checkDeterminism(d *definition) {
	e.t.Helper()
	state := e.entity.snapshot()
	restored, mismatch := d.restore(e, "1", state)
	if mismatch != nil {
		e.t.Fatalf("the snapshot can't be restored: %v", mismatch)
	}
	for after, other := range map[string]*activeEntity{"a replay": e.replay(d), "restoring its snapshot": restored} {
		if !bytes.Equal(state, other.snapshot()) {
			e.t.Fatalf("the state is %s, but %s after %s", state, other.snapshot(), after)
		}
	}
}

func (e *TestEntity) now() time.Time     { return e.Now }
func (e *TestEntity) sender() Sender     { return e.Sender }
func (e *TestEntity) claims() []byte     { return codec.Encode(e.Claims) }
func (e *TestEntity) entityType() string { return "test" }
func (e *TestEntity) beginApply()        { e.isDeciding = false }

func (e *TestEntity) readCollection(name, key string) ([]byte, bool) {
	if !e.isDeciding {
		panic("a collection can't be read while events are applied, or in an After reply")
	}
	value, exists := e.Collections[name][key]
	return codec.Encode(value), exists
}

func (e *TestEntity) random(length int) []byte {
	random := make([]byte, length)
	e.source.Read(random)
	return random
}

func (e *TestEntity) subject() string {
	subject, _ := e.Claims["sub"].(string)
	return subject
}
