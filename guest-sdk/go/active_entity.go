package stead

import (
	"errors"
	"fmt"
	"reflect"
	"time"

	"stead/internal/codec"
)

// host has the functions that the contract imports.
type host interface {
	now() time.Time
	random(length int) []byte
	entityType() string
	sender() Sender
	subject() string
	claims() []byte
	readCollection(name, key string) (value []byte, exists bool)
	beginApply()
}

// encoded is a request, event or effect.
type encoded struct {
	name string
	body []byte
}

type outcome struct {
	events, effects []encoded
	reply           []byte
	deletion        Deletion
}

// activeEntity is an entity in memory. Components and native tests use the same code for commands, queries and replay.
type activeEntity struct {
	QueryContext
	definition *definition
	state      any
}

func (d *definition) create(host host, id string) *activeEntity {
	state := reflect.New(d.state)
	codec.MakeMaps(state.Elem())
	return &activeEntity{QueryContext{id, host}, d, state.Interface()}
}

func (d *definition) restore(host host, id string, snapshot []byte) (*activeEntity, *codec.Mismatch) {
	e := d.create(host, id)
	return e, codec.Decode(snapshot, reflect.ValueOf(e.state).Elem(), codec.Snapshot)
}

// handle handles a command or query.
func (e *activeEntity) handle(op operation, data []byte) (outcome, *Rejection) {
	argument, mismatch := op.argument.decode(data, op.argument.argumentMode())
	if mismatch != nil {
		return outcome{}, Reject(400, "malformed-body", "the body: %v", mismatch).With(map[string]string{"path": mismatch.Path()})
	}
	ctx := &Context{QueryContext: e.QueryContext, definition: e.definition}
	reply, err := op.call(e.state, ctx, argument)
	if rejection := (*Rejection)(nil); errors.As(err, &rejection) && rejection != nil {
		return outcome{}, rejection
	} else if err != nil {
		panic(fmt.Sprintf("%s has returned the error %q; use stead.Reject for errors that callers should see", op.name, err))
	}
	after, isDeferred := reply.(deferredReply)
	if !isDeferred {
		// A plain reply may refer to the state, so it is encoded before the state changes.
		ctx.outcome.reply = op.reply.encode(reply)
	}
	e.host.beginApply()
	if err := e.apply(ctx.outcome.events...); err != nil {
		panic(err)
	}
	if isDeferred {
		ctx.outcome.reply = op.reply.encode(after.compute(e.state))
	}
	return ctx.outcome, nil
}

func (e *activeEntity) apply(events ...encoded) error {
	for _, event := range events {
		kind, value, err := e.definition.decodeEvent(event)
		if err != nil {
			return fmt.Errorf("event %q: %w", event.name, err)
		}
		kind.apply(e.state, value)
	}
	return nil
}

func (e *activeEntity) snapshot() []byte { return codec.Encode(e.state) }

func (d *definition) decodeEvent(event encoded) (*eventKind, any, error) {
	for index := range d.events {
		if kind := &d.events[index]; kind.name == event.name {
			value, mismatch := kind.body.decode(event.body, codec.Event)
			if mismatch != nil {
				return nil, nil, mismatch
			}
			return kind, value, nil
		}
	}
	return nil, nil, errors.New("the code has no such event")
}

func (d *definition) operation(name string) operation {
	for _, operations := range [][]operation{d.commands, d.queries} {
		for _, op := range operations {
			if op.name == name {
				return op
			}
		}
	}
	panic("there is no command or query " + name)
}
