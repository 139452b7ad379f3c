package codec

import (
	"encoding/json"
	"reflect"
	"slices"
)

type object = map[string]any

// Schema returns the JSON Schema of a type. Where the type refers to itself, the schema allows any value.
func Schema(of reflect.Type, isArgument bool) []byte {
	return Encode(schema(of, isArgument, nil))
}

func schema(of reflect.Type, isArgument bool, outer []reflect.Type) object {
	nested := func(inner reflect.Type) object { return schema(inner, isArgument, append(outer, of)) }
	switch zero, kind := reflect.Zero(of), of.Kind(); {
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
		return structSchema(of, isArgument, nested)
	}
	panic(of.String() + " has no JSON form")
}

func structSchema(of reflect.Type, isArgument bool, nested func(reflect.Type) object) object {
	properties, required := object{}, []string{}
	for _, f := range fields(of) {
		property := nested(f.Type)
		if text := f.Tag.Get("doc"); text != "" {
			property["description"] = text
		}
		if f.defaultJSON != "" {
			property["default"] = json.RawMessage(f.defaultJSON)
		}
		properties[f.name] = property
		if mayBeMissing := f.omitsZero || isArgument && (f.isOptional() || f.defaultJSON != ""); !mayBeMissing {
			required = append(required, f.name)
		}
	}
	result := object{"type": "object", "properties": properties, "required": required}
	if isArgument {
		result["additionalProperties"] = false
	}
	return result
}
