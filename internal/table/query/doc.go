// Package query plans and runs the queries of tables: List, All and Count, and the reads of sums.
//
// A [Selection] says which records a query wants, and in which order. Each run makes a plan of it.
// plan.find, in plan.go, chooses between walking (plan_walk.go) and gathering (plan_gather.go).
//
//	selection*.go  the chain of a selection, its checks, and the calls that run it
//	plan*.go       one run: its conditions, its order, and the reads that it takes
//	search.go      the condition of a full-text search
//	sum*.go        the totals of a sum, which need no plan
//
// It only reads, through the caller's Reader, and starts no goroutine. It builds on package table,
// and only kvtable imports it.
package query
