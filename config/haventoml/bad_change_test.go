package haventoml

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"haven/problem"
)

const twoNodesAndWeb = "cluster = \"office\"\n[nodes]\nn1 = [\"10.0.0.1\"]\nn2 = [\"10.0.0.2\"]\n[groups]\nweb = \"n1 10.0.0.100/24 nginx\"\n"

// onlyFix returns the fix of the only error in text, or "" if it is valid.
func onlyFix(t *testing.T, text string) string {
	t.Helper()
	_, err := Parse("haven.toml", []byte(text))
	problems, _ := errors.AsType[problem.List](err)
	if len(problems) > 1 {
		t.Errorf("more than one error:\n%v", err)
	}
	if len(problems) == 0 {
		return ""
	}
	return problems[0].Fix
}

func TestAbsurdTiming(t *testing.T) {
	for line, want := range map[string]string{
		`deadtime = "3m"`:    "",
		`deadtime = "200m"`:  `deadtime = "3m" or less; "200m" means minutes, "200ms" milliseconds`,
		`deadtime = "200s"`:  `deadtime = "3m" or less`,
		`keepalive = "500m"`: `keepalive = "1m" or less; "500m" means minutes, "500ms" milliseconds`,
		`initdead = "15m"`:   "",
		`initdead = "900m"`:  `initdead = "1h" or less; "900m" means minutes, "900ms" milliseconds`,
	} {
		if got := onlyFix(t, line+"\n"+twoNodesAndWeb); got != want {
			t.Errorf("%s: the fix is %q, want %q", line, got, want)
		}
	}
}

func TestBareHaresourcesLine(t *testing.T) {
	for line, want := range map[string]string{
		"n2 10.0.0.101/24 postfix":                `postfix = "n2 10.0.0.101/24 postfix" below [groups]`,
		"n2\tIPaddr::10.0.0.101/24/eth0  # mail":  `vip = "n2 IPaddr::10.0.0.101/24/eth0" below [groups]`,
		"n2 10.0.0.101 \\\n   web":                `web2 = "n2 10.0.0.101 web" below [groups]`,
		"n2 postfix":                              `postfix = "n2 postfix" below [groups]`,
		"mail.example.com 10.0.0.101 postfix\r\n": `postfix = "mail.example.com 10.0.0.101 postfix" below [groups]`,
	} {
		if got := onlyFix(t, twoNodesAndWeb+line); got != want {
			t.Errorf("%s: the fix is %q, want %q", line, got, want)
		}
	}
	for _, line := range []string{"deadtime 30", "mail = n2 10.0.0.101", "half a line"} {
		if got := onlyFix(t, twoNodesAndWeb+line+"\n"); strings.Contains(got, "below [groups]") {
			t.Errorf("%s is taken for a haresources line: %s", line, got)
		}
	}
}

func TestDefaultsOfAResourceCheck(t *testing.T) {
	for _, c := range []struct {
		check  string
		fall   int
		status []string
	}{
		{`{ type = "http" }`, 2, []string{"200-399"}},
		{`{ type = "https", fall = 1, status = 200 }`, 1, []string{"200"}},
		{`{ port = 80 }`, 2, nil},
	} {
		loaded, err := Parse("haven.toml", []byte(twoNodesAndWeb+"[resources.nginx]\ncheck = "+c.check+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		if got := loaded.Cluster.Groups[0].Resources[1].Check; got.Fall != c.fall || !slices.Equal(got.Status, c.status) {
			t.Errorf("%s: fall %d, status %v", c.check, got.Fall, got.Status)
		}
		again, err := Parse("formatted", []byte(Format(&loaded.Cluster)))
		if err != nil || again.Digest != loaded.Digest {
			t.Errorf("%s is not formatted as it was read: %v", c.check, err)
		}
	}
}
