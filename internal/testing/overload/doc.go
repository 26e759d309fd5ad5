// Package overload offers three hosts more than they can do, in virtual time. Its clients arrive
// when they like, have a deadline, and try again, as real ones do.
//
//	go test -tags=long -run TestOpenLoop -v    every kind of write, bottleneck and deadline
package overload
