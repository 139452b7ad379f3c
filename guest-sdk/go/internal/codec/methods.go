package codec

import (
	"bytes"
	"encoding"
	"encoding/json"
	"reflect"
	"sync"
)

// methods says which methods for JSON or text a pointer to a type has, if the type itself isn't opaque.
type methods struct {
	reads, readsOnlyText bool
	// writes is false without reads, because an event must be read as it was written.
	writes bool
}

var methodsByType sync.Map

func methodsOf(of reflect.Type) methods {
	pointer := reflect.PointerTo(of)
	if pointer.NumMethod() == 0 {
		return methods{}
	}
	if known, ok := methodsByType.Load(of); ok {
		return known.(methods)
	}
	readsJSON := pointer.Implements(reflect.TypeFor[json.Unmarshaler]())
	reads := !isOpaque(of) && (readsJSON || pointer.Implements(reflect.TypeFor[encoding.TextUnmarshaler]()))
	writes := pointer.Implements(reflect.TypeFor[json.Marshaler]()) || isText(pointer)
	found := methods{reads, reads && !readsJSON, reads && writes}
	methodsByType.Store(of, found)
	return found
}

// usesMethods reports whether values of a type are read by the methods of its pointer.
func (mode Mode) usesMethods(of reflect.Type) bool {
	found := methodsOf(of)
	return found.writes || found.reads && mode.isArgument()
}

// convertByMethods also accepts the JSON that the type has without its methods, where journals and callers may have it.
func (mode Mode) convertByMethods(parsed any, into reflect.Value) *Mismatch {
	of, mismatch := into.Type(), unmarshal(parsed, into)
	_, isString := parsed.(string)
	isStoredPlain := !mode.isArgument() && (mismatch != nil || !isWrittenAs(into, parsed))
	if (isStoredPlain || methodsOf(of).readsOnlyText && !isString) && hasPlainForm(of) {
		if plain := reflect.New(of).Elem(); mode.convertPlain(parsed, plain) == nil {
			into.Set(plain)
			return nil
		}
	}
	return mismatch
}

func isWrittenAs(value reflect.Value, parsed any) bool {
	written, _ := parse(appendValue(nil, value))
	return bytes.Equal(Encode(written), Encode(parsed))
}

func hasPlainForm(of reflect.Type) bool {
	if of.Kind() == reflect.Struct {
		for index := range of.NumField() {
			if member := of.Field(index); !member.IsExported() && member.Tag.Get("json") != "-" {
				return false
			}
		}
	}
	return true
}

// pointerTo returns a pointer to a copy of a value, which has all methods of the type. A pointer stays as it is.
func pointerTo(value reflect.Value) any {
	if value.Kind() == reflect.Pointer {
		return value.Interface()
	}
	pointer := reflect.New(value.Type())
	pointer.Elem().Set(value)
	return pointer.Interface()
}
