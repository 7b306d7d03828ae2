package api

import "haven/cluster/placement"

// Reason explains why a group runs, or does not run, on a node.
type Reason = placement.Reason
