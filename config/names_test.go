package config_test

import (
	"strings"
	"testing"

	"haven/config"
)

func TestNamesDifferInMoreThanCase(t *testing.T) {
	var names config.Names
	var got []string
	for base := range strings.FieldsSeq("web web-3 Web web web-2 mail web") {
		got = append(got, names.Take(base))
	}
	const want = "web web-3 Web-2 web-4 web-2-2 mail web-5"
	if strings.Join(got, " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
