package stead

// The exports of the WIT contract.

import (
	"cmp"
	"fmt"
	"runtime"
	"strings"

	"stead/internal/codec"
)

//go:wasmimport [export]stead:entity/guest@0.1.0 [resource-new]entity
func newHandle(slot uint32) uint32

var (
	entities  []*activeEntity
	freeSlots []uint32
)

func register(e *activeEntity) uint32 {
	slot := uint32(len(entities))
	if last := len(freeSlots) - 1; last >= 0 {
		slot, freeSlots = freeSlots[last], freeSlots[:last]
		entities[slot] = e
	} else {
		entities = append(entities, e)
	}
	return newHandle(slot)
}

// beginCall returns the function that must be deferred.
func beginCall() func() {
	release(&results)
	return endCall
}

func endCall() {
	if cause := recover(); cause != nil {
		message := lowerString(fmt.Sprint("panic: ", cause, stackTrace()))
		hostAbort(message.address, message.length)
	}
	useHostClock(false)
	release(&arguments)
}

func stackTrace() (trace string) {
	counters := make([]uintptr, 24)
	frames := runtime.CallersFrames(counters[:runtime.Callers(0, counters)])
	for frame, more := frames.Next(); more; frame, more = frames.Next() {
		if !strings.HasPrefix(frame.File, "runtime/") && !strings.HasPrefix(frame.File, "stead@") {
			trace += fmt.Sprintf("\n  at %s (%s:%d)", frame.Function, frame.File, frame.Line)
		}
	}
	return trace
}

type abiBody struct {
	contentType list
	schema      optionalList
}

type abiOperation struct {
	name, summary   list
	argument, reply abiBody
}

type abiEventKind struct {
	name, summary list
	body          abiBody
}

func lowerOperation(op operation) abiOperation {
	argument := abiBody{lowerString(op.argument.contentType), lowerOptional(op.argument.schema(op.argument.argumentMode()))}
	reply := abiBody{lowerString(op.reply.contentType), lowerOptional(op.reply.schema(codec.Reply))}
	return abiOperation{lowerString(op.name), lowerString(op.summary), argument, reply}
}

func lowerEventKind(kind eventKind) abiEventKind {
	body := abiBody{lowerString(cmp.Or(kind.body.contentType, jsonType)), lowerOptional(kind.body.schema(codec.Event))}
	return abiEventKind{lowerString(kind.name), lowerString(kind.summary), body}
}

func returnRejection(r *Rejection) uint32 {
	var details []byte
	if r.Details != nil {
		details = codec.Encode(r.Details)
	}
	return returnError(struct {
		status        uint32
		code, message list
		details       optionalList
	}{uint32(r.Status), lowerString(r.Code), lowerString(r.Message), lowerOptional(details)})
}

//go:wasmexport stead:entity/guest@0.1.0#describe
func exportDescribe() uint32 {
	defer beginCall()()
	if exported == nil {
		panic("call stead.Export for a package variable; main is never run")
	}
	return returned(struct {
		summary, sdk, commands, queries, events, effects list
		stateSchema                                      optionalList
	}{
		lowerString(exported.summary),
		lowerString("go stead-sdk/0.1.0"),
		lowerEach(exported.commands, lowerOperation),
		lowerEach(exported.queries, lowerOperation),
		lowerEach(exported.events, lowerEventKind),
		lowerEach([]string{"message", "http-request", "set-timer", "cancel-timer"}, lowerString),
		lowerOptional(codec.Schema(exported.state, codec.Snapshot)),
	})
}

//go:wasmexport stead:entity/guest@0.1.0#[constructor]entity
func exportCreate(id, idLength uint32) uint32 {
	defer beginCall()()
	return register(exported.create(componentHost{}, liftString(list{id, idLength})))
}

//go:wasmexport stead:entity/guest@0.1.0#[dtor]entity
func exportDrop(slot uint32) {
	entities[slot] = nil
	freeSlots = append(freeSlots, slot)
}

//go:wasmexport stead:entity/guest@0.1.0#[static]entity.restore
func exportRestore(id, idLength, snapshot, snapshotLength uint32) uint32 {
	defer beginCall()()
	e, mismatch := exported.restore(componentHost{}, liftString(list{id, idLength}), lift[byte](list{snapshot, snapshotLength}))
	if mismatch != nil {
		return returnError(lowerString(mismatch.Error()))
	}
	return returnOk(register(e))
}

func handleRequest(slot uint32, name, body list) (outcome, *Rejection) {
	useHostClock(true)
	return entities[slot].handle(exported.operation(liftString(name)), lift[byte](body))
}

//go:wasmexport stead:entity/guest@0.1.0#[method]entity.handle
func exportHandle(slot, name, nameLength, body, bodyLength uint32) uint32 {
	defer beginCall()()
	o, rejection := handleRequest(slot, list{name, nameLength}, list{body, bodyLength})
	if rejection != nil {
		return returnRejection(rejection)
	}
	return returnOk(struct {
		events, reply list
		lifecycle     Deletion
		effects       list
	}{lowerEach(o.events, lowerEncoded), lower(o.reply), o.deletion, lowerEach(o.effects, lowerEncoded)})
}

//go:wasmexport stead:entity/guest@0.1.0#[method]entity.query
func exportQuery(slot, name, nameLength, body, bodyLength uint32) uint32 {
	defer beginCall()()
	o, rejection := handleRequest(slot, list{name, nameLength}, list{body, bodyLength})
	if rejection != nil {
		return returnRejection(rejection)
	}
	return returnOk(lower(o.reply))
}

//go:wasmexport stead:entity/guest@0.1.0#[method]entity.apply
func exportApply(slot, events, count uint32) uint32 {
	defer beginCall()()
	for _, event := range lift[abiEncoded](list{events, count}) {
		if err := entities[slot].apply(encoded{liftString(event.name), lift[byte](event.body)}); err != nil {
			return returnError(lowerString(err.Error()))
		}
	}
	return returnOk(None{})
}

//go:wasmexport stead:entity/guest@0.1.0#[method]entity.snapshot
func exportSnapshot(slot uint32) uint32 {
	defer beginCall()()
	return returned(lower(entities[slot].snapshot()))
}
