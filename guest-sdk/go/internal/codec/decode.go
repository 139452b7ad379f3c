package codec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
)

// Mode says how missing and unknown fields are treated.
type Mode int

const (
	// Argument gives a missing field its default, and refuses an unknown field.
	Argument Mode = iota
	// Event gives a missing field its default, and ignores an unknown field.
	Event
	// Snapshot uses no defaults, and refuses an unknown field.
	Snapshot
)

// Mismatch says why JSON doesn't fit a type.
type Mismatch struct{ path, reason string }

// Path returns the position of the mismatch, such as lines[1].quantity.
func (m *Mismatch) Path() string { return strings.TrimPrefix(m.path, ".") }

func (m *Mismatch) Error() string {
	if m.path == "" {
		return m.reason
	}
	return "field " + m.Path() + ": " + m.reason
}

// Decode parses JSON into a value. An empty body counts as {}.
func Decode(body []byte, into reflect.Value, mode Mode) *Mismatch {
	if len(body) == 0 {
		return mode.convert(map[string]any{}, into)
	}
	var parsed any
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	if err := decoder.Decode(&parsed); err != nil {
		return &Mismatch{reason: "it is not JSON: " + err.Error()}
	}
	if len(bytes.TrimSpace(body[decoder.InputOffset():])) > 0 {
		return &Mismatch{reason: "it has text after the JSON"}
	}
	return mode.convert(parsed, into)
}

func (mode Mode) convert(parsed any, into reflect.Value) *Mismatch {
	of, kind := into.Type(), into.Kind()
	members, isObject := parsed.(map[string]any)
	items, isArray := parsed.([]any)
	switch {
	case isOpaque(of):
		if err := json.Unmarshal(Encode(parsed), into.Addr().Interface()); err != nil {
			return &Mismatch{reason: err.Error()}
		}
	case parsed == nil && (kind == reflect.Pointer || kind == reflect.Interface):
	case kind == reflect.Interface:
		into.Set(reflect.ValueOf(parsed))
	case kind == reflect.Pointer:
		into.Set(reflect.New(of.Elem()))
		return mode.convert(parsed, into.Elem())
	case kind == reflect.Struct && isObject:
		return mode.convertStruct(members, into)
	case kind == reflect.Map && isObject:
		return mode.convertMap(members, into)
	case kind == reflect.Slice && isArray:
		into.Set(reflect.MakeSlice(of, len(items), len(items)))
		for index, item := range items {
			if m := mode.convert(item, into.Index(index)); m != nil {
				return &Mismatch{fmt.Sprintf("[%d]%s", index, m.path), m.reason}
			}
		}
	case kind == reflect.Struct || kind == reflect.Map:
		return &Mismatch{reason: "expected an object"}
	case kind == reflect.Slice:
		return &Mismatch{reason: "expected an array"}
	case !setScalar(parsed, into):
		return &Mismatch{reason: "expected the type " + kind.String()}
	}
	return nil
}

func (mode Mode) convertMap(members map[string]any, into reflect.Value) *Mismatch {
	into.Set(reflect.MakeMap(into.Type()))
	for key, member := range members {
		value := reflect.New(into.Type().Elem()).Elem()
		if m := mode.convert(member, value); m != nil {
			return &Mismatch{"." + key + m.path, m.reason}
		}
		into.SetMapIndex(reflect.ValueOf(key).Convert(into.Type().Key()), value)
	}
	return nil
}

func (mode Mode) convertStruct(members map[string]any, into reflect.Value) *Mismatch {
	for _, f := range fields(into.Type()) {
		var m *Mismatch
		if member, ok := members[f.name]; ok {
			m = mode.convert(member, into.FieldByIndex(f.Index))
			delete(members, f.name)
		} else if f.defaultJSON != "" && mode != Snapshot {
			m = Decode([]byte(f.defaultJSON), into.FieldByIndex(f.Index), mode)
		} else if !f.isOptional() {
			return &Mismatch{reason: fmt.Sprintf("missing field %q", f.name)}
		}
		if m != nil {
			return &Mismatch{"." + f.name + m.path, m.reason}
		}
	}
	for name := range members {
		if mode != Event {
			return &Mismatch{reason: fmt.Sprintf("unknown field %.80q", name)}
		}
	}
	return nil
}

func setScalar(parsed any, into reflect.Value) bool {
	var err error
	switch number, isNumber := parsed.(json.Number); {
	case into.CanInt():
		parsed, err = strconv.ParseInt(string(number), 10, into.Type().Bits())
	case into.CanUint():
		parsed, err = strconv.ParseUint(string(number), 10, into.Type().Bits())
	case into.CanFloat():
		parsed, err = strconv.ParseFloat(string(number), into.Type().Bits())
	case isNumber || reflect.ValueOf(parsed).Kind() != into.Kind():
		return false
	}
	into.Set(reflect.ValueOf(parsed).Convert(into.Type()))
	return err == nil
}
