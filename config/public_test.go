package config

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// A new field has to be put into one of these lists, so that somebody decides whether a witness may see it.
func TestListedFieldsArePublicOrNot(t *testing.T) {
	public := strings.Fields("Name Profile Keepalive Deadtime Warntime Initdead Port Realtime Nodes Metrics Page PageNames")
	private := strings.Fields("Rehearse TwoNode BootAlone FailbackDelay StorageTimeout Fencing FenceDelay Watchdog Ping Groups Checks Directors Alerts")
	for field := range reflect.TypeFor[Cluster]().Fields() {
		var c Cluster
		switch v := reflect.ValueOf(&c).Elem().FieldByIndex(field.Index); v.Kind() {
		case reflect.String:
			v.SetString("x")
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		case reflect.Struct:
			v.Field(0).SetString("x")
		default:
			v.SetInt(7)
		}
		shown := c.Public().Digest() != new(Cluster).Public().Digest()
		if shown != slices.Contains(public, field.Name) || shown == slices.Contains(private, field.Name) {
			t.Errorf("a witness sees %s: %t; list it as public or private here, and see Cluster.Public", field.Name, shown)
		}
	}
	for field := range reflect.TypeFor[Node]().Fields() {
		if !slices.Contains(strings.Fields("Name Addresses Witness Votes Port NAT"), field.Name) {
			t.Errorf("a witness sees Node.%s: list it here, or leave it out in Cluster.Public", field.Name)
		}
	}
}
