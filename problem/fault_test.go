package problem

import "testing"

func TestFingerprint(t *testing.T) {
	for _, test := range []struct {
		a, b string
		same bool
	}{
		{"2027/01/02 06:00:01 [emerg] 61#61: open() failed", "2027/02/03 17:10:59 [emerg] 702#702: open() failed", true},
		{"[Sat Jan 02 06:00:01.12 2027] [pid 7] no key", "[Mon Feb 01 07:00:01.99 2027] [pid 81] no key", true},
		{"900 KiB behind for 900ms", "1.2 MiB behind for 1m 3s", true},
		{"cannot open /etc/site1.conf", "cannot open /etc/site2.conf", false},
		{"10.0.0.1/24 is missing", "10.0.0.2/24 is missing", false},
		{"also active on n2", "also active on n3", false},
		{"exit code 1", "exit code 2", false},
	} {
		if same := Fingerprint(test.a) == Fingerprint(test.b); same != test.same {
			t.Errorf("%q and %q count as the same fault: %t", test.a, test.b, same)
		}
	}
}
