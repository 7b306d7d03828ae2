package status

// For the tests in package status_test, which is separate because clitest imports this package.
var (
	PluginStates  = pluginStates
	PluginUnknown = pluginUnknown
)
