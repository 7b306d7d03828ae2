package haventoml

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"haven/internal/tomltext"
)

// plainName matches a node, or a resource without arguments.
var plainName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_.-]*$`)

// haresourcesFix returns the corrected form of a line (from 1) that was pasted from Heartbeat's haresources, or "" if
// it is no such line.
func (d *document) haresourcesFix(line int) string {
	var words []string
	for _, text := range d.lines[max(line-1, 0):] {
		text, _, _ = strings.Cut(text, "#")
		text, continued := strings.CutSuffix(strings.TrimSpace(text), `\`)
		words = append(words, strings.Fields(text)...)
		if !continued {
			break
		}
	}
	if len(words) < 2 || !plainName.MatchString(words[0]) || strings.HasPrefix(words[1], "=") {
		return ""
	}
	// A directive of ha.cf, such as "ping 10.0.0.1", looks the same. Only the nodes above the line are known.
	isNode := d.has("nodes", words[0])
	if !isNode && (d.has("nodes") && !d.has("groups") || !slices.ContainsFunc(words[1:], isResourceWord)) {
		return ""
	}

	stem := words[len(words)-1]
	if !plainName.MatchString(stem) {
		stem = "vip"
	}
	name := stem
	for i := 2; d.has("groups", name); i++ {
		name = fmt.Sprint(stem, i)
	}
	return fmt.Sprintf("%s = %s below [groups]", tomltext.QuoteKey(name), tomltext.Quote(strings.Join(words, " ")))
}

// isResourceWord reports whether a word is a virtual IP, or an agent with arguments.
func isResourceWord(word string) bool {
	address, _, _ := strings.Cut(word, "/")
	_, err := netip.ParseAddr(address)
	return err == nil || strings.Contains(word, "::")
}

func (d *document) has(path ...string) bool {
	_, ok := d.index[joinPath(path)]
	return ok
}
