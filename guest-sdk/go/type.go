// Package stead lets you write stateful entities for Stead in Go.
//
// The state is a struct. A [Command] decides and records events, an [Event] changes the state, and a [Query] reads the
// state. [Export] combines them to an entity type.
//
// Struct tags define the JSON: `json:"unit_price"` names a field, `default:"1"` is the JSON of its default, and
// `doc:"…"` describes it. Pointers and fields with `omitzero` may be missing. The maps of a new state are empty, not nil.
//
// The state must depend on the events alone. So don't use math/rand, or the order of a map, when you apply an event.
package stead

import "reflect"

// None is the type of an empty argument or reply.
type None = struct{}

// Open is embedded in an argument that ignores unknown fields, at any depth. Use it for the events of other types.
type Open struct{}

func (Open) acceptUnknownFields() {}

// After is a reply that is computed from the state after the events were applied.
type After[State, Reply any] func(State) Reply

// Type is an entity type.
type Type[State any] struct{ definition *definition }

// Member is a command, query or event of an entity type.
type Member[State any] func(*definition)

// Export defines the entity type of this component. Call it once, for a package variable.
func Export[State any](summary string, members ...Member[State]) Type[State] {
	exported = &definition{summary: summary, state: reflect.TypeFor[State]()}
	for _, add := range members {
		add(exported)
	}
	return Type[State]{exported}
}

// Event defines a kind of event, and how it changes the state. Aliases are earlier names of the event.
func Event[State, Body any](name, summary string, apply func(*State, Body), aliases ...string) Member[State] {
	call := func(state, event any) { apply(state.(*State), *event.(*Body)) }
	return func(d *definition) {
		d.events = append(d.events, eventKind{name, summary, bodyOf[Body](), call})
		for _, alias := range aliases {
			// The host recognizes an alias by this summary.
			d.events = append(d.events, eventKind{alias, "Alias of " + name + ".", bodyOf[Body](), call})
		}
	}
}

// Command defines a command. It must not change the state. A [Rejection] rejects it, and any other error is a fault.
// An argument or reply of the type []byte is not JSON.
func Command[State, Argument, Reply any](name, summary string, decide func(State, *Context, Argument) (Reply, error)) Member[State] {
	reply := bodyOf[Reply]()
	if after, ok := any(*new(Reply)).(deferredReply); ok {
		reply = after.body()
	}
	call := func(state any, ctx *Context, argument any) (any, error) {
		return decide(*state.(*State), ctx, *argument.(*Argument))
	}
	return func(d *definition) {
		d.commands = append(d.commands, operation{name, summary, bodyOf[Argument](), reply, call})
	}
}

// Query defines a query without an argument.
func Query[State, Reply any](name, summary string, read func(State) Reply) Member[State] {
	return QueryWith(name, summary, func(state State, _ QueryContext, _ None) (Reply, error) { return read(state), nil })
}

// QueryWith defines a query that has an argument, needs its context, or can be rejected.
func QueryWith[State, Argument, Reply any](name, summary string, read func(State, QueryContext, Argument) (Reply, error)) Member[State] {
	call := func(state any, ctx *Context, argument any) (any, error) {
		return read(*state.(*State), ctx.QueryContext, *argument.(*Argument))
	}
	return func(d *definition) {
		d.queries = append(d.queries, operation{name, summary, bodyOf[Argument](), bodyOf[Reply](), call})
	}
}

var exported *definition

type definition struct {
	summary           string
	state             reflect.Type
	commands, queries []operation
	events            []eventKind
}

// The functions of operations and events take pointers to the state, the argument and the event.
type operation struct {
	name, summary   string
	argument, reply body
	call            func(state any, ctx *Context, argument any) (any, error)
}

type eventKind struct {
	name, summary string
	body          body
	apply         func(state, event any)
}

type deferredReply interface {
	body() body
	compute(state any) any
}

func (After[State, Reply]) body() body              { return bodyOf[Reply]() }
func (a After[State, Reply]) compute(state any) any { return a(*state.(*State)) }
