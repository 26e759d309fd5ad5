//go:build !medium && !long

package testkit

const size = 0
