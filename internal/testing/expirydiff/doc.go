// Package expirydiff is the differential test of expiry. Its tests give the same random histories
// of starts, stops and writes to the model in package deploymodel and to real hosts in virtual
// time, and compare the verdicts and the record after each step.
//
// Letting a cluster idle costs more than a history does. So 27 histories share one, each with a table
// and a seed of its own, and their processes start and end together. The check runs fixed seeds. To
// run others:
//
//	go test -tags heavy ./internal/testing/expirydiff -clusters 75 -first 200
package expirydiff
