//go:build !wasip1

// Collections in the native tests of the SDK for Go.
package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"stead"
)

func TestATestSetsValuesAndExpectsUpdates(t *testing.T) {
	probe := entityType.Given(t)
	counting := Counting{Keyed{"a"}, "-9223372036854775808"}
	if got := probe.When("count", counting); got.Reply != "none" {
		t.Errorf("got %+v", got)
	}
	probe.Collections["counts"] = map[string]any{"a": int64(math.MaxInt64)}
	update := stead.Effect{Kind: "update-collection", JSON: `{"collection":"counts","key":"a","increment":-9223372036854775808}`}
	if got := probe.When("count", counting); got.Reply != "9223372036854775807" || !slices.Equal(got.Effects, []stead.Effect{update}) {
		t.Errorf("got %+v", got)
	}
	probe.Collections["notes"] = map[string]any{"a": Noted{"x"}}
	if got := probe.When("look-up", Keyed{"a"}).Reply.(Found); got.Flag != nil || got.Note.Text != "x" {
		t.Errorf("got %+v", got)
	}
}

func TestAnEmptyFieldDoesNotMeanTheWholeKey(t *testing.T) {
	got := run(t, func(c stead.Collection) { c.Delete("k", stead.Field("")) })
	if got.Effects[0].JSON != `{"collection":"c","key":"k","field":"","delete":true}` {
		t.Errorf("got %+v", got)
	}
}

func TestGetLeavesItsTargetAloneUnlessTheValueFits(t *testing.T) {
	run(t, func(c stead.Collection) {
		small := int8(7)
		if exists, err := c.Get("missing", &small); exists || err != nil {
			t.Errorf("got %v, %v", exists, err)
		}
		if _, err := c.Get("k", &small); !strings.Contains(fmt.Sprint(err), "the value of c/k") || small != 7 {
			t.Errorf("got %v, %v", small, err)
		}
		if _, err := c.Get("k", small); !strings.Contains(fmt.Sprint(err), "needs a pointer") {
			t.Errorf("got %v", err)
		}
	})
}

func TestMistakesPanicWithAReason(t *testing.T) {
	for reason, mistake := range map[string]func(){
		"while events are applied": func() { entityType.Given(t).When("read-late", stead.None{}) },
		"must be positive":         func() { run(t, func(c stead.Collection) { c.Set("k", 1, stead.TTL(0)) }) },
		"only for":                 func() { run(t, func(c stead.Collection) { c.Delete("k", stead.TTL(1)) }) },
	} {
		t.Run(reason, func(t *testing.T) {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, reason) {
					t.Errorf("got %s", got)
				}
			}()
			mistake()
		})
	}
}

// run runs a command that uses a collection whose key k has the value 300.
func run(t *testing.T, use func(stead.Collection)) stead.Outcome {
	entity := stead.Export("", stead.Command("run", "", func(_ Probe, ctx *stead.Context, none stead.None) (stead.None, error) {
		use(ctx.Collection("c"))
		return none, nil
	})).Given(t)
	entity.Collections["c"] = map[string]any{"k": 300}
	return entity.When("run", stead.None{})
}
