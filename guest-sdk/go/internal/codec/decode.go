package codec

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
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
	// OpenArgument gives a missing field its default, and ignores an unknown field.
	OpenArgument
	// Reply gives a missing field its default, and ignores an unknown field.
	Reply
)

// wholeDigitsMax is the number of digits of 64 bits.
const wholeDigitsMax = 20

var numberType = reflect.TypeFor[json.Number]()

func (mode Mode) isArgument() bool { return mode == Argument || mode == OpenArgument }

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
	parsed, mismatch := parse(body)
	if mismatch != nil {
		return mismatch
	}
	return mode.convert(parsed, into)
}

func parse(body []byte) (parsed any, _ *Mismatch) {
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	if err := decoder.Decode(&parsed); err != nil {
		return nil, &Mismatch{reason: "it is not JSON: " + err.Error()}
	}
	if len(bytes.TrimSpace(body[decoder.InputOffset():])) > 0 {
		return nil, &Mismatch{reason: "it has text after the JSON"}
	}
	return parsed, nil
}

// unmarshal leaves the conversion to encoding/json.
func unmarshal(parsed any, into reflect.Value) *Mismatch {
	if err := json.Unmarshal(Encode(parsed), into.Addr().Interface()); err != nil {
		return &Mismatch{reason: err.Error()}
	}
	return nil
}

func (mode Mode) convert(parsed any, into reflect.Value) *Mismatch {
	if mode.usesMethods(into.Type()) {
		return mode.convertByMethods(parsed, into)
	}
	return mode.convertPlain(parsed, into)
}

func (mode Mode) convertPlain(parsed any, into reflect.Value) *Mismatch {
	of, kind := into.Type(), into.Kind()
	members, isObject := parsed.(map[string]any)
	items, isArray := parsed.([]any)
	switch {
	case isOpaque(of), of == numberType && parsed != nil:
		return unmarshal(parsed, into)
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
	all := fields(into.Type())
	members = flattened(members, all)
	for _, f := range all {
		var m *Mismatch
		if member, ok := members[f.name]; ok {
			m = mode.convert(f.unquoted(member), f.in(into))
			delete(members, f.name)
		} else if value, err := into.FieldByIndexErr(f.Index); err != nil {
			// The field belongs to an embedded pointer that is nil.
			continue
		} else if f.defaultJSON != "" && mode != Snapshot {
			m = Decode([]byte(f.defaultJSON), value, mode)
		} else if !f.isOptional() {
			return &Mismatch{reason: fmt.Sprintf("missing field %q", f.name)}
		} else if f.omitsEmpty && mode == Snapshot {
			MakeMaps(value)
		}
		if m != nil {
			return &Mismatch{"." + f.name + m.path, m.reason}
		}
	}
	for name := range members {
		if mode == Argument || mode == Snapshot {
			return &Mismatch{reason: fmt.Sprintf("unknown field %.80q", name)}
		}
	}
	return nil
}

// flattened accepts the fields of an embedded pointer as an object under the pointer's name, where journals may have them.
func flattened(members map[string]any, all []field) map[string]any {
	for _, f := range all {
		nested, ok := members[f.pointer]
		inner, isObject := nested.(map[string]any)
		isField := func(other field) bool { return other.name == f.pointer }
		if f.pointer != "" && ok && (isObject || nested == nil) && !slices.ContainsFunc(all, isField) {
			outer := members
			members = map[string]any{}
			maps.Copy(members, inner)
			maps.Copy(members, outer)
			delete(members, f.pointer)
		}
	}
	return members
}

// unquoted returns the value in the string of a field with the option string. The plain value is accepted, too.
func (f field) unquoted(member any) any {
	text, isString := member.(string)
	if !f.isQuoted || !isString {
		return member
	}
	of := f.Type
	if of.Kind() == reflect.Pointer {
		of = of.Elem()
	}
	inner, mismatch := parse([]byte(text))
	if _, isString = inner.(string); mismatch != nil || of.Kind() == reflect.String && of != numberType && !isString {
		return member
	}
	return inner
}

// integerText writes a whole number such as 1.0 or 1e3 as an integer. It returns any other number as it is.
func integerText(number json.Number) string {
	text := string(number)
	if !strings.ContainsAny(text, ".eE") && text != "-0" {
		return text
	}
	unsigned := strings.TrimPrefix(text, "-")
	mantissa, exponentText, _ := strings.Cut(strings.ToLower(unsigned), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimRight(whole+fraction, "0")
	if digits == "" {
		return "0"
	}
	exponent, err := strconv.ParseInt(cmp.Or(exponentText, "0"), 10, 32)
	zeros := len(whole) + int(exponent) - len(digits)
	if err != nil || zeros < 0 || zeros > wholeDigitsMax {
		return text
	}
	return strings.TrimSuffix(text, unsigned) + digits + strings.Repeat("0", zeros)
}

func setScalar(parsed any, into reflect.Value) bool {
	var err error
	switch number, isNumber := parsed.(json.Number); {
	case into.CanInt():
		parsed, err = strconv.ParseInt(integerText(number), 10, into.Type().Bits())
	case into.CanUint():
		parsed, err = strconv.ParseUint(integerText(number), 10, into.Type().Bits())
	case into.CanFloat():
		parsed, err = strconv.ParseFloat(string(number), into.Type().Bits())
	case isNumber || reflect.ValueOf(parsed).Kind() != into.Kind():
		return false
	}
	into.Set(reflect.ValueOf(parsed).Convert(into.Type()))
	return err == nil
}
