package config

import (
	"strings"
	"testing"
)

func TestPlaceholderIsNoInterface(t *testing.T) {
	for _, name := range []string{"<NIC>", "${NIC}", "{{nic}}"} {
		_, err := Parse("haven.toml", []byte("cluster = \"c\"\n[nodes]\nn1 = [\"10.0.0.11\"]\n[groups]\nweb = \"n1 10.0.0.100/24/"+name+"\"\n"))
		if err == nil || !strings.Contains(err.Error(), `"`+name+`" is not an interface`) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
