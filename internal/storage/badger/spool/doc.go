// Package spool keeps the staging file of a sync that is copied over the base. The file holds
// encoded records, and at its end the [Plan] that says which of them count.
package spool
