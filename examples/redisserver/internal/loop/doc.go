// Package loop serves many connections from one goroutine, with epoll. It knows no protocol: a
// client is a socket and a function that handles what has arrived. It works on Linux only.
package loop
