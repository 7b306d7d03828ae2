package process

import (
	"os/exec"
	"os/user"
	"strconv"
	"syscall"

	"haven/internal/diag"
)

// SetUser makes a command run as a user, with that user's groups and home. cmd.SysProcAttr must not be nil.
func SetUser(cmd *exec.Cmd, name string) error {
	u, err := user.Lookup(name)
	if err != nil {
		return diag.Errorf("look up user %s: %w", name, err)
	}
	credential, err := credentialOf(u)
	if err != nil {
		return diag.Errorf("look up user %s: %w", name, err)
	}
	cmd.SysProcAttr.Credential = credential
	cmd.Env = append(cmd.Env, "HOME="+u.HomeDir, "USER="+name, "LOGNAME="+name)
	return nil
}

func credentialOf(u *user.User) (*syscall.Credential, error) {
	groups, err := u.GroupIds()
	if err != nil {
		return nil, err
	}
	var ids []uint32
	for _, text := range append([]string{u.Uid, u.Gid}, groups...) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, err
		}
		ids = append(ids, uint32(id))
	}
	return &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]}, nil
}
