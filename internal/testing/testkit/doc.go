// Package testkit holds the small helpers of tests. It imports nothing of this module, so the tests
// of every package can use it.
//
//   - [Must] ends a test after an error.
//   - [BySize] fits a test to the size of the run. [Slow] and [RealTime] keep it out of -short.
//   - [ManyStores] prepares a process that opens thousands of stores and voters.
//   - [SelfCommand] and [KillWhen] start and kill child processes.
//   - [Authority] makes certificates.
//   - [DamageFile] and [DamageAny] damage files as a bad disk would.
//   - [Allocated] measures memory. Whatever lengths a peer announces, a decoder must allocate no
//     more than a small multiple of the bytes that have arrived.
//
// # Sizes
//
//	go test ./...                     quick, without the heavy suites: what a developer waits for
//	go test -tags=heavy ./...         quick, with them: what .ci/run waits for
//	go test -tags=heavy,medium ./...  medium: what .ci/run long runs with the race detector
//	go test -tags=heavy,long ./...    long: the full size, which .ci/run long runs without it
//
// The size is a build tag and not a variable of the environment. Flags take their defaults before
// Go's test cache begins to note which variables a test reads, so it would confuse the sizes.
package testkit
