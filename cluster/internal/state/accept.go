package state

import (
	"fmt"

	"haven/cluster/api"
)

// Refuse returns the result of a refused order, with a text in the manner of fmt.Sprintf.
func Refuse(code api.Code, format string, a ...any) *api.OrderResult {
	return &api.OrderResult{Code: code, Text: fmt.Sprintf(format, a...)}
}
