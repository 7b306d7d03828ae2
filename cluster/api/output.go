package api

import "haven/internal/diag"

// Output is text that an agent, a script or a server has printed. Such text may contain a secret, so it travels in
// separate fields, which are emptied for read-only users and witnesses (diag.Hide). A field named Output supplements the
// Reason or Text of the same struct.
type Output = diag.Output
