package page

import (
	"bufio"
	"encoding/json"
	"flag"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"haven/control/server"
	"haven/test/support/machine"
)

// TestPageInABrowser: the browser applies the style, a healthy cluster fits a laptop's screen, and nothing
// is wider than a phone. For screenshots: go test ./control/page -run InABrowser -artifacts.
func TestPageInABrowser(t *testing.T) {
	machine.Slow(t)
	b := openBrowser(t)
	for _, c := range []struct {
		name, query, scheme string
		story               *story
		width               int
		fits                bool
	}{
		{"healthy", "", "light", goodDay(), 1366, true},
		{"trouble", "", "light", badNight(), 1366, false},
		{"dark", "", "dark", badNight(), 1366, false},
		{"100-groups", "", "light", crowd(100), 1366, false},
		{"databases", "", "light", databases(), 1366, false},
		{"long-names", "", "light", longNames(), 1366, true},
		{"phone-long-names", "", "light", longNames(), 360, false},
		{"phone", "", "light", badNight(), 360, false},
		{"phone-healthy", "", "light", goodDay(), 390, false},
		{"phone-trouble", "", "light", badNight(), 390, false},
		{"phone-moves", "", "dark", goodDay(), 360, false},
		{"phone-databases", "&all", "light", databases(), 360, false},
	} {
		b.resize(c.width)
		b.call("Emulation.setEmulatedMedia", object{"features": []object{{"name": "prefers-color-scheme", "value": c.scheme}}}, nil)
		b.open(New(c.story.source()), c.query)
		want := map[string]string{"light": "rgb(246, 247, 249)", "dark": "rgb(20, 23, 27)"}[c.scheme]
		if got := b.text(`getComputedStyle(document.body).backgroundColor`); got != want {
			t.Errorf("%s: the background is %s", c.name, got)
		}
		wide := b.text(`[...document.querySelectorAll("html, section")].filter(e => e.scrollWidth > e.clientWidth).map(e => e.innerText).join()`)
		if wide != "" {
			t.Errorf("%s: wider than the screen:\n%s", c.name, wide)
		}
		if height := b.text(`"" + document.documentElement.scrollHeight`); c.fits && height != "650" {
			t.Errorf("%s: the page is %s pixels high", c.name, height)
		}
		if words := b.text(brokenWords); words != "" {
			t.Errorf("%s: headings break inside %q", c.name, words)
		}
		b.screenshot(c.name)
	}
	b.checkDetails()
	b.screenshot("phone-details")

	// This one is docs/failover.png.
	b.resize(1366)
	b.open(Public(badNight().source(), http.NotFoundHandler(), func() []string { return nil }), "")
	b.checkDetails()
	b.screenshot("port")

	b.open(New(badNight().source()), "")
	b.checkScreenReader("heading db is DOWN", "table Groups by nodes", "columnheader n1 online", "rowheader web running on n1",
		"cell 10.0.0.100 running nginx running", "region Recent events")
	const warning = `getComputedStyle(document.querySelector(".old")).visibility`
	fresh := b.text(`document.getAnimations().forEach(a => a.currentTime = 15000); ` + warning)
	old := b.text(`document.getAnimations().forEach(a => a.currentTime = 31000); ` + warning)
	if fresh != "hidden" || old != "visible" {
		t.Errorf("the stale-page warning is %s after 15 s, and %s after 31 s", fresh, old)
	}
}

// brokenWords is a script that returns the words of headings that are split over two lines.
const brokenWords = `[...document.querySelectorAll("h1, h2, h3")].flatMap(h => [...h.firstChild.data.matchAll(/\w+/g)].filter(word => {
	const range = new Range();
	range.setStart(h.firstChild, word.index);
	range.setEnd(h.firstChild, word.index + word[0].length);
	return range.getClientRects().length > 1;
})).join()`

// checkDetails opens a group with the keyboard. It must stay open and focused after a refresh.
func (b *browser) checkDetails() {
	b.text(`document.querySelector("#group-web summary").focus();
		window.toggled = new Promise(done => document.querySelector("#group-web").addEventListener("toggle", () => done(""))); ""`)
	b.call("Input.dispatchKeyEvent", object{"type": "keyDown", "key": "Enter", "windowsVirtualKeyCode": 13, "text": "\r"}, nil)
	b.text(`toggled`)
	b.load("Page.reload", object{})
	got := b.text(`[...document.querySelectorAll("details[open]"), document.activeElement.parentNode].map(e => e.id).join()`)
	if got != "group-web,group-web" {
		b.t.Errorf("after a refresh the open and the focused details are %q", got)
	}
}

// screenshot saves the whole page, if the test runs with -artifacts.
func (b *browser) screenshot(name string) {
	if flag.Lookup("test.artifacts").Value.String() != "true" {
		return
	}
	var picture struct{ Data []byte }
	b.call("Page.captureScreenshot", object{"captureBeyondViewport": true}, &picture)
	b.must(os.WriteFile(filepath.Join(b.t.ArtifactDir(), name+".png"), picture.Data, 0o644))
}

func (b *browser) resize(width int) {
	b.call("Emulation.setDeviceMetricsOverride", object{"width": width, "height": 650, "deviceScaleFactor": 1, "mobile": false}, nil)
}

// open shows a page, paused. It is served on a TCP port, as the setting "page" does.
func (b *browser) open(page http.Handler, query string) {
	port := server.NewPort("the page", "GET /{$}", page, slog.New(slog.DiscardHandler))
	b.t.Cleanup(port.Close)
	if port.Configure("127.0.0.1:0"); port.Addr() == nil {
		b.t.Fatal(port.Problem())
	}
	b.load("Page.navigate", object{"url": "http://" + port.Addr().String() + "/?still" + query})
}

// load calls a method that loads a page, and waits for the page.
func (b *browser) load(method string, params object) {
	b.send(method, params)
	for b.next().Method != "Page.loadEventFired" {
	}
	// However slow the machine is, the page does not grow old.
	b.text(`document.getAnimations().forEach(a => a.pause()); ""`)
	// What fits must not depend on the machine's default fonts. These are among the widest.
	b.text(`document.body.style.fontFamily = "DejaVu Sans"; document.querySelectorAll("code").forEach(e => e.style.fontFamily = "DejaVu Sans Mono"); ""`)
}

func (b *browser) checkScreenReader(wants ...string) {
	var tree struct {
		Nodes []struct{ Role, Name struct{ Value string } }
	}
	b.call("Accessibility.getFullAXTree", object{}, &tree)
	var spoken strings.Builder
	for _, n := range tree.Nodes {
		spoken.WriteString(n.Role.Value + " " + n.Name.Value + "\n")
	}
	for _, want := range wants {
		if !strings.Contains(spoken.String(), want) {
			b.t.Errorf("a screen reader does not get %q", want)
		}
	}
}

type object = map[string]any

// browser is a tab of Chromium, controlled by the DevTools protocol over two pipes.
type browser struct {
	t        *testing.T
	to, from *os.File
	messages *bufio.Reader // of from
	tab      string
	sent     int
}

// browserMessage is an answer, or an event.
type browserMessage struct {
	ID            int
	Method        string
	Result, Error json.RawMessage
}

func openBrowser(t *testing.T) *browser {
	machine.Need(t, "chromium")
	b := &browser{t: t}
	cmd := exec.Command("chromium", "--headless", "--disable-gpu", "--disable-quic", "--no-first-run",
		"--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--hide-scrollbars",
		"--remote-debugging-pipe", "--no-startup-window", "--user-data-dir="+t.TempDir())
	if os.Geteuid() == 0 {
		cmd.Args = append(cmd.Args, "--no-sandbox") // it does not start as root otherwise
	}
	in, to, err := os.Pipe()
	b.must(err)
	from, out, err := os.Pipe()
	b.must(err)
	short, err := os.MkdirTemp("/tmp", "") // Chromium's socket there needs a short path
	b.must(err)
	var stderr strings.Builder
	cmd.Stderr, cmd.ExtraFiles, cmd.SysProcAttr = &stderr, []*os.File{in, out}, &syscall.SysProcAttr{Setpgid: true}
	cmd.Env, cmd.WaitDelay = append(os.Environ(), "TMPDIR="+short), 10*time.Second
	b.must(cmd.Start())
	in.Close()
	out.Close()
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		cmd.Wait()
		to.Close()
		from.Close()
		os.RemoveAll(short)
		if t.Failed() {
			t.Log(stderr.String())
		}
	})
	b.to, b.from, b.messages = to, from, bufio.NewReader(from)
	var tab struct{ TargetID, SessionID string }
	b.call("Target.createTarget", object{"url": "about:blank"}, &tab)
	b.call("Target.attachToTarget", object{"targetId": tab.TargetID, "flatten": true}, &tab)
	b.tab = tab.SessionID
	// The blank page's event must not be taken for that of the next one.
	b.text(`new Promise(done => document.readyState == "complete" ? done("") : onload = () => done(""))`)
	b.call("Page.enable", object{}, nil)
	return b
}

func (b *browser) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *browser) send(method string, params object) {
	b.sent++
	m := object{"id": b.sent, "method": method, "params": params}
	if b.tab != "" {
		m["sessionId"] = b.tab
	}
	text, err := json.Marshal(m)
	b.must(err)
	_, err = b.to.Write(append(text, 0))
	b.must(err)
}

func (b *browser) next() (m browserMessage) {
	b.must(b.from.SetReadDeadline(time.Now().Add(3 * time.Minute)))
	text, err := b.messages.ReadBytes(0)
	b.must(err)
	b.must(json.Unmarshal(text[:len(text)-1], &m))
	if m.Error != nil {
		b.t.Fatalf("chromium: %s", text)
	}
	return m
}

func (b *browser) call(method string, params object, result any) {
	b.send(method, params)
	for {
		if m := b.next(); m.ID == b.sent {
			b.must(json.Unmarshal(m.Result, &result))
			return
		}
	}
}

// text evaluates a script that returns a string.
func (b *browser) text(script string) string {
	var got struct{ Result struct{ Type, Value string } }
	b.call("Runtime.evaluate", object{"expression": script, "awaitPromise": true}, &got)
	if got.Result.Type != "string" {
		b.t.Fatalf("%s gives no text", script)
	}
	return got.Result.Value
}
