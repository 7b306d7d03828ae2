package haventoml

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/config"
)

const maxHookTimeout = time.Hour

const groupHooksExample = `hooks = { start = "/etc/haven/start.sh", stop = ["/etc/haven/stop.sh", "argument"] }`

func (t table) groupHooks(key string) config.GroupHooks {
	var h config.GroupHooks
	sub, _ := t.subtable(key, groupHooksExample)
	groupHookKeys.read(sub, &h)
	return h
}

func formatGroupHooks(h config.GroupHooks) string { return groupHookKeys.write(&h).inline() }

func diffGroupHooks(a, b config.GroupHooks) []string {
	return addPrefix("hook ", groupHookKeys.diff(&a, &b, ""))
}

// hookKey is one hook of a group. Its diff never shows arguments, which may hold a password.
func hookKey(hook config.Hook, at func(*config.GroupHooks) *[]string) row[config.GroupHooks] {
	return listKey(string(hook), at, table.command).asCommand().comparedBy(func(a, b []string) []string {
		if !slices.Equal(a, b) && max(len(a), len(b)) > 1 {
			return []string{string(hook) + " changed"}
		}
		return diffValue(string(hook), joinCommas(a), joinCommas(b))
	})
}

func (v *validator) validateGroupHooks(g *config.Group) {
	at := v.below("groups", g.Name, "hooks")
	v.add(groupHookKeys.check(&g.Hooks, fmt.Sprintf("the hooks of group %q", g.Name), at))
	for _, hook := range config.AllHooks {
		if command := g.Hooks.Command(hook); command != nil {
			v.validateProgram(at(string(hook)), fmt.Sprintf("hook %s of group %q", hook, g.Name), command)
		}
	}
	if user := g.Hooks.User; user != "" && !isName(strings.TrimPrefix(user, "_"), 32) {
		v.fail(at("user"), fmt.Sprintf("%q is not a valid user name", user), `use user = "root", the default`)
	}
}
