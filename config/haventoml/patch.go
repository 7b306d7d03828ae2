package haventoml

import (
	"slices"
	"strconv"

	"haven/config"
	"haven/config/internal/tomltext"
)

// Patch makes the changes from old to next in text, the haven.toml of old, for groups, resources, checks and fence
// devices. It sets and unsets only the keys that differ, so comments and layout stay. failback is the file's
// auto_failback. Parse checks the result.
func Patch(text string, old, next *config.Cluster, failback bool) (string, error) {
	before, after := namedTables(old, failback), namedTables(next, failback)
	for _, t := range after {
		var was settings
		if i := slices.IndexFunc(before, t.isSame); i >= 0 {
			was = before[i].settings
		}
		var err error
		text, err = t.patch(text, was)
		if err != nil {
			return "", err
		}
	}
	for _, t := range before {
		if !slices.ContainsFunc(after, t.isSame) {
			text = tomltext.Delete(text, t.section, t.name)
		}
	}
	return text, nil
}

// namedTable is a table such as [resources.NAME], with the keys that Format would write.
type namedTable struct {
	section, name string
	settings      settings
}

func (t namedTable) isSame(other namedTable) bool {
	return t.section == other.section && t.name == other.name
}

func namedTables(c *config.Cluster, failback bool) (all []namedTable) {
	w := writer{failback: failback}
	for _, g := range c.Groups {
		all = append(all, namedTable{"groups", g.Name, w.groupSettings(c, &g)})
		for i, word := range g.ResourceWords() {
			all = append(all, namedTable{"resources", word, resourceSettings(word, &g.Resources[i])})
		}
	}
	for _, s := range c.Checks {
		all = append(all, namedTable{"checks", s.Name, serviceCheckSettings(&s, config.DefaultCheck)})
	}
	for _, d := range c.Fencing {
		all = append(all, namedTable{"fencing", d.Name, deviceKeys.write(&d)})
	}
	return all
}

// patch writes the keys of the table that differ from what it was.
func (t namedTable) patch(text string, was settings) (_ string, err error) {
	for _, s := range slices.Concat(t.settings, was) {
		switch value := t.settings.value(s.key); value {
		case was.value(s.key):
		case "":
			text, err = Unset(text, t.section, t.name, s.key)
		default:
			text, err = Set(text, asTyped(value), t.section, t.name, s.key)
		}
		if err != nil {
			return "", err
		}
	}
	return text, nil
}

// asTyped returns a TOML value as Set takes it.
func asTyped(value string) string {
	if plain, err := strconv.Unquote(value); err == nil {
		return plain
	}
	return value
}
