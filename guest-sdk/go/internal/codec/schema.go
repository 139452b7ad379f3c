package codec

import (
	"encoding/json"
	"reflect"
	"slices"
)

type object = map[string]any

const numberPattern = `^-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][+-]?[0-9]+)?$`

// Schema returns the JSON Schema of a type. Where the type refers to itself, the schema allows any value.
func Schema(of reflect.Type, mode Mode) []byte {
	return Encode(schema(of, mode, nil))
}

func schema(of reflect.Type, mode Mode, outer []reflect.Type) object {
	nested := func(inner reflect.Type) object { return schema(inner, mode, append(outer, of)) }
	switch zero, kind := reflect.Zero(of), of.Kind(); {
	case of == numberType && mode.isArgument():
		return object{"anyOf": []object{{"type": "number"}, {"type": "string", "pattern": numberPattern}}}
	case of == numberType:
		return object{"type": "number"}
	case mode.usesMethods(of) && !(kind == reflect.String && methodsOf(of).readsOnlyText):
		return object{}
	case isOpaque(of) && isText(of), kind == reflect.String:
		return object{"type": "string"}
	case isOpaque(of), of == reflect.TypeFor[any](), slices.Contains(outer, of):
		return object{}
	case kind == reflect.Bool:
		return object{"type": "boolean"}
	case zero.CanInt():
		limit := int64(1)<<(of.Bits()-1) - 1
		return object{"type": "integer", "minimum": -limit - 1, "maximum": limit}
	case zero.CanUint():
		return object{"type": "integer", "minimum": 0, "maximum": uint64(1)<<of.Bits() - 1}
	case zero.CanFloat():
		return object{"type": "number"}
	case kind == reflect.Pointer:
		return object{"anyOf": []object{nested(of.Elem()), {"type": "null"}}}
	case kind == reflect.Slice:
		return object{"type": "array", "items": nested(of.Elem())}
	case kind == reflect.Map && of.Key().Kind() == reflect.String:
		return object{"type": "object", "additionalProperties": nested(of.Elem())}
	case kind == reflect.Struct:
		return structSchema(of, mode, nested)
	}
	panic(of.String() + " has no JSON form")
}

func structSchema(of reflect.Type, mode Mode, nested func(reflect.Type) object) object {
	properties, required := object{}, []string{}
	for _, f := range fields(of) {
		property := nested(f.Type)
		if f.isQuoted && mode == Reply && f.Type.Kind() != reflect.Pointer {
			property = object{"type": "string"}
		} else if f.isQuoted {
			property = object{"anyOf": []object{{"type": "string"}, property}}
		}
		if text := f.Tag.Get("doc"); text != "" {
			property["description"] = text
		}
		if f.defaultJSON != "" {
			property["default"] = json.RawMessage(f.defaultJSON)
		}
		properties[f.name] = property
		if mayBeMissing := f.mayBeOmitted() || mode.isArgument() && (f.isOptional() || f.defaultJSON != ""); !mayBeMissing {
			required = append(required, f.name)
		}
	}
	result := object{"type": "object", "properties": properties, "required": required}
	if mode == Argument {
		result["additionalProperties"] = false
	}
	return result
}
