package config_test

import (
	"slices"
	"testing"

	"haven/config"
	"haven/config/haventoml"
)

// A misspelled key in a row would go unnoticed, and a key that no row lists could not be used.
func TestListedCheckTypesHaveTheKeysOfTheFile(t *testing.T) {
	directors, _ := haventoml.Describe(&config.Cluster{}).Find("ipvs")
	check, _ := directors.Entry.Find("check")
	var known []string
	for _, key := range check.Keys {
		known = append(known, key.Name)
	}
	slices.Sort(known)
	if listed := config.CheckKeysOfRows(); !slices.Equal(listed, known) {
		t.Errorf("the rows list the keys\n%s\nbut a check has the keys\n%s", listed, known)
	}
}
