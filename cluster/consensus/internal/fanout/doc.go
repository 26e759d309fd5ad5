// Package fanout calls several voters, or several addresses of one voter, at the same time.
package fanout
