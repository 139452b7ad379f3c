package stead

import (
	"fmt"
	"reflect"
	"time"

	"stead/internal/codec"
)

// CollectionReader is this node's copy of a collection: keys whose values are CRDTs.
type CollectionReader struct {
	name string
	host host
}

// Collection is a collection that a command can update. An update takes effect once, after the events are stored.
// So Get doesn't see the updates of the same command.
type Collection struct {
	CollectionReader
	ctx *Context
}

// UpdateOption is the result of [Field] or [TTL].
type UpdateOption func(*update)

// update is the JSON object that the contract defines. The pointers distinguish null, 0 and "" from a missing member.
type update struct {
	Collection string  `json:"collection"`
	Key        string  `json:"key"`
	Field      *string `json:"field,omitzero"`
	Increment  *int64  `json:"increment,omitzero"`
	Set        *any    `json:"set,omitzero"`
	Add        *any    `json:"add,omitzero"`
	Remove     *any    `json:"remove,omitzero"`
	Delete     bool    `json:"delete,omitzero"`
	TTLMs      int64   `json:"ttl-ms,omitzero"`
}

// Collection returns a deployed collection, for reading.
func (c QueryContext) Collection(name string) CollectionReader { return CollectionReader{name, c.host} }

// Collection returns a deployed collection, for reading and updating.
func (c *Context) Collection(name string) Collection {
	return Collection{c.QueryContext.Collection(name), c}
}

// Get decodes the value of a key into a pointer, which it leaves alone if the key doesn't exist. The error says that
// the value doesn't fit. A collection can't be read while events are applied, or in an [After] reply.
func (c CollectionReader) Get(key string, into any) (exists bool, err error) {
	pointer := reflect.ValueOf(into)
	if pointer.Kind() != reflect.Pointer || pointer.IsNil() {
		return false, fmt.Errorf("Get needs a pointer that isn't nil, but got %T", into)
	}
	data, exists := c.host.readCollection(c.name, key)
	if !exists {
		return false, nil
	}
	value := reflect.New(pointer.Type().Elem()).Elem()
	if mismatch := codec.Decode(data, value, codec.Event); mismatch != nil {
		return true, fmt.Errorf("the value of %s/%s: %w", c.name, key, mismatch)
	}
	pointer.Elem().Set(value)
	return true, nil
}

// Increment adds to a counter. The amount may be negative.
func (c Collection) Increment(key string, amount int64, options ...UpdateOption) {
	c.addUpdate(update{Key: key, Increment: &amount}, options)
}

// Set sets a flag or a register.
func (c Collection) Set(key string, value any, options ...UpdateOption) {
	c.addUpdate(update{Key: key, Set: &value}, options)
}

// Add adds a member to a set.
func (c Collection) Add(key string, member any, options ...UpdateOption) {
	c.addUpdate(update{Key: key, Add: &member}, options)
}

// Remove removes a member from a set.
func (c Collection) Remove(key string, member any, options ...UpdateOption) {
	c.addUpdate(update{Key: key, Remove: &member}, options)
}

// Delete deletes a key, or one [Field] of a map.
func (c Collection) Delete(key string, options ...UpdateOption) {
	c.addUpdate(update{Key: key, Delete: true}, options)
}

// Field names the field that is updated, if the collection's keys are maps.
func Field(name string) UpdateOption { return func(u *update) { u.Field = &name } }

// TTL says how long the value or member exists after an Increment, Set or Add. It is rounded up to milliseconds.
func TTL(duration time.Duration) UpdateOption {
	return func(u *update) {
		if duration <= 0 || u.Remove != nil || u.Delete {
			panic("a TTL must be positive, and is only for Increment, Set and Add")
		}
		u.TTLMs = (duration - 1).Milliseconds() + 1
	}
}

func (c Collection) addUpdate(u update, options []UpdateOption) {
	u.Collection = c.name
	for _, option := range options {
		option(&u)
	}
	c.ctx.addEffect("update-collection", u)
}
