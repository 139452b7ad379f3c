package stead

// The canonical ABI of the component model: how values are passed in linear memory.

import (
	"runtime/debug"
	"strings"
	"unsafe"
)

// list is a list or string. Go's own pointers have 64 bits.
type list struct{ address, length uint32 }

type optionalList struct {
	isSome uint32
	list
}

// abiEncoded is an event or effect.
type abiEncoded struct{ name, body list }

type result[T any] struct {
	isError uint32
	value   T
	// The host checks that there is room for the largest case.
	_ [8]uint32
}

// The collector doesn't see addresses. These slices keep arguments alive until the end of their call, and results until
// the start of the next one.
var arguments, results []unsafe.Pointer

// Each partition has an instance with its own heap. With 50 %, the first collection starts at 2 MiB instead of 4.
func init() { debug.SetGCPercent(50) }

//go:wasmexport cabi_realloc
func realloc(old unsafe.Pointer, oldSize, align, size uint32) unsafe.Pointer {
	memory := unsafe.Pointer(unsafe.SliceData(make([]uint64, size/8+1)))
	copy(unsafe.Slice((*byte)(memory), size), unsafe.Slice((*byte)(old), oldSize))
	arguments = append(arguments, memory)
	return memory
}

func release(pointers *[]unsafe.Pointer) {
	clear(*pointers)
	*pointers = (*pointers)[:0]
}

func lift[T any](l list) []T {
	return unsafe.Slice((*T)(unsafe.Add(nil, l.address)), l.length)
}

func liftString(l list) string { return string(lift[byte](l)) }

func lower[T any](items []T) list {
	if len(items) == 0 {
		return list{}
	}
	results = append(results, unsafe.Pointer(&items[0]))
	return list{uint32(uintptr(unsafe.Pointer(&items[0]))), uint32(len(items))}
}

func lowerEach[T, Lowered any](items []T, convert func(T) Lowered) list {
	lowered := make([]Lowered, len(items))
	for index, item := range items {
		lowered[index] = convert(item)
	}
	return lower(lowered)
}

func lowerString(text string) list { return lower([]byte(strings.ToValidUTF8(text, "\uFFFD"))) }

func lowerOptional(data []byte) optionalList {
	return optionalList{uint32(min(1, len(data))), lower(data)}
}

func lowerEncoded(e encoded) abiEncoded { return abiEncoded{lowerString(e.name), lower(e.body)} }

func returned[T any](value T) uint32 { return lower([]T{value}).address }

func returnOk[T any](value T) uint32 { return returned(result[T]{value: value}) }

func returnError[T any](value T) uint32 { return returned(result[T]{isError: 1, value: value}) }
