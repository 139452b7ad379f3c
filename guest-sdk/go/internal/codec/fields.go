// Package codec converts between Go values and JSON, and derives JSON Schemas from types.
//
// Unlike encoding/json, it reports missing fields and null values, and writes a nil slice or map as an empty one.
package codec

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"strings"
	"sync"
)

type field struct {
	reflect.StructField
	name        string
	defaultJSON string
	omitsZero   bool
}

var fieldsByType sync.Map

// fields returns the exported fields of a struct, including those of embedded structs.
func fields(of reflect.Type) []field {
	if known, ok := fieldsByType.Load(of); ok {
		return known.([]field)
	}
	var all []field
	for index := range of.NumField() {
		member := of.Field(index)
		name, options, _ := strings.Cut(member.Tag.Get("json"), ",")
		if member.Anonymous && name == "" && member.Type.Kind() == reflect.Struct && !isOpaque(member.Type) {
			for _, inner := range fields(member.Type) {
				inner.Index = append([]int{index}, inner.Index...)
				all = append(all, inner)
			}
		} else if name != "-" {
			if !member.IsExported() {
				panic(of.String() + "." + member.Name + " would not be stored: export it, or tag it with `json:\"-\"`")
			}
			all = append(all, field{member, cmp.Or(name, member.Name), member.Tag.Get("default"), strings.Contains(options, "omit")})
		}
	}
	fieldsByType.Store(of, all)
	return all
}

func (f field) isOptional() bool {
	return f.omitsZero || f.Type.Kind() == reflect.Pointer || f.Type.Kind() == reflect.Interface
}

// isOpaque reports whether encoding/json converts a type: it has its own methods for that, or is a byte slice.
func isOpaque(of reflect.Type) bool {
	if of.Kind() == reflect.Slice && of.Elem().Kind() == reflect.Uint8 {
		return true
	}
	return of.Kind() != reflect.Pointer && of.NumMethod() > 0 && (isText(of) || of.Implements(reflect.TypeFor[json.Marshaler]()))
}

func isText(of reflect.Type) bool {
	return of.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// MakeMaps replaces the nil maps in a struct by empty ones.
func MakeMaps(value reflect.Value) {
	switch {
	case isOpaque(value.Type()):
	case value.Kind() == reflect.Map:
		value.Set(reflect.MakeMap(value.Type()))
	case value.Kind() == reflect.Struct:
		for _, f := range fields(value.Type()) {
			MakeMaps(value.FieldByIndex(f.Index))
		}
	}
}
