package ocf

import (
	"errors"
	"slices"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
)

// wrapper describes one of Heartbeat's resource.d scripts that called the OCF agent of the
// same name, mapping positional arguments to parameters. Current packages ship the agents
// but not these scripts.
type wrapper struct {
	names    []string // of the parameters, in order
	required int      // minimum number of arguments
	usage    string
	split    string // splits a single argument into several parameters
	rest     bool   // the last parameter takes all remaining arguments
}

var wrappers = map[string]wrapper{
	"AudibleAlarm": {names: []string{"nodelist"}, usage: "[::node…]", rest: true},
	"ICP":          {names: []string{"driveid", "device"}, required: 2, usage: "::drive::device"},
	"LVM":          {names: []string{"volgrpname"}, required: 1, usage: "::group"},
	"LinuxSCSI":    {names: []string{"scsi"}, required: 1, usage: "::host:channel:target[:lun]"},
	"Raid1":        {names: []string{"raidconf", "raiddev"}, required: 2, usage: "::file::device"},
	"SendArp":      {names: []string{"ip", "nic"}, required: 2, usage: "::address/interface", split: "/"},
	"ServeRAID":    {names: []string{"serveraid", "mergegroup"}, required: 2, usage: "::adapter::group"},
	"WAS":          {names: []string{"config"}, usage: "[::file]"},
	"WinPopup":     {names: []string{"hostfile"}, usage: "[::file]"},
	"Xinetd":       {names: []string{"service"}, required: 1, usage: "::service"},
	"apache":       {names: []string{"configfile"}, usage: "[::file]"},
	"db2":          {names: []string{"instance"}, required: 1, usage: "::instance"},
	"ids":          {names: []string{"informixdir", "informixserver", "onconfig"}, usage: "[::directory::server::file]"},
	"portblock":    {names: []string{"protocol", "portno", "action"}, required: 3, usage: "::tcp|udp::port,port::block|unblock"},
}

// Wrapped finds the agent that Heartbeat's own script of that name would have
// called. The error wraps agents.ErrNotFound when there was no such script, or
// the agent is not on this node.
func (t *Tree) Wrapped(name string) (agents.Agent, string, error) {
	w, ok := wrappers[name]
	if !ok {
		return nil, "", agents.ErrNotFound
	}
	found, path, err := t.Find(scheme + heartbeatProvider + ":" + name)
	if err != nil {
		return nil, "", diag.Errorf("Heartbeat's script of this name is a wrapper for an OCF agent: %w", err)
	}
	a := found.(*Agent)
	a.wrapped = &w
	return a, path, nil
}

// Suggest returns the full names of the installed agents of a type.
func (t *Tree) Suggest(kind string) []string {
	var names []string
	for _, p := range t.providers(kind) {
		names = append(names, scheme+p+":"+kind)
	}
	return names
}

// params maps the arguments to parameters, as the script did.
func (w *wrapper) params(r config.Resource) (map[string]string, error) {
	if len(r.Params) > 0 {
		return nil, errors.New("as a Heartbeat script it takes arguments after \"::\", not params; to use params, write " +
			scheme + heartbeatProvider + ":" + r.Agent)
	}
	args := slices.Clone(r.Args)
	if w.split != "" && len(args) == 1 {
		args = strings.SplitN(args[0], w.split, len(w.names))
	}
	if w.rest && len(args) > len(w.names) {
		last := len(w.names) - 1
		args = append(args[:last:last], strings.Join(args[last:], " "))
	}
	if len(args) < w.required || len(args) > len(w.names) {
		return nil, diag.Errorf("%s takes %s%s, but got %d arguments", r.Agent, r.Agent, w.usage, len(r.Args))
	}
	all := map[string]string{}
	for i, arg := range args {
		if strings.ContainsRune(arg, 0) {
			return nil, diag.Errorf("%s: argument %q contains a NUL byte", r.Agent, arg)
		}
		all[w.names[i]] = arg
	}
	if port := all["config"]; r.Agent == "WAS" && port != "" && strings.Trim(port, "0123456789") == "" {
		all = map[string]string{"port": port} // the script took a configuration file or a port
	}
	return all, nil
}
