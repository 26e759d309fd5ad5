package testkit

// BySize returns the value for the size at which the tests run.
func BySize[T any](quick, medium, long T) T {
	return [...]T{quick, medium, long}[size]
}
