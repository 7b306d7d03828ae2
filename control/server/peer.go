package server

import (
	"context"
	"fmt"
	"math"
	"net"
	"os"
	"os/user"
	"strconv"
	"strings"

	"haven/control/internal/wire"
)

type peerKey struct{}

// withPeer stores the connection's user in the context.
func withPeer(ctx context.Context, c net.Conn) context.Context {
	who, err := peerName(c)
	if err != nil {
		who = "unknown"
	}
	return context.WithValue(ctx, peerKey{}, who)
}

// requester returns the user who sent the request.
func requester(ctx context.Context) string {
	who, _ := ctx.Value(peerKey{}).(string)
	return who
}

// peerName names the user who connected to a unix socket (SO_PEERCRED, unix(7)). For root it adds the
// login user, because several people may be root.
func peerName(c net.Conn) (string, error) {
	cred, err := wire.PeerCredentials(c)
	if err != nil {
		return "", err
	}
	if cred.Uid == 0 {
		if login, ok := loginUID(cred.Pid); ok && login != 0 {
			return userName(login) + " as root", nil
		}
	}
	return userName(cred.Uid), nil
}

// loginUID returns the login user of a process, which su and sudo preserve (/proc/PID/loginuid,
// proc(5)). It is unknown in another pid namespace and outside a login session.
func loginUID(pid int32) (uint32, bool) {
	if pid <= 0 {
		return 0, false
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/loginuid", pid))
	if err != nil {
		return 0, false
	}
	uid, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 32)
	return uint32(uid), err == nil && uid != math.MaxUint32
}

func userName(uid uint32) string {
	if uid == 0 {
		return "root"
	}
	if u, err := user.LookupId(strconv.FormatUint(uint64(uid), 10)); err == nil {
		return u.Username
	}
	return fmt.Sprintf("uid %d", uid)
}
