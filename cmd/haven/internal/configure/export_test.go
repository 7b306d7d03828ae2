package configure

// For the tests in package configure_test, which is separate because clitest imports this package.
var (
	AwaitPrerequisites = awaitPrerequisites
)
