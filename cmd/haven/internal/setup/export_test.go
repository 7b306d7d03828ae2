package setup

// For the tests in package setup_test, which is separate because clitest imports this package.
var (
	Invite      = invite
	PrintJoined = printJoined
	PrintLeft   = printLeft
	HasJoined   = hasJoined
	WarnIfDown  = warnIfDown
)
