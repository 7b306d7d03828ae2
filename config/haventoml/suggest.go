package haventoml

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"haven/config"
)

// foreignKeys maps keys of ldirectord and keepalived to their equivalents in Haven.
var foreignKeys = map[string]string{
	"lb_algo": "scheduler", "lvs_sched": "scheduler",
	"lb_kind": `use forward = "dr", "nat" or "tun"`, "lvs_method": `use forward = "dr", "nat" or "tun"`,
	"persistence_timeout": `persistence = "5m"`, "persistent": `persistence = "5m"`,
	"persistence_granularity": "persistence_netmask", "netmask": "persistence_netmask",
	"real_server":  `use servers = ["10.0.0.21:80", "10.0.0.22:80 weight=2"]`,
	"real":         `use servers = ["10.0.0.21:80", "10.0.0.22:80 weight=2"]`,
	"sorry_server": "fallback", "ops": "one_packet",
	"checktype": `check = { type = "http" }`, "service": `check = { type = "http" }`,
	"delay_loop": `interval = "1s" in check`, "checkinterval": `interval = "1s" in check`,
	"checktimeout": `timeout = "3s" in check`, "connect_timeout": `timeout = "3s" in check`,
	"negotiatetimeout": `timeout = "3s" in check`,
	"failurecount":     "fall in check", "retry_count": "fall in check", "checkcount": "retry in check",
	"request": "path or send in check", "receive": "expect in check, or match for a regular expression",
	"virtualhost": "host in check",
	"checkport":   "port in check", "connect_port": "port in check", "httpmethod": "method in check",
	"status_code":  "status in check",
	"checkcommand": "command in check", "misc_path": "command in check", "passwd": "password_file in check",
	"quorum_up":       `hooks = { quorum_up = ["/etc/haven/up.sh"] }`,
	"quorum_down":     `hooks = { quorum_down = ["/etc/haven/down.sh"] }`,
	"notify_up":       `hooks = { server_up = ["/etc/haven/up.sh"] }`,
	"notify_down":     `use hooks = { server_down = ["/etc/haven/down.sh"] }`,
	"fallbackcommand": `hooks = { fallback = ["/etc/haven/fallback.sh"] }`,
}

// foreignGroupKeys maps keys that users of keepalived and Pacemaker try in a group to Haven's equivalents.
var foreignGroupKeys = map[string]string{
	"notify": "hooks: start, standby, failed and shutdown",
	"master": "the start hook", "backup": "the standby hook", "fault": "the failed hook",
	"notify_master": "the start hook", "notify_backup": "the standby hook", "notify_fault": "the failed hook",
	"notify_stop": "the shutdown hook",
	"priority":    `the order of the nodes: line = "n1,n2 …"`,
	"before":      "after, in the other group",
	"colocation":  "one line for colocated resources, and apart for anti-colocation",
}

// foreignKey suggests Haven's equivalent of another program's key under [ipvs], [checks] or
// [groups], or returns "".
func foreignKey(path []string, key string) string {
	directlyInGroup := path[0] == "groups" && len(path) == 2
	tracksCheck := strings.HasPrefix(key, "track_") || key == "check" || key == "checks"

	switch {
	case path[0] == "checks" && key == "script":
		return `use Haven's equivalent: type = "exec" and command = ["/etc/haven/alive.sh"]`
	case path[0] == "checks" && key == "weight":
		return `set the weight in the group that needs the check: needs = [{ check = "…", weight = 5 }]`
	case key == "strict" && (path[0] == "checks" || directlyInGroup):
		return `set strict in the group that needs the check: needs = [{ check = "…", strict = true }]`
	case path[0] == "groups" && foreignGroupKeys[key] != "":
		return "use Haven's equivalent: " + foreignGroupKeys[key]
	case path[0] == "groups" && tracksCheck:
		return `use Haven's equivalent: needs = ["haproxy"], with names of [checks.NAME]; a service in the line has its check in [resources.NAME]`
	case path[0] != "ipvs":
		return ""
	case key == "port" && len(path) == 2:
		return `append the port to the address: virtual = "10.0.0.100:80"`
	case key == "port":
		return `append the port to the address: address = "10.0.0.21:80"`
	}
	if name := foreignKeys[key]; name != "" {
		return "use Haven's equivalent: " + name
	}
	return ""
}

// suggestPlace suggests the right place for a misplaced key, such as a top-level key under a [table],
// or a node or group without its [table]. It returns "" if it has no suggestion.
func (t table) suggestPlace(key string) string {
	if len(t.path) == 0 {
		return t.suggestTable(key)
	}
	if fix := foreignKey(t.path, key); fix != "" {
		return fix
	}
	if slices.Contains(clusterKeys.names(), key) {
		return fmt.Sprintf("move %s above the first [table]: it is a top-level key", key)
	}
	if t.path[0] == "groups" && key == "everywhere" {
		return "everywhere is a key of a resource: move it to the [resources.NAME] table of the service"
	}
	misspeltLine := t.path[0] == "groups" && !t.has("line")
	if !misspeltLine && looksLikeGroup(t.values[key]) {
		return fmt.Sprintf("if %s is a group, put it directly below [groups]", key)
	}
	return ""
}

// suggestTable is suggestPlace for a key at the top level.
func (t table) suggestTable(key string) string {
	if slices.Contains(quorumKeys.names(), key) {
		return fmt.Sprintf("move %s under [quorum]", key)
	}
	switch v := t.values[key].(type) {
	case []any:
		if len(v) > 0 && config.Nearest(key, clusterKeys.names()) == "" {
			if a, ok := v[0].(string); ok {
				if _, err := netip.ParseAddr(a); err == nil {
					return fmt.Sprintf("add [nodes] above it if %s is a node", key)
				}
			}
		}
	case string:
		if len(strings.Fields(v)) > 1 {
			return fmt.Sprintf("add [groups] above it if %s is a group", key)
		}
	case map[string]any:
		if slices.Contains([]string{"virtual_server", "virtual", "director", "directors", "ldirectord", "lvs"}, key) {
			return "use [ipvs.NAME] to define a director"
		}
		if _, ok := v["addresses"]; ok {
			return fmt.Sprintf("add [nodes] above it if %s is a node", key)
		}
		if _, ok := v["line"]; ok {
			return fmt.Sprintf("add [groups] above it if %s is a group", key)
		}
	}
	return ""
}

// looksLikeGroup reports whether a value is most likely a group that was added at the end of the file, in another table:
// a table with a line, or a name followed by words of which one is an address.
func looksLikeGroup(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		return v["line"] != nil
	case string:
		words := strings.Fields(v)
		if len(words) < 2 || strings.Contains(words[0], "/") {
			return false
		}
		return slices.ContainsFunc(words[1:], func(w string) bool {
			address, _, _ := strings.Cut(w, "/")
			_, err := netip.ParseAddr(address)
			return err == nil
		})
	}
	return false
}

// suggestUnit suggests a unit for a bare number. It picks milliseconds if seconds would be at least
// 100 times the default, as in deadtime = "500".
func suggestUnit(key, number string, value float64, defaultValue time.Duration) string {
	if defaultValue > 0 && value >= 100*defaultValue.Seconds() {
		return fmt.Sprintf("use %s = \"%sms\" for milliseconds", key, number)
	}
	return fmt.Sprintf("use %s = \"%ss\" for seconds", key, number)
}
