package stead

import (
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"stead/internal/codec"
)

// Sender says who sent a command.
type Sender struct {
	// Kind is client, entity, timer or response.
	Kind string
	// Name is the address of an entity, or the name of a timer.
	Name string
}

// Deletion says what happens to the events of a deleted entity.
type Deletion uint32

const (
	// KeepEvents leaves the events readable. They no longer count towards the state.
	KeepEvents Deletion = iota + 1
	// PurgeEvents deletes events and snapshots.
	PurgeEvents
)

// QueryContext has the entity's id, its type and the time.
type QueryContext struct {
	ID   string
	host host
}

// Context collects the events and effects of a command. A rejection drops them.
type Context struct {
	QueryContext
	definition *definition
	outcome    outcome
}

// EntityType returns the name under which the type is deployed.
func (c QueryContext) EntityType() string { return c.host.entityType() }

// Subject returns the claim sub of the client's verified token. It is empty if the request has no such token.
func (c QueryContext) Subject() string { return c.host.subject() }

// Claims decodes the claims of that token like json.Unmarshal. Without a token, they are an empty object.
func (c QueryContext) Claims(into any) error { return json.Unmarshal(c.host.claims(), into) }

// Now returns the time, which doesn't change during a command or query.
func (c QueryContext) Now() time.Time { return c.host.now() }

// Record records an event. It is applied after the command has returned.
func (c *Context) Record(event any) {
	c.outcome.events = append(c.outcome.events, c.definition.encodeEvent(event))
}

// Send sends a message once the events are stored.
func (c *Context) Send(message Message) { c.addEffect("message", message) }

// Publish publishes a value. Subscribers get the values with the same key in order.
func (c *Context) Publish(topic, key string, value any) {
	c.Send(Message{To: topic + "/" + key, Command: "publish", Body: value})
}

// Request sends an HTTP request once the events are stored.
func (c *Context) Request(request HTTPRequest) { c.addEffect("http-request", request.effect()) }

// SetTimer sets a timer. It replaces the entity's timer with the same name.
func (c *Context) SetTimer(timer Timer) { c.addEffect("set-timer", timer.effect()) }

// CancelTimer cancels a timer, if the entity has one with this name.
func (c *Context) CancelTimer(name string) {
	c.addEffect("cancel-timer", map[string]string{"name": name})
}

// Delete deletes the entity. The next command with its id starts with an empty state.
func (c *Context) Delete(deletion Deletion) { c.outcome.deletion = deletion }

// Sender returns who sent the command.
func (c *Context) Sender() Sender { return c.host.sender() }

// RandomBytes returns up to 65,536 cryptographically secure bytes. math/rand has the same seed in every instance.
func (c *Context) RandomBytes(length int) []byte { return c.host.random(length) }

// RandomUUID returns a UUID of version 4.
func (c *Context) RandomUUID() string {
	b := c.RandomBytes(16)
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

func (c *Context) addEffect(kind string, effect any) {
	c.outcome.effects = append(c.outcome.effects, encoded{kind, codec.Encode(effect)})
}

// namedEvent is an event whose type doesn't determine its name.
type namedEvent struct {
	name  string
	value any
}

func (d *definition) encodeEvent(event any) encoded {
	named, isNamed := event.(namedEvent)
	for _, kind := range d.events {
		if isNamed && kind.name == named.name {
			return encoded{kind.name, kind.body.encode(named.value)}
		} else if kind.body.of == reflect.TypeOf(event) {
			return encoded{kind.name, kind.body.encode(event)}
		}
	}
	panic(fmt.Sprintf("there is no stead.Event for %T", event))
}
