package sysclock

import "testing"

func TestNow(t *testing.T) {
	a := Now()
	for range 1000 {
		b := Now()
		if b.Boot < a.Boot || b.Raw < a.Raw {
			t.Fatalf("%+v after %+v", b, a)
		}
		a = b
	}
	if a.IsZero() || a.Wall == 0 {
		t.Fatalf("%+v", a)
	}
}

func TestBootID(t *testing.T) {
	t.Setenv("HAVEN_BOOT_ID", "")
	id, err := BootID()
	if err != nil || len(id) != 36 {
		t.Fatalf("boot id %q, %v", id, err)
	}
	t.Setenv("HAVEN_BOOT_ID", "machine-a")
	if id, _ := BootID(); id != "machine-a" {
		t.Fatalf("boot id %q", id)
	}
}
