package address

import (
	"context"
	"fmt"

	"haven/internal/network"
)

// Watch reports the changes of interfaces, subnets and connected routes, and what other programs or the
// kernel do to the agent's addresses and to those on lo. It does not report what the agent does itself.
func (a *Agent) Watch(ctx context.Context, changed func()) error {
	v, err := network.Shared()
	if err != nil {
		return fmt.Errorf("watch the network: %w", err)
	}
	unsubscribe := v.Subscribe(func(c network.Change) {
		if c.Kind == network.AddressChanged && c.Prefix.IsSingleIP() && !a.definitions.has(c.Prefix.Addr()) {
			if l := v.Interface(c.Index); l == nil || !l.Loopback() {
				return
			}
		}
		if !c.Own {
			changed()
		}
	})
	defer unsubscribe()

	changed() // covers changes before the subscription
	<-ctx.Done()
	return ctx.Err()
}
