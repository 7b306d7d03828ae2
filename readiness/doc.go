// Package readiness is the home of the packages that find out, before a failover, whether it would work. They only
// advise the operator: no decision to start or stop a group reads their results.
//
//   - doctor examines a machine for common causes of outages.
//   - rehearsal starts a group in a throw-away sandbox, and rehearsal/scheduler decides when.
//   - filecompare compares the files that a group needs on all its nodes, and copies them on request.
package readiness
