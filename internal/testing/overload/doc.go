// Package overload offers three hosts more than they can do, and loads that fit, in virtual time.
// Its clients arrive when they like and have a deadline, as real ones do.
//
//	go test -tags=heavy,long -run TestOpenLoop -v    every kind of write, bottleneck and deadline
//	go test -tags=heavy,long -run TestLoadThatFits   every kind of request, caller and slow spell
//	go test -tags=heavy -run TestFloodHurts -v       a quiet tenant beside each kind of flood
package overload
