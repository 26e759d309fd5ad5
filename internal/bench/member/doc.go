// Package member is one of three processes of a service that embeds a replicated store.
//
// The benchmark starts the process, and writes JSON to its standard input: a Config, and then one
// Order at a time. The process answers each with a Report. The clients are its own goroutines, and
// run the same code for every Store.
//
// The package imports no store, so that the peers can live in a module of their own.
package member
