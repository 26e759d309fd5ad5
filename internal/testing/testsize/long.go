//go:build long

package testsize

const size = 2
