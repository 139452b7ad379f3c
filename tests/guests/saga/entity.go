// The workflow of src/lib.rs in Go.
package main

import (
	"time"

	"stead"
)

const url = "https://example.com/"

type Order struct {
	Item string `json:"item"`
}

type (
	step     = stead.Step[Order]
	progress = stead.Progress[Order]
)

var _ = stead.ExportWorkflow("",
	step{Name: "approve"},
	step{
		Name: "reserve",
		Do: func(p progress) stead.Action {
			return stead.Message{To: "stock/" + p.Input.Item, Command: "reserve", Body: p.ID}
		},
		Undo:      func(p progress) stead.Action { return stead.Message{To: "stock/" + p.Input.Item, Command: "release"} },
		TimeLimit: 2 * time.Second,
	},
	step{Name: "pause", Do: func(progress) stead.Action { return stead.Wait(time.Second) }},
	step{
		Name: "charge",
		Do: func(p progress) stead.Action {
			return stead.HTTPRequest{Method: "PUT", URL: url, Body: p.Results["reserve"]}
		},
		Undo: func(p progress) stead.Action {
			return stead.HTTPRequest{Method: "DELETE", URL: url, Body: p.Results["reserve"]}
		},
		TimeLimit: 5 * time.Second,
	},
)

func main() {}
