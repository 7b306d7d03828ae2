// Package convert is the home of the converters, which help to migrate from another cluster manager. No failover
// depends on them.
//
// Each of these packages translates the configuration of another program to a haven.toml, and reports what behaves
// differently or has no equivalent:
//
//   - heartbeat: ha.cf and haresources
//   - keepalived: the keepalived.conf of each node
//   - ldirectord: ldirectord.cf
//   - pacemaker: the CIB, and corosync.conf
//
// Package changeover holds what the converters of whole clusters share: their result, and the plan that migrates a
// running cluster to Haven and back.
//
// The daemon imports none of these packages. It can run directly from the files of Heartbeat and ldirectord, so their
// parsers are in config/heartbeat and config/ldirectord.
package convert
