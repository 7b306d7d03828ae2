package setup

import (
	"context"
	"errors"

	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/supervisor"
)

// ControlDaemon implements cli.Host.ControlDaemon, through systemd or else through haven run.
func ControlDaemon(ctx context.Context, env *cli.Env, action string) error {
	unit := env.Instance.Unit()
	if unit != "" && action == cli.HandOver {
		// A stop followed by a start would leave the daemon stopped if this command is interrupted.
		_ = systemctl(ctx, "kill", "--kill-who=main", "--signal=SIGINT", unit) // fails if the daemon is not running
		return systemctl(ctx, "restart", unit)
	}
	if unit != "" {
		return systemctl(ctx, action, unit)
	}
	switch action {
	case "start":
		_, err := supervisor.Start(ctx, env.Instance, env.Socket)
		return err
	case "stop":
		return supervisor.Stop(ctx, env.Instance)
	case "restart", cli.HandOver:
		return supervisor.Restart(ctx, env.Instance, env.Socket)
	}
	return errors.New("this daemon is not managed by systemd")
}

// Reboot implements cli.Host.Reboot.
func Reboot(ctx context.Context) error { return systemctl(ctx, "reboot") }
