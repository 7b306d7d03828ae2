package protocol

import (
	"reflect"
	"testing"
)

// After a start or a new configuration, every check and every group reports at once.
func TestCombineJoinsChecksAndEvidence(t *testing.T) {
	first, second, third := Checked{Check: "a"}, Attested{Group: "web"}, Checked{Check: "b"}
	got := Combine([]Event{first, second, third, Tick{}, first})
	if want := []Event{Batch{first, second, third}, Tick{}, first}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
