package heartbeat

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"haven/config"
	"haven/problem"
)

// haresources is the parsed file of that name.
type haresources struct {
	reader
	groups []config.Group
	places map[string]problem.Place // by the first resource of a line, and of "resource NAME"
}

// logicalLine is one line after joining, and the physical lines it came from.
type logicalLine struct {
	text   string
	words  []string // the node and its resources
	places []problem.Place

	// Only in the merged lines of a node, which can have thousands of words:
	placeOfWord map[string]problem.Place
	addresses   map[string]bool // the virtual IPs among the words
}

// parseHaresources reads the text of haresources. It never panics, whatever the text.
//
// A line is a node and its resources in start order. # starts a comment on each physical line, in
// continued lines too (Heartbeat forgot those). A line that ends in \ continues on the next,
// joined without a space. The node is lower-cased, resources are not.
//
// The lines of a node are one group, named by its first resource: Heartbeat starts them one after
// the other, and they always move together.
func parseHaresources(file, text string, nodes []config.Node, partial bool) *haresources {
	rs := &haresources{file: file, text: text, partial: partial, places: map[string]problem.Place{}}
	var merged []*logicalLine
	for _, l := range rs.splitLines(text) {
		merged = rs.mergeByNode(merged, &l)
	}
	for _, l := range merged {
		rs.addGroup(l, nodes)
	}
	return rs
}

// splitLines strips comments and joins continued lines.
func (rs *haresources) splitLines(text string) []logicalLine {
	var lines []logicalLine
	var l logicalLine
	var joinedText strings.Builder
	flush := func() {
		l.text = joinedText.String()
		joinedText.Reset()
		if strings.TrimSpace(l.text) != "" {
			lines = append(lines, l)
		}
		l = logicalLine{}
	}
	rs.odd.CheckLineEndings(rs.file, text)
	number := 0
	for line := range strings.SplitSeq(text, "\n") {
		number++
		line = strings.TrimSuffix(line, "\r")
		p := rs.place(number, line)
		l.places = append(l.places, p)
		line, _, _ = strings.Cut(line, "#")
		if word := config.Placeholder(line); word != "" { // a placeholder would pass for the name of a script
			rs.warn(p.On(word), "the line is used literally", "use the rendered file, as each node has it in /etc/ha.d")
		}
		rs.odd.Check(p, strings.Join(strings.Fields(line), " "))
		line, joined := strings.CutSuffix(line, `\`)
		joinedText.WriteString(line)
		if !joined {
			flush()
		}
	}
	flush()
	return lines
}

// maxLineResources limits a line, which is searched for the place of each of its words.
const maxLineResources = 10_000

// mergeByNode appends a line to the earlier lines of its node.
func (rs *haresources) mergeByNode(merged []*logicalLine, l *logicalLine) []*logicalLine {
	node := strings.ToLower(strings.Fields(l.text)[0])
	words := strings.Fields(l.text)[1:]
	if len(words) == 0 {
		rs.note(l.places[0], fmt.Sprintf("node %q has no resources in this line, so the line has no effect", node),
			"add resources after the node, or remove the line")
		return merged
	}
	if len(words) > maxLineResources {
		rs.fail(l.places[0], fmt.Sprintf("the line has more than %d resources", maxLineResources), "split it into several lines")
		return merged
	}
	for i := range words {
		words[i] = normalizeAddress(words[i])
	}
	first := words[0]
	if p, ok := rs.places[first]; ok {
		rs.fail(l.placeOf(first), fmt.Sprintf("the first resource %q is also in line %d: a group is named by its first resource", first, p.Line),
			"put another resource first, or join the two lines")
		return merged
	}
	rs.places[first] = l.places[0]

	i := slices.IndexFunc(merged, func(g *logicalLine) bool { return g.words[0] == node })
	if i < 0 {
		i = len(merged)
		merged = append(merged, &logicalLine{words: []string{node}, placeOfWord: map[string]problem.Place{}, addresses: map[string]bool{}})
	}
	g := merged[i]
	if len(g.words) > 1 {
		rs.note(l.places[0],
			fmt.Sprintf("the line is merged into group %s: as in Heartbeat, the lines of %s start in order and stay together", g.words[1], node),
			"to move them separately, use a haven.toml with one group each")
	}
	g.places = append(g.places, l.places...)
	for _, word := range words {
		earlier, isRepeated := g.placeOfWord[word]
		switch p := l.placeOf(word); {
		case isRepeated:
			rs.note(p, fmt.Sprintf("%s is already in line %d: it is started only once", word, earlier.Line), "")
		case isRedundantSendArp(word, g.addresses):
			rs.note(p, word+" is not needed: an address is announced when it is added, again after pauses that grow from 0.1 s, then every minute", "")
		default:
			g.addWord(word, p)
		}
	}
	return merged
}

// addWord appends a resource to the merged lines of a node.
func (l *logicalLine) addWord(word string, p problem.Place) {
	l.words = append(l.words, word)
	l.placeOfWord[word] = p
	r, _ := config.ParseWord(word)
	if a, ok := r.ServiceAddress(); ok {
		l.addresses[a.String()] = true
	}
}

// normalizeAddress rewrites what only Heartbeat's scripts accept in an address: a dotted mask, an interface
// without a mask, which means a host address, and empty fields.
func normalizeAddress(word string) string {
	fields := strings.FieldsFunc(word, func(r rune) bool { return r == '/' })
	if len(fields) == 0 {
		return word
	}
	r, _ := config.ParseWord(fields[0])
	address, ok := r.ServiceAddress()
	if !ok {
		return word
	}
	if len(fields) > 1 {
		if bits, _ := net.IPMask(net.ParseIP(fields[1]).To4()).Size(); bits > 0 {
			fields[1] = strconv.Itoa(bits)
		} else if unicode.IsLetter(rune(fields[1][0])) {
			fields = slices.Insert(fields, 1, strconv.Itoa(address.BitLen()))
		}
	}
	return strings.Join(fields, "/")
}

// isRedundantSendArp reports whether a word is SendArp for one of the earlier addresses.
func isRedundantSendArp(word string, earlier map[string]bool) bool {
	argument, ok := strings.CutPrefix(word, "SendArp::")
	ip, _, _ := strings.Cut(strings.ReplaceAll(argument, "::", "/"), "/")
	return ok && earlier[ip]
}

// addGroup adds the group for the merged lines of one node.
func (rs *haresources) addGroup(l *logicalLine, nodes []config.Node) {
	name := l.words[1]
	rs.places[name] = l.places[0]
	g, errs := config.NewGroup(name, strings.Join(l.words, " "), l.places[0].Line, nodes, nil)
	for _, m := range errs {
		rs.errors = append(rs.errors, m.At(l.placeOf(m.Word)))
	}
	for i, w := range l.words[1:] {
		p := l.placeOf(w)
		if strings.ContainsAny(w, "*?[") {
			rs.warn(p, fmt.Sprintf("%q is used literally; Heartbeat's shell would have expanded it as a glob", w), "")
		}
		if i < len(g.Resources) {
			g.Resources[i].Line = p.Line
			rs.places["resource "+g.Resources[i].Name] = p
		}
	}
	if len(errs) > 0 {
		if len(g.Nodes) == 0 || len(g.Resources) == 0 {
			return
		}
		g.Preferred = max(g.Preferred, 1)
	}
	rs.groups = append(rs.groups, g)
}

// placeOf returns the physical line that holds the word.
func (l *logicalLine) placeOf(word string) problem.Place {
	if p, isKnown := l.placeOfWord[word]; isKnown {
		return p
	}
	for _, p := range l.places {
		if q := p.On(word); word != "" && q != p {
			return q
		}
	}
	for _, p := range l.places {
		if word != "" && strings.Contains(p.Excerpt, word) {
			return p
		}
	}
	return l.places[0]
}
