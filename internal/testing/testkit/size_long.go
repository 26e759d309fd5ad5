//go:build long

package testkit

const size = 2
