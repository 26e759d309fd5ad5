package testsize

// Pick returns the value for the size at which the tests run.
func Pick[T any](quick, medium, long T) T {
	return [...]T{quick, medium, long}[size]
}
