package peers

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"haven/cluster/api"
	"haven/membership/published"
	"haven/membership/rpc"
)

type order struct {
	Group string `json:"group"`
}

// echo calls a method whose handler returns its argument, and checks the texts that travel.
func echo[T any](t *testing.T, value T, encoded string) {
	t.Helper()
	const m = "echo"
	handlers := map[string]rpc.Handler{}
	Method[T, T](m).Serve(handlers, func(_ context.Context, r Request[T]) (T, error) { return r.Arg, nil })
	send := func(ctx context.Context, _, method, arg string) (rpc.Reply, error) {
		reply := handlers[method](ctx, rpc.Request{Arg: arg})
		if arg != encoded || reply != (rpc.Reply{Text: encoded}) {
			t.Errorf("%#v travels as %q and returns as %+v, want %q", value, arg, reply, encoded)
		}
		return reply, nil
	}
	got, err := Method[T, T](m).Call(t.Context(), send, "n2", value)
	if err != nil || !reflect.DeepEqual(got, value) {
		t.Errorf("%#v returns as %#v, %v", value, got, err)
	}
}

// The daemons of the previous release expect these texts.
func TestEncoding(t *testing.T) {
	echo(t, `say "<no>"`, `say "<no>"`)
	echo(t, Nothing{}, "")
	echo(t, order{Group: "web"}, `{"group":"web"}`)
	echo(t, map[string]string(nil), "null")
}

func TestRepliesOfHandler(t *testing.T) {
	refusal := &Failure{Code: api.CodeUnsafe, Text: "no"}
	for _, test := range []struct {
		arg  string
		err  error
		want rpc.Reply
	}{
		{"{}", errors.New("no"), rpc.Reply{Code: int(api.CodeError), Text: "no"}},
		{"{}", refusal, rpc.Reply{Code: int(api.CodeUnsafe), Text: "no"}},
		{"{}", fmt.Errorf("n3: %w", refusal), rpc.Reply{Code: int(api.CodeError), Text: "n3: no"}},
		{"{", nil, rpc.Reply{Code: int(api.CodeUsage), Text: "cannot decode the request: unexpected end of JSON input"}},
	} {
		var handle Handler[order, string] = func(context.Context, Request[order]) (string, error) { return "done", test.err }
		if got := handle.reply(t.Context(), rpc.Request{Arg: test.arg}); got != test.want {
			t.Errorf("%q and %v: got %+v, want %+v", test.arg, test.err, got, test.want)
		}
	}
}

func TestErrorsOfCall(t *testing.T) {
	const m Method[Nothing, order] = "order"
	for _, test := range []struct {
		reply rpc.Reply
		lost  error
		want  error
	}{
		{reply: rpc.Reply{Text: "{}"}},
		{reply: rpc.Reply{Code: int(api.CodeUnsafe), Text: "{}"}, want: &Failure{Code: api.CodeUnsafe, Text: "{}"}},
		{want: &Failure{Code: api.CodeError, Text: "cannot decode the response of n2: unexpected end of JSON input"}},
		{lost: context.DeadlineExceeded, want: context.DeadlineExceeded},
	} {
		send := func(context.Context, string, string, string) (rpc.Reply, error) { return test.reply, test.lost }
		_, err := m.Call(t.Context(), send, "n2", Nothing{})
		if !reflect.DeepEqual(err, test.want) || IsUnanswered(err) != (test.lost != nil) {
			t.Errorf("%+v: got %v, unanswered: %t", test, err, IsUnanswered(err))
		}
	}
}

// n2 does not know the method, n3 is offline, and n4 is not asked.
func TestCallAll(t *testing.T) {
	const m Method[string, string] = "greet"
	state := published.New("n1")
	state.SetStatus(&api.Status{Nodes: []api.NodeStatus{
		{Name: "n1"}, {Name: "n2", State: api.NodeOnline}, {Name: "n3"}, {Name: "n4", State: api.NodeOnline},
	}})
	client := &Client{Node: "n1", Published: state.State}
	other := rpc.New(rpc.Options{Send: func(_ string, packet []byte) { client.Endpoint.Receive("n2", true, packet) }})
	client.Endpoint = rpc.New(rpc.Options{Send: func(to string, packet []byte) {
		if to != "n2" {
			t.Errorf("%s was called", to)
		}
		other.Receive("n1", true, packet)
	}})

	request := func(n api.NodeStatus) (string, bool) { return n.Name, n.Name != "n4" }
	local := func(_ context.Context, r Request[string]) (string, error) { return "hello " + r.Arg, nil }
	answers := client.CallAll(t.Context(), m, request, local)
	if len(answers) != 2 || answers["n1"] != (Answer[string]{Result: "hello n1"}) || answers["n2"].Err == nil {
		t.Errorf("the answers are %+v", answers)
	}
}
