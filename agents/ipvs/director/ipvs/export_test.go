package ipvs

// DrawService is for the tests of Table, which use the kernel in memory.
var DrawService = drawService

// SetInterfaceState replaces the function that reads an interface's state.
func (t *Table) SetInterfaceState(f func(name string) string) { t.interfaceState = f }
