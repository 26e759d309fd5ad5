// Package sqlcmd has kvctl's command sql: its flags, its sources and its output. Package sqlengine
// runs the statement.
package sqlcmd
