package config

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"haven/problem"
)

// ExportForm is the syntax of an NFS export in a group's line.
const ExportForm = ExportWord + "::DIRECTORY::CLIENTS[::OPTIONS]"

// Export is a directory that an NFS server offers to some clients; see exports(5).
type Export struct {
	Directory string   // absolute and clean
	Clients   []string // addresses, networks, host names with wildcards, or @netgroups
	Options   []string // as written; the agent adds its defaults
}

// String returns the export as a word of a group's line.
func (e Export) String() string {
	word := ExportWord + "::" + e.Directory + "::" + strings.Join(e.Clients, ",")
	if len(e.Options) > 0 {
		word += "::" + strings.Join(e.Options, ",")
	}
	return word
}

// Option returns the value of an option NAME=VALUE, or "" if it is not set. The last one counts.
func (e Export) Option(name string) string {
	for _, option := range slices.Backward(e.Options) {
		if value, ok := strings.CutPrefix(option, name+"="); ok {
			return value
		}
	}
	return ""
}

// FSID returns the option fsid, in which root means 0.
func (e Export) FSID() string {
	if fsid := e.Option("fsid"); fsid != "root" {
		return fsid
	}
	return "0"
}

// isExportWord reports whether a word is meant as an export, and not for a script of the same name.
func isExportWord(word string) bool {
	return strings.HasPrefix(word, ExportWord+"::") && strings.Contains(word, "/")
}

// ParseExport parses a word of ExportForm. It is strict, because exportfs(8) drops a running export
// whose new line it cannot parse.
func ParseExport(word string) (Export, error) {
	directory, rest, _ := strings.Cut(strings.TrimPrefix(word, ExportWord+"::"), "::")
	e := Export{Directory: filepath.Clean(directory)}
	if !filepath.IsAbs(directory) || !exportDirectory.MatchString(e.Directory) {
		return Export{}, fmt.Errorf(`%q is not an absolute directory, or contains ", # or \`, directory)
	}
	if rest == "" {
		return Export{}, fmt.Errorf("the export %s has no clients", directory)
	}

	// An IPv6 address has "::" too, so options are only what cannot be a part of the clients.
	e.Clients = strings.Split(rest, ",")
	clients, options, mayHaveOptions := strings.CutLast(rest, "::")
	if mayHaveOptions && checkExportClients(e.Clients) != nil {
		e.Clients = strings.Split(clients, ",")
		e.Options = strings.Split(options, ",")
	}
	if err := checkExportClients(e.Clients); err != nil {
		return Export{}, err
	}
	for i, client := range e.Clients {
		if slices.Contains(e.Clients[:i], client) {
			return Export{}, fmt.Errorf("%s is exported to %s twice", e.Directory, client)
		}
	}
	for _, option := range e.Options {
		if err := checkExportOption(option); err != nil {
			return Export{}, err
		}
	}
	return e, nil
}

var (
	exportDirectory = regexp.MustCompile(`^[^"#\\[:cntrl:] ]*[^"#\\[:cntrl:] :]$`)
	exportHostName  = regexp.MustCompile(`^@?[\w*?][\w*?.-]*$`)
)

func checkExportClients(clients []string) error {
	for _, client := range clients {
		if slices.Contains(exportFlags, client) {
			return fmt.Errorf("%q is an export option, not a client", client)
		}
		if !isExportClient(client) {
			return fmt.Errorf("%q is not an address, a network, a host name or *", client)
		}
	}
	return nil
}

func isExportClient(client string) bool {
	if _, err := netip.ParsePrefix(client); err == nil {
		return true
	}
	if a, err := netip.ParseAddr(client); err == nil {
		return a.Zone() == ""
	}
	// Wildcards match host names only, so 10.0.0.* is a mistake.
	numeric := client != "*" && strings.Trim(client, "0123456789.*?") == ""
	return !numeric && exportHostName.MatchString(client)
}

// exportFlags are the options of exports(5) that have no value.
var exportFlags = []string{
	"rw", "ro", "sync", "async", "secure", "insecure", "wdelay", "no_wdelay", "hide", "nohide", "crossmnt", "nocrossmnt",
	"root_squash", "no_root_squash", "all_squash", "no_all_squash", "subtree_check", "no_subtree_check",
	"secure_locks", "insecure_locks", "auth_nlm", "no_auth_nlm", "acl", "no_acl", "pnfs", "no_pnfs",
	"nordirplus", "security_label",
}

// exportSettings has the valid values of the other options.
var exportSettings = map[string]*regexp.Regexp{
	"anonuid": regexp.MustCompile(`^\d{1,10}$`),
	"anongid": regexp.MustCompile(`^\d{1,10}$`),
	"fsid":    regexp.MustCompile(`^(root|0|[1-9]\d{0,8}|([[:xdigit:]]{4}[-:]?){7}[[:xdigit:]]{4})$`),
	"sec":     regexp.MustCompile(`^(sys|none|krb5[ip]?)(:(sys|none|krb5[ip]?))*$`),
}

func checkExportOption(option string) error {
	if slices.Contains(exportFlags, option) {
		return nil
	}
	if option == "" {
		return errors.New("an export option is empty: separate options by commas without spaces")
	}
	name, value, _ := strings.Cut(option, "=")
	if valid, ok := exportSettings[name]; ok {
		if !valid.MatchString(value) {
			return fmt.Errorf("%q is not a valid value of the export option %s", value, name)
		}
		return nil
	}
	if suggestion := Nearest(option, exportFlags); suggestion != "" {
		return fmt.Errorf("unknown export option %q; did you mean %q?", option, suggestion)
	}
	return fmt.Errorf("unknown export option %q", option)
}

// addExport adds a word to the group's NFS server, which the first export creates. [resources.nfs] may set the server's
// timeouts and failure policy. line and defined are as for NewGroup.
func (g *Group) addExport(word string, line int, defined map[string]Resource) []WordProblem {
	if !slices.ContainsFunc(g.Resources, func(r Resource) bool { return r.Agent == NFSAgent }) {
		r := defined[ExportWord]
		if r.Agent != ExportWord && r.Agent != NFSAgent {
			r = newResource()
			r.Name = ExportWord
			r.Line = line
		}
		r.Agent = NFSAgent
		g.Resources = append(g.Resources, r)
	}
	invalid := func(what, fix string) []WordProblem {
		return []WordProblem{{Word: word, Headline: what, Fix: fix}}
	}

	server := &g.Resources[len(g.Resources)-1]
	if server.Agent != NFSAgent {
		return invalid(fmt.Sprintf("the exports of group %q are not adjacent in its line", g.Name),
			"list the file systems first, then all exports, then the virtual IP")
	}
	e, err := ParseExport(word)
	if err != nil {
		return invalid(err.Error(), "use "+ExportForm+", as in nfs::/srv/nfs/export::10.0.0.0/24,10.0.1.5::ro")
	}
	if VolumeOf(e.Directory, g.Resources) == "" {
		return invalid(
			fmt.Sprintf("%s is not on a file system that group %q mounts, so its data would not fail over", e.Directory, g.Name),
			"put the export in the line that mounts its volume, after that Filesystem::DEVICE::DIRECTORY")
	}
	for _, other := range server.Exports() {
		if err := e.checkAgainst(other); err != nil {
			return invalid(err.Error(), "list each client once per directory, and give each directory one unique fsid")
		}
	}
	server.Items = append(server.Items, e.String())
	return nil
}

// Exports returns the exports of an NFS server. It skips invalid ones, which the agent refuses.
func (r *Resource) Exports() []Export {
	var all []Export
	for _, item := range r.Items {
		if e, err := ParseExport(item); err == nil {
			all = append(all, e)
		}
	}
	return all
}

// checkExportTable refuses an export that is written as the args of a table, where it would be meant for a script.
func checkExportTable(r *Resource, at Locate) problem.List {
	if len(r.Args) == 0 || !strings.HasPrefix(r.Args[0], "/") {
		return nil
	}
	return problem.List{{
		Place:    at("args"),
		Headline: "an NFS export must be written in the group's line",
		Fix:      "write " + ExportWord + "::" + strings.Join(r.Args, "::"),
	}}
}

// checkAgainst returns an error if one server cannot have both exports.
func (e Export) checkAgainst(other Export) error {
	fsid := e.FSID()
	sameFSID := fsid == other.FSID()
	if e.Directory != other.Directory {
		if fsid != "" && sameFSID {
			return fmt.Errorf("%s and %s both have fsid=%s", other.Directory, e.Directory, fsid)
		}
		return nil
	}
	if !sameFSID {
		return fmt.Errorf("the exports of %s have different fsid values", e.Directory)
	}
	for _, client := range e.Clients {
		if slices.Contains(other.Clients, client) {
			return fmt.Errorf("%s is exported to %s twice", e.Directory, client)
		}
	}
	return nil
}

// VolumeOf returns the innermost of the resources' mount points that contains a clean path, or "".
func VolumeOf(path string, resources []Resource) string {
	volume := ""
	for _, r := range resources {
		dir := r.MountPoint()
		if len(dir) > len(volume) && strings.HasPrefix(path+"/", dir+"/") {
			volume = dir
		}
	}
	return volume
}
