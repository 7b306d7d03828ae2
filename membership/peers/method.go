package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"haven/cluster/api"
	"haven/membership/rpc"
)

// Method is the name of a call between daemons, with the types of its argument and its result. The package that handles
// a method declares it, because that package has the types.
//
// A string travels as it is, Nothing as an empty text, and any other value as JSON.
type Method[Arg, Result any] string

// Nothing is the argument or the result of a method that has none.
type Nothing struct{}

// Request is what a Handler gets.
type Request[Arg any] struct {
	From      string // the calling node
	Untrusted bool   // see rpc.Request
	Arg       Arg
}

// Handler carries out a method, in a goroutine of its own for each request. The caller gets its error as a *Failure,
// with api.CodeError unless the error is a *Failure already.
type Handler[Arg, Result any] func(context.Context, Request[Arg]) (Result, error)

// Transport sends an encoded request, and returns the reply. Client.Call is one.
type Transport func(ctx context.Context, to, method, arg string) (rpc.Reply, error)

// Failure is the error of a call to which the node has replied, but with no result.
type Failure struct {
	Code api.Code
	Text string
}

// Error returns Text.
func (f *Failure) Error() string { return f.Text }

// IsUnanswered reports whether a call has ended without a reply. The request may have been carried out or not.
func IsUnanswered(err error) bool {
	_, hasReplied := errors.AsType[*Failure](err)
	return err != nil && !hasReplied
}

// Call calls the method on a node. The error is a *Failure, or that of the transport.
func (m Method[Arg, Result]) Call(ctx context.Context, send Transport, to string, arg Arg) (Result, error) {
	var none Result
	reply, err := send(ctx, to, string(m), encode(arg))
	if err != nil {
		return none, err
	}
	if code := api.Code(reply.Code); code != api.CodeOK {
		return none, &Failure{Code: code, Text: reply.Text}
	}
	result, err := decode[Result](reply.Text)
	if err != nil {
		return none, &Failure{Code: api.CodeError, Text: fmt.Sprintf("cannot decode the response of %s: %v", to, err)}
	}
	return result, nil
}

// Notify sends a request once, and waits for no reply. send is rpc.Endpoint.Notify.
func (m Method[Arg, Result]) Notify(send func(to, method, arg string), to string, arg Arg) {
	send(to, string(m), encode(arg))
}

// Serve adds the method's handler to those of an rpc.Endpoint.
func (m Method[Arg, Result]) Serve(handlers map[string]rpc.Handler, handle Handler[Arg, Result]) {
	handlers[string(m)] = handle.reply
}

// reply is the rpc.Handler that calls h.
func (h Handler[Arg, Result]) reply(ctx context.Context, r rpc.Request) rpc.Reply {
	arg, err := decode[Arg](r.Arg)
	if err != nil {
		return rpc.Reply{Code: int(api.CodeUsage), Text: "cannot decode the request: " + err.Error()}
	}
	result, err := h(ctx, Request[Arg]{From: r.From, Untrusted: r.Untrusted, Arg: arg})
	if err == nil {
		return rpc.Reply{Code: int(api.CodeOK), Text: encode(result)}
	}
	code := api.CodeError
	failure, hasCode := err.(*Failure) //nolint:errorlint // a wrapped Failure has the code of another call
	if hasCode {
		code = failure.Code
	}
	return rpc.Reply{Code: int(code), Text: err.Error()}
}

func encode(value any) string {
	switch value := value.(type) {
	case string:
		return value
	case Nothing:
		return ""
	}
	return JSON(value)
}

func decode[T any](text string) (value T, err error) {
	switch target := any(&value).(type) {
	case *string:
		*target = text
	case *Nothing:
	default:
		err = json.Unmarshal([]byte(text), target)
	}
	return value, err
}

// JSON returns a value as JSON. It panics for a value that has no such form.
func JSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		panic("havend: requests and replies are always marshallable: " + err.Error())
	}
	return string(b)
}
