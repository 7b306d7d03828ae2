# The linters that find mistakes here. `make lint` runs them.
version: "2"

linters:
  default: none
  enable:
    - errcheck
    - errorlint
    - gocyclo
    - govet
    - ineffassign
    - lll
    - nolintlint
    - staticcheck
    - unconvert
    - unused
  settings:
    gocyclo:
      min-complexity: 20 # above it, split the function, or say that it is a list of rules
    lll:
      line-length: 160
      tab-width: 4
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      # staticcheck's own defaults, and the form of docstrings.
      checks: [all, -QF*, -ST1003, -ST1016, -ST1023]
  exclusions:
    # Closing, printing, and removing what is no longer needed. Code that has written
    # a file checks its Close all the same.
    presets: [std-error-handling]
    rules:
      # These fail only on a closed connection, and then so does the next read or write.
      - linters: [errcheck]
        text: Set(Read|Write)?Deadline` is not checked
      # A receive that only waits. The compiler and staticcheck want no "_ =" before it.
      - linters: [errcheck]
        source: ^\s*(case )?<-
      # A test's fake servers, and the end of its processes and mounts: the test sees the effect.
      - path: _test\.go
        linters: [errcheck]
        text: (io\.\w+|\.(Read|ReadByte|Write|WriteMsg|WriteToUDPAddrPort|CloseWrite|SetLinger|Wait|Kill|Unmount))` is not checked
      - path: _test\.go
        linters: [gocyclo]
      # unused does not see calls through the generic interface haventoml.row.
      - path: ^config/haventoml/
        linters: [unused]
        text: func (field|custom)\[

formatters:
  enable: [gofmt]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
