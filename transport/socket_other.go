//go:build !unix

package transport

const canPoll = false

func readable(uintptr) bool { return true }
func writable(uintptr) bool { return false }
