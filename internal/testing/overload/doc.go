// Package overload offers three hosts more than they can do, and loads that fit, in virtual time.
// Its clients arrive when they like and have a deadline, as real ones do.
//
//	go test -tags=long -run TestOpenLoop -v    every kind of write, bottleneck and deadline
//	go test -tags=long -run TestLoadThatFits   every kind of request, caller and slow spell
//	go test -run TestFloodHurts -v             a quiet tenant beside each kind of flood
package overload
