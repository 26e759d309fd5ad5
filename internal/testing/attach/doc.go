// Package attach tests how a second process reaches a host on the same machine: the sockets in its
// directory, kvhost.Attach, and guests. Sockets need real time. Guests need none, so the tests of
// what a guest leaves undone run in virtual time.
package attach
