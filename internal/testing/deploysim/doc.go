// Package deploysim gives package deploymodel and real hosts the same random histories of
// deployments, in virtual time. After each step both must have the same verdicts and records. It
// has only tests.
//
// Each process of a history is a client host of one cluster. A failure prints the history. In this
// directory:
//
//	go test -tags heavy                                        a few fixed seeds
//	go test -tags heavy -run TestCron -first 1000 -seeds 2000  other seeds
package deploysim
