package codec

import (
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"
)

type (
	Base struct {
		ID   int    `json:"id"`
		Name string `json:"name"`
	}
	embedding struct {
		*Base
		Note string `json:"note"`
	}
	hiding struct {
		Base
		Name string `json:"name"`
	}
	quoted struct {
		ID   int64   `json:"id,string"`
		Flag *bool   `json:"flag,string"`
		Text string  `json:"text,string"`
		Dash float64 `json:"-,"`
	}
	omitting struct {
		Items  []int          `json:"items,omitempty"`
		Labels map[string]int `json:"labels,omitempty"`
		Base   Base           `json:"base,omitempty"`
		At     time.Time      `json:"at,omitzero"`
	}
	// cents has methods on its pointer.
	cents int
	// shouted can only be read by a method.
	shouted string
)

func (c *cents) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, "%d.%02d", *c/100, *c%100), nil
}

func (c *cents) UnmarshalJSON(text []byte) error {
	amount, err := strconv.ParseFloat(string(text), 64)
	*c = cents(amount*100 + 0.5)
	return err
}

func (s *shouted) UnmarshalText(text []byte) error {
	*s = shouted(strings.ToUpper(string(text)))
	return nil
}

// check decodes and encodes JSON. An empty result stands for a mismatch.
func check[T any](t *testing.T, mode Mode, text, expected string) {
	t.Helper()
	var value T
	mismatch := Decode([]byte(text), reflect.ValueOf(&value).Elem(), mode)
	if found := string(Encode(value)); (mismatch != nil) != (expected == "") || mismatch == nil && found != expected {
		t.Errorf("%s: expected %s, found %s and the mismatch %v", text, expected, found, mismatch)
	}
}

func TestValuesAreWrittenAsByEncodingJSON(t *testing.T) {
	yes, price := true, cents(1999)
	for _, value := range []any{
		json.Number("19.990"), json.Number(""), new(big.Int).Lsh(big.NewInt(1), 100), &price,
		hiding{Base{1, "b"}, "a"}, embedding{Note: "a"}, embedding{&Base{ID: 1}, "a"}, quoted{ID: 1 << 60}, quoted{1, &yes, "a", 2},
		omitting{Items: []int{}, Labels: map[string]int{}, At: time.Time{}.In(time.FixedZone("", 0))},
	} {
		expected, _ := json.Marshal(value)
		for _, mode := range []Mode{Argument, Event, Snapshot} {
			read := reflect.New(reflect.TypeOf(value)).Elem()
			mismatch := Decode(Encode(value), read, mode)
			if found := Encode(read.Interface()); mismatch != nil || string(found) != string(expected) {
				t.Errorf("expected %s, found %s and the mismatch %v", expected, found, mismatch)
			}
		}
	}
}

func TestNumbersKeepTheirDigits(t *testing.T) {
	check[json.Number](t, Argument, `"19.99"`, `19.99`)
	check[json.Number](t, Argument, `"NaN"`, ``)
	check[json.Number](t, Argument, `null`, ``)
	check[uint64](t, Argument, `1.8446744073709551615e19`, `18446744073709551615`)
	check[uint64](t, Argument, `1.8446744073709551616e19`, ``)
	check[int64](t, Argument, `-9007199254740993.0`, `-9007199254740993`)
	check[int64](t, Argument, `1.00000000000000000001`, ``)
	check[quoted](t, Argument, `{"id":"1.5","text":"","-":0}`, ``)
}

func TestEventsWithoutConventionsKeepTheirMeaning(t *testing.T) {
	check[quoted](t, Event, `{"id":7,"flag":true,"text":"1","-":0}`, `{"id":"7","flag":"true","text":"\"1\"","-":0}`)
	check[embedding](t, Event, `{"Base":{"id":1,"name":"b"},"note":"a"}`, `{"id":1,"name":"b","note":"a"}`)
	check[embedding](t, Event, `{"Base":null,"note":"a"}`, `{"note":"a"}`)
	check[cents](t, Event, `1999`, `19.99`)
	check[cents](t, Argument, `1999`, `1999.00`)
	check[shouted](t, Event, `"a"`, `"a"`)
	check[shouted](t, Argument, `"a"`, `"A"`)
}

func TestOmittedMapIsRestoredAsAnEmptyMap(t *testing.T) {
	var restored []omitting
	if mismatch := Decode([]byte(`[{}]`), reflect.ValueOf(&restored).Elem(), Snapshot); mismatch != nil || restored[0].Labels == nil {
		t.Errorf("found %v and the mismatch %v", restored, mismatch)
	}
}

func TestSchemasDescribeWhatIsWritten(t *testing.T) {
	for expected, found := range map[string][]byte{
		`{"type":"number"}`:      Schema(reflect.TypeFor[json.Number](), Event),
		`"id":{"type":"string"}`: Schema(reflect.TypeFor[quoted](), Reply),
		`"required":["note"]`:    Schema(reflect.TypeFor[embedding](), Reply),
		`{"anyOf":[{},`:          Schema(reflect.TypeFor[*big.Int](), Reply),
	} {
		if !strings.Contains(string(found), expected) {
			t.Errorf("expected %s in %s", expected, found)
		}
	}
}
