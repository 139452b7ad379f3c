package codec

import (
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Encode returns the JSON of a value. It panics if there is none.
func Encode(value any) []byte {
	return appendValue(nil, reflect.ValueOf(value))
}

func appendValue(out []byte, value reflect.Value) []byte {
	switch kind := value.Kind(); {
	case kind == reflect.Invalid:
		return append(out, "null"...)
	case value.Type() == numberType:
	case isOpaque(value.Type()):
	case methodsOf(value.Type()).writes:
		return appendStandard(out, pointerTo(value))
	case kind == reflect.String:
		return appendString(out, value.String())
	case value.CanInt():
		return strconv.AppendInt(out, value.Int(), 10)
	case value.CanUint():
		return strconv.AppendUint(out, value.Uint(), 10)
	case kind == reflect.Pointer, kind == reflect.Interface:
		return appendValue(out, value.Elem())
	case kind == reflect.Slice:
		out = append(out, '[')
		for index := range value.Len() {
			out = appendValue(appendComma(out), value.Index(index))
		}
		return append(out, ']')
	case kind == reflect.Map && value.Type().Key().Kind() == reflect.String, kind == reflect.Struct:
		return append(appendMembers(append(out, '{'), value), '}')
	}
	return appendStandard(out, value.Interface())
}

func appendMembers(out []byte, value reflect.Value) []byte {
	add := func(name string, member reflect.Value) {
		out = appendValue(append(appendString(appendComma(out), name), ':'), member)
	}
	if value.Kind() == reflect.Map {
		keys := value.MapKeys()
		slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
		for _, key := range keys {
			add(key.String(), value.MapIndex(key))
		}
		return out
	}
	for _, f := range fields(value.Type()) {
		member, err := value.FieldByIndexErr(f.Index)
		if err != nil || f.isOmitted(member) {
			continue
		}
		if f.isQuoted && reflect.Indirect(member).IsValid() {
			member = reflect.ValueOf(string(appendValue(nil, member)))
		}
		add(f.name, member)
	}
	return out
}

// appendString leaves the characters of HTML as they are, unlike encoding/json.
func appendString(out []byte, text string) []byte {
	const digits = "0123456789abcdef"
	out = append(out, '"')
	for _, b := range []byte(strings.ToValidUTF8(text, "\uFFFD")) {
		switch {
		case b == '"' || b == '\\':
			out = append(out, '\\', b)
		case b == '\n':
			out = append(out, '\\', 'n')
		case b < ' ':
			out = append(out, '\\', 'u', '0', '0', digits[b>>4], digits[b&15])
		default:
			out = append(out, b)
		}
	}
	return append(out, '"')
}

func appendComma(out []byte) []byte {
	if last := out[len(out)-1]; last == '[' || last == '{' {
		return out
	}
	return append(out, ',')
}

func appendStandard(out []byte, value any) []byte {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return append(out, text...)
}
