// Package resp reads requests and writes replies in RESP, the protocol of Redis, versions 2 and 3.
// It knows no commands.
package resp
