package haventoml

import (
	"fmt"
	"strings"
	"testing"

	"haven/config"
	"haven/test/support/capped"
)

func TestLimits(t *testing.T) {
	// numbered fills nearly a whole file.
	numbered := func(format string) string {
		var text strings.Builder
		for i := 0; text.Len() < config.MaxFileSize-2000; i++ {
			fmt.Fprintf(&text, format, i)
		}
		return text.String()
	}
	const (
		deep    = "haven.toml:1: tables and lists are nested more than 16 deep"
		tooMany = "more than 200 such messages"
		nodes   = "cluster = 'office'\n[nodes]\nn1 = ['10.0.0.11']\n"
	)
	for name, c := range map[string]struct{ text, want string }{
		"inline tables":   {"a=" + strings.Repeat("{a=", 200_000) + "1" + strings.Repeat("}", 200_000), deep},
		"lists":           {"a=" + strings.Repeat("[", 1_000_000), deep},
		"a dotted key":    {strings.Repeat("a.", 500_000), deep},
		"a header":        {"[" + strings.Repeat("a.", 500_000) + "a]", deep},
		"all together":    {"a.a.a.a.a.a={a.a.a.a.a.a=[[{a.a.a=1}]]}", deep},
		"a long key":      {"\n[" + strings.Repeat("a", 1001) + "]\n" + numbered("a%d=1\n"), "haven.toml:2: a key is longer than 1000 bytes"},
		"members":         {"a=[" + strings.Repeat("1,", 500_000) + "]", "more than 200000 keys and members"},
		"nodes":           {nodes + numbered("a%d=[]\n"), "nodes; the maximum is 1000"},
		"groups":          {nodes + "[groups]\n" + numbered("a%d='n1 a'\n"), "only up to 4000 groups"},
		"unknown keys":    {numbered("a%d=1\n"), tooMany},
		"unknown tables":  {numbered("[a%d.b]\n"), tooMany},
		"duplicate keys":  {strings.Repeat("a=1\n", 100_000), tooMany},
		"one long line":   {"quorum={" + numbered("a%d=1,") + "}", tooMany},
		"long table name": {"[" + strings.Repeat("a", 990) + "]\n" + numbered("a%d=1\n"), "unknown key"},
		"resources":       {nodes + numbered("[resources.a%d]\n"), tooMany},
		"checks":          {nodes + numbered("[checks.a%d]\n"), tooMany},
		"devices":         {nodes + numbered("[fencing.a%d]\n"), tooMany},
		"directors":       {nodes + numbered("[ipvs.a%d]\n"), tooMany},
		"alerts":          {nodes + numbered("[alerts.a%d]\n"), tooMany},
		"a long group":    {nodes + "[groups]\nweb='n1 " + numbered("a%d ") + "10.0.0.1000'", "10.0.0.1000"},
	} {
		t.Run(name, func(t *testing.T) {
			capped.Run(t, func() {
				l, err := Parse("haven.toml", []byte(c.text))
				if err == nil {
					err = l.Warnings
				}
				if text := err.Error(); !strings.Contains(text, c.want) || len(text) > 200_000 {
					t.Errorf("%d bytes: %.500s", len(text), text)
				}
			})
		})
	}
}
