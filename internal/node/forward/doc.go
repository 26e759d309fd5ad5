// Package forward brings a request to the primary of its slot, and the answer back. It knows where
// a request goes, when it is worth another try, and which goroutine carries it out at the other
// end. It does not look into a request: packages write, read and txn encode their own, and register
// a [Handler] for each [Kind].
//
//	send.go     finds the primary, sends a request, and tells what a lost answer means
//	retry.go    waits while no node serves a slot
//	answer.go   takes the requests of a stream, and calls their handlers
//	workers.go  bounds how many requests of a stream run, and how many wait
//	large.go    makes large answers wait while the link to their caller is behind
//	release.go  refuses programs that are too old for the cluster
package forward
