package stead

// The imports of the WIT contract.

import (
	"time"
	"unsafe"
)

//go:wasmimport stead:entity/host@0.1.0 now
func hostNow() int64

//go:wasmimport stead:entity/host@0.1.0 random
func hostRandom(length uint32, result unsafe.Pointer)

//go:wasmimport stead:entity/host@0.1.0 entity-type
func hostEntityType(result unsafe.Pointer)

//go:wasmimport stead:entity/host@0.1.0 command-sender
func hostSender(result unsafe.Pointer)

//go:wasmimport stead:entity/host@0.1.0 caller-subject
func hostSubject(result unsafe.Pointer)

//go:wasmimport stead:entity/host@0.1.0 caller-claims
func hostClaims(result unsafe.Pointer)

// The linker drops this import unless the entity calls [CollectionReader.Get].
//
//go:wasmimport stead:entity/host@0.1.0 read-collection
func hostReadCollection(name, nameLength, key, keyLength uint32, result unsafe.Pointer)

//go:wasmimport stead:entity/host@0.1.0 begin-apply
func hostBeginApply()

//go:wasmimport stead:entity/host@0.1.0 abort
func hostAbort(address, length uint32)

// The collector reads the wall clock, also while the host calls cabi_realloc, when no import may be called. So the adapter
// passes the clock on to the host only while a command or query runs.
//
//go:wasmimport wasi_snapshot_preview1 stead_use_host_clock
func useHostClock(isUsed bool) uint32

func init() { useHostClock(false) }

// imported has the result of an import. It is not on the stack, which may move during cabi_realloc.
var imported struct {
	tag uint32
	list
}

type componentHost struct{}

func (componentHost) now() time.Time { return time.UnixMilli(hostNow()).UTC() }

func (componentHost) beginApply() { hostBeginApply() }

func (componentHost) random(length int) []byte {
	return importBytes(func() { hostRandom(uint32(length), unsafe.Pointer(&imported.list)) })
}

func (componentHost) entityType() string {
	return string(importBytes(func() { hostEntityType(unsafe.Pointer(&imported.list)) }))
}

func (componentHost) sender() Sender {
	name := importBytes(func() { hostSender(unsafe.Pointer(&imported)) })
	return Sender{[]string{"client", "entity", "timer", "response"}[uint8(imported.tag)], string(name)}
}

func (componentHost) subject() string {
	return string(importBytes(func() { hostSubject(unsafe.Pointer(&imported.list)) }))
}

func (componentHost) claims() []byte {
	return importBytes(func() { hostClaims(unsafe.Pointer(&imported.list)) })
}

func (componentHost) readCollection(name, key string) ([]byte, bool) {
	n, k := lowerString(name), lowerString(key)
	value := importBytes(func() { hostReadCollection(n.address, n.length, k.address, k.length, unsafe.Pointer(&imported)) })
	return value, uint8(imported.tag) == 1
}

func importBytes(call func()) []byte {
	imported.list = list{}
	useHostClock(false)
	call()
	useHostClock(true)
	return append([]byte(nil), lift[byte](imported.list)...)
}
