// Package testport finds ports for servers that a test starts later, or stops and starts again.
//
// A port that the kernel has picked is not safe for that. While the server is down, the kernel may
// give the port to a connection of any other test.
package testport
