package stead

import (
	"reflect"

	"stead/internal/codec"
)

const jsonType = "application/json"

// body is the type of an argument, reply or event. A struct without fields has no content type.
type body struct {
	of          reflect.Type
	contentType string
}

func bodyOf[T any]() body {
	switch of := reflect.TypeFor[T](); {
	case of.Kind() == reflect.Struct && of.NumField() == 0:
		return body{of, ""}
	case of == reflect.TypeFor[[]byte]():
		return body{of, "application/octet-stream"}
	default:
		return body{of, jsonType}
	}
}

func (b body) argumentMode() codec.Mode {
	if b.of.Implements(reflect.TypeFor[acceptsUnknownFields]()) {
		return codec.OpenArgument
	}
	return codec.Argument
}

func (b body) schema(mode codec.Mode) []byte {
	if b.contentType != jsonType {
		return nil
	}
	return codec.Schema(b.of, mode)
}

func (b body) encode(value any) []byte {
	if b.contentType == jsonType {
		return codec.Encode(value)
	}
	data, _ := value.([]byte)
	return append([]byte(nil), data...)
}

// decode returns a pointer to the value.
func (b body) decode(data []byte, mode codec.Mode) (any, *codec.Mismatch) {
	pointer := reflect.New(b.of)
	switch {
	case b.contentType == "" && (mode != codec.Argument || string(data) == "null"):
	case b.contentType == "" || b.contentType == jsonType:
		return pointer.Interface(), codec.Decode(data, pointer.Elem(), mode)
	default:
		pointer.Elem().SetBytes(append([]byte(nil), data...))
	}
	return pointer.Interface(), nil
}
