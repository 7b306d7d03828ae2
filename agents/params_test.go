package agents_test

import (
	"maps"
	"testing"

	"haven/agents"
	"haven/config"
)

func TestParams(t *testing.T) {
	params := agents.Params{{Name: "disk"}, {Name: "mode", Default: "auto"}, {Name: "wait", Default: "5s"}}
	for _, c := range []struct {
		r    config.Resource
		want map[string]string
	}{
		{config.Resource{}, map[string]string{"disk": "", "mode": "auto", "wait": "5s"}},
		{config.Resource{Args: []string{"a", "b", "c", "d"}}, map[string]string{"disk": "a", "mode": "b", "wait": "c"}},
		{
			config.Resource{Args: []string{"a"}, Params: map[string]string{"disk": "b", "wait": ""}},
			map[string]string{"disk": "b", "mode": "auto", "wait": ""},
		},
	} {
		if got := params.Bind(c.r); !maps.Equal(got, c.want) {
			t.Errorf("%q %q: got %q, want %q", c.r.Args, c.r.Params, got, c.want)
		}
	}

	if name, found := params.Unknown(map[string]string{"disk": "", "size": "", "label": ""}); name != "label" || !found {
		t.Errorf("the first unknown name is %q", name)
	}
}
