package pacemaker

// Limits on the input. They are far above the needs of the largest cluster that Haven supports.
const (
	maxDepth         = 40       // of elements and sections; a real CIB has about ten levels
	maxConfiguration = 16 << 20 // bytes of a CIB before its status
	maxElements      = 250_000  // of a CIB before its status
	maxNodes         = 1000
	maxRelations     = 1_000_000 // between two primitives; a group relates each member to all others
)
