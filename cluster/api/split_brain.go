package api

// DivergedCopy is a copy that was written during a partition and was not kept.
//
// In a partition, two nodes may both continue, and write to their own copies of a group's data.
// When it heals, the copy that has served longer during the partition is kept, because it
// has more to lose. The preferred node and the previous owner have no priority.
type DivergedCopy struct {
	Node   string `json:"node"`
	Served int64  `json:"served_ms"` // how long it served during the partition, in milliseconds
	Kept   int64  `json:"kept_ms"`   // the same for the copy that was kept
}
