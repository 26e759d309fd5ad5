//go:build medium && !long

package testsize

const size = 1
