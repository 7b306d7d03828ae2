package api

import "haven/internal/diag"

// Output is text that Haven has not written itself: what an agent, a script or a server has printed. It may contain
// a secret, so it travels in fields of its own, which read-only users and witnesses receive empty (diag.Hide).
// A field of that name belongs to the reason or text next to it.
type Output = diag.Output
