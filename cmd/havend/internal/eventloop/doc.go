// Package eventloop holds the cluster's core, and drives it. No other package of the product can reach the core.
//
// One goroutine passes events to the core, and hands its effects to the [Executors]. That goroutine also sends the
// heartbeats and renews the lease, so it never waits for anybody. The rest of the daemon has four ways to the loop, and
// all of them are safe for concurrent use:
//
//   - The [Inbox] takes events.
//   - [Requests] takes an operator's request, and returns the core's reply.
//   - published.State has the newest status and configuration.
//   - The [Feed] passes each status and each notice to its subscribers, which run in goroutines of their own.
package eventloop
