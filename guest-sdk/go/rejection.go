package stead

import "fmt"

// Rejection is a domain error that the caller sees. Nothing is recorded.
type Rejection struct {
	// Status is the HTTP status, from 400 to 499.
	Status uint16 `json:"status"`
	// Code is short and stable, for programs.
	Code string `json:"code"`
	// Message is a sentence for people.
	Message string `json:"message"`
	Details any    `json:"details"`
}

// Reject returns a rejection with a formatted message.
func Reject(status uint16, code, format string, arguments ...any) *Rejection {
	return &Rejection{Status: status, Code: code, Message: fmt.Sprintf(format, arguments...)}
}

// With returns a copy with additional data for programs.
func (r Rejection) With(details any) *Rejection {
	r.Details = details
	return &r
}

func (r *Rejection) Error() string { return r.Code + ": " + r.Message }
