package api

// Output is text that Haven has not written itself: what an agent, a script or a server has printed. It may contain
// a secret, so it travels in fields of its own, which unprivileged readers receive empty.
type Output string
