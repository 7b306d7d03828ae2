package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// notSoaked has the reason why a command, or a family of commands, is not in the soak.
var notSoaked = map[string]string{
	"init":                "a machine runs it once",
	"join":                "a machine runs it once",
	"leave":               "a machine runs it once",
	"node forget":         "it removes a member for good",
	"node confirm-fenced": "it needs a node that is off",
	"node fence":          "it needs a fence device",
	"node test-watchdog":  "it needs a watchdog, and resets the machine",
	"node reboot":         "the boot removes whatever it could leave behind",
	"run":                 "it is a daemon of its own",
	"completion":          "it does not call the daemon",
	"convert":             "it reads the files of another cluster manager, before the cluster exists",
	"database":            "the lab has no database",
	"drbd":                "it needs the kernel lab",
	"ipvs":                "it needs the kernel lab",
	"nfs":                 "it needs the kernel lab",
}

// referenceCommands returns the commands without subcommands. Their reference is generated from the program.
func referenceCommands(t *testing.T) (names []string) {
	page, err := os.ReadFile("../../../docs/reference/commands.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, heading := range regexp.MustCompile(`(?m)^###? ([a-z][a-z -]*)$`).FindAllStringSubmatch(string(page), -1) {
		family, _, _ := strings.Cut(heading[1], " ")
		names = slices.DeleteFunc(names, func(name string) bool { return name == family })
		names = append(names, heading[1])
	}
	if len(names) == 0 {
		t.Fatal("the reference has no commands")
	}
	return names
}

func TestDocsCommandsAreSoaked(t *testing.T) {
	needed := map[string]bool{}
	for _, name := range referenceCommands(t) {
		call := regexp.MustCompile(`\bhaven ` + name + `($|[\s;])`)
		if slices.ContainsFunc(soakCommands, func(c command) bool { return call.MatchString(c.script) }) {
			continue
		}
		family, _, _ := strings.Cut(name, " ")
		needed[name], needed[family] = true, true
		if notSoaked[name] == "" && notSoaked[family] == "" {
			t.Errorf("the soak does not run haven %s: add it to soakCommands, or with a reason to notSoaked", name)
		}
	}
	for name := range notSoaked {
		if !needed[name] {
			t.Errorf("haven %s is in the soak, or does not exist: remove it from notSoaked", name)
		}
	}
}
