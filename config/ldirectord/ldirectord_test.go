package ldirectord

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"haven/checks"
	"haven/config"
	"haven/config/haventoml"
	"haven/internal/process"
	"haven/problem"
	"haven/test/support/golden"
)

// hosts is a resolver that knows some names.
type hosts map[string]string

func (h hosts) Resolve(_ context.Context, name string) ([]netip.Addr, error) {
	var addrs []netip.Addr
	for a := range strings.FieldsSeq(h[name]) {
		addrs = append(addrs, netip.MustParseAddr(a))
	}
	if addrs == nil {
		return nil, fmt.Errorf("lookup %s: no such host", name)
	}
	return addrs, nil
}

var known = hosts{
	"web1": "10.0.0.21", "web2.example.com": "10.0.0.22 2001:db8::22", "two": "10.0.0.32 10.0.0.31",
	"www": "10.0.0.100", "six": "2001:db8::66", "under_score": "10.0.0.23",
	"www.example.com": "192.0.2.80",
}

// TestFiles compares the parsed directors, mistakes and warnings with golden files.
func TestFiles(t *testing.T) {
	for _, name := range []string{"grammar", "directives", "servers", "checks"} {
		t.Run(name, func(t *testing.T) {
			golden.Run(t, "testdata/"+name+".txt", func(t *testing.T, name, input string) string {
				// Placeholders keep trailing whitespace and CR visible in the golden files.
				input = strings.NewReplacer("<CR>", "\r", "<TAB>", "\t", "<BLANK>", " ").Replace(input)
				f, err := Parse("ldirectord.cf", []byte(input), known)
				if err != nil {
					var ps problem.List
					if !errors.As(err, &ps) || len(ps) == 0 {
						t.Fatalf("%T: %v", err, err)
					}
					return "refused\n" + err.Error()
				}
				checkDirectors(t, f)
				return show(f)
			})
		})
	}
}

// show formats a parsed file and its warnings.
func show(f *File) string {
	var b strings.Builder
	fields := func(name string, v any) {
		fmt.Fprintf(&b, "%s", name)
		s := reflect.ValueOf(v)
		for i := range s.NumField() {
			field := s.Type().Field(i)
			if x := s.Field(i); !x.IsZero() && field.IsExported() {
				switch field.Name {
				case "Servers", "Check", "Fallback", "Name", "Line":
					continue
				}
				text := fmt.Sprint(x.Interface())
				if s, ok := x.Interface().(string); ok && field.Name != "Forward" {
					text = fmt.Sprintf("%q", s)
				}
				fmt.Fprintf(&b, " %s=%s", field.Name, text)
			}
		}
		b.WriteByte('\n')
	}
	if f.Autoreload || f.Callback != nil || f.MaintenanceDir != "" {
		fmt.Fprintf(&b, "file autoreload=%t callback=%q maintenancedir=%q\n", f.Autoreload, f.Callback, f.MaintenanceDir)
	}
	for _, d := range f.Directors {
		fields(fmt.Sprintf("%s (line %d)", d.Name, d.Line), d)
		fields("  check "+string(d.Check.Type), clear(d.Check))
		for _, s := range d.Servers {
			fields("  server", s)
			if s.Check != nil {
				fields("    check "+string(s.Check.Type), clear(*s.Check))
			}
		}
		if d.Fallback != nil {
			fields("  fallback", *d.Fallback)
		}
		if m, ok := f.Mails[d.Name]; ok {
			fields("  mail", m)
		}
	}
	if len(f.Warnings) > 0 {
		b.WriteString(f.Warnings.Error() + "\n")
	}
	return b.String()
}

func clear(c config.HealthCheck) config.HealthCheck {
	c.Type = ""
	return c
}

// noPrograms is never called: the tests prepare checks but do not run them.
type noPrograms struct{ process.Runner }

// checkDirectors validates the directors with the rules for haven.toml.
func checkDirectors(t *testing.T, f *File) {
	t.Helper()
	for i, d := range f.Directors {
		if d.Name == "" || d.Name != d.Virtual[0].Text() || slices.ContainsFunc(f.Directors[:i], func(e config.Director) bool { return e.Name == d.Name }) {
			t.Errorf("the name %q of director %d does not match its service or is not unique", d.Name, i)
		}
	}
	for _, d := range f.Directors {
		for _, s := range d.Servers {
			at := s.Address
			if at.Port() == 0 {
				at = netip.AddrPortFrom(at.Addr(), d.Virtual[0].Address.Port())
			}
			target := checks.Target{Server: at, Check: d.CheckOf(s)}
			if target.Check.Type == config.CheckExec {
				target.Virtual = d.Virtual[0]
			}
			if _, err := checks.Prepare(target, checks.Options{Programs: noPrograms{}}); err != nil {
				t.Errorf("%s, server %s: cannot prepare the check: %v", d.Name, s, err)
			}
		}
	}
	c := config.Cluster{
		Name: "fuzz", Profile: "normal", Keepalive: time.Second, Deadtime: 30 * time.Second, Warntime: 10 * time.Second, Initdead: time.Minute, Port: 694,
		Nodes:   []config.Node{{Name: "n1", Addresses: []string{"100::1"}, Votes: 1}},
		TwoNode: config.Takeover, BootAlone: config.BootTakeover,
		Directors: slices.Clone(f.Directors),
	}
	for i := range c.Directors { // a name in haven.toml has no colons
		c.Directors[i].Name = fmt.Sprintf("d%d", i)
	}
	mistakes, _ := haventoml.Validate(&c, config.Nowhere)
	for _, m := range mistakes {
		if strings.Contains(m.Headline, "is one of its virtual IPs") {
			continue // the kernel treats this server as the local node, as ldirectord did
		}
		if strings.Contains(m.Headline, "director \"d") || strings.Contains(m.Headline, "server") || strings.Contains(m.Headline, "virtual") {
			t.Errorf("%s; %s", m.Headline, m.Fix)
		}
	}
}

func parse(t testing.TB, text string) *File {
	t.Helper()
	f, err := Parse("ldirectord.cf", []byte(text), known)
	if err != nil {
		t.Fatalf("%s\n%v", text, err)
	}
	return f
}

var addresses = cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{})

// indented is the result of parsing published.cf with its indentation restored.
var indented = []config.Director{{
	Name: "172.16.3.76:80", Virtual: []config.Virtual{{Protocol: "tcp", Address: netip.MustParseAddrPort("172.16.3.76:80")}},
	Scheduler: "rr", Quiescent: true, Quorum: 1,
	Servers: []config.RealServer{
		{Address: netip.MustParseAddrPort("172.16.3.73:80"), Forward: config.ForwardRoute, Weight: 1},
		{Address: netip.MustParseAddrPort("172.16.3.235:80"), Forward: config.ForwardRoute, Weight: 1},
	},
	Check: config.HealthCheck{
		Type: config.CheckHTTP, Interval: time.Second, Timeout: 3 * time.Second, Fall: 1, Rise: 1, Path: "/test.html",
		Method: "GET", Redirects: true, Expect: "Test Page",
	},
	Line: 6,
}}

// TestPublished parses the file of a real pair exactly as a web page published it, without
// indentation. The example in etc/examples is that file, corrected.
func TestPublished(t *testing.T) {
	text, err := os.ReadFile("testdata/published.cf")
	if err != nil {
		t.Fatal(err)
	}
	_, err = Parse("ldirectord.cf", text, nil)
	var ps problem.List
	if !errors.As(err, &ps) || len(ps) != 1 {
		t.Fatalf("%v", err)
	}
	want, err := os.ReadFile("testdata/published.error")
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(want), ps.Error()+"\n"); d != "" {
		t.Error(d)
	}
	example, err := os.ReadFile("../../etc/examples/heartbeat-directors/ldirectord.cf")
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(text), strings.ReplaceAll(string(example), "\n    ", "\n")); d != "" {
		t.Errorf("the example differs by more than its indentation: %s", d)
	}
	f := parse(t, string(example))
	if d := cmp.Diff(indented, f.Directors, addresses); d != "" {
		t.Error(d)
	}
	if !f.Autoreload || len(f.Warnings) != 1 || !strings.Contains(f.Warnings[0].Headline, "logfile") {
		t.Errorf("autoreload %t, warnings:\n%v", f.Autoreload, f.Warnings)
	}
}

// TestLostIndentation: each virtual service is reported once, with or without blank lines between them.
func TestLostIndentation(t *testing.T) {
	const good = `checktimeout=3
quiescent=no
fallback=127.0.0.1:80

virtual=10.0.0.100:80
    real=10.0.0.21:80 gate
    # a word about the second
    real=10.0.0.22:80 gate 2
    fallback=10.0.0.77:80
    checktimeout=5
    service=http
    #request="old.html"
    request="index.html"
    quiescent=yes

# the other one
virtual6=[2001:db8::100]:80
    checktype=connect
    real6=[2001:db8::21]:80 gate
    checkinterval=7
`
	parse(t, good)
	bare := strings.ReplaceAll(good, "\n    ", "\n")
	for name, lost := range map[string]string{
		"blank lines kept": bare, "blank lines gone": strings.ReplaceAll(bare, "\n\n", "\n"),
		"CRLF": strings.ReplaceAll(bare, "\n", "\r\n"),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Parse("ldirectord.cf", []byte(lost), known)
			if err == nil || strings.Count(err.Error(), "have lost their indentation") != 2 {
				t.Errorf("%v", err)
			}
		})
	}
}

// TestFind checks the search path and its order.
func TestFind(t *testing.T) {
	dir := t.TempDir()
	write := func(parts ...string) string {
		path := filepath.Join(append([]string{dir}, parts...)...)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	_, err := Find(dir, "")
	if !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), filepath.Join(dir, "conf", "ldirectord.cf")) {
		t.Errorf("nothing there: %v", err)
	}
	elsewhere := write("elsewhere", "www.cf")
	if got, err := Find(dir, elsewhere); got != elsewhere || err != nil {
		t.Errorf("%s, %v", got, err)
	}
	conf := write("conf", "ldirectord.cf")
	if got, err := Find(dir, ""); got != conf || err != nil {
		t.Errorf("%s, %v", got, err)
	}
	first := write("ldirectord.cf")
	if got, err := Find(dir, "ldirectord.cf"); got != first || err != nil {
		t.Errorf("%s, %v", got, err)
	}
	if _, err := Find(dir, "conf"); err == nil || !strings.Contains(err.Error(), "is not a file") {
		t.Errorf("a directory: %v", err)
	}
	t.Chdir(filepath.Dir(elsewhere))
	if got, err := Find(dir, "www.cf"); got != "www.cf" || err != nil {
		t.Errorf("as a path: %s, %v", got, err)
	}
	if _, err := Load(filepath.Join(dir, "none"), nil); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%v", err)
	}
}

// slow is a resolver that blocks until its context ends.
type slow struct{ asked int }

func (s *slow) Resolve(ctx context.Context, _ string) ([]netip.Addr, error) {
	s.asked++
	<-ctx.Done()
	return nil, ctx.Err()
}

// TestResolver: all lookups share a five-second timeout, and each name is resolved once.
func TestResolver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var text strings.Builder
		text.WriteString("virtual=10.0.0.100:80\n")
		for i := range 50 {
			fmt.Fprintf(&text, "    real=web%d:80 gate\n", i)
		}
		begin, s := time.Now(), &slow{}
		_, err := Parse("ldirectord.cf", []byte(text.String()), s)
		if took := time.Since(begin); took != 5*time.Second || s.asked != 1 {
			t.Errorf("took %s and asked %d times", took, s.asked)
		}
		if err == nil || !strings.Contains(err.Error(), "name resolution timed out after 5s") {
			t.Errorf("%v", err)
		}
	})
	asked := 0
	f, err := Parse("ldirectord.cf",
		[]byte("virtual=WWW:80\n\treal=web1:80 gate\n\tchecktype=ping\nvirtual=www:81\n\treal=web1:81 gate\n\tchecktype=ping\n"), counted{known, &asked})
	if err != nil || asked != 2 || len(f.Directors) != 2 {
		t.Errorf("asked %d times, %v", asked, err)
	}
}

type counted struct {
	hosts
	asked *int
}

func (c counted) Resolve(ctx context.Context, name string) ([]netip.Addr, error) {
	*c.asked++
	return c.hosts.Resolve(ctx, name)
}

// TestBounds covers the size limits of a file and of its error message.
func TestBounds(t *testing.T) {
	repeat := func(n int, f func(i int) string) string {
		var b strings.Builder
		for i := range n {
			b.WriteString(f(i))
		}
		return b.String()
	}
	for _, c := range []struct{ name, text, want string }{
		{"size", strings.Repeat("#", config.MaxFileSize+1), "the file has 1048577 bytes"},
		{"line", "#" + strings.Repeat("x", maxLine) + "\nvirtual=1:80", "ldirectord.cf:1: the line is longer than 8192 bytes"},
		{"mistakes", strings.Repeat("x=1\n", 5000), "more than 200 errors; the rest of the file is not checked"},
		{"range", "virtual=10.0.0.100:80\n\treal=10.0.0.0->10.0.255.255:80 gate\n", "has 65536 servers; a virtual service has at most 1024"},
		{"servers", "virtual=10.0.0.100:80\n" + repeat(3, func(i int) string { return fmt.Sprintf("\treal=10.%d.0.0->10.%d.1.255:80 gate\n", i, i) }),
			"has more than 1024 servers"},
		{"all servers", repeat(40, func(i int) string {
			return fmt.Sprintf("virtual=10.0.0.100:%d\n\treal=10.0.4.0->10.0.7.255:80 masq\n", i+1)
		}), "the file has more than 16384 servers"},
		{"virtuals", repeat(5000, func(i int) string { return fmt.Sprintf("virtual=10.0.0.100:%d\n", i+1) }), "more than 4096 virtual services in one file"},
		{"pattern", "virtual=10.0.0.100:80\n\treceive=\"" + strings.Repeat("(x|y)", 1000) + "\"\n\treal=10.0.0.1:80 gate\n", "it is longer than 4096 bytes"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := Parse("ldirectord.cf", []byte(c.text), known)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("%.3000v", err)
			}
			if n := len(err.Error()); n > 200_000 {
				t.Errorf("the message has %d bytes", n)
			}
		})
	}
}

// TestSecrets: errors and warnings never quote a password.
func TestSecrets(t *testing.T) {
	const text = "virtual=10.0.0.100:80\nreal=10.0.0.21:80 gate\npasswd=\"not-for-the-terminal\"\n" +
		"    secret = not-for-the-terminal \"\n\tpasswd=not-for-the-terminal\x01\n passwd not-for-the-terminal\n" +
		"passwd  not-for-the-terminal\npaswd not-for-the-terminal\n#passwd=\"not-for-the-terminal\"\n"
	_, err := Parse("ldirectord.cf", []byte(text), known)
	if err == nil || strings.Contains(err.Error(), "not-for-the-terminal") {
		t.Errorf("%v", err)
	}
	f := parse(t, "virtual=10.0.0.100:80\n  real=10.0.0.21:80 gate\n  passwd=not-for-the-terminal\n")
	if s := f.Warnings.Error(); !strings.Contains(s, "passwd has no effect") || strings.Contains(s, "not-for-the-terminal") {
		t.Error(s)
	}
}

// TestMaintenance: which files put which servers out of service.
func TestMaintenance(t *testing.T) {
	f := parse(t, "maintenancedir=/etc/ha.d/maintenance\nvirtual=10.0.0.100:80\n real=web2.example.com:8080 masq\n"+
		" real=10.0.0.25 gate\nvirtual6=[2001:db8::1]:80\n real6=[2001:db8::25]:80 gate\n")
	for _, c := range []struct {
		file string
		want string
	}{
		{"10.0.0.22", "10.0.0.22:8080"}, {"10.0.0.22:8080", "10.0.0.22:8080"}, {"10.0.0.22:80", ""},
		{"WEB2.example.com", "10.0.0.22:8080"}, {"web2", "10.0.0.22:8080"},
		{"web2:8080", "10.0.0.22:8080"}, {"web2:80", ""}, {"web2.example.com:8080", "10.0.0.22:8080"},
		{"web", ""}, {"10.0.0.25:80", "10.0.0.25"}, {"10.0.0.2", ""},
		{"2001:db8::25", "[2001:db8::25]:80"}, {"[2001:db8::25]:80", "[2001:db8::25]:80"},
		{"[2001:db8::25]", "[2001:db8::25]:80"}, {"2001:db8::26", ""}, {"", ""}, {".", ""}, {"web2:", ""},
	} {
		var got []string
		for _, d := range f.Directors {
			for _, s := range d.Servers {
				if f.InMaintenance(d, s, []string{"unrelated", c.file}) {
					got = append(got, s.String())
				}
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%q: %v, want %q", c.file, got, c.want)
		}
	}
}

// TestPattern checks the translation of Perl regular expressions to RE2. matches and misses
// are sample server responses.
func TestPattern(t *testing.T) {
	for _, c := range []struct {
		perl, expect, match string
		lines               bool
		matches, misses     []string
	}{
		{perl: "Test Page", expect: "Test Page"},
		{perl: "200 OK.", match: "200 OK."},
		{perl: "OK$", match: `OK(?:\n?\z)`, matches: []string{"OK", "it is OK\n"}, misses: []string{"OK\n\n", "OK then"}},
		{perl: `^OK$`, lines: true, match: `(?m)^OK$`, matches: []string{"x\nOK\ny"}, misses: []string{"x OK"}},
		{perl: `(?m)^OK$`, match: `(?m)^OK$`, matches: []string{"x\nOK\ny"}},
		{perl: `\$5`, match: `\$5`, matches: []string{"$5"}},
		{perl: `[$]`, match: `[$]`, matches: []string{"$"}, misses: []string{"x"}},
		{perl: `[]a]b`, match: `[]a]b`, matches: []string{"]b", "ab"}, misses: []string{"b"}},
		{perl: `[^]a]b`, match: `[^]a]b`, matches: []string{"xb"}, misses: []string{"]b"}},
		{perl: `[[:alpha:]$]+1`, match: `[[:alpha:]$]+1`, matches: []string{"a$1"}, misses: []string{"1"}},
		{perl: `[a\-z]1`, match: `[a\-z]1`, matches: []string{"-1"}, misses: []string{"b1"}},
		{perl: `x\Z`, match: `x(?:\n?\z)`, matches: []string{"x\n"}, misses: []string{"xy"}},
		{perl: `\Q1.0$\E.`, match: `\Q1.0$\E.`, matches: []string{"1.0$x"}, misses: []string{"1x0$x"}},
		{perl: `(?<x>a)(?:c)(?i:D)`, match: `(?<x>a)(?:c)(?i:D)`, matches: []string{"acd"}},
		{perl: `say \"hi\"`, match: `say \"hi\"`, matches: []string{`say "hi"`}},
		{perl: `a\+\+`, match: `a\+\+`, matches: []string{"a++"}},
	} {
		expect, match, err := translatePattern(c.perl, c.lines)
		if err != nil || expect != c.expect || match != c.match {
			t.Errorf("%s: %q, %q, %v", c.perl, expect, match, err)
			continue
		}
		for _, text := range c.matches {
			if !compiled(match).MatchString(text) {
				t.Errorf("%s does not match %q", c.perl, text)
			}
		}
		for _, text := range c.misses {
			if compiled(match).MatchString(text) {
				t.Errorf("%s matches %q", c.perl, text)
			}
		}
	}
	for _, perl := range []string{
		`(?=a)`, `(?!a)`, `(?<=a)`, `(?<!a)b`, `(?>a)`, `(a)\1`, `(?<x>a)\k<x>`, `(a)\g1`, `a++`, `a*+`, `a?+`,
		`a{2}+`, `(?|a|b)`, `(?R)`, `(?1)`, `(?(1)a|b)`, `(*FAIL)`, `(?{1})`, `\Kx`, `\X+`, `(a`, `a)`, `[a`, `*`,
		`a{1001}`, `x\`, `(?#open`, `(?x) a b`, `\bfoo\b\1`, `a\hb`, `a\R`,
	} {
		if _, match, err := translatePattern(perl, false); err == nil {
			t.Errorf("%s is treated as %s", perl, match)
		}
	}
}

func compiled(s string) *regexp.Regexp { return regexp.MustCompile(s) }

// FuzzParse: Parse never panics, every problem has a valid position, and a file without
// mistakes yields valid directors.
func FuzzParse(f *testing.F) {
	published, err := os.ReadFile("testdata/published.cf")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(string(published))
	f.Add("virtual =\b\nreal")
	for _, name := range []string{"grammar", "directives", "servers", "checks"} {
		text, err := os.ReadFile("testdata/" + name + ".txt")
		if err != nil {
			f.Fatal(err)
		}
		for c := range strings.SplitSeq(string(text), "\n=== ") {
			_, body, _ := strings.Cut(c, "\n")
			input, _, _ := strings.Cut(body, "\n---\n")
			f.Add(input)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		file, err := Parse("ldirectord.cf", []byte(text), known)
		lines := strings.Count(text, "\n") + 1
		var problems problem.List
		if err != nil && (!errors.As(err, &problems) || len(problems) == 0 || file != nil) {
			t.Fatalf("%T %v", err, err)
		}
		if file != nil {
			problems = append(problems, file.Warnings...)
		}
		for _, p := range problems {
			if p.Headline == "" || p.File == "" || p.Line > lines || p.Column > len(p.Excerpt)+1 ||
				p.Line == 0 && p.Headline != "the file has no virtual service" {
				t.Fatalf("%+v", p)
			}
			if strings.ContainsFunc(p.String(), func(c rune) bool { return c < ' ' && c != '\n' && c != '\t' }) {
				t.Fatalf("control characters in %q", p.String())
			}
		}
		if file == nil {
			return
		}
		checkDirectors(t, file)
		again, err := Parse("ldirectord.cf", []byte(text), known)
		if err != nil || !cmp.Equal(file, again, cmp.AllowUnexported(File{}), addresses) {
			t.Fatalf("a second Parse gives a different result: %v", err)
		}
	})
}

// TestAlerts checks the mail recipients and settings of each virtual service.
func TestAlerts(t *testing.T) {
	f := parse(t, "emailalert=ops@example.org\nsmtp=mail.example.org\nvirtual=10.0.0.100:80\n"+
		" real=10.0.0.21:80 gate\nvirtual=10.0.0.100:81\n real=10.0.0.21:81 gate\n emailalert=www@example.org\n"+
		" emailalertfreq=60\nvirtual=10.0.0.100:82\n real=10.0.0.21:82 gate\n emailalertstatus=stopping\n")
	var got []string
	for _, a := range f.Alerts("www.cf/") {
		got = append(got, fmt.Sprintf("%s %s %q %s %s", a.Name, a.Director, a.Email, a.SMTP, a.Repeat))
	}
	want := []string{
		`www.cf/10.0.0.100:80 www.cf/10.0.0.100:80 ["ops@example.org"] mail.example.org:25 0s`,
		`www.cf/10.0.0.100:81 www.cf/10.0.0.100:81 ["www@example.org"] mail.example.org:25 1m0s`,
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}
