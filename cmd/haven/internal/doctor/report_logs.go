package doctor

import (
	"regexp"
	"slices"
	"strings"
)

// withoutLoggedOutput returns a node's files for a report without the words of other programs. The command does that,
// and not the node, because the node or the writer of its journal may have version 0.6.0.
func withoutLoggedOutput(files map[string]string) map[string]string {
	kept := map[string]string{}
	for name, text := range files {
		switch {
		case strings.HasPrefix(name, "services/"): // their logs, which version 0.6.0 sends
		case name == "havend.log":
			kept[name] = ownMessages(text)
		default:
			kept[name] = text
		}
	}
	return kept
}

// ownEntry matches the first line of an entry of the daemon or of systemd, as journalctl --output=short-iso prints it.
// The journal of the daemon's unit also has what agents and their services have sent to syslog.
var ownEntry = regexp.MustCompile(`^\S+ \S+ (?:havend|systemd)\[\d+\]: `)

// attribute matches the key of an attribute, which follows the message of an entry.
var attribute = regexp.MustCompile(` ([a-z_]+)=`)

// ownKeys are the attributes whose values never quote another program.
var ownKeys = strings.Fields(`action address agent alert boot by check cluster code component database device digest file from group
	kind local node outcome problem remote resource signal status target to took unit version via watchdog`)

// ownMessages returns the entries of the daemon's journal. It cuts each before the first attribute that may quote
// another program: values are not delimited, so all that follows could be a part of that one.
func ownMessages(journal string) string {
	var b strings.Builder
	for line := range strings.Lines(journal) {
		if !ownEntry.MatchString(line) {
			continue
		}
		for _, match := range attribute.FindAllStringSubmatchIndex(line, -1) {
			if key := line[match[2]:match[3]]; !slices.Contains(ownKeys, key) {
				line = line[:match[1]] + "REMOVED\n"
				break
			}
		}
		b.WriteString(line)
	}
	return b.String()
}
