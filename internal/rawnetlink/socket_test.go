package rawnetlink

import (
	"errors"
	"slices"
	"testing"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

func interfaceQuery(index int32) *nl.IfInfomsg {
	query := nl.NewIfInfomsg(unix.AF_UNSPEC)
	query.Index = index
	return query
}

// TestBatchAndExecute asks for lo and for an interface that does not exist, which needs no privilege.
func TestBatchAndExecute(t *testing.T) {
	s, err := Open(unix.NETLINK_ROUTE, netns.None())
	if err != nil {
		t.Fatal(err)
	}
	const loopback, missing = 1, 1 << 30
	indexes := []int32{missing, loopback, missing}
	var refused []int
	batch := func() error {
		return s.Batch(unix.RTM_GETLINK, 0, len(indexes),
			func(b []byte, i int) []byte { return append(b, interfaceQuery(indexes[i]).Serialize()...) },
			func(i int, err error) {
				if errors.Is(err, unix.ENODEV) {
					refused = append(refused, i)
				}
			})
	}

	request := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_ACK)
	request.AddData(interfaceQuery(loopback))
	if err := s.Execute(request, nil); err != nil {
		t.Fatal(err)
	}
	if err := batch(); err != nil || !slices.Equal(refused, []int{0, 2}) {
		t.Errorf("refused: %v, %v", refused, err)
	}

	// The kernel ignores this type, and acknowledges it only on request.
	if err := s.Execute(nl.NewNetlinkRequest(unix.NLMSG_NOOP, 0), nil); !errors.Is(err, ErrNoReply) {
		t.Errorf("a request without a reply: %v", err)
	}

	s.Close()
	if err := batch(); !errors.Is(err, unix.EBADF) {
		t.Errorf("a batch on the closed socket: %v", err)
	}
}

func FuzzAttributes(f *testing.F) {
	f.Add(nl.NewRtAttr(1, nl.Uint32Attr(7)).Serialize())
	f.Add([]byte{5, 0, 1, 0, 7}) // without its padding
	f.Fuzz(func(t *testing.T, b []byte) {
		if values, err := Attributes(b); err != nil && values != nil {
			t.Errorf("values %v and error %v", values, err)
		}
	})
}
