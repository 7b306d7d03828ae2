package state

import (
	"fmt"

	"haven/cluster/api"
)

func Refuse(code api.Code, format string, a ...any) *api.OrderResult {
	return &api.OrderResult{Code: code, Text: fmt.Sprintf(format, a...)}
}
