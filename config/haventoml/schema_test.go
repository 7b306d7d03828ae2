package haventoml

import (
	"testing"

	"haven/config"
)

// Describe lists these keys itself, and takes all others from the loader's tables.
func TestSchemaIsComplete(t *testing.T) {
	top := Describe(new(config.Cluster))
	for _, name := range sectionNames {
		if _, ok := top.Find(name); !ok {
			t.Errorf("the schema lacks [%s]", name)
		}
	}
	checks, _ := top.Find("checks")
	for _, name := range serviceCheckKeys.names() {
		if _, ok := checks.Entry.Find(name); !ok {
			t.Errorf("the schema lacks %s in [checks.NAME]", name)
		}
	}
}
