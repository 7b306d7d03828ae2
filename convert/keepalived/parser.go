package keepalived

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"haven/config"
	"haven/convert/changeover"
	"haven/internal/phrase"
	"haven/problem"
)

// Limits on the expansion of includes and variables.
const (
	maxDepth    = 16      // of includes, of blocks, and of variables in variables
	maxExpanded = 4 << 20 // bytes, with all includes and variables
	maxIncludes = 10_000  // of include lines, and of included files
)

// configDir is where a node has keepalived.conf.
const configDir = "/etc/keepalived/"

// parser turns lines into statements.
type parser struct {
	*reader
	node      string
	stack     []*statement // the blocks that are open; the first is the file
	variables map[string]string
	expanded  int
	previous  *statement // the last one that was read
	reading   []string   // the real paths of the current file and of those that include it
	includes  int        // the include lines so far
	included  int        // the included files so far
	abandoned bool       // an error has made it pointless to read on
}

var (
	assignment = regexp.MustCompile(`^\$([A-Za-z_][A-Za-z0-9_]*)=(.*)$`)
	variable   = regexp.MustCompile(`\$(?:\{([A-Za-z_][A-Za-z0-9_]*)\}|([A-Za-z_][A-Za-z0-9_]*)\b)`)
	condition  = regexp.MustCompile(`^@(\^?)([^ \t]+)[ \t]*(.*)$`)
	sequence   = regexp.MustCompile(`^~SEQ\(\s*(\w+)\s*,\s*(?:(\d{1,5})\s*,\s*(?:([1-9]\d{0,4})\s*,\s*)?)?(\d{1,5})\s*\)\s*(.+)$`)
	include    = regexp.MustCompile(`^include([rmwba]?)[ \t]+(.+)$`)
	password   = regexp.MustCompile(`(?i)([a-z_]*pass[a-z_]*[ \t]+|\bkey[ \t]+).*`)
	secret     = regexp.MustCompile(`(?i)^auth|pass|^key$`)
	// commandStatement matches a line with a command. Braces in such a line may be the command's own, as in docker
	// inspect -f '{{.State.Running}}'.
	commandStatement = regexp.MustCompile(`^(?:@\S+\s+)?(?:script|misc_path|notify\w*|quorum_up|quorum_down)\s+"`)
)

// parseSource reads a file as the block of a statement without words.
func parseSource(r *reader, s Source, text string) *statement {
	top := &statement{place: problem.Place{File: s.Path}}
	p := &parser{reader: r, node: s.Node, stack: []*statement{top}, previous: top,
		variables: map[string]string{"_INSTANCE": s.Node, "_PWD": filepath.Clean(configDir)}}
	p.files = append(p.files, changeover.File{Node: s.Node, Path: configDir + "keepalived.conf", Content: text})
	p.parseFile(s.Path, text)
	if p.abandoned {
		return &statement{place: top.place}
	}
	if p.expanded > maxExpanded {
		p.fail(top.place, "the file is too large with its includes, variables and sequences", "")
	}
	p.closeAll("the end of the file")
	return top
}

// closeAll ends the blocks that are still open.
func (p *parser) closeAll(where string) {
	for _, open := range p.stack[1:] {
		p.warn(open.place, fmt.Sprintf("the block of %s is not closed: it ends at %s", open.words[0], where), "check where its } belongs")
	}
	p.stack = p.stack[:1]
}

func (p *parser) parseFile(name, text string) {
	p.reading = append(p.reading, realPath(name))
	defer func() { p.reading = p.reading[:len(p.reading)-1] }()

	p.odd.CheckLineEndings(name, text)
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines) && !p.abandoned; i++ {
		place := linePlace(name, i+1, strings.TrimSuffix(lines[i], "\r"))
		line := strings.TrimSpace(stripComment(lines[i]))
		if p.detectTemplate(place, line) {
			p.abandoned = true
			return
		}

		// A line with @ID applies only to that node, and one with @^ID to all others.
		applies := true
		if m := condition.FindStringSubmatch(line); m != nil {
			applies = (m[2] == p.node) != (m[1] == "^")
			line = m[3]
			if _, known := p.ids[m[2]]; !known && m[1] == "" {
				p.ids[m[2]] = place
			}
		}
		if m := assignment.FindStringSubmatch(line); m != nil {
			value, more := strings.CutSuffix(m[2], `\`)
			valueLines := []string{value}
			for more && i+1 < len(lines) {
				i++
				value, more = strings.CutSuffix(strings.TrimSpace(stripComment(lines[i])), `\`)
				valueLines = append(valueLines, value)
			}
			if applies {
				p.variables[m[1]] = strings.TrimPrefix(strings.Join(valueLines, "\n"), "\n")
			}
			continue
		}
		if !applies {
			continue
		}
		if m := include.FindStringSubmatch(line); m != nil {
			p.odd.Check(place, m[2])
			p.include(place, strings.Trim(m[2], `"`), m[1] != "")
			continue
		}
		p.repeat(place, line)
	}
}

// repeat parses a line: once, or for each number of its ~SEQ(NAME, [FIRST, [STEP,]] LAST).
func (p *parser) repeat(place problem.Place, line string) {
	m := sequence.FindStringSubmatch(line)
	if m == nil {
		for l := range strings.SplitSeq(p.expand(place, line), "\n") {
			p.parseLine(place, strings.TrimSpace(l))
		}
		return
	}
	first, _ := strconv.Atoi(cmp.Or(m[2], "1")) // the pattern has only small numbers
	step, _ := strconv.Atoi(cmp.Or(m[3], "1"))
	last, _ := strconv.Atoi(m[4])
	for n := first; n <= last && p.expanded <= maxExpanded; n += step {
		p.expanded += len(line)
		p.variables[m[1]] = strconv.Itoa(n)
		p.repeat(place, m[5])
	}
}

// detectTemplate reports a placeholder in a line, and returns whether the placeholder proves the file a template.
func (p *parser) detectTemplate(place problem.Place, line string) bool {
	const fix = "use the rendered file, as each node has it in /etc/keepalived"
	word := config.Placeholder(line)
	switch {
	case word == "":
		return false
	case commandStatement.MatchString(line):
		p.warn(place.On(word), fmt.Sprintf("%s is kept literally in the command", printable(word)),
			"if the file is a template, "+fix)
		return false
	}
	p.fail(place.On(word), fmt.Sprintf("the file is a template: %s is a placeholder", printable(word)), fix)
	return true
}

// stripComment cuts the line at the first ! or # that is neither quoted nor escaped.
func stripComment(line string) string {
	quoted := false
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case !quoted && (c == '!' || c == '#'):
			return line[:i]
		}
	}
	return line
}

// expand substitutes variables.
func (p *parser) expand(place problem.Place, line string) string {
	p.expanded += len(line)
	for depth := 0; strings.Contains(line, "$"); depth++ {
		next := variable.ReplaceAllStringFunc(line, func(name string) string {
			value, ok := p.variables[strings.Trim(name, "${}")]
			p.expanded += len(value)
			if !ok || p.expanded > maxExpanded {
				return name
			}
			return value
		})
		if next == line {
			break
		}
		if depth == maxDepth || p.expanded > maxExpanded {
			p.fail(place, "the variables in this line expand recursively without end", "remove the variable's reference to itself")
			return ""
		}
		line = next
	}
	return line
}

func (p *parser) include(place problem.Place, pattern string, required bool) {
	p.includes++
	if p.includes > maxIncludes {
		p.abandon(place, fmt.Sprintf("there are more than %d include lines", maxIncludes), "join some of the files")
		return
	}
	path := pattern
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(place.File), path)
	}
	// A copy beside the node's own file comes first: the path itself may hold another node's file.
	copyDir := filepath.Dir(p.stack[0].place.File)
	files, err := filepath.Glob(filepath.Join(copyDir, strings.TrimPrefix(pattern, configDir)))
	if len(files) == 0 || !filepath.IsAbs(pattern) {
		files, err = filepath.Glob(path)
	}
	_, dirErr := os.Stat(filepath.Dir(path))
	switch {
	case err != nil || strings.Contains(pattern, "{"):
		p.fail(place, fmt.Sprintf("%q is not a supported pattern", pattern),
			"use one include per file; only * and ? are supported")
	case len(files) == 0 && required:
		p.fail(place, fmt.Sprintf("there is no file %s", path), "copy the included files too")
	case len(files) == 0 && dirErr == nil && strings.Contains(pattern, "*"):
		// A wildcard may match nothing in a directory that exists.
	case len(files) == 0:
		p.warn(place, fmt.Sprintf("there is no file %s: its settings are missing", path),
			"copy the included files too")
	}
	for _, file := range files {
		if !p.abandoned && p.expanded <= maxExpanded {
			p.includeFile(place, file)
		}
	}
}

func (p *parser) includeFile(place problem.Place, file string) {
	p.included++
	switch {
	case slices.Contains(p.reading, realPath(file)):
		p.abandon(place, fmt.Sprintf("the files include each other in a loop: %s is already being read", file),
			"use a pattern that does not match the including files")
	case len(p.reading) > maxDepth:
		p.abandon(place, fmt.Sprintf("the includes are nested more than %d deep", maxDepth), "include the files from keepalived.conf")
	case p.included > maxIncludes:
		p.abandon(place, fmt.Sprintf("more than %d files are included", maxIncludes), "join some of the files")
	default:
		text, err := config.ReadLimited(file)
		if err != nil {
			p.fail(place, err.Error(), "")
			return
		}
		p.expanded += len(text)
		copyDir := filepath.Dir(p.stack[0].place.File)
		p.files = append(p.files, changeover.File{Node: p.node, Path: pathOnNode(file, copyDir), Content: string(text)})
		p.parseFile(file, string(text))
	}
}

// abandon reports an error, and ends the reading of a node's files.
func (p *parser) abandon(place problem.Place, what, fix string) {
	p.fail(place, what, fix)
	p.abandoned = true
}

// realPath returns the absolute path of a file without links, as far as that can be determined.
func realPath(file string) string {
	absolute, _ := filepath.Abs(file)
	resolved, _ := filepath.EvalSymlinks(absolute)
	return cmp.Or(resolved, absolute, file)
}

// pathOnNode returns where a node has an included file. copyDir is the copy of its configDir.
func pathOnNode(file, copyDir string) string {
	relative, err := filepath.Rel(copyDir, file)
	if err != nil || filepath.IsAbs(file) && !filepath.IsLocal(relative) {
		return file
	}
	return filepath.Join(configDir, relative)
}

// parseLine splits a line at unquoted braces.
func (p *parser) parseLine(place problem.Place, line string) {
	quoted := false
	from := 0
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted || c != '{' && c != '}':
		case c == '{' && i > 0 && line[i-1] == '$':
			name, _, _ := strings.Cut(line[i-1:], "}")
			p.fail(place, fmt.Sprintf("%s} has no value", name),
				fmt.Sprintf("define %s=VALUE on an earlier line; for a template, use the rendered file", strings.Replace(name, "{", "", 1)))
			return
		default:
			p.addStatement(place, line[from:i])
			from = i + 1
			if c == '{' {
				p.openBlock(place)
			} else {
				p.closeBlock(place)
			}
		}
	}
	if quoted {
		p.odd.Check(place, line)
		p.skip(place, "there is no closing quotation mark", `use "…" on one line`)
		return
	}
	p.addStatement(place, line[from:])
}

func (p *parser) addStatement(place problem.Place, text string) {
	words := splitWords(text)
	if len(words) == 0 {
		return
	}
	p.odd.Check(place, strings.Join(words, " "))
	if slices.Contains(topLevelBlocks, words[0]) {
		p.closeAll(fmt.Sprintf("the next %s, whereas keepalived reads past that keyword and ignores it", words[0]))
	} else if p.previous.lacksBrace() && p.previous.words[0] != words[0] {
		p.warn(p.previous.place, p.previous.words[0]+" has no {: its block begins at the next line, as in keepalived", "")
		p.openBlock(place)
	}
	block := p.stack[len(p.stack)-1]
	p.previous = &statement{place: place.On(words[0]), number: p.previous.number + 1, words: words}
	block.block = append(block.block, p.previous)
}

// lacksBrace reports whether a statement needs a block, and has none yet.
func (s *statement) lacksBrace() bool {
	const blocks = "virtual_ipaddress* virtual_routes virtual_rules track_script track_interface unicast_peer authentication real_server"
	return !s.opened && (slices.Contains(topLevelBlocks, s.word(0)) || matchesAny(blocks, s.word(0)))
}

func (p *parser) openBlock(place problem.Place) {
	block := p.stack[len(p.stack)-1]
	if len(block.block) == 0 || block.block[len(block.block)-1].opened {
		p.warn(place, "there is a { without a keyword: its block is omitted", "use KEYWORD {")
		// Parse the block anyway, so that its } does not end another block.
		block.block = append(block.block, &statement{place: place, words: []string{"{"}, used: true})
	}
	last := block.block[len(block.block)-1]
	last.opened = true
	if len(p.stack) > maxDepth {
		p.fail(place, fmt.Sprintf("more than %d blocks are nested", maxDepth), "")
		return
	}
	p.stack = append(p.stack, last)
}

func (p *parser) closeBlock(place problem.Place) {
	if len(p.stack) == 1 {
		p.warn(place, "there is a } without a matching {: it is ignored, as keepalived does", "check that no block ends too early")
		return
	}
	p.previous.opened = true // the previous statement can no longer get a block
	p.stack = p.stack[:len(p.stack)-1]
}

// topLevelBlocks lists the blocks that cannot be nested in another.
var topLevelBlocks = []string{
	"global_defs", "vrrp_instance", "vrrp_sync_group", "vrrp_script", "vrrp_track_process", "vrrp_track_file",
	"virtual_server", "virtual_server_group",
}

// splitWords cuts a text into words at spaces that are not between quotes.
func splitWords(text string) []string {
	var words []string
	var word strings.Builder
	quoted, begun := false, false
	for text != "" {
		c, size := utf8.DecodeRuneInString(text)
		switch {
		case c == '\\' && len(text) > 1 && strings.IndexByte(`"#!`, text[1]) >= 0:
			size++
			word.WriteByte(text[1])
			begun = true
		case c == '"':
			quoted = !quoted
			begun = true
		case !quoted && unicode.IsSpace(c):
			if begun {
				words = append(words, word.String())
			}
			word.Reset()
			begun = false
		default:
			word.WriteString(text[:size])
			begun = true
		}
		text = text[size:]
	}
	if begun {
		words = append(words, word.String())
	}
	return words
}

// linePlace returns the place of a line. It hides passwords and truncates a long line.
func linePlace(file string, number int, line string) problem.Place {
	const maxLength = 200
	if lower := strings.ToLower(line); strings.Contains(lower, "pass") || strings.Contains(lower, "key") { // the pattern is slow
		line = password.ReplaceAllString(line, "$1…")
	}
	return problem.Line(file, number, phrase.Truncate(line, maxLength))
}
