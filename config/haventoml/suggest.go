package haventoml

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"haven/config"
)

// suggest lists the known words, after suggesting the closest one.
func suggest(word string, known []string, foreign map[string]string, head string) string {
	list := head + " " + strings.Join(known, ", ")
	suggestion := foreign[strings.ToLower(word)]
	if suggestion == "" {
		suggestion = config.Nearest(word, known)
	}
	if suggestion == "" {
		return list
	}
	return fmt.Sprintf("did you mean %q? %s", suggestion, list)
}

// foreignKeys maps keys of ldirectord and keepalived to their equivalents in Haven.
var foreignKeys = map[string]string{
	"lb_algo": "scheduler", "lvs_sched": "scheduler",
	"lb_kind": `forward = "dr", "nat" or "tun"`, "lvs_method": `forward = "dr", "nat" or "tun"`,
	"persistence_timeout": `persistence = "5m"`, "persistent": `persistence = "5m"`,
	"persistence_granularity": "persistence_netmask", "netmask": "persistence_netmask",
	"real_server":  `servers = ["10.0.0.21:80", "10.0.0.22:80 weight=2"]`,
	"real":         `servers = ["10.0.0.21:80", "10.0.0.22:80 weight=2"]`,
	"sorry_server": "fallback", "ops": "one_packet",
	"checktype": `check = { type = "http" }`, "service": `check = { type = "http" }`,
	"delay_loop": `interval = "1s" of check`, "checkinterval": `interval = "1s" of check`,
	"checktimeout": `timeout = "3s" of check`, "connect_timeout": `timeout = "3s" of check`,
	"negotiatetimeout": `timeout = "3s" of check`,
	"failurecount":     "fall of check", "retry_count": "fall of check", "checkcount": "retry of check",
	"request": "path of check, or send", "receive": "expect of check, or match for a regular expression",
	"virtualhost": "host of check",
	"checkport":   "port of check", "connect_port": "port of check", "httpmethod": "method of check",
	"status_code":  "status of check",
	"checkcommand": "command of check", "misc_path": "command of check", "passwd": "password_file of check",
	"quorum_up":       `hooks = { quorum_up = ["/etc/haven/up.sh"] }`,
	"quorum_down":     `hooks = { quorum_down = ["/etc/haven/down.sh"] }`,
	"notify_up":       `hooks = { server_up = ["/etc/haven/up.sh"] }`,
	"notify_down":     `hooks = { server_down = ["/etc/haven/down.sh"] }`,
	"fallbackcommand": `hooks = { fallback = ["/etc/haven/fallback.sh"] }`,
}

// foreignGroupKeys maps keys that users of keepalived and Pacemaker try in a group to Haven's equivalents.
var foreignGroupKeys = map[string]string{
	"notify": "hooks: start, standby, failed and shutdown",
	"master": "the hook start", "backup": "the hook standby", "fault": "the hook failed",
	"notify_master": "the hook start", "notify_backup": "the hook standby", "notify_fault": "the hook failed",
	"notify_stop": "the hook shutdown",
	"priority":    `the order of the nodes: line = "n1,n2 …"`,
	"before":      "after, in the other group",
	"colocation":  "one line for what shares a node, and apart for what does not",
}

// foreignKey suggests Haven's equivalent of another program's key under [ipvs], [checks] or
// [groups], or returns "".
func foreignKey(path []string, key string) string {
	directlyInGroup := path[0] == "groups" && len(path) == 2
	tracksCheck := strings.HasPrefix(key, "track_") || key == "check" || key == "checks"

	switch {
	case path[0] == "checks" && key == "script":
		return `Haven's equivalent is type = "exec" and command = ["/etc/haven/alive.sh"]`
	case path[0] == "checks" && key == "weight":
		return `the weight belongs to the group that needs the check: needs = [{ check = "…", weight = 5 }]`
	case key == "strict" && (path[0] == "checks" || directlyInGroup):
		return `strict belongs to a need of the group: needs = [{ check = "…", strict = true }]`
	case path[0] == "groups" && foreignGroupKeys[key] != "":
		return "Haven's equivalent is " + foreignGroupKeys[key]
	case path[0] == "groups" && tracksCheck:
		return `Haven's equivalent is needs = ["haproxy"], the names of [checks.NAME]; a service in the line has its check in [resources.NAME]`
	case path[0] != "ipvs":
		return ""
	case key == "port" && len(path) == 2:
		return `the port follows the address: virtual = "10.0.0.100:80"`
	case key == "port":
		return `the port follows the address: address = "10.0.0.21:80"`
	}
	if name := foreignKeys[key]; name != "" {
		return "Haven's equivalent is " + name
	}
	return ""
}

// suggestPlace suggests the right place for a misplaced key, such as a top-level key under a [table],
// or a node or group without its [table]. It returns "" if it has no suggestion.
func (t table) suggestPlace(key string) string {
	if len(t.path) > 0 {
		if fix := foreignKey(t.path, key); fix != "" {
			return fix
		}
		if slices.Contains(clusterKeys.names(), key) {
			return fmt.Sprintf("%s is a top-level key: put it above the first [table]", key)
		}
		misspeltLine := t.path[0] == "groups" && !t.has("line")
		if !misspeltLine && looksLikeGroup(t.values[key]) {
			return fmt.Sprintf("if %s is a group, put it directly below [groups]", key)
		}
		return ""
	}
	if slices.Contains(quorumKeys.names(), key) {
		return fmt.Sprintf("move %s under [quorum]", key)
	}
	switch v := t.values[key].(type) {
	case []any:
		if len(v) > 0 && config.Nearest(key, clusterKeys.names()) == "" {
			if a, ok := v[0].(string); ok {
				if _, err := netip.ParseAddr(a); err == nil {
					return fmt.Sprintf("[nodes] above it, if %s is a node", key)
				}
			}
		}
	case string:
		if len(strings.Fields(v)) > 1 {
			return fmt.Sprintf("[groups] above it, if %s is a group", key)
		}
	case map[string]any:
		if slices.Contains([]string{"virtual_server", "virtual", "director", "directors", "ldirectord", "lvs"}, key) {
			return "[ipvs.NAME] defines a director"
		}
		if _, ok := v["addresses"]; ok {
			return fmt.Sprintf("[nodes] above it, if %s is a node", key)
		}
		if _, ok := v["line"]; ok {
			return fmt.Sprintf("[groups] above it, if %s is a group", key)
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
		return fmt.Sprintf("%s = \"%sms\" for milliseconds", key, number)
	}
	return fmt.Sprintf("%s = \"%ss\" for seconds", key, number)
}
