package monitoring

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const alertsTestHelp = `Sends the event "test" from this node to the programs, mail addresses and
webhooks of one alert or of all alerts, and prints each result. The filters of
an alert are ignored. Nothing is retried, so a temporary rejection counts as an
error. See /usr/share/doc/haven/reference/alerts-and-metrics.md.

Exit codes: 0 all were sent, 1 at least one could not be sent, 105 there is no
such alert.`

const metricsHelp = `Prints this node's metrics in the text format of Prometheus, or with --json as a
list of samples. If the key "metrics" is set in the configuration, every node
also serves them over HTTP. See /usr/share/doc/haven/reference/alerts-and-metrics.md.`

const problemHelp = `Every problem that "haven status" reports has a code. You can acknowledge a
known problem by its code, so that it no longer causes warnings and alerts. The
codes are listed in /usr/share/doc/haven/reference/problems.md.`

const ackHelp = `Acknowledges the current problems that have this code and concern all the given
names, for the whole cluster. "haven problem list" shows the codes and the
names. An acknowledged problem stays visible, but no longer counts for the
overall health or for alerts. It changes neither where groups run, nor what the
status says about their failover.

The acknowledgement ends when the problem clears or occurs again. With --for, it
lasts for that time instead. It never covers a problem that has become more
severe.

Exit codes: 0 acknowledged, 105 there is no such problem.`
