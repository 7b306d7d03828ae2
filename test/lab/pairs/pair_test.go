package pairs

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// pair is a file of testdata.
type pair struct {
	files  map[string]string // by their names in /etc/keepalived
	things []string          // what is looked for on the nodes
	steps  []step
	atBoot bool // webd starts at boot
}

// step is a fault, and where each thing is afterwards.
type step struct {
	node, fault       string
	keepalived, haven []string
	warning           string // announces the difference; empty: there is none
}

var (
	section = regexp.MustCompile(`(?m)^-- (\S+) --\n`)
	choice  = regexp.MustCompile(`\{\{(.*?)\|(.*?)\}\}`)
)

func load(path string) (*pair, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, table, _ := strings.Cut(string(data), "-- faults --\n")
	p := &pair{files: map[string]string{}, atBoot: !strings.Contains(text, "webd does not start at boot")}
	bodies := section.Split(text, -1)
	for i, m := range section.FindAllStringSubmatch(text, -1) {
		p.files[m[1]] = bodies[i+1]
	}
	for row := range strings.Lines(table) {
		if err := p.add(row); err != nil {
			return nil, fmt.Errorf("%s: %q: %w", path, row, err)
		}
	}
	if len(p.steps) == 0 {
		return nil, fmt.Errorf("%s has no faults", path)
	}
	return p, nil
}

// add reads a row of the table.
func (p *pair) add(row string) error {
	cells := strings.Split(row, "|")
	for i := range cells {
		cells[i] = strings.TrimSpace(cells[i])
	}
	node, fault, _ := strings.Cut(cells[0], " ")
	switch n := len(p.things); {
	case strings.HasPrefix(row, "#"):
	case n == 0:
		p.things = cells[1:]
	case cells[0] == "with Haven" && len(cells) == n+2 && cells[n+1] != "" && len(p.steps) > 0:
		last := &p.steps[len(p.steps)-1]
		last.haven, last.warning = cells[1:n+1], cells[n+1]
	case slices.Contains(nodes, node) && faults[fault] != nil && len(cells) == n+1:
		p.steps = append(p.steps, step{node: node, fault: fault, keepalived: cells[1:], haven: cells[1:]})
	default:
		return fmt.Errorf(`want a node, a known fault and %d cells; or "with Haven", as many cells and a warning`, n)
	}
	return nil
}

// etc returns a node's files below /etc. It has a copy of each node's keepalived.conf, for the converter.
func (p *pair) etc(node int) map[string]string {
	on := func(node int, text string) string { return choice.ReplaceAllString(text, fmt.Sprintf("${%d}", node+1)) }
	etc := map[string]string{"init.d/webd": initScript}
	for name, text := range p.files {
		etc["keepalived/"+name] = strings.ReplaceAll(on(node, text), "HAVEN", programs.Haven)
	}
	for i, name := range nodes {
		etc["keepalived/"+name+".conf"] = on(i, p.files["keepalived.conf"])
	}
	return etc
}

// initScript runs the service, which is sleep under another name. While /run/broken exists, it does not start.
const initScript = `#!/bin/sh
runs() { grep -qs webd "/proc/$(cat /run/webd.pid 2>/dev/null)/cmdline"; }
case $1 in
start)
	exec 9>/run/webd.lock; flock 9
	[ ! -e /run/broken ] || exit 1
	runs && exit
	ln -sf /bin/sleep /run/webd
	setsid /run/webd infinity </dev/null >/dev/null 2>&1 9>&- &
	echo $! >/run/webd.pid
	until grep -qsx webd /proc/$!/comm; do sleep 0.02; done
	;;
stop)
	exec 9>/run/webd.lock; flock 9
	while runs; do kill "$(cat /run/webd.pid)"; sleep 0.02; done
	;;
restart) "$0" stop && "$0" start ;;
status) runs && echo running || { echo stopped; exit 3; } ;;
*) exit 2 ;;
esac
`
