package heartbeat

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/problem"
)

// plugin describes how one of Heartbeat's stonith plugins is translated. Its parameters are
// positional.
type plugin struct {
	params []string // the parameters' names, for messages; those in brackets are optional
	device func(p map[string]string) (config.FenceDevice, error)
}

// plugins lists the plugins that Haven translates.
var plugins = map[string]plugin{
	"external/ipmi": {
		params: []string{"hostname", "ipaddr", "userid", "passwd", "[interface]", "[passwd_method]", "[priv]"},
		device: IPMI,
	},
	"ipmilan": {
		params: []string{"hostname", "ipaddr", "port", "auth", "priv", "login", "password", "[reset_method]"},
		device: func(p map[string]string) (config.FenceDevice, error) {
			d := config.FenceDevice{
				Agent:   "fence_ipmilan",
				Targets: []string{p["hostname"]},
				Params: map[string]string{
					"ip":       p["ipaddr"],
					"ipport":   p["port"],
					"username": p["login"],
					"password": p["password"],
				},
			}
			auth := map[string]string{"none": "none", "md5": "md5", "straight": "password"}[p["auth"]]
			level := map[string]string{"operator": "operator", "admin": "administrator"}[p["priv"]]
			if auth == "" || level == "" {
				return d, fmt.Errorf("unknown auth %q or priv %q: expected none, md5 or straight, and operator or admin",
					p["auth"], p["priv"])
			}
			d.Params["auth"], d.Params["privlvl"] = auth, level
			return d, nil
		},
	},
	"external/drac5": {
		params: []string{"hostname", "ipaddr", "userid", "[passwd]"},
		device: func(p map[string]string) (config.FenceDevice, error) {
			// The plugin logs in with ssh, by default with root's key. The agent would use telnet.
			d := config.FenceDevice{
				Agent: "fence_drac5", Targets: []string{p["hostname"]},
				Params: map[string]string{"ip": p["ipaddr"], "username": p["userid"], "ssh": "1"},
			}
			if p["passwd"] != "" {
				d.Params["password"] = p["passwd"]
			} else {
				d.Params["identity_file"] = "/root/.ssh/id_rsa"
			}
			return d, nil
		},
	},
	"meatware": {params: []string{"hostlist…"}, device: func(p map[string]string) (config.FenceDevice, error) {
		return config.FenceDevice{Agent: config.FenceManual, Targets: strings.Fields(p["hostlist"])}, nil
	}},
}

// similarAgents names the fence agent for the device of a plugin that cannot be translated, because the agent
// needs more than the line has, such as the number of an outlet.
var similarAgents = map[string]string{
	"apcmaster":        "fence_apc",
	"apcmastersnmp":    "fence_apc_snmp",
	"external/rackpdu": "fence_apc_snmp",
	"wti_nps":          "fence_wti",
	"external/riloe":   "fence_ilo",
	"external/libvirt": "fence_virsh",
	"external/sbd":     "watchdog",
}

// IPMI returns the agent, targets and parameters that replace the plugin external/ipmi with these
// parameters. Pacemaker uses that plugin too. The error names a parameter that has no equivalent.
func IPMI(p map[string]string) (config.FenceDevice, error) {
	d := config.FenceDevice{
		Agent: "fence_ipmilan", Targets: []string{p["hostname"]},
		Params: map[string]string{"ip": p["ipaddr"], "username": p["userid"], "password": p["passwd"]},
	}
	switch p["interface"] {
	case "", "lan":
	case "lanplus":
		d.Params["lanplus"] = "1"
	default:
		return d, fmt.Errorf("the interface %q is neither lan nor lanplus", p["interface"])
	}
	switch p["passwd_method"] {
	case "", "param", "env":
	default:
		return d, fmt.Errorf("the password is in a file (%s): give the password itself, with param", p["passwd_method"])
	}
	if p["priv"] != "" {
		d.Params["privlvl"] = strings.ToLower(p["priv"])
	}
	return d, nil
}

// addStonith handles stonith_host: the fencing node, the plugin and its parameters. In Haven any
// node may fence, so the first argument is ignored. All lines apply; Heartbeat used only the last.
func addStonith(cf *haCF, args []string, p problem.Place) error {
	if len(args) < 2 {
		return fmt.Errorf("it needs a node or *, a plugin and its parameters")
	}
	name, values := args[1], args[2:]
	plug, ok := plugins[name]
	if !ok {
		cf.reportUnsupported(p, fmt.Sprintf("stonith_host: the plugin %q has no equivalent in Haven", name),
			"in a haven.toml, add [fencing.NAME] with the agent "+cmp.Or(similarAgents[name], "that fits your power switch, or manual"))
		cf.unsupportedDevice = p
		return nil
	}

	given := map[string]string{}
	minArgs, maxArgs := 0, len(plug.params)
	for i, param := range plug.params {
		if list, ok := strings.CutSuffix(param, "…"); ok {
			given[list] = strings.ToLower(strings.Join(values, " "))
			minArgs, maxArgs = 1, len(values)
			break
		}
		key := strings.Trim(param, "[]")
		if key == param {
			minArgs = i + 1
		}
		if i < len(values) {
			given[key] = values[i]
		}
	}
	if len(values) < minArgs || len(values) > maxArgs {
		return fmt.Errorf("%s takes %s, but %d values were given", name, strings.Join(plug.params, " "), len(values))
	}
	given["hostname"] = strings.ToLower(given["hostname"])
	d, err := plug.device(given)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}

	cf.note(p,
		fmt.Sprintf("stonith_host: %s is treated as the fence agent %s for %s; any node may use it, and if a node has several devices they are tried in turn",
			name, d.Agent, strings.Join(d.Targets, ", ")), "")
	d.Name = strings.ReplaceAll(name, "/", "-")
	d.Line = p.Line
	if name != "meatware" {
		d.Name += "-" + d.Targets[0]
	}
	cf.addDevice(d, p)
	return nil
}

// addDevice adds a device with default settings, at a level above the earlier devices for its targets.
func (cf *haCF) addDevice(d config.FenceDevice, p problem.Place) {
	d.Level = 1
	d.Action = "reboot"
	d.Timeout = config.DefaultFenceTimeout
	d.Retries = config.DefaultFenceRetries
	d.MonitorInterval = config.DefaultFenceInterval
	for _, other := range cf.fencing {
		if d.Agent == other.Agent && slices.Equal(d.Targets, other.Targets) && maps.Equal(d.Params, other.Params) {
			return // the same device, for another fencing node
		}
		if slices.ContainsFunc(d.Targets, func(t string) bool { return slices.Contains(other.Targets, t) }) {
			d.Level = max(d.Level, other.Level+1)
		}
	}
	d.Name = config.UniqueName(d.Name, func(name string) bool {
		return slices.ContainsFunc(cf.fencing, func(other config.FenceDevice) bool { return other.Name == name })
	})
	cf.places["fencing "+d.Name] = p
	cf.fencing = append(cf.fencing, d)
}

// pluginFile is a stonith line: a plugin, and the file that has its parameters.
type pluginFile struct {
	plugin, path string
	place        problem.Place
}

// addPluginFile is the setter of stonith.
func addPluginFile(cf *haCF, args []string, p problem.Place) error {
	if len(args) != 2 {
		return fmt.Errorf("it needs a plugin and a file")
	}
	cf.plugins = append(cf.plugins, pluginFile{args[0], args[1], p})
	return nil
}

// readPlugins reads the parameters of each stonith line from its file. A copy next to ha.cf is used if the file is
// missing, and comes first in a conversion, where the configured path may hold the file of another node.
func (cf *haCF) readPlugins() {
	for _, f := range cf.plugins {
		path, besidePath := f.path, filepath.Join(filepath.Dir(cf.file), filepath.Base(f.path))
		text, err := config.ReadLimited(path)
		beside, besideErr := config.ReadLimited(besidePath)
		if besideErr == nil && (cf.partial || errors.Is(err, fs.ErrNotExist)) {
			path = besidePath
			text = beside
			err = nil
		}
		if err != nil {
			cf.reportUnsupported(f.place, fmt.Sprintf("stonith: %v", err),
				"create the file, or use stonith_host * "+f.plugin+" and its parameters")
			cf.unsupportedDevice = f.place
			continue
		}
		cf.pluginPaths = append(cf.pluginPaths, path)
		args := append([]string{"*", f.plugin}, cf.pluginParameters(path, string(text))...)
		if err := addStonith(cf, args, f.place); err != nil {
			cf.fail(f.place, fmt.Sprintf("stonith: %s: %v", f.path, err), "put the parameters on one line")
		}
	}
}

// pluginParameters returns the words of the first line of a plugin's file that is neither empty nor a comment.
func (cf *haCF) pluginParameters(path, text string) (parameters []string) {
	for i, line := range strings.Split(text, "\n") {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		p := problem.Place{File: path, Line: i + 1}
		if parameters != nil {
			cf.warn(p, "only the first line with parameters is used, as in Heartbeat", "use one stonith_host line in ha.cf for each device")
			break
		}
		cf.odd.Check(p, strings.Join(words, " "))
		parameters = words
	}
	return parameters
}

// configureFencing configures fencing as in Heartbeat: no failover until fencing has succeeded.
func (cf *haCF) configureFencing(c *config.Cluster) {
	omittedDevice := cf.partial && cf.unsupportedDevice != problem.Place{}
	if len(cf.fencing) == 0 && !omittedDevice {
		return
	}
	var unfenced []string
	for _, n := range c.Nodes {
		if !slices.ContainsFunc(cf.fencing, func(d config.FenceDevice) bool { return slices.Contains(d.Targets, n.Name) }) {
			unfenced = append(unfenced, n.Name)
		}
	}
	switch {
	case len(unfenced) == 0:
	case !cf.partial:
		cf.fail(cf.places["fencing "+cf.fencing[0].Name],
			fmt.Sprintf("stonith_host: no line names a device that can fence %q: its groups could never fail over",
				unfenced[0]),
			"add a stonith_host line for every node")
		return
	default:
		cf.warn(cf.unsupportedDevice, fmt.Sprintf(
			"no supported device can fence %s: [fencing.operator] waits for an operator to confirm that the node is off: haven node confirm-fenced NODE",
			strings.Join(unfenced, ", ")), "replace [fencing.operator] with a power fencing device; "+
			"if another node's ha.cf has one, convert again with NODE=DIR for each node")
		cf.addDevice(config.FenceDevice{Name: "operator", Agent: config.FenceManual, Targets: unfenced}, cf.unsupportedDevice)
	}
	c.Fencing = cf.fencing
	if len(c.Nodes) <= 2 {
		c.TwoNode = config.TwoNodeFence
		c.BootAlone = config.BootFence
	}
	c.FenceDelay = config.DefaultFenceDelay(c)
}

// setWatchdog is the setter of watchdog. Heartbeat continued if it could not open the device.
func setWatchdog(cf *haCF, args []string, _ problem.Place) error {
	cf.watchdog = args[0]
	return nil
}

func (cf *haCF) configureWatchdog(c *config.Cluster) {
	if cf.watchdog == "" {
		return
	}
	timeout := config.MinWatchdogTimeout(c.Deadtime) // Heartbeat's own timeout, barely above deadtime, leaves no margin
	c.Watchdog = config.Watchdog{
		Device:  cf.watchdog,
		Mode:    config.WatchdogAutomatic,
		Timeout: min(max(timeout, 2*time.Second), time.Hour),
	}
}
