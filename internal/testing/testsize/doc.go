// Package testsize lets one test run at three sizes.
//
//	go test ./...               quick: what a developer and .ci/run wait for
//	go test -tags=medium ./...  medium: what .ci/run long runs with the race detector
//	go test -tags=long ./...    long: the full size, which .ci/run long runs without it
//
// The size is a build tag and not a variable of the environment. Flags take their defaults before
// Go's test cache begins to note which variables a test reads, so it would confuse the sizes.
package testsize
