// Package codec converts between Go values and JSON, and derives JSON Schemas from types.
//
// Unlike encoding/json, it reports missing fields and null values, and writes a nil slice or map as an empty one.
package codec

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
)

type field struct {
	reflect.StructField
	name        string
	defaultJSON string
	// The options omitzero, omitempty and string of the field's tag.
	omitsZero, omitsEmpty, isQuoted bool
	// pointer is the name of the outermost embedded pointer that leads to the field, if there is one.
	pointer string
}

var fieldsByType sync.Map

// fields returns the exported fields of a struct, including those of embedded structs.
func fields(of reflect.Type) []field {
	if known, ok := fieldsByType.Load(of); ok {
		return known.([]field)
	}
	all := collectFields(of, nil)
	visible := slices.DeleteFunc(slices.Clone(all), func(f field) bool {
		isHidden := slices.ContainsFunc(all, f.isHiddenBy)
		if isHidden && f.pointer != "" {
			panic(of.String() + "." + f.pointer + "." + f.Name + " would not be stored, because another field has its name: give " + f.pointer + " a name in a json tag")
		}
		return isHidden
	})
	fieldsByType.Store(of, visible)
	return visible
}

func collectFields(of reflect.Type, outer []reflect.Type) (all []field) {
	if slices.Contains(outer, of) {
		return nil
	}
	for index := range of.NumField() {
		member := of.Field(index)
		tag, inner := member.Tag.Get("json"), member.Type
		if inner.Kind() == reflect.Pointer && member.IsExported() {
			inner = inner.Elem()
		}
		switch name, options, _ := strings.Cut(tag, ","); {
		case tag == "-":
		case member.Anonymous && name == "" && inner.Kind() == reflect.Struct && !isOpaque(inner) && !methodsOf(inner).writes:
			for _, f := range collectFields(inner, append(outer, of)) {
				f.Index = append([]int{index}, f.Index...)
				if inner != member.Type {
					f.pointer = member.Name
				}
				all = append(all, f)
			}
		case !member.IsExported():
			panic(of.String() + "." + member.Name + " would not be stored: export it, or tag it with `json:\"-\"`")
		default:
			has := func(option string) bool { return slices.Contains(strings.Split(options, ","), option) }
			isQuoted := has("string") && isScalar(inner)
			all = append(all, field{member, cmp.Or(name, member.Name), member.Tag.Get("default"), has("omitzero"), has("omitempty"), isQuoted, ""})
		}
	}
	return all
}

// isHiddenBy has the rule of encoding/json for equal names: the outer field wins, then the tagged field, or else none.
func (f field) isHiddenBy(other field) bool {
	isTagged := func(f field) bool { return strings.Split(f.Tag.Get("json"), ",")[0] != "" }
	if f.name != other.name || slices.Equal(f.Index, other.Index) {
		return false
	}
	return len(other.Index) < len(f.Index) || len(other.Index) == len(f.Index) && (isTagged(other) || !isTagged(f))
}

// mayBeOmitted reports whether the JSON of a value can lack the field.
func (f field) mayBeOmitted() bool { return f.omitsZero || f.omitsEmpty || f.pointer != "" }

func (f field) isOptional() bool {
	return f.mayBeOmitted() || f.Type.Kind() == reflect.Pointer || f.Type.Kind() == reflect.Interface
}

// isOmitted reports whether a value is left out. A field with a default never is: it would be read as the default.
func (f field) isOmitted(value reflect.Value) bool {
	kind := value.Kind()
	switch {
	case f.defaultJSON != "":
		return false
	case f.omitsEmpty && (kind == reflect.Map || kind == reflect.Slice):
		return value.Len() == 0
	case f.omitsEmpty && kind != reflect.Struct && value.IsZero():
		return true
	case !f.omitsZero || value.IsZero():
		return f.omitsZero
	}
	custom, ok := pointerTo(value).(interface{ IsZero() bool })
	return ok && custom.IsZero()
}

// in returns the field of a struct. It allocates the embedded pointers on the way.
func (f field) in(value reflect.Value) reflect.Value {
	for _, index := range f.Index {
		value = allocated(value).Field(index)
	}
	return value
}

// allocated returns what a pointer points to, or any other value itself.
func allocated(value reflect.Value) reflect.Value {
	if value.Kind() == reflect.Pointer && value.IsNil() {
		value.Set(reflect.New(value.Type().Elem()))
	}
	return reflect.Indirect(value)
}

// isScalar reports whether the option string applies to a type.
func isScalar(of reflect.Type) bool {
	zero, kind := reflect.Zero(of), of.Kind()
	isBasic := zero.CanInt() || zero.CanUint() || zero.CanFloat() || kind == reflect.Bool || kind == reflect.String
	return isBasic && !isOpaque(of) && !methodsOf(of).reads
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
	case isOpaque(value.Type()), methodsOf(value.Type()).writes:
	case value.Kind() == reflect.Map:
		value.Set(reflect.MakeMap(value.Type()))
	case value.Kind() == reflect.Struct:
		for _, f := range fields(value.Type()) {
			if f.pointer == "" {
				MakeMaps(f.in(value))
			}
		}
	}
}
