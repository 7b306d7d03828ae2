package checks_test

import (
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"haven/checks"
	"haven/config"
	"haven/config/haventoml"
)

// docs/reference/checks.md lists every check type with its default port, and Prepare accepts every
// example.
func TestDocsExamplesAreRight(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../docs/reference/checks.md")
	if err != nil {
		t.Fatal(err)
	}
	documented := map[string]string{} // type: port
	for _, row := range regexp.MustCompile("(?m)^\\| (`[a-z]+`(?:, `[a-z]+`)*) \\|([ 0-9,]*)\\|").FindAllStringSubmatch(string(text), -1) {
		ports := strings.Split(row[2], ",")
		for i, name := range strings.Split(row[1], ", ") {
			documented[strings.Trim(name, "`")] = strings.TrimSpace(ports[min(i, len(ports)-1)])
		}
	}
	for _, kind := range config.CheckTypes {
		port := ""
		if p := kind.Port(); p != 0 {
			port = strconv.Itoa(int(p))
		}
		if got, ok := documented[string(kind)]; !ok || got != port {
			t.Errorf("the port of %s is %q; its row (%v) has %q", kind, port, ok, got)
		}
	}
	block := regexp.MustCompile("(?ms)^```toml\n(.*?)^```$").FindSubmatch(text)
	if block == nil {
		t.Fatal("there is no example of a director")
	}
	files := []string{string(block[1])}
	const director = "[groups]\nw = \"n1 10.0.0.100/24 ipvs::www\"\n[ipvs.www]\nvirtual = \"10.0.0.100:80\"\nservers = [\"10.0.0.21:80\"]\n"
	for _, m := range regexp.MustCompile("`(check = [^`]*)` \\|").FindAllSubmatch(text, -1) {
		files = append(files, director+string(m[1])+"\n")
	}
	if len(files) < 20 {
		t.Errorf("%d examples", len(files))
	}
	for _, f := range files {
		l, err := haventoml.Parse("haven.toml", []byte("cluster = \"c\"\n[nodes]\nn1 = [\"10.0.0.11\"]\n"+f))
		if err != nil || len(l.Warnings) > 0 {
			t.Errorf("%s\n%v", f, err)
			continue
		}
		d := l.Cluster.Directors[0]
		for _, s := range d.Servers {
			_, err := checks.Prepare(checks.Target{Server: netip.MustParseAddrPort("10.0.0.21:80"), Check: d.CheckOf(s)}, checks.Options{})
			if err != nil && !strings.Contains(err.Error(), "this check has no runner for programs") {
				t.Errorf("%s\n%v", f, err)
			}
		}
	}
}
